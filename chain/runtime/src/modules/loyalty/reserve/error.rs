//! Result codes of the reserve module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoPoint = 1000, "no_point",
        "the council has not created POINT yet",
        "the council runs `wmall reserve open`";
    HasPoint = 1001, "has_point",
        "POINT already exists",
        "`wmall reserve show` shows it";
    AboveGatewayLimit = 1002, "above_gateway_limit",
        "this exceeds the gateway's limit per deposit or per day (reserve.max_deposit, reserve.daily_limit)",
        "attest a smaller amount, or wait for the next UTC day";
    NotAttested = 1003, "not_attested",
        "the gateway has not attested that much money",
        "withdraw less, or choose another gateway";
    UnknownWithdrawal = 1004, "unknown_withdrawal",
        "the gateway has no such open withdrawal; it may have been decided, or have expired",
        "`wmall reserve withdrawals` lists the open withdrawals";
    NotInBasket = 1005, "not_in_basket",
        "the council has not listed these points in the basket",
        "the council lists them with `wmall reserve list`";
    AboveCeiling = 1006, "above_ceiling",
        "this would mint more POINT against these points than their ceiling allows",
        "mint less; `wmall reserve show` shows the ceiling";
    Underbacked = 1007, "underbacked",
        "these points in the basket are worth less than the POINT minted against them",
        "wait until their rate or the merchant's deposit recovers; `wmall reserve show` shows their value";
    TooFewInBasket = 1008, "too_few_in_basket",
        "the basket has too few of these points",
        "redeem fewer points; `wmall reserve show` shows the basket";
    UnknownAttestation = 1009, "unknown_attestation",
        "the gateway has no attestation with this reference since protocol 4",
        "check the reference with `wmall chain reference`";
    CannotCorrect = 1010, "cannot_correct",
        "only its recipient, the council and for a limited time its gateway can correct an attestation",
        "ask the council for `wmall reserve overrule`";
    NotInDefault = 1011, "not_in_default",
        "the merchant is neither revoked nor overdue with its deposit",
        "`wmall points show` shows the merchant's standing";
    AlreadyPaid = 1012, "already_paid",
        "the gateway has already recorded this withdrawal as paid",
        "send the money once, if that has not happened yet";
    AlreadySpent = 1013, "already_spent",
        "the recipient no longer has the POINT that this correction takes back",
        "correct to a higher amount now, and again once the recipient has more POINT";
    WrongCurrency = 1014, "wrong_currency",
        "the amount is not in the gateway's currency",
        "`wmall reserve show` shows each gateway's currency; give it with --currency";
    HasCurrency = 1015, "has_currency",
        "the gateway has named its currency, which cannot change",
        "admit another account for another currency, and move the reserves there";
    BackingGap = 1016, "backing_gap",
        "the gateway's money is worth less than the POINT that it backs",
        "the gateway adds money, and records it with `wmall reserve top-up`",
        { gap: Part } => "the gateway's money is worth {gap} less than the POINT that it backs";
    TransferNotSigned = 1017, "transfer_not_signed",
        "both gateways must sign a transfer of reserves, and the sender must pay its fee",
        "have the other gateway sign the draft of `wmall reserve transfer`";
    RatingTooLow = 1018, "rating_too_low",
        "the merchant's credit rating is below what the basket requires (reserve.min_credit_rating)",
        "`wmall mall rating` shows the rating";
    NotOwnFunds = 1019, "not_own_funds",
        "only the gateway and the council can restate the gateway's funds",
        "sign with the gateway's key, or ask the council for `wmall reserve overrule-funds`";
    UnequalTransfer = 1020, "unequal_transfer",
        "the money of a transfer differs from its POINT by more than 5%",
        "check the amounts; `wmall currency show` shows the exchange rates",
        { money: Part, value: Part } => "{money} is worth {value}, which differs from the transferred POINT by more than 5%";
}
