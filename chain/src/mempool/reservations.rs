//! Reserves the balances that pay for pending transactions.
//!
//! A block skips a transaction whose fee cannot be paid, but still stores and archives its bytes. A validator
//! therefore admits a transaction only if the balance also covers the fees and outgoing amounts of the
//! account's other transactions that are pending here. Only the fee asset is tracked, and nothing is reserved
//! on a chain without fees. docs/threat-model.md states the remaining bound.

use std::collections::HashMap;

use wmall_ledger::{AccountId, FeeRule, Reader, State, StateError, Transaction, encoded_len};

/// The amount of the fee asset that one transaction can take from one account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BalanceReservation {
    account: AccountId,
    units: u64,
    /// The account's balance when the transaction arrived.
    balance: u64,
}

/// The error for a reservation that the account's balance does not cover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "account {account} has {balance} units for fees, and its pending transactions have reserved {reserved} of \
     them; retry when those transactions are final"
)]
pub(crate) struct OverdrawnError {
    account: AccountId,
    balance: u64,
    reserved: u64,
}

/// Returns the amounts to reserve for a transaction. Assumes that a block would not skip the
/// transaction if nothing else were pending.
pub(crate) fn balance_reservations_for(
    state: &dyn State,
    rule: &FeeRule,
    transaction: &Transaction,
) -> Result<Vec<BalanceReservation>, StateError> {
    let unsigned = &transaction.unsigned;
    if (rule.base, rule.per_byte, rule.per_leaf) == (0, 0, 0) {
        return Ok(Vec::new());
    }

    let claim = |account: AccountId, units: u64| {
        let balance = Reader(state)
            .holding(&account, rule.asset)?
            .map_or(0, |held| held.balance);
        Ok::<_, StateError>(BalanceReservation {
            account,
            units,
            balance,
        })
    };

    let rule = rule.with_proof(wmall_chain_runtime::surcharge(&unsigned.body));
    let bytes = encoded_len(transaction);
    // The fee depends on how many leaves the transaction adds to the state trie. The upper bound is
    // one per account that it names, plus six if it places a hold on funds.
    let leaves = wmall_chain_runtime::accounts(unsigned).len() as u64 + 6;
    let fee = claim(
        unsigned.fee_payer.unwrap_or(unsigned.sender),
        rule.fee(bytes, leaves).min(unsigned.max_fee),
    )?;
    if fee.balance < rule.fee(bytes, 0) {
        // The payer cannot afford the minimum fee, yet a block would not skip the transaction. It
        // is therefore a free system transaction, and needs no reservation.
        return Ok(Vec::new());
    }

    let outgoing = wmall_chain_runtime::outgoing(&unsigned.body, rule.asset);
    Ok(match outgoing {
        0 => vec![fee],
        _ if fee.account == unsigned.sender => {
            vec![BalanceReservation {
                units: fee.units.saturating_add(outgoing),
                ..fee
            }]
        }
        _ => vec![fee, claim(unsigned.sender, outgoing)?],
    })
}

/// The amount of the fee asset that pending transactions have reserved, by account. An account has
/// an entry only while it has pending transactions.
#[derive(Debug, Default)]
pub(crate) struct ReservedBalances(HashMap<AccountId, u128>);

impl ReservedBalances {
    /// Reserves the amounts in `claims`, or none of them if an account's balance is too low.
    ///
    /// An account with nothing reserved yet is never rejected. A single transfer that exceeds the
    /// balance still pays its fee, and fails with a receipt.
    pub(crate) fn reserve(&mut self, claims: &[BalanceReservation]) -> Result<(), OverdrawnError> {
        for &BalanceReservation {
            account,
            units,
            balance,
        } in claims
        {
            let reserved = self.0.get(&account).copied().unwrap_or(0);
            if reserved > 0 && reserved + u128::from(units) > u128::from(balance) {
                return Err(OverdrawnError {
                    account,
                    balance,
                    reserved: reserved.min(balance.into()) as u64,
                });
            }
        }

        for claim in claims {
            *self.0.entry(claim.account).or_default() += u128::from(claim.units);
        }
        Ok(())
    }

    /// Releases claims that were reserved.
    pub(crate) fn release(&mut self, claims: &[BalanceReservation]) {
        for claim in claims {
            let left = self
                .0
                .remove(&claim.account)
                .unwrap_or(0)
                .saturating_sub(claim.units.into());
            if left > 0 {
                self.0.insert(claim.account, left);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test_reservation(account: u8, units: u64) -> BalanceReservation {
        BalanceReservation {
            account: AccountId([account; 32]),
            units,
            balance: 100,
        }
    }

    #[test]
    fn combined_claims_cannot_exceed_balance() {
        let mut reservations = ReservedBalances::default();
        assert!(reservations.reserve(&[test_reservation(1, 60)]).is_ok());
        assert!(
            reservations
                .reserve(&[test_reservation(2, 10), test_reservation(1, 41)])
                .is_err()
        );
        assert!(
            reservations
                .reserve(&[test_reservation(2, u64::MAX)])
                .is_ok(),
            "the failed call reserved nothing"
        );

        assert!(reservations.reserve(&[test_reservation(2, 1)]).is_err());
        assert!(reservations.reserve(&[test_reservation(1, 40)]).is_ok());

        reservations.release(&[
            test_reservation(1, 60),
            test_reservation(1, 40),
            test_reservation(2, u64::MAX),
        ]);
        assert!(reservations.0.is_empty());
    }
}
