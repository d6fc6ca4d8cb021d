//! Checks that a block changed each asset's balances by the same total as its supply. Runs after every block
//! in builds with debug assertions.

use std::collections::BTreeMap;

use crate::account::Holding;
use crate::asset::Asset;
use crate::codec::decode;
use crate::ids::AssetId;
use crate::keys;
use crate::state::{State, StateError, Writes};

/// Returns the assets whose total balance changed by a different amount than their supply.
pub(crate) fn unbalanced_assets(
    below: &dyn State,
    writes: &Writes,
) -> Result<Vec<AssetId>, StateError> {
    let mut changes = BTreeMap::<AssetId, i128>::new();
    for (key, value) in writes {
        let now = value
            .as_ref()
            .and_then(|value| Holding::from_state_entry(key, value));
        let before = below
            .get(key)?
            .and_then(|value| Holding::from_state_entry(key, &value));
        for (held, sign) in [(now, 1i128), (before, -1)] {
            let Some(held) = held else { continue };
            let change = changes.entry(held.asset).or_default();
            *change = change.saturating_add(i128::from(held.balance).saturating_mul(sign));
        }
    }

    let mut unbalanced = Vec::new();
    for (asset, change) in changes {
        let key = keys::asset(asset);
        let supply = |value: Option<Vec<u8>>| {
            value
                .and_then(|value| decode::<Asset>(&value).ok())
                .map_or(0, |asset| i128::from(asset.supply))
        };
        let before = supply(below.get(&key)?);
        let now = writes
            .get(&key)
            .map_or(before, |value| supply(value.clone()));
        if now.saturating_sub(before) != change {
            unbalanced.push(asset);
        }
    }
    Ok(unbalanced)
}
