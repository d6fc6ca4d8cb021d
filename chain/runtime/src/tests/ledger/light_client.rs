//! Tests of the light client, which trusts only the genesis.

use wmall_ledger::{
    CertifiedCheckpoint, Checkpoint, FinalReceipt, LightClient, NotProven, OrderedTransaction,
    council, join_batch, prove_inclusion,
};
use wmall_rbft::{
    Batch, Certificate, Committed, Ed25519Signer, Proposal, Seat, View, Vote, VoteKind,
};

use crate::council::{Act, Ready};
use crate::tests::*;

/// Builds the checkpoint after the last block, signed by the keys in `by` as validators 0, 1 and so on.
pub(crate) fn certify_last_block(chain: &Chain, done: &Executed, by: &[u8]) -> CertifiedCheckpoint {
    let place = (state_root(&chain.state), chain.state.len() as u64);
    sign_checkpoint(
        chain,
        Checkpoint::behind(&done.header, &chain.state, place).unwrap(),
        by,
    )
}

/// Certifies `checkpoint` with the keys in `by` as validators 0, 1 and so on.
pub(crate) fn sign_checkpoint(
    chain: &Chain,
    checkpoint: Checkpoint,
    by: &[u8],
) -> CertifiedCheckpoint {
    let Checkpoint {
        epoch, sequence, ..
    } = checkpoint;
    let vote = Vote {
        epoch,
        kind: VoteKind::Checkpoint,
        view: View(0),
        sequence,
        digest: checkpoint.digest(),
    };

    let cast =
        |(seat, who): (u16, &u8)| vote.sign(&chain.id, Seat(seat), &Ed25519Signer(key(*who)));
    let votes: Vec<_> = (0..).zip(by).map(cast).collect();
    CertifiedCheckpoint {
        checkpoint,
        certificate: Certificate::gather(3, 4, vote, &votes).unwrap(),
    }
}

#[test]
fn light_client_verifies_finality_from_the_genesis() {
    let genesis = genesis(FeeRule::FREE);
    let mut chain = Chain::from_genesis(&genesis);
    let mut client = LightClient::new(&genesis).unwrap();
    let check = |client: &LightClient, found: &FinalReceipt| client.check_receipt(found, &Zip215);

    chain.execute_block(vec![]);
    let sent = (0..5)
        .map(|nonce| {
            sign_transaction(
                chain.unsigned_transaction(1, nonce, transfer(2, nonce)),
                &[1],
            )
        })
        .collect();
    let done = chain.execute_block(sent);
    let receipts: Vec<Receipt> = done
        .outcomes
        .iter()
        .filter_map(|outcome| match outcome {
            Outcome::Done(receipt) => Some(receipt.clone()),
            Outcome::Skipped(..) => None,
        })
        .collect();
    let hashes: Vec<Digest> = receipts.iter().map(Receipt::hash).collect();

    let last = chain.execute_block(vec![]);
    let proof = |index: u32, checkpoint: CertifiedCheckpoint| FinalReceipt {
        receipt: receipts[index as usize].clone(),
        index,
        in_block: prove_inclusion(&hashes, index as usize).unwrap(),
        header: done.header.clone(),
        in_history: prove_inclusion(&chain.blocks, 2).unwrap(),
        checkpoint,
    };

    let first = proof(0, certify_last_block(&chain, &last, &[20, 21, 22, 23]));
    assert_eq!(
        (first.receipt.code, check(&client, &first)),
        (Code::OutOfBounds as u16, Ok(()))
    );
    for index in 1..5 {
        assert_eq!(
            check(&client, &proof(index, first.checkpoint.clone())),
            Ok(())
        );
    }

    // Tampering with any part is detected.
    let tamper = |change: fn(&mut FinalReceipt)| {
        let mut found = first.clone();
        change(&mut found);
        check(&client, &found).unwrap_err()
    };
    assert_eq!(tamper(|found| found.receipt.code = 0), NotProven::Receipt);
    assert_eq!(tamper(|found| found.index = 1), NotProven::Receipt);
    assert_eq!(tamper(|found| found.header.time.0 += 1), NotProven::Block);
    assert_eq!(
        tamper(|found| found.checkpoint.checkpoint.history.0[0] ^= 1),
        NotProven::OtherCheckpoint
    );
    assert_eq!(
        tamper(|found| found.checkpoint.checkpoint.epoch.0 = 1),
        NotProven::UnknownEpoch(Epoch(1))
    );

    let strangers = proof(0, certify_last_block(&chain, &last, &[5, 6, 7, 8]));
    assert!(matches!(
        check(&client, &strangers),
        Err(NotProven::Certificate(_))
    ));

    // The client learns the next epoch's validators from a checkpoint of this epoch.
    let ready = Ready::sign(
        &chain.id,
        Epoch(0),
        "there:1".into(),
        (test_public_key(25), &Ed25519Signer(key(25))),
    );
    let keys = [25, 20, 21, 22].map(test_public_key).to_vec();
    let change = Act::Membership {
        keys,
        joining: vec![ready],
    }
    .body();
    let done = chain.execute_block(vec![sign_transaction(
        Unsigned {
            sender: council(),
            ..chain.unsigned_transaction(0, 0, change)
        },
        &[30, 31],
    )]);
    let announcement = certify_last_block(&chain, &done, &[20, 21, 22, 23]);

    chain.epoch = Epoch(1);
    let done = chain.execute_block(vec![]);
    let later = certify_last_block(&chain, &done, &[25, 20, 21, 22]);
    assert_eq!(
        client.check(&later, &Zip215),
        Err(NotProven::UnknownEpoch(Epoch(1)))
    );

    client.follow(&announcement, &Zip215).unwrap();
    assert_eq!(client.check(&later, &Zip215), Ok(()));

    // Stolen keys of the previous epoch cannot replace a validator set that is already known.
    let mut forged = announcement.checkpoint.clone();
    forged.next = forged
        .next
        .map(|(end, _)| (end, [5, 6, 7, 8].map(test_public_key).to_vec()));
    let forged = sign_checkpoint(&chain, forged, &[20, 21, 22, 23]);
    assert_eq!(
        client.follow(&forged, &Zip215),
        Err(NotProven::OtherValidators(Epoch(1)))
    );

    // Once a further epoch is known, those keys are no longer trusted at all.
    let mut ends = later.checkpoint.clone();
    ends.next = Some((Sequence(50), [20, 21, 22, 23].map(test_public_key).to_vec()));
    client
        .follow(&sign_checkpoint(&chain, ends, &[25, 20, 21, 22]), &Zip215)
        .unwrap();
    assert_eq!(check(&client, &first), Err(NotProven::OldEpoch(Epoch(0))));
}

