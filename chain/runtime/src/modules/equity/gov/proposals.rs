//! Governance proposals. The proposer pays a deposit, and a vote follows. After a delay, the
//! actions of a passed proposal (its measures) run atomically, as if the council had sent them.

use wmall_ledger::{FAILED_ACTIONS, council};

use super::ballot_log::{Vote, log_ballot};
use super::candidates::{OFFENDERS, load_candidates, owner_of_replaced_key};
use super::due::Due;
use super::error::Error;
use super::locks::{self, BallotOwner, TOTAL_VOTING_WEIGHT};
use super::parameters::{DELAY, DEPOSIT, QUORUM, VOTING};
use super::polls;
use crate::council::Act as Decision;
use crate::equity::{self, COMMITTEE_START_MS};
use crate::framework::module::ProposalRequest;
use crate::framework::registry::decode_body_action;
use crate::members::require_sender_is_active_member;
use crate::modules::prelude::*;
use crate::wmall::{PROPOSAL_DEPOSITS_ACCOUNT, listed_wmall, treasury};

/// Maximum length of a proposal's title in characters.
pub const MAX_TITLE: usize = 128;
/// Maximum length of a proposal's explanatory text in bytes.
pub const MAX_TEXT: usize = 4096;
/// Maximum number of actions that one proposal executes.
pub const MAX_MEASURES: usize = 16;
/// Maximum total size of a proposal's measures in bytes.
const MAX_TOTAL_MEASURE_BYTES: usize = 16 << 10;
/// Maximum number of proposals that are open for voting: per proposer, and in total.
const MAX_OPEN_PER_PROPOSER_AND_TOTAL: (usize, usize) = (4, 64);

/// All proposals, by id. Ids count up from 1.
pub const PROPOSALS: Table<Position, Proposal> = Table::new(GOV_MODULE, "proposals");
/// The result code of each proposal that has passed but was not executed. Needs protocol 4.
pub const PROPOSAL_FAILURES: Table<Position, u16> = Table::new(GOV_MODULE, "failures");
pub(super) const LAST_PROPOSAL_ID: Table<(), u64> = Table::new(GOV_MODULE, "last-proposal");
/// The proposer of each proposal that is open for voting.
const PROPOSERS_OF_OPEN_PROPOSALS: Table<(), Vec<AccountId>> = Table::new(GOV_MODULE, "proposers");
/// Each voter's choice and weight in a community proposal.
const BALLOTS: Table<(u64, AccountId), (bool, u64)> = Table::new(GOV_MODULE, "ballots");

/// A council action that a proposal executes. It has the same fields as a transaction body.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Measure {
    /// The number of the action's module.
    pub module: u16,
    /// The encoded action.
    #[serde(with = "Base64")]
    pub payload: Vec<u8>,
}

impl From<Body> for Measure {
    fn from(Body { module, payload }: Body) -> Self {
        Self { module, payload }
    }
}

impl Measure {
    /// Returns the action as a transaction body.
    pub fn body(&self) -> Body {
        Body {
            module: self.module,
            payload: self.payload.clone(),
        }
    }

    fn replaces_committee(&self) -> bool {
        matches!(
            decode_module_action(EQUITY_MODULE, &self.body()),
            Some(equity::Act::SetCommittee(_) | equity::Act::ElectCommittee(_))
        )
    }

    /// Whether the action takes effect only with a new epoch.
    fn needs_new_epoch(&self) -> bool {
        use Decision::{ModuleParameters, Parameters, Upgrade};
        matches!(
            Decision::of(&self.body()),
            Some(Parameters(_) | ModuleParameters(_) | Upgrade { .. })
        )
    }
}

/// The content of a proposal: its text, who votes on it, and the actions that it would execute.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Motion {
    /// A one-line title.
    pub title: String,
    /// The rationale, which may be empty or have line breaks.
    pub text: String,
    /// Who votes on the proposal. Every action in `measures` must be one that these voters may
    /// decide.
    pub electorate: Electorate,
    /// The actions to execute. A proposal of plain text has none.
    pub measures: Vec<Measure>,
}

/// How far a proposal has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ProposalStage")]
pub enum Stage {
    /// Votes are being cast.
    Voting,
    /// The proposal missed its majority or its quorum, or was cancelled.
    Rejected,
    /// The proposal has passed, and is executed after a delay.
    Passed,
    /// All its measures have taken effect.
    Executed,
    /// A measure or the voting script failed, so no measure has taken effect.
    Failed,
}

