//! Admits transactions from clients and followers to the mempool, and looks them up by id.

use wmall_chain_api::{Hex, RefusalCode, Stage, Submitted, TransactionView};
use wmall_chain_runtime::Modules;
use wmall_ledger::{
    AccountId, FeeRule, MAX_VALID_MS, Reader, Rejected, Skipped, StateError, Transaction,
    TransactionId, would_skip,
};

use super::Mempool;
use super::pool::{PoolRejection, TransactionSource};
use super::reservations::balance_reservations_for;
use super::tracker::DropReason;
use crate::index::ReceiptPosition;
use crate::signatures::{TransactionWithId, decode_and_verify_transactions};
use crate::storage::view::NextRules;

/// Free disk space in bytes below which transactions are rejected. It covers the next segment of each log, so
/// that the validator can keep voting and storing blocks for a while.
pub(crate) const RESERVED_DISK_BYTES: u64 = 384 << 20;
/// How long a transaction that pays a fee must still be valid to be admitted, in milliseconds. If
/// it expired on its way into a block, it would take up space in that block without paying the fee.
const MIN_REMAINING_VALIDITY_MS: u64 = 5_000;
/// Retry delay suggested to clients after a temporary rejection, in milliseconds.
const RETRY_AFTER_MS: u64 = 500;

fn rejected_submission(id: Option<Hex>, code: RefusalCode, why: impl ToString) -> Submitted {
    let retry = matches!(code, RefusalCode::PoolFull | RefusalCode::Unavailable);
    let retry_after_ms = retry.then_some(RETRY_AFTER_MS);
    Submitted {
        id,
        refused: Some(why.to_string()),
        code: Some(code),
        retry_after_ms,
    }
}

fn accepted_submission(id: Hex) -> Submitted {
    Submitted {
        id: Some(id),
        refused: None,
        code: None,
        retry_after_ms: None,
    }
}

impl Mempool {
    /// Whether there is enough free disk space to accept transactions. The reserve is for votes and blocks: a
    /// validator that cannot write those has to stop.
    pub(crate) fn has_disk_space(&self) -> bool {
        // If free space cannot be queried, the disk counts as full.
        wmall_runtime::volume::free_bytes(&self.ledger.directory)
            .is_ok_and(|free| free >= RESERVED_DISK_BYTES)
    }

    /// Validates transactions, admits those that can execute, and returns a result for each. This is slow
    /// enough to block other tasks, so call it on a worker thread.
    pub(crate) fn submit<B: AsRef<[u8]>>(
        &self,
        transactions: &[B],
        source: &TransactionSource,
    ) -> Vec<Submitted> {
        self.submit_with_sources(transactions, std::iter::repeat(source))
    }

