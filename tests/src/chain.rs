//! Submits transactions to a test cluster's chain.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tokio::runtime::Runtime;
use wmall_chain_api::{Bytes, ChainApiClient, KeyFile};
use wmall_chain_runtime::records::Record;
use wmall_client::{ChainClient, ClientConfig};
use wmall_ledger::{Body, Unsigned, encode};

use crate::{Cluster, wait_until};

/// Time limit for a transaction, and for the chain to stall or resume.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A source of transactions, each from a new account.
pub struct ChainUsers<'a> {
    cluster: &'a Cluster,
    client: ChainClient,
    runtime: Runtime,
}

fn sample_body() -> Body {
    Record {
        topic: "t".into(),
        data: vec![1],
    }
    .body()
}

impl<'a> ChainUsers<'a> {
    /// Creates a client for the cluster's chain.
    pub fn of(cluster: &'a Cluster) -> Self {
        let config = ClientConfig::load(Path::new(&cluster.config()))
            .unwrap()
            .chain
            .unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();

        Self {
            cluster,
            client: ChainClient::new(&config, TIMEOUT).unwrap(),
            runtime,
        }
    }

    /// Submits a transaction without waiting for it to be ordered.
    pub fn submit(&self) {
        let key = KeyFile::generate().unwrap();
        let until = wmall_runtime::clock::now_ms() + 600_000;
        let unsigned = Unsigned::new(
            &self.client.genesis().id(),
            key.account(),
            0,
            until,
            sample_body(),
        );
        self.cluster
            .with_observer(|observer| observer.watch_transaction(unsigned.id().into()));

        let bytes = Bytes(encode(&key.sign(unsigned)));
        self.runtime.block_on(async {
            self.client
                .any()
                .await
                .unwrap()
                .submit(vec![bytes])
                .await
                .unwrap()
        });
    }

    /// Submits a transaction and waits until it is final. Returns the height of its block.
    pub fn submit_and_await_finality(&self) -> u64 {
        let done = self
            .runtime
            .block_on(
                self.client
                    .act(&KeyFile::generate().unwrap(), sample_body()),
            )
            .unwrap();
        done.header.sequence.0
    }

    /// Returns the hash of the block at `height`, as `wmall chain block` reports it.
    pub fn block_hash(&self, height: u64) -> Value {
        let block = self
            .runtime
            .block_on(self.client.block(Some(height)))
            .unwrap_or_else(|error| panic!("block {height}: {error}"));
        block.hash.to_string().into()
    }

    /// Submits transactions until all validators stall on the archive and report an archive error. Returns
    /// the chain's status.
    pub fn submit_until_stalled(&self) -> Value {
        let mut last = Value::Null;
        wait_until("the chain waits", TIMEOUT, || {
            self.submit();
            last = self
                .cluster
                .run_json_ignoring_exit_code(&["chain", "status"]);
            let all = last["validators"].as_array().unwrap();
            all.iter()
                .all(|v| v["state"] == "waiting" && v["archive_error"].is_string())
        });
        last
    }
}
