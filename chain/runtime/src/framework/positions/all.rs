//! Collects the positions of all modules.

use super::{OpenPositions, OwnerFilter, PositionCollector};
use crate::framework::erased::AnyModule;
use crate::framework::prelude::*;
use crate::framework::registry::{Modules, Registry};

/// Returns all that an account holds and owes in the modules.
pub(crate) fn open_positions_of(
    state: Reader<'_>,
    owner: AccountId,
    now_ms: u64,
) -> StateReadResult<OpenPositions> {
    let mut listing = PositionCollector::new(state, OwnerFilter::One(owner), now_ms)?;
    for module in Modules::ALL {
        (module.list_positions)(&mut listing)?;
        if let Some(debt) = (module.debt)(&state, &owner, now_ms)? {
            listing.add_unaudited_position(owner, debt);
        }
    }

    // A frozen account can undo its payments, but can neither pay nor withdraw collateral.
    let is_frozen = listing.frozen.contains(&owner);
    for position in &mut listing.found.positions {
        if is_frozen && !position.is_outgoing {
            position.action = None;
        }
    }

    Ok(OpenPositions {
        is_frozen,
        ..listing.found
    })
}

/// Returns the first debt that keeps an account from leaving.
pub(crate) fn first_debt(
    context: &Context<'_, '_>,
    account: &AccountId,
) -> StateReadResult<Option<OpenPosition>> {
    let debt = |module: &AnyModule| (module.debt_in_block)(context, account).transpose();
    Modules::ALL.iter().find_map(debt).transpose()
}

/// Returns the first module account that has less of an asset than it should be keeping for its
/// users, together with that asset.
pub(crate) fn first_underfunded_account(
    state: Reader<'_>,
    members: &[AccountId],
) -> StateReadResult<Option<(AccountId, AssetId)>> {
    // Pass 0 as the current time, so that amounts that grow over time are counted only as far as
    // the state has recorded them.
    let mut listing = PositionCollector::new(state, OwnerFilter::All(members), 0)?;
    for module in Modules::ALL {
        (module.list_positions)(&mut listing)?;
    }

    for ((account, asset), total) in listing.totals {
        if balance(state, &account, asset)? < total {
            return Ok(Some((account, asset)));
        }
    }

    Ok(None)
}
