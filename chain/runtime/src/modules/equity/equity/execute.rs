//! Executes the actions of the equity module.

use wmall_ledger::{AssetTerms, fee_pot, held};

use super::action::{Beneficiaries, Due};
use super::error::Error;
use super::parameters::PERIOD;
use super::state::{GRANTS, Grant};
use super::vesting::{Allocation, LAST_MONTH, months_after};
use crate::modules::prelude::*;
use crate::wmall::{
    LISTED, Request, TREASURY_ACCOUNT, UNRELEASED_ACCOUNT, VALIDATORS_ACCOUNT, WMALL,
    WMALL_DECIMALS, WMALL_SUPPLY, foundation, module_accounts,
};

pub(super) fn create_wmall_asset(
    context: &mut Context<'_, '_>,
    symbol: String,
    to: &Beneficiaries,
) -> Outcome {
    ensure(context.get(&WMALL, &()).is_none(), Error::HasWmall)?;

    let unreleased = context.pot(UNRELEASED_ACCOUNT);
    let asset = context
        .create_asset("WMALL".into(), WMALL_DECIMALS, unreleased)
        .ok_or(Code::Overflow)?;
    context.set_terms(
        asset,
        &AssetTerms {
            symbol,
            cap: Some(WMALL_SUPPLY),
            freezable: false,
        },
    )?;

    let ledger_accounts = [
        fee_pot(),
        held(),
        crate::assets::scheduled_transfers_account(),
    ];
    context.open_stream(
        asset,
        &[
            &module_accounts().map(|(account, _)| account)[..],
            &ledger_accounts,
        ]
        .concat(),
    )?;
    if context.is_rule_active(Rule::IdleModuleAccounts) {
        exclude_module_accounts_from_dividends(context)?;
    }

    context.issue(&unreleased, asset, WMALL_SUPPLY)?;
    transfer_if_nonzero(
        context,
        &unreleased,
        &pot(REWARDS_MODULE, VALIDATORS_ACCOUNT),
        asset,
        Allocation::Validators.total(),
    )?;

    let accounts = [
        to.financing,
        to.community,
        to.research,
        to.business,
        foundation(),
        to.marketing,
        to.team,
    ];
    accounts
        .iter()
        .try_for_each(|account| context.check_account(account))?;

    let grant = |(allocation, beneficiary)| Grant {
        allocation,
        beneficiary,
        released: 0,
    };
    context.put(
        &GRANTS,
        &(),
        &Allocation::ALL
            .into_iter()
            .zip(accounts)
            .map(grant)
            .collect(),
    );
    context.put(&WMALL, &(), &asset);
    Ok(())
}

/// Releases the vested part of each allocation, and schedules the next quarter's release.
pub(super) fn release_vested_allocations(context: &mut Context<'_, '_>, month: u32) -> Outcome {
    let (asset, listed_ms) = context
        .get(&WMALL, &())
        .zip(context.get(&LISTED, &()))
        .ok_or(Error::NoWmall)?;

    let mut grants = context.get(&GRANTS, &()).unwrap_or_default();
    let unreleased = context.pot(UNRELEASED_ACCOUNT);
    for grant in &mut grants {
        let due = grant.allocation.due(listed_ms, context.time.0);
        transfer_if_nonzero(
            context,
            &unreleased,
            &grant.beneficiary,
            asset,
            due.saturating_sub(grant.released),
        )?;
        grant.released = due;
    }
    context.put(&GRANTS, &(), &grants);

    if month < LAST_MONTH {
        let month = month.saturating_add(3);
        context.schedule_system(
            Time(months_after(listed_ms, month)),
            encode(&Due::Release { month }),
        );
    }
    Ok(())
}

pub(super) fn schedule_income_split(context: &mut Context<'_, '_>) {
    context.schedule_system(Time(deadline_after(context, &PERIOD)), encode(&Due::Split));
}

pub(super) fn declare_wmall_listed(context: &mut Context<'_, '_>) -> Outcome {
    ensure(context.get(&LISTED, &()).is_none(), Error::AlreadyListed)?;

    let now_ms = context.time.0;
    context.put(&LISTED, &(), &now_ms);
    release_vested_allocations(context, 0)?;
    schedule_income_split(context);

    [REWARDS_MODULE, GOV_MODULE]
        .into_iter()
        .try_for_each(|module| Request::Start.send(context, module))
}

pub(super) fn pay_from_treasury(
    context: &mut Context<'_, '_>,
    to: &AccountId,
    asset: AssetId,
    units: u64,
) -> Outcome {
    let treasury = context.pot(TREASURY_ACCOUNT);
    transfer_if_nonzero(context, &treasury, to, asset, units)
}

/// Stops the dividends of all accounts for which no key can sign.
pub(super) fn exclude_module_accounts_from_dividends(context: &mut Context<'_, '_>) -> Outcome {
    Ok(crate::modules::accounts::module_account_ids_and_names()
        .iter()
        .try_for_each(|(account, _)| context.set_idle(account))?)
}
