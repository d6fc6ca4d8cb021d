//! Decides who may see a transaction, a state key or the changes of an asset's supply. Unless a
//! module declares an audience, only auditors may.

use wmall_ledger::{
    AccountId, AssetId, Event, Key, LedgerEvent, Reader, Receipt, StateError, Unsigned, asset_key,
    council,
};

use super::audience::{Audience, Viewer, Visibility};
use super::registry::{Modules, Registry, decode_body_action, find_module};
use super::views::accounts;

/// How much of a transaction a caller may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sight {
    /// The transaction, its receipt and their proof.
    Whole,
    /// Only the part of the receipt that concerns the caller's own accounts; see
    /// [`Viewer::own_part`]. The rest concerns other recipients.
    OwnPart,
    /// Only the fact that the transaction is in a block.
    Nothing,
}

/// Returns whether `receipt` belongs to a scheduled action that may pay many unrelated accounts, as
/// auctions, vesting releases, rewards and orders do.
pub(crate) fn is_scheduled_payout_to_many(receipt: &Receipt) -> bool {
    let is_batch = |module| find_module(module).map_or(module != 0, |module| module.due_is_batch);
    receipt
        .ledger_events()
        .any(|event| matches!(event, LedgerEvent::Scheduled { module, .. } if is_batch(module)))
}

fn accounts_that_may_read(event: &Event) -> Vec<AccountId> {
    match LedgerEvent::of(event) {
        Some(event) => event.accounts(),
        None => find_module(event.module)
            .map(|module| (module.event_readers)(&event.data))
            .unwrap_or_default(),
    }
}

impl Viewer {
    /// Returns how much the caller may see of a transaction, or of a scheduled action if `unsigned`
    /// is `None`. `receipt` is `None` until the transaction has executed.
    pub fn sight(&self, unsigned: Option<&Unsigned>, receipt: Option<&Receipt>) -> Sight {
        let sees = |account: &AccountId| self.may_see(Audience::Account(*account));
        let scheduled_visibility = Visibility {
            audience: Audience::Auditors,
            is_batch: receipt.is_some_and(is_scheduled_payout_to_many),
        };
        let Visibility { audience, is_batch } =
            unsigned.map_or(scheduled_visibility, transaction_visibility);
        if self.may_see(audience) || unsigned.is_some_and(|unsigned| sees(&unsigned.sender)) {
            return Sight::Whole;
        }

        let mut parties = unsigned.map(accounts).unwrap_or_default();
        parties.extend(
            receipt
                .into_iter()
                .flat_map(|receipt| &receipt.events)
                .flat_map(accounts_that_may_read),
        );

        match (parties.iter().any(sees), is_batch) {
            (false, _) => Sight::Nothing,
            (true, true) => Sight::OwnPart,
            (true, false) => Sight::Whole,
        }
    }

    /// Returns a receipt with only the balance changes of the caller's accounts, and the events of their contracts.
    pub fn own_part(&self, receipt: &Receipt) -> Receipt {
        // Always keep the `Scheduled` event, because an account statement needs the id of the
        // transaction that scheduled the action.
        let is_own = |event: &&Event| {
            matches!(LedgerEvent::of(event), Some(LedgerEvent::Scheduled { .. }))
                || accounts_that_may_read(event)
                    .iter()
                    .any(|id| self.accounts.contains(id))
        };

        Receipt {
            fee: 0,
            events: receipt.events.iter().filter(is_own).cloned().collect(),
            ..*receipt
        }
    }

    /// Whether the caller may read, with a proof, the value at a state key.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read.
    pub fn may_prove(&self, key: &Key, state: Reader<'_>) -> Result<bool, StateError> {
        let mut prefixes = self
            .accounts
            .iter()
            .map(|account| account.0)
            .chain([asset_key(AssetId(0)), council().0]);
        if self.is_auditor || prefixes.any(|prefix| prefix.first_chunk::<16>() == key.first_chunk())
        {
            return Ok(true);
        }

        for module in Modules::ALL {
            if module.public_tables.iter().any(|table| table.contains(key))
                || (module.readers)(key, state)?
                    .into_iter()
                    .any(|audience| self.may_see(audience))
            {
                return Ok(true);
            }
        }

        Ok(false)
    }
}

/// Returns who may list the changes of an asset's supply: its merchant, or else its issuer.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn audience_of_supply(asset: AssetId, state: Reader<'_>) -> Result<Audience, StateError> {
    let declared = Modules::ALL
        .iter()
        .find_map(|module| (module.owner_of)(asset, state).transpose());
    let owner = declared
        .transpose()?
        .or(state.asset(asset)?.map(|asset| asset.issuer));
    Ok(owner.map_or(Audience::Auditors, Audience::Account))
}

fn transaction_visibility(Unsigned { sender, body, .. }: &Unsigned) -> Visibility {
    let audience = if *sender == council() {
        Audience::Governance
    } else {
        Audience::Auditors
    };

    decode_body_action(body)
        .and_then(|action| action.visibility())
        .unwrap_or(Visibility {
            audience,
            is_batch: false,
        })
}
