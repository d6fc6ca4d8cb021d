//! Queries of the contracts module.

use super::action::{Act, Call, Event};
use super::state::{CONTRACTS, Contract, MAX_LIMIT, SLOTS, Slot, account_of, slot_position};
use crate::framework::registry::dry_run;
use crate::modules::prelude::*;

/// The outcome of a call that was run without any effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ContractTrial")]
#[non_exhaustive]
pub struct Trial {
    /// The result code, which is 0 for success.
    pub code: u16,
    /// The cause of a failure.
    pub reason: Option<String>,
    /// The method's output.
    pub output: String,
    /// The work that a successful call used.
    pub work: u64,
    /// The suggested work limit for sending the call in a transaction. It includes a margin,
    /// because the state may change before the transaction runs.
    pub limit: u64,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "ContractsQuery")]
pub(crate) enum Query {
    /// Up to 256 contracts, starting at an id.
    Contracts { from: u32 },
    /// Up to 256 keys of a contract of `owner`, in the order of their hashes, after a key.
    Slots {
        contract: u32,
        owner: AccountId,
        after: Option<String>,
    },
    /// Simulates a contract call at the time `at_ms` with the maximum work limit, and discards its
    /// changes.
    Try {
        call: Call,
        caller: Option<AccountId>,
        at_ms: u64,
    },
    /// A contract's balance of an asset.
    Balance { contract: u32, asset: AssetId },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "ContractsResponse")]
pub(crate) enum Response {
    Contracts(Vec<Contract>),
    Slots(Vec<Slot>),
    Try(Trial),
    Balance(#[serde(with = "Decimal")] u128),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Contracts { .. } | Self::Balance { .. } | Self::Try { caller: None, .. } => {
                Audience::Everyone
            }
            Self::Slots { owner: account, .. }
            | Self::Try {
                caller: Some(account),
                ..
            } => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> StateReadResult<Response> {
        Ok(match self {
            Self::Contracts { from } => Response::Contracts(read_page(
                state,
                &CONTRACTS,
                from.into()..=u32::MAX.into(),
                MAX_ITEMS_PER_QUERY_PAGE,
            )?),
            Self::Balance { contract, asset } => {
                Response::Balance(balance(state, &account_of(contract), asset)?)
            }
            Self::Slots {
                contract,
                owner,
                after,
            } => {
                if state
                    .get(&CONTRACTS, &Position(contract.into()))?
                    .is_none_or(|found| found.owner != owner)
                {
                    return Ok(Response::Slots(Vec::new()));
                }

                let (first, last) = key_range_of_group(contract, 0).into_inner();
                let first = after.map_or(first, |key| {
                    slot_position(contract, &key).0.saturating_add(1)
                });
                Response::Slots(read_page(
                    state,
                    &SLOTS,
                    first..=last,
                    MAX_ITEMS_PER_QUERY_PAGE,
                )?)
            }
            Self::Try {
                call,
                caller,
                at_ms,
            } => {
                let caller = caller.unwrap_or(pot(CONTRACTS_MODULE, "visitor"));
                let act = Act::Call {
                    call,
                    limit: MAX_LIMIT,
                    reference: String::new(),
                };
                let (receipt, reason) = dry_run(state, caller, Time(at_ms), &act.body())?;

                let (output, work) = Event::returned_in(&receipt).unwrap_or_default();
                let code = receipt.code;
                let reason = (code != 0).then(|| reason.unwrap_or_else(|| crate::explain(code)));
                let limit = work
                    .saturating_add(work / 8)
                    .saturating_add(12_288)
                    .min(MAX_LIMIT);
                Response::Try(Trial {
                    code,
                    reason,
                    output,
                    work,
                    limit,
                })
            }
        })
    }
}
