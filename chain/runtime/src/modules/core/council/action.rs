//! Actions of the council module, and their descriptions.

use wmall_ledger::json::{DecimalPairs, HexadecimalList};
use wmall_ledger::{Parameters, REMEMBERED};
use wmall_rbft::{ChainId, Checker, Epoch, Signature, Signer, Zip215};

use crate::modules::prelude::*;

/// A readiness statement: a joining validator signs that it is following the chain, and gives its address.
/// Valid in the epoch that it names and the seven after it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Ready {
    /// The joining validator's public key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// Epoch in which the statement was signed.
    #[serde(with = "Decimal")]
    pub epoch: Epoch,
    /// The validator's network address, as `HOST:PORT`.
    pub address: String,
    /// Signature by `key` over the hash of chain id, epoch and address (BLAKE3 `derive_key` with context
    /// `wmall 2026 ready v1`).
    #[serde(with = "Hexadecimal")]
    pub signature: Signature,
}

impl Ready {
    /// Creates and signs a readiness statement. `signer` must hold the private key of `key`.
    pub fn sign(
        chain: &ChainId,
        epoch: Epoch,
        address: String,
        (key, signer): (PublicKey, &dyn Signer),
    ) -> Self {
        let signature = signer.sign(&Self::signing_digest(chain, epoch, &address));
        Self {
            key,
            epoch,
            address,
            signature,
        }
    }

    fn signing_digest(chain: &ChainId, epoch: Epoch, address: &String) -> [u8; 32] {
        blake3::derive_key("wmall 2026 ready v1", &encode(&(chain.0.0, epoch, address)))
    }

    pub(super) fn is_valid(&self, chain: &ChainId, now: Epoch) -> bool {
        let is_recent = now
            .0
            .checked_sub(self.epoch.0)
            .is_some_and(|age| age <= REMEMBERED);
        is_recent
            && Zip215.check(
                &self.key,
                &Self::signing_digest(chain, self.epoch, &self.address),
                &self.signature,
            )
    }
}

/// A validator's signed announcement of the newest protocol version that its release supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Support {
    /// The validator's public key.
    #[serde(with = "Hexadecimal")]
    pub key: PublicKey,
    /// The newest supported version.
    pub newest: u16,
    /// Signature by `key` over the hash of chain id and `newest` (BLAKE3 `derive_key` with context
    /// `wmall 2026 support v1`).
    #[serde(with = "Hexadecimal")]
    pub signature: Signature,
}

impl Support {
    /// Creates and signs an announcement. `signer` must hold the private key of `key`.
    pub fn sign(chain: &ChainId, newest: u16, (key, signer): (PublicKey, &dyn Signer)) -> Self {
        Self {
            key,
            newest,
            signature: signer.sign(&Self::signing_digest(chain, newest)),
        }
    }

    fn signing_digest(chain: &ChainId, newest: u16) -> [u8; 32] {
        blake3::derive_key("wmall 2026 support v1", &encode(&(chain.0.0, newest)))
    }

    /// Whether the announcement is validly signed for `chain`, and declares support for `protocol`
    /// or a later version.
    pub fn covers(&self, chain: &ChainId, protocol: u16) -> bool {
        self.newest >= protocol
            && Zip215.check(
                &self.key,
                &Self::signing_digest(chain, self.newest),
                &self.signature,
            )
    }
}

