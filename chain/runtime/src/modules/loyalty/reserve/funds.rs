//! The money of gateways that hold a foreign currency. Needs protocol 5.
//!
//! Such a gateway owes the POINT that it has attested, and holds an amount whose value moves with the
//! exchange rate. It keeps a gain, and must make up for a loss before it mints again.

use wmall_ledger::council;

use super::error::Error;
use crate::currencies::{CurrencyRate, Money, last_rate, load_currency, valid_rate};
use crate::modules::prelude::*;
use crate::point::describe_point_amount;

/// The funds of each gateway that has named a foreign currency, by member id.
pub const FUNDS: Table<Position, Funds> = Table::new(RESERVE_MODULE, "funds");
/// The money that each open or paid withdrawal at such a gateway pays, at the position of the withdrawal.
pub const WITHDRAWAL_AMOUNTS: Table<Position, Money> =
    Table::new(RESERVE_MODULE, "withdrawal-amounts");
/// The money behind what is left of each attestation of such a gateway, by gateway and reference.
const ATTESTED_AMOUNTS: Table<(u32, String), u64> = Table::new(RESERVE_MODULE, "attested-amounts");

/// How far the signed money of a transfer may be from the value of its POINT. The margin allows for
/// a bank's rate and fees, and catches a misplaced digit.
const MAX_TRANSFER_DEVIATION_BPS: u64 = 500;

/// The foreign currency that a gateway holds. Amounts are in units of 0.0001 of that currency.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "GatewayFunds")]
#[non_exhaustive]
pub struct Funds {
    /// The currency's code, which never changes.
    pub currency: String,
    /// What the gateway holds.
    #[serde(with = "Decimal")]
    pub held: u64,
    /// The part of `held` that open withdrawals will pay.
    #[serde(with = "Decimal")]
    pub reserved: u64,
    /// The number of the gateway's first payout in this currency.
    pub first_payout: u64,
}

/// A foreign gateway's funds, with the checks and changes that its actions need.
pub(super) struct ForeignBooks {
    gateway: u32,
    funds: Funds,
}

impl ForeignBooks {
    /// Returns `None` if the gateway with this member id holds the currency of POINT.
    pub(super) fn load(context: &Context<'_, '_>, gateway: u32) -> Option<Self> {
        let funds = context
            .is_rule_active(Rule::Currencies)
            .then(|| context.get(&FUNDS, &Position(gateway.into())))??;
        Some(Self { gateway, funds })
    }

    /// Like [`Self::load`], and fails unless the gateway holds the currency of `money`.
    pub(super) fn load_for(
        context: &Context<'_, '_>,
        gateway: u32,
        money: &Money,
    ) -> Outcome<Self> {
        Self::load(context, gateway)
            .filter(|books| books.funds.currency == money.currency)
            .ok_or(Error::WrongCurrency.into())
    }

    pub(super) fn open(
        context: &mut Context<'_, '_>,
        gateway: u32,
        held: Money,
        owed: u64,
        first_payout: u64,
    ) -> Outcome {
        valid_rate(context, &held.currency, context.time.0)?;
        ensure(Self::load(context, gateway).is_none(), Error::HasCurrency)?;

        let funds = Funds {
            currency: held.currency,
            held: held.units,
            reserved: 0,
            first_payout,
        };
        let books = Self { gateway, funds };
        books.save(context);

        // Too small a figure would block the withdrawals of POINT that is already attested.
        books.check_no_gap(context, owed)
    }

    fn save(&self, context: &mut Context<'_, '_>) {
        context.put(&FUNDS, &Position(self.gateway.into()), &self.funds);
    }

    fn rate(&self, context: &Context<'_, '_>) -> Outcome<CurrencyRate> {
        valid_rate(context, &self.funds.currency, context.time.0)
    }

    fn unreserved(&self) -> u64 {
        self.funds.held.saturating_sub(self.funds.reserved)
    }

