//! Result codes of the payments module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    ReferenceUsed = 700, "reference_used" as "reference_used",
        "the sender has already used this reference for a different payment",
        "`wmall chain reference` shows its first use; choose another reference";
    NotPayee = 701, "not_payee",
        "only the hold's payee may do this",
        "sign with the payee's key, or wait until the hold expires";
}
