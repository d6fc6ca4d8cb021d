//! Who may see a piece of the ledger. Validators apply this to RPC tokens, and the explorer to its users.

use wmall_ledger::AccountId;

/// The callers that may see something. Auditors belong to every audience.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Audience {
    /// Any caller.
    Everyone,
    /// The holder of this account and, if it is a merchant, its staff.
    Account(AccountId),
    /// Members of the council, and arbiters.
    Governance,
    /// Auditors alone.
    Auditors,
}

/// The accounts and roles of a caller, which decide what it may see. The default value is a
/// visitor, who sees only public data.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Viewer {
    /// The caller's own account, followed by the merchants that have it on their staff.
    pub accounts: Vec<AccountId>,
    /// Whether the caller is on the council, or an arbiter.
    pub governs: bool,
    /// Whether the caller sees everything.
    pub is_auditor: bool,
}

impl Viewer {
    /// Whether the caller belongs to `audience`.
    pub fn may_see(&self, audience: Audience) -> bool {
        self.is_auditor
            || match audience {
                Audience::Everyone => true,
                Audience::Account(account) => self.accounts.contains(&account),
                Audience::Governance => self.governs,
                Audience::Auditors => false,
            }
    }
}

/// Who may see an action, in addition to the accounts that take part in it.
pub(crate) struct Visibility {
    pub(crate) audience: Audience,
    /// Whether the action has recipients that must not see each other.
    pub(crate) is_batch: bool,
}
