//! Actions of the private module, and their descriptions.

use crate::modules::prelude::*;

/// An action of the private module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PrivateAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Publishes the sender's reader `key`.
    Register {
        #[serde(with = "Hexadecimal")]
        key: [u8; 32],
    },
    /// Creates a `collection` that the sender owns, with its files in `bucket`.
    Create { collection: String, bucket: String },
    /// As the owner, adds or removes a member.
    SetMember {
        collection: String,
        account: AccountId,
        is_member: bool,
    },
    /// As a member, adds the record `id`. Adding it again has no effect.
    Commit {
        collection: String,
        #[serde(with = "Hexadecimal")]
        id: [u8; 32],
    },
    /// As the owner or the record's author, marks it as purged.
    Purge {
        collection: String,
        #[serde(with = "Hexadecimal")]
        id: [u8; 32],
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(PRIVATE_MODULE, self)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Register { .. } => say!("[Register|Registered] a reader key"),
            Self::Create { collection, .. } => {
                say!("[Create|Created] the collection {collection}", collection)
            }
            Self::SetMember {
                collection,
                account,
                is_member: true,
            } => {
                say!("[Add|Added] {account} to {collection}", account, collection)
            }
            Self::SetMember {
                collection,
                account,
                ..
            } => {
                say!(
                    "[Remove|Removed] {account} from {collection}",
                    account,
                    collection
                )
            }
            Self::Commit { collection, id } => {
                say!(
                    "[Add|Added] private record {id} to {collection}",
                    id,
                    collection
                )
            }
            Self::Purge { collection, id } => {
                say!(
                    "[Purge|Purged] private record {id} from {collection}",
                    id,
                    collection
                )
            }
        }
    }

    fn named(self) -> Vec<AccountId> {
        if let Self::SetMember { account, .. } = self {
            vec![account]
        } else {
            Vec::new()
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Register { .. })
    }
}
