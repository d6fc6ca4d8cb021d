//! Queries of the reserve module.

use super::basket::{Valued, basket, redemption_cost};
use super::funds::{FUNDS, Funds, WITHDRAWAL_AMOUNTS};
use super::money::{GATEWAYS, Gateway, PAID_WITHDRAWALS, WITHDRAWALS, Withdrawal};
use super::state::BASKET;
use crate::currencies::{Money, last_rate, reported_rate};
use crate::exchange::PointsMarket;
use crate::members::{MEMBERS, Role};
use crate::modules::prelude::*;
use crate::point::POINT;

/// Maximum number of entries that a filtering query scans.
const MAX_SCANNED_ENTRIES: usize = 20_000;

/// The money and points that back POINT.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backing {
    /// The id of POINT.
    pub asset: AssetId,
    /// Its supply in units: `money` plus `minted`.
    #[serde(with = "Decimal")]
    pub supply: u64,
    /// The units that gateways have attested.
    #[serde(with = "Decimal")]
    pub money: u64,
    /// The POINT that was minted against merchants' points in the basket, and has not been burnt
    /// since.
    #[serde(with = "Decimal")]
    pub minted: u64,
    /// The first 256 gateways.
    pub gateways: Vec<Gateway>,
    /// The whole basket.
    pub basket: Vec<Valued>,
}

/// A gateway that holds a foreign currency, valued at the last reports on that currency.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct ForeignGateway {
    /// The gateway's account.
    pub account: AccountId,
    /// Its money.
    pub funds: Funds,
    /// The value of that money in units of POINT. What open withdrawals will pay counts as the POINT
    /// that they will burn.
    #[serde(with = "Decimal")]
    pub value: u64,
    /// By how many units `value` is below the attested POINT. A gateway with a gap cannot mint.
    #[serde(with = "Decimal")]
    pub gap: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ReserveQuery")]
