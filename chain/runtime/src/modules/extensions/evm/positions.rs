//! Transfers to the EVM chain that are neither minted nor refunded.

use super::Evm;
use super::TRANSFERS;
use super::state::{LOCKED_WMALL_ACCOUNT, OPEN_TRANSFERS};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::WMALL;

impl Positions for Evm {
    const ACCOUNTS: &[ModuleAccount] = &[ModuleAccount::for_recorded_payments(
        LOCKED_WMALL_ACCOUNT,
        "the EVM bridge",
    )];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;

        for (_, (id, sender)) in listing.scan_all(&OPEN_TRANSFERS)? {
            let Some((transfer, wmall)) = state.get(&TRANSFERS, &id)?.zip(state.get(&WMALL, &())?)
            else {
                continue;
            };

            let description = message!("Transfer to {to} on the EVM chain", to = &transfer.to);
            let position = OpenPosition::new(description, wmall, transfer.units)
                .mark_as_outgoing()
                .with_due_time(transfer.deadline_s.saturating_mul(1000));
            listing.add(sender, pot(EVM_MODULE, LOCKED_WMALL_ACCOUNT), position);
        }
        Ok(())
    }
}
