//! The issuers module: creates assets with a symbol, changes their issuers, and freezes accounts.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::MaybeDecimal;
use wmall_ledger::{
    ASSET_TERMS, AccountId, Asset, AssetId, AssetTerms, BadGenesis, Body, Context, FROZEN, Genesis, Launch,
    MAX_NAME, Reader, SYMBOLS, StateError, is_symbol,
};

use crate::assets::MAX_DECIMALS;
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, body, emit};

/// Maximum number of assets in the response to a query.
const PAGE: usize = 1000;
const NOT_FREEZABLE: Failure = Failure(600);
const HAS_SYMBOL: Failure = Failure(601);

/// An action of the issuers module. All but `Create` must be sent by the asset's issuer.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "IssuersAction")]
#[non_exhaustive]
pub enum Act {
    /// Creates an asset with the sender as its issuer.
    Create {
        /// Display name: 1 to [`MAX_NAME`] bytes, without control characters.
        name: String,
        /// Number of decimal places for display, at most [`MAX_DECIMALS`].
        decimals: u8,
        /// The symbol, the cap and the option to freeze.
        terms: AssetTerms,
    },
    /// Gives a symbol to an asset that has none. Such an asset has no cap and is not freezable.
    SetSymbol {
        /// The asset.
        asset: AssetId,
        /// Its symbol.
        symbol: String,
    },
    /// Makes another account the issuer.
    SetIssuer {
        /// The asset.
        asset: AssetId,
        /// The new issuer.
        issuer: AccountId,
    },
    /// Stops an account from spending a freezable asset, or allows it again.
    Freeze {
        /// The asset.
        asset: AssetId,
        /// The account concerned.
        account: AccountId,
        /// Whether the account is frozen from now on.
        frozen: bool,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Issuers>(self)
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "IssuersEvent")]
pub(crate) enum Event {
    /// An asset was created, or got its symbol.
    Defined {
        asset: AssetId,
        symbol: String,
    },
    IssuerChanged {
        asset: AssetId,
        issuer: AccountId,
    },
    Frozen {
        asset: AssetId,
        account: AccountId,
        frozen: bool,
    },
}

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

