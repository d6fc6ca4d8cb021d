//! Result codes of the credentials module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotCredentialIssuer = 2000, "not_credential_issuer",
        "the account is not an issuer of credentials",
        "check the issuer's address";
    AlreadyExists = 2001, "already_exists",
        "the issuer, application or purpose exists, and cannot be replaced",
        "use the existing one, or choose another name";
    NotApplied = 2002, "not_applied",
        "the holder has not applied to this issuer",
        "the holder runs `wmall credential apply`";
    PurposeClosed = 2003, "purpose_closed",
        "the purpose does not exist, or has closed",
        "check the purpose's owner and name";
    WrongCredential = 2004, "wrong_credential",
        "the credential is for another week, issuer or attribute than the purpose requires",
        "ask the purpose's issuer for this week's credential";
    NotEnrolled = 2005, "not_enrolled",
        "the account is not this week's session of a pseudonym",
        "run `wmall credential enrol`";
    AlreadyVoted = 2006, "already_voted",
        "this pseudonym has already voted",
        "do nothing; the first vote counts";
}
