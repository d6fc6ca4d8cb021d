//! Actions of the recovery module, and their descriptions.

use super::state::Guardians;
use crate::modules::prelude::*;

/// An action of the recovery module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RecoveryAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Makes `key` the sender's only signing key. Also replaces the sender's encryption keys, if it
    /// has registered them: the key for reading private data, and the key to which its shop's
    /// buyers encrypt delivery addresses.
    Rotate {
        #[serde(with = "Hexadecimal")]
        key: PublicKey,
        #[serde(with = "Hexadecimal")]
        reader_key: [u8; 32],
        #[serde(with = "Hexadecimal")]
        address_key: [u8; 32],
    },
    /// Names the sender's guardians. An empty list removes them.
    SetGuardians(Guardians),
    /// Requests that `key` replace an account's keys after a delay. The sender is a guardian or,
    /// for a member, the council.
    Recover {
        account: AccountId,
        #[serde(with = "Hexadecimal")]
        key: PublicKey,
    },
    /// The owner cancels all requests to replace its key.
    Object,
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(RECOVERY_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Rotate { key, .. } => {
                say!(
                    "[Replace|Replaced] the account's key with {key}",
                    key = Part::from_public_keys(&[*key])
                )
            }
            Self::SetGuardians(guardians) if guardians.accounts.is_empty() => {
                say!("[Remove|Removed] the guardians")
            }
            Self::SetGuardians(Guardians {
                accounts,
                threshold,
                delay_s,
            }) => say!(
                "Let {threshold} of {guardians} replace the account's key after {delay_s} seconds",
                threshold,
                guardians = Part::list(accounts),
                delay_s
            ),
            Self::Recover { account, key } => say!(
                "[Ask|Asked] to replace the key of {account} with {key}",
                account,
                key = Part::from_public_keys(&[*key])
            ),
            Self::Object => say!("[Object|Objected] to the replacement of the account's key"),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetGuardians(guardians) => guardians.accounts,
            Self::Recover { account, .. } => vec![account],
            Self::Rotate { .. } | Self::Object => Vec::new(),
        }
    }

    fn outgoing(&self, _: AssetId) -> u64 {
        if matches!(self, Self::Rotate { .. }) {
            u64::MAX
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        !matches!(self, Self::SetGuardians(_))
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(self, Self::Recover { .. }).then_some(Electorate::Seats)
    }
}