    /// Like [`Self::submit`], with a source for each transaction.
    pub(crate) fn submit_with_sources<'a, B: AsRef<[u8]>>(
        &self,
        transactions: &[B],
        sources: impl IntoIterator<Item = &'a TransactionSource>,
    ) -> Vec<Submitted> {
        let unavailable = |why| {
            vec![rejected_submission(None, RefusalCode::Unavailable, why); transactions.len()]
        };
        if self.consensus.is_diverged(&self.ledger) {
            return unavailable("this validator's state has diverged from the other validators'");
        }
        if !self.has_disk_space() {
            return unavailable("the validator's disk is nearly full");
        }
        let Ok(parameters) = self
            .ledger
            .state()
            .with_next_rules(|state| Reader(state).parameters())
        else {
            return unavailable("the validator cannot read its state");
        };

        let checked = decode_and_verify_transactions(&self.ledger.chain, transactions).into_iter();
        checked
            .zip(sources)
            .map(|(checked, source)| self.admit_transaction(checked, source, &parameters.fees))
            .collect()
    }

    /// Admits one transaction to the mempool, given the result of the checks that need no ledger
    /// state. Resubmitting a known transaction succeeds, unless another transaction has used its
    /// nonce.
    fn admit_transaction(
        &self,
        checked: Result<TransactionWithId, Rejected>,
        source: &TransactionSource,
        fees: &FeeRule,
    ) -> Submitted {
        let (transaction, id) = match checked {
            Ok(identified) => identified,
            Err(why) => return rejected_submission(None, RefusalCode::Invalid, why),
        };
        let lane = (transaction.unsigned.sender, transaction.unsigned.lane);

        // A known transaction is a retry by a client that missed the response.
        match self.find_transaction(&id) {
            None => {}
            Some((_, Some(_))) => return accepted_submission(id.into()),
            Some(_)
                if self.is_nonce_used_by_other(
                    &(transaction.unsigned.sender, transaction.unsigned.lane),
                    transaction.unsigned.nonce,
                    &id,
                ) == Ok(true) =>
            {
                self.lock_tracker().drop_pending(&id, DropReason::Replaced)
            }
            Some(_) => {
                if !self.consensus.is_in_validator_set()
                    && !self
                        .lock_pool()
                        .has_waiting_transaction(&lane, transaction.unsigned.nonce)
                {
                    // The transaction was relayed to a validator, which may have lost it. Relay it
                    // again.
                    self.lock_pool().requeue_transaction(transaction);
                    self.ready.notify_one();
                }
                return accepted_submission(id.into());
            }
        }

        let answer = self.admit_new_transaction(transaction, id, source, fees);
        // A refusal for a used nonce or missing funds may be caused by this very transaction, if it
        // executed in a block that the lookup above could not see yet. Report it as accepted in
        // that case.
        let may_be_used = matches!(
            answer.code,
            Some(RefusalCode::NonceUsed | RefusalCode::CannotPay)
        );
        if may_be_used && self.lock_tracker().is_executed(&id) {
            accepted_submission(id.into())
        } else {
            answer
        }
    }

    /// Whether a different transaction has used this transaction's nonce.
    pub(super) fn is_nonce_used_by_other(
        &self,
        lane: &(AccountId, u8),
        nonce: u64,
        id: &TransactionId,
    ) -> Result<bool, StateError> {
        // Read the nonce first. The tracker learns of a block before the state does, so if this
        // transaction used the nonce, the tracker already knows.
        Ok(self.ledger.next_nonce(lane)? > nonce && !self.lock_tracker().is_executed(id))
    }

    /// Checks a transaction that is not in a durable block against the state, and adds it to the pool.
    fn admit_new_transaction(
        &self,
        transaction: Transaction,
        id: TransactionId,
        source: &TransactionSource,
        fees: &FeeRule,
    ) -> Submitted {
        let hex_id = Some(Hex::from(id));
        let lane = (transaction.unsigned.sender, transaction.unsigned.lane);

        let now = self.ledger.state().head().time;
        let valid_until_ms = transaction.unsigned.valid_until_ms;
        let next_block = now.0.max(self.clock.now().0);
        if valid_until_ms < now.0 || valid_until_ms > next_block + MAX_VALID_MS {
            let why = format!(
                "the transaction must expire within a day after the chain's time, but its expiry is {} s \
                 from that time; check the clocks and `wmall health`",
                (i128::from(valid_until_ms) - i128::from(next_block)) / 1000
            );
            return rejected_submission(hex_id, RefusalCode::NotValidNow, why);
        }

        let next = match self.ledger.next_nonce(&lane) {
            Ok(next) => next,
            Err(why) => return rejected_submission(hex_id, RefusalCode::Unavailable, why),
        };
        let checked = self.ledger.state().with_next_rules(|state| {
            if let Err(why) =
                wmall_chain_runtime::check(&transaction.unsigned.body, Reader(state).protocol()?.0)
            {
                return Ok(Err((RefusalCode::Invalid, why)));
            }
            Ok(match would_skip(&Modules, state, &transaction, now)? {
                Some(why @ Skipped::CannotPay { .. }) => {
                    Err((RefusalCode::CannotPay, why.to_string()))
                }
                Some(why) => Err((RefusalCode::NotAllowed, why.to_string())),
                None => Ok(balance_reservations_for(state, fees, &transaction)?),
            })
        });
        let claims = match checked {
            Ok(Ok(claims)) => claims,
            Ok(Err((code, why))) => return rejected_submission(hex_id, code, why),
            Err(why) => return rejected_submission(hex_id, RefusalCode::Unavailable, why),
        };

        if !claims.is_empty() && valid_until_ms < next_block + MIN_REMAINING_VALIDITY_MS {
            let why = "a transaction that pays a fee must remain valid for at least 5 s";
            return rejected_submission(hex_id, RefusalCode::NotValidNow, why);
        }

        // Track the transaction before adding it to the pool, where it could be evicted
        // immediately.
        let admitted =
            self.lock_tracker()
                .track_and_reserve_funds(&transaction.unsigned, &id, claims);
        match admitted {
            Ok(true) => {}
            // A concurrent call has admitted the same transaction.
            Ok(false) => return accepted_submission(id.into()),
            // Tell the client to retry: the funds are reserved for other pending transactions, and
            // may be released.
            Err(why) => {
                return Submitted {
                    retry_after_ms: Some(RETRY_AFTER_MS),
                    ..rejected_submission(hex_id, RefusalCode::CannotPay, why)
                };
            }
        }

        let added = self.lock_pool().add(transaction, next, source);
        match added {
            // Clients may submit the evicted transactions again.
            Ok(evicted) => evicted
                .iter()
                .for_each(|id| self.lock_tracker().drop_pending(id, DropReason::Evicted)),
            Err(why) => {
                self.lock_tracker().forget_pending_transaction(&id);
                let code = match why {
                    PoolRejection::Full | PoolRejection::TooMany => RefusalCode::PoolFull,
                    PoolRejection::Used { .. } => RefusalCode::NonceUsed,
                    PoolRejection::TooFarAhead { .. } => RefusalCode::NonceTooHigh,
                };
                return rejected_submission(hex_id, code, why);
            }
        }

        self.ready.notify_one();
        accepted_submission(id.into())
    }

    /// Returns a transaction's status and, if it is in a block, its position. Returns `None` if it is
    /// unknown.
    pub(crate) fn find_transaction(
        &self,
        id: &TransactionId,
    ) -> Option<(TransactionView, Option<ReceiptPosition>)> {
        let (place, own) = {
            let tracker = self.lock_tracker();
            (tracker.receipt_position(id), tracker.pending_stage(id))
        };
        let place = place.or_else(|| self.index.as_ref()?.receipt_position(id));
        let stage = match place {
            Some(place) if place.height <= self.ledger.heights().stable => Stage::Final,
            Some(_) => Stage::Ordered,
            None => own?,
        };

        let view = TransactionView {
            id: (*id).into(),
            stage,
            height: place.map(|place| place.height),
            code: place.map(|place| place.code),
            fee: place.map(|place| place.fee),
            fee_text: place.map(|place| place.fee.to_string()),
            proof: None,
            transaction: None,
            decoded: None,
        };
        Some((view, place))
    }
}

#[cfg(test)]
mod tests {
    use wmall_ledger::decode;

    use super::*;
    use crate::tests::TestChain;

    #[test]
    fn concurrent_submissions_of_one_transaction_both_succeed() {
        let chain = TestChain::new(4);
        let mempool = chain.open_stopped_validator(0).mempool.clone();
        let transaction = decode::<Transaction>(&chain.signed_record_transaction(0).0).unwrap();
        let id = transaction.unsigned.id();

        // Simulates two calls that both looked the transaction up before either recorded it.
        for _ in 0..2 {
            assert_eq!(
                mempool
                    .admit_new_transaction(
                        transaction.clone(),
                        id,
                        &TransactionSource::default(),
                        &FeeRule::FREE
                    )
                    .refused,
                None
            );
        }

        assert_eq!(
            mempool.find_transaction(&id).map(|(view, _)| view.stage),
            Some(Stage::Pending)
        );
        assert_eq!(mempool.lock_pool().len(), 1);
    }
}
