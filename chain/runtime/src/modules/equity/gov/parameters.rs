//! The module's parameters.

use super::rotation::{MAX_SEATS, MIN_SEATS};
use crate::modules::prelude::*;
use crate::wmall::{ONE_WMALL, WMALL_SUPPLY};

parameters! {
    [since 3]
    SEATS = "gov.seats", MAX_SEATS as u64, (MIN_SEATS as u64, MAX_SEATS as u64), "Largest number of seats";
    TERM = "gov.term_s", 180 * SECONDS_PER_DAY, (10, 732 * SECONDS_PER_DAY), "Time from the start of an election to the next, in seconds";
    BALLOT = "gov.election_s", 7 * SECONDS_PER_DAY, (10, 30 * SECONDS_PER_DAY), "Time to vote in an election, in seconds";
    INTERVAL = "gov.roll_call_s", 3600, (10, SECONDS_PER_DAY), "Time between two roll calls, in seconds";
    STAKE = "gov.stake", 100_000 * ONE_WMALL, (0, WMALL_SUPPLY / 1000), "A candidate's stake, in 0.000001 WMALL";
    PENALTY = "gov.penalty_bps", 2000, (0, BPS), "The share of the stake that equivocation costs, in basis points";
    MAX_WEIGHT = "gov.max_weight", 3000, (1, 31_623), "Largest voting weight of a member or group";
    UNLOCK = "gov.unlock_s", 28 * SECONDS_PER_DAY, (10, 366 * SECONDS_PER_DAY), "Time until unlocked WMALL returns, in seconds";
    DEPOSIT = "gov.deposit", 1000 * ONE_WMALL, (0, WMALL_SUPPLY / 1000), "A proposal's deposit, in 0.000001 WMALL";
    VOTING = "gov.voting_s", 7 * SECONDS_PER_DAY, (10, 30 * SECONDS_PER_DAY), "Time to vote on a proposal, in seconds";
    DELAY = "gov.delay_s", 2 * SECONDS_PER_DAY, (0, 30 * SECONDS_PER_DAY), "Time from the end of a vote to the execution, in seconds";
    QUORUM = "gov.quorum_bps", 2000, (0, 6667),
        "The share of all voting weight that must vote on a community proposal, in basis points";
    [since 4]
    TURNOUT = "gov.turnout_bps", 2000, (0, 6667),
        "The share of all voting weight that must vote in an election, in basis points";
    MIN_SUPPORT = "gov.min_support_bps", 200, (0, 5000),
        "The share of an election's turnout that a candidate needs, in basis points";
}
