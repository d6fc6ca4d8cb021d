//! The events that the ledger itself emits, from protocol 2 on. They account for every change of a balance.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;

use crate::block::{Event, Receipt};
use crate::codec::{decode, encode};
use crate::hold::HoldTerms;
use crate::ids::{AccountId, AssetId, TransactionId};
use crate::json::Decimal;
use crate::money::fee_pot;

/// An event of module 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum LedgerEvent {
    /// `units` of `asset` moved between two accounts.
    Transfer {
        asset: AssetId,
        from: AccountId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// New units were credited to `to`.
    Issue {
        asset: AssetId,
        to: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Units of `from` were destroyed.
    Burn {
        asset: AssetId,
        from: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The transaction's fee moved from its payer to the fee account.
    Fee {
        asset: AssetId,
        from: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// The hold with the id `hold` changed its state. The units move in separate transfers.
    Hold {
        #[serde(with = "Decimal")]
        hold: u64,
        state: HoldState,
        terms: HoldTerms,
    },
    /// The first event in the receipt of a scheduled action. The transaction `by` scheduled it for `at_ms`, and
    /// it was the `index`th to run in the block at `height`.
    Scheduled {
        by: TransactionId,
        module: u16,
        at_ms: u64,
        height: u64,
        index: u32,
    },
}

/// What happened to a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum HoldState {
    /// The units were reserved.
    Placed,
    /// The payee received some or all of the units, and the payer the rest.
    Captured,
    /// The payer got the units back before the expiry time.
    Voided,
    /// The payer got the units back at the expiry time.
    Expired,
}

impl LedgerEvent {
    /// Decodes an event, or returns `None` if it belongs to a module.
    pub fn of(event: &Event) -> Option<Self> {
        (event.module == 0).then(|| decode(&event.data).ok())?
    }

    pub(crate) fn to_event(self) -> Event {
        Event {
            module: 0,
            topic: String::new(),
            data: encode(&self),
        }
    }

    /// Returns the asset that the event concerns, if any.
    pub fn asset(&self) -> Option<AssetId> {
        match *self {
            Self::Transfer { asset, .. }
            | Self::Issue { asset, .. }
            | Self::Burn { asset, .. }
            | Self::Fee { asset, .. } => Some(asset),
            Self::Hold { terms, .. } => Some(terms.asset),
            Self::Scheduled { .. } => None,
        }
    }

    /// Returns the accounts that the event concerns.
    pub fn accounts(&self) -> Vec<AccountId> {
        match *self {
            Self::Transfer { from, to, .. } => vec![from, to],
            Self::Issue { to: account, .. } | Self::Burn { from: account, .. } => vec![account],
            Self::Fee { from, .. } => vec![from, fee_pot()],
            Self::Hold { terms, .. } => vec![terms.payer, terms.payee],
            Self::Scheduled { .. } => Vec::new(),
        }
    }
}

impl Receipt {
    /// Returns the id of a scheduled action's receipt with these events, or `None` if they are a transaction's.
    pub fn id_of_scheduled(events: &[Event]) -> Option<TransactionId> {
        let first = events.first()?;
        matches!(LedgerEvent::of(first)?, LedgerEvent::Scheduled { .. })
            .then(|| TransactionId(blake3::derive_key("wmall 2026 scheduled v1", &first.data)))
    }

    /// Returns the transaction that scheduled this receipt's action, or `None` for the receipt of a transaction.
    pub fn scheduled_by(&self) -> Option<TransactionId> {
        match LedgerEvent::of(self.events.first()?)? {
            LedgerEvent::Scheduled { by, .. } => Some(by),
            _ => None,
        }
    }

    /// Returns the events of the ledger itself, in order.
    pub fn ledger_events(&self) -> impl Iterator<Item = LedgerEvent> {
        self.events.iter().filter_map(LedgerEvent::of)
    }
}
