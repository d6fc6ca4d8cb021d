//! Lists a merchant's deposit, and its debt for outstanding points that the deposit does not back.

use super::Settlement;
use super::liability::{current_points_liability, required_deposit_if_merchant_leaves};
use super::state::DEPOSITS_ACCOUNT;
use super::{Act, DEPOSITS, deposits_account};
use crate::framework::positions::PositionCollector;
use crate::members::MEMBERS;
use crate::modules::prelude::*;
use crate::point::POINT;

impl Positions for Settlement {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        DEPOSITS_ACCOUNT,
        "the deposits",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(point) = state.get(&POINT, &())? else {
            return Ok(());
        };

        for merchant in listing.accounts() {
            let id = state
                .get(&MEMBERS, &merchant)?
                .map_or(0, |member| member.id);
            let Some(deposit) = state.get(&DEPOSITS, &Position(id.into()))? else {
                continue;
            };

            let mut position = OpenPosition::new(message!("Deposit"), point, deposit.open.closing)
                .with_due_time(deposit.open.until_ms);
            if listing.owner().is_some() {
                let units = deposit.excess_over(
                    current_points_liability(&state, &merchant, listing.now_ms)?.cover,
                );
                let withdraw = Act::Withdraw {
                    merchant,
                    units,
                    reference: String::new(),
                };
                position = position.with_closing_action((units > 0).then(|| withdraw.body()));
            }
            listing.add(merchant, deposits_account(), position);
        }
        Ok(())
    }

    fn debt(
        state: &impl StateSource,
        account: &AccountId,
        now_ms: u64,
    ) -> StateReadResult<Option<OpenPosition>> {
        let Some((member, point)) = state
            .entry(&MEMBERS, account)?
            .zip(state.entry(&POINT, &())?)
        else {
            return Ok(None);
        };

        let deposit = state.entry(&DEPOSITS, &Position(member.id.into()))?;
        let balance = deposit.map_or(0, |deposit| deposit.open.closing);
        let units =
            required_deposit_if_merchant_leaves(state, account, now_ms)?.saturating_sub(balance);

        let description = message!("Outstanding points that the deposit does not cover");
        let pay_in = Act::Deposit {
            merchant: *account,
            units,
            reference: String::new(),
        };
        Ok((units > 0).then(|| {
            OpenPosition::new(description, point, units)
                .mark_as_debt()
                .with_closing_action(pay_in.body())
        }))
    }
}
