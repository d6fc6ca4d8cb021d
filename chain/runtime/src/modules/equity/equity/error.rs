//! Result codes of the equity module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoWmall = 1300, "no_wmall",
        "the council has not created WMALL yet",
        "the council runs `wmall equity create`";
    HasWmall = 1301, "has_wmall",
        "WMALL already exists",
        "`wmall equity show` shows it";
    NotListed = 1302, "not_listed",
        "the council has not declared the listing of WMALL yet",
        "the council runs `wmall equity list`";
    AlreadyListed = 1303, "already_listed",
        "WMALL is already listed",
        "`wmall equity show` shows the date of the listing";
    NoDividend = 1304, "no_dividend",
        "no dividends have accrued to this account since its last claim",
        "claim again after the next split of the income";
}