/// One validator's vote on a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct SeatVote {
    /// The validator's key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// Whether it votes for the proposal.
    pub approves: bool,
}

/// A proposal with its votes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Proposal {
    /// Its id.
    pub id: u64,
    /// The account that proposed it.
    pub proposer: AccountId,
    /// What is proposed.
    pub motion: Motion,
    /// The units of WMALL that the proposer has deposited.
    #[serde(with = "Decimal")]
    pub deposit: u64,
    /// The proposal's current stage, from voting to execution.
    pub stage: Stage,
    /// The start of its vote, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// The end of its vote.
    pub until_ms: u64,
    /// The time of its execution, if it passes.
    pub due_ms: u64,
    /// The votes in favour: a number of validators or, in a weighted vote, a sum of voting weights.
    pub yes: u64,
    /// The votes against, counted in the same way as the votes in favour.
    pub no: u64,
    /// The number of seats that must approve or, in a weighted vote, the minimum turnout.
    pub needed: u64,
    /// Each validator's vote, if this is a proposal that the validators decide.
    pub seats: Vec<SeatVote>,
}

impl Proposal {
    fn load(context: &Context<'_, '_>, id: u64) -> Outcome<Self> {
        context
            .get(&PROPOSALS, &Position(id.into()))
            .ok_or(Error::ProposalNotOpen.into())
    }

    fn save(&self, context: &mut Context<'_, '_>) {
        context.put(&PROPOSALS, &Position(self.id.into()), self);
    }

    /// Recounts the votes of the current validators, and the two thirds needed to pass. A validator
    /// that has equivocated counts neither as a vote nor towards the total.
    fn count_validator_votes(&mut self, context: &Context<'_, '_>) {
        let mut keys = context.seats().keys;
        keys.retain(|key| context.get(&OFFENDERS, key).is_none());
        self.seats.retain(|vote| keys.contains(&vote.key));
        self.yes = self.seats.iter().filter(|vote| vote.approves).count() as u64;
        self.no = (self.seats.len() as u64).saturating_sub(self.yes);
        self.needed = (keys.len() as u64).saturating_mul(2).div_ceil(3).max(1);
    }

    /// Whether the proposal would replace a committee that its voters have not seen in office.
    fn has_lost_to_rival(&self, context: &Context<'_, '_>) -> bool {
        context.is_rule_active(Rule::TermEndsPayments)
            && self.motion.measures.iter().any(Measure::replaces_committee)
            && context
                .get(&COMMITTEE_START_MS, &())
                .is_some_and(|start_ms| start_ms > self.from_ms)
    }

    /// Subtracts a voter's ballot from the totals, if it has cast one.
    fn subtract_ballot(&mut self, context: &Context<'_, '_>, voter: AccountId) {
        if let Some((approved, weight)) = context.get(&BALLOTS, &(self.id, voter)) {
            let sum = if approved {
                &mut self.yes
            } else {
                &mut self.no
            };
            *sum = sum.saturating_sub(weight);
        }
    }

    fn schedule_execution(&self, context: &mut Context<'_, '_>) {
        for due in [
            Due::Enact(self.id),
            Due::Review {
                proposal: self.id,
                due_ms: self.due_ms,
            },
        ] {
            context.schedule_system(Time(self.due_ms), encode(&due));
        }
    }
}

fn check_motion(context: &mut Context<'_, '_>, motion: &Motion) -> Outcome {
    let is_readable = is_valid_name(&motion.title, MAX_TITLE, context.protocol())
        && motion.text.len() <= MAX_TEXT
        && !motion
            .text
            .contains(|letter: char| letter.is_control() && !"\n\t".contains(letter));
    require_name(
        context,
        is_readable,
        "a title has 1 to 128 characters and a text up to 4096 bytes, without control characters",
    )?;

    let bytes: usize = motion
        .measures
        .iter()
        .map(|measure| measure.payload.len())
        .sum();
    let is_small = motion.measures.len() <= MAX_MEASURES && bytes <= MAX_TOTAL_MEASURE_BYTES;
    require(
        context,
        is_small,
        "a proposal has at most 16 measures, of 16 KiB together",
    )?;

    motion
        .measures
        .iter()
        .try_for_each(|Measure { module, payload }| {
            call_module(
                context,
                *module,
                &ProposalRequest::Check(motion.electorate, payload.clone()),
            )
        })
}

