//! POINT that is backed by money: gateways attest deposits, and pay withdrawals.

use wmall_ledger::HoldTerms;

use super::error::Error;
use super::funds::ForeignBooks;
use super::parameters::{CORRECTION, DAILY_LIMIT, DEADLINE, MAX_DEPOSIT, WITHDRAWAL_FEE};
use super::state::ISSUER_ACCOUNT;
use crate::currencies::Money;
use crate::exchange::ensure_within_slippage_limit;
use crate::members::{self, Role};
use crate::modules::prelude::*;
use crate::point::point_asset_id;
use crate::wmall::pay_income;

/// The gateways that have attested money, by member id.
pub const GATEWAYS: Table<Position, Gateway> = Table::new(RESERVE_MODULE, "gateways");
/// The open withdrawals, by the gateway's member id and their own id, as in [`payout_position`].
pub const WITHDRAWALS: Table<Position, Withdrawal> = Table::new(RESERVE_MODULE, "withdrawals");
/// The recipient and the amount of each attestation, and the time until which its gateway can correct it.
const ATTESTATIONS: Table<(AccountId, String), (AccountId, u64, u64)> =
    Table::new(RESERVE_MODULE, "attestations");
/// The gateway to which a revoked gateway's money last moved.
pub(super) const SUCCESSOR_GATEWAYS: Table<AccountId, AccountId> =
    Table::new(RESERVE_MODULE, "heirs");
/// When the council corrects an attestation, it follows the money from a revoked gateway through at
/// most this many successor gateways.
const MAX_SUCCESSOR_HOPS: usize = 8;
/// The POINT that holders burnt before protocol 4. The money and points that backed it are still on
/// the books, so the supply invariant adds this amount.
pub(super) const LEGACY_BURNT_POINT: Table<(), u64> = Table::new(RESERVE_MODULE, "burnt");
/// The withdrawals that each gateway has paid, so that a retry can tell them from expired ones. Needs protocol 4.
pub(super) const PAID_WITHDRAWALS: Table<(u32, u64), ()> = Table::new(RESERVE_MODULE, "paid");
/// The withdrawals that each gateway has recorded as paid, in order; see [`payout_position`]. A
/// gateway that burns the POINT first reads this table as its queue of money to send. Needs
/// protocol 4.
pub const PAYOUTS: Table<Position, Withdrawal> = Table::new(RESERVE_MODULE, "payouts");
/// The number of each gateway's payouts, by member id.
pub const PAYOUT_COUNTS: Table<u32, u64> = Table::new(RESERVE_MODULE, "payout-counts");

const CORRECTION_RAISES_MESSAGE: &str =
    "a correction only lowers an attestation; attest the rest under a new reference";

/// Returns the position of a payout of the gateway with this member id. Payouts count up from 0.
pub fn payout_position(gateway: u32, number: u64) -> Position {
    position_in_group(gateway, number.into())
}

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
    /// The part of `attested` that is reserved for withdrawals that are not paid yet.
    #[serde(with = "Decimal")]
    pub pending: u64,
    /// The day of its last deposit, counted from the Unix epoch.
    pub day: u64,
    /// The sum of that day's deposits.
    #[serde(with = "Decimal")]
    pub today: u64,
}

