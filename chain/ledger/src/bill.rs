//! Computes what a transaction costs its payer.
//!
//! The usual cost is a fee. A restricted chain limits transactions that pay no fee: the payer needs
//! a permit, or else spends part of its allowance, a quota of free use.

use wmall_rbft::Time;

use crate::allowance::{self, Allowance, WORK_UNIT};
use crate::block::{Event, Skipped};
use crate::context::{ModuleOutcome, TRANSACTION_WORK};
use crate::fault::Fault;
use crate::fees::FeeRule;
use crate::genesis::council;
use crate::ids::AccountId;
use crate::money;
use crate::protocol::{BlockRules, PERMITS};
use crate::rules::Rule;
use crate::runtime::Runtime;
use crate::state::Overlay;
use crate::transaction::Unsigned;

/// The result code of a transaction that cannot pay its full fee, which includes the charge for the
/// state keys that it adds. The fee exceeds either `max_fee` or the balance that the payer has left
/// after the action.
pub const FEE_TOO_LOW: u16 = 1;

/// Returns whether a transaction needs a permit that its payer lacks: the chain is restricted, the
/// fee is zero, and the payer is neither the council nor a permit holder.
pub(crate) fn lacks_permit(
    state: &Overlay<'_>,
    rules: &BlockRules,
    payer: &AccountId,
    fee: u64,
) -> bool {
    rules.is_restricted && fee == 0 && *payer != council() && state.get(&PERMITS, payer).is_none()
}

/// Converts the cost of verifying a proof, as `Runtime::proof_weight` reports it, into allowance
/// units: this much weight costs one unit.
const PROOF_WEIGHT_PER_ALLOWANCE_UNIT: u32 = 8;

/// The fee schedule that applies to a transaction, and its minimum fee.
#[derive(Clone, Copy)]
pub(crate) struct TransactionPrice {
    pub(crate) rule: FeeRule,
    /// The fee that is due even if the action fails, and the transaction only consumes its nonce.
    pub(crate) min_fee: u64,
}

/// Computes what one transaction costs in fees and allowance units, and how much work its payer can
/// afford.
pub(crate) struct TransactionBill<'a> {
    runtime: &'a dyn Runtime,
    unsigned: &'a Unsigned,
    rules: BlockRules,
    now: Time,
    payer: AccountId,
    price: TransactionPrice,
    /// The fee for each [`WORK_UNIT`].
    work_fee: u64,
    /// How much execution the payer can pay for after the minimum fee, in multiples of `WORK_UNIT`.
    affordable_work_units: u64,
    lacks_permit: bool,
    /// The payer's allowance before the transaction. Loaded only if the payer lacks a permit.
    allowance: Option<Allowance>,
    /// The allowance units that verifying the transaction's proof costs.
    proof_units: u64,
}

impl<'a> TransactionBill<'a> {
    /// Creates the bill for a transaction. `price` is `None` for a free system transaction.
    pub(crate) fn new(
        runtime: &'a dyn Runtime,
        state: &Overlay<'_>,
        rules: BlockRules,
        unsigned: &'a Unsigned,
        now: Time,
        price: Option<TransactionPrice>,
    ) -> Self {
        let payer = unsigned.fee_payer.unwrap_or(unsigned.sender);
        let lacks_permit =
            price.is_some_and(|price| lacks_permit(state, &rules, &payer, price.min_fee));
        let allowance = if lacks_permit && rules.has_allowances() {
            Allowance::load(state, &payer)
        } else {
            None
        };

        let work_fee = if Rule::PricedWork.is_active(rules.protocol) && price.is_some() {
            rules.fees.plain_transfer_fee()
        } else {
            0
        };
        let price = price.unwrap_or(TransactionPrice {
            rule: FeeRule::FREE,
            min_fee: 0,
        });

        let funds = if work_fee > 0 {
            money::load_holding(state, &payer, rules.fees.asset).balance
        } else {
            0
        };
        let affordable = funds
            .min(unsigned.max_fee)
            .saturating_sub(price.min_fee)
            .checked_div(work_fee)
            .unwrap_or(u64::MAX);

        let proof_units = allowance.map_or(0, |_| {
            (runtime.proof_weight(&unsigned.body) / PROOF_WEIGHT_PER_ALLOWANCE_UNIT).into()
        });

        Self {
            runtime,
            unsigned,
            proof_units,
            rules,
            now,
            payer,
            price,
            work_fee,
            affordable_work_units: affordable,
            lacks_permit,
            allowance,
        }
    }

    /// Returns whether a block must skip the transaction for lack of a permit. `is_new` is true for
    /// the sender's first transaction.
    pub(crate) fn must_skip_for_missing_permit(&self, is_new: bool) -> bool {
        let may_add_sender = self
            .allowance
            .is_some_and(|own| own.left > 0 || self.payer == self.unsigned.sender);

        // Some actions need a permit when they pay no fee. If the reason is a zero-knowledge proof,
        // the payer may spend its allowance on verifying the proof instead. An action that creates
        // an asset or a record has no such alternative.
        let pays_proof = self.proof_units > 0
            && self
                .allowance
                .is_some_and(|own| self.allowance_after_charge(own, self.proof_units).is_ok());

        self.lacks_permit
            && (is_new && !may_add_sender
                || !pays_proof && self.runtime.needs_permit(&self.unsigned.body))
    }

