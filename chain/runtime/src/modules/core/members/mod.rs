//! The members module: the council admits the businesses of the points protocol, and merchants delegate to staff.

mod action;
mod daily_limits;
mod error;
mod execute;
mod freezes;
mod managers;
mod parameters;
mod query;
mod settings;
mod state;

use wmall_ledger::council;

pub use self::action::Act;
use self::action::{Event, NAME};
pub use self::daily_limits::LimitsLeft;
pub(crate) use self::daily_limits::daily_limit_left;
pub(crate) use self::error::Error;
use self::execute::{Request, admit_member, dismiss_staff, grant_staff_right, set_status};
pub(crate) use self::execute::{
    authorize_merchant_or_staff, charge_daily_limit, inactive_members, is_frozen, is_suspended,
    refill_allowance, refill_sender_allowance, require_active_member, require_member,
    require_sender_is_active_member,
};
use self::query::Query;
pub use self::query::{Offices, offices};
pub use self::settings::{TILL_SETTINGS, TillSettings};
pub(crate) use self::state::{
    DATA_PROVIDERS, DEPARTURE_TIMES_MS, MEMBER_ACCOUNTS_BY_ID, UNFREEZE_TIMES_MS,
};
pub use self::state::{MAX_MEMBER_NAME, MAX_STAFF, MEMBERS, Member, Right, Role, Staff, Status};
use crate::modules::prelude::*;
pub(crate) use managers::reject_manager;

pub(crate) struct MembersModule;

impl Module for MembersModule {
    const NUMBER: u16 = MEMBERS_MODULE;
    const NAME: &'static str = NAME;
    const SINCE: u16 = 2;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&MEMBERS, &TILL_SETTINGS];

    type Act = Act;
    type Due = execute::Migration;
    type Event = Event;
    type Query = Query;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Admit { .. } | Act::SetStatus { .. } | Act::SetDataProvider { .. }
                if context.sender != council() =>
            {
                Err(Code::NotCouncil.into())
            }
            Act::Admit {
                account,
                name,
                roles,
                deposit,
            } => admit_member(
                context,
                Member {
                    account,
                    id: 0,
                    name,
                    roles,
                    status: Status::Active,
                    deposit,
                },
            ),
            Act::SetStatus { account, status } => {
                set_status(context, require_member(context, &account)?, status)
            }
            Act::Delegate {
                account,
                right,
                daily_limit,
            } => {
                let merchant = require_active_member(context, &context.sender, Role::Merchant)?;
                managers::end_management(context, &merchant, &account)?;
                grant_staff_right(context, &merchant, account, right, daily_limit)
            }
            Act::AppointManager {
                account,
                daily_amount,
                daily_points,
            } => managers::appoint_manager(context, account, daily_amount, daily_points),
            Act::SetTill {
                merchant,
                account,
                daily_limit,
            } => managers::set_till(context, &merchant, account, daily_limit),
            Act::ApproveTill {
                merchant,
                account,
                daily_points,
                daily_refunds,
            } => {
                managers::set_till(context, &merchant, account, Some(daily_points))?;
                managers::set_refund_limit(context, &merchant, account, daily_refunds)
            }
            Act::SetTillSettings { merchant, settings } => {
                managers::authorize_manager(context, &merchant)?;
                settings.save(context, &merchant)
            }
            Act::Sponsor { account, units } => execute::sponsor_allowance(context, &account, units),
            Act::SetDataProvider {
                account,
                is_admitted,
            } => {
                let at = Position(require_member(context, &account)?.id.into());
                if is_admitted {
                    context.put(&DATA_PROVIDERS, &at, &account)
                } else {
                    context.delete(&DATA_PROVIDERS, &at)
                }
                Ok(())
            }
            Act::Leave => execute::leave_consortium(context),
            Act::Dismiss { account } => {
                let merchant = require_member(context, &context.sender)?;
                managers::end_management(context, &merchant, &account)?;
                dismiss_staff(context, &merchant, account)
            }
        }
    }

    /// Handles the requests that other modules send through `charge_daily_limit`,
    /// `refill_allowance` and `refill_sender_allowance`.
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        if ![POINTS_MODULE, SETTLEMENT_MODULE, MALL_MODULE, EVM_MODULE].contains(&caller) {
            return Err(Fault::Forbidden.into());
        }

        match decode_payload(request)? {
            Request::Spend {
                merchant,
                right,
                units,
            } => {
                let merchant = require_member(context, &merchant)?;
                daily_limits::spend_daily_limit(context, &merchant, right, units)
            }
            Request::Refill(account) => {
                context.grant_allowance(&account, context.parameter(&wmall_ledger::ALLOWANCE))?;
                Ok(())
            }
            Request::RefillOwn => execute::refill_own_allowance(context),
        }
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        match from {
            ..4 => Some(encode(&execute::Migration::Members { from: 1 })),
            4 => Some(encode(&execute::Migration::Freezes { from: 1 })),
            _ => None,
        }
    }

    fn run_due(step: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        execute::migrate(context, step)
    }
}
