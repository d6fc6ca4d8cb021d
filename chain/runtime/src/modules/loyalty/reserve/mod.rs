//! The reserve module: creates POINT, and mints it against attested money and a basket of points.

mod action;
mod basket;
mod error;
mod execute;
mod funds;
mod money;
mod parameters;
mod positions;
mod query;
mod state;
mod transfers;

use wmall_ledger::council;

pub use self::action::Act;
pub use self::basket::{MAX_LISTINGS, Valued, basket};
pub(crate) use self::error::Error;
use self::execute::create_point_asset;
pub use self::funds::{FUNDS, Funds, WITHDRAWAL_AMOUNTS};
pub use self::money::{
    GATEWAYS, Gateway, PAYOUT_COUNTS, PAYOUTS, WITHDRAWALS, Withdrawal, payout_position,
    withdrawal_fee,
};
pub use self::parameters::{DEADLINE, MAX_DEPOSIT, WITHDRAWAL_FEE};
use self::query::Query;
pub use self::query::{Backing, ForeignGateway, foreign_gateways, gateways_unable_to_pay_out};
pub use self::state::{BASKET, Listing, basket_account, withdrawals_account};
use crate::exchange::ensure_within_slippage_limit;
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, run_once_per_reference};
use crate::point::POINT;

/// The payload of the scheduled action that migrates to protocol 4. All other payloads are the
/// `(gateway, id)` of a withdrawal, which is never `(0, 0)`.
const MIGRATION_SENTINEL: (u32, u64) = (0, 0);

pub(crate) struct Reserve;

