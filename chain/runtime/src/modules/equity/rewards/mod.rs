//! The rewards module: pays validators from their allocation, and merchants, communities and data nodes from budgets.

mod action;
mod error;
mod execute;
mod parameters;
mod positions;
mod query;
mod state;
mod storage;
mod validators;

use wmall_ledger::council;

pub use self::action::Act;
use self::action::Due;
use self::error::Error;
use self::execute::{
    begin_reward_period, claim_rewards, close_reward_period, count_fee_towards_rewards,
    set_merchant_community,
};
pub(crate) use self::parameters::MAX_REBATE;
use self::query::Query;
pub use self::query::{Overview, is_unattested};
pub use self::state::{BUDGET, Budget, EARNINGS, Earnings, OPEN_PERIOD, PERIODS, Period};
pub use self::storage::{
    ATTESTORS, Attestors, MAX_ATTESTORS, MAX_NODES, NODE_REWARDS, NodeFigures, NodeReward, PAYOUTS,
    Registration,
};
use crate::modules::prelude::*;
use crate::wmall::Request;

pub(crate) struct Rewards;

impl Module for Rewards {
    const NUMBER: u16 = REWARDS_MODULE;
    const NAME: &'static str = "rewards";
    const SINCE: u16 = 3;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    type Act = Act;
    type Due = Due;
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::SetBudget(_) | Act::SetAttestors(_) if context.sender != council() => {
                Err(Code::NotCouncil.into())
            }
            Act::SetBudget(budget) => {
                context.put(&BUDGET, &(), &budget);
                Ok(())
            }
            Act::SetAttestors(attestors) => storage::set_attestors(context, &attestors),
            Act::Join { community } => set_merchant_community(context, community),
            Act::Register(all) => storage::register_payout_accounts(context, &all),
            Act::Report { period, nodes } => storage::store_attestor_report(context, period, nodes),
            Act::Claim => claim_rewards(context),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Day => {
                if let Some(next_ms) = validators::pay_daily_rewards(context)? {
                    context.schedule_system(Time(next_ms), encode(&Due::Day));
                }
            }
            Due::Close => close_reward_period(context)?,
            Due::PayStorage { period } => {
                let at = Position(period.into());
                let budget = context.get(&BUDGET, &()).unwrap_or_default();
                let mut period = context
                    .get(&PERIODS, &at)
                    .ok_or(crate::equity::Error::NotListed)?;
                storage::pay_storage_rewards(context, &mut period, budget.storage)?;
                context.put(&PERIODS, &at, &period);
            }
        }
        Ok(())
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        match (caller, decode_payload(request)?) {
            (EQUITY_MODULE, Request::Start) => {
                begin_reward_period(context, 1);
                context.schedule_system(context.time.plus(DAY_MS), encode(&Due::Day));
                Ok(())
            }
            (
                EXCHANGE_MODULE | RESERVE_MODULE | SETTLEMENT_MODULE | MALL_MODULE | BILLS_MODULE,
                Request::CountFees { merchant, units },
            ) => count_fee_towards_rewards(context, &merchant, units),
            _ => Err(Fault::Forbidden.into()),
        }
    }
}
