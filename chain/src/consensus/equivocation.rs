//! Makes a validator sign conflicting votes, for tests with real processes.

use std::sync::atomic::{AtomicBool, Ordering};

use wmall_keys::SigningKey;
use wmall_rbft::{ChainId, Digest, Message, Vote};

static EQUIVOCATES: AtomicBool = AtomicBool::new(false);

/// Makes this process follow each of its commit votes with a conflicting vote for another block.
pub fn begin_equivocating() {
    EQUIVOCATES.store(true, Ordering::Relaxed);
}

/// Returns a commit vote for a different block, to send after `message`. Returns `None` unless
/// `message` is a commit vote and a test has enabled equivocation.
pub(super) fn conflicting_vote(
    message: &Message,
    chain: &ChainId,
    key: &SigningKey,
) -> Option<Message> {
    let Message::Commit(signed) = message else {
        return None;
    };
    let vote = EQUIVOCATES.load(Ordering::Relaxed).then_some(Vote {
        digest: Digest([0xee; 32]),
        ..signed.vote
    })?;
    let second = key.with_signer(|signer| vote.sign(chain, signed.seat, signer));
    second.ok().map(Message::Commit)
}
