//! Errors of the recovery module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotGuardian = 2200, "not_guardian",
        "only a guardian may ask for a new key, and for a suspended member only the council",
        "sign with a guardian's key, or ask the council for `wmall chain recovery decide`";
    NoKeyRequest = 2201, "no_key_request",
        "nobody has asked to replace this account's key",
        "`wmall chain recovery show` lists the requests";
}