impl Module for Reserve {
    const NUMBER: u16 = RESERVE_MODULE;
    const NAME: &'static str = "reserve";
    const SINCE: u16 = 2;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const DUE_IS_BATCH: bool = false;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] =
        &[&POINT, &BASKET, &GATEWAYS, &PAYOUT_COUNTS, &FUNDS];

    type Act = Act;
    type Due = (u32, u64);
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(mut act: Act, context: &mut Context<'_, '_>) -> Outcome {
        // Clear the price limit before encoding the body that duplicates are compared by. A client
        // that retries gets a new quote, so its limit may differ.
        let limit = match &mut act {
            Act::Mint { limit, .. }
            | Act::Redeem { limit, .. }
            | Act::WithdrawForeign { limit, .. } => std::mem::take(limit),
            _ => 0,
        };
        let body = act.body();

        match act {
            Act::Open { .. } | Act::Move { .. } | Act::List { .. }
                if context.sender != council() =>
            {
                Err(Code::NotCouncil.into())
            }
            Act::Attest { units: 0, .. }
            | Act::Move { units: 0, .. }
            | Act::Transfer { units: 0, .. }
            | Act::TransferFunds { units: 0, .. }
            | Act::WriteOff { units: 0, .. }
            | Act::Withdraw { units: 0, .. }
            | Act::Redeem { units: 0, .. } => require(context, false, ZERO_AMOUNT_MESSAGE),
            Act::Attest { reference, .. }
            | Act::AttestForeign { reference, .. }
            | Act::Withdraw { reference, .. }
            | Act::WithdrawForeign { reference, .. }
                if reference.is_empty() =>
            {
                require(context, false, INVALID_REFERENCE_MESSAGE)
            }
            Act::Open { symbol } => create_point_asset(context, symbol),
            Act::List {
                merchant,
                ceiling,
                haircut_bps,
            } => basket::set_listing(context, merchant, ceiling, haircut_bps),
            Act::Attest {
                to,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                money::attest_deposit(context, &to, units, &reference)
            }),
            Act::NameCurrency { held } => money::name_gateway_currency(context, held),
            Act::AttestForeign {
                to,
                money,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                money::attest_foreign_deposit(context, &to, &money, &reference)
            }),
            Act::TopUp { money, reference } => {
                run_once_per_reference(context, &reference, &body, |context| {
                    money::adjust_funds(context, &money, true)
                })
            }
            Act::TakeSurplus { money, reference } => {
                run_once_per_reference(context, &reference, &body, |context| {
                    money::adjust_funds(context, &money, false)
                })
            }
            Act::Transfer {
                to,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                transfers::transfer_at_rate(context, to, units)
            }),
            Act::TransferFunds {
                to,
                units,
                sent,
                received,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                transfers::transfer_funds(context, to, units, sent.as_ref(), received.as_ref())
            }),
            Act::Restate {
                gateway,
                recorded,
                held,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                money::restate_funds(context, &gateway, &recorded, &held)
            }),
            Act::WithdrawForeign {
                gateway,
                money,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                money::request_foreign_withdrawal(context, gateway, &money, limit, &reference)
            }),
            Act::CorrectForeign {
                gateway,
                reference,
                money,
            } => money::correct_foreign_attestation(context, gateway, reference, &money),
            Act::Withdraw {
                gateway,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                money::request_withdrawal(context, gateway, units, None, &reference)
            }),
            Act::Correct {
                gateway,
                reference,
                units,
            } => money::correct_attestation(context, gateway, reference, units, None),
            Act::Move { from, to, units } => {
                transfers::reassign_revoked_gateway_money(context, &from, to, units)
            }
            Act::Liquidate { merchant } => basket::liquidate_defaulted_listing(context, &merchant),
            Act::WriteOff {
                merchant,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                basket::write_off_defaulted_listing(context, &merchant, units)
            }),
            Act::Cancel {
                gateway,
                withdrawal,
            } => money::cancel_withdrawal(context, &gateway, withdrawal),
            Act::Pay { withdrawal } => money::decide_withdrawal(context, withdrawal, true),
            Act::Decline { withdrawal } => money::decide_withdrawal(context, withdrawal, false),
            Act::Mint {
                merchant,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                ensure_within_slippage_limit(
                    basket::mint_against_deposited_points(context, &merchant, units)? >= limit,
                )
            }),
            Act::Redeem {
                merchant,
                units,
                reference,
                ..
            } => run_once_per_reference(context, &reference, &body, |context| {
                ensure_within_slippage_limit(
                    basket::redeem_points_from_basket(context, &merchant, units)? <= limit,
                )
            }),
        }
    }

    /// Removes an undecided withdrawal at its deadline. The ledger returns the held POINT.
    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        if due == MIGRATION_SENTINEL {
            return execute::record_legacy_burns(context);
        }
        let (gateway, id) = due;
        money::remove_withdrawal(context, gateway, id, false);
        Ok(())
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(None);
        };

        let gateways = read_all_values(state, &GATEWAYS)?;
        let listings = read_all_values(state, &BASKET)?;
        let backing = gateways
            .iter()
            .map(|gateway| gateway.attested)
            .chain(listings.iter().map(|listing| listing.minted));
        let backing = sum_as_u128(backing);
        let recorded_burns = state.get(&money::LEGACY_BURNT_POINT, &())?.unwrap_or(0);
        let issued = sum_as_u128([state.supply(point)?, recorded_burns]);

        // Holders could burn POINT before protocol 4, and only its migration records how much.
        let has_unrecorded_burns = !state.is_active(Rule::BackedPoint)?;
        if issued > backing || issued < backing && !has_unrecorded_burns {
            return Ok(Some(
                "the supply of POINT differs from attested money plus basket mints".into(),
            ));
        }

        for Gateway {
            id,
            attested,
            pending,
            ..
        } in gateways
        {
            let open = read_page(state, &WITHDRAWALS, key_range_of_group(id, 0), usize::MAX)?;
            if pending > attested
                || sum_as_u128(open.iter().map(|withdrawal| withdrawal.units)) != pending.into()
            {
                return Ok(Some(format!(
                    "the withdrawals of member {id} do not add up, or are not covered"
                )));
            }

            let mut reserved = 0u128;
            for withdrawal in open {
                let money = state.get(&WITHDRAWAL_AMOUNTS, &payout_position(id, withdrawal.id))?;
                reserved = reserved.saturating_add(money.map_or(0, |money| money.units.into()));
            }
            let funds = state.get(&FUNDS, &Position(id.into()))?;
            if reserved != funds.map_or(0, |funds| funds.reserved.into()) {
                return Ok(Some(format!(
                    "member {id} reserves another amount than its withdrawals pay"
                )));
            }
        }

        for Listing { asset, points, .. } in listings {
            if balance(state, &basket_account(), asset)? < points.into() {
                return Ok(Some(format!(
                    "the basket's points of asset {asset} are not covered"
                )));
            }
        }
        Ok(None)
    }

    /// Lets a gateway read its own withdrawals and payouts, if the entry exists. It gets no proof
    /// of absence, because such a proof can contain another gateway's withdrawal.
    fn readers(key: &Key, state: Reader<'_>) -> StateReadResult<Vec<Audience>> {
        let at = WITHDRAWALS.position_of(key).or(PAYOUTS.position_of(key));
        let Some(at) = at.or(WITHDRAWAL_AMOUNTS.position_of(key)) else {
            return Ok(Vec::new());
        };
        let gateway = state
            .0
            .get(key)?
            .and(state.get(&GATEWAYS, &group_of_position(at))?);
        Ok(Vec::from_iter(
            gateway.map(|gateway| Audience::Account(gateway.account)),
        ))
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        (from < 4).then(|| encode(&MIGRATION_SENTINEL))
    }
}