impl Gateway {
    /// Returns the attested POINT that no open withdrawal claims.
    pub(super) fn unclaimed(&self) -> u64 {
        self.attested.saturating_sub(self.pending)
    }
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

/// Issues `units` of POINT to `to`. It calls `Context::pot` first, because the ledger lets a module
/// issue only after the module has named its issuing account.
pub(super) fn mint_point(context: &mut Context<'_, '_>, to: &AccountId, units: u64) -> Outcome {
    context.pot(ISSUER_ACCOUNT);
    Ok(context.issue(to, point_asset_id(context)?, units)?)
}

/// Loads the record of an active gateway, or an empty record if none is stored.
pub(super) fn active_gateway(context: &Context<'_, '_>, account: AccountId) -> Outcome<Gateway> {
    let id = members::require_active_member(context, &account, Role::Gateway)?.id;
    Ok(context
        .get(&GATEWAYS, &Position(id.into()))
        .unwrap_or(Gateway {
            account,
            id,
            attested: 0,
            pending: 0,
            day: 0,
            today: 0,
        }))
}

pub(super) fn attest_deposit(
    context: &mut Context<'_, '_>,
    to: &AccountId,
    units: u64,
    reference: &str,
) -> Outcome {
    let gateway = active_gateway(context, context.sender)?;
    let is_domestic = ForeignBooks::load(context, gateway.id).is_none();
    ensure(is_domestic, Error::WrongCurrency)?;

    mint_for_deposit(context, gateway, to, units, reference)
}

pub(super) fn attest_foreign_deposit(
    context: &mut Context<'_, '_>,
    to: &AccountId,
    money: &Money,
    reference: &str,
) -> Outcome {
    let gateway = active_gateway(context, context.sender)?;
    let books = ForeignBooks::load_for(context, gateway.id, money)?;
    let units = books.deposit(context, gateway.unclaimed(), money.units, reference)?;

    mint_for_deposit(context, gateway, to, units, reference)
}

/// Records that the sender holds a foreign currency from now on.
pub(super) fn name_gateway_currency(context: &mut Context<'_, '_>, held: Money) -> Outcome {
    let gateway = active_gateway(context, context.sender)?;
    require(
        context,
        gateway.pending == 0,
        "a gateway pays or declines its open withdrawals before it names a currency",
    )?;

    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);
    let first_payout = context.get(&PAYOUT_COUNTS, &gateway.id).unwrap_or(0);
    ForeignBooks::open(context, gateway.id, held, gateway.unclaimed(), first_payout)
}

/// Adds to the sender's foreign funds, or takes a surplus out. A revoked gateway can do so too.
pub(super) fn adjust_funds(
    context: &mut Context<'_, '_>,
    money: &Money,
    is_top_up: bool,
) -> Outcome {
    let member = members::require_member(context, &context.sender)?;
    member.check_not_frozen(context)?;
    let books = ForeignBooks::load_for(context, member.id, money)?;
    if is_top_up {
        return books.top_up(context, money.units);
    }

    let gateway = context.get(&GATEWAYS, &Position(member.id.into()));
    let owed = gateway.map_or(0, |gateway| gateway.unclaimed());
    books.take_surplus(context, owed, money.units)
}

/// Corrects a gateway's foreign funds by the difference between two amounts.
pub(super) fn restate_funds(
    context: &mut Context<'_, '_>,
    gateway: &AccountId,
    recorded: &Money,
    held: &Money,
) -> Outcome {
    let member = members::require_member(context, gateway)?;
    if context.sender != wmall_ledger::council() {
        ensure(context.sender == *gateway, Error::NotOwnFunds)?;
        member.check_not_frozen(context)?;
    }

    ensure(recorded.currency == held.currency, Error::WrongCurrency)?;
    ForeignBooks::load_for(context, member.id, held)?.restate(context, recorded.units, held.units)
}

fn mint_for_deposit(
    context: &mut Context<'_, '_>,
    mut gateway: Gateway,
    to: &AccountId,
    units: u64,
    reference: &str,
) -> Outcome {
    let limit = context.parameter(&DAILY_LIMIT);
    if units > context.parameter(&MAX_DEPOSIT)
        || !try_add_to_daily_total(
            &mut gateway.day,
            &mut gateway.today,
            context.time.0,
            units,
            limit,
        )
    {
        return Err(Error::AboveGatewayLimit.into());
    }

    gateway.attested = add_checked(gateway.attested, units)?;
    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);
    if context.is_rule_active(Rule::AttestationCorrections) {
        context.put(
            &ATTESTATIONS,
            &(gateway.account, reference.into()),
            &(*to, units, deadline_after(context, &CORRECTION)),
        );
    }
    mint_point(context, to, units)
}

pub(super) fn request_foreign_withdrawal(
    context: &mut Context<'_, '_>,
    gateway: AccountId,
    money: &Money,
    limit: u64,
    reference: &str,
) -> Outcome {
    let id = active_gateway(context, gateway)?.id;
    let units = ForeignBooks::load_for(context, id, money)?.cost(context, money.units)?;
    ensure_within_slippage_limit(units <= limit)?;

    request_withdrawal(context, gateway, units, Some(money.units), reference)
}