#[test]
fn light_client_verifies_ordered_transactions() {
    let genesis = genesis(FeeRule::FREE);
    let chain = Chain::from_genesis(&genesis);
    let client = LightClient::new(&genesis).unwrap();

    let sent: Vec<Transaction> = (0..3)
        .map(|n| sign_transaction(chain.unsigned_transaction(1, n, transfer(2, 5)), &[1]))
        .collect();
    let origin = test_public_key(20);
    let payload = join_batch(&sent);
    let epoch = Epoch(0);
    let sequence = Sequence(4);
    let batches = vec![Digest([1; 32]), Batch::digest_of(&origin, &payload)];
    let proposal = Proposal {
        epoch,
        sequence,
        time_ms: START_TIME_MS,
        batches,
    };

    let certify = |kind| {
        let vote = Vote {
            epoch,
            kind,
            view: View(0),
            sequence,
            digest: proposal.digest(&chain.id),
        };
        let cast = |who: u8| {
            vote.sign(
                &chain.id,
                Seat(u16::from(who) - 20),
                &Ed25519Signer(key(who)),
            )
        };
        Certificate::gather(3, 4, vote, &[20, 21, 23].map(cast)).unwrap()
    };

    let block = Committed {
        proposal: proposal.clone(),
        certificate: certify(VoteKind::Commit),
    };
    let good = OrderedTransaction {
        block,
        origin,
        payload,
    };

    let check = |found: &OrderedTransaction, sent: &Transaction| {
        client.check_ordered(&sent.unsigned.id(), found, &Zip215)
    };
    assert!(sent.iter().all(|sent| check(&good, sent) == Ok(())));

    let tamper = |change: &dyn Fn(&mut OrderedTransaction)| {
        let mut found = good.clone();
        change(&mut found);
        check(&found, &sent[0]).unwrap_err()
    };
    assert_eq!(
        tamper(&|found| found.block.proposal.time_ms += 1),
        NotProven::OtherBlock
    );
    assert_eq!(
        tamper(&|found| found.block.certificate = certify(VoteKind::Prepare)),
        NotProven::OtherBlock
    );
    assert_eq!(
        tamper(&|found| found.payload = join_batch(&sent[1..])),
        NotProven::Transaction
    );
    assert_eq!(
        tamper(&|found| found.origin = test_public_key(21)),
        NotProven::Transaction
    );
    assert!(matches!(
        tamper(&|found| found.block.certificate.signatures[1][9] ^= 1),
        NotProven::Certificate(_)
    ));
    assert_eq!(
        check(
            &good,
            &sign_transaction(chain.unsigned_transaction(1, 3, transfer(2, 5)), &[1])
        ),
        Err(NotProven::Transaction)
    );
}
