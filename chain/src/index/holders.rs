//! Lists an asset's holders. The state is keyed by account, so the index supplies the accounts that have received the asset.

use wmall_chain_api::{Hex, HolderView, HoldersView};
use wmall_ledger::{AccountId, AssetId, Reader, StateError};

use super::store::TransactionIndex;
use crate::storage::ledger::Ledger;

/// Maximum number of accounts that are examined for one page of an asset's holders. The candidates
/// are the accounts that have received the asset in the past.
const MAX_RECIPIENTS_PER_PAGE: usize = 1000;

impl TransactionIndex {
    pub(crate) fn list_asset_holders(
        &self,
        ledger: &Ledger,
        asset: AssetId,
        after: Option<Hex>,
    ) -> Result<HoldersView, StateError> {
        let mut accounts = self.list_asset_recipients(
            asset,
            after.map(|id| AccountId(id.0)),
            MAX_RECIPIENTS_PER_PAGE,
        )?;
        let next = accounts
            .get(MAX_RECIPIENTS_PER_PAGE - 1)
            .map(|last| (*last).into());
        accounts.dedup_by_key(|account| account.prefix());

        let state = ledger.state();
        let mut holders = Vec::new();
        for account in accounts {
            let holding = Reader(&*state)
                .holding(&account, asset)?
                .filter(|held| held.balance > 0);
            holders.extend(holding.map(|held| HolderView {
                account: account.into(),
                balance: held.balance,
            }));
        }
        Ok(HoldersView { holders, next })
    }
}
