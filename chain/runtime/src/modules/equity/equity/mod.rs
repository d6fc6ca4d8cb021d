//! The equity module: creates WMALL, releases its allocations, pays dividends, and keeps the treasury.

mod action;
mod commitments;
mod committee;
mod error;
mod execute;
mod income;
mod parameters;
mod positions;
mod query;
mod state;
mod vesting;

use wmall_ledger::council;

use self::action::Due;
pub use self::action::{Act, Beneficiaries, Committee};
pub(crate) use self::commitments::{COMMITTEE_START_MS, has_commitment_lapsed, record_commitment};
pub(crate) use self::committee::check_may_change_keys;
#[doc(hidden)]
pub use self::committee::ending_term;
use self::committee::set_foundation_committee;
pub(crate) use self::error::Error;
use self::execute::{
    create_wmall_asset, declare_wmall_listed, pay_from_treasury, release_vested_allocations,
    schedule_income_split,
};
pub(crate) use self::income::income_shares;
pub use self::income::{INCOME_TOTALS, Income};
pub use self::query::Overview;
use self::query::{Query, load_equity_overview};
pub use self::state::{COMMITTEE_TERM, Chair, CommitteeTerm, GRANTS, Grant};
pub use self::vesting::{Allocation, LAST_MONTH, months_after};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::point::POINT;
use crate::wmall::{DIVIDENDS_ACCOUNT, LISTED, Request, WMALL};

pub(crate) struct EquityModule;

impl Module for EquityModule {
    const NUMBER: u16 = EQUITY_MODULE;
    const NAME: &'static str = "equity";
    const SINCE: u16 = 3;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] =
        &[&WMALL, &LISTED, &GRANTS, &INCOME_TOTALS, &COMMITTEE_TERM];
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Claim => income::claim_dividends(context),
            Act::AppointChair {
                account,
                daily_point,
                daily_wmall,
            } => committee::appoint_chair(context, account, daily_point, daily_wmall),
            Act::PayAsChair { units: 0, .. } => require(context, false, ZERO_AMOUNT_MESSAGE),
            Act::PayAsChair {
                asset,
                to,
                units,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                committee::pay_as_chair(context, &to, asset, units)
            }),
            _ if context.sender != council() => Err(Code::NotCouncil.into()),
            Act::Create {
                symbol,
                beneficiaries,
                committee,
            } => create_wmall_asset(context, symbol, &beneficiaries)
                .and_then(|()| set_foundation_committee(context, committee)),
            _ if context.get(&WMALL, &()).is_none() => Err(Error::NoWmall.into()),
            Act::List => declare_wmall_listed(context),
            Act::Spend { units: 0, .. } => require(context, false, ZERO_AMOUNT_MESSAGE),
            Act::Spend { asset, to, units } => {
                if context.is_rule_active(Rule::ModuleAccounts) {
                    context.check_account(&to)?;
                }
                pay_from_treasury(context, &to, asset, units)
            }
            Act::SetCommittee(committee) => set_foundation_committee(context, committee),
            Act::ElectCommittee(committee) => committee::start_term(context, committee),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Release { month } => release_vested_allocations(context, month),
            Due::Migrate if context.get(&WMALL, &()).is_none() => Ok(()),
            Due::Migrate => execute::exclude_module_accounts_from_dividends(context),
            Due::EndTerm => committee::end_term(context),
            Due::Split => income::split_income(context).map(|()| schedule_income_split(context)),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        match (caller, decode_payload(request)?) {
            (REWARDS_MODULE | MARKET_MODULE, Request::Draw { to, asset, units }) => {
                pay_from_treasury(context, &to, asset, units)
            }
            _ => Err(Fault::Forbidden.into()),
        }
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(Overview { income, .. }) = load_equity_overview(state)? else {
            return Ok(None);
        };

        let point = state.get(&POINT, &())?;
        let funds = point.map_or(Ok(0), |point| {
            balance(state, &pot(EQUITY_MODULE, DIVIDENDS_ACCOUNT), point)
        })?;
        let is_covered = income
            .dividends
            .checked_sub(income.claimed)
            .is_some_and(|open| funds >= open.into());
        Ok((!is_covered).then(|| "the dividends exceed their share of the income".into()))
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        (from < 4).then(|| encode(&Due::Migrate))
    }
}