    /// Fails unless the funds cover `owed`: the attested POINT that no open withdrawal claims.
    fn check_no_gap(&self, context: &Context<'_, '_>, owed: u64) -> Outcome {
        let rate = self.rate(context)?;
        Self::check_covers(rate.value(self.unreserved()), owed)
    }

    fn check_covers(value: u64, owed: u64) -> Outcome {
        let gap = describe_point_amount(&owed.saturating_sub(value));
        ensure(value >= owed, Error::BackingGap { gap })
    }

    /// Records a deposit, and returns the POINT that it mints.
    pub(super) fn deposit(
        mut self,
        context: &mut Context<'_, '_>,
        owed: u64,
        amount: u64,
        reference: &str,
    ) -> Outcome<u64> {
        self.check_no_gap(context, owed)?;
        let units = self.rate(context)?.proceeds(amount);
        require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;

        self.funds.held = add_checked(self.funds.held, amount)?;
        self.save(context);
        context.put(
            &ATTESTED_AMOUNTS,
            &(self.gateway, reference.into()),
            &amount,
        );
        Ok(units)
    }

    /// Adds the gateway's own money.
    pub(super) fn top_up(mut self, context: &mut Context<'_, '_>, amount: u64) -> Outcome {
        self.funds.held = add_checked(self.funds.held, amount)?;
        self.save(context);
        Ok(())
    }

    /// Takes out money that backs nothing.
    pub(super) fn take_surplus(
        mut self,
        context: &mut Context<'_, '_>,
        owed: u64,
        amount: u64,
    ) -> Outcome {
        self.remove(context, amount)?;
        if !context.is_rule_active(Rule::LeadingReports) {
            return self.check_no_gap(context, owed);
        }

        // The bid follows a reported fall before the rate does.
        let rate = self.rate(context)?;
        Self::check_covers(rate.proceeds(self.unreserved()), owed)
    }

    /// Changes the funds by the difference between what was `recorded` and what was really `held`.
    pub(super) fn restate(
        mut self,
        context: &mut Context<'_, '_>,
        recorded: u64,
        held: u64,
    ) -> Outcome {
        self.funds.held = add_checked(self.funds.held, held)?.saturating_sub(recorded);
        self.save(context);
        Ok(())
    }

    /// Fails unless `money` is in the gateway's currency, and is worth about `units` of POINT. Without
    /// a valid rate, the two gateways' signatures decide.
    pub(super) fn check_transferred_amount(
        &self,
        context: &Context<'_, '_>,
        money: &Money,
        units: u64,
    ) -> Outcome {
        ensure(money.currency == self.funds.currency, Error::WrongCurrency)?;
        let Ok(rate) = self.rate(context) else {
            return Ok(());
        };

        let value = rate.value(money.units);
        let is_close =
            value.abs_diff(units) <= mul_div_floor(units, MAX_TRANSFER_DEVIATION_BPS, BPS);
        let error = Error::UnequalTransfer {
            money: money.into(),
            value: describe_point_amount(&value),
        };
        ensure(is_close, error)
    }

    /// Returns the POINT that a payout of `amount` costs.
    pub(super) fn cost(&self, context: &mut Context<'_, '_>, amount: u64) -> Outcome<u64> {
        let currency = load_currency(context, &self.funds.currency)?.currency;
        require(
            context,
            amount > 0 && currency.round_down(amount) == amount,
            "a withdrawal pays whole coins of the gateway's currency, and at least one",
        )?;

        Ok(self.rate(context)?.cost(amount))
    }

    /// Returns the money behind what is left of an attestation.
    pub(super) fn attested_amount(
        &self,
        context: &Context<'_, '_>,
        reference: &str,
    ) -> Option<u64> {
        context.get(&ATTESTED_AMOUNTS, &(self.gateway, reference.into()))
    }

    pub(super) fn remove(&mut self, context: &mut Context<'_, '_>, amount: u64) -> Outcome {
        ensure(amount <= self.unreserved(), Error::NotAttested)?;
        self.funds.held = self.funds.held.saturating_sub(amount);
        self.save(context);
        Ok(())
    }

