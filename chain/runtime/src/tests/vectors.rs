//! Test vectors that the scripts in `tests/vectors/` compute independently from `chain/ledger/FORMAT.md` and
//! `chain/runtime/FORMAT.md`. They must not change, or existing chains would no longer replay.

use wmall_ledger::{Checkpoint, Event, Frontier, TransactionId};
use wmall_rbft::{Ed25519Signer, Nonce};

use super::*;
use crate::council::{Act as Decision, Ready};
use crate::duties::Act as Duty;

fn hash(bytes: &[u8]) -> Digest {
    Digest(*blake3::hash(bytes).as_bytes())
}

#[test]
fn first_block_and_checkpoint_are_pinned() {
    let mut chain = Chain::without_fees();
    let transaction = sign_transaction(chain.unsigned_transaction(1, 0, transfer(2, 5)), &[1]);
    let id = Digest(transaction.unsigned.id().0);
    let bytes = hash(&encode(&transaction));

    let header = chain.execute_block(vec![transaction]).header;
    let root = state_root(&chain.state);
    let checkpoint =
        Checkpoint::behind(&header, &chain.state, (root, chain.state.len() as u64)).unwrap();

    let expected = [
        "4109cbbed5de5d02c4805c1183af6ba9e7e0e4899dd86cd42b292fd102787a55",
        "f6c8d9f6223e6d12690e7a9619d0692f2fccf460cc9869ddaa2c0a169409d18e",
        "11d509cfe61d55788f6808326b0812891168589fa4ddca1db4a294328c8eb27a",
        "7e6d05c0be6532f650a51c8d54e98250ff152f50ef395f95fef88c536ac900e6",
        "62ca9c25214e73bf28abcdb35e0589183220fd3e745228499ab9845377066e2d",
        "9c6ccdd37ade019cf4f34700483a2a3050d2d9e9bf30524c65c590e8ec764445",
    ];
    let found = [
        chain.id.0,
        id,
        bytes,
        header.hash(),
        root,
        checkpoint.digest(),
    ];
    assert_eq!(found.map(|digest| digest.to_string()), expected);
}

#[test]
fn first_block_of_protocol_5_is_pinned() {
    let genesis = Genesis {
        version: 5,
        ..genesis(FeeRule::FREE)
    };
    let sections = Sections::from([("protocol-5".to_string(), Default::default())]);
    let mut chain = Chain::from_genesis_and_sections(&genesis, &sections);

    let transaction = sign_transaction(chain.unsigned_transaction(1, 0, transfer(2, 5)), &[1]);
    let header = chain.execute_block(vec![transaction]).header;
    let root = state_root(&chain.state);
    let checkpoint =
        Checkpoint::behind(&header, &chain.state, (root, chain.state.len() as u64)).unwrap();

    let expected = [
        "074ac9c676146c0bc7a730bcf44f7f85b8d0889cc2e168cdf0f0d8bcc2a6f85d",
        "417676eceee98ba7c7dd75e59c35c5710413e6f19e5bf539db00726eef886d28",
        "3e19b9020e4e6510b9b57cd44e172112ee42985d16cf7789f0906615f0e8c88c",
        "68cc81758bce3d97e4c4520b5fc9f7dc37c5804fc311336886996fa73ef9d3fe",
    ];
    let found = [chain.id.0, header.hash(), root, checkpoint.digest()];
    assert_eq!(found.map(|digest| digest.to_string()), expected);
}

#[test]
fn payloads_receipts_and_the_history_are_pinned() {
    let asset = AssetId(1);
    let to = account(2);
    let units = 5;
    let ready = Ready::sign(
        &Chain::without_fees().id,
        Epoch(3),
        "v:1".into(),
        (test_public_key(24), &Ed25519Signer(key(24))),
    );
    let fees = FeeRule {
        asset,
        base: 2,
        per_byte: 3,
        per_leaf: 4,
    };
    let bodies = [
        Act::Create {
            name: "miles".into(),
            decimals: 2,
        }
        .body(),
        Act::Issue { asset, to, units }.body(),
        Act::Burn { asset, units }.body(),
        Act::Schedule {
            asset,
            to,
            units,
            at_ms: START_TIME_MS,
        }
        .body(),
        Record {
            topic: "topic".into(),
            data: b"data".to_vec(),
        }
        .body(),
        SetKeys {
            keys: vec![test_public_key(1)],
            threshold: 1,
        }
        .body(),
        Decision::Membership {
            keys: vec![test_public_key(24)],
            joining: vec![ready],
        }
        .body(),
        Decision::Parameters(Parameters {
            fees,
            ..Parameters::default()
        })
        .body(),
        Duty::Address("v:1".into()).body(),
        Duty::Rejoin { nonce: Nonce(7) }.body(),
        Duty::Evidence(b"evidence".to_vec()).body(),
    ];

    let events = vec![Event {
        module: 2,
        topic: "t".into(),
        data: b"d".to_vec(),
    }];
    let receipt = Receipt {
        id: TransactionId([1; 32]),
        code: 20,
        fee: 9,
        events,
    };
    let mut history = Frontier::default();
    (0..7).for_each(|n| history.push(&Digest([n; 32])));

    let expected = [
        "815e69dee95542f0103aab9d3ba46ef3e29029b5cdb5357d4b4c28f59bfbad70",
        "fedd482e0afeef073e0e9742f1123b4071f5c6fe5f1ee8babf6dfe0be7af9dd9",
        "86e6ed55103cc18ad02044adebbe358f7bbad2c542c086973de8a1813e3bb83e",
    ];
    let found = [hash(&encode(&bodies)), receipt.hash(), history.root()];
    assert_eq!(found.map(|digest| digest.to_string()), expected);
}
