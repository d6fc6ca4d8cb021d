//! Positions: amounts that an account holds or owes in a module apart from its balances, such as a
//! deposit or a scheduled transfer, and the actions that end them.
//!
//! Each module declares its positions once. The audit compares them with the balances of the
//! module's accounts, a member cannot leave with a debt, and clients list and close them.

pub(crate) mod all;

use std::collections::BTreeMap;

use wmall_ledger::{AcceptedPayments, ScheduledAction};

use super::prelude::*;

/// The most entries of one table that a query searches for one account's positions.
const MAX_ENTRIES_SEARCHED_PER_TABLE: usize = 100_000;
/// The most positions in the response to a query.
const MAX_LISTED_POSITIONS: usize = 1000;
/// The maximum number of pending payments to the account that a response lists. Other parties
/// create these, and must not be able to crowd out the account's own positions.
const MAX_INCOMING_POSITIONS: usize = 100;

/// Lists a module's positions: funds that the module keeps on an account's behalf, such as a
/// deposit, and debts that an account owes.
pub(crate) trait Positions {
    const ACCOUNTS: &[ModuleAccount] = &[];

    /// Adds to `listing` every amount that its selected accounts hold or owe in this module.
    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()>;

    /// Returns what an account must settle before it can leave the consortium.
    fn debt(
        _: &impl StateSource,
        _: &AccountId,
        _now_ms: u64,
    ) -> StateReadResult<Option<OpenPosition>> {
        Ok(None)
    }
}

/// The `Positions` of a module in which nobody can hold or owe anything.
pub(crate) struct NoPositions;

impl Positions for NoPositions {
    fn list(_: &mut PositionCollector<'_>) -> StateReadResult<()> {
        Ok(())
    }
}

/// An account of a module, for which no key signs.
#[derive(Clone, Copy)]
pub(crate) struct ModuleAccount {
    pub(crate) name: &'static str,
    /// The display name.
    pub(crate) title: &'static str,
    pub(crate) intake: AcceptedPayments,
}

impl ModuleAccount {
    /// Declares an account that rejects plain transfers, and accepts only payments that its module
    /// records.
    pub(crate) const fn for_recorded_payments(name: &'static str, title: &'static str) -> Self {
        Self {
            name,
            title,
            intake: AcceptedPayments::Booked,
        }
    }

    /// Declares an account that accepts any payment, because a governance decision can pay out its
    /// whole balance.
    pub(crate) const fn for_any_payment(name: &'static str, title: &'static str) -> Self {
        Self {
            name,
            title,
            intake: AcceptedPayments::Open,
        }
    }
}

/// The action that an account can send to get back funds that a module keeps for it, or to pay a
/// debt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ClosingAction {
    /// The number of the action's module.
    pub module: u16,
    /// The encoded action.
    #[serde(with = "Base64")]
    pub payload: Vec<u8>,
}

impl ClosingAction {
    /// Returns the action as a transaction body.
    pub fn body(&self) -> Body {
        Body {
            module: self.module,
            payload: self.payload.clone(),
        }
    }
}

/// An amount that an account holds in a module, apart from its balances, or that it owes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OpenPosition {
    /// A description of the position.
    pub description: Message,
    /// The asset.
    pub asset: AssetId,
    /// The amount, in the asset's smallest unit. It is 0 for a shielded note, whose amount is
    /// hidden.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// Whether the account owes the amount.
    pub is_debt: bool,
    /// Whether the amount is a pending payment to another party. An owner who has recovered the
    /// account after its key was stolen should review such payments.
    pub is_outgoing: bool,
    /// Whether the amount is on its way to the account, and still belongs to the payer.
    pub is_incoming: bool,
    /// The account's own next step towards getting the amount back, or settling the debt.
    pub action: Option<ClosingAction>,
    /// The time at which the ledger automatically closes this position or moves it to its next
    /// stage, in milliseconds since the Unix epoch.
    pub due_ms: Option<u64>,
}

impl OpenPosition {
    pub(crate) fn new(description: Message, asset: AssetId, units: u64) -> Self {
        Self {
            description,
            asset,
            units,
            is_debt: false,
            is_outgoing: false,
            is_incoming: false,
            action: None,
            due_ms: None,
        }
    }

    pub(crate) fn mark_as_debt(self) -> Self {
        Self {
            is_debt: true,
            ..self
        }
    }

    pub(crate) fn mark_as_outgoing(self) -> Self {
        Self {
            is_outgoing: true,
            ..self
        }
    }

    pub(crate) fn with_closing_action(self, action: impl Into<Option<Body>>) -> Self {
        let action = action
            .into()
            .map(|Body { module, payload }| ClosingAction { module, payload });
        Self { action, ..self }
    }

    pub(crate) fn with_due_time(self, due_ms: impl Into<Option<u64>>) -> Self {
        Self {
            due_ms: due_ms.into(),
            ..self
        }
    }
}

/// The open positions of one account.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct OpenPositions {
    /// Up to 1,000 positions, by module. At most 100 of them are incoming.
    pub positions: Vec<OpenPosition>,
    /// Whether the list may be incomplete, because it reached a limit or a table has over 100,000
    /// entries.
    pub is_partial: bool,
    /// Whether the account is frozen.
    pub is_frozen: bool,
}

