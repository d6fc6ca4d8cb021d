//! Compares a vault's coins with the POINT that they back. Amounts are in the vault's units.

use std::ops::Range;

use wmall_chain_runtime::evm::{Vault, payee_in};
use wmall_chain_runtime::reserve::{PAYOUT_COUNTS, PAYOUTS, Withdrawal, payout_position};
use wmall_client::ChainClient;
use wmall_ledger::{Position, Table, is_reserved};

use crate::currency::{attested_units, units_to_pay};
use crate::error::{Result, invalid_error};
use crate::ledger::not_found;
use crate::node::At;
use crate::queue::MAX_UNFINISHED_ITEMS;
use crate::vault::{VaultContract, VaultStatus, payout_id};

/// Returns the ledger's reference of a deposit, which keeps it from being credited twice.
pub(crate) fn deposit_reference(vault: &Vault, number: u64) -> String {
    format!("{} deposit {number}", vault.address)
}

/// Returns the numbers of the payouts whose POINT the ledger has burnt since the vault was opened.
pub(crate) async fn payout_numbers(chain: &ChainClient, vault: &Vault) -> Result<Range<u64>> {
    let count = chain.latest_entry(&PAYOUT_COUNTS, &vault.member).await?;
    Ok(vault.first_payout..count.unwrap_or(0))
}

pub(crate) async fn proven_withdrawal(
    chain: &ChainClient,
    vault: &Vault,
    table: &Table<Position, Withdrawal>,
    number: u64,
) -> Result<Option<Withdrawal>> {
    let at = payout_position(vault.member, number);
    match chain.table_entry(table, &at).await {
        Ok(found) => Ok(found),
        // A lagging validator refuses to prove that the entry is absent, so ask the validator
        // that is furthest ahead.
        Err(_) => Ok(chain.latest_entry(table, &at).await?),
    }
}

pub(crate) async fn proven_payout(
    chain: &ChainClient,
    vault: &Vault,
    number: u64,
) -> Result<Withdrawal> {
    proven_withdrawal(chain, vault, &PAYOUTS, number)
        .await?
        .ok_or_else(|| not_found("no validator proves a queued payout"))
}

/// A vault's state in one block. Internal and unstable.
#[doc(hidden)]
pub struct VaultBooks {
    at: At,
    pub status: VaultStatus,
    /// The number of payouts so far.
    pub(crate) payouts: u64,
}

impl VaultBooks {
    pub async fn read(contract: &VaultContract<'_>, at: At) -> Result<Self> {
        Ok(Self {
            at,
            status: contract.status(at).await?,
            payouts: contract.payout_count(at).await?,
        })
    }

    /// Returns the value of the coins that nobody is owed, such as those sent straight to the vault.
    ///
    /// The order of the reads matters. An amount that the gateway processes meanwhile is counted
    /// twice instead of not at all, so the result is never too high.
    pub async fn surplus(
        &self,
        chain: &ChainClient,
        vault: &Vault,
        contract: &VaultContract<'_>,
    ) -> Result<u64> {
        if self.status.balance <= attested_units(chain, vault).await? {
            return Ok(0);
        }

        let uncredited = self.uncredited_deposits(chain, vault, contract).await?;
        let attested = attested_units(chain, vault).await?;
        let unpaid = self.unpaid_payouts(chain, vault, contract).await?;

        let claims = uncredited.saturating_add(attested).saturating_add(unpaid);
        Ok(self.status.balance.saturating_sub(claims))
    }

    /// Sums the deposits whose POINT is not minted yet. The gateway works through them in order, but
    /// can skip a deposit that fails, so this reads as many as the gateway's queue can hold.
    async fn uncredited_deposits(
        &self,
        chain: &ChainClient,
        vault: &Vault,
        contract: &VaultContract<'_>,
    ) -> Result<u64> {
        let mut sum = 0u64;
        let mut credited = 0;
        for number in (0..self.status.deposits).rev() {
            let reference = deposit_reference(vault, number);
            if chain.reference(&vault.gateway, &reference).await?.is_some() {
                credited += 1;
            } else {
                // A deposit that names no account is never credited.
                let (to, units) = contract.deposited(number, self.at).await?;
                sum = sum.saturating_add(if is_reserved(&to) { 0 } else { units });
            }

            if credited == MAX_UNFINISHED_ITEMS {
                break;
            }
        }
        Ok(sum)
    }

    /// Sums the payouts whose POINT is burnt, but whose coins are still in the vault.
    async fn unpaid_payouts(
        &self,
        chain: &ChainClient,
        vault: &Vault,
        contract: &VaultContract<'_>,
    ) -> Result<u64> {
        let numbers = payout_numbers(chain, vault).await?;
        let mut missing = numbers
            .end
            .saturating_sub(numbers.start)
            .saturating_sub(self.payouts);

        let mut sum = 0u64;
        let mut newest = numbers.rev().take(MAX_UNFINISHED_ITEMS);
        while missing > 0 {
            let number = newest.next().ok_or_else(|| {
                invalid_error("an old payout is unpaid, so the surplus is not known")
            })?;
            let payout = proven_payout(chain, vault, number).await?;
            let id = payout_id(&payout.holder, payout.units, &payout.reference);

            if payee_in(&payout.reference).is_none() {
                // The gateway's staff has paid it by other means.
                missing -= 1;
            } else if !contract.is_paid(id, self.at).await? {
                missing -= 1;
                sum = sum.saturating_add(units_to_pay(chain, vault, &payout, Some(number)).await?);
            }
        }
        Ok(sum)
    }
}