pub(crate) enum Query {
    /// The backing of POINT, at the prices of a time.
    Backing { at_ms: u64 },
    /// Up to 256 open withdrawals of a gateway, starting at an id.
    Withdrawals {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        from: u64,
        /// Returns only this holder's withdrawals, among the next 20,000. The holder may make this
        /// query.
        // Validators of 0.2.0 reject the field.
        #[serde(skip_serializing_if = "Option::is_none")]
        holder: Option<AccountId>,
    },
    /// The POINT that depositing `units` of points would mint, or that redeeming them would cost, at a time.
    Quote {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        redeem: bool,
        at_ms: u64,
    },
    /// Whether a withdrawal's POINT went back to its holder, meaning that it is neither open nor
    /// paid. The answer is reliable only for withdrawals from protocol 4 on.
    IsReturned {
        gateway: AccountId,
        #[serde(with = "Decimal")]
        withdrawal: u64,
    },
    /// The gateways that hold money backing POINT, but are not active.
    Unreachable,
    /// The first 256 gateways that hold a foreign currency.
    Foreign,
    /// The money that up to 256 withdrawals pay, each null unless it is in a foreign currency. With
    /// `holder`, who may make this query, only that holder's open withdrawals have an amount.
    WithdrawalAmounts {
        gateway: AccountId,
        withdrawals: Vec<u64>,
        holder: Option<AccountId>,
    },
    /// Like `unreachable`, with the gateways whose currency has no valid exchange rate at a time.
    UnreachableAt { at_ms: u64 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ReserveResponse")]
pub(crate) enum Response {
    Backing(Option<Backing>),
    Withdrawals(Vec<Withdrawal>),
    Quote(#[serde(with = "MaybeDecimal")] Option<u64>),
    IsReturned(bool),
    Unreachable(Vec<Gateway>),
    Foreign(Vec<ForeignGateway>),
    WithdrawalAmounts(Vec<Option<Money>>),
}

pub(super) fn read_point_backing(
    state: Reader<'_>,
    at_ms: u64,
) -> Result<Option<Backing>, StateError> {
    let Some(asset) = state.get(&POINT, &())? else {
        return Ok(None);
    };

    let supply = state.asset(asset)?.map_or(0, |asset| asset.supply);
    let basket = basket(state, at_ms)?;
    let minted = basket
        .iter()
        .map(|valued| valued.listing.minted)
        .fold(0, u64::saturating_add);
    let gateways = read_page(
        state,
        &GATEWAYS,
        0..=u32::MAX.into(),
        MAX_ITEMS_PER_QUERY_PAGE,
    )?;
    let money = read_all_values(state, &GATEWAYS)?
        .iter()
        .map(|gateway| gateway.attested)
        .fold(0, u64::saturating_add);

    Ok(Some(Backing {
        asset,
        supply,
        money,
        minted,
        gateways,
        basket,
    }))
}

/// Returns the gateways that have money behind POINT, but are frozen, revoked or no longer gateways,
/// or whose currency is stale at `now_ms`.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
#[doc(hidden)]
pub fn gateways_unable_to_pay_out(
    state: Reader<'_>,
    now_ms: Option<u64>,
) -> Result<Vec<Gateway>, StateError> {
    let mut found = Vec::new();
    for gateway in read_page(state, &GATEWAYS, 0..=u32::MAX.into(), MAX_SCANNED_ENTRIES)? {
        let can_pay = state
            .get(&MEMBERS, &gateway.account)?
            .is_some_and(|member| member.check_active_as(Role::Gateway).is_ok());
        let rate = match state.get(&FUNDS, &Position(gateway.id.into()))? {
            Some(funds) => last_rate(&state, &funds.currency)?,
            None => None,
        };
        let is_stale = rate
            .zip(now_ms)
            .is_some_and(|(rate, now_ms)| rate.is_stale(now_ms));

        if gateway.attested > 0 && (!can_pay || is_stale) {
            found.push(gateway);
        }
    }

    found.truncate(MAX_ITEMS_PER_QUERY_PAGE);
    Ok(found)
}

/// Returns the first 256 gateways that hold a foreign currency. Internal and unstable.
#[doc(hidden)]
pub fn foreign_gateways(state: Reader<'_>) -> Result<Vec<ForeignGateway>, StateError> {
    let mut all = Vec::new();
    for (at, funds) in state.scan(&FUNDS, 0..=u128::MAX, MAX_ITEMS_PER_QUERY_PAGE)? {
        let rate = reported_rate(&state, &funds.currency)?;
        let Some((gateway, rate)) = state.get(&GATEWAYS, &at)?.zip(rate) else {
            continue;
        };

        let unreserved = rate.value(funds.held.saturating_sub(funds.reserved));
        let missing = rate.value(funds.reserved.saturating_sub(funds.held));
        let value = unreserved
            .saturating_add(gateway.pending)
            .saturating_sub(missing);
        all.push(ForeignGateway {
            account: gateway.account,
            funds,
            value,
            gap: gateway.attested.saturating_sub(value),
        });
    }
    Ok(all)
}

fn read_withdrawal_amounts(
    state: Reader<'_>,
    gateway: &AccountId,
    withdrawals: &[u64],
    holder: Option<AccountId>,
) -> StateReadResult<Vec<Option<Money>>> {
    let gateway = state.get(&MEMBERS, gateway)?.map_or(0, |member| member.id);
    let read = |id: &u64| {
        let at = position_in_group(gateway, (*id).into());
        let owner = state.get(&WITHDRAWALS, &at)?.map(|open| open.holder);
        let money = state.get(&WITHDRAWAL_AMOUNTS, &at)?;
        Ok(money.filter(|_| holder.is_none() || holder == owner))
    };

    let page = withdrawals.iter().take(MAX_ITEMS_PER_QUERY_PAGE);
    page.map(read).collect()
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Unreachable
            | Self::UnreachableAt { .. }
            | Self::Foreign
            | Self::Backing { .. }
            | Self::IsReturned { .. }
            | Self::Quote { .. } => Audience::Everyone,
            Self::Withdrawals {
                gateway, holder, ..
            }
            | Self::WithdrawalAmounts {
                gateway, holder, ..
            } => Audience::Account(holder.unwrap_or(gateway)),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Unreachable => Response::Unreachable(gateways_unable_to_pay_out(state, None)?),
            Self::UnreachableAt { at_ms } => {
                Response::Unreachable(gateways_unable_to_pay_out(state, Some(at_ms))?)
            }
            Self::Foreign => Response::Foreign(foreign_gateways(state)?),
            Self::WithdrawalAmounts {
                gateway,
                withdrawals,
                holder,
            } => Response::WithdrawalAmounts(read_withdrawal_amounts(
                state,
                &gateway,
                &withdrawals,
                holder,
            )?),
            Self::Backing { at_ms } => Response::Backing(read_point_backing(state, at_ms)?),
            Self::Withdrawals {
                gateway,
                from,
                holder,
            } => {
                let Some(gateway) = state.get(&MEMBERS, &gateway)? else {
                    return Ok(Response::Withdrawals(Vec::new()));
                };

                let searched = if holder.is_some() {
                    MAX_SCANNED_ENTRIES
                } else {
                    MAX_ITEMS_PER_QUERY_PAGE
                };
                let mut open = read_page(
                    state,
                    &WITHDRAWALS,
                    key_range_of_group(gateway.id, from),
                    searched,
                )?;
                open.retain(|withdrawal| holder.is_none_or(|holder| holder == withdrawal.holder));
                open.truncate(MAX_ITEMS_PER_QUERY_PAGE);
                Response::Withdrawals(open)
            }
            Self::IsReturned {
                gateway,
                withdrawal,
            } => {
                let gateway = state.get(&MEMBERS, &gateway)?.map_or(0, |member| member.id);
                let is_open = state
                    .get(&WITHDRAWALS, &position_in_group(gateway, withdrawal.into()))?
                    .is_some();
                Response::IsReturned(
                    !is_open
                        && state
                            .get(&PAID_WITHDRAWALS, &(gateway, withdrawal))?
                            .is_none(),
                )
            }
            Self::Quote {
                merchant,
                units,
                redeem,
                at_ms,
            } => {
                let Some(market) = PointsMarket::read(&state, &merchant, at_ms)? else {
                    return Ok(Response::Quote(None));
                };

                let listing = state.get(&BASKET, &Position(market.program.asset.0.into()))?;
                Response::Quote(listing.and_then(|listing| {
                    match redeem {
                        true => redemption_cost(&market, &listing, units),
                        false => market
                            .scaled_price(BPS.saturating_sub(listing.haircut_bps.into()))
                            .proceeds(units),
                    }
                }))
            }
        })
    }
}
