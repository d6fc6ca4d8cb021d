//! Opens, closes and pays the periods of a deposit.

use super::error::Error;
use super::parameters::{DISPUTE, GRACE, MIN_DEPOSIT, PERIOD};
use super::state::{
    DEPOSITS, DEPOSITS_ACCOUNT, DISPUTES, Deposit, LineKind, Period, RECENT_SHORTFALLS, SHORTFALLS,
    STATEMENTS, Statement, Volume, statement_position,
};
use super::{liability, sales};
use crate::members::{Member, Status};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::wmall::pay_income;

pub(super) const MODULE_NAME: &str = "settlement";

/// Caps a period's volume of sold points at this multiple of the current required deposit, when
/// that volume is used to compute the next required deposit.
const MAX_VOLUME_TO_DEPOSIT_RATIO: u64 = 4;

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    Close { merchant: AccountId },
    Pay { merchant: AccountId, period: u32 },
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SettlementEvent")]
pub(crate) enum Event {
    /// A statement was closed, and the deposit has a new requirement.
    Closed {
        merchant: AccountId,
        period: u32,
        #[serde(with = "Hexadecimal")]
        hash: [u8; 32],
        #[serde(with = "Decimal")]
        required: u64,
        cover_by_ms: Option<u64>,
    },
    /// A merchant has disputed a statement.
    Disputed { merchant: AccountId, period: u32 },
    /// A statement was paid.
    Paid {
        merchant: AccountId,
        period: u32,
        #[serde(with = "Decimal")]
        payout: u64,
        #[serde(with = "Decimal")]
        refund: u64,
    },
}

pub(super) fn load_deposit(context: &Context<'_, '_>, merchant: &Member) -> Outcome<Deposit> {
    context
        .get(&DEPOSITS, &Position(merchant.id.into()))
        .ok_or(Error::NoDeposit.into())
}

/// Stores a deposit, and clears its shortfall if the balance meets the requirement.
pub(super) fn save_deposit(context: &mut Context<'_, '_>, merchant: &Member, mut deposit: Deposit) {
    let at = Position(merchant.id.into());
    if deposit.open.closing >= deposit.required && deposit.cover_by_ms.take().is_some() {
        context.delete(&SHORTFALLS, &at);
    }
    context.put(&DEPOSITS, &at, &deposit);
}

/// Transfers POINT between the deposit and `account`, and adds the transfer to the period's
/// statement. `kind` determines the direction.
pub(super) fn record_and_make_deposit_transfer(
    context: &mut Context<'_, '_>,
    period: &mut Period,
    kind: LineKind,
    units: u64,
    account: &AccountId,
) -> Outcome {
    period.record_movement(kind, units)?;
    let pot = context.pot(DEPOSITS_ACCOUNT);
    if units > 0 {
        context.transfer(
            if kind.is_credit() {
                (account, &pot)
            } else {
                (&pot, account)
            },
            point_asset_id(context)?,
            units,
        )?;
    }
    Ok(())
}

/// Starts the period after `last`, and schedules its end.
fn begin_period(context: &mut Context<'_, '_>, merchant: &Member, last: Option<&Period>) -> Period {
    let until_ms = deadline_after(context, &PERIOD);
    let opening = last.map_or(0, |last| last.closing);
    context.schedule_system(
        Time(until_ms),
        encode(&Due::Close {
            merchant: merchant.account,
        }),
    );

    Period {
        merchant: merchant.account,
        name: merchant.name.clone(),
        number: last.map_or(1, |last| last.number.saturating_add(1)),
        from_ms: context.time.0,
        until_ms,
        opening,
        closing: opening,
        lines: Vec::new(),
        previous: last.map_or([0; 32], Period::hash),
    }
}

/// Returns the empty deposit of a merchant that joins.
pub(super) fn open_deposit(context: &mut Context<'_, '_>, merchant: &Member) -> Deposit {
    let required = merchant.deposit.max(context.parameter(&MIN_DEPOSIT));
    let open = begin_period(context, merchant, None);
    Deposit {
        required,
        cover_by_ms: None,
        withheld: 0,
        volumes: [Volume(merchant.deposit); 3],
        fee_remainder: 0,
        open,
    }
}

