//! Result codes of the bills module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    BillPaid = 2300, "bill_paid",
        "another account has paid this bill",
        "ask the cashier whether the bill is yours";
    BillExpired = 2301, "bill_expired",
        "the bill has expired",
        "ask the cashier for a new code";
}
