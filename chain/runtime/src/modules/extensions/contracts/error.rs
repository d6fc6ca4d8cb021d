//! Result codes of the contracts module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    UnknownContract = 2400, "unknown_contract",
        "there is no such contract",
        "`wmall contract ls` lists the contracts";
    InvalidCode = 2401, "invalid_code",
        "the code is not a valid contract",
        "build it as `wmall contract new` does; docs/business/design/contracts.md lists the rules",
        { reason: String } => "the code is not a valid contract: {reason}";
    UnknownMethod = 2402, "unknown_method",
        "the contract has no such method",
        "`wmall contract show` lists its methods";
    Disabled = 2403, "contract_disabled",
        "the contract is stopped or disabled, or its owner is suspended",
        "ask the council for the reason";
    Rejected = 2404, "contract_rejected",
        "the contract rejected the call",
        "correct what the cause names, or ask the contract's owner",
        { reason: String } => "the contract rejected the call: {reason}";
    Trapped = 2405, "contract_trapped",
        "the contract trapped, exceeded its stack or memory, or sent the host an invalid request",
        "reproduce it with `wmall contract test`, or tell the contract's owner";
    OverLimit = 2406, "over_limit",
        "the contract needs more work than the call's limit",
        "raise the limit, up to 2,000,000, or check the contract for an endless loop";
    UnwantedFunds = 2407, "unwanted_funds",
        "the method does not take the attached asset",
        "call it without funds, or with the asset that it expects";
    NotScript = 2408, "not_script",
        "a voting script needs the methods `ballot` and `tally`, and must not access the ledger",
        "start from `wmall contract new --example ranked-choice`";
    NotApproved = 2409, "script_not_approved",
        "the seats have not approved this voting script",
        "propose the decision of `wmall contract approve`, or use the built-in vote";
    NotTill = 2410, "contract_not_till",
        "the contract is not a till of the merchant whose points it awards",
        "the merchant adds the contract's account with `wmall member staff set`";
    NotOwner = 2411, "not_contract_owner",
        "only the contract's owner may do this",
        "sign with the key of the owner that `wmall contract show` names";
    StillEnabled = 2412, "contract_enabled",
        "only a disabled contract's funds can be paid out without its code",
        "the owner runs `wmall contract stop`";
    AbovePayments = 2413, "above_payments",
        "an owner can return only what the recipient has paid to the contract, and not got back",
        "`wmall chain positions` lists the payments; the council decides on the rest with `wmall contract release`",
        { paid: Part } => "the recipient has only {paid} left of its payments to the contract";
}