/// An action of the council. It must be sent from the council's account (`wmall_ledger::council`).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CouncilAction")]
pub enum Act {
    /// Sets the validators of the next epoch, and starts that epoch as soon as it is safe. Only one change is
    /// allowed per epoch.
    Membership {
        /// Keys of the new set in order of validator index: 4 to [`MAX_VALIDATORS`](wmall_rbft::MAX_VALIDATORS) distinct keys.
        #[serde(with = "HexadecimalList")]
        keys: Vec<PublicKey>,
        /// A readiness statement from each key that is not yet a validator.
        joining: Vec<Ready>,
    },
    /// Sets the parameters of the next epoch, without starting one. If they are set more than once, the last
    /// ones apply.
    Parameters(Parameters),
    /// Starts the next epoch with the same validators and the next protocol version. The encoding of this action is
    /// the same in all versions, so that an outdated validator learns of the upgrade and stops.
    Upgrade {
        /// The version to activate: the current one plus 1.
        protocol: u16,
        /// An announcement from each validator.
        support: Vec<Support>,
    },
    /// Sets module parameters by name, with effect from the next epoch. The others keep their values.
    ModuleParameters(#[serde(with = "DecimalPairs")] Vec<(String, u64)>),
    /// Grants or withdraws an account's permit. On a restricted chain, a permit lets the account
    /// add entries to the state without a fee, and sponsor other accounts' use of the chain.
    Permit {
        /// The account that gains or loses the permit.
        account: AccountId,
        /// Whether it has the permission from now on.
        permitted: bool,
    },
    /// Pays collected fees to an account.
    SpendFees {
        /// The asset in which the fees were paid.
        asset: AssetId,
        /// The account that receives the units.
        to: AccountId,
        /// Number of units, at least 1.
        #[serde(with = "Decimal")]
        units: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(COUNCIL_MODULE, self)
    }

    /// Decodes a transaction body, or returns `None` if it is not a council action.
    pub fn of(body: &Body) -> Option<Self> {
        decode_module_action(COUNCIL_MODULE, body)
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Membership { keys, .. } => say!(
                "[Choose|Chose] a set of {count} validators",
                count = keys.len()
            )
            .note("validators", Part::from_public_keys(keys)),
            Self::Parameters(_) => say!("Set the chain's parameters and fees"),
            Self::Upgrade { protocol, .. } => {
                say!("[Activate|Activated] protocol {protocol}", protocol)
            }
            Self::ModuleParameters(all) => {
                let changes = all.iter().map(|(name, value)| {
                    message!(
                        "{name} to {value}",
                        name,
                        value = describe_parameter_value(name, *value)
                    )
                });
                say!("Set {changes}", changes = Part::list(changes))
            }
            Self::Permit {
                account,
                permitted: true,
            } => say!("[Grant|Granted] a permit to {account}", account)
                .note("address", Part::Id(account.address())),
            Self::Permit { account, .. } => {
                say!("[Withdraw|Withdrew] the permit of {account}", account)
            }
            Self::SpendFees { asset, to, units } => {
                say!(
                    "[Pay|Paid] {amount} of the collected fees to {to}",
                    amount = describe_amount(asset, units),
                    to
                )
            }
        }
    }

    fn since(&self) -> u16 {
        match self {
            Self::Membership { .. } | Self::Parameters(_) | Self::Upgrade { .. } => 1,
            Self::ModuleParameters(_) | Self::Permit { .. } | Self::SpendFees { .. } => 2,
        }
    }

    fn electorate(&self) -> Option<Electorate> {
        match self {
            // The validator set cannot be put in a proposal, because elections choose it.
            Self::Membership { .. } => None,
            Self::SpendFees { .. } => Some(Electorate::Weight),
            _ => Some(Electorate::Seats),
        }
    }

    fn summary(&self) -> String {
        "a decision of the council".into()
    }

    fn is_power(&self) -> bool {
        true
    }

    fn is_protective(&self) -> bool {
        matches!(
            self,
            Self::Permit {
                permitted: false,
                ..
            }
        )
    }
}

/// Returns a parameter's value with its description, which states the unit.
fn describe_parameter_value(name: &str, value: u64) -> Part {
    let known = wmall_ledger::Runtime::parameters(&crate::Modules)
        .iter()
        .find(|known| known.name == name);
    known.map_or(value.into(), |known| {
        message!(
            "{value} ({about})",
            value,
            about = Part::from_variant_name(known.about)
        )
        .into()
    })
}
