//! Decides who may see a transaction, a state key or the changes of a supply. What is not listed is for auditors.

use wmall_ledger::{
    ASSET_TERMS, AccountId, AssetId, Event, Key, LedgerEvent, Position, Reader, Receipt, SYMBOLS, StateError,
    Unsigned, asset_key, council,
};

use crate::assets::{self, Assets};
use crate::audience::{Audience, Viewer};
use crate::exchange::{self, Exchange, RATES};
use crate::mall::Mall;
use crate::members::{MEMBERS, ROSTER};
use crate::module::act_in;
use crate::payments::REFERENCES;
use crate::point::POINT;
use crate::points::{self, CARDS, MERCHANTS, PROGRAMS, Points};
use crate::registry::accounts;
use crate::reserve::{BASKET, GATEWAYS};
use crate::settlement::{DEPOSITS, STATEMENTS};
use crate::wmall::{EQUITY_MODULE, HANDED_OVER, LISTED, WMALL};
use crate::{channels, credentials, equity, gov, mall, market, private, shielded};

/// How much of a transaction a caller may see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sight {
    /// The transaction, its receipt and their proof.
    Whole,
    /// Only what [`Viewer::own_part`] keeps, because the rest concerns other recipients.
    OwnPart,
    /// Only that its id is in a block.
    Nothing,
}

/// Returns whether a scheduled action pays many accounts, as auctions, releases, rewards and orders do.
pub(crate) fn is_shared(receipt: &Receipt) -> bool {
    receipt
        .ledger_events()
        .any(|event| matches!(event, LedgerEvent::Scheduled { module: EQUITY_MODULE.., .. }))
}

impl Viewer {
    /// Decides on a transaction, or on a scheduled action if `unsigned` is `None`. `receipt` is `None` until it has
    /// executed.
    pub fn sight(&self, unsigned: Option<&Unsigned>, receipt: Option<&Receipt>) -> Sight {
        let sees = |account: &AccountId| self.may_see(Audience::Account(*account));
        let is_shared = receipt.is_some_and(is_shared);
        let (audience, is_batch) = unsigned.map_or((Audience::Auditors, is_shared), audience_of_action);
        if self.may_see(audience) || unsigned.is_some_and(|unsigned| sees(&unsigned.sender)) {
            return Sight::Whole;
        }
        let mut parties = unsigned.map(accounts).unwrap_or_default();
        parties
            .extend(receipt.into_iter().flat_map(Receipt::ledger_events).flat_map(|event| event.accounts()));
        match (parties.iter().any(sees), is_batch) {
            (false, _) => Sight::Nothing,
            (true, true) => Sight::OwnPart,
            (true, false) => Sight::Whole,
        }
    }

    /// Returns a receipt with only the balance changes of the caller's accounts.
    pub fn own_part(&self, receipt: &Receipt) -> Receipt {
        let is_own = |event: &&Event| {
            LedgerEvent::of(event)
                .is_some_and(|event| event.accounts().iter().any(|id| self.accounts.contains(id)))
        };
        Receipt { fee: 0, events: receipt.events.iter().filter(is_own).cloned().collect(), ..*receipt }
    }

