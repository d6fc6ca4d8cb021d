//! Reads the balances with which a successor chain began, from the predecessor's snapshot.

use std::sync::OnceLock;

use wmall_chain_api::{Bytes, Hex, InheritedBalanceView, InheritedBalancesView};
use wmall_chain_runtime::{Sections, launch};
use wmall_ledger::{
    Account, AccountId, AssetId, Checkpoint, Genesis, Key, State, StateError, WithWrites, Writes,
    account_key, decode, holding_key, is_reserved,
};

use super::succeed::InheritedSnapshot;

/// Maximum number of state entries read for one page of balances.
const MAX_ENTRIES_PER_BALANCE_PAGE: usize = 10_000;

/// The state of a successor chain before its first block. A successor is a new chain that starts
/// from an earlier chain's last state.
pub(crate) struct SuccessorOpeningState {
    inherited: InheritedSnapshot,
    genesis: Genesis,
    sections: Sections,
    /// The writes that the genesis applies to the inherited state, computed on first use.
    writes: OnceLock<Writes>,
}

impl SuccessorOpeningState {
    pub(crate) fn new(inherited: InheritedSnapshot, genesis: Genesis, sections: Sections) -> Self {
        Self {
            inherited,
            genesis,
            sections,
            writes: OnceLock::new(),
        }
    }

    fn genesis_writes(&self) -> Result<&Writes, StateError> {
        if let Some(writes) = self.writes.get() {
            return Ok(writes);
        }

        let writes = launch(&self.genesis, &self.sections, &self.inherited)
            .map_err(|why| StateError(why.to_string()))?;
        Ok(self.writes.get_or_init(|| writes))
    }

    /// Returns the predecessor's checkpoint that the genesis names.
    pub(crate) fn predecessor_checkpoint(&self) -> &Checkpoint {
        self.inherited.checkpoint()
    }

    /// Returns a page of all accounts' balances.
    pub(crate) fn balances_page(&self, from: Key) -> Result<InheritedBalancesView, StateError> {
        read_balances_page(
            &WithWrites(&self.inherited, self.genesis_writes()?),
            from,
            MAX_ENTRIES_PER_BALANCE_PAGE,
        )
    }

    /// Returns an account's encoded holding of `asset` or, without an asset, up to `max` of its
    /// holdings.
    pub(crate) fn holdings(
        &self,
        account: &AccountId,
        asset: Option<AssetId>,
        max: usize,
    ) -> Result<Vec<Vec<u8>>, StateError> {
        let mut keys = [account_key(account); 2];
        match asset {
            Some(asset) => keys = [holding_key(account, asset); 2],
            None => keys[1][16..].fill(u8::MAX),
        }

        let entries = WithWrites(&self.inherited, self.genesis_writes()?)
            .entries(keys[0]..=keys[1], max + 1)?;
        let holdings = entries
            .into_iter()
            .filter(|(key, _)| *key != account_key(account));
        Ok(holdings.map(|(_, holding)| holding).take(max).collect())
    }
}

/// Reads up to `max` state entries, starting at the key `from`, and returns those that are account
/// balances, with the key at which the next page starts.
fn read_balances_page(
    state: &dyn State,
    from: Key,
    max: usize,
) -> Result<InheritedBalancesView, StateError> {
    let mut entries = state.entries(from..=[u8::MAX; 32], max + 1)?;
    let mut page = InheritedBalancesView::default();
    page.next = entries.get(max).map(|(key, _)| Hex(*key));
    entries.truncate(max);
    entries.retain(|(key, _)| !is_reserved(&AccountId(*key)));

    // An account's record precedes its holdings, so the first account's record may be on the
    // previous page.
    let mut record = match is_reserved(&AccountId(from)) {
        true => None,
        false => state.get(&account_key(&AccountId(from)))?,
    };

    for (key, value) in entries {
        let half_id = account_key(&AccountId(key));
        if key == half_id {
            record = Some(value);
            continue;
        }

        let known = record
            .as_deref()
            .and_then(|bytes| decode::<Account>(bytes).ok());
        let id = known
            .map(|account| *account.id())
            .filter(|id| account_key(id) == half_id);
        page.balances.push(InheritedBalanceView {
            account: Hex(id.map_or(half_id, |id| id.0)),
            holding: Bytes(value),
        });
    }
    Ok(page)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use wmall_ledger::{asset_key, encode};

    use super::*;

    #[test]
    fn pages_of_any_size_list_each_balance_once() {
        let sender = Account::new([1; 32]);
        let recipient = AccountId([2; 32]);
        let state = BTreeMap::from([
            (account_key(sender.id()), encode(&sender)),
            (holding_key(sender.id(), AssetId(0)), vec![1]),
            (holding_key(sender.id(), AssetId(1)), vec![2]),
            (holding_key(&recipient, AssetId(0)), vec![3]),
            (asset_key(AssetId(0)), vec![4]),
        ]);

        for max in 1..7 {
            let mut found = Vec::new();
            let mut next = Some(Hex([0; 32]));
            while let Some(from) = next {
                let page = read_balances_page(&state, from.0, max).unwrap();
                found.extend(
                    page.balances
                        .iter()
                        .map(|one| (one.holding.0[0], one.account.0)),
                );
                next = page.next;
            }

            found.sort_unstable();
            assert_eq!(
                found,
                [
                    (1, sender.id().0),
                    (2, sender.id().0),
                    (3, account_key(&recipient))
                ]
            );
        }
    }
}