/// Whose positions are listed.
#[derive(Clone, Copy)]
enum OwnerFilter<'a> {
    One(AccountId),
    /// All accounts, for an audit. A table that cannot be scanned is read only for the given
    /// members.
    All(&'a [AccountId]),
}

/// Collects positions from the modules.
pub(crate) struct PositionCollector<'a> {
    pub(crate) state: Reader<'a>,
    pub(crate) now_ms: u64,
    owners: OwnerFilter<'a>,
    frozen: Vec<AccountId>,
    /// The users' scheduled actions, which are read once for all modules.
    schedule: Option<Vec<ScheduledAction>>,
    found: OpenPositions,
    /// For each module account and asset, the total that the account should be keeping for users.
    /// An audit compares this with the account's balance.
    totals: BTreeMap<(AccountId, AssetId), u128>,
}

impl<'a> PositionCollector<'a> {
    fn new(state: Reader<'a>, owners: OwnerFilter<'a>, now_ms: u64) -> StateReadResult<Self> {
        Ok(Self {
            state,
            now_ms,
            owners,
            frozen: state
                .get(&wmall_ledger::SUSPENDED, &())?
                .unwrap_or_default(),
            schedule: None,
            found: OpenPositions::default(),
            totals: BTreeMap::new(),
        })
    }

    /// Returns the account that a query asks about, or `None` in an audit.
    pub(crate) fn owner(&self) -> Option<AccountId> {
        match self.owners {
            OwnerFilter::One(owner) => Some(owner),
            OwnerFilter::All(_) => None,
        }
    }

    /// Returns the accounts to look up one by one in a table that cannot be scanned: the queried
    /// account, or all members in an audit.
    pub(crate) fn accounts(&self) -> Vec<AccountId> {
        match self.owners {
            OwnerFilter::One(owner) => vec![owner],
            OwnerFilter::All(members) => members.to_vec(),
        }
    }

    /// Returns `action` only if the account is frozen. A freeze lets the account's new key undo
    /// payments that it otherwise could not.
    pub(crate) fn action_if_frozen(&self, account: &AccountId, action: Body) -> Option<Body> {
        self.frozen.contains(account).then_some(action)
    }

    /// Calls `read` with the search limit, and marks the result as partial if the limit is reached.
    /// An audit has no limit.
    fn read_with_search_limit<T>(
        &mut self,
        read: impl FnOnce(usize) -> StateReadResult<Vec<T>>,
    ) -> StateReadResult<Vec<T>> {
        let max = self
            .owner()
            .map_or(usize::MAX, |_| MAX_ENTRIES_SEARCHED_PER_TABLE);
        let found = read(max)?;
        self.found.is_partial |= found.len() >= max;
        Ok(found)
    }

    pub(crate) fn scan<V: Encode + Decode<()>>(
        &mut self,
        table: &Table<Position, V>,
        range: std::ops::RangeInclusive<u128>,
    ) -> StateReadResult<Vec<(Position, V)>> {
        let state = self.state;
        self.read_with_search_limit(|max| state.scan(table, range, max))
    }

    pub(crate) fn scan_all<V: Encode + Decode<()>>(
        &mut self,
        table: &Table<Position, V>,
    ) -> StateReadResult<Vec<(Position, V)>> {
        self.scan(table, 0..=u128::MAX)
    }

    /// Returns a module's scheduled actions with their decoded payloads.
    pub(crate) fn scheduled_actions_of<T: Decode<()>>(
        &mut self,
        module: u16,
    ) -> StateReadResult<Vec<(ScheduledAction, T)>> {
        let state = self.state;
        if self.schedule.is_none() {
            self.schedule =
                Some(self.read_with_search_limit(|max| state.scheduled_user_actions(max))?);
        }

        let decode_own = |action: &ScheduledAction| {
            decode_module_action(module, &action.body).map(|due| (action.clone(), due))
        };
        Ok(self
            .schedule
            .iter()
            .flatten()
            .filter_map(decode_own)
            .collect())
    }

    /// Records that the module account `kept_in` keeps an amount for `owner`, and adds that amount
    /// to the audit's totals. Does nothing if the amount is 0.
    pub(crate) fn add(&mut self, owner: AccountId, kept_in: AccountId, position: OpenPosition) {
        if position.units > 0 {
            let total = self.totals.entry((kept_in, position.asset)).or_default();
            *total = total.saturating_add(position.units.into());
            self.add_unaudited_position(owner, position);
        }
    }

    /// Adds a payment that the queried account expects. Returns false if the list has no room for it.
    pub(crate) fn add_incoming_payment(&mut self, position: OpenPosition) -> bool {
        let listed = &mut self.found.positions;
        let incoming = listed.iter().filter(|known| known.is_incoming).count();
        if incoming >= MAX_INCOMING_POSITIONS || listed.len() >= MAX_LISTED_POSITIONS {
            self.found.is_partial = true;
            return false;
        }

        listed.push(OpenPosition {
            is_incoming: true,
            ..position
        });
        true
    }

    /// Adds a position without counting it in the audit's totals, for example because its units are
    /// hidden or may already have left this chain.
    pub(crate) fn add_unaudited_position(&mut self, owner: AccountId, position: OpenPosition) {
        if self.owner() != Some(owner) {
            return;
        }

        if self.found.positions.len() < MAX_LISTED_POSITIONS {
            self.found.positions.push(position);
        } else {
            self.found.is_partial = true;
        }
    }
}
