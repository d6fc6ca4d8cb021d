//! Taking transactions in, from users and from validators without a seat, and finding them again.

use wmall_chain_api::{Hex, RefusalCode, Stage, Submitted, TransactionView};
use wmall_chain_runtime::Modules;
use wmall_ledger::{
    FeeRule, MAX_VALID_MS, Reader, Rejected, Skipped, Transaction, TransactionId, Unsigned, would_skip,
};

use super::Mempool;
use super::pool::{Refused, Source};
use super::reservations::claims;
use super::tracker::Dropped;
use crate::index::ReceiptPosition;
use crate::signatures::check_each;

/// Free bytes below which no transactions are taken: room for the next segment of each log, so that votes and
/// the blocks of others go on for a while.
pub(crate) const RESERVED: u64 = 384 << 20;
/// The least remaining validity of a transaction that pays a fee. One that expires on its way into a block is
/// stored without paying.
const MIN_VALID_MS: u64 = 5_000;
/// When a full pool may have room again.
const RETRY_AFTER_MS: u64 = 500;

fn refused(id: Option<Hex>, code: RefusalCode, why: impl ToString) -> Submitted {
    let retry = matches!(code, RefusalCode::PoolFull | RefusalCode::Unavailable);
    let retry_after_ms = retry.then_some(RETRY_AFTER_MS);
    Submitted { id, refused: Some(why.to_string()), code: Some(code), retry_after_ms }
}

fn taken(id: Hex) -> Submitted {
    Submitted { id: Some(id), refused: None, code: None, retry_after_ms: None }
}

impl Mempool {
    /// Whether the disk has room for more than votes and blocks of the others: without those the validator would
    /// have to stop.
    pub(crate) fn has_disk_space(&self) -> bool {
        // A disk that can't be asked fails at the next write, which stops the validator.
        wmall_runtime::volume::free_bytes(&self.ledger.directory).is_ok_and(|free| free >= RESERVED)
    }

    /// Checks transactions, and takes those that may have an effect. It takes long enough to be in the way of
    /// other tasks.
    pub(crate) fn submit<B: AsRef<[u8]>>(&self, transactions: &[B], source: &Source) -> Vec<Submitted> {
        let unavailable = |why| vec![refused(None, RefusalCode::Unavailable, why); transactions.len()];
        if self.consensus.is_diverged(&self.ledger) {
            return unavailable("this validator's state has diverged from the other validators'");
        }
        if !self.has_disk_space() {
            return unavailable("the validator's disk is nearly full");
        }
        let Ok(parameters) = self.ledger.state().with_next_rules(|state| Reader(state).parameters()) else {
            return unavailable("the validator cannot read its state");
        };
        let checked = check_each(&self.ledger.chain, transactions).into_iter();
        checked.map(|checked| self.take(checked, source, &parameters.fees)).collect()
    }

    fn take(&self, checked: Result<Transaction, Rejected>, source: &Source, fees: &FeeRule) -> Submitted {
        let transaction = match checked {
            Ok(transaction) => transaction,
            Err(why) => return refused(None, RefusalCode::Invalid, why),
        };
        let id = transaction.unsigned.id();
        let lane = (transaction.unsigned.sender, transaction.unsigned.lane);
        // A client that has lost the answer sends again.
        match self.find(&id) {
            None => {}
            Some((_, Some(_))) => return taken(id.into()),
            Some(_) if self.is_replaced(&transaction.unsigned, &id) => {
                self.tracker().drop_pending(&id, Dropped::Replaced)
            }
            Some(_) => {
                if !self.consensus.has_seat() && !self.pool().has(&lane, transaction.unsigned.nonce) {
                    // Another validator has taken it, and may have lost it.
                    self.pool().put_back(transaction);
                    self.ready.notify_one();
                }
                return taken(id.into());
            }
        }
        let answer = self.take_new(transaction, id, source, fees);
        // A block with it may be on its way to the disk, or has got there meanwhile.
        let may_be_used = matches!(answer.code, Some(RefusalCode::NonceUsed | RefusalCode::CannotPay));
        if may_be_used && self.tracker().is_used(&id) { taken(id.into()) } else { answer }
    }

    /// Whether another transaction has used the nonce of this one.
    fn is_replaced(&self, unsigned: &Unsigned, id: &TransactionId) -> bool {
        // The tracker hears of a block before the state does, so it is asked second.
        let next = self.ledger.next_nonce(&(unsigned.sender, unsigned.lane));
        next.is_ok_and(|next| next > unsigned.nonce) && !self.tracker().is_used(id)
    }

