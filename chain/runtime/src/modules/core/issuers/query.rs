//! Queries of the issuers module.

use wmall_ledger::{ASSET_TERMS, Asset, AssetTerms, FROZEN, SYMBOLS};

use crate::modules::prelude::*;

/// Maximum number of assets in the response to a query.
const MAX_ASSETS_PER_PAGE: usize = 1000;

/// An asset with its id and its terms.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct AssetInfo {
    /// Id of the asset.
    pub id: AssetId,
    /// Its name, decimals, issuer and supply.
    #[serde(flatten)]
    pub asset: Asset,
    /// Its symbol, cap and option to freeze. An asset of protocol 1 has none until its issuer sets a symbol.
    #[serde(flatten)]
    pub terms: Option<AssetTerms>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "IssuersQuery")]
pub(crate) enum Query {
    /// The asset with this id.
    Asset(AssetId),
    /// The asset with this symbol.
    Symbol(String),
    /// Up to 1,000 assets, starting at an id.
    Assets { from: u32 },
    /// Whether an account is frozen.
    Frozen { asset: AssetId, account: AccountId },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "IssuersResponse")]
pub(crate) enum Response {
    Asset(Option<AssetInfo>),
    Assets(Vec<AssetInfo>),
    Frozen(bool),
}

pub(super) fn asset_info(state: Reader<'_>, id: AssetId) -> Result<Option<AssetInfo>, StateError> {
    let terms = state.get(&ASSET_TERMS, &id)?;
    Ok(state.asset(id)?.map(|asset| AssetInfo { id, asset, terms }))
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Asset(_) | Self::Symbol(_) | Self::Assets { .. } => Audience::Everyone,
            Self::Frozen { account, .. } => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Asset(id) => Response::Asset(asset_info(state, id)?),
            Self::Symbol(symbol) => Response::Asset(
                state
                    .get(&SYMBOLS, &symbol)?
                    .map_or(Ok(None), |id| asset_info(state, id))?,
            ),
            Self::Assets { from } => {
                let ids = (from..state.asset_count()?)
                    .take(MAX_ASSETS_PER_PAGE)
                    .map(AssetId);
                Response::Assets(
                    ids.filter_map(|id| asset_info(state, id).transpose())
                        .collect::<Result<_, _>>()?,
                )
            }
            Self::Frozen { asset, account } => {
                Response::Frozen(state.get(&FROZEN, &(asset, account.prefix()))?.is_some())
            }
        })
    }
}
