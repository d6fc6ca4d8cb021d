//! The calls with which a module places and settles holds. A hold sets a payer's funds aside until
//! they are paid to the payee or returned. These calls need protocol 2.

use wmall_rbft::Time;

use super::{Context, WORK_PER_LEDGER_OPERATION};
use crate::codec::encode;
use crate::due;
use crate::due::Priority;
use crate::events::{HoldState, LedgerEvent};
use crate::fault::Fault;
use crate::hold::HOLDS_ACCOUNT_NAME;
use crate::hold::{HOLDS, Hold, HoldTerms, LAST_HOLD_ID, held};
use crate::money::MoneyError;
use crate::rules::Rule;
use crate::table::Position;
use crate::transaction::Body;

impl Context<'_, '_> {
    /// Reserves units of the payer, and returns the hold's id. The ledger returns them if the hold expires.
    ///
    /// # Errors
    ///
    /// As [`Self::transfer`] from the payer to the payee.
    pub fn place_hold(&mut self, terms: HoldTerms) -> Result<u64, MoneyError> {
        self.charge(2 * WORK_PER_LEDGER_OPERATION);
        self.check_recipient(&terms.payee)?;

        let holds = self.payable_module_account(0, HOLDS_ACCOUNT_NAME);
        self.transfer((&terms.payer, &holds), terms.asset, terms.units)?;

        let id = self
            .state
            .get(&LAST_HOLD_ID, &())
            .unwrap_or(0)
            .saturating_add(1);
        let expiry = self
            .enqueue_scheduled_action(
                Priority::User,
                None,
                Time(terms.until_ms),
                Body {
                    module: 0,
                    payload: encode(&id),
                },
            )
            .0;

        if !self.pots.contains(&terms.payee) {
            self.appoint(terms.payee);
        }

        self.state.put(&LAST_HOLD_ID, &(), &id);
        self.state.put(
            &HOLDS,
            &Position(id.into()),
            &Hold {
                module: self.module,
                terms,
                expiry,
            },
        );

        self.emit_ledger_event(&LedgerEvent::Hold {
            hold: id,
            state: HoldState::Placed,
            terms,
        });
        Ok(id)
    }

    /// Returns the terms of an open hold of this module.
    ///
    /// # Errors
    ///
    /// [`Fault::UnknownHold`] if the module has no such hold, or the hold has expired but is not
    /// yet released.
    pub fn hold(&self, id: u64) -> Result<HoldTerms, Fault> {
        self.open_hold_of_this_module(id).map(|hold| hold.terms)
    }

    fn open_hold_of_this_module(&self, id: u64) -> Result<Hold, Fault> {
        let hold = self.get(&HOLDS, &Position(id.into()));
        hold.filter(|hold| hold.module == self.module && self.time.0 < hold.terms.until_ms)
            .ok_or(Fault::UnknownHold)
    }

    /// Closes a hold: pays `units` to its payee, and returns the rest to its payer.
    ///
    /// # Errors
    ///
    /// [`MoneyError::TooLittle`] if the hold has fewer units, [`Fault::Frozen`] if the payer is frozen, or as
    /// [`Self::hold`].
    pub fn capture(&mut self, id: u64, units: u64) -> Result<(), MoneyError> {
        let hold = self.open_hold_of_this_module(id)?;
        self.check_not_frozen(&hold.terms.payer, hold.terms.asset)?;
        self.close_hold(id, hold, HoldState::Captured, units)
    }

    /// Pays `units` of a hold to its payee, and leaves the hold open with the rest. Needs protocol 3.
    ///
    /// # Errors
    ///
    /// As [`Self::capture`].
    pub fn capture_part(&mut self, id: u64, units: u64) -> Result<(), MoneyError> {
        self.charge_and_authorize(|this| this.is_rule_active(Rule::PartialCaptures))?;
        let mut hold = self.open_hold_of_this_module(id)?;
        let HoldTerms {
            payer,
            payee,
            asset,
            units: has,
            ..
        } = hold.terms;
        self.check_not_frozen(&payer, asset)?;

        hold.terms.units = has.checked_sub(units).ok_or(MoneyError::TooLittle {
            asset,
            has,
            wanted: units,
        })?;
        self.state.put(&HOLDS, &Position(id.into()), &hold);
        self.move_units(held(), payee, asset, units)
    }

    /// Closes a hold, and returns all its units to the payer.
    ///
    /// # Errors
    ///
    /// As [`Self::hold`].
    pub fn void(&mut self, id: u64) -> Result<(), MoneyError> {
        self.close_hold(id, self.open_hold_of_this_module(id)?, HoldState::Voided, 0)
    }

    /// Closes an expired hold and refunds its payer. Runs as a scheduled action of the ledger.
    pub(super) fn expire_hold(&mut self, id: u64) -> Result<(), MoneyError> {
        let hold = self
            .get(&HOLDS, &Position(id.into()))
            .ok_or(Fault::UnknownHold)?;
        self.close_hold(id, hold, HoldState::Expired, 0)
    }

    fn close_hold(
        &mut self,
        id: u64,
        hold: Hold,
        state: HoldState,
        paid: u64,
    ) -> Result<(), MoneyError> {
        self.charge(3 * WORK_PER_LEDGER_OPERATION)
            .then_some(())
            .ok_or(Fault::OutOfWork)?;

        let HoldTerms {
            payer,
            payee,
            asset,
            units,
            ..
        } = hold.terms;
        let rest =
            self.record_failure_reason(units.checked_sub(paid).ok_or(MoneyError::TooLittle {
                asset,
                has: units,
                wanted: paid,
            }))?;

        for (to, units) in [(payee, paid), (payer, rest)]
            .into_iter()
            .filter(|(_, units)| *units > 0)
        {
            self.move_units(held(), to, asset, units)?;
        }

        due::cancel_action(self.state, Priority::User, 0, Position(hold.expiry));
        self.state.remove(HOLDS.key(&Position(id.into())));
        self.emit_ledger_event(&LedgerEvent::Hold {
            hold: id,
            state,
            terms: hold.terms,
        });
        Ok(())
    }
}
