//! The issuers module: creates assets with a symbol, changes their issuers, and freezes accounts.

mod action;
mod error;
mod execute;
mod query;

use wmall_ledger::{
    ASSET_TERMS, AssetTerms, BadGenesis, Genesis, Launch, MAX_NAME, SYMBOLS, is_symbol,
};

pub use self::action::Act;
use self::action::{Event, NAME};
use self::error::Error;
pub(crate) use self::execute::check_issuer;
pub use self::query::AssetInfo;
use self::query::{Query, asset_info};
use crate::assets::MAX_DECIMALS;
use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "IssuersSection")]
pub(crate) struct IssuersGenesisSection {
    /// Terms of the genesis assets. An asset that is not listed gets its name in capitals as its
    /// symbol, if that symbol is valid and unused.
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

pub(crate) struct IssuersModule;

impl Module for IssuersModule {
    const NUMBER: u16 = ISSUERS_MODULE;
    const NAME: &'static str = NAME;
    const SINCE: u16 = 2;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&ASSET_TERMS, &SYMBOLS];

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = Event;
    type Query = Query;
    type Positions = NoPositions;
    type Section = IssuersGenesisSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let event = match act {
            Act::Create {
                name,
                decimals,
                terms,
            } => {
                let is_valid = is_valid_name(&name, MAX_NAME, context.protocol())
                    && decimals <= MAX_DECIMALS
                    && terms.cap != Some(0);
                let rule = format!(
                    "an asset needs a name of 1 to {MAX_NAME} characters on one line, at most \
                     {MAX_DECIMALS} decimals, and a cap above 0 if it has one"
                );
                require_name(context, is_valid, &rule)?;

                let asset = context
                    .create_asset(name, decimals, context.sender)
                    .ok_or(Code::Overflow)?;
                context.set_terms(asset, &terms)?;
                Event::Defined {
                    asset,
                    symbol: terms.symbol,
                }
            }
            Act::SetSymbol { asset, symbol } => {
                check_issuer(asset, context)?;
                ensure(
                    context.get(&ASSET_TERMS, &asset).is_none(),
                    Error::HasSymbol,
                )?;

                context.set_terms(
                    asset,
                    &AssetTerms {
                        symbol: symbol.clone(),
                        cap: None,
                        freezable: false,
                    },
                )?;
                Event::Defined { asset, symbol }
            }
            Act::SetIssuer { asset, issuer } => {
                check_issuer(asset, context)?;
                context.set_issuer(asset, issuer)?;
                context.appoint(issuer);
                Event::IssuerChanged { asset, issuer }
            }
            Act::Freeze {
                asset,
                account,
                frozen,
            } => {
                check_issuer(asset, context)?;
                if !context
                    .get(&ASSET_TERMS, &asset)
                    .is_some_and(|terms| terms.freezable)
                {
                    return Err(Error::NotFreezable.into());
                }

                context.set_frozen(asset, &account, frozen)?;
                Event::Frozen {
                    asset,
                    account,
                    frozen,
                }
            }
        };

        emit_event(context, NAME, &event);
        Ok(())
    }

    fn launch(
        section: IssuersGenesisSection,
        genesis: &Genesis,
        launch: &mut Launch<'_>,
    ) -> Result<(), BadGenesis> {
        let assets: Vec<_> = (launch.first_asset().0..u32::MAX)
            .map(AssetId)
            .zip(&genesis.assets)
            .collect();

        for FirstTerms {
            name,
            symbol,
            cap,
            freezable,
        } in section.assets
        {
            launch.run(ISSUERS_MODULE, |context| {
                let (id, _) = assets
                    .iter()
                    .find(|(id, asset)| {
                        asset.name == name && context.get(&ASSET_TERMS, id).is_none()
                    })
                    .ok_or_else(|| format!("[[assets]] has no further asset named {name:?}"))?;
                context
                    .set_terms(
                        *id,
                        &AssetTerms {
                            symbol,
                            cap,
                            freezable,
                        },
                    )
                    .map_err(|error| format!("{name:?}: {error}"))
            })?;
        }

        assets.iter().try_for_each(|(id, asset)| {
            launch.run(ISSUERS_MODULE, |context| {
                let symbol = asset.name.to_ascii_uppercase();
                if !is_symbol(&symbol)
                    || context.get(&SYMBOLS, &symbol).is_some()
                    || context.get(&ASSET_TERMS, id).is_some()
                {
                    return Ok(());
                }

                context
                    .set_terms(
                        *id,
                        &AssetTerms {
                            symbol,
                            cap: None,
                            freezable: false,
                        },
                    )
                    .map_err(|error| error.to_string())
            })
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for id in (0..state.asset_count()?).map(AssetId) {
            let Some(AssetInfo {
                asset,
                terms: Some(terms),
                ..
            }) = asset_info(state, id)?
            else {
                continue;
            };

            if terms.cap.is_some_and(|cap| asset.supply > cap)
                || state.get(&SYMBOLS, &terms.symbol)? != Some(id)
            {
                return Ok(Some(format!(
                    "asset {id} exceeds its cap, or its symbol names another asset"
                )));
            }
        }

        Ok(None)
    }
}
