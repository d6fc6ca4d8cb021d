//! Looks up a transaction's outcome in the tracker, the index and the stored batches.

use wmall_chain_api::{LookupView, Stage, TransactionState};
use wmall_ledger::{StateError, TransactionId};

use super::Mempool;
use super::tracker::DropReason;

fn lookup_view(state: TransactionState, valid_until_ms: Option<u64>) -> LookupView {
    LookupView {
        state,
        reason: None,
        valid_until_ms,
    }
}

impl Mempool {
    /// Returns the state of a transaction. May read batches from disk.
    pub(crate) fn lookup(&self, id: &TransactionId) -> Result<LookupView, StateError> {
        let pending = self.lock_tracker().pending_lane_nonce_and_expiry(id);
        if let Some((lane, nonce, _)) = pending
            && self.is_nonce_used_by_other(&lane, nonce, id)?
        {
            self.lock_tracker().drop_pending(id, DropReason::Replaced);
        }

        // Read the pending state before the position, so that a transaction that enters a block
        // meanwhile is not missed.
        let (pending, dropped, is_executed) = {
            let tracker = self.lock_tracker();
            (
                tracker.pending_lane_nonce_and_expiry(id),
                tracker.drop_reason_and_expiry(id),
                tracker.is_executed(id),
            )
        };
        match self.find_transaction(id).map(|(found, _)| found.stage) {
            Some(Stage::Final) => return Ok(lookup_view(TransactionState::Final, None)),
            Some(Stage::Ordered) => return Ok(lookup_view(TransactionState::Ordered, None)),
            _ if pending.is_some() || is_executed => {
                return Ok(lookup_view(
                    TransactionState::Pending,
                    pending.map(|(.., until)| until),
                ));
            }
            _ => {}
        }

        Ok(match dropped {
            Some((DropReason::Expired, until)) => {
                lookup_view(TransactionState::Expired, Some(until))
            }
            Some((why, until)) => LookupView {
                reason: Some(why.to_string()),
                ..lookup_view(TransactionState::Dropped, Some(until))
            },
            None => self.lookup_in_batches(id)?,
        })
    }

    /// Looks for the transaction in the stored batches of all validators. These can still execute even if the
    /// validator that created them has restarted or failed.
    fn lookup_in_batches(&self, id: &TransactionId) -> Result<LookupView, StateError> {
        let Some(unsigned) = self.batches.find_transaction_in_open_batches(id) else {
            return Ok(lookup_view(TransactionState::Unknown, None));
        };

        let time = self.ledger.state().head().time;
        let is_nonce_used =
            self.ledger.next_nonce(&(unsigned.sender, unsigned.lane))? > unsigned.nonce;
        let state = match is_nonce_used {
            true if self.lock_tracker().is_executed(id) => TransactionState::Pending,
            // The transaction itself may have used the nonce, in a block that is no longer tracked.
            true => TransactionState::Unknown,
            false if unsigned.valid_until_ms < time.0 => TransactionState::Expired,
            false => TransactionState::Pending,
        };
        Ok(lookup_view(state, Some(unsigned.valid_until_ms)))
    }
}
