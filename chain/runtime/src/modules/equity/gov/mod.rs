//! The governance module: locked WMALL, the association's elections, and proposals.

mod action;
mod ballot_log;
mod candidates;
mod classes;
mod consumers;
mod due;
mod elections;
mod error;
mod execute;
mod locks;
mod parameters;
mod polls;
mod positions;
mod proposals;
mod query;
mod recount;
mod roll_call;
pub(crate) mod rotation;

use wmall_ledger::{Unsigned, council};

pub use self::action::{Act, PROPOSAL_PAGE, proposed_in};
use self::action::{Event, NAME};
pub use self::candidates::{
    CANDIDATES, Candidate, MAX_CANDIDATES, NODES, Node, NodeOwner, OFFENDERS, may_follow,
};
pub use self::classes::{CLASS_TERMS, CLASSES, ClassTerms, MemberClass};
pub use self::consumers::PERSON_ATTRIBUTE;
use self::due::Due;
pub use self::elections::{ELECTION, Election, RANKING};
use self::error::Error;
use self::execute::{change_locked_amount, hand_over_council_powers};
pub(crate) use self::locks::has_been_consumer;
pub use self::locks::{LOCKED, Lock, VOTERS, Voter};
pub use self::polls::{POLLS, Poll};
pub use self::proposals::{
    InvalidMotion, MAX_MEASURES, MAX_TEXT, MAX_TITLE, Measure, Motion, PROPOSAL_FAILURES,
    PROPOSALS, Proposal, SeatVote, Stage,
};
use self::query::Query;
pub use self::query::{Association, Contender, Franchise, VotingPower, association};
pub(crate) use self::roll_call::ROLL_CALL_ATTENDANCE;
pub use self::roll_call::{PRESENCE, Presence, ROLL_CALL, RollCall, unanswered};
pub use self::rotation::{MAX_SEATS, MIN_SEATS};
use crate::modules::prelude::*;
use crate::wmall::{HANDED_OVER, Request, has_council_handed_over};

pub(crate) struct Gov;

impl Module for Gov {
    const NUMBER: u16 = GOV_MODULE;
    const NAME: &'static str = NAME;
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const HAS_DECISIONS: bool = true;
    const ENACTS_PROPOSALS: bool = true;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[
        &HANDED_OVER,
        &CANDIDATES,
        &ELECTION,
        &PROPOSALS,
        &PROPOSAL_FAILURES,
        &POLLS,
        &CLASSES,
        &CLASS_TERMS,
    ];
    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let sender = context.sender;
        match act {
            _ if sender != council() && (act == Act::HandOver || act.electorate().is_some()) => {
                Err(Code::NotCouncil.into())
            }
            Act::HandOver => hand_over_council_powers(context),
            Act::SetGroup { member, group } => {
                locks::set_controlling_group(context, &member, group)
            }
            Act::SetVoterIssuer { issuer } => {
                if consumers::set_voter_issuer(context, issuer)? {
                    elections::drop_consumers_ballots(context);
                }
                Ok(())
            }
            Act::Recount => recount::start_recount(context),
            Act::SetClass { member, class } => classes::set_class(context, &member, class),
            Act::SetClassTerms(terms) => classes::set_class_terms(context, terms),
            Act::Lock { units } => change_locked_amount(context, units),
            Act::Answer {
                roll_call,
                connected,
            } => roll_call::record_roll_call_answer(context, roll_call, &connected),
            _ if !has_council_handed_over(context) => Err(Error::NoAssociation.into()),
            Act::Cancel { proposal } => proposals::cancel_passed_proposal(context, proposal),
            Act::Stand(node) => {
                let is_seat_key_replaced = candidates::stand_for_election(context, node)?;
                if is_seat_key_replaced {
                    elections::add_to_ranking(context, sender);
                }
                Ok(())
            }
            Act::Retire => {
                candidates::retire_candidate(context, |candidate| candidate.member == sender)
            }
            Act::Follow(node) => candidates::register_follower(context, &node),
            Act::Elect { candidates } => elections::cast_election_ballot(context, candidates),
            Act::Propose(motion) => proposals::propose(context, motion)
                .map(|proposal| emit_event(context, NAME, &Event::Proposed { proposal })),
            Act::ProposePoll {
                motion,
                script,
                options,
            } => {
                require(
                    context,
                    motion.electorate == Electorate::Weight,
                    "the seats always use the built-in vote",
                )?;

                let proposal = proposals::propose(context, motion)?;
                emit_event(context, NAME, &Event::Proposed { proposal });
                polls::open_poll(context, proposal, script, options)
            }
            Act::Cast { proposal, ballot } => {
                proposals::cast_poll_ballot(context, proposal, ballot)
            }
            Act::Vote { proposal, approves } => {
                proposals::vote_on_proposal(context, proposal, approves)
            }
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Unlock(member) => locks::pay_back_unlocked_wmall(context, &member)?,
            Due::OpenRollCall(number) => roll_call::open_roll_call(context, number),
            Due::CloseRollCall => roll_call::close_roll_call(context),
            Due::Rotate(seats) => roll_call::rotate_validator_set(context, seats),
            Due::OpenElection => elections::open_election(context),
            Due::CloseElection => elections::close_election(context),
            Due::Tally(id) => proposals::tally_proposal_votes(context, id)?,
            Due::Enact(id) => proposals::execute_proposal(context, id)?,
            Due::Recount { from } => recount::recount_page(context, from)?,
            Due::Review { proposal, due_ms } => {
                proposals::mark_failed_unless_executed(context, proposal, due_ms)?
            }
        }
        Ok(())
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        match (caller, decode_payload(request)?) {
            (EQUITY_MODULE, Request::Start) => roll_call::open_roll_call(context, 1),
            (REWARDS_MODULE, Request::ClearAttendance) => {
                context.delete(&ROLL_CALL_ATTENDANCE, &())
            }
            (DUTIES_MODULE, Request::Punish(key)) => {
                if let Some(member) = candidates::punish_equivocator(context, &key)? {
                    elections::disqualify_candidate(context, &member);
                }
            }
            _ => return Err(Fault::Forbidden.into()),
        }
        Ok(())
    }

    fn launch(
        _: NoSection,
        _: &wmall_ledger::Genesis,
        launch: &mut wmall_ledger::Launch<'_>,
    ) -> Result<(), wmall_ledger::BadGenesis> {
        // A chain that continues an earlier one inherits its seat count. Replace that with the
        // number of validators in the new genesis.
        launch.run(GOV_MODULE, |context| {
            if context.is_rule_active(Rule::ByElections) && has_council_handed_over(context) {
                context.put(
                    &elections::TERM_SEAT_COUNT,
                    &(),
                    &(context.seats().keys.len() as u8),
                );
            }
            Ok(())
        })
    }

    /// Treats every action of this module as a system transaction, which validators can send for
    /// free. No fee setting can thus keep a validator from answering roll calls, proposing and
    /// voting.
    fn is_duty(_: &Unsigned) -> bool {
        true
    }

    fn overrule_council(context: &Context<'_, '_>) -> Option<Failure> {
        has_council_handed_over(context).then(|| Error::NeedsProposal.into())
    }
}
