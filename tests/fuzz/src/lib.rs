//! Bodies of the fuzz targets, shared by the fuzzers (`fuzz_targets/`) and the regression tests in `make test`.
//! Each panics when it finds a bug.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use wmall_chain::RpcFuzzHarness;
use wmall_chain_runtime::Modules;
use wmall_journal::sim::SimDisk;
use wmall_journal::{Disk, Journal, Options, Record};
use wmall_ledger::{
    AccountId, AccountProof, Council, FirstAsset, FirstValidator, Genesis, Key, KeyProof, Outcome,
    Parameters, Transaction,
};
use wmall_manifest::{Block, InclusionProof};
use wmall_proto::join::{JoinRequest, JoinToken};
use wmall_proto::rpc::{CallKind, Request, Response};
use wmall_proto::{FileId, RpcError, codec};
use wmall_rbft::{
    ChainId, Checker, Config, Digest, Durable, Epoch, Input, Message, Nonce, Output, PublicKey,
    Rbft, Rules, Sequence, Signature, Signer, Time, ValidatorSet, verify,
};

/// A fuzz target: its name and its body.
pub type Target = (&'static str, fn(&[u8]));

/// All fuzz targets.
pub const TARGETS: [Target; 13] = [
    ("codec", fuzz_rpc_codec),
    ("request", fuzz_request_decoders),
    ("journal", fuzz_journal_recovery),
    ("segment", fuzz_segment_scan),
    ("proof", fuzz_proofs_and_manifest_blocks),
    ("join", fuzz_join_messages),
    ("consensus", fuzz_consensus_messages),
    ("ledger", fuzz_ledger),
    ("validator", wmall_chain::fuzz_peer_frame_decoding),
    ("rpc", fuzz_validator_rpc),
    ("contract", fuzz_contract_execution),
    ("sealed", fuzz_encrypted_formats),
    ("zero_knowledge", fuzz_zero_knowledge_proofs),
];

/// Reads arbitrary bytes as sealed content, a keyring, a reader's key, an age file, a credential file and a disclosure.
pub fn fuzz_encrypted_formats(bytes: &[u8]) {
    use wmall_client::{CredentialFile, Disclosure, Keyring, ReaderKey, SealKeys};

    let keys = SealKeys::new([[1; 32]]);
    if let Ok(content) = keys.open(bytes) {
        assert_eq!(keys.seal(&content).as_deref(), Ok(bytes));
    }

    let reader =
        ReaderKey::parse(&String::from_utf8_lossy(bytes)).unwrap_or_else(ReaderKey::generate);
    assert_eq!(reader.decrypt(bytes), None);
    assert_eq!(
        Keyring::read(bytes, "bucket").and_then(|keyring| keyring.open::<u8>(&reader)),
        None
    );

    let _ = CredentialFile::read(bytes);

    let genesis = wmall_ledger::Genesis {
        version: 1,
        parameters: wmall_ledger::Parameters::default(),
        time: wmall_rbft::Time(0),
        validators: Vec::new(),
        council: wmall_ledger::Council {
            keys: Vec::new(),
            threshold: 0,
        },
        assets: Vec::new(),
        predecessor: None,
        archive: None,
    };
    assert!(Disclosure::verify(bytes, &genesis).is_err());
}

/// Verifies arbitrary bytes as the action of each module that uses zero-knowledge proofs.
/// Verification must fail.
pub fn fuzz_zero_knowledge_proofs(bytes: &[u8]) {
    use wmall_ledger::{AccountId, Body, Runtime, Unsigned};

    let chain = wmall_rbft::ChainId(wmall_rbft::Digest([7; 32]));
    let all = [20, 21].map(|module| {
        Unsigned::new(
            &chain,
            AccountId([7; 32]),
            0,
            0,
            Body {
                module,
                payload: bytes.into(),
            },
        )
    });
    assert_eq!(
        wmall_chain_runtime::Modules.verify_proofs(&all.each_ref()),
        [false; 2]
    );

    let (points, rest) = bytes.as_chunks();
    let _ = wmall_proofs::amount::balances(
        (points, 0),
        (&[], rest.len() as u64),
        points.first().unwrap_or(&[0; 32]),
    );
}

/// Decodes arbitrary bytes as a frame, a request and a response. Whatever decodes must round-trip.
pub fn fuzz_rpc_codec(bytes: &[u8]) {
    if let Some((prefix, body)) = bytes.split_first_chunk::<4>()
        && let Ok(length) = codec::check_frame_length(*prefix)
    {
        assert!(length <= codec::MAX_MESSAGE);
        let _ = codec::decode::<Request>(&body[..length.min(body.len())]);
    }

    if let Ok(request) = codec::decode::<Request>(bytes) {
        assert_eq!(codec::encode(&request), bytes);
    }

    if let Ok(response) = codec::decode::<Result<Response, RpcError>>(bytes) {
        let again = codec::encode(&response);
        assert_eq!(
            codec::decode::<Result<Response, RpcError>>(&again),
            Ok(response)
        );
    }
}

/// Prefixes arbitrary bytes with each request tag in turn, so that every request decoder sees them.
pub fn fuzz_request_decoders(bytes: &[u8]) {
    // Also try tags 128 to 130, which belong to requests that wrap another request.
    for number in CallKind::EVERY
        .iter()
        .map(|kind| *kind as u32)
        .chain(128..=130)
    {
        let message = [&number.to_le_bytes(), bytes].concat();
        if let Ok(request) = codec::decode::<Request>(&message) {
            assert_eq!(codec::encode(&request), message);
            assert!(CallKind::EVERY.contains(&request.kind()));
        }
    }
}

/// Overwrites part of a journal segment with arbitrary bytes. Opening must fail or recover all earlier
/// records.
pub fn fuzz_journal_recovery(bytes: &[u8]) {
    let Some((at, junk)) = split_offset(bytes) else {
        return;
    };

    let options = || Options {
        identity: [5; 16],
        nonce: |number| [number as u8; 16],
        segment_bytes: 4096,
        max_bytes: 1 << 20,
        reserve_bytes: 0,
        queue_bytes: 1 << 20,
        replay_from: None,
        name: "fuzz".into(),
    };

    let disk = SimDisk::new();
    let journal =
        Journal::open(Arc::new(disk.clone()), options(), |_| Ok(())).expect("an empty folder");

    let mut ends = Vec::new();
    for n in 0..12u8 {
        let record = Record {
            kind: 1,
            meta: vec![n],
            payload: vec![vec![n; 100].into()],
            ..Record::default()
        };
        let places = journal.append_and_wait(vec![record]).expect("room");
        let place = places.first().expect("a place");
        ends.push(place.offset + Journal::record_bytes(1, 100));
    }
    drop(journal);

    let file = disk.open("0000000000.seg").expect("a segment");
    let at = usize::from(at) % 4096;
    let junk = &junk[..junk.len().min(4096 - at)];
    file.write_at(&[bytes::Bytes::copy_from_slice(junk)], at as u64)
        .expect("in bounds");
    file.sync_all().expect("a sync");

    let mut seen = Vec::new();
    let opened = Journal::open(Arc::new(disk), options(), |found| {
        seen.push(found.meta.to_vec());
        Ok(())
    });
    if opened.is_ok() {
        // Records that end before the corruption were acknowledged and are intact, so a journal that opens
        // must replay them in order.
        let intact = ends.iter().filter(|end| **end <= at as u64).count();
        let expected: Vec<Vec<u8>> = (0..intact as u8).map(|n| vec![n]).collect();
        assert_eq!(
            seen.get(..intact),
            Some(&expected[..]),
            "records before offset {at}"
        );
    }
}

/// Overwrites part of a data disk's segment with arbitrary bytes, and scans it.
pub fn fuzz_segment_scan(bytes: &[u8]) {
    if let Some((at, junk)) = split_offset(bytes) {
        wmall_data_node::scan_any_segment(at, junk);
    }
}

/// Splits fuzzer input into an offset and the bytes to write there.
fn split_offset(bytes: &[u8]) -> Option<(u16, &[u8])> {
    let (at, junk) = bytes.split_first_chunk::<2>()?;
    Some((u16::from_le_bytes(*at), junk))
}

/// Parses arbitrary bytes as an inclusion proof, which must not verify for a nonexistent file, and as a
/// manifest block, which must round-trip.
pub fn fuzz_proofs_and_manifest_blocks(bytes: &[u8]) {
    if let Ok(proof) = serde_json::from_slice::<InclusionProof>(bytes) {
        assert!(proof.verify(FileId([0; 32])).is_err());
    }
    if let Some(block) = Block::decode(bytes) {
        assert_eq!(block.encode(), bytes);
    }
}

/// Parses arbitrary bytes as a join request, a certificate signing request and a join token.
pub fn fuzz_join_messages(bytes: &[u8]) {
    if let Ok(request) = JoinRequest::decode(bytes) {
        assert_eq!(codec::encode(&request), bytes);
        let _ = wmall_transport::requested_key(&request.csr);
    }
    let _ = wmall_transport::requested_key(bytes);
    if let Ok(text) = std::str::from_utf8(bytes)
        && let Ok(token) = text.parse::<JoinToken>()
    {
        assert_eq!(token.to_string().parse(), Ok(token));
    }
}

/// Returns the genesis that [`fuzz_ledger`] executes on: four validators, a council, and one asset with balances.
pub fn small_genesis() -> Genesis {
    let key = |n: u8| [n; 32];
    let balances = (1..5).map(|n| (AccountId::of(&key(n)), 1000)).collect();
    Genesis {
        version: 1,
        parameters: Parameters::default(),
        time: Time(0),
        validators: (1..5)
            .map(|n| FirstValidator {
                key: key(n),
                address: "here:1".into(),
            })
            .collect(),
        council: Council {
            keys: vec![key(1)],
            threshold: 1,
        },
        assets: vec![FirstAsset {
            name: "points".into(),
            decimals: 0,
            issuer: AccountId::of(&key(1)),
            balances,
        }],
        predecessor: None,
        archive: None,
    }
}

/// Decodes arbitrary bytes as a transaction, a genesis and a proof. Every valid transaction is executed twice
/// in one block, ignoring signatures, and must not take effect both times.
pub fn fuzz_ledger(bytes: &[u8]) {
    static CHAIN: OnceLock<(ChainId, BTreeMap<Key, Vec<u8>>)> = OnceLock::new();
    let (id, state) = CHAIN.get_or_init(|| {
        let genesis = small_genesis();
        (genesis.id(), genesis.state().expect("a good one"))
    });

    if let Ok(transaction) = Transaction::check(bytes, id, &FakeCrypto) {
        assert_eq!(wmall_ledger::encode(&transaction), bytes);

        let sequence = Sequence(1);
        let epoch = Epoch(0);
        let time = Time(1);
        let parent = id.0;
        let proposal = Digest([0; 32]);
        let transactions = vec![transaction.clone(), transaction];
        let block = wmall_ledger::Block {
            sequence,
            epoch,
            time,
            parent,
            proposal,
            transactions,
        };

        let done =
            wmall_ledger::execute(&Modules, state, &block).expect("a state that can be read");
        let is_done = |outcome: &&Outcome| matches!(outcome, Outcome::Done(_));
        assert!(
            done.outcomes.iter().filter(is_done).count() < 2,
            "a nonce is good once"
        );
    }

    if let Ok(genesis) = wmall_ledger::decode::<Genesis>(bytes) {
        assert_eq!(wmall_ledger::encode(&genesis), bytes);
        let _ = genesis.state();
    }

    let root = Digest([7; 32]);
    let account = AccountId([0; 32]);
    if let Ok(proof) = wmall_ledger::decode::<AccountProof>(bytes) {
        assert!(proof.verify(&root, &account).is_err());
    }
    if let Ok(proof) = wmall_ledger::decode::<KeyProof>(bytes) {
        assert!(proof.verify(&root, &[0; 32]).is_err());
    }
}

/// Sends arbitrary bytes to a validator's RPC interface, which must always respond.
pub fn fuzz_validator_rpc(bytes: &[u8]) {
    static VALIDATOR: OnceLock<(tempfile::TempDir, RpcFuzzHarness)> = OnceLock::new();
    let (_, interface) = VALIDATOR.get_or_init(|| {
        let dir = tempfile::tempdir().expect("a folder");
        let interface = RpcFuzzHarness::new(dir.path(), &small_genesis()).expect("a validator");
        (dir, interface)
    });
    interface.fuzz_call(bytes);
}

/// Accepts every signature, so that the fuzzer reaches the code after verification, and signs with zeros.
struct FakeCrypto;

impl Checker for FakeCrypto {
    fn check(&self, _: &PublicKey, _: &[u8], _: &Signature) -> bool {
        true
    }
}

impl Signer for FakeCrypto {
    fn sign(&self, _: &[u8]) -> Signature {
        [0; 64]
    }
}

/// Feeds arbitrary bytes, as a sequence of consensus messages, to one validator of four. Every message that
/// decodes must round-trip, and the consensus core must handle it without panicking.
pub fn fuzz_consensus_messages(bytes: &[u8]) {
    let chain = ChainId(Digest([3; 32]));
    let config = Config {
        checkpoint_interval: 1,
        ..Config::default()
    };
    let keys: Vec<PublicKey> = (1..=4).map(|n| [n; 32]).collect();
    let (Some(&own), Ok(set)) = (keys.first(), ValidatorSet::new(Epoch(0), keys.clone())) else {
        return;
    };

    let mut durable = Durable::new(set);
    let Ok(mut replica) = Rbft::new(chain, config, (own, Box::new(FakeCrypto)), durable.clone())
    else {
        return;
    };

    let mut inputs = vec![Input::Start {
        secret: Nonce(1),
        change: None,
        batches: Vec::new(),
    }];
    let mut rest = bytes;
    let mut now = 0;
    // Simulated host behaviour: whether a stored batch is reported as already executed, and whether a state
    // sync succeeds.
    let mut done = false;
    let mut sync_succeeds = false;
    // The fuzzer cannot guess the replica's request nonces, so some responses are patched with the latest
    // one.
    let mut latest_nonce = Nonce(0);

    loop {
        while let Some(input) = inputs.pop() {
            for output in replica.step(Time(now), input) {
                match output {
                    Output::Persist(record) => durable.apply(&record),
                    Output::StoreBatch(digest, _) => {
                        inputs.push(Input::BatchStored { digest, done })
                    }
                    Output::Execute(block) => {
                        let sequence = block.proposal.sequence;
                        inputs.push(Input::Executed {
                            sequence,
                            state: Digest([1; 32]),
                            change: None,
                            done: Vec::new(),
                        });
                    }
                    Output::SyncState(certificate) if sync_succeeds => {
                        inputs.push(Input::StateSynced {
                            certificate,
                            change: None,
                            done: Vec::new(),
                        });
                    }
                    Output::Send { message, .. } => {
                        if let Message::Negotiate { nonce, .. }
                        | Message::RecoveryInit { nonce, .. } = &message
                        {
                            latest_nonce = *nonce;
                        }
                        assert_eq!(
                            Message::decode(&message.encode()),
                            Ok(message),
                            "what is said is understood"
                        );
                    }
                    _ => {}
                }
            }
        }

        // Each message has a header: the sender and flags, a delay, and a two-byte length.
        let Some((&[sender_and_flags, wait, low, high], more)) = rest.split_first_chunk::<4>()
        else {
            return;
        };
        let (message, more) =
            more.split_at(usize::from(u16::from_le_bytes([low, high])).min(more.len()));
        rest = more;
        now += u64::from(wait) * 20;
        done = sender_and_flags & 0x80 != 0;
        sync_succeeds = sender_and_flags & 0x40 != 0;
        inputs.push(Input::Tick);

        let Ok(mut decoded) = Message::decode(message) else {
            continue;
        };
        assert_eq!(decoded.encode(), message);
        if let Message::Negotiated { nonce, .. } | Message::Recovery { nonce, .. } = &mut decoded
            && sender_and_flags & 0x20 == 0
        {
            *nonce = latest_nonce;
        }

        let max_batches = config.max_batches;
        let window = config.window();
        let rules = Rules {
            chain: &chain,
            sets: &durable.sets,
            checker: &FakeCrypto,
            max_batches,
            window,
        };
        let from = keys
            .get(usize::from(sender_and_flags) % keys.len())
            .copied()
            .unwrap_or(own);
        if let Ok(verified) = verify(rules, from, decoded) {
            inputs.push(Input::Message(verified));
        }
    }
}

/// Loads arbitrary bytes as a contract. A module that the instrumenter accepts must compile, and
/// its methods must run deterministically and stop within their work limit.
pub fn fuzz_contract_execution(bytes: &[u8]) {
    use wmall_wasm::{Function, Host, Program, Stop};

    struct MeteredHost(u64);
    impl Host for MeteredHost {
        fn charge(&mut self, work: u64) -> Result<u64, Stop> {
            self.0 = self.0.checked_sub(work).ok_or(Stop)?;
            Ok(self.0)
        }

        fn call(&mut self, _: Function, _: &[&str]) -> Result<String, Stop> {
            Ok("1".into())
        }
    }

    let Ok(module) = wmall_wasm::instrument(bytes) else {
        return;
    };

    let program = Program::compile(bytes).unwrap();
    for method in &module.methods {
        let [first, second] = [0; 2].map(|_| program.run(Some(method), &mut MeteredHost(5000)));
        assert!(first == second && (first.result.is_err() || first.steps <= 40_000));
    }
}
