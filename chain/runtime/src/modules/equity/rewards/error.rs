//! Result codes of the rewards module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoReward = 1400, "no_reward",
        "this account has no rewards to claim; they become claimable when their period is paid",
        "claim again after the period is paid";
    NotAttestor = 1401, "not_attestor",
        "only an attestor may report on the store",
        "sign with an attestor's key; the council appoints them with `wmall equity attestors`";
    WrongPeriod = 1402, "wrong_period",
        "a report must be on the period that ended last",
        "report again, on the period that ended last";
    BadRegistration = 1403, "bad_registration",
        "a disk's signature is invalid, dated in the future, or older than its last registration",
        "correct the node's clock, and register the disk again";
}