/// Closes the open period as a statement, starts the next period, and recomputes the required
/// deposit.
pub(super) fn close_period(context: &mut Context<'_, '_>, merchant: &Member) -> Outcome {
    let mut deposit = load_deposit(context, merchant)?;
    let mut period = Period {
        until_ms: context.time.0,
        ..deposit.open
    };
    period
        .lines
        .extend(sales::take_sales_lines(context, merchant.id));
    deposit.open = begin_period(context, merchant, Some(&period));

    let [_, older, old] = deposit.volumes;
    // The required deposit follows the volume of points sold. Anyone could inflate that volume
    // almost for free by trading back and forth, so it is capped.
    let cap = if deposit.required == 0 {
        u64::MAX
    } else {
        deposit.required.saturating_mul(MAX_VOLUME_TO_DEPOSIT_RATIO)
    };
    deposit.volumes = [
        older,
        old,
        Volume(period.total(LineKind::PointsSold).min(cap)),
    ];
    let mean = u64::try_from(sum_as_u128(deposit.volumes.map(|volume| volume.0)).div_ceil(3))
        .unwrap_or(u64::MAX);

    // A revoked merchant has no minimum deposit, so it can withdraw everything once customers stop
    // selling its points back.
    let floor = if merchant.status == Status::Revoked {
        0
    } else {
        context.parameter(&MIN_DEPOSIT)
    };
    deposit.required = mean.max(floor).max(liability::record_closing_liability(
        context,
        merchant,
        period.number,
    )?);
    deposit.withheld = deposit
        .withheld
        .saturating_add(period.net_earnings_or_zero());

    let is_short = period.closing < deposit.required;
    if context.is_rule_active(Rule::Customers) {
        let earlier = context
            .get(&RECENT_SHORTFALLS, &merchant.id)
            .unwrap_or_default();
        context.put(
            &RECENT_SHORTFALLS,
            &merchant.id,
            &[is_short].into_iter().chain(earlier).take(12).collect(),
        );
    }
    if is_short {
        let by = *deposit
            .cover_by_ms
            .get_or_insert(deadline_after(context, &GRACE));
        context.put(
            &SHORTFALLS,
            &Position(merchant.id.into()),
            &(merchant.name.clone(), by),
        );
    }

    let hash = period.hash();
    let required = deposit.required;
    let cover_by_ms = deposit.cover_by_ms.filter(|_| is_short);
    emit_event(
        context,
        MODULE_NAME,
        &Event::Closed {
            merchant: merchant.account,
            period: period.number,
            hash,
            required,
            cover_by_ms,
        },
    );
    save_deposit(context, merchant, deposit);

    let statement = Statement {
        period,
        hash,
        pay_at_ms: deadline_after(context, &DISPUTE),
        dispute: None,
        ruling: None,
        paid: None,
    };
    schedule_payment(context, merchant, &statement);
    Ok(())
}

/// Stores a statement, and schedules its payment.
pub(super) fn schedule_payment(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    statement: &Statement,
) {
    let period = statement.period.number;
    cancel_payment(context, merchant, period);
    context.put(
        &STATEMENTS,
        &statement_position(merchant.id, period),
        statement,
    );
    let due = encode(&Due::Pay {
        merchant: merchant.account,
        period,
    });
    context.schedule_named(
        Priority::System,
        Time(statement.pay_at_ms),
        &(merchant.id, period),
        due,
    );
}

/// Pays out a closed statement. The period's fee, less any part that an arbiter refunded, becomes
/// platform income. The period's net earnings go to the merchant.
pub(super) fn pay_statement(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    mut statement: Statement,
) -> Outcome {
    let mut deposit = load_deposit(context, merchant)?;
    let period = &statement.period;
    let pot = context.pot(DEPOSITS_ACCOUNT);

    let refund = statement.ruling.as_ref().map_or(0, |ruling| ruling.refund);
    let fee = period
        .total(LineKind::Fee)
        .checked_sub(refund)
        .ok_or(Code::OutOfBounds)?;
    pay_income(context, &pot, Some(merchant.account), fee)?;
    crate::growth::reward_fee_payment(context, merchant.account, None, fee)?;
    deposit.open.record_movement(LineKind::Refund, refund)?;
    deposit.withheld = deposit
        .withheld
        .saturating_sub(period.net_earnings_or_zero());

    let is_frozen = context.is_rule_active(Rule::Suspensions) && merchant.is_frozen(context);
    let min_balance = if is_frozen {
        u64::MAX
    } else {
        deposit
            .required
            .max(liability::deposit_required_for_points(context, merchant)?)
    };
    let payout = period
        .net_earnings_or_zero()
        .min(deposit.open.closing.saturating_sub(min_balance));
    record_and_make_deposit_transfer(
        context,
        &mut deposit.open,
        LineKind::Payout,
        payout,
        &merchant.account,
    )?;
    save_deposit(context, merchant, deposit);

    emit_event(
        context,
        MODULE_NAME,
        &Event::Paid {
            merchant: merchant.account,
            period: period.number,
            payout,
            refund,
        },
    );

    let at = statement_position(merchant.id, period.number);
    cancel_payment(context, merchant, period.number);
    statement.paid = Some(payout);
    context.put(&STATEMENTS, &at, &statement);
    context.delete(&DISPUTES, &at);
    Ok(())
}

fn cancel_payment(context: &mut Context<'_, '_>, merchant: &Member, period: u32) {
    if context.is_rule_active(Rule::NamedTimers)
        && let Some(stored) = context.get(&STATEMENTS, &statement_position(merchant.id, period))
    {
        context.cancel_named(
            Priority::System,
            Time(stored.pay_at_ms),
            &(merchant.id, period),
        );
    }
}
