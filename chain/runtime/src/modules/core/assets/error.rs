//! Errors of the assets module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotScheduled = 100, "not_scheduled",
        "the sender has no such transfer; it is paid or cancelled, or was scheduled before protocol 4",
        "check the transaction's id, and sign with its sender's key";
    BackedAsset = 101, "backed_asset",
        "POINT is backed by money, so only the reserve burns it",
        "`wmall reserve withdraw` pays it out as money";
}
