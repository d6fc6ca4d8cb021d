//! Actions of the contracts module, and their descriptions.

use super::state::account_of;
use crate::modules::prelude::*;

pub(super) const MODULE_NAME: &str = "contracts";

/// An amount that a caller pays to a contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractFunds")]
pub struct Funds {
    /// The asset.
    pub asset: AssetId,
    /// The amount in its smallest unit.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// A call of a contract's method.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractCall")]
pub struct Call {
    /// The contract's id.
    pub contract: u32,
    /// The method's name.
    pub method: String,
    /// The arguments: non-empty strings of at most 16 KiB in total.
    #[serde(default)]
    pub arguments: Vec<String>,
    /// The payment attached to the call, if any. The contract cannot take anything else from the
    /// sender.
    pub funds: Option<Funds>,
}

/// An action of the contracts module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ContractsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// A member deploys a WebAssembly module, whose method `init` gets the arguments. The event
    /// `deployed` has the new contract's id.
    Deploy {
        name: String,
        #[serde(with = "Base64")]
        code: Vec<u8>,
        arguments: Vec<String>,
    },
    /// Calls a method, and pays for `limit` units of work. The reference is optional.
    Call {
        call: Call,
        limit: u64,
        reference: String,
    },
    /// The council disables or enables a contract.
    SetEnabled { contract: u32, is_enabled: bool },
    /// The validators approve a contract as a script that counts ballots, or withdraw their
    /// approval.
    SetApproved { contract: u32, is_approved: bool },
    /// The owner disables its contract. Only the council can enable it again.
    Stop { contract: u32 },
    /// The owner refunds `to` from its disabled contract, up to the net amount that `to` has paid
    /// in.
    Return {
        contract: u32,
        to: AccountId,
        funds: Funds,
    },
    /// The council pays from a disabled contract to any account.
    Release {
        contract: u32,
        to: AccountId,
        funds: Funds,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(CONTRACTS_MODULE, self)
    }
}

/// An event of the contracts module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ContractsEvent")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Event {
    /// A new contract got this id.
    Deployed { contract: u32 },
    /// A contract's own event, which its owner may see.
    Emitted {
        contract: u32,
        owner: AccountId,
        topic: String,
        text: String,
    },
    /// A contract call returned `output`, and used `work` units of its execution budget.
    Returned { output: String, work: u64 },
    /// A call has paid a contract. Its owner may see this.
    Paid {
        contract: u32,
        owner: AccountId,
        payer: AccountId,
        funds: Funds,
        reference: String,
    },
}

impl Event {
    /// Returns the module's events in a receipt.
    pub fn of(receipt: &Receipt) -> impl Iterator<Item = Self> {
        module_events_in_receipt(CONTRACTS_MODULE, receipt)
    }

    /// Returns the id of the contract that a transaction has deployed.
    pub fn deployed_in(receipt: &Receipt) -> Option<u32> {
        Self::of(receipt).find_map(|event| {
            if let Self::Deployed { contract } = event {
                Some(contract)
            } else {
                None
            }
        })
    }

    /// Reads a contract call's output and its execution cost (work) from the transaction's receipt.
    pub fn returned_in(receipt: &Receipt) -> Option<(String, u64)> {
        let Self::Returned { output, work } = Self::of(receipt).last()? else {
            return None;
        };
        Some((output, work))
    }
}

fn add_arguments_to_description(mut description: Description, arguments: &[String]) -> Description {
    description
        .notes
        .extend((!arguments.is_empty()).then(|| ("arguments", Part::list(arguments))));
    description
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Deploy {
                name,
                code,
                arguments,
            } => {
                let hash: [u8; 32] = blake3::hash(code).into();
                add_arguments_to_description(
                    say!(
                        "[Deploy|Deployed] the contract {name} with the code {hash}",
                        name,
                        hash
                    ),
                    arguments,
                )
            }
            Self::Call {
                call:
                    Call {
                        contract,
                        method,
                        arguments,
                        funds,
                    },
                reference,
                ..
            } => {
                let sentence = match funds {
                    None => say!(
                        "[Call|Called] {method} of contract {contract}",
                        method,
                        contract
                    ),
                    Some(Funds { asset, units }) => say!(
                        "[Call|Called] {method} of contract {contract}, paying {amount}",
                        method,
                        contract,
                        amount = describe_amount(asset, units)
                    ),
                };
                add_arguments_to_description(sentence, arguments).with_reference(reference)
            }
            Self::Stop { contract } => say!("[Stop|Stopped] contract {contract}", contract),
            Self::Return {
                contract,
                to,
                funds,
            }
            | Self::Release {
                contract,
                to,
                funds,
            } => say!(
                "[Pay|Paid] {amount} from contract {contract} to {to}",
                amount = describe_amount(&funds.asset, &funds.units),
                contract,
                to
            ),
            Self::SetEnabled {
                contract,
                is_enabled: true,
            } => {
                say!("[Enable|Enabled] contract {contract}", contract)
            }
            Self::SetEnabled { contract, .. } => {
                say!("[Disable|Disabled] contract {contract}", contract)
            }
            Self::SetApproved {
                contract,
                is_approved: true,
            } => {
                say!(
                    "[Approve|Approved] contract {contract} as a voting script",
                    contract
                )
            }
            Self::SetApproved { contract, .. } => {
                say!(
                    "[Withdraw|Withdrew] the approval of contract {contract}",
                    contract
                )
            }
        }
    }

    /// Restricts deployments and calls to auditors, because one call can pay several accounts that
    /// must not learn of each other.
    fn visibility(&self) -> Option<Visibility> {
        matches!(self, Self::Deploy { .. } | Self::Call { .. }).then_some(Visibility {
            audience: Audience::Auditors,
            is_batch: true,
        })
    }

    fn named(self) -> Vec<AccountId> {
        if let Self::Call { call, .. } = self {
            vec![account_of(call.contract)]
        } else {
            Vec::new()
        }
    }

    fn outgoing(&self, asset: AssetId) -> u64 {
        let Self::Call { call, .. } = self else {
            return 0;
        };
        call.funds
            .filter(|funds| funds.asset == asset)
            .map_or(0, |funds| funds.units)
    }

    fn needs_permit(&self) -> bool {
        matches!(self, Self::Deploy { .. })
    }

    fn electorate(&self) -> Option<Electorate> {
        matches!(
            self,
            Self::SetEnabled { .. } | Self::SetApproved { .. } | Self::Release { .. }
        )
        .then_some(Electorate::Seats)
    }

    fn since(&self) -> u16 {
        if matches!(
            self,
            Self::Stop { .. } | Self::Return { .. } | Self::Release { .. }
        ) {
            5
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Stop { .. } | Self::Return { .. })
    }

    fn is_protective(&self) -> bool {
        matches!(
            self,
            Self::SetEnabled {
                is_enabled: false,
                ..
            } | Self::SetApproved {
                is_approved: false,
                ..
            }
        )
    }
}
