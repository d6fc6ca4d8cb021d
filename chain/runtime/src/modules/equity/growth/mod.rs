//! The growth module: invitations, rewards in WMALL for activity that pays fees, and the statements of those who earn or
//! advertise. docs/business/design/wmall.md describes the rules.

mod action;
mod error;
mod execute;
mod positions;
mod query;
mod request;
mod state;
mod statements;

pub use self::action::Act;
use self::error::Error;
use self::execute::GROWTH_REWARDS_ACCOUNT;
pub use self::query::{Contributor, GrowthOverview, Query};
use self::request::Request;
pub(crate) use self::request::{add_to_monthly_statements, reward_fee_payment};
pub(crate) use self::state::REFERRERS;
pub use self::state::{Campaign, Fund, Pool};
use self::state::{POOL_FUNDS, TOTAL_UNCLAIMED_REWARDS};
use self::statements::AccountBooks;
pub use self::statements::{Heading, MonthlyLine, MonthlyStatement};
use crate::modules::prelude::*;
use crate::payments::run_once_per_reference;
use crate::wmall::WMALL;

pub(crate) struct Growth;

impl Module for Growth {
    const NUMBER: u16 = GROWTH_MODULE;
    const NAME: &'static str = "growth";
    const SINCE: u16 = 4;
    const HAS_DECISIONS: bool = true;
    const ERRORS: &'static [ResultCode] = Error::ALL;

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = ();
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Start(campaign) => execute::start_campaign(context, campaign),
            Act::Fund {
                pool,
                units,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                execute::fund_pool(context, pool, units)
            }),
            Act::Reclaim { pool } => execute::reclaim_pool_excess(context, pool),
            Act::Accept { referrer } => execute::accept_invitation(context, referrer),
            Act::Claim => execute::claim_rewards(context),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        match (caller, decode_payload(request)?) {
            (MALL_MODULE | MARKET_MODULE, Request::Book(all)) => {
                for (account, heading, units) in all {
                    AccountBooks::update(context, &account, |books| {
                        books.add_to_statement(heading, units)
                    });
                }
                Ok(())
            }
            (
                EXCHANGE_MODULE | RESERVE_MODULE | SETTLEMENT_MODULE | MALL_MODULE | BILLS_MODULE,
                Request::Fee {
                    seller,
                    customer,
                    units,
                },
            ) => execute::credit_rewards_for_fee(context, seller, customer, units),
            _ => Err(Fault::Forbidden.into()),
        }
    }

    fn broken_invariant(state: Reader<'_>) -> StateReadResult<Option<String>> {
        let Some(asset) = state.get(&WMALL, &())? else {
            return Ok(None);
        };

        let mut owed = state.get(&TOTAL_UNCLAIMED_REWARDS, &())?.unwrap_or(0);
        for pool in [Pool::Community, Pool::Marketing] {
            let fund = state.get(&POOL_FUNDS, &pool)?.unwrap_or_default();
            if fund.spent > fund.budget {
                return Ok(Some("the growth rewards exceed their budget".into()));
            }
            owed = owed.saturating_add(fund.balance);
        }

        let is_covered =
            balance(state, &pot(GROWTH_MODULE, GROWTH_REWARDS_ACCOUNT), asset)? >= owed.into();
        Ok((!is_covered).then(|| "the growth rewards are not covered".into()))
    }
}
