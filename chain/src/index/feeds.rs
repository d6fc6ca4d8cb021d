//! The index entries of feeds, which sort newest first and carry each transaction's net balance changes.
//!
//! The index stores no balances, because it can start at any block and grow backwards. A running
//! balance is the current balance minus all newer changes.

use std::collections::BTreeMap;

use wmall_chain_api::{Feed, PlaceView};
use wmall_chain_runtime::exchange;
use wmall_ledger::{AccountId, AssetId, LedgerEvent, Receipt, encode, fee_pot};

/// A bit in a transaction's position that sorts the transaction after its block's scheduled
/// actions. A block executes the scheduled actions first, but lists their receipts last.
pub(super) const SORT_AFTER_SCHEDULED_ACTIONS_BIT: u32 = 1 << 31;

/// Net changes by asset, negative for a debit.
pub(super) type BalanceDeltas = BTreeMap<AssetId, i128>;

/// Returns the asset that an event moves into or out of POINT's basket.
pub(crate) fn asset_of_basket_transfer(event: &LedgerEvent) -> Option<AssetId> {
    static BASKET: std::sync::LazyLock<AccountId> =
        std::sync::LazyLock::new(wmall_chain_runtime::reserve::basket_account);
    let LedgerEvent::Transfer {
        asset, from, to, ..
    } = *event
    else {
        return None;
    };
    [from, to].contains(&BASKET).then_some(asset)
}

pub(super) fn feed_key_prefix(feed: Feed) -> Vec<u8> {
    match feed {
        Feed::Account(id) => [&b"M"[..], &AccountId(id.0).prefix()].concat(),
        Feed::Supply(asset) => [&b"S"[..], &asset.to_be_bytes()].concat(),
        Feed::Rates(asset) => [&b"R"[..], &asset.to_be_bytes()].concat(),
        _ => b"?".into(),
    }
}

/// Returns the key of a feed entry. The position is inverted, so that newer entries sort first.
pub(super) fn feed_entry_key(prefix: &[u8], rank: PlaceView) -> Vec<u8> {
    [
        prefix,
        &(!rank.height).to_be_bytes(),
        &(!rank.index).to_be_bytes(),
    ]
    .concat()
}

/// Returns the feed entries of a receipt, as keys and values. `accounts` are the accounts that the
/// receipt concerns.
pub(super) fn feed_entries_for_receipt<'a>(
    receipt: &Receipt,
    accounts: impl Iterator<Item = &'a AccountId>,
    rank: PlaceView,
) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let feed_of = |account: AccountId| Feed::Account(account.into());
    let mut all: BTreeMap<_, _> = accounts
        .map(|account| (feed_key_prefix(feed_of(*account)), BalanceDeltas::new()))
        .collect();

    for event in receipt.ledger_events() {
        if let Some(asset) = asset_of_basket_transfer(&event) {
            all.entry(feed_key_prefix(Feed::Supply(asset.0)))
                .or_default();
        }

        let (asset, units, sides) = match event {
            LedgerEvent::Transfer {
                asset,
                from,
                to,
                units,
            } => (asset, units, [(feed_of(from), -1), (feed_of(to), 1)]),
            LedgerEvent::Fee { asset, from, units } => {
                (asset, units, [(feed_of(from), -1), (feed_of(fee_pot()), 1)])
            }
            LedgerEvent::Issue { asset, to, units } => {
                (asset, units, [(feed_of(to), 1), (Feed::Supply(asset.0), 1)])
            }
            LedgerEvent::Burn { asset, from, units } => (
                asset,
                units,
                [(feed_of(from), -1), (Feed::Supply(asset.0), -1)],
            ),
            _ => continue,
        };

        for (feed, sign) in sides {
            *all.entry(feed_key_prefix(feed))
                .or_default()
                .entry(asset)
                .or_default() += sign * i128::from(units);
        }
    }

    for event in exchange::Event::of(receipt) {
        if let exchange::Event::Rate { asset, .. } = event {
            all.entry(feed_key_prefix(Feed::Rates(asset.0)))
                .or_default();
        }
    }

    all.into_iter().map(move |(prefix, mut deltas)| {
        deltas.retain(|_, units| *units != 0);
        (feed_entry_key(&prefix, rank), encode(&deltas))
    })
}
