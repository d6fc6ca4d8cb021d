//! Result codes of the issuers module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotFreezable = 600, "not_freezable",
        "the asset was not created with the option to freeze accounts",
        "create a new asset with `wmall asset create --freezable`";
    HasSymbol = 601, "has_symbol",
        "the asset already has a symbol, which cannot be changed",
        "use the symbol that `wmall asset show` prints";
}
