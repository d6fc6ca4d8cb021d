//! The errors with which the ledger rejects a module's operation, such as exceeding the execution
//! limit or debiting a frozen account. They exist from protocol 2 on.

/// Why the ledger rejected a step of a module. The value is the receipt's result code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[repr(u16)]
#[non_exhaustive]
pub enum Fault {
    /// The transaction exceeded [`TRANSACTION_WORK`](crate::TRANSACTION_WORK).
    #[error("the transaction needs more work than the limit allows; split it")]
    OutOfWork = 2,
    /// The module wrote another module's table, or used an account or a power that is not its own.
    #[error("the module may not use this account, table or operation")]
    Forbidden = 3,
    /// The id cannot be an account, because its state keys would fall into the range of a module's
    /// table.
    #[error("the id is reserved, and cannot be an account")]
    ReservedAccount = 4,
    /// The paying account is frozen for this asset.
    #[error("the asset's issuer has frozen the paying account")]
    Frozen = 5,
    /// The supply would exceed the asset's cap.
    #[error("the supply would exceed the asset's cap")]
    AboveCap = 6,
    /// The transaction would add state without a fee or a permit, which a restricted chain forbids.
    #[error(
        "on this chain, a new account needs an allowance; assets and records need a fee, a permitted sponsor, or the \
         council's permission (`wmall chain council permit`)"
    )]
    NotPermitted = 7,
    /// The hold does not exist any more, or belongs to another module.
    #[error("there is no such hold; it may have been captured or voided, or have expired")]
    UnknownHold = 8,
    /// The symbol is malformed.
    #[error("a symbol has 2 to 12 capital letters and digits, and starts with a letter")]
    BadSymbol = 9,
    /// Another asset has the symbol.
    #[error("another asset has this symbol")]
    SymbolTaken = 10,
    /// The transaction's zero-knowledge proof does not verify.
    #[error("the proof is invalid, or was made for another transaction")]
    BadProof = 11,
    /// The transaction needs more than its payer's allowance on a restricted chain.
    #[error("the account's allowance on this chain is too low for this transaction")]
    NoAllowance = 12,
    /// The paying account belongs to a suspended member, or the asset is the points of such a member.
    #[error("the account or the points are frozen, because the council has suspended their member")]
    Suspended = 13,
    /// The recipient is an account of a module or a contract, which could never pay the amount out.
    #[error("this account belongs to a module or a contract, and takes no plain payments")]
    ModuleAccount = 14,
}

impl Fault {
    /// Returns the fault's machine-readable name, and a hint for the user.
    pub fn name_and_hint(self) -> (&'static str, &'static str) {
        match self {
            Self::OutOfWork => ("out_of_work", "send several smaller transactions"),
            Self::Forbidden => ("forbidden", "check that every account that pays has signed"),
            Self::ReservedAccount => ("reserved_account", "check the recipient's address"),
            Self::Frozen => ("frozen", "ask the asset's issuer to lift the freeze"),
            Self::AboveCap => (
                "above_cap",
                "issue less; `wmall asset show` shows the supply and the cap",
            ),
            Self::NotPermitted => (
                "not_permitted",
                "ask a merchant for `wmall chain allowance grant`, or the council for a permit; the staff of a suspended member has none",
            ),
            Self::UnknownHold => ("unknown_hold", "check the hold's number"),
            Self::BadSymbol => ("bad_symbol", "choose another symbol"),
            Self::SymbolTaken => ("symbol_taken", "choose another symbol"),
            Self::BadProof => (
                "bad_proof",
                "create the transaction again, and do not change it afterwards",
            ),
            Self::NoAllowance => (
                "no_allowance",
                "ask a merchant for `wmall chain allowance grant`; redeeming and cashing out still work",
            ),
            Self::Suspended => (
                "suspended",
                "ask the council to resume the member; after a new key, only undoing works until then",
            ),
            Self::ModuleAccount => (
                "module_account",
                "pay the person instead, or use the command for that purpose, such as `wmall contract call --pay`",
            ),
        }
    }

    /// Every fault of this release.
    pub const ALL: &[Self] = &[
        Self::OutOfWork,
        Self::Forbidden,
        Self::ReservedAccount,
        Self::Frozen,
        Self::AboveCap,
        Self::NotPermitted,
        Self::UnknownHold,
        Self::BadSymbol,
        Self::SymbolTaken,
        Self::BadProof,
        Self::NoAllowance,
        Self::Suspended,
        Self::ModuleAccount,
    ];
}
