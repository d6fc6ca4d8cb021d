//! Result codes of the growth module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotBeneficiary = 2600, "not_beneficiary",
        "only the beneficiary of the allocation may do this",
        "`wmall equity show` lists the beneficiaries";
    HasReferrer = 2601, "has_referrer",
        "this account has already accepted another invitation",
        "a referrer cannot be changed; `wmall growth account` shows it";
    OwnInvitation = 2602, "own_invitation",
        "an account cannot be invited by itself, or by an account that it has invited",
        "give the invitation to someone else";
    NothingToPay = 2603, "nothing_to_pay",
        "there is no WMALL to pay out",
        "`wmall growth account` shows your rewards, and `wmall growth show` the funds";
}
