//! A common interface for reading state, so that actions and queries can share code.

use bincode::{Decode, Encode};
use wmall_ledger::{AssetId, Context, ModuleParameter, Reader, Rule, StateError, Table, TableKey};

use super::error::{Code, Failure};

pub(crate) type StateReadResult<T> = Result<T, StateError>;

/// Read access to the state, through an action's `Context` or a query's `Reader`.
pub(crate) trait StateSource {
    fn entry<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> StateReadResult<Option<V>>;
    fn value(&self, parameter: &ModuleParameter) -> StateReadResult<u64>;
    fn supply(&self, asset: AssetId) -> StateReadResult<u64>;
    fn is_active(&self, rule: Rule) -> StateReadResult<bool>;
}

impl StateSource for Reader<'_> {
    fn entry<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> StateReadResult<Option<V>> {
        self.get(table, key)
    }

    fn value(&self, parameter: &ModuleParameter) -> StateReadResult<u64> {
        Ok(self.module_parameter(parameter)?.0)
    }

    fn supply(&self, asset: AssetId) -> StateReadResult<u64> {
        Ok(self.asset(asset)?.map_or(0, |asset| asset.supply))
    }

    fn is_active(&self, rule: Rule) -> StateReadResult<bool> {
        Ok(rule.is_active(self.protocol()?.0))
    }
}

impl StateSource for Context<'_, '_> {
    fn entry<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> StateReadResult<Option<V>> {
        Ok(self.get(table, key))
    }

    fn value(&self, parameter: &ModuleParameter) -> StateReadResult<u64> {
        Ok(self.parameter(parameter))
    }

    fn supply(&self, asset: AssetId) -> StateReadResult<u64> {
        Ok(self.asset(asset).map_or(0, |asset| asset.supply))
    }

    fn is_active(&self, rule: Rule) -> StateReadResult<bool> {
        Ok(Context::is_rule_active(self, rule))
    }
}

/// A context's reads never return an error: the ledger fails the whole block instead.
impl From<StateError> for Failure {
    fn from(_: StateError) -> Self {
        Code::Malformed.into()
    }
}
