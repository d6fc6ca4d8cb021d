//! Result codes of the settlement module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoDeposit = 1200, "no_deposit",
        "the merchant has not paid its deposit yet",
        "the merchant runs `wmall settlement deposit`";
    EmptyDeposit = 1201, "empty_deposit" as "empty_deposit",
        "the merchant's deposit does not cover this trade; sell fewer points, or try later",
        "`wmall points show` shows the merchant's rate and deposit";
    DepositOverdue = 1202, "deposit_overdue" as "deposit_overdue",
        "the merchant has not covered the shortfall of its deposit",
        "the merchant runs `wmall settlement deposit`; `wmall points show` shows the shortfall";
    BelowRequiredDeposit = 1203, "below_required_deposit",
        "the deposit would be below its requirement",
        "deposit more, or withdraw less; the requirement changes only at the end of a settlement period, also after leaving";
    NotDisputable = 1204, "not_disputable",
        "the statement is not closed, is already disputed, or its dispute window has ended",
        "`wmall settlement show` shows the statement's state";
    NotDisputed = 1205, "not_disputed",
        "the statement has no open dispute",
        "check the merchant and the number of the statement";
    OwnDispute = 1206, "own_dispute",
        "an arbiter cannot rule on its own statement",
        "ask another arbiter to rule";
}
