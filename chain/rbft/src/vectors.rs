//! Checks signed and hashed bytes against the test vectors in `FORMAT.md`. Those come from a second
//! implementation, `tests/vectors/consensus.py`.

use crate::certificate::Certificate;
use crate::durable::Record;
use crate::evidence::Evidence;
use crate::ids::{Digest, Epoch, Nonce, Seat, Sequence, View};
use crate::message::{Committed, NewView, Prepared, ViewChange};
use crate::proposal::{Batch, Proposal};
use crate::validators::ValidatorSet;
use crate::vote::tests::{TEST_CHAIN_ID, sample_vote};
use crate::vote::{SignedVote, Vote, VoteKind};

const FORMATS_DOCUMENT: &str = include_str!("../FORMAT.md");

/// Returns the test vector in the table row that starts with `row`.
fn test_vector(row: &str) -> &'static str {
    let line = FORMATS_DOCUMENT
        .lines()
        .find(|line| line.starts_with(&format!("| {row}")));
    let line = line.unwrap_or_else(|| panic!("FORMAT.md has no row {row:?}"));
    line.rsplit('`').nth(1).unwrap_or_default()
}

fn blake3_hex(bytes: &[u8]) -> String {
    Digest(*blake3::hash(bytes).as_bytes()).to_string()
}

/// Returns a certificate with dummy signatures. These do not affect the signed bytes of a message
/// that contains the certificate, which include only the certificate's vote.
fn dummy_certificate(vote: Vote) -> Certificate {
    Certificate {
        vote,
        signers: vec![7],
        signatures: vec![[0; 64]; 3],
    }
}

fn unsigned_view_change(
    seat: u16,
    stable: Option<Certificate>,
    prepared: Vec<Prepared>,
) -> ViewChange {
    let epoch = Epoch(3);
    let view = View(6);
    ViewChange {
        epoch,
        view,
        stable,
        prepared,
        seat: Seat(seat),
        signature: [0; 64],
    }
}

#[test]
fn vote_bytes_match_vectors() {
    for (kind, row) in [
        (VoteKind::Prepare, "signed bytes of a prepare vote"),
        (VoteKind::Commit, "signed bytes of a commit vote"),
        (VoteKind::Checkpoint, "signed bytes of a checkpoint vote"),
    ] {
        assert_eq!(
            blake3_hex(&sample_vote(kind).signing_bytes(&TEST_CHAIN_ID)),
            test_vector(row)
        );
    }
}

#[test]
fn proposal_batch_and_set_digests_match_vectors() {
    let batches = vec![Digest([1; 32]), Digest([2; 32])];
    let proposal = Proposal {
        epoch: Epoch(3),
        sequence: Sequence(70),
        time_ms: 1234,
        batches,
    };
    assert_eq!(
        proposal.digest(&TEST_CHAIN_ID).to_string(),
        test_vector("proposal: epoch 3")
    );

    let batch = Batch {
        origin: [4; 32],
        payload: b"payload".to_vec(),
        signature: [0; 64],
    };
    assert_eq!(batch.digest().to_string(), test_vector("batch: origin"));
    assert_eq!(
        blake3_hex(&Batch::signing_bytes(&TEST_CHAIN_ID, &batch.digest())),
        test_vector("signed bytes of that batch")
    );

    let set = ValidatorSet::new(Epoch(3), (1..=4).map(|n| [n; 32]).collect()).unwrap();
    assert_eq!(
        set.digest().to_string(),
        test_vector("validator set: epoch")
    );
}

#[test]
fn view_change_bytes_match_vectors() {
    let nothing = unsigned_view_change(2, None, Vec::new());
    assert_eq!(
        blake3_hex(&nothing.signing_bytes(&TEST_CHAIN_ID)),
        test_vector("signed bytes of a view change that has nothing")
    );

    let epoch = Epoch(3);
    let sequence = Sequence(71);
    let prepared = Prepared {
        proposal: Proposal::null(epoch, sequence),
        certificate: dummy_certificate(Vote {
            sequence,
            ..sample_vote(VoteKind::Prepare)
        }),
    };
    let full = unsigned_view_change(
        2,
        Some(dummy_certificate(sample_vote(VoteKind::Checkpoint))),
        vec![prepared],
    );
    assert_eq!(
        blake3_hex(&full.signing_bytes(&TEST_CHAIN_ID)),
        test_vector("signed bytes of a view change with")
    );

    let changes = vec![
        unsigned_view_change(0, None, Vec::new()),
        unsigned_view_change(1, None, Vec::new()),
        full,
    ];
    let new_view = NewView {
        epoch,
        view: View(6),
        changes,
        signature: [0; 64],
    };
    assert_eq!(
        blake3_hex(&new_view.signing_bytes(&TEST_CHAIN_ID)),
        test_vector("signed bytes of a new view")
    );
}

#[test]
fn record_and_evidence_bytes_match_vectors() {
    let epoch = Epoch(3);
    let view = View(6);
    let sequence = Sequence(70);
    let signature = [0; 64];
    let [prepare, commit, checkpoint] = VoteKind::ALL.map(sample_vote);
    let cast = |vote| SignedVote {
        vote,
        seat: Seat(2),
        signature,
    };
    let proposal = Proposal {
        epoch,
        sequence,
        time_ms: 1234,
        batches: vec![Digest([1; 32]), Digest([2; 32])],
    };
    let prepared = Prepared {
        proposal: proposal.clone(),
        certificate: dummy_certificate(prepare),
    };
    let changes = vec![unsigned_view_change(
        2,
        Some(dummy_certificate(checkpoint)),
        vec![prepared.clone()],
    )];
    let set = ValidatorSet::new(epoch, (1..=4).map(|n| [n; 32]).collect()).unwrap();

    let records = [
        Record::View { epoch, view },
        Record::Entered(NewView {
            epoch,
            view,
            changes,
            signature,
        }),
        Record::Accepted {
            proposal: proposal.clone(),
            vote: cast(prepare),
        },
        Record::Prepared {
            prepared,
            vote: cast(commit),
        },
        Record::Committed(Committed {
            proposal,
            certificate: dummy_certificate(commit),
        }),
        Record::Stable(dummy_certificate(checkpoint)),
        Record::Epoch {
            set,
            base: sequence,
            ended: Some(dummy_certificate(checkpoint)),
            rejoins: true,
        },
        Record::Amnesia(Nonce(7)),
        Record::Archived(sequence),
    ];
    assert_eq!(
        blake3_hex(&records.map(|record| record.encode()).concat()),
        test_vector("a record of each kind")
    );

    let evidence = Evidence {
        seat: Seat(2),
        first: cast(prepare),
        second: cast(commit),
    };
    assert_eq!(
        blake3_hex(&evidence.encode()),
        test_vector("evidence: seat 2")
    );
}
