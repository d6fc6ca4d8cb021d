//! Runs every fuzz target on inputs that found bugs (`tests/fuzz/regressions/TARGET/`), on seeds built from
//! real messages, and on a few thousand mutations of them.

use std::fs;

use wmall_chain_runtime::{assets, council, duties, keys, records};
use wmall_fuzz::{TARGETS, small_genesis};
use wmall_ledger::{AccountId, AssetId, Signed, Transaction, Unsigned};
use wmall_proto::ids::ClusterId;
use wmall_proto::join::{JoinAddress, JoinRequest, JoinToken};
use wmall_proto::rpc::{MetadataRequest, Query, Response};
use wmall_proto::{ChunkId, NodeName, PoolId, Role, RpcError, codec};
use wmall_rbft::{ChainId, Digest, Nonce};
use wmall_rbft_sim::{MessageGenerator, Rng};
use wmall_tests::{repository_root, seeded_bytes};

/// Number of mutations of each input.
const MUTATIONS_PER_INPUT: u64 = 400;

fn seed_inputs_for_target(target: &str) -> Vec<Vec<u8>> {
    let name = NodeName::new("metadata-1").unwrap();
    let manifest =
        wmall_manifest::Manifest::new(100_000, 65_536, vec![ChunkId([1; 32]), ChunkId([2; 32])])
            .unwrap();

    match target {
        "codec" => {
            let request = MetadataRequest::Read {
                linearizable: true,
                query: Query::Chunk(ChunkId([7; 32])),
            };
            let answer: Result<Response, RpcError> =
                Err(RpcError::not_found("chunk").hint("look elsewhere"));
            vec![
                codec::encode(&request),
                codec::encode_frame(&request),
                codec::encode(&answer),
            ]
        }
        "contract" => {
            vec![
                fs::read(repository_root().join("client/contracts/build/stamp-card.wasm")).unwrap(),
            ]
        }
        "request" => vec![
            codec::encode(&(PoolId(1), ChunkId([7; 32]), [9u8; 16])),
            vec![1; 200],
        ],
        "journal" | "segment" => vec![
            seeded_bytes(1, 200),
            [&64u16.to_le_bytes()[..], b"WREC\x02\x01"].concat(),
        ],
        "proof" => {
            let proof = manifest.prove(1).unwrap();
            vec![
                serde_json::to_vec(&proof).unwrap(),
                manifest.blocks().remove(0),
            ]
        }
        "join" => {
            let address: wmall_proto::Address = "127.0.0.1:7000".parse().unwrap();
            let token = JoinToken {
                cluster: ClusterId([1; 16]),
                ca: [2; 32],
                secret: [3; 32],
                role: Role::Data,
                name: Some(name.clone()),
                metadata: vec![JoinAddress {
                    name: name.clone(),
                    address: address.clone(),
                    join: address,
                }],
            };
            let request = JoinRequest {
                secret: [3; 32],
                name,
                csr: vec![0x30; 120],
            };
            vec![token.to_string().into_bytes(), codec::encode(&request)]
        }
        "consensus" => consensus_seeds(),
        "ledger" => ledger_seeds(),
        "validator" => validator_seeds(),
        "rpc" => rpc_seeds(),
        "sealed" => sealed_seeds(),
        "zero_knowledge" => zero_knowledge_seeds(),
        other => panic!("no seeds for {other}"),
    }
}

fn sealed_seeds() -> Vec<Vec<u8>> {
    use wmall_client::{Keyring, ReaderId, ReaderKey, SealKeys};
    let reader = ReaderKey::generate();
    let signer = wmall_chain_api::KeyFile::of_seed([1; 32]);
    vec![
        SealKeys::new([[1; 32]]).seal(b"content").unwrap(),
        Keyring::write(("bucket", 1), vec![reader.id()], &7u8, &signer).unwrap(),
        ReaderId::encrypt(&[reader.id()], b"content").unwrap(),
        reader.to_text().into(),
        [&b"wmall credential 1\n"[..], &[0; 144]].concat(),
        [&b"wmall disclosure 1\n"[..], &[40, 0, 0, 0], &[0; 50]].concat(),
    ]
}