/// Opens a withdrawal of `units` of POINT. A foreign gateway pays `payout`, or else what the POINT buys.
pub(super) fn request_withdrawal(
    context: &mut Context<'_, '_>,
    gateway: AccountId,
    units: u64,
    payout: Option<u64>,
    reference: &str,
) -> Outcome {
    let mut gateway = active_gateway(context, gateway)?;
    gateway.pending = add_checked(gateway.pending, units)
        .ok()
        .filter(|sum| *sum <= gateway.attested)
        .ok_or(Error::NotAttested)?;

    let fee = withdrawal_fee(units, context.parameter(&WITHDRAWAL_FEE));
    let until_ms = deadline_after(context, &DEADLINE);
    let holder = context.sender;
    let payee = context.pot(ISSUER_ACCOUNT);
    let id = context.place_hold(HoldTerms {
        payer: holder,
        payee,
        asset: point_asset_id(context)?,
        units: add_checked(units, fee)?,
        until_ms,
    })?;

    if let Some(books) = ForeignBooks::load(context, gateway.id) {
        books.reserve(context, id, units, payout)?;
    }

    let withdrawal = Withdrawal {
        id,
        holder,
        units,
        fee,
        reference: reference.into(),
        until_ms,
    };
    context.put(
        &WITHDRAWALS,
        &position_in_group(gateway.id, id.into()),
        &withdrawal,
    );
    context.put(&GATEWAYS, &Position(gateway.id.into()), &gateway);
    context.schedule_named(
        Priority::User,
        Time(until_ms),
        &id,
        encode(&(gateway.id, id)),
    );
    Ok(())
}

/// Removes an open withdrawal from the books of the gateway with the member id `gateway`.
pub(super) fn remove_withdrawal(
    context: &mut Context<'_, '_>,
    gateway: u32,
    id: u64,
    is_paid: bool,
) -> Option<Withdrawal> {
    let gateway_position = Position(gateway.into());
    let at = position_in_group(gateway, id.into());
    let withdrawal = context.get(&WITHDRAWALS, &at)?;
    let mut gateway = context.get(&GATEWAYS, &gateway_position)?;

    gateway.pending = gateway.pending.saturating_sub(withdrawal.units);
    if is_paid {
        gateway.attested = gateway.attested.saturating_sub(withdrawal.units);
    }

    if let Some(books) = ForeignBooks::load(context, gateway.id) {
        books.release(context, id, is_paid);
    }

    context.put(&GATEWAYS, &gateway_position, &gateway);
    context.delete(&WITHDRAWALS, &at);
    context.cancel_named(Priority::User, Time(withdrawal.until_ms), &id);
    Some(withdrawal)
}

/// Pays or declines one of the sender's withdrawals.
pub(super) fn decide_withdrawal(context: &mut Context<'_, '_>, id: u64, is_paid: bool) -> Outcome {
    let gateway = members::require_member(context, &context.sender)?;
    if is_paid && context.is_rule_active(Rule::PayoutRecords) {
        ensure(
            context.get(&PAID_WITHDRAWALS, &(gateway.id, id)).is_none(),
            Error::AlreadyPaid,
        )?;
        gateway.check_active_as(Role::Gateway)?;
        context.put(&PAID_WITHDRAWALS, &(gateway.id, id), &());
    }

    let gateway = gateway.id;
    let withdrawal @ Withdrawal { units, fee, .. } =
        remove_withdrawal(context, gateway, id, is_paid).ok_or(Error::UnknownWithdrawal)?;
    if !is_paid {
        return Ok(context.void(id)?);
    }

    if context.is_rule_active(Rule::PayoutRecords) {
        let count = context.get(&PAYOUT_COUNTS, &gateway).unwrap_or(0);
        context.put(&PAYOUTS, &payout_position(gateway, count), &withdrawal);
        context.put(&PAYOUT_COUNTS, &gateway, &add_checked(count, 1)?);
    }

    let issuer = context.pot(ISSUER_ACCOUNT);
    context.capture(id, add_checked(units, fee)?)?;
    context.burn(&issuer, point_asset_id(context)?, units)?;
    crate::growth::reward_fee_payment(context, context.sender, Some(withdrawal.holder), fee)?;
    pay_income(context, &issuer, None, fee)
}

/// Cancels a withdrawal of the sender. The sender must be frozen, because otherwise the gateway
/// could be paying it at the same time.
pub(super) fn cancel_withdrawal(
    context: &mut Context<'_, '_>,
    gateway: &AccountId,
    id: u64,
) -> Outcome {
    let gateway = members::require_member(context, gateway)?.id;
    let withdrawal = remove_withdrawal(context, gateway, id, false);
    ensure(
        withdrawal.is_some_and(|withdrawal| withdrawal.holder == context.sender),
        Error::UnknownWithdrawal,
    )?;

    let is_frozen = context.is_suspended(&context.sender);
    require(
        context,
        is_frozen,
        "only a frozen holder cancels a withdrawal; ask the gateway to decline it",
    )?;
    Ok(context.void(id)?)
}