    /// Returns the money that moves between gateways with `units` of POINT. The council can move a
    /// revoked gateway's money even if its currency has no valid rate any more.
    fn amount_moved(&self, context: &Context<'_, '_>, units: u64) -> Outcome<u64> {
        let rate = match last_rate(context, &self.funds.currency)? {
            Some(last) if context.sender == council() => last,
            _ => self.rate(context)?,
        };
        Ok(rate.amount_worth(units))
    }

    /// Takes out the money that moves to another gateway with `units` of POINT. The council can also
    /// move the POINT of a gap, once someone has made up for it.
    pub(super) fn send_value(mut self, context: &mut Context<'_, '_>, units: u64) -> Outcome {
        let mut amount = self.amount_moved(context, units)?;
        if context.sender == council() {
            amount = amount.min(self.unreserved());
        }
        self.remove(context, amount)
    }

    /// Adds the money that comes from another gateway with `units` of POINT.
    pub(super) fn receive_value(self, context: &mut Context<'_, '_>, units: u64) -> Outcome {
        let amount = self.amount_moved(context, units)?;
        self.top_up(context, amount)
    }

    /// Removes the money that never arrived, when a correction takes `excess` off an attestation of
    /// `before` units of POINT. `reference` is `None` if another gateway made the attestation.
    /// `arrived` is the money that did arrive, if it is known exactly.
    pub(super) fn correct(
        mut self,
        context: &mut Context<'_, '_>,
        reference: Option<&str>,
        excess: u64,
        before: u64,
        arrived: Option<u64>,
    ) -> Outcome {
        let key = reference.map(|reference| (self.gateway, String::from(reference)));
        let attested = key.and_then(|key| Some((context.get(&ATTESTED_AMOUNTS, &key)?, key)));

        let missing = match attested {
            Some((amount, key)) => {
                let share = mul_div_floor(amount, before.saturating_sub(excess), before);
                let left = arrived.unwrap_or(share);
                context.put(&ATTESTED_AMOUNTS, &key, &left);
                amount.saturating_sub(left)
            }
            None => load_currency(context, &self.funds.currency)?
                .rate
                .map_or(0, |rate| rate.amount_worth(excess)),
        };

        self.funds.held = self.funds.held.saturating_sub(missing);
        self.save(context);
        Ok(())
    }

    /// Fixes the money that a new withdrawal of `units` of POINT pays, unless the holder has named a `payout`.
    pub(super) fn reserve(
        mut self,
        context: &mut Context<'_, '_>,
        id: u64,
        units: u64,
        payout: Option<u64>,
    ) -> Outcome {
        self.rate(context)?;
        let listed = load_currency(context, &self.funds.currency)?;
        let amount = payout.or(listed.payout(units)).unwrap_or(0);
        require(
            context,
            amount > 0,
            "a withdrawal pays at least the smallest coin of the gateway's currency",
        )?;
        ensure(amount <= self.unreserved(), Error::NotAttested)?;

        self.funds.reserved = add_checked(self.funds.reserved, amount)?;
        self.save(context);

        let money = Money {
            currency: listed.currency.code,
            units: amount,
        };
        let at = position_in_group(self.gateway, id.into());
        context.put(&WITHDRAWAL_AMOUNTS, &at, &money);
        Ok(())
    }

    /// Ends the reservation of a withdrawal.
    pub(super) fn release(mut self, context: &mut Context<'_, '_>, id: u64, is_paid: bool) {
        let at = position_in_group(self.gateway, id.into());
        let amount = context
            .get(&WITHDRAWAL_AMOUNTS, &at)
            .map_or(0, |money| money.units);

        self.funds.reserved = self.funds.reserved.saturating_sub(amount);
        if is_paid {
            self.funds.held = self.funds.held.saturating_sub(amount);
        } else {
            context.delete(&WITHDRAWAL_AMOUNTS, &at);
        }
        self.save(context);
    }
}
