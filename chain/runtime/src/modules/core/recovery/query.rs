//! Queries of the recovery module.

use wmall_ledger::Account;
use wmall_ledger::json::HexadecimalList;

use super::state::{GUARDIANS_AND_REQUESTS, Protection};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RecoveryQuery")]
pub(crate) enum Query {
    /// An account's guardians, and the requests to replace its key.
    Protection(AccountId),
    /// The keys that sign for an account, and how many of them must. It is null for an unused account.
    Signers(AccountId),
    /// Like `protection`, but asked by `guardian`, or by the council if `guardian` is absent. The
    /// result is null if `guardian` is not one of the account's guardians.
    Guarded {
        account: AccountId,
        guardian: Option<AccountId>,
    },
}

/// The keys that sign for an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct Signers {
    /// The keys, in ascending order.
    #[serde(with = "HexadecimalList")]
    pub keys: Vec<PublicKey>,
    /// How many of them must sign.
    pub threshold: u8,
}

impl From<Account> for Signers {
    fn from(account: Account) -> Self {
        let (keys, threshold) = account.keys();
        Self {
            keys: keys.to_vec(),
            threshold,
        }
    }
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "RecoveryResponse")]
pub(crate) enum Response {
    Protection(Option<Protection>),
    Signers(Option<Signers>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Protection(account) => Audience::Account(account),
            Self::Guarded { guardian, .. } => {
                guardian.map_or(Audience::Governance, Audience::Account)
            }
            Self::Signers(_) => Audience::Everyone,
        }
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        Ok(match self {
            Self::Protection(account) => Response::Protection(Some(
                state
                    .get(&GUARDIANS_AND_REQUESTS, &account)?
                    .unwrap_or_default(),
            )),
            Self::Guarded { account, guardian } => {
                let protection = state
                    .get(&GUARDIANS_AND_REQUESTS, &account)?
                    .unwrap_or_default();
                let is_member = state.get(&crate::members::MEMBERS, &account)?.is_some();
                Response::Protection(
                    guardian
                        .map_or(is_member, |guardian| {
                            protection.guardians.accounts.contains(&guardian)
                        })
                        .then_some(protection),
                )
            }
            Self::Signers(account) => Response::Signers(state.account(&account)?.map(Into::into)),
        })
    }
}
