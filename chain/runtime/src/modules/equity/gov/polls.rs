//! Votes that a script counts. The ledger supplies the weights and checks the quorum; the script picks the winner.

use super::error::Error;
use super::locks::BallotOwner;
use crate::contracts::{self, CODE, approved_script, run_script};
use crate::modules::prelude::*;

const MAX_POLL_OPTIONS: usize = 9;
const MAX_OPTION_CHARACTERS: usize = 64;
const MAX_BALLOT_BYTES: usize = 64;
/// The most ballots that a script will count. A poll that receives more fails as a whole, because
/// rejecting only the late ballots would favour the early voters.
const MAX_BALLOTS: usize = 1000;
/// The most different ballots that consumers can add to a poll. Their equal ballots are counted as one,
/// so any number of consumers can vote. A ballot that only names one option is always accepted.
const MAX_CONSUMER_BALLOTS: u32 = if cfg!(test) { 2 } else { 512 };
/// The work limit for checking a ballot, on top of loading the script.
const BALLOT_CHECK_WORK_LIMIT: u64 = 16 << 10;
/// The total work limit of a tally.
const TALLY_WORK_LIMIT: u64 = 1_800_000;

/// The poll of each proposal that names a script, by the proposal's id. Needs protocol 4.
pub const POLLS: Table<Position, Poll> = Table::new(GOV_MODULE, "polls");
/// The weight and the text of each ballot, by proposal and order of arrival.
const BALLOTS: Table<Position, (u64, String)> = Table::new(GOV_MODULE, "poll-ballots");
/// The index of each voter's ballot in `BALLOTS`, by proposal and voter.
const BALLOT_INDEXES: Table<(u64, AccountId), u32> = Table::new(GOV_MODULE, "poll-places");
/// The index in `BALLOTS` that consumers share, by proposal and text. Like the tables below, it needs protocol 5.
const SHARED_BALLOT_INDEXES: Table<(u64, String), u32> = Table::new(GOV_MODULE, "poll-shared");
/// The number of shared ballots, and the indexes of those that all their consumers have replaced, by proposal.
const SHARED_BALLOT_COUNTS: Table<u64, (u32, Vec<u32>)> =
    Table::new(GOV_MODULE, "poll-shared-counts");
/// The index and the weight of each consumer's part in a shared ballot, by proposal and voter.
const CONSUMER_BALLOTS: Table<(u64, AccountId), (u32, u64)> =
    Table::new(GOV_MODULE, "poll-consumers");

/// A choice among options. The proposal passes if the first option wins.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Poll {
    /// The contract that counts the ballots.
    pub script: u32,
    /// The options, which ballots number from 1.
    pub options: Vec<String>,
    /// The number of ballots so far. Consumers' equal ballots count as one.
    pub ballots: u32,
    /// The total voting weight of the ballots cast so far.
    pub turnout: u64,
    /// The number of the winning option.
    pub winner: Option<u8>,
}

fn ballot_table_key(proposal: u64, place: u32) -> Position {
    Position(u128::from(proposal) << 64 | u128::from(place))
}

pub(super) fn find_poll(context: &Context<'_, '_>, proposal: u64) -> Option<Poll> {
    context
        .is_rule_active(Rule::ScriptedPolls)
        .then(|| context.get(&POLLS, &Position(proposal.into())))?
}

pub(super) fn open_poll(
    context: &mut Context<'_, '_>,
    proposal: u64,
    script: u32,
    options: Vec<String>,
) -> Outcome {
    approved_script(context, script)?;
    let is_valid = (2..=MAX_POLL_OPTIONS).contains(&options.len())
        && std::collections::BTreeSet::from_iter(
            options
                .iter()
                .filter(|text| is_valid_name(text, MAX_OPTION_CHARACTERS, context.protocol())),
        )
        .len()
            == options.len();
    require_name(
        context,
        is_valid,
        "a poll has 2 to 9 different options, of 1 to 64 characters each",
    )?;

    context.put(
        &POLLS,
        &Position(proposal.into()),
        &Poll {
            script,
            options,
            ballots: 0,
            turnout: 0,
            winner: None,
        },
    );
    Ok(())
}

/// Lets another text use the index of a shared ballot, so that one consumer cannot use up all of them.
fn free_shared_ballot(context: &mut Context<'_, '_>, proposal: u64, place: u32, text: &str) {
    let (count, mut free) = context
        .get(&SHARED_BALLOT_COUNTS, &proposal)
        .unwrap_or_default();
    free.push(place);

    context.put(&SHARED_BALLOT_COUNTS, &proposal, &(count, free));
    context.delete(&SHARED_BALLOT_INDEXES, &(proposal, text.into()));
}

impl Poll {
    /// Casts or replaces a ballot.
    pub(super) fn cast_ballot(
        mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        owner: BallotOwner,
        ballot: String,
    ) -> Outcome {
        require(
            context,
            is_valid_text(&ballot, MAX_BALLOT_BYTES),
            "a ballot has 1 to 64 bytes, without control characters",
        )?;

        let script = approved_script(context, self.script)?;
        let size = context
            .get(&CODE, &script.code)
            .map_or(0, |code| code.len() as u64);
        let limit = add_checked(
            script.load_work,
            add_checked(size, BALLOT_CHECK_WORK_LIMIT)?,
        )?;
        run_script(
            context,
            &script,
            "ballot",
            &[self.options.len().to_string(), ballot.clone()],
            limit,
        )?;

        if owner.is_consumer {
            self.record_consumer_ballot(context, proposal, owner, ballot)?;
        } else {
            self.record_member_ballot(context, proposal, owner, ballot)?;
        }
        context.put(&POLLS, &Position(proposal.into()), &self);
        Ok(())
    }

