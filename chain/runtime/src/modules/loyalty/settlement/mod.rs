//! The settlement module: merchants' deposits, and the statements that record every change to a
//! deposit.

mod action;
mod cover;
mod error;
mod execute;
mod liability;
mod parameters;
mod periods;
mod positions;
mod query;
mod sales;
mod state;

pub use self::action::Act;
pub(crate) use self::cover::{
    add_deposit_cover, begin_escrow, end_escrow, move_deposit_cover, release_cover_of_burnt_points,
    release_deposit_cover,
};
use self::error::Error;
pub use self::execute::obstacle;
pub(crate) use self::execute::{
    DepositPosting, check_deposit_sufficient, check_good_standing, is_deposit_sufficient,
    post_to_deposit, record_sale,
};
use self::execute::{
    Request, dispute_statement, pay_into_deposit, rule_on_dispute, unpaid_statement,
    withdraw_from_deposit,
};
pub(crate) use self::liability::{
    Escrow, has_claim_period_ended, purchase_price_refund_if_deposit_is_short, unreserved_deposit,
};
pub use self::liability::{LIABILITIES, Liability};
use self::periods::{Due, Event, load_deposit, record_and_make_deposit_transfer, save_deposit};
use self::query::Query;
pub use self::query::overdue;
pub(crate) use self::sales::Sale;
pub(crate) use self::state::RECENT_SHORTFALLS;
use self::state::SHORTFALLS;
pub use self::state::{
    DEPOSITS, Deposit, Line, LineKind, Period, Ruling, STATEMENTS, Statement, Volume,
    deposits_account, statement_position,
};
use crate::members::{self, Right, authorize_merchant_or_staff};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::point::POINT;

/// The modules that may move POINT into or out of a merchant's deposit, which adds a line to its
/// statement.
const MODULES_ALLOWED_TO_POST: &[u16] =
    &[EXCHANGE_MODULE, RESERVE_MODULE, MALL_MODULE, BILLS_MODULE];

pub(crate) struct Settlement;