/// Returns the fee that is paid on top of a withdrawal, rounded up.
pub fn withdrawal_fee(units: u64, rate_bps: u64) -> u64 {
    u128::from(units)
        .saturating_mul(rate_bps.into())
        .div_ceil(BPS.into())
        .try_into()
        .unwrap_or(u64::MAX)
}

/// Lowers a gateway's attested money by up to `units`, except what open withdrawals need.
/// Returns the part of `units` that could not be deducted, and the gateway's foreign funds.
pub(super) fn reduce_attested_money(
    context: &mut Context<'_, '_>,
    gateway: &AccountId,
    units: u64,
) -> Outcome<(u64, Option<ForeignBooks>)> {
    let at = Position(members::require_member(context, gateway)?.id.into());
    let mut gateway = context.get(&GATEWAYS, &at).ok_or(Error::NotAttested)?;
    let taken = units.min(gateway.unclaimed());
    gateway.attested = gateway.attested.saturating_sub(taken);
    context.put(&GATEWAYS, &at, &gateway);

    let books = ForeignBooks::load(context, gateway.id);
    Ok((units.saturating_sub(taken), books))
}

/// Lowers a foreign attestation to `money`, at the exchange rate at which it has minted.
pub(super) fn correct_foreign_attestation(
    context: &mut Context<'_, '_>,
    gateway: AccountId,
    reference: String,
    money: &Money,
) -> Outcome {
    let id = members::require_member(context, &gateway)?.id;
    let amount = ForeignBooks::load_for(context, id, money)?.attested_amount(context, &reference);
    let attestation = context.get(&ATTESTATIONS, &(gateway, reference.clone()));
    let (amount, (_, minted, _)) = amount.zip(attestation).ok_or(Error::UnknownAttestation)?;
    require(context, money.units <= amount, CORRECTION_RAISES_MESSAGE)?;

    let units = mul_div_floor(minted, money.units, amount);
    correct_attestation(context, gateway, reference, units, Some(money.units))
}

/// Lowers an attestation to `units`, and burns the difference from its recipient. `amount` is the
/// foreign money that really arrived, if the sender has stated it.
pub(super) fn correct_attestation(
    context: &mut Context<'_, '_>,
    gateway: AccountId,
    reference: String,
    units: u64,
    amount: Option<u64>,
) -> Outcome {
    let key = (gateway, reference);
    let (holder, before, until_ms) = context
        .get(&ATTESTATIONS, &key)
        .ok_or(Error::UnknownAttestation)?;

    let sender = context.sender;
    if !([holder, wmall_ledger::council()].contains(&sender)
        || sender == gateway
            && context.time.0 < until_ms
            && active_gateway(context, gateway).is_ok())
    {
        return Err(Error::CannotCorrect.into());
    }
    require(context, units <= before, CORRECTION_RAISES_MESSAGE)?;
    require(
        context,
        crate::account_name(&holder).is_none(),
        "the ledger's own accounts return nothing",
    )?;

    if let excess @ 1.. = before.saturating_sub(units) {
        context.pot(ISSUER_ACCOUNT);
        let asset = point_asset_id(context)?;
        ensure(
            context.holding(&holder, asset).balance >= excess,
            Error::AlreadySpent,
        )?;
        context.reclaim(&holder, asset, excess)?;
        context.put(&ATTESTATIONS, &key, &(holder, units, until_ms));

        // Only the council may also deduct from the gateways to which the money has moved.
        let moves = if sender == wmall_ledger::council() {
            MAX_SUCCESSOR_HOPS
        } else {
            0
        };
        let heirs = std::iter::successors(context.get(&SUCCESSOR_GATEWAYS, &gateway), |heir| {
            context.get(&SUCCESSOR_GATEWAYS, heir)
        });
        let liable = Vec::from_iter([gateway].into_iter().chain(heirs.take(moves)));
        let left = liable
            .iter()
            .try_fold(excess, |due, debtor| -> Outcome<u64> {
                let (left, books) = reduce_attested_money(context, debtor, due)?;
                if let Some(books) = books {
                    let reference = (*debtor == gateway).then_some(key.1.as_str());
                    let amount = amount.filter(|_| left == 0);
                    books.correct(context, reference, due.saturating_sub(left), before, amount)?;
                }
                Ok(left)
            })?;
        ensure(left == 0, Error::NotAttested)?;
    }
    Ok(())
}