#[derive(Deserialize, JsonSchema)]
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

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IssuersSection")]
pub(crate) struct Section {
    /// Terms of the assets of the genesis. An asset that is not listed gets its name in capitals as its symbol, if
    /// that is a valid and free one.
    #[serde(default)]
    assets: Vec<FirstTerms>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FirstTerms {
    /// The name of the asset under `[[assets]]`.
    name: String,
    symbol: String,
    #[serde(default, with = "MaybeDecimal")]
    cap: Option<u64>,
    #[serde(default)]
    freezable: bool,
}

fn info(state: Reader<'_>, id: AssetId) -> Result<Option<AssetInfo>, StateError> {
    let terms = state.get(&ASSET_TERMS, &id)?;
    Ok(state.asset(id)?.map(|asset| AssetInfo { id, asset, terms }))
}

/// Fails unless the sender is the asset's issuer.
pub(crate) fn check_issuer(asset: AssetId, context: &Context<'_, '_>) -> Result<(), Code> {
    let issuer = context.asset(asset).ok_or(Code::UnknownAsset)?.issuer;
    if issuer == context.sender { Ok(()) } else { Err(Code::NotIssuer) }
}

pub(crate) struct Issuers;

impl Module for Issuers {
    const NUMBER: u16 = 6;
    const NAME: &'static str = "issuers";
    const SINCE: u16 = 2;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NOT_FREEZABLE.0, "the asset was not created with the option to freeze accounts"),
        (HAS_SYMBOL.0, "the asset already has a symbol, which cannot be changed"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = Section;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let event = match act {
            Act::Create { name, decimals, terms } => {
                let is_name = (1..=MAX_NAME).contains(&name.len()) && !name.contains(char::is_control);
                if !is_name || decimals > MAX_DECIMALS || terms.cap == Some(0) {
                    let reason = format!(
                        "an asset needs a name of 1 to {MAX_NAME} bytes without control characters, at most \
                         {MAX_DECIMALS} decimals, and a cap above 0 if it has one"
                    );
                    return Err(context.reject(Code::OutOfBounds, reason).into());
                }
                let asset = context.create_asset(name, decimals, context.sender).ok_or(Code::Overflow)?;
                context.set_terms(asset, &terms)?;
                Event::Defined { asset, symbol: terms.symbol }
            }
            Act::SetSymbol { asset, symbol } => {
                check_issuer(asset, context)?;
                if context.get(&ASSET_TERMS, &asset).is_some() {
                    return Err(HAS_SYMBOL);
                }
                context
                    .set_terms(asset, &AssetTerms { symbol: symbol.clone(), cap: None, freezable: false })?;
                Event::Defined { asset, symbol }
            }
            Act::SetIssuer { asset, issuer } => {
                check_issuer(asset, context)?;
                context.set_issuer(asset, issuer)?;
                Event::IssuerChanged { asset, issuer }
            }
            Act::Freeze { asset, account, frozen } => {
                check_issuer(asset, context)?;
                if !context.get(&ASSET_TERMS, &asset).is_some_and(|terms| terms.freezable) {
                    return Err(NOT_FREEZABLE);
                }
                context.set_frozen(asset, &account, frozen)?;
                Event::Frozen { asset, account, frozen }
            }
        };
        emit::<Self>(context, &event);
        Ok(())
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Create { name, terms, .. } => {
                format!("a new asset, {name:?}, with the symbol {:?}", terms.symbol)
            }
            Act::SetSymbol { asset, symbol } => format!("the symbol {symbol:?} for asset {asset}"),
            Act::SetIssuer { asset, issuer } => format!("{issuer} as the issuer of asset {asset}"),
            Act::Freeze { asset, account, frozen: true } => {
                format!("a freeze of {account} for asset {asset}")
            }
            Act::Freeze { asset, account, .. } => {
                format!("the end of the freeze of {account} for asset {asset}")
            }
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Asset(_) | Query::Symbol(_) | Query::Assets { .. } => Audience::Everyone,
            Query::Frozen { account, .. } => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Asset(id) => Response::Asset(info(state, id)?),
            Query::Symbol(symbol) => {
                Response::Asset(state.get(&SYMBOLS, &symbol)?.map_or(Ok(None), |id| info(state, id))?)
            }
            Query::Assets { from } => {
                let ids = (from..state.asset_count()?).take(PAGE).map(AssetId);
                Response::Assets(ids.filter_map(|id| info(state, id).transpose()).collect::<Result<_, _>>()?)
            }
            Query::Frozen { asset, account } => {
                Response::Frozen(state.get(&FROZEN, &(asset, account.prefix()))?.is_some())
            }
        })
    }

    fn launch(section: Section, genesis: &Genesis, launch: &mut Launch<'_>) -> Result<(), BadGenesis> {
        let assets: Vec<_> = (launch.first_asset().0..u32::MAX).map(AssetId).zip(&genesis.assets).collect();
        for FirstTerms { name, symbol, cap, freezable } in section.assets {
            launch.run(Self::NUMBER, |context| {
                let (id, _) = assets
                    .iter()
                    .find(|(id, asset)| asset.name == name && context.get(&ASSET_TERMS, id).is_none())
                    .ok_or_else(|| format!("[[assets]] has no further asset named {name:?}"))?;
                context
                    .set_terms(*id, &AssetTerms { symbol, cap, freezable })
                    .map_err(|error| format!("{name:?}: {error}"))
            })?;
        }
        assets.iter().try_for_each(|(id, asset)| {
            launch.run(Self::NUMBER, |context| {
                let symbol = asset.name.to_ascii_uppercase();
                if !is_symbol(&symbol)
                    || context.get(&SYMBOLS, &symbol).is_some()
                    || context.get(&ASSET_TERMS, id).is_some()
                {
                    return Ok(());
                }
                context
                    .set_terms(*id, &AssetTerms { symbol, cap: None, freezable: false })
                    .map_err(|error| error.to_string())
            })
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for id in (0..state.asset_count()?).map(AssetId) {
            let Some(AssetInfo { asset, terms: Some(terms), .. }) = info(state, id)? else { continue };
            if terms.cap.is_some_and(|cap| asset.supply > cap)
                || state.get(&SYMBOLS, &terms.symbol)? != Some(id)
            {
                return Ok(Some(format!("asset {id} exceeds its cap, or its symbol names another asset")));
            }
        }
        Ok(None)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::SetIssuer { issuer: account, .. } | Act::Freeze { account, .. } => vec![account],
            Act::Create { .. } | Act::SetSymbol { .. } => Vec::new(),
        }
    }

    fn needs_permit(act: &Act) -> bool {
        matches!(act, Act::Create { .. })
    }
}