impl Module for Settlement {
    const NUMBER: u16 = SETTLEMENT_MODULE;
    const NAME: &'static str = periods::MODULE_NAME;
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const DUE_IS_BATCH: bool = false;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&DEPOSITS];

    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let body = act.body();
        let arbiter = context.sender;
        match act {
            Act::Deposit { units: 0, .. } | Act::Withdraw { units: 0, .. } => {
                require(context, false, ZERO_AMOUNT_MESSAGE)
            }
            Act::Deposit {
                merchant,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                pay_into_deposit(
                    context,
                    &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                    units,
                )
            }),
            Act::Withdraw {
                merchant,
                units,
                reference,
            } => run_once_per_reference(context, &reference, &body, |context| {
                withdraw_from_deposit(
                    context,
                    &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                    units,
                )
            }),
            Act::Dispute {
                merchant,
                period,
                reason,
            } => dispute_statement(
                context,
                &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                period,
                reason,
            ),
            Act::Rule {
                merchant,
                period,
                refund,
                reason,
            } => rule_on_dispute(
                context,
                &merchant,
                period,
                Ruling {
                    arbiter,
                    refund,
                    reason,
                },
            ),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Close { merchant } => {
                periods::close_period(context, &members::require_member(context, &merchant)?)
            }
            Due::Pay { merchant, period } => {
                let merchant = members::require_member(context, &merchant)?;
                // A dispute may have postponed the payment, or a ruling may have paid the statement
                // already.
                let due = unpaid_statement(context, &merchant, period)
                    .filter(|found| found.pay_at_ms <= context.time.0);
                due.map_or(Ok(()), |statement| {
                    periods::pay_statement(context, &merchant, statement)
                })
            }
        }
    }

    /// Serves [`post`], [`record_sale`] and the calls that update the cover of bought points.
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let DepositPosting {
            merchant,
            kind,
            units,
            points,
            fee_bps,
        } = match decode_payload(request)? {
            Request::Post(posting) => posting,
            Request::Sale(sale) if caller == MALL_MODULE => {
                sales::record_closed_order(
                    context,
                    members::require_member(context, &sale.merchant)?.id,
                    &sale,
                );
                return Ok(());
            }
            Request::Spent {
                merchant,
                from,
                to,
                points,
            } if [
                ASSETS_MODULE,
                MARKET_MODULE,
                PAYMENTS_MODULE,
                POINTS_MODULE,
                RESERVE_MODULE,
                BILLS_MODULE,
                CONTRACTS_MODULE,
                MALL_MODULE,
            ]
            .contains(&caller) =>
            {
                return liability::reassign_bought_points(context, &merchant, from, to, points)
                    .map(drop);
            }
            Request::Bought { merchant, lot } if caller == RESERVE_MODULE => {
                return liability::reserve_deposit_for_basket_purchase(context, &merchant, lot);
            }
            Request::Escrows {
                merchant,
                owner,
                escrows,
            } if [ASSETS_MODULE, PAYMENTS_MODULE].contains(&caller) => {
                context.put(&liability::ESCROWS, &(merchant, owner), &escrows);
                return Ok(());
            }
            Request::Sale(_)
            | Request::Spent { .. }
            | Request::Bought { .. }
            | Request::Escrows { .. } => {
                return Err(Fault::Forbidden.into());
            }
        };

        if !MODULES_ALLOWED_TO_POST.contains(&caller) || !kind.is_net() || kind == LineKind::Fee {
            return Err(Fault::Forbidden.into());
        }

        let merchant = members::require_member(context, &merchant)?;
        let sender = context.sender;
        let mut deposit = load_deposit(context, &merchant)?;
        record_and_make_deposit_transfer(context, &mut deposit.open, kind, units, &sender)?;

        // Only whole units of the fee are charged. The fraction that remains is stored, and added
        // to the next fee.
        let accrued = u128::from(units)
            .saturating_mul(fee_bps.into())
            .saturating_add(deposit.fee_remainder.into());
        const BPS_PER_UNIT: u128 = BPS as u128;
        deposit.open.record_movement(
            LineKind::Fee,
            u64::try_from(accrued / BPS_PER_UNIT).map_err(|_| Code::Overflow)?,
        )?;
        deposit.fee_remainder = (accrued % BPS_PER_UNIT) as u64;

        if context.is_rule_active(Rule::Cover) {
            liability::record_points_trade(
                context,
                &merchant.account,
                kind,
                points,
                units,
                deposit.open.closing,
            )?;
        }

        save_deposit(context, &merchant, deposit);
        Ok(())
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(None);
        };

        let mut owed = 0u128;
        for (Position(id), deposit) in state.scan(&DEPOSITS, 0..=u128::MAX, usize::MAX)? {
            let closed = iter_values(state, &STATEMENTS, key_range_of_group(id as u32, 0));
            let closed = closed
                .map(|read| read.map(|statement| (statement.period, statement.paid.is_none())));

            let mut before = (0, [0; 32]);
            let mut withheld = 0u128;
            for read in closed.chain([Ok((deposit.open.clone(), false))]) {
                let (period, is_unpaid) = read?;
                if is_unpaid {
                    withheld = withheld.saturating_add(period.net_earnings_or_zero().into());
                    owed = owed.saturating_add(period.total(LineKind::Fee).into());
                }

                let closing = period
                    .lines
                    .iter()
                    .map(Line::signed)
                    .fold(period.opening.into(), i128::saturating_add);
                if (period.opening, period.previous) != before
                    || closing != i128::from(period.closing)
                {
                    return Ok(Some(format!(
                        "statement {} of member {id} does not add up",
                        period.number
                    )));
                }
                before = (period.closing, period.hash());
            }

            if withheld != u128::from(deposit.withheld) {
                return Ok(Some(format!(
                    "member {id} withholds another amount than its unpaid statements"
                )));
            }
            owed = owed.saturating_add(sum_as_u128([
                deposit.open.total(LineKind::Fee),
                deposit.open.closing,
            ]));
        }

        let short = read_all_values(state, &DEPOSITS)?
            .iter()
            .filter(|deposit| deposit.cover_by_ms.is_some())
            .count();
        if short != read_all_values(state, &SHORTFALLS)?.len() {
            return Ok(Some(
                "the list of shortfalls differs from the deposits".into(),
            ));
        }

        Ok((balance(state, &deposits_account(), point)? < owed)
            .then(|| "the deposits are not covered".into()))
    }

    fn readers(key: &Key, state: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        let Some(at) = STATEMENTS.position_of(key).or(LIABILITIES.position_of(key)) else {
            return Ok(Vec::new());
        };

        let arbiters = state
            .get(&STATEMENTS, &at)?
            .and_then(|statement| statement.dispute)
            .map(|_| Audience::Governance);
        Ok(state
            .get(&members::MEMBER_ACCOUNTS_BY_ID, &group_of_position(at))?
            .map(Audience::Account)
            .into_iter()
            .chain(arbiters)
            .collect())
    }

    fn describe_event(event: Event) -> Option<Message> {
        Some(match event {
            Event::Closed {
                merchant, period, ..
            } => {
                message!("Statement {period} of {merchant} closed", period, merchant)
            }
            Event::Disputed {
                merchant, period, ..
            } => {
                message!(
                    "Statement {period} of {merchant} disputed",
                    period,
                    merchant
                )
            }
            Event::Paid {
                merchant, period, ..
            } => {
                message!("Statement {period} of {merchant} paid", period, merchant)
            }
        })
    }

    fn late_disputes(state: Reader<'_>, now_ms: u64) -> StateReadResult<usize> {
        let mut deadlines = Vec::new();
        for (at, _) in state.scan(&state::DISPUTES, 0..=u128::MAX, MAX_ITEMS_PER_QUERY_PAGE)? {
            deadlines.extend(
                state
                    .get(&STATEMENTS, &at)?
                    .map(|statement| statement.pay_at_ms),
            );
        }

        Ok(count_deadlines_past_halfway(
            &deadlines,
            state.value(&parameters::ARBITRATION)?,
            now_ms,
        ))
    }
}
