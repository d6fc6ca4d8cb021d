//! Locked WMALL, and the deposits of proposals.

use super::Gov;
use super::{Act, CANDIDATES, LOCKED, PROPOSALS, Stage};
use crate::framework::positions::PositionCollector;
use crate::modules::prelude::*;
use crate::wmall::{LOCKS_ACCOUNT, PROPOSAL_DEPOSITS_ACCOUNT, WMALL};

impl Positions for Gov {
    const ACCOUNTS: &[ModuleAccount] = &[
        ModuleAccount::for_recorded_payments(LOCKS_ACCOUNT, "the locked WMALL"),
        ModuleAccount::for_recorded_payments(
            PROPOSAL_DEPOSITS_ACCOUNT,
            "the deposits of proposals",
        ),
    ];

    fn list(listing: &mut PositionCollector<'_>) -> StateReadResult<()> {
        let state = listing.state;
        let Some(wmall) = state.get(&WMALL, &())? else {
            return Ok(());
        };
        let candidates = state.get(&CANDIDATES, &())?.unwrap_or_default();

        for member in listing.accounts() {
            let Some(lock) = state.get(&LOCKED, &member)? else {
                continue;
            };
            // A candidate cannot unlock its stake until it has retired and left the validator set.
            // Suggest retiring first, and nothing while it is already retiring.
            let step = match candidates
                .iter()
                .find(|candidate| candidate.member == member)
            {
                Some(candidate) => (!candidate.is_retiring).then_some(Act::Retire),
                None => Some(Act::Lock { units: 0 }),
            };

            let locked = OpenPosition::new(message!("Locked WMALL"), wmall, lock.locked)
                .with_closing_action(step.map(|step| step.body()));
            let unlocking = OpenPosition::new(message!("Unlocking WMALL"), wmall, lock.unlocking)
                .with_due_time(lock.unlock_ms);
            for position in [locked, unlocking] {
                listing.add(member, pot(GOV_MODULE, LOCKS_ACCOUNT), position);
            }
        }

        for (_, proposal) in listing.scan_all(&PROPOSALS)? {
            if proposal.stage == Stage::Voting {
                let description =
                    message!("Deposit of proposal {proposal}", proposal = proposal.id);
                let position = OpenPosition::new(description, wmall, proposal.deposit)
                    .with_due_time(proposal.until_ms);
                listing.add(
                    proposal.proposer,
                    pot(GOV_MODULE, PROPOSAL_DEPOSITS_ACCOUNT),
                    position,
                );
            }
        }
        Ok(())
    }
}
