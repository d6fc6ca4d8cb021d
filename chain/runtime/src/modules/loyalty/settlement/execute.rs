//! Executes the actions of the settlement module.

use super::error::Error;
use super::liability::{Escrow, Lot, current_points_liability};
use super::parameters::ARBITRATION;
use super::periods::{
    self, Event, MODULE_NAME, load_deposit, record_and_make_deposit_transfer, save_deposit,
};
use super::sales::Sale;
use super::state::{
    DEPOSITS, DISPUTES, Deposit, LineKind, Ruling, STATEMENTS, Statement, statement_position,
};
use crate::members::{self, Member, Role};
use crate::modules::prelude::*;
use crate::payments::MAX_MEMO;
use crate::point::describe_point_amount;

const INVALID_REASON_MESSAGE: &str = "a reason has 1 to 256 bytes, without control characters";

/// A movement between a merchant's deposit and the sender.
#[derive(Encode, Decode)]
pub(crate) struct DepositPosting {
    pub(crate) merchant: AccountId,
    pub(crate) kind: LineKind,
    pub(crate) units: u64,
    /// The merchant's fee on the movement.
    pub(crate) fee_bps: u64,
    /// The units of points that were traded.
    pub(crate) points: u64,
}

/// A request from another module.
#[derive(Encode, Decode)]
pub(super) enum Request {
    Post(DepositPosting),
    Sale(Sale),
    Spent {
        merchant: AccountId,
        from: AccountId,
        to: Option<AccountId>,
        points: u64,
    },
    Bought {
        merchant: AccountId,
        lot: Lot,
    },
    Escrows {
        merchant: AccountId,
        owner: AccountId,
        escrows: Vec<Escrow>,
    },
}

/// Moves POINT between the sender and a merchant's deposit, and adds the movement to the merchant's
/// open statement. The calling module must be in [`POSTERS`](super::POSTERS).
pub(crate) fn post_to_deposit(context: &mut Context<'_, '_>, posting: DepositPosting) -> Outcome {
    call_module(context, SETTLEMENT_MODULE, &Request::Post(posting))
}

/// Adds a closed order to its merchant's statement. Only the mall may call this.
pub(crate) fn record_sale(context: &mut Context<'_, '_>, sale: Sale) -> Outcome {
    call_module(context, SETTLEMENT_MODULE, &Request::Sale(sale))
}

/// Returns the result code that keeps a merchant from creating points at this time, if any.
pub fn obstacle(merchant: &Member, deposit: Option<&Deposit>, now_ms: u64) -> Option<u16> {
    let deposit_failure = match deposit {
        None => Some(Error::NoDeposit.into()),
        Some(deposit) => deposit
            .cover_by_ms
            .filter(|by| *by <= now_ms)
            .map(|_| Error::DepositOverdue.into()),
    };
    merchant
        .check_active_as(Role::Merchant)
        .err()
        .or(deposit_failure)
        .map(|failure| failure.code)
}

/// Fails unless the merchant is active, has joined, and has no overdue shortfall.
pub(crate) fn check_good_standing(context: &Context<'_, '_>, merchant: &Member) -> Outcome {
    obstacle(
        merchant,
        load_deposit(context, merchant).ok().as_ref(),
        context.time.0,
    )
    .map_or(Ok(()), |code| Err(Failure::from_code(code)))
}

/// Whether the merchant's deposit has no recorded shortfall, and holds the POINT required to back
/// its outstanding points. Also true if the merchant has no deposit.
pub(crate) fn is_deposit_sufficient(
    state: &impl StateSource,
    merchant: &Member,
    now_ms: u64,
) -> StateReadResult<bool> {
    let Some(deposit) = state.entry(&DEPOSITS, &Position(merchant.id.into()))? else {
        return Ok(true);
    };

    Ok(deposit.cover_by_ms.is_none()
        && deposit.open.closing
            >= current_points_liability(state, &merchant.account, now_ms)?.cover)
}