    /// Takes a transaction that is in no durable block.
    fn take_new(
        &self,
        transaction: Transaction,
        id: TransactionId,
        source: &Source,
        fees: &FeeRule,
    ) -> Submitted {
        let shown = Some(Hex::from(id));
        let lane = (transaction.unsigned.sender, transaction.unsigned.lane);
        let now = self.ledger.state().head().time;
        let end = transaction.unsigned.valid_until_ms;
        let next_block = now.0.max(self.clock.now().0);
        if end < now.0 || end > next_block + MAX_VALID_MS {
            let why = format!(
                "the transaction must expire within a day after the chain's time, but its expiry is {} s \
                 from that time; check the clocks and `wmall health`",
                (i128::from(end) - i128::from(next_block)) / 1000
            );
            return refused(shown, RefusalCode::NotValidNow, why);
        }
        let next = match self.ledger.next_nonce(&lane) {
            Ok(next) => next,
            Err(why) => return refused(shown, RefusalCode::Unavailable, why),
        };
        let checked = self.ledger.state().with_next_rules(|state| {
            Ok(match would_skip(&Modules, state, &transaction, now)? {
                Some(why) => Err(why),
                None => Ok(claims(state, fees, &transaction)?),
            })
        });
        let claims = match checked {
            Ok(Ok(claims)) => claims,
            Ok(Err(why @ Skipped::CannotPay { .. })) => return refused(shown, RefusalCode::CannotPay, why),
            Ok(Err(why)) => return refused(shown, RefusalCode::NotAllowed, why),
            Err(why) => return refused(shown, RefusalCode::Unavailable, why),
        };
        if !claims.is_empty() && end < next_block + MIN_VALID_MS {
            let why = "a transaction that pays a fee must remain valid for at least 5 s";
            return refused(shown, RefusalCode::NotValidNow, why);
        }
        // Before it is in the pool: it may go from there at once, in favour of another.
        let admitted = self.tracker().admit(&transaction.unsigned, &id, claims);
        match admitted {
            Ok(true) => {}
            // Another call has brought it meanwhile.
            Ok(false) => return taken(id.into()),
            // The reserved funds may be released, so this rejection is not final.
            Err(why) => {
                return Submitted {
                    retry_after_ms: Some(RETRY_AFTER_MS),
                    ..refused(shown, RefusalCode::CannotPay, why)
                };
            }
        }
        let added = self.pool().add(transaction, next, source);
        match added {
            // Their senders may send them again.
            Ok(gone) => gone.iter().for_each(|gone| self.tracker().drop_pending(gone, Dropped::Evicted)),
            Err(why) => {
                self.tracker().forget(&id);
                let code = match why {
                    Refused::Full | Refused::TooMany => RefusalCode::PoolFull,
                    Refused::Used { .. } => RefusalCode::NonceUsed,
                    Refused::TooFarAhead { .. } => RefusalCode::NonceTooHigh,
                };
                return refused(shown, code, why);
            }
        }
        self.ready.notify_one();
        taken(id.into())
    }

    /// A transaction as it is known here; none if it is not.
    pub(crate) fn find(&self, id: &TransactionId) -> Option<(TransactionView, Option<ReceiptPosition>)> {
        let (place, own) = {
            let tracker = self.tracker();
            (tracker.place(id), tracker.own(id))
        };
        let place = place.or_else(|| self.index.as_ref()?.place(id));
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
            proof: None,
        };
        Some((view, place))
    }
}

#[cfg(test)]
mod tests {
    use wmall_ledger::decode;

    use super::*;
    use crate::tests::Chain;

    #[test]
    fn two_calls_that_bring_one_transaction_at_once_both_have_it_taken() {
        let chain = Chain::new(4);
        let (mempool, transaction) =
            (chain.parts_of(0).mempool.clone(), decode::<Transaction>(&chain.record(0).0).unwrap());
        let id = transaction.unsigned.id();
        // Both have looked for it before either has noted it.
        for _ in 0..2 {
            assert_eq!(
                mempool.take_new(transaction.clone(), id, &Source::default(), &FeeRule::FREE).refused,
                None
            );
        }
        assert_eq!(mempool.find(&id).map(|(view, _)| view.stage), Some(Stage::Pending));
        assert_eq!(mempool.pool().len(), 1);
    }
}
