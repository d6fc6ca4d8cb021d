//! Entry points for benchmarks, and for fuzzing the code that parses untrusted input: peer frames and RPC
//! calls.

mod empty;
mod trial;

use std::path::Path;
use std::time::Duration;

use bincode::{Decode, Encode};
use jsonrpsee::Methods;
use wmall_archive::StoredBlock;
use wmall_chain_api::ChainApiServer;
use wmall_ledger::{Genesis, decode, encode, join_batch, read_batch};

use self::empty::api_of_empty_validator;
use crate::network::{Hello, Request, Response};

pub use trial::SnapshotBenchmark;

type HarnessResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Timeout for one fuzzed RPC call. Some calls wait for new blocks, which the fuzzed validator
/// never produces.
const CALL_TIMEOUT: Duration = Duration::from_millis(50);

fn assert_canonical<T: Encode + Decode<()>>(bytes: &[u8]) {
    if let Ok(value) = decode::<T>(bytes) {
        assert_eq!(
            encode(&value),
            bytes,
            "a value must have exactly one encoding"
        );
    }
}

/// Decodes arbitrary bytes as a batch payload, a peer's hello, a request, a response and a block. Panics if a
/// decoded value encodes to different bytes.
pub fn fuzz_peer_frame_decoding(bytes: &[u8]) {
    if let Ok(transactions) = read_batch(bytes) {
        assert_eq!(
            join_batch(&transactions),
            bytes,
            "a batch must have exactly one encoding"
        );
    }

    assert_canonical::<Hello>(bytes);
    assert_canonical::<Request>(bytes);
    assert_canonical::<Response>(bytes);
    assert_canonical::<StoredBlock>(bytes);
}

/// The RPC API of a validator without peers, for fuzzing.
pub struct RpcFuzzHarness {
    runtime: tokio::runtime::Runtime,
    methods: Methods,
}

impl RpcFuzzHarness {
    /// Creates a validator for `genesis` in an empty directory.
    pub fn new(directory: &Path, genesis: &Genesis) -> HarnessResult<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let _inside = runtime.enter();
        let methods = api_of_empty_validator(directory, genesis)?
            .into_rpc()
            .into();
        Ok(Self { methods, runtime })
    }

    /// Sends arbitrary bytes as a JSON-RPC call. Panics if the response has neither a result nor an error.
    pub fn fuzz_call(&self, call: &[u8]) {
        let Ok(text) = std::str::from_utf8(call) else {
            return;
        };

        let asked = async {
            tokio::time::timeout(CALL_TIMEOUT, self.methods.raw_json_request(text, 1)).await
        };
        if let Ok(Ok((answer, _))) = self.runtime.block_on(asked) {
            let answer: serde_json::Value = serde_json::from_str(answer.get()).unwrap_or_default();
            assert!(
                answer.get("result").is_some() || answer.get("error").is_some(),
                "{answer}"
            );
        }
    }
}