/// Creates a proposal, opens its vote and returns its id.
///
/// A validator that uses its own key to propose something on which the validators vote pays no
/// deposit, and is exempt from the limit on all open proposals. Neither a high deposit nor a flood
/// of other proposals can thus keep the validators from deciding.
pub(super) fn propose(context: &mut Context<'_, '_>, motion: Motion) -> Outcome<u64> {
    if context.is_rule_active(Rule::ActiveElectorate)
        && context.seats().key_of(&context.sender).is_none()
    {
        require_sender_is_active_member(context)?;
    }
    check_motion(context, &motion)?;

    let proposer = context.sender;
    let mut open = context
        .get(&PROPOSERS_OF_OPEN_PROPOSALS, &())
        .unwrap_or_default();
    let is_seat =
        motion.electorate == Electorate::Seats && context.seats().key_of(&proposer).is_some();
    let deposit = if is_seat {
        0
    } else {
        require_sender_is_active_member(context).map(|_| context.parameter(&DEPOSIT))?
    };
    if open.iter().filter(|other| **other == proposer).count() >= MAX_OPEN_PER_PROPOSER_AND_TOTAL.0
        || !is_seat && open.len() >= MAX_OPEN_PER_PROPOSER_AND_TOTAL.1
    {
        return Err(Error::TooManyProposals.into());
    }

    open.push(proposer);
    context.put(&PROPOSERS_OF_OPEN_PROPOSALS, &(), &open);
    let pot = context.pot(PROPOSAL_DEPOSITS_ACCOUNT);
    transfer_if_nonzero(context, &proposer, &pot, listed_wmall(context)?, deposit)?;

    let id = add_checked(context.get(&LAST_PROPOSAL_ID, &()).unwrap_or(0), 1)?;
    let until_ms = deadline_after(context, &VOTING);
    let mut weight = context.get(&TOTAL_VOTING_WEIGHT, &()).unwrap_or(0);
    if context.is_rule_active(Rule::ActiveElectorate) && motion.electorate == Electorate::Weight {
        weight = locks::voting_weight_of_active_members(context);
    }
    let quorum = weight.saturating_mul(context.parameter(&QUORUM));

    let mut proposal = Proposal {
        id,
        proposer,
        motion,
        deposit,
        stage: Stage::Voting,
        from_ms: context.time.0,
        until_ms,
        due_ms: until_ms.saturating_add(context.parameter(&DELAY).saturating_mul(1000)),
        yes: 0,
        no: 0,
        needed: quorum.div_ceil(BPS).max(1),
        seats: Vec::new(),
    };
    match proposal.motion.electorate {
        Electorate::Seats => proposal.count_validator_votes(context),
        Electorate::Weight => locks::record_vote_opening(context, until_ms),
    }

    proposal.save(context);
    context.put(&LAST_PROPOSAL_ID, &(), &id);
    context.schedule_named(
        Priority::System,
        Time(until_ms),
        &id,
        encode(&Due::Tally(id)),
    );
    Ok(id)
}

/// Casts or replaces a yes or no vote. In a vote among validators, the sender is either the
/// validator's own account or the member that runs the validator.
pub(super) fn vote_on_proposal(context: &mut Context<'_, '_>, id: u64, approves: bool) -> Outcome {
    let mut proposal = Proposal::load(context, id)?;
    ensure(context.time.0 < proposal.until_ms, Error::ProposalNotOpen)?;

    if proposal.motion.electorate == Electorate::Seats {
        let seats = context.seats();
        let sender = context.sender;
        let candidate_key = || {
            load_candidates(context)
                .into_iter()
                .find(|known| known.member == sender)
                .map(|known| known.key)
        };

        // A member may have replaced its validator key while the old key is still in the validator
        // set. The member then votes for that seat, and the old key may not.
        let is_own = |key: &PublicKey| owner_of_replaced_key(context, key) == Some(sender);
        let key = seats
            .key_of(&sender)
            .copied()
            .filter(|key| owner_of_replaced_key(context, key).is_none());
        let key = key
            .or_else(|| seats.keys.iter().copied().find(is_own))
            .or_else(candidate_key);
        let key = key
            .filter(|key| seats.keys.contains(key) && context.get(&OFFENDERS, key).is_none())
            .ok_or(Error::NoSeat)?;

        proposal.seats.retain(|vote| vote.key != key);
        proposal.seats.push(SeatVote { key, approves });
        proposal.count_validator_votes(context);

        if context.is_rule_active(Rule::ProtectiveMeasures)
            && proposal.yes >= proposal.needed
            && proposal.motion.is_protective()
        {
            context.cancel_named(Priority::System, Time(proposal.until_ms), &id);
            proposal.until_ms = context.time.0;
            proposal.due_ms = context.time.0;
            context.schedule_system(context.time, encode(&Due::Tally(id)));
        }
    } else {
        ensure(polls::find_poll(context, id).is_none(), Error::WrongBallot)?;
        let owner = locks::ballot_owner(context, proposal.from_ms)?;
        let BallotOwner { voter, weight, .. } = owner;
        log_ballot(context, Vote::Proposal(id), proposal.until_ms, &owner);
        proposal.subtract_ballot(context, voter);

        let sum = if approves {
            &mut proposal.yes
        } else {
            &mut proposal.no
        };
        *sum = add_checked(*sum, weight)?;
        context.put(&BALLOTS, &(id, voter), &(approves, weight));
    }

    proposal.save(context);
    Ok(())
}