/// Returns fuzzer seed inputs: actions with real zero-knowledge proofs. The proofs were made for a
/// different transaction than the fuzz target uses, so they must not verify.
fn zero_knowledge_seeds() -> Vec<Vec<u8>> {
    use wmall_chain_runtime::{credentials, shielded};
    use wmall_proofs::{amount, credential};
    let owner = wmall_ledger::AccountId([1; 32]);
    let opening = amount::Opening {
        units: 5,
        seed: [1; 32],
    };
    let moved = shielded::Move {
        asset: wmall_ledger::AssetId(0),
        spend: Vec::new(),
        shield: 5,
        outputs: vec![shielded::Output {
            owner,
            commitment: opening.commitment(),
            for_owner: Vec::new(),
            for_auditor: Vec::new(),
        }],
        unshield: 0,
        offset: [0; 32],
        auditor: None,
        reference: String::new(),
        proof: amount::prove(&[0; 32], &[opening], [0; 32]).unwrap(),
    };

    let issuer = credential::IssuerKey::of_seed(&[1; 32]).unwrap();
    let (secret, request) = credential::request().unwrap();
    let issuer_key = issuer.public();
    let messages = vec![Vec::new()];
    let signature = issuer.sign(&request, &[], &messages).unwrap();
    let held = credential::Credential {
        issuer_key: issuer.public(),
        header: Vec::new(),
        messages,
        signature,
        secret,
    };
    let (pseudonym, proof) = held.show(&[0; 32], &[], &[0]).unwrap();

    let purpose = credentials::PurposeId {
        owner,
        name: "poll".into(),
    };
    let enrol = credentials::Enrol {
        purpose,
        issuer: owner,
        issuer_key,
        week: 0,
        disclosed: Vec::new(),
        pseudonym,
        proof,
    };

    vec![
        shielded::Act::Move(moved).body().payload,
        credentials::Act::Enrol(enrol).body().payload,
    ]
}

/// Returns a genesis, and a transaction for each of its chain's modules.
fn ledger_seeds() -> Vec<Vec<u8>> {
    let genesis = small_genesis();
    let sender = AccountId::of(&[1; 32]);
    let other = AccountId::of(&[2; 32]);
    let transfer = assets::Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(other, 5), (sender, 1)],
    };
    let record = records::Record {
        topic: "t".into(),
        data: vec![7; 40],
    };
    let keys = keys::SetKeys {
        keys: vec![[1; 32], [2; 32]],
        threshold: 2,
    };
    let members = council::Act::Membership {
        keys: (1..5).map(|n| [n; 32]).collect(),
        joining: vec![],
    };

    let bodies = [
        (sender, transfer.body()),
        (sender, record.body()),
        (sender, keys.body()),
        (wmall_ledger::council(), members.body()),
        (
            wmall_ledger::council(),
            council::Act::Parameters(genesis.parameters).body(),
        ),
        (sender, duties::Act::Rejoin { nonce: Nonce(4) }.body()),
    ];

    let signatures = vec![Signed {
        key: [1; 32],
        signature: [0; 64],
    }];
    let sent = bodies.into_iter().map(|(sender, body)| {
        let unsigned = Unsigned::new(&genesis.id(), sender, 0, 1000, body);
        wmall_ledger::encode(&Transaction {
            unsigned,
            signatures: signatures.clone(),
        })
    });
    sent.chain([wmall_ledger::encode(&genesis)]).collect()
}

