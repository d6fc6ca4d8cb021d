//! Result codes of the gov module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NeedsProposal = 1600, "needs_proposal",
        "the council has handed its powers to the association",
        "use `wmall gov propose`";
    NoAssociation = 1601, "no_association",
        "the council has not handed its powers to the association",
        "the council runs `wmall gov hand-over`";
    NoWeight = 1602, "no_weight",
        "the member has no weight in this vote: it has locked no WMALL, or its group changed during the vote",
        "lock WMALL with `wmall gov lock`";
    StakeLocked = 1603, "stake_locked",
        "a candidate's stake stays locked until it has retired and its seat has ended",
        "keep the stake locked, or run `wmall gov retire` first";
    BadNode = 1604, "bad_node",
        "the node's statement is for another member or chain, or its key belongs to another member or has \
         equivocated",
        "create a new statement with `wmall gov ready`";
    AlreadyCandidate = 1605, "already_candidate",
        "the member has a validator; it must retire, and its seat must end first",
        "run `wmall gov retire`, and wait until the seat ends";
    NotCandidate = 1606, "not_candidate",
        "the member is not a candidate",
        "`wmall gov show` lists the candidates";
    TooManyCandidates = 1607, "too_many_candidates",
        "there are already 100 candidates",
        "wait until a candidate retires";
    NoElection = 1608, "no_election",
        "no election is open",
        "`wmall gov show` has the date of the next one";
    RollCallAnswered = 1609, "roll_call_answered",
        "the roll call has ended, or the validator has answered it",
        "do nothing; the validator answers the next roll call by itself";
    TooManyProposals = 1610, "too_many_proposals",
        "too many proposals are in their vote: 4 of this proposer, or 64 in all",
        "wait until a vote ends";
    ProposalNotOpen = 1611, "proposal_not_open",
        "there is no such proposal, or its vote has ended",
        "`wmall gov proposals` lists the proposals";
    NoSeat = 1612, "no_seat",
        "only the seats vote on a protocol matter, with the member's or the validator's key",
        "sign with the key of a member that has a seat";
    ProposalCancelled = 1613, "proposal_cancelled",
        "the seats have cancelled the proposal",
        "propose it again";
    NotCancellable = 1614, "not_cancellable",
        "the proposal has not passed, or is no longer waiting for its execution",
        "`wmall gov proposals` shows its stage";
    WrongBallot = 1615, "wrong_ballot",
        "a proposal with a script takes a ballot, and any other takes yes or no",
        "use `wmall gov ballot` with a script, and `wmall gov vote` without";
    TooManyBallots = 1616, "too_many_ballots",
        "a script counts at most 1,000 ballots",
        "propose it again with the built-in vote";
    NoCertificate = 1617, "no_certificate",
        "a consumer needs this week's certificate from the voters' issuer",
        "ask the issuer that `wmall gov classes` names";
    TooManyConsumerBallots = 1618, "too_many_consumer_ballots",
        "consumers have already cast 512 different ballots in this poll",
        "cast a ballot that another consumer has cast, such as a single option";
    RivalElected = 1619, "rival_elected",
        "another committee took office after this proposal was made",
        "propose the committee again, to replace the one in office";
    IssuerNotRestored = 1620, "issuer_not_restored",
        "a recount needs a voters' issuer that is not frozen, and has registered its key",
        "the council lifts the freeze, and the issuer registers its new key and certifies its voters again";
}
