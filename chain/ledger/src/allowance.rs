//! Allowances: quotas of free use. On a restricted chain, adding state without a fee needs a
//! permit. From protocol 4 on, an account without a permit can spend units of its allowance
//! instead.
//!
//! A transaction uses one unit for each state key that it adds, and one for each [`WORK_UNIT`] of work. An account that
//! is in the state has the full [`ALLOWANCE`] until it has an entry here. A transaction with a fee or a permit, or a free
//! system transaction, refills the accounts that it pays or appoints. Any other transaction shares its payer's units with
//! those accounts.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};
use wmall_rbft::Time;

use crate::DAY_MS;
use crate::block::Event;
use crate::events::LedgerEvent;
use crate::fault::Fault;
use crate::ids::AccountId;
use crate::protocol::ModuleParameter;
use crate::state::Overlay;
use crate::table::Table;

/// The step in which work, the metered cost of execution, is billed. Each full step costs one
/// allowance unit, or the fee of a plain transfer. A partial step is free.
pub const WORK_UNIT: u64 = 32 << 10;
/// Number of [`Exemption::Daily`] transactions that an account can send once its allowance is used up. It regains one
/// each day.
pub const MAX_EXEMPTIONS: u8 = 16;
/// The maximum cost, in allowance units, of a transaction that uses a daily exemption.
pub(crate) const MAX_UNITS_PER_EXEMPTION: u64 = 16;
/// The maximum number of allowance units that a payer without a permit gives to each account that
/// its transaction creates or appoints to a role.
const MAX_UNITS_SHARED_PER_ACCOUNT: u64 = 32;

/// The parameter that sets how many units an account's allowance has when it is full.
pub const ALLOWANCE: ModuleParameter = ModuleParameter {
    name: "ledger.allowance",
    about: "State keys that an account without a permit may add after each award or appointment",
    default: 256,
    range: (0, 1 << 20),
    since: 4,
};

const ALLOWANCE_BY_ACCOUNT: Table<[u8; 16], Allowance> = Table::new(0, "allowances");

/// Whether an action may run after its sender's allowance is used up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exemption {
    /// The action always needs an allowance.
    Never,
    /// The action may run a limited number of times without an allowance; see [`MAX_EXEMPTIONS`].
    /// This is for actions that claim, cash out or protect what the sender owns.
    Daily,
    /// The action needs no allowance, because its module bounds how often it can succeed.
    Always,
}

/// An account's remaining allowance units, and its use of daily exemptions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Allowance {
    pub(crate) left: u64,
    /// The day on which the account last used an exemption to send a transaction without enough
    /// allowance, in days since the Unix epoch.
    day: u64,
    /// How many of the account's exemptions were used up as of `day`. The account regains one
    /// exemption on each later day.
    exempted: u8,
}

impl Allowance {
    /// Loads an account's allowance. Returns `None` for an account that has never received
    /// anything.
    pub(crate) fn load(state: &Overlay<'_>, account: &AccountId) -> Option<Self> {
        let full = || Self {
            left: ALLOWANCE.current_value(state),
            ..Self::default()
        };
        state
            .get(&ALLOWANCE_BY_ACCOUNT, &account.prefix())
            .or_else(|| state.account_existed_before_transaction(account).then(full))
    }

    /// Returns the allowance after a transaction that costs `units`.
    pub(crate) fn after_charge(
        self,
        units: u64,
        exemption: Exemption,
        now: Time,
    ) -> Result<Self, Fault> {
        let day = now.0 / DAY_MS;
        let exempted = u64::from(self.exempted).saturating_sub(day.saturating_sub(self.day)) as u8;

        match exemption {
            _ if units == 0 => Ok(self),
            Exemption::Always => Ok(self),
            Exemption::Daily
                if self.left < units
                    && units <= MAX_UNITS_PER_EXEMPTION
                    && exempted < MAX_EXEMPTIONS =>
            {
                Ok(Self {
                    day,
                    exempted: exempted.saturating_add(1),
                    ..self
                })
            }
            _ => Ok(Self {
                left: self.left.checked_sub(units).ok_or(Fault::NoAllowance)?,
                ..self
            }),
        }
    }

    pub(crate) fn with_no_units_left(self) -> Self {
        Self { left: 0, ..self }
    }

    pub(crate) fn save(self, state: &mut Overlay<'_>, account: &AccountId) {
        state.put(&ALLOWANCE_BY_ACCOUNT, &account.prefix(), &self);
    }

    /// Gives part of this allowance to each account that the current transaction adds to the state
    /// or appoints to a role, unless that account already has an allowance.
    ///
    /// A new account gets a table entry even if it receives zero units, because an account without
    /// an entry counts as having a full allowance.
    pub(crate) fn share_with_new_accounts(
        &mut self,
        state: &mut Overlay<'_>,
        appointed: &[AccountId],
    ) {
        let newcomers = state.new_accounts();
        for account in newcomers.iter().chain(appointed) {
            let units = MAX_UNITS_SHARED_PER_ACCOUNT.min(self.left / 2);
            if Self::load(state, account).is_none() && (units > 0 || newcomers.contains(account)) {
                self.left = self.left.saturating_sub(units);
                Self {
                    left: units,
                    ..Self::default()
                }
                .save(state, account);
            }
        }
    }
}

/// Raises an account's allowance to `units`, and returns the increase.
pub(crate) fn raise_allowance_to(state: &mut Overlay<'_>, account: &AccountId, units: u64) -> u64 {
    let before = Allowance::load(state, account).unwrap_or_default();
    if before.left < units {
        Allowance {
            left: units,
            ..before
        }
        .save(state, account);
    }
    units.saturating_sub(before.left)
}

/// Restores the full allowance (the quota of free use) of each account that a transaction has paid,
/// or has appointed to a role.
pub(crate) fn refill_recipient_allowances(
    state: &mut Overlay<'_>,
    events: &[Event],
    appointed: &[AccountId],
) {
    let payee = |event| match event {
        LedgerEvent::Transfer { to, .. } | LedgerEvent::Issue { to, .. } => Some(to),
        _ => None,
    };
    let mut payees =
        BTreeSet::from_iter(events.iter().filter_map(LedgerEvent::of).filter_map(payee));
    payees.retain(|payee| state.get(&ALLOWANCE_BY_ACCOUNT, &payee.prefix()).is_some());

    for account in payees.iter().chain(appointed) {
        raise_allowance_to(state, account, ALLOWANCE.current_value(state));
    }
}
