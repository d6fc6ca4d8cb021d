//! Requests from other modules to the growth module.

use super::state::LATEST_REWARD_CAMPAIGN;
use super::statements::Heading;
use crate::modules::prelude::*;

#[derive(Encode, Decode)]
pub(super) enum Request {
    Book(Vec<(AccountId, Heading, u64)>),
    Fee {
        seller: AccountId,
        customer: Option<AccountId>,
        units: u64,
    },
}

/// Adds each amount to its account's monthly statement, under the given heading.
pub(crate) fn add_to_monthly_statements(
    context: &mut Context<'_, '_>,
    all: impl IntoIterator<Item = (AccountId, Heading, u64)>,
) -> Outcome {
    let all = Vec::from_iter(all.into_iter().filter(|(.., units)| *units > 0));
    if !context.is_rule_active(Rule::Growth) || all.is_empty() {
        Ok(())
    } else {
        call_module(context, GROWTH_MODULE, &Request::Book(all))
    }
}

/// Credits growth rewards for a sale or a service that has paid a fee of `units` of POINT to the
/// network. Does nothing unless a reward campaign has been started.
pub(crate) fn reward_fee_payment(
    context: &mut Context<'_, '_>,
    seller: AccountId,
    customer: Option<AccountId>,
    units: u64,
) -> Outcome {
    if !context.is_rule_active(Rule::Growth)
        || units == 0
        || context.get(&LATEST_REWARD_CAMPAIGN, &()).is_none()
    {
        return Ok(());
    }

    call_module(
        context,
        GROWTH_MODULE,
        &Request::Fee {
            seller,
            customer,
            units,
        },
    )
}