/// Returns requests and responses between validators, encoded by their variant numbers.
fn validator_seeds() -> Vec<Vec<u8>> {
    let question = wmall_ledger::encode(&(1u32, 5u64, 10u64));
    let submit = wmall_ledger::encode(&(2u32, ledger_seeds()));
    let submitted = wmall_ledger::encode(&(3u32, vec![true, false]));
    vec![
        question,
        submit,
        submitted,
        wmall_ledger::encode(&(2u32, 0u64, 0u64)),
    ]
}

/// Returns a JSON-RPC call of each method, with plausible parameters.
fn rpc_seeds() -> Vec<Vec<u8>> {
    let document = wmall_chain_api::openrpc();
    let id = "7".repeat(64);
    let value = |parameter: &serde_json::Value| match parameter["name"].as_str().unwrap() {
        "id" => serde_json::json!(id),
        "transactions" => serde_json::json!(["AAAA"]),
        "transaction" => serde_json::json!("AAAA"),
        "until" => serde_json::json!("final"),
        "of" => serde_json::json!({ "topic": "t" }),
        "from" if parameter["schema"].get("$ref").is_some() => {
            serde_json::json!({ "height": 0, "index": 0 })
        }
        _ => serde_json::json!(1),
    };

    let call = |method: &serde_json::Value| {
        let params: Vec<_> = method["params"]
            .as_array()
            .unwrap()
            .iter()
            .map(value)
            .collect();
        let call = serde_json::json!({
            "jsonrpc": "2.0", "id": 1, "method": method["name"], "params": params,
        });
        call.to_string().into_bytes()
    };

    document["methods"]
        .as_array()
        .unwrap()
        .iter()
        .map(call)
        .collect()
}

/// Returns random sequences of consensus messages of every kind, such as a validator might receive during
/// faults.
fn consensus_seeds() -> Vec<Vec<u8>> {
    let chain = ChainId(Digest([3; 32]));
    let message_sequence = |seed: u64| {
        let mut rng = Rng::new(seed);
        let mut bytes = Vec::new();
        for _ in 0..40 {
            let around = rng.random_below(4);
            let view = rng.random_below(3);
            let from = rng.random_below(4) as u8;
            let message = MessageGenerator {
                chain: &chain,
                size: 4,
                around,
                epoch: 0,
                view,
                request_nonce: Nonce(0),
                rng: &mut rng,
            }
            .random_message([from + 1; 32]);
            let message = message.encode();
            if let Ok(length) = u16::try_from(message.len()) {
                bytes.extend([from, rng.random_below(4) as u8]);
                bytes.extend(length.to_le_bytes());
                bytes.extend(message);
            }
        }
        bytes
    };
    (0..20).map(message_sequence).collect()
}

#[test]
fn fuzz_targets_pass_on_regressions_and_mutations() {
    for (target, run) in TARGETS {
        let directory = repository_root()
            .join("tests/fuzz/regressions")
            .join(target);
        let mut inputs = seed_inputs_for_target(target);
        let regressions =
            fs::read_dir(&directory).unwrap_or_else(|e| panic!("{}: {e}", directory.display()));
        inputs.extend(regressions.map(|entry| fs::read(entry.unwrap().path()).unwrap()));

        run(&[]);
        run(&[0, 0]);
        for input in &inputs {
            run(input);
            for seed in 0..MUTATIONS_PER_INPUT {
                let noise = seeded_bytes(seed, 16);
                let mut mutated = input.clone();
                // Four bytes describe one mutation: a two-byte offset, a value and an operation.
                for mutation in noise.chunks(4).take(1 + seed as usize % 4) {
                    let at = usize::from(u16::from_le_bytes([mutation[0], mutation[1]]))
                        % mutated.len().max(1);
                    match mutation[3] % 4 {
                        0 if at < mutated.len() => mutated[at] ^= 1 << (mutation[2] % 8),
                        1 if at < mutated.len() => mutated[at] = mutation[2],
                        2 => mutated.truncate(at),
                        _ => mutated.insert(at.min(mutated.len()), mutation[2]),
                    }
                }
                run(&mutated);
            }
        }
    }
}
