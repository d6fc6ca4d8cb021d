//! Open withdrawals, and the money that gateways owe to the holders of POINT.

use super::Reserve;
use super::state::{BASKET_ACCOUNT, ISSUER_ACCOUNT};
use super::{Act, GATEWAYS, WITHDRAWALS};
use crate::framework::positions::PositionCollector;
use crate::members::MEMBERS;
use crate::modules::prelude::*;
use crate::point::POINT;
use wmall_ledger::{HOLDS, held};

impl Positions for Reserve {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(BASKET_ACCOUNT, "the basket"),
        ModuleAccount::for_recorded_payments(ISSUER_ACCOUNT, "the withdrawals"),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;

        for (at, withdrawal) in listing.scan_all(&WITHDRAWALS)? {
            // The hold may be gone: at the deadline, the ledger releases the held funds just before
            // the withdrawal is removed.
            let hold = state.get(&HOLDS, &Position(withdrawal.id.into()))?;
            let Some((hold, gateway)) = hold.zip(state.get(&GATEWAYS, &group_of_position(at))?)
            else {
                continue;
            };

            let gateway = gateway.account;
            let description = message!(
                "Withdrawal {withdrawal} at {gateway}",
                withdrawal = withdrawal.id,
                gateway
            );
            let cancel = Act::Cancel {
                gateway,
                withdrawal: withdrawal.id,
            };
            let position = OpenPosition::new(description, hold.terms.asset, hold.terms.units)
                .mark_as_outgoing()
                .with_closing_action(listing.action_if_frozen(&withdrawal.holder, cancel.body()))
                .with_due_time(withdrawal.until_ms);
            listing.add(withdrawal.holder, held(), position);
        }
        Ok(())
    }

    fn debt(
        state: &impl StateSource,
        account: &AccountId,
        _: u64,
    ) -> StateReadResult<Option<OpenPosition>> {
        let Some((member, point)) = state
            .entry(&MEMBERS, account)?
            .zip(state.entry(&POINT, &())?)
        else {
            return Ok(None);
        };

        let gateway = state
            .entry(&GATEWAYS, &Position(member.id.into()))?
            .filter(|gateway| gateway.attested > 0);
        let description =
            || message!("Money behind POINT, until holders withdraw it or the council moves it");
        Ok(gateway.map(|gateway| {
            OpenPosition::new(description(), point, gateway.attested).mark_as_debt()
        }))
    }
}
