//! Finds the clearing price of a call auction, and each order's fill. The result does not depend on
//! the order of the input.

use std::cmp::Reverse;

use crate::modules::prelude::*;

/// An order as the auction sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AuctionOrder {
    pub(crate) is_bid: bool,
    pub(crate) price: u64,
    pub(crate) units: u64,
    /// Decides which orders get the units that pro-rata rounding leaves over. Unique per order.
    pub(crate) tiebreaker: (u64, [u8; 32]),
}

/// Returns the price that trades the most units, and that volume. Among equally good prices, it
/// keeps those with the smallest gap between demand and supply, and takes their midpoint.
///
/// Under `Rule::SurplusSetsPrice`, the lowest tied price wins if all of them have excess supply,
/// and the highest if all have excess demand.
fn clearing_price(quotes: &[AuctionOrder], protocol: u16) -> Option<(u64, u128)> {
    let mut by_price = Vec::from_iter(quotes);
    by_price.sort_by_key(|quote| quote.price);
    let total = |quotes: &[&AuctionOrder], is_bid: bool| {
        sum_as_u128(
            quotes
                .iter()
                .filter(|quote| quote.is_bid == is_bid)
                .map(|quote| quote.units),
        )
    };

    let mut demand = total(&by_price, true);
    let mut supply = 0u128;
    let mut levels = Vec::new();
    for level in by_price.chunk_by(|one, other| one.price == other.price) {
        supply = supply.saturating_add(total(level, false));
        levels.push((
            level.first()?.price,
            (demand.min(supply), Reverse(demand.abs_diff(supply))),
            demand.cmp(&supply),
        ));
        demand = demand.saturating_sub(total(level, true));
    }

    let best = levels
        .iter()
        .map(|(_, merit, _)| *merit)
        .max()
        .filter(|(units, _)| *units > 0)?;
    levels.retain(|(_, merit, _)| *merit == best);
    let (lowest, _, surplus_below) = *levels.first()?;
    let (highest, _, surplus_above) = *levels.last()?;

    let price = match Rule::SurplusSetsPrice.is_active(protocol) {
        true if surplus_below.is_lt() => lowest,
        true if surplus_above.is_gt() => highest,
        _ => lowest.midpoint(highest),
    };
    Some((price, best.0))
}

/// Returns the price, and the units that each quote trades. Better prices trade first, and quotes with the same price
/// share in proportion. Returns `None` if no bid reaches an ask.
pub(crate) fn clear_auction(quotes: &[AuctionOrder], protocol: u16) -> Option<(u64, Vec<u64>)> {
    let (price, volume) = clearing_price(quotes, protocol)?;
    let mut fills = vec![0u64; quotes.len()];
    for is_bid in [true, false] {
        let mut side = Vec::from_iter(
            quotes
                .iter()
                .zip(&mut fills)
                .filter(|(quote, _)| quote.is_bid == is_bid),
        );
        side.sort_by_key(|(quote, _)| {
            (
                if is_bid { !quote.price } else { quote.price },
                quote.tiebreaker,
            )
        });

        // Every sell order has its units reserved, so the volume cannot exceed the asset's supply,
        // and fits in a `u64`.
        let mut rest = u128::from(u64::try_from(volume).ok()?);
        for level in side.chunk_by_mut(|(one, _), (other, _)| one.price == other.price) {
            let offered = sum_as_u128(level.iter().map(|(quote, _)| quote.units));
            let traded = offered.min(rest);
            for (quote, fill) in level.iter_mut() {
                **fill = traded
                    .saturating_mul(quote.units.into())
                    .checked_div(offered)
                    .unwrap_or(0) as u64;
            }

            let left_over =
                traded.saturating_sub(sum_as_u128(level.iter().map(|(_, fill)| **fill)));
            for (_, fill) in level
                .iter_mut()
                .filter(|(quote, fill)| **fill < quote.units)
                .take(left_over as usize)
            {
                **fill = fill.saturating_add(1);
            }
            rest = rest.saturating_sub(traded);
        }
    }

    Some((price, fills))
}