pub(crate) fn check_deposit_sufficient(context: &Context<'_, '_>, merchant: &Member) -> Outcome {
    ensure(
        is_deposit_sufficient(context, merchant, context.time.0)?,
        Error::DepositOverdue,
    )
}

pub(super) fn pay_into_deposit(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    units: u64,
) -> Outcome {
    let mut deposit = match load_deposit(context, merchant) {
        Ok(deposit) => deposit,
        Err(_) => {
            merchant.check_active_as(Role::Merchant)?;
            let first = periods::open_deposit(context, merchant);
            if units < first.required {
                let reason = format!(
                    "the first deposit must be at least {}",
                    describe_point_amount(&first.required)
                );
                return Err(context.reject(Error::BelowRequiredDeposit.into(), reason));
            }
            first
        }
    };

    let sender = context.sender;
    record_and_make_deposit_transfer(
        context,
        &mut deposit.open,
        LineKind::Deposit,
        units,
        &sender,
    )?;
    save_deposit(context, merchant, deposit);
    Ok(())
}

pub(super) fn withdraw_from_deposit(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    units: u64,
) -> Outcome {
    merchant.check_not_frozen(context)?;
    let mut deposit = load_deposit(context, merchant)?;
    let excess = deposit.excess_over(super::liability::deposit_required_for_points(
        context, merchant,
    )?);
    if units > excess {
        let reason = format!(
            "the deposit has an excess of only {}",
            describe_point_amount(&excess)
        );
        return Err(context.reject(Error::BelowRequiredDeposit.into(), reason));
    }

    record_and_make_deposit_transfer(
        context,
        &mut deposit.open,
        LineKind::Withdrawal,
        units,
        &merchant.account,
    )?;
    save_deposit(context, merchant, deposit);
    members::charge_daily_limit(context, &merchant.account, members::Right::Finance, units)
}

pub(super) fn unpaid_statement(
    context: &Context<'_, '_>,
    merchant: &Member,
    period: u32,
) -> Option<Statement> {
    context
        .get(&STATEMENTS, &statement_position(merchant.id, period))
        .filter(|statement| statement.paid.is_none())
}

pub(super) fn dispute_statement(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    period: u32,
    reason: String,
) -> Outcome {
    require(
        context,
        is_valid_text(&reason, MAX_MEMO),
        INVALID_REASON_MESSAGE,
    )?;
    let is_open =
        |statement: &Statement| statement.dispute.is_none() && context.time.0 < statement.pay_at_ms;
    let statement = unpaid_statement(context, merchant, period)
        .filter(is_open)
        .ok_or(Error::NotDisputable)?;

    let statement = Statement {
        dispute: Some(reason),
        pay_at_ms: deadline_after(context, &ARBITRATION),
        ..statement
    };
    periods::schedule_payment(context, merchant, &statement);
    context.put(&DISPUTES, &statement_position(merchant.id, period), &());

    emit_event(
        context,
        MODULE_NAME,
        &Event::Disputed {
            merchant: merchant.account,
            period,
        },
    );
    Ok(())
}

pub(super) fn rule_on_dispute(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    period: u32,
    ruling: Ruling,
) -> Outcome {
    members::require_active_member(context, &ruling.arbiter, Role::Arbiter)?;
    let merchant = members::require_member(context, merchant)?;
    ensure(ruling.arbiter != merchant.account, Error::OwnDispute)?;
    require(
        context,
        is_valid_text(&ruling.reason, MAX_MEMO),
        INVALID_REASON_MESSAGE,
    )?;

    let statement = unpaid_statement(context, &merchant, period)
        .filter(|found| found.dispute.is_some())
        .ok_or(Error::NotDisputed)?;
    let fee = statement.period.total(LineKind::Fee);
    let rule = format!(
        "a refund cannot exceed the statement's fee of {}",
        describe_point_amount(&fee)
    );
    require(context, ruling.refund <= fee, &rule)?;

    periods::pay_statement(
        context,
        &merchant,
        Statement {
            ruling: Some(ruling),
            ..statement
        },
    )
}