pub(super) fn cast_poll_ballot(context: &mut Context<'_, '_>, id: u64, ballot: String) -> Outcome {
    let proposal = Proposal::load(context, id)?;
    ensure(context.time.0 < proposal.until_ms, Error::ProposalNotOpen)?;
    let poll = polls::find_poll(context, id).ok_or(Error::WrongBallot)?;
    let owner = locks::ballot_owner(context, proposal.from_ms)?;
    log_ballot(context, Vote::Proposal(id), proposal.until_ms, &owner);
    poll.cast_ballot(context, id, owner, ballot)
}

/// Takes a consumer's ballot out of an open proposal or poll.
pub(super) fn remove_consumer_ballot(
    context: &mut Context<'_, '_>,
    id: u64,
    voter: AccountId,
) -> Outcome {
    if let Some(poll) = polls::find_poll(context, id) {
        poll.remove_consumer_ballot(context, id, voter);
        return Ok(());
    }

    let mut proposal = Proposal::load(context, id)?;
    proposal.subtract_ballot(context, voter);
    proposal.save(context);
    context.delete(&BALLOTS, &(id, voter));
    Ok(())
}

/// Ends a vote. The deposit goes to the treasury if the turnout was too low, unless the script
/// failed or the proposer is frozen. Otherwise it is refunded.
pub(super) fn tally_proposal_votes(context: &mut Context<'_, '_>, id: u64) -> Outcome {
    let mut proposal = Proposal::load(context, id)?;
    if proposal.stage != Stage::Voting {
        return Ok(());
    }

    let mut open = context
        .get(&PROPOSERS_OF_OPEN_PROPOSALS, &())
        .unwrap_or_default();
    open.swap_remove(
        open.iter()
            .position(|other| *other == proposal.proposer)
            .ok_or(Code::Malformed)?,
    );
    context.put(&PROPOSERS_OF_OPEN_PROPOSALS, &(), &open);

    let is_seat_vote = proposal.motion.electorate == Electorate::Seats;
    if is_seat_vote {
        proposal.count_validator_votes(context);
    }
    let Proposal {
        yes, no, needed, ..
    } = proposal;
    let poll = polls::find_poll(context, id);
    let turnout = poll
        .as_ref()
        .map_or(add_checked(yes, no)?, |poll| poll.turnout);
    let has_turnout = turnout
        >= if is_seat_vote {
            needed.div_ceil(2)
        } else {
            needed
        };

    let has_passed = match poll {
        Some(poll) => poll.tally_with_script(context, id, needed),
        None => Ok(if is_seat_vote {
            yes >= needed
        } else {
            has_turnout && yes > no
        }),
    };

    let pot = context.pot(PROPOSAL_DEPOSITS_ACCOUNT);
    let is_frozen =
        context.is_rule_active(Rule::Freezes) && context.is_suspended(&proposal.proposer);
    let to = if has_turnout || has_passed.is_err() || is_frozen {
        proposal.proposer
    } else {
        treasury()
    };
    transfer_if_nonzero(context, &pot, &to, listed_wmall(context)?, proposal.deposit)?;

    proposal.stage = match has_passed {
        Ok(true) => Stage::Passed,
        Ok(false) => Stage::Rejected,
        Err(failure) => {
            context.put(&PROPOSAL_FAILURES, &Position(id.into()), &failure.code);
            Stage::Failed
        }
    };
    if proposal.stage == Stage::Passed {
        proposal.schedule_execution(context);
    }
    proposal.save(context);
    Ok(())
}

