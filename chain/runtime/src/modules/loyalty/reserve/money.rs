//! POINT that is backed by money: gateways attest deposits, and pay withdrawals.

use wmall_ledger::HoldTerms;

use super::error::Error;
use super::parameters::{DAILY_LIMIT, DEADLINE, MAX_DEPOSIT, WITHDRAWAL_FEE};
use crate::members::{self, Role};
use crate::modules::prelude::*;
use crate::point::point;
use crate::wmall::pay_income;

/// The gateways that have attested money, by member id.
pub const GATEWAYS: Table<Position, Gateway> = Table::new(RESERVE_MODULE, "gateways");
/// The open withdrawals, by the gateway's member id and their own id.
pub(super) const WITHDRAWALS: Table<Position, Withdrawal> = Table::new(RESERVE_MODULE, "withdrawals");
/// The account that issues POINT.
pub(super) const ISSUER: &str = "issuer";

/// The money that a gateway holds for POINT. Amounts are in units of POINT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PaymentGateway")]
pub struct Gateway {
    /// The gateway's account.
    pub account: AccountId,
    /// Its member id.
    pub id: u32,
    /// Deposits that it has attested, less withdrawals that it has paid.
    #[serde(with = "Decimal")]
    pub attested: u64,
    /// The part of that which open withdrawals claim.
    #[serde(with = "Decimal")]
    pub pending: u64,
    /// The day of its last deposit, counted from the Unix epoch.
    pub day: u64,
    /// The sum of that day's deposits.
    #[serde(with = "Decimal")]
    pub today: u64,
}

/// A request to pay out money. Amounts are in units of POINT.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Withdrawal {
    /// The id of the withdrawal, and of its hold.
    #[serde(with = "Decimal")]
    pub id: u64,
    /// The account that asks for the money.
    pub holder: AccountId,
    /// The amount to pay out.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The fee, which is held in addition.
    #[serde(with = "Decimal")]
    pub fee: u64,
    /// The holder's reference.
    pub reference: String,
    /// When amount and fee return to the holder, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// Issues POINT. The ledger requires the module to have named its issuing account.
pub(super) fn mint(context: &mut Context<'_, '_>, to: &AccountId, units: u64) -> Outcome {
    context.pot(ISSUER);
    Ok(context.issue(to, point(context)?, units)?)
}

fn active(context: &Context<'_, '_>, account: AccountId) -> Outcome<Gateway> {
    let id = members::active(context, &account, Role::Gateway)?.id;
    Ok(context.get(&GATEWAYS, &Position(id.into())).unwrap_or(Gateway {
        account,
        id,
        attested: 0,
        pending: 0,
        day: 0,
        today: 0,
    }))
}

pub(super) fn attest(context: &mut Context<'_, '_>, to: &AccountId, units: u64) -> Outcome {
    let mut gateway = active(context, context.sender)?;
    let limit = context.parameter(&DAILY_LIMIT);
    if units > context.parameter(&MAX_DEPOSIT)
        || !count_today(&mut gateway.day, &mut gateway.today, context.time.0, units, limit)
    {
        return Err(Error::AboveGatewayLimit.into());
    }
    gateway.attested = add(gateway.attested, units)?;
    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);
    mint(context, to, units)
}

pub(super) fn withdraw(
    context: &mut Context<'_, '_>,
    gateway: AccountId,
    units: u64,
    reference: &str,
) -> Outcome {
    let mut gateway = active(context, gateway)?;
    gateway.pending =
        add(gateway.pending, units).ok().filter(|sum| *sum <= gateway.attested).ok_or(Error::NotAttested)?;
    let fee = withdrawal_fee(units, context.parameter(&WITHDRAWAL_FEE));
    let until_ms = after(context, &DEADLINE);
    let holder = context.sender;
    let payee = context.pot(ISSUER);
    let id = context.place_hold(HoldTerms {
        payer: holder,
        payee,
        asset: point(context)?,
        units: add(units, fee)?,
        until_ms,
    })?;
    let withdrawal = Withdrawal { id, holder, units, fee, reference: reference.into(), until_ms };
    context.put(&WITHDRAWALS, &position(gateway.id, id.into()), &withdrawal);
    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);
    context.schedule(Time(until_ms), encode(&(gateway.id, id)));
    Ok(())
}

/// Removes an open withdrawal from the books of the gateway with the member id `gateway`.
pub(super) fn remove(
    context: &mut Context<'_, '_>,
    gateway: u32,
    id: u64,
    is_paid: bool,
) -> Option<Withdrawal> {
    let of_gateway = Position(gateway.into());
    let at = position(gateway, id.into());
    let withdrawal = context.get(&WITHDRAWALS, &at)?;
    let mut gateway = context.get(&GATEWAYS, &of_gateway)?;
    gateway.pending = gateway.pending.saturating_sub(withdrawal.units);
    if is_paid {
        gateway.attested = gateway.attested.saturating_sub(withdrawal.units);
    }
    context.put(&GATEWAYS, &of_gateway, &gateway);
    context.delete(&WITHDRAWALS, &at);
    Some(withdrawal)
}

/// Pays or declines one of the sender's withdrawals.
pub(super) fn decide(context: &mut Context<'_, '_>, id: u64, is_paid: bool) -> Outcome {
    let gateway = members::member(context, &context.sender)?.id;
    let Withdrawal { units, fee, .. } =
        remove(context, gateway, id, is_paid).ok_or(Error::UnknownWithdrawal)?;
    if !is_paid {
        return Ok(context.void(id)?);
    }
    let issuer = context.pot(ISSUER);
    context.capture(id, add(units, fee)?)?;
    context.burn(&issuer, point(context)?, units)?;
    pay_income(context, &issuer, None, fee)
}

/// Returns the fee that is paid on top of a withdrawal, rounded up.
pub fn withdrawal_fee(units: u64, rate_bps: u64) -> u64 {
    u128::from(units).saturating_mul(rate_bps.into()).div_ceil(BPS.into()).try_into().unwrap_or(u64::MAX)
}