    /// Returns `allowance` after charging `units`, applying the action's exemption if it has one.
    fn allowance_after_charge(&self, allowance: Allowance, units: u64) -> Result<Allowance, Fault> {
        if units == 0 {
            return Ok(allowance);
        }

        // An exemption from the allowance applies only if the sender is also the payer. Otherwise
        // one payer could sponsor exempt actions from any number of new senders, each of which adds
        // an account to the state.
        let is_own = self.payer == self.unsigned.sender;
        let exemption = if is_own && self.runtime.knows(&self.unsigned.body, self.rules.protocol) {
            self.runtime.exemption(self.unsigned)
        } else {
            allowance::Exemption::Never
        };
        allowance.after_charge(units, exemption, self.now)
    }

    /// Returns the most work (metered execution cost) that the payer can pay for. On a chain that
    /// charges fees only for new state keys, work is free, so the payer's allowance sets the limit.
    pub(crate) fn max_affordable_work(&self) -> u64 {
        let limited = self.allowance.filter(|own| {
            self.allowance_after_charge(*own, TRANSACTION_WORK / WORK_UNIT)
                .is_err()
        });
        let units = limited.map_or(self.affordable_work_units, |own| {
            own.left.max(
                self.allowance_after_charge(own, allowance::MAX_UNITS_PER_EXEMPTION)
                    .map_or(0, |_| allowance::MAX_UNITS_PER_EXEMPTION),
            )
        });
        units
            .saturating_mul(WORK_UNIT)
            .saturating_add(WORK_UNIT - 1)
            .min(TRANSACTION_WORK)
    }

    /// Returns why the payer cannot pay for `work`, or `None` if it can.
    pub(crate) fn skip_reason_for_work(&self, work: u64) -> Option<Skipped> {
        (work > self.max_affordable_work()).then(|| match self.allowance {
            Some(_) => Skipped::NotPermitted,
            None => Skipped::CannotPay {
                fee: self.price.min_fee.saturating_add(self.fee_for_work(work)),
            },
        })
    }

    fn fee_for_work(&self, work: u64) -> u64 {
        self.work_fee.saturating_mul(work / WORK_UNIT)
    }

    /// Returns the payer's allowance if the action has raised it.
    fn allowance_raised_by_action(&self, state: &Overlay<'_>) -> Option<Allowance> {
        if !Rule::ClaimPeriodAllowance.is_active(self.rules.protocol) {
            return None;
        }
        Allowance::load(state, &self.payer).filter(|current| Some(*current) != self.allowance)
    }

    /// Gives part of the payer's remaining allowance to each account that the transaction creates
    /// or appoints to a role. Then stores what the payer has left.
    fn share_and_save_allowance(
        &self,
        state: &mut Overlay<'_>,
        mut after: Allowance,
        appointed: &[AccountId],
    ) {
        after.share_with_new_accounts(state, appointed);
        if Some(after) != self.allowance || self.allowance_raised_by_action(state).is_some() {
            after.save(state, &self.payer);
        }
    }

    /// Updates the allowances after a module has run. Returns the fee and the events, or the result code.
    pub(crate) fn charge_for_outcome(
        &self,
        state: &mut Overlay<'_>,
        outcome: ModuleOutcome,
        bytes: usize,
    ) -> Result<(u64, Vec<Event>), u16> {
        // If the action ran out of work before reaching `TRANSACTION_WORK`, its limit was what the
        // payer could afford. Report the lack of allowance or funds as the cause.
        let events = outcome.result.map_err(|code| match self.allowance {
            _ if code != Fault::OutOfWork as u16 || outcome.work == TRANSACTION_WORK => code,
            Some(_) => Fault::NoAllowance as u16,
            None => FEE_TOO_LOW,
        })?;

        let leaves = state.new_key_count();
        let work = outcome.work / WORK_UNIT;
        let fee = self
            .price
            .rule
            .fee(bytes, leaves)
            .saturating_add(self.fee_for_work(outcome.work));

        match self.allowance {
            _ if fee > self.unsigned.max_fee => return Err(FEE_TOO_LOW),
            _ if fee > 0 || !self.lacks_permit => {
                if self.rules.has_allowances() {
                    allowance::refill_recipient_allowances(state, &events, &outcome.appointed);
                }
            }
            Some(before) => {
                let after = self
                    .allowance_after_charge(
                        self.allowance_raised_by_action(state).unwrap_or(before),
                        leaves.saturating_add(work).saturating_add(self.proof_units),
                    )
                    .map_err(|fault| fault as u16)?;
                self.share_and_save_allowance(state, after, &outcome.appointed);
            }
            None if leaves == 0 => {}
            None if !Rule::Allowances.is_active(self.rules.protocol)
                && self.runtime.is_follow_up(&self.unsigned.body) => {}
            None => return Err(Fault::NotPermitted as u16),
        }
        Ok((fee, events))
    }

    /// Returns the fee of a failed transaction: the minimum fee plus the charge for its execution
    /// cost, `work`. If the payer relies on an allowance, also deducts the transaction's cost from
    /// it.
    pub(crate) fn charge_for_failure(&self, state: &mut Overlay<'_>, work: u64) -> u64 {
        if let Some(before) = self.allowance {
            let units = state
                .new_key_count()
                .saturating_add(work / WORK_UNIT)
                .saturating_add(self.proof_units);
            self.share_and_save_allowance(
                state,
                self.allowance_after_charge(before, units)
                    .unwrap_or(before.with_no_units_left()),
                &[],
            );
        }
        self.price.min_fee.saturating_add(self.fee_for_work(work))
    }
}