    /// Whether the caller may read, with a proof, the value at a state key.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state cannot be read.
    pub fn may_prove(&self, key: &Key, state: Reader<'_>) -> Result<bool, StateError> {
        let (nobody, first) = (AccountId([0; 32]), Position(0));
        let is_in = |table: &Key| table.first_chunk::<16>() == key.first_chunk();
        // A key of `REFERENCES` cannot be found without the reference, and its value has no amount.
        let public = [
            asset_key(AssetId(0)),
            ASSET_TERMS.key(&AssetId(0)),
            SYMBOLS.key(&String::new()),
            REFERENCES.key(&(nobody, String::new())),
            MEMBERS.key(&nobody),
            PROGRAMS.key(&nobody),
            RATES.key(&nobody),
            POINT.key(&()),
            MERCHANTS.key(&first),
            BASKET.key(&first),
            GATEWAYS.key(&first),
            DEPOSITS.key(&first),
            council().0,
            WMALL.key(&()),
            LISTED.key(&()),
            HANDED_OVER.key(&()),
            equity::GRANTS.key(&()),
            equity::INCOME_TOTALS.key(&()),
            market::AUCTIONS.key(&first),
            gov::CANDIDATES.key(&()),
            gov::ELECTION.key(&()),
            gov::PROPOSALS.key(&first),
            mall::SHOPS.key(&nobody),
            mall::PRODUCTS.key(&first),
            channels::PEERS.key(&[0; 32]),
            // Anyone may relay a transfer.
            channels::OUTBOX.key(&first),
            channels::CLAIMED.key(&([0; 32], 0)),
            private::READERS.key(&nobody),
            private::COLLECTIONS.key(&String::new()),
            private::RECORDS.key(&first),
            credentials::ISSUERS.key(&nobody),
            credentials::PURPOSES.key(&credentials::PurposeId { owner: nobody, name: String::new() }),
            shielded::POOLS.key(&first),
        ];
        if self.is_auditor
            || public.iter().any(is_in)
            || self.accounts.iter().any(|account| is_in(&account.0))
        {
            return Ok(true);
        }
        let at = key.last_chunk().copied().map_or(0, u128::from_be_bytes);
        if is_in(&mall::ORDERS.key(&first)) || is_in(&mall::LINES.key(&first)) {
            // That an order does not exist is no secret.
            return Ok(state.get(&mall::ORDERS, &Position(at))?.is_none_or(|order| {
                [order.buyer, order.merchant].iter().any(|party| self.accounts.contains(party))
                    || self.governs && order.entered_ms(mall::OrderState::Disputed).is_some()
            }));
        }
        if is_in(&shielded::NOTES.key(&first)) {
            let note = state.get(&shielded::NOTES, &Position(at))?;
            return Ok(note.is_none_or(|note| self.accounts.contains(&note.output.owner)));
        }
        if is_in(&credentials::HOLDERS.key(&first)) {
            let holder = state.get(&credentials::HOLDERS, &Position(at))?;
            return Ok(holder.is_none_or(|holder| {
                [holder.account, holder.issuer].iter().any(|party| self.accounts.contains(party))
            }));
        }
        let group = Position(at >> 96);
        let owner = match () {
            () if is_in(&STATEMENTS.key(&first)) => state.get(&ROSTER, &group)?,
            () if is_in(&CARDS.key(&first)) => state.get(&MERCHANTS, &group)?,
            () => None,
        };
        Ok(owner.is_some_and(|owner| self.may_see(Audience::Account(owner))))
    }
}

/// Returns who besides its parties may see an action, and whether it has recipients that must not see each other.
fn audience_of_action(Unsigned { sender, body, .. }: &Unsigned) -> (Audience, bool) {
    if let Some(points::Act::Record { merchant, entries }) = act_in::<Points>(body) {
        return (Audience::Account(merchant), entries.len() > 1);
    }
    // A step that closes an order also pays its referrer, who must not learn the buyer.
    if let Some(mall::Act::Update { .. }) = act_in::<Mall>(body) {
        return (Audience::Auditors, true);
    }
    if let Some(credentials::Act::Certify { certificates }) = act_in::<credentials::Credentials>(body) {
        return (Audience::Auditors, certificates.len() > 1);
    }
    match (act_in::<Assets>(body), act_in::<Exchange>(body)) {
        (Some(assets::Act::Transfer { outputs, .. }), _) => (Audience::Auditors, outputs.len() > 1),
        (_, Some(exchange::Act::SetRate { .. } | exchange::Act::SetMode { .. })) => {
            (Audience::Everyone, false)
        }
        _ if *sender == council() => (Audience::Governance, false),
        _ => (Audience::Auditors, false),
    }
}

/// Returns who may list the changes of an asset's supply: its merchant, or else its issuer.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn audience_of_supply(asset: AssetId, state: Reader<'_>) -> Result<Audience, StateError> {
    let owner =
        state.get(&MERCHANTS, &Position(asset.0.into()))?.or(state.asset(asset)?.map(|asset| asset.issuer));
    Ok(owner.map_or(Audience::Auditors, Audience::Account))
}
