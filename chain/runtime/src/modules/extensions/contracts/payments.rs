//! Tracks payments to contracts, and refunds them. Needs protocol 5.
//!
//! An owner can return to each payer only what that payer's calls have left in the contract, and
//! the contract has not paid back or spent.

use wmall_ledger::{AcceptedPayments, TableKey};

use super::action::Funds;
use super::error::Error;
use super::state::{CONTRACTS, Contract};
use crate::modules::prelude::*;
use crate::settlement::move_deposit_cover;

/// Each account's net payments to a contract in an asset: the amount paid, less refunds and less
/// the funds that the account's own calls passed on.
pub(super) const PAYMENTS: Table<Position, (AccountId, Funds)> =
    Table::new(CONTRACTS_MODULE, "payments");

/// The sum of a contract's [`PAYMENTS`] in an asset.
pub(super) const PAYMENT_TOTALS: Table<(u32, AssetId), u128> =
    Table::new(CONTRACTS_MODULE, "payment-totals");

/// Returns a payer's share of a contract's balance. If the contract has spent some of the payments,
/// all payers bear the shortfall pro rata.
pub(super) fn refundable_amount(paid: u64, balance: u64, total: u128) -> u64 {
    let share = u128::from(paid)
        .saturating_mul(balance.into())
        .checked_div(total);
    share
        .and_then(|share| u64::try_from(share).ok())
        .map_or(paid, |share| share.min(paid))
}

/// Changes what an account has paid, and returns the earlier amount.
pub(super) fn update_net_payment(
    context: &mut Context<'_, '_>,
    contract: u32,
    payer: AccountId,
    asset: AssetId,
    change: impl FnOnce(u64) -> u64,
) -> u64 {
    if !context.is_rule_active(Rule::ContractPayments) {
        return 0;
    }

    let at = position_in_group(contract, u128::from_be_bytes((payer, asset).suffix()));
    let before = context
        .get(&PAYMENTS, &at)
        .map_or(0, |(_, funds)| funds.units);
    let units = change(before);
    if units == before {
        return before;
    }

    match units {
        0 => context.delete(&PAYMENTS, &at),
        units => context.put(&PAYMENTS, &at, &(payer, Funds { asset, units })),
    }

    let total = context
        .get(&PAYMENT_TOTALS, &(contract, asset))
        .unwrap_or(0);
    context.put(
        &PAYMENT_TOTALS,
        &(contract, asset),
        &total
            .saturating_add(units.into())
            .saturating_sub(before.into()),
    );
    before
}

fn load_contract_owned_by_sender(context: &Context<'_, '_>, id: u32) -> Outcome<Contract> {
    let contract = Contract::load(context, id)?;
    ensure(contract.owner == context.sender, Error::NotOwner).map(|()| contract)
}

pub(super) fn stop_contract(context: &mut Context<'_, '_>, id: u32) -> Outcome {
    let contract = load_contract_owned_by_sender(context, id)?;
    require(
        context,
        !contract.is_approved,
        "votes depend on an approved script; the seats must withdraw their approval first",
    )?;

    Contract {
        is_enabled: false,
        ..contract
    }
    .save(context);
    Ok(())
}

/// Lets the owner refund a payer from a disabled contract, up to the payer's share of the balance.
pub(super) fn refund_payer(
    context: &mut Context<'_, '_>,
    id: u32,
    to: AccountId,
    funds: Funds,
) -> Outcome {
    let contract = load_contract_owned_by_sender(context, id)?;
    context.check_not_frozen(&contract.owner, funds.asset)?;

    let paid = pay_from_disabled_contract(context, &contract, to, funds)?;
    ensure(
        funds.units <= paid,
        Error::AbovePayments {
            paid: describe_amount(&funds.asset, &paid),
        },
    )
}

/// Pays from a disabled contract, and returns the recipient's share of the balance before the
/// payment.
pub(super) fn pay_from_disabled_contract(
    context: &mut Context<'_, '_>,
    contract: &Contract,
    to: AccountId,
    Funds { asset, units }: Funds,
) -> Outcome<u64> {
    ensure(!contract.is_enabled, Error::StillEnabled)?;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
    context.check_account(&to)?;

    let from = context.pot(&contract.id.to_string());
    let balance = context.holding(&from, asset).balance;
    let total = context
        .get(&PAYMENT_TOTALS, &(contract.id, asset))
        .unwrap_or(0);
    transfer_if_nonzero(context, &from, &to, asset, units)?;
    move_deposit_cover(context, asset, from, Some(to), units)?;

    // If the contract has spent some of the payments, each refunded unit settles more than one paid
    // unit. Scale the refund by `total / balance`, so that the payer bears its share of the
    // shortfall.
    let settled = total
        .saturating_mul(units.into())
        .div_ceil(balance.max(1).into());
    let settled = u64::try_from(settled).unwrap_or(u64::MAX).max(units);
    let paid = update_net_payment(context, contract.id, to, asset, |paid| {
        paid.saturating_sub(settled)
    });
    Ok(refundable_amount(paid, balance, total))
}

/// Registers the accounts of one batch of existing contracts, starting at id `from`, as module
/// accounts. These accounts still accept plain transfers, because their owners' programs may rely
/// on that.
pub(super) fn register_existing_contract_accounts(
    context: &mut Context<'_, '_>,
    from: u32,
) -> Outcome {
    const CONTRACTS_PER_MIGRATION_BATCH: usize = 64;

    let page = context.scan(
        &CONTRACTS,
        from.into()..=u32::MAX.into(),
        CONTRACTS_PER_MIGRATION_BATCH,
    );
    if page.len() == CONTRACTS_PER_MIGRATION_BATCH {
        context.schedule_system(
            context.time,
            encode(&from.saturating_add(CONTRACTS_PER_MIGRATION_BATCH as u32)),
        );
    }

    for (_, contract) in page {
        context.register_module_account(
            CONTRACTS_MODULE,
            &contract.id.to_string(),
            AcceptedPayments::Open,
        )?;
    }
    Ok(())
}
