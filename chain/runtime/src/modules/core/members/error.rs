//! Result codes of the members module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotMember = 800, "not_member",
        "the account is not a member",
        "`wmall member ls` lists the members; where a command has --merchant, staff must give it";
    WrongRole = 801, "wrong_role",
        "the member does not have the role that this action needs",
        "ask the council to admit the member with that role (`wmall member admit`)";
    MemberNotActive = 802, "member_not_active",
        "the member has left, or the council has suspended or revoked it",
        "`wmall member ls` shows its status; the council can resume a suspended or frozen member, and readmit a revoked one";
    NoRight = 803, "no_right",
        "only the merchant, or its staff with the necessary right, may do this",
        "sign with the merchant's key; `wmall member staff ls` shows the staff's rights";
    DailyLimit = 804, "daily_limit" as "daily_limit",
        "this exceeds the staff key's daily limit; the merchant can raise it",
        "`wmall member staff ls` shows the limit and today's use";
    SponsorQuota = 805, "sponsor_quota",
        "this exceeds the sponsor's daily quota (members.sponsor_quota)",
        "grant less, or wait for the next UTC day";
    OpenDebt = 806, "open_debt",
        "the member cannot leave with what it owes",
        "`wmall chain positions` lists its debts, and how to settle them",
        { amount: Part, debt: Message } => "the member cannot leave while it owes {amount}: {debt}";
}