    fn record_member_ballot(
        &mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        BallotOwner { voter, weight, .. }: BallotOwner,
        ballot: String,
    ) -> Outcome {
        let place = context
            .get(&BALLOT_INDEXES, &(proposal, voter))
            .unwrap_or(self.ballots);
        let at = ballot_table_key(proposal, place);
        let earlier = context.get(&BALLOTS, &at).map_or(0, |(weight, _)| weight);
        self.ballots = self.ballots.max(place.saturating_add(1));
        self.turnout = add_checked(self.turnout.saturating_sub(earlier), weight)?;

        context.put(&BALLOT_INDEXES, &(proposal, voter), &place);
        context.put(&BALLOTS, &at, &(weight, ballot));
        Ok(())
    }

    /// Moves a consumer's weight to the shared ballot with this text.
    fn record_consumer_ballot(
        &mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        BallotOwner { voter, weight, .. }: BallotOwner,
        ballot: String,
    ) -> Outcome {
        self.subtract_consumer_ballot(context, proposal, voter);

        let place = self.shared_ballot_index(context, proposal, &ballot)?;
        let at = ballot_table_key(proposal, place);
        let others = context.get(&BALLOTS, &at).map_or(0, |(sum, _)| sum);
        self.turnout = add_checked(self.turnout, weight)?;

        context.put(&BALLOTS, &at, &(add_checked(others, weight)?, ballot));
        context.put(&CONSUMER_BALLOTS, &(proposal, voter), &(place, weight));
        Ok(())
    }

    fn subtract_consumer_ballot(
        &mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        voter: AccountId,
    ) {
        let Some((place, weight)) = context.get(&CONSUMER_BALLOTS, &(proposal, voter)) else {
            return;
        };

        let at = ballot_table_key(proposal, place);
        let (sum, text) = context.get(&BALLOTS, &at).unwrap_or_default();
        if sum == weight {
            free_shared_ballot(context, proposal, place, &text);
        }
        context.put(&BALLOTS, &at, &(sum.saturating_sub(weight), text));
        self.turnout = self.turnout.saturating_sub(weight);
    }

    pub(super) fn remove_consumer_ballot(
        mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        voter: AccountId,
    ) {
        self.subtract_consumer_ballot(context, proposal, voter);
        context.delete(&CONSUMER_BALLOTS, &(proposal, voter));
        context.put(&POLLS, &Position(proposal.into()), &self);
    }

    fn shared_ballot_index(
        &mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        ballot: &str,
    ) -> Outcome<u32> {
        let key = (proposal, ballot.into());
        if let Some(place) = context.get(&SHARED_BALLOT_INDEXES, &key) {
            return Ok(place);
        }

        let (mut count, mut free) = context
            .get(&SHARED_BALLOT_COUNTS, &proposal)
            .unwrap_or_default();
        let place = free.pop().unwrap_or(self.ballots);
        if place == self.ballots {
            let is_one_option = (1..=self.options.len()).any(|number| number.to_string() == ballot);
            ensure(
                is_one_option || count < MAX_CONSUMER_BALLOTS,
                Error::TooManyConsumerBallots,
            )?;

            count = count.saturating_add(1);
            self.ballots = place.saturating_add(1);
        }

        context.put(&SHARED_BALLOT_COUNTS, &proposal, &(count, free));
        context.put(&SHARED_BALLOT_INDEXES, &key, &place);
        Ok(place)
    }

    /// Runs the script to pick the winner, and returns whether the first option has won. A failure
    /// changes nothing.
    pub(super) fn tally_with_script(
        mut self,
        context: &mut Context<'_, '_>,
        proposal: u64,
        quorum: u64,
    ) -> Outcome<bool> {
        let script = approved_script(context, self.script)?;
        if self.turnout < quorum {
            return Ok(false);
        }
        ensure(self.ballots as usize <= MAX_BALLOTS, Error::TooManyBallots)?;

        let range = ballot_table_key(proposal, 0).0..=ballot_table_key(proposal, u32::MAX).0;
        let ballots = context.scan(&BALLOTS, range, self.ballots as usize);
        let mut arguments = vec![self.options.len().to_string()];
        arguments.extend(
            ballots
                .iter()
                .filter(|(_, (weight, _))| *weight > 0)
                .map(|(_, (weight, ballot))| format!("{weight} {ballot}")),
        );

        let winner = run_script(context, &script, "tally", &arguments, TALLY_WORK_LIMIT)?
            .parse::<u8>()
            .ok();
        let winner = winner
            .filter(|number| usize::from(*number) <= self.options.len())
            .ok_or(contracts::Error::Trapped)?;

        self.winner = (winner > 0).then_some(winner);
        context.put(&POLLS, &Position(proposal.into()), &self);
        Ok(winner == 1)
    }
}
