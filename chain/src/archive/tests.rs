//! Tests of validators that hold different signatures for one batch, or whose states have diverged.

use curve25519_dalek::scalar::clamp_integer;
use curve25519_dalek::{EdwardsPoint, Scalar};
use sha2::{Digest, Sha512};
use wmall_chain_api::{ArchiveEntry, ArchiveRuleEntry, ChainApiClient, Hex, KeyFile, RefusalCode};
use wmall_ledger::{decode, join_batch};
use wmall_rbft::{Batch, To};

use super::*;
use crate::network::create_inbox_queues;
use crate::node::parts::ValidatorParts;
use crate::tests::{TestChain, wait_until};

fn chain_with_archive() -> TestChain {
    TestChain::with_genesis(4, |file| {
        file.archive = ArchiveEntry::Store(ArchiveRuleEntry::default())
    })
}

/// Signs a batch of the last validator again with a chosen nonce, which gives a different valid signature
/// (RFC 8032, section 5.1.6).
fn sign_batch_with_nonce(chain: &TestChain, batch: &Batch, nonce: u64) -> Batch {
    let file = std::fs::read_to_string(&chain.configs[3].raw.key).unwrap();
    let seed: Hex = file.lines().last().unwrap().parse().unwrap();
    let secret = Scalar::from_bytes_mod_order(clamp_integer(
        Sha512::digest(seed.0)[..32].try_into().unwrap(),
    ));

    let point = EdwardsPoint::mul_base(&nonce.into()).compress().0;
    let signed = Batch::signing_bytes(&chain.genesis.id(), &batch.digest());
    let hash = Sha512::digest([&point[..], &batch.origin, &signed].concat());
    let proof = Scalar::from(nonce) + Scalar::from_bytes_mod_order_wide(&hash.into()) * secret;
    Batch {
        signature: [point, proof.to_bytes()].concat().try_into().unwrap(),
        ..batch.clone()
    }
}

/// Returns the segment of blocks 1 to `last`, as this validator derives it.
fn build_segment_bytes(chain: &TestChain, parts: &ValidatorParts, last: Sequence) -> Vec<u8> {
    let directory = tempfile::tempdir().unwrap();
    let mut draft = SegmentDraft::open(
        directory.path(),
        &parts.ledger.chain,
        chain.genesis.time,
        &parts.ledger.blocks,
    )
    .unwrap();

    draft
        .append_final_blocks(
            &parts.ledger.blocks,
            last,
            (
                &ArchiveRule::default(),
                parts.ledger.config.checkpoint_interval,
            ),
        )
        .unwrap();
    std::fs::read(draft.write_segment_file(last, None).unwrap().0).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn segments_ignore_differing_batch_signatures() {
    let mut chain = chain_with_archive();
    let key_of = |chain: &TestChain, i: usize| KeyFile::load(&chain.configs[i].raw.key).unwrap();
    let key = key_of(&chain, 3);
    let inbound = create_inbox_queues().0;
    let own = chain.open_stopped_validator(3);
    let stored =
        |parts: &ValidatorParts, digest| parts.batches.get(&digest).map(|held| held.batch.clone());
    let origin = Peers::bind(
        chain.configs[3].raw.listen,
        key.clone().into(),
        own.network_handles(),
        inbound,
        Arc::default(),
        Default::default(),
    )
    .unwrap();

    let payload = join_batch(&[decode(&chain.signed_record_transaction(0).0).unwrap()]);
    let batch = Batch::sign(&chain.genesis.id(), key.public(), payload, &key.signer());
    // Each validator runs alone while it receives its copy, so it cannot get another validator's copy.
    let copies = [1, 2, 3].map(|nonce| sign_batch_with_nonce(&chain, &batch, nonce));
    for (i, copy) in copies.iter().enumerate() {
        let parts = chain.start_with_parts(i).await;
        let to = key_of(&chain, i).public();
        origin.set_validators(&[(to, vec![chain.configs[i].raw.listen.to_string()])]);

        own.batches.store(batch.digest(), copy.clone(), drop);
        wait_until("the origin has it", || {
            stored(&own, batch.digest()).as_ref() == Some(copy)
        })
        .await;
        wait_until("it has its copy", || {
            origin.send_batch(To::One(to), batch.digest());
            parts.batches.has_batch(&batch.digest())
        })
        .await;

        drop(parts);
        chain.stop(i).await;
    }

    let all = [
        chain.start_with_parts(0).await,
        chain.start_with_parts(1).await,
        chain.start_with_parts(2).await,
    ];
    assert_eq!(
        all.each_ref()
            .map(|parts| stored(parts, batch.digest()).unwrap()),
        copies
    );

    // Start at nonce 1, because the batch sent above has used nonce 0.
    chain.submit_records(0, 1..2).await;
    let last = all[0].ledger.heights().stable;
    wait_until("all have the blocks", || {
        all.iter()
            .all(|parts| parts.ledger.heights().stable >= last)
    })
    .await;

    let segments = all.map(|parts| build_segment_bytes(&chain, &parts, Sequence(last)));
    assert!(
        segments[0]
            .windows(batch.payload.len())
            .any(|bytes| bytes == batch.payload)
    );
    assert!(segments.iter().all(|segment| *segment == segments[0]));

    for i in 0..3 {
        chain.stop(i).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_validator_stops_serving_and_archiving() {
    let mut chain = chain_with_archive();
    let parts = chain.start_with_parts(3).await;
    parts.ledger.state_mut().corrupt_for_test();
    (0..3).for_each(|i| chain.start(i));
    chain
        .wait_for_status(3, "it takes part", |s| {
            s.state == "active" && s.connected == 4
        })
        .await;

    assert_eq!(
        parts.archive_context().write_delay(Sequence(1)),
        None,
        "the archive has not been compared yet"
    );

    parts.archive.record_comparison(None);
    assert!(parts.archive_context().write_delay(Sequence(1)).is_some());

    chain.submit_records(0, 0..1).await;
    chain
        .wait_for_status(3, "it knows", |s| s.state == "diverged")
        .await;
    assert_eq!(parts.archive_context().write_delay(Sequence(1)), None);

    let client = chain.connect_rpc_client(3).await;
    let anybody = Hex([1; 32]);
    for refused in [
        client.account(anybody, None).await.unwrap_err(),
        client.account_proof(anybody).await.unwrap_err(),
        client.block(Some(1)).await.unwrap_err(),
        client
            .estimate(chain.signed_record_transaction(1))
            .await
            .unwrap_err(),
        client.transaction(anybody).await.unwrap_err(),
        client.validators().await.unwrap_err(),
    ] {
        assert!(
            refused
                .to_string()
                .contains("has diverged from the other validators"),
            "{refused}"
        );
    }

    assert_eq!(
        client
            .submit(vec![chain.signed_record_transaction(1)])
            .await
            .unwrap()[0]
            .code,
        Some(RefusalCode::Unavailable)
    );

    chain.submit_records(0, 1..2).await;
    for i in 0..4 {
        chain.stop(i).await;
    }
}
