//! The protocol version and the modules' parameters. Both change only at the start of an epoch.

use std::collections::BTreeMap;

use crate::fees::FeeRule;
use crate::ids::AccountId;

use crate::parameters::Parameters;
use crate::rules::Rule;
use crate::state::{Overlay, StateError};
use crate::table::Table;

/// The newest protocol version that this release can execute.
pub const NEWEST_PROTOCOL: u16 = 6;

/// Returns whether a block gets a checkpoint even though its height is not a multiple of
/// `checkpoint_interval`.
///
/// From protocol 4 on, this applies to an empty block, and to a block of at most 64 transactions
/// that comes at least 50 ms after its parent. A busy chain rarely has such blocks, so it computes
/// few additional state roots.
pub fn has_extra_checkpoint(protocol: u16, transactions: usize, since_parent_ms: u64) -> bool {
    Rule::ExtraCheckpoints.is_active(protocol)
        && (transactions == 0 || transactions <= 64 && since_parent_ms >= 50)
}

/// The version in force. It is absent under protocol 1.
pub(crate) const CURRENT_PROTOCOL_VERSION_TABLE: Table<(), u16> = Table::new(0, "protocol");
pub(crate) const NEXT_PROTOCOL_VERSION_TABLE: Table<(), u16> = Table::new(0, "next-protocol");
/// The module parameters that have been set, by name.
pub(crate) const MODULE_PARAMETERS: Table<(), ParameterValues> = Table::new(0, "module-parameters");
/// The changes that take effect with the next epoch.
pub(crate) const NEXT_MODULE_PARAMETERS: Table<(), ParameterValues> =
    Table::new(0, "next-module-parameters");
/// The accounts that hold a permit. On a restricted chain, a permit lets an account add entries to
/// the state without a fee, also when it is the fee payer of another account's transaction.
pub const PERMITS: Table<AccountId, ()> = Table::new(0, "permits");

/// The protocol version that was in force before the last upgrade. The entry is removed once the
/// modules' migrations have been scheduled.
pub(crate) const PROTOCOL_BEFORE_UPGRADE: Table<(), u16> = Table::new(0, "upgraded-from");
/// The ids of the chains that this one succeeds, oldest first. Only successors of protocol 4 or later add to it.
pub const PREDECESSORS: Table<(), Vec<[u8; 32]>> = Table::new(0, "predecessors");
pub(crate) type ParameterValues = BTreeMap<String, u64>;

/// A number that a module declares, and that the genesis and the council can set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ModuleParameter {
    /// The parameter's full name, in the form `MODULE.NAME`.
    pub name: &'static str,
    /// What the parameter does.
    pub about: &'static str,
    /// The default value, which applies until the genesis or the council sets another.
    pub default: u64,
    /// The lowest and the highest valid value.
    pub range: (u64, u64),
    /// The first protocol version that has the parameter.
    pub since: u16,
}

/// The parameter that makes a chain restricted: adding accounts, assets or records then needs a fee
/// or a permit.
pub const RESTRICTED: ModuleParameter = ModuleParameter {
    name: "ledger.restricted",
    about: "1 if adding accounts, assets and records needs a fee, a permitted sponsor or a permit",
    default: 0,
    range: (0, 1),
    since: 2,
};

impl ModuleParameter {
    /// Checks that one of `known` has this name under `protocol`, and that `value` is in its range.
    ///
    /// # Errors
    ///
    /// Returns the reason if the parameter is unknown or the value is out of range.
    pub fn check(known: &[Self], protocol: u16, name: &str, value: u64) -> Result<(), String> {
        let found = known
            .iter()
            .find(|known| known.name == name && known.since <= protocol);
        let (min, max) = found
            .ok_or_else(|| format!("protocol {protocol} has no parameter {name:?}"))?
            .range;

        if (min..=max).contains(&value) {
            return Ok(());
        }
        Err(format!(
            "{name} must be between {min} and {max}, but is {value}"
        ))
    }

    pub(crate) fn current_value(&self, state: &Overlay<'_>) -> u64 {
        state
            .get(&MODULE_PARAMETERS, &())
            .and_then(|values| values.get(self.name).copied())
            .unwrap_or(self.default)
    }
}

pub(crate) fn current_protocol_version(state: &Overlay<'_>) -> u16 {
    state.get(&CURRENT_PROTOCOL_VERSION_TABLE, &()).unwrap_or(1)
}

/// Merges `changes` into the values in `table`.
pub(crate) fn merge_parameter_values(
    state: &mut Overlay<'_>,
    table: &Table<(), ParameterValues>,
    changes: impl IntoIterator<Item = (String, u64)>,
) {
    let mut values = state.get(table, &()).unwrap_or_default();
    values.extend(changes);
    state.put(table, &(), &values);
}

/// Activates the version and the module parameters that were decided during the previous epoch, if any.
pub(crate) fn begin_epoch(state: &mut Overlay<'_>) {
    if let Some(next) = state.get(&NEXT_PROTOCOL_VERSION_TABLE, &()) {
        if Rule::Migrations.is_active(next) {
            state.put(
                &PROTOCOL_BEFORE_UPGRADE,
                &(),
                &current_protocol_version(state),
            );
        }
        state.put(&CURRENT_PROTOCOL_VERSION_TABLE, &(), &next);
        state.remove(NEXT_PROTOCOL_VERSION_TABLE.key(&()));
    }

    if let Some(next) = state.get(&NEXT_MODULE_PARAMETERS, &()) {
        merge_parameter_values(state, &MODULE_PARAMETERS, next);
        state.remove(NEXT_MODULE_PARAMETERS.key(&()));
    }
}

/// The rules that hold for a whole block.
#[derive(Clone, Copy)]
pub(crate) struct BlockRules {
    pub(crate) protocol: u16,
    pub(crate) fees: FeeRule,
    pub(crate) is_restricted: bool,
}

impl BlockRules {
    /// Reads the rules. Fails if they belong to a later release, because executing a block would then diverge.
    pub(crate) fn load(state: &Overlay<'_>) -> Result<Self, StateError> {
        let protocol = current_protocol_version(state);
        if protocol > NEWEST_PROTOCOL {
            return Err(StateError(format!(
                "the chain has moved to protocol {protocol}, but this release supports only up to \
                 {NEWEST_PROTOCOL}; install a newer release and restart; no data was changed"
            )));
        }

        Ok(Self {
            protocol,
            fees: Parameters::load(state).fees,
            is_restricted: RESTRICTED.current_value(state) != 0,
        })
    }

    pub(crate) fn has_allowances(&self) -> bool {
        self.is_restricted && Rule::Allowances.is_active(self.protocol)
    }
}
