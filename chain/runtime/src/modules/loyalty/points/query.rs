//! Queries of the points module.

use super::state::{
    CARDS, Card, Customer, ENTRIES, MEMBER_ID_BY_WALLET, MERCHANTS, MemberId, PENDING_UNITS,
    PROGRAMS, Program, REKEYED_MEMBER_IDS, Recorded, SECRET_ROTATIONS, predecessor_chain_count,
};
use crate::modules::prelude::*;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PointsQuery")]
pub(crate) enum Query {
    /// The points of a merchant.
    Program(AccountId),
    /// The points of up to 256 merchants, starting at an asset id.
    Programs { from: u32 },
    /// A customer's debt, and the balance and link of a member number.
    Card { asset: AssetId, customer: Customer },
    /// The record of the entry that a merchant made under this reference (its idempotency key).
    Entry {
        merchant: AccountId,
        reference: String,
    },
    /// The units of an account's awards that are still pending.
    Pending { asset: AssetId, account: AccountId },
    /// The member number that is linked to a wallet, under the current secret.
    Link {
        merchant: AccountId,
        account: AccountId,
    },
    /// The height at which a merchant last replaced its member secret, or 0 if that was on a
    /// predecessor chain. Recorded from protocol 5 on.
    Rotation(AccountId),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "PointsResponse")]
pub(crate) enum Response {
    Program(Option<Program>),
    Programs(Vec<Program>),
    Card(Card),
    Entry(Option<Recorded>),
    Pending(#[serde(with = "Decimal")] u64),
    Link(Option<MemberId>),
    Rotation(Option<u64>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Program(_) | Self::Programs { .. } => Audience::Everyone,
            Self::Card {
                customer: Customer::Account(account),
                ..
            }
            | Self::Pending { account, .. }
            | Self::Rotation(account)
            | Self::Link {
                merchant: account, ..
            }
            | Self::Entry {
                merchant: account, ..
            } => Audience::Account(account),
            Self::Card { .. } => Audience::Auditors,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Program(merchant) => Response::Program(state.get(&PROGRAMS, &merchant)?),
            Self::Programs { from } => {
                let merchants = read_page(
                    state,
                    &MERCHANTS,
                    from.into()..=u32::MAX.into(),
                    MAX_ITEMS_PER_QUERY_PAGE,
                )?;
                let programs = merchants
                    .iter()
                    .filter_map(|merchant| state.get(&PROGRAMS, merchant).transpose());
                Response::Programs(programs.collect::<Result<_, _>>()?)
            }
            Self::Pending { asset, account } => Response::Pending(
                state
                    .get(&PENDING_UNITS, &Customer::Account(account).position(asset))?
                    .unwrap_or(0),
            ),
            Self::Card { asset, customer } => Response::Card(
                state
                    .get(&CARDS, &customer.position(asset))?
                    .unwrap_or_default(),
            ),
            Self::Rotation(merchant) => {
                let current = predecessor_chain_count(&state)?;
                let height = |(chain, height)| if chain == current { height } else { 0 };
                Response::Rotation(state.get(&SECRET_ROTATIONS, &merchant)?.map(height))
            }
            Self::Link { merchant, account } => {
                Response::Link(member_id_linked_to_wallet(state, &merchant, account)?)
            }
            Self::Entry {
                merchant,
                reference,
            } => Response::Entry(state.get(&ENTRIES, &(merchant, reference))?),
        })
    }
}

/// Returns the member number linked to a wallet, under the merchant's current secret.
pub(super) fn member_id_linked_to_wallet(
    state: Reader<'_>,
    merchant: &AccountId,
    account: AccountId,
) -> StateReadResult<Option<MemberId>> {
    let Some(Program { asset, .. }) = state.get(&PROGRAMS, merchant)? else {
        return Ok(None);
    };
    let Some(mut member) = state.get(&MEMBER_ID_BY_WALLET, &(asset, account))? else {
        return Ok(None);
    };

    for _ in 0..MAX_ITEMS_PER_QUERY_PAGE {
        let Some(next) = state.get(&REKEYED_MEMBER_IDS, &(asset, member))? else {
            break;
        };
        member = next;
    }

    let card = state.get(&CARDS, &Customer::Member(member).position(asset))?;
    Ok(card
        .filter(|card| card.account == Some(account))
        .map(|_| member))
}
