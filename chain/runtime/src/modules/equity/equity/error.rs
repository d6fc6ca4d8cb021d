//! Result codes of the equity module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoWmall = 1300, "no_wmall",
        "the council has not created WMALL yet",
        "the council runs `wmall equity create`";
    HasWmall = 1301, "has_wmall",
        "WMALL already exists",
        "`wmall equity show` shows it";
    NotListed = 1302, "not_listed",
        "the council has not declared the listing of WMALL yet",
        "the council runs `wmall equity list`";
    AlreadyListed = 1303, "already_listed",
        "WMALL is already listed",
        "`wmall equity show` shows the date of the listing";
    NoDividend = 1304, "no_dividend",
        "no dividends have accrued to this account since its last claim",
        "claim again after the next split of the income";
    CommitteeIsElected = 1305, "committee_is_elected",
        "the foundation's committee has a term, so only a vote changes its keys",
        "propose the draft of `wmall equity committee`";
    NoTerm = 1306, "no_term",
        "the foundation has no committee whose term or grace period is running",
        "elect one by proposing the draft of `wmall equity committee --term`";
    NotCommittee = 1307, "not_committee",
        "only the foundation's committee appoints its chair",
        "send the transaction from the foundation's account, with the committee's signatures";
    NotChair = 1308, "not_chair",
        "only the chair pays from the foundation by itself",
        "`wmall equity term` names the chair";
    AboveChairLimit = 1309, "above_chair_limit",
        "the payment exceeds the chair's daily limit, or is in neither POINT nor WMALL",
        "wait for the next UTC day, or have the committee sign the payment";
    BeyondTerm = 1310, "beyond_term",
        "a committee's holds and scheduled transfers must end within its term and grace period",
        "choose an earlier time; `wmall equity term` shows the end",
        { end: Part } => "the committee's holds and scheduled transfers must end before {end}";
    TermEnded = 1311, "term_ended",
        "the committee that placed this hold is no longer in office",
        "ask the foundation's present committee for the payment";
}
