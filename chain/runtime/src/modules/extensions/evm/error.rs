//! Result codes of the EVM module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoBridge = 2500, "no_evm_bridge",
        "the chain has no bridge to an EVM chain, or its first committee has not confirmed it",
        "`wmall evm status` shows the state; docs/business/guides/evm.md has the steps";
    Paused = 2501, "evm_paused",
        "the bridge is paused or halted",
        "wait until `wmall evm status` shows it as open";
    NotSigner = 2502, "not_evm_signer",
        "the account is not on the bridge's committee",
        "`wmall evm status` lists the signers";
    OutsideLimits = 2503, "evm_limit",
        "the amount is below the bridge's minimum, or above the rest of its daily limit",
        "change the amount, or wait for the next UTC day",
        { minimum: Part, left: Part } => "a transfer has at least {minimum}, and {left} of the daily limit is left";
    WeakCommittee = 2504, "weak_committee",
        "a committee has 4 to 21 distinct signers, and each keeps or changes its account and EVM address together",
        "`wmall evm signer init` creates both keys of a signer";
    HasVault = 2505, "has_vault",
        "the gateway already has a vault",
        "have the council admit a new gateway account for another vault";
}
