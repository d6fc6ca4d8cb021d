//! Result codes of the shielded module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    HiddenNotEnabled = 2100, "hidden_not_enabled",
        "the asset's issuer has not allowed hidden amounts",
        "the issuer runs `wmall hidden enable`";
    UnknownNote = 2101, "unknown_note",
        "a note is already spent, or is not the sender's",
        "make the payment again, so that it uses the current notes";
    Unbalanced = 2102, "unbalanced",
        "the inputs and the outputs do not add up",
        "build the payment with the SDK or `wmall hidden`";
    NeedsAuditor = 2103, "needs_auditor",
        "the asset's auditor must sign too",
        "write a draft, which the auditor signs with `wmall hidden audit --sign`";
    PoolEmpty = 2104, "pool_empty",
        "the pool holds less than would be taken out",
        "report this to the asset's issuer";
}
