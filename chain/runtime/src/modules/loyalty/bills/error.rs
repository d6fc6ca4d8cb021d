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
    BillUnpaid = 2302, "bill_unpaid",
        "nobody has paid a bill with this merchant, reference and amount",
        "check the bill's reference, its --total, and whether it was paid --in-points";
    AbovePayment = 2303, "above_payment",
        "the refund is empty, or exceeds what is left of the payment",
        "check the amount and the earlier refunds; if anything is left, refund it by giving `wmall order refund` --all, or `wmall points refund-bill` no amount",
        { left: Part } => "a refund is above 0, and at most the {left} left of the payment";
    BillCancelled = 2304, "bill_cancelled", "the bill was cancelled", "ask the cashier for a new code";
    TooLateToCancel = 2305, "too_late_to_cancel", "the bill is paid, so it cannot be cancelled", "refund the payment instead";
    ShopLacksFunds = 2306, "shop_lacks_funds",
        "the merchant's account has too little POINT for this refund",
        "the merchant adds POINT to its account, or the shop refunds in cash";
}