/// Executes a proposal's measures, and starts a new epoch if they need one. In that case, execution
/// is postponed while another epoch change is pending.
pub(super) fn execute_proposal(context: &mut Context<'_, '_>, id: u64) -> Outcome {
    let mut proposal = Proposal::load(context, id)?;
    if proposal.stage != Stage::Passed {
        return Ok(());
    }

    let needs_epoch = proposal
        .motion
        .measures
        .iter()
        .any(Measure::needs_new_epoch);
    if proposal.has_lost_to_rival(context) {
        let code = Error::RivalElected as u16;
        context.put(&PROPOSAL_FAILURES, &Position(id.into()), &code);
        proposal.stage = Stage::Failed;
    } else if needs_epoch && context.seats().next.is_some() {
        proposal.due_ms = context.time.plus(2000).0;
        proposal.schedule_execution(context);
    } else {
        context.sender = council();
        for Measure { module, payload } in &proposal.motion.measures {
            call_module(context, *module, &ProposalRequest::Enact(payload.clone()))?;
        }

        let seats = context.seats();
        if needs_epoch && seats.next.is_none() {
            context.change_seats(seats.keys)?;
        }
        proposal.stage = Stage::Executed;
    }

    proposal.save(context);
    Ok(())
}

/// Marks a proposal as failed if its execution at `due_ms` has neither succeeded nor been postponed.
pub(super) fn mark_failed_unless_executed(
    context: &mut Context<'_, '_>,
    id: u64,
    due_ms: u64,
) -> Outcome {
    let proposal = Proposal::load(context, id)?;
    if (proposal.stage, proposal.due_ms) == (Stage::Passed, due_ms) {
        Proposal {
            stage: Stage::Failed,
            ..proposal
        }
        .save(context);

        let failures = if context.is_rule_active(Rule::FailureRecords) {
            context.get(&FAILED_ACTIONS, &())
        } else {
            None
        };
        if let Some(failed) = failures
            .iter()
            .flatten()
            .rfind(|failed| failed.body == encode_action_body(GOV_MODULE, &Due::Enact(id)))
        {
            context.put(&PROPOSAL_FAILURES, &Position(id.into()), &failed.code);
        }
    }
    Ok(())
}

/// The reason why a list of council actions cannot be combined into one proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidMotion {
    /// The action at this index is not one that can be put to a vote.
    #[error("this decision cannot be proposed")]
    NotProposable(usize),
    /// Some of the actions are decided by the validators, and others by the members' weighted vote.
    #[error("the seats decide on some of these decisions, and the voting weight on others")]
    MixedElectorates,
}

impl Motion {
    /// Builds a motion from council actions, which determine who votes on it. A motion without
    /// actions is decided by the members' weighted vote.
    ///
    /// # Errors
    ///
    /// Returns [`InvalidMotion`] unless one electorate decides on all decisions.
    pub fn new(title: &str, text: &str, decisions: Vec<Body>) -> Result<Self, InvalidMotion> {
        let mut electorate = None;
        for (index, decision) in decisions.iter().enumerate() {
            let own = crate::electorate_of(decision).ok_or(InvalidMotion::NotProposable(index))?;
            if *electorate.get_or_insert(own) != own {
                return Err(InvalidMotion::MixedElectorates);
            }
        }

        Ok(Self {
            title: title.trim().into(),
            text: text.replace("\r\n", "\n"),
            electorate: electorate.unwrap_or(Electorate::Weight),
            measures: decisions.into_iter().map(Into::into).collect(),
        })
    }

    /// Whether the motion has actions and all of them only stop something. From protocol 4 on, such
    /// a motion takes effect as soon as two thirds of the validators agree.
    pub fn is_protective(&self) -> bool {
        !self.measures.is_empty()
            && self.measures.iter().all(|measure| {
                decode_body_action(&measure.body()).is_some_and(|action| action.is_protective())
            })
    }
}

pub(super) fn cancel_passed_proposal(context: &mut Context<'_, '_>, id: u64) -> Outcome {
    let proposal = Proposal::load(context, id)
        .ok()
        .filter(|found| found.stage == Stage::Passed)
        .ok_or(Error::NotCancellable)?;

    context.put(
        &PROPOSAL_FAILURES,
        &Position(id.into()),
        &(Error::ProposalCancelled as u16),
    );
    Proposal {
        stage: Stage::Rejected,
        ..proposal
    }
    .save(context);
    Ok(())
}
