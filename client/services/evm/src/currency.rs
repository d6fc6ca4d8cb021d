//! Converts between a vault's units and the ledger's amounts.
//!
//! A vault counts in units with a fixed price in coins. Usually such a unit is a unit of POINT. If the
//! gateway has named a foreign currency, one coin is one unit of that currency, and the ledger's
//! exchange rate decides what it is worth.

use wmall_chain_api::show_amount;
use wmall_chain_runtime::currencies::Money;
use wmall_chain_runtime::evm::Vault;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::reserve::{
    Act, Funds, GATEWAYS, PAYOUTS, WITHDRAWAL_AMOUNTS, WITHDRAWALS, Withdrawal, payout_position,
};
use wmall_client::ChainClient;
use wmall_ledger::{AccountId, Position};

use crate::error::{Result, invalid_error};
use crate::ledger::not_found;
use crate::vault::VaultStatus;

/// The currency of a vault's gateway. Internal and unstable.
#[doc(hidden)]
pub struct VaultCurrency {
    vault: Vault,
    /// `None` if the gateway holds the currency of POINT.
    funds: Option<Funds>,
}

impl VaultCurrency {
    pub async fn read(chain: &ChainClient, vault: &Vault) -> Result<Self> {
        Ok(Self {
            vault: *vault,
            funds: chain.funds_of_member(vault.member).await?,
        })
    }

    /// Returns the price of a vault's unit in coins, as a fraction.
    fn price(&self) -> (u128, u128) {
        let quote = self.vault.quote;
        (quote.price.max(1).into(), 10u128.pow(quote.decimals.into()))
    }

    /// Returns the money in these units of the vault, rounded down.
    fn money(&self, units: u64) -> Option<Money> {
        let (price, scale) = self.price();
        Some(Money {
            currency: self.funds.as_ref()?.currency.clone(),
            units: saturate(u128::from(units) * price / scale),
        })
    }

    /// Returns the vault's units in an amount of the gateway's currency, rounded down.
    pub fn units_in(&self, amount: u64) -> u64 {
        let (price, scale) = self.price();
        match self.funds {
            Some(_) => saturate(u128::from(amount) * scale / price),
            None => amount,
        }
    }

    /// Formats the vault's units in the gateway's currency.
    pub fn show(&self, units: u64) -> String {
        let (units, name) = match self.money(units) {
            Some(money) => (money.units, money.currency),
            None => (units, "POINT".into()),
        };
        format!("{} {name}", show_amount(units, POINT_DECIMALS))
    }

    /// Returns the gateway's foreign currency.
    pub fn code(&self) -> Option<&str> {
        Some(&self.funds.as_ref()?.currency)
    }

    /// Like [`VaultStatus::check`], with the limits in the gateway's currency.
    pub fn check(&self, status: &VaultStatus, units: u64) -> Result<()> {
        status.check(units).map_err(|error| match self.funds {
            Some(_) => invalid_error(format!(
                "this gateway takes {} to {} at a time",
                self.show(status.minimum),
                self.show(status.daily_limit)
            )),
            None => error,
        })
    }

    /// Returns the action that mints the POINT for a deposit of the vault's units.
    pub(crate) fn attestation(&self, to: AccountId, units: u64, reference: String) -> Act {
        match self.money(units) {
            Some(money) => Act::AttestForeign {
                to,
                money,
                reference,
            },
            None => Act::Attest {
                to,
                units,
                reference,
            },
        }
    }
}

fn saturate(units: u128) -> u64 {
    units.try_into().unwrap_or(u64::MAX)
}

/// Returns the vault's units that the ledger counts as the gateway's reserves.
pub(crate) async fn attested_units(chain: &ChainClient, vault: &Vault) -> Result<u64> {
    let at = Position(vault.member.into());
    let books = chain.latest_entry(&GATEWAYS, &at).await?;
    let currency = VaultCurrency::read(chain, vault).await?;

    Ok(match &currency.funds {
        Some(funds) => currency.units_in(funds.held),
        None => books.map_or(0, |books| books.attested),
    })
}

/// Returns the vault's units that a withdrawal pays. `payout` is its number once its POINT is burnt.
pub(crate) async fn units_to_pay(
    chain: &ChainClient,
    vault: &Vault,
    withdrawal: &Withdrawal,
    payout: Option<u64>,
) -> Result<u64> {
    let at = payout_position(vault.member, withdrawal.id);
    let record = match payout {
        Some(number) => PAYOUTS.key(&payout_position(vault.member, number)),
        None => WITHDRAWALS.key(&at),
    };
    let currency = VaultCurrency {
        vault: *vault,
        funds: chain.funds_of_member_since(vault.member, &record).await?,
    };

    let applies = |funds: &Funds| payout.is_none_or(|number| number >= funds.first_payout);
    if !currency.funds.as_ref().is_some_and(applies) {
        return Ok(withdrawal.units);
    }

    let money = chain.latest_entry(&WITHDRAWAL_AMOUNTS, &at).await?;
    let money = money.ok_or_else(|| not_found("no validator proves a withdrawal's amount"))?;
    Ok(currency.units_in(money.units))
}
