//! Parses and formats assets and amounts. An amount is written with the asset's decimals, such as
//! `2.50`. Units count the asset's smallest denomination, such as `250`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{StreamExt, stream};
use wmall_chain_runtime::currencies::Currency;
use wmall_chain_runtime::issuers::AssetInfo;
use wmall_chain_runtime::point::{POINT, point_units_in};
use wmall_chain_runtime::{Part, Style, description};
use wmall_client::PlanError;

use crate::cmd::prelude::*;
pub(crate) use wmall_chain_api::show_amount;

/// Maximum number of assets whose symbols one command looks up. Further ones are shown by id.
const MAX_ASSET_LOOKUPS: usize = 64;
const MAX_CONCURRENT_ASSET_LOOKUPS: usize = 4;

/// An asset, given by its id or its symbol.
#[derive(Debug, Clone)]
pub(crate) enum AssetArg {
    Id(AssetId),
    Symbol(String),
}

impl std::str::FromStr for AssetArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.trim()
            .parse()
            .map(|id| Self::Id(AssetId(id)))
            .or_else(|_| parse_symbol(text).map(Self::Symbol))
    }
}

pub(crate) fn parse_symbol(text: &str) -> Result<String, String> {
    let symbol = text.trim().to_ascii_uppercase();
    wmall_ledger::is_symbol(&symbol)
        .then_some(symbol)
        .ok_or_else(|| wmall_ledger::Fault::BadSymbol.to_string())
}

impl AssetArg {
    pub(crate) async fn fetch_info(&self, chain: &ChainClient) -> Outcome<AssetInfo> {
        Ok(match self {
            Self::Id(id) => chain.asset(*id).await?,
            Self::Symbol(symbol) => chain.asset_by_symbol(symbol).await?,
        })
    }

    pub(crate) async fn resolve_id(&self, chain: &ChainClient) -> Outcome<AssetId> {
        match self {
            Self::Id(id) => Ok(*id),
            Self::Symbol(_) => Ok(self.fetch_info(chain).await?.id),
        }
    }
}

/// A quantity, given in one of two ways.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct AmountArgs {
    /// Quantity in the asset's smallest unit: with 2 decimals, 250 is 2.50.
    #[arg(value_parser = parse_units)]
    pub(crate) units: Option<u64>,
    /// Quantity with the asset's decimals, such as 2.50. Here 3 is 3.00.
    #[arg(long)]
    pub(crate) amount: Option<String>,
}

fn parse_units(text: &str) -> Result<u64, String> {
    text.parse().map_err(|error| match text {
        _ if text.contains(',') => wmall_chain_api::parse_amount(text, 0).err().unwrap_or_default(),
        _ if text.contains('.') => {
            format!("this must be a whole number of the smallest unit; use `--amount {text}` for decimals")
        }
        _ => format!("{error}"),
    })
}

impl AmountArgs {
    /// Returns the asset's id, and the quantity in units.
    pub(crate) async fn resolve_asset_and_units(
        &self,
        chain: &ChainClient,
        asset: &AssetArg,
    ) -> Outcome<(AssetId, u64)> {
        let Some(amount) = &self.amount else {
            return Ok((asset.resolve_id(chain).await?, self.units.unwrap_or(0)));
        };
        let info = asset.fetch_info(chain).await?;
        Ok((info.id, parse_amount(amount, info.asset.decimals)?))
    }
}

/// Converts an amount such as `2.50` to units.
pub(crate) fn parse_amount(text: &str, decimals: u8) -> Outcome<u64> {
    wmall_chain_api::parse_amount(text, decimals).map_err(Failure::usage)
}

/// The symbols and decimals of some assets.
pub(crate) struct AssetLabels {
    assets: BTreeMap<AssetId, AssetInfo>,
    /// POINT and its currency, once a decision has named it.
    money: Option<(AssetId, Currency)>,
}

/// Whether this process prints for people. Text within JSON always names POINT, because programs read it.
static SHOWS_CURRENCY_SYMBOLS: AtomicBool = AtomicBool::new(false);

pub(crate) fn show_currency_symbols() {
    SHOWS_CURRENCY_SYMBOLS.store(true, Ordering::Relaxed);
}

/// Returns the currency with whose symbol the output shows POINT, if any.
pub(crate) async fn shown_currency(chain: &ChainClient) -> Option<Currency> {
    SHOWS_CURRENCY_SYMBOLS
        .load(Ordering::Relaxed)
        .then_some(())?;
    chain.point_currency().await.ok()?
}

async fn fetch_point_currency(chain: &ChainClient) -> Option<(AssetId, Currency)> {
    let currency = shown_currency(chain).await?;
    let asset = chain.table_entry(&POINT, &()).await.ok()??;
    Some((asset, currency))
}

impl AssetLabels {
    /// Looks up the assets. An asset whose lookup fails, for example because an older validator
    /// cannot prove it, is shown in units.
    pub(crate) async fn fetch(
        chain: &ChainClient,
        assets: impl IntoIterator<Item = AssetId>,
    ) -> Self {
        let assets = BTreeSet::from_iter(assets)
            .into_iter()
            .take(MAX_ASSET_LOOKUPS);
        let lookups = stream::iter(assets)
            .map(|id| chain.asset(id))
            .buffered(MAX_CONCURRENT_ASSET_LOOKUPS);
        let (found, money) = tokio::join!(lookups.collect::<Vec<_>>(), fetch_point_currency(chain));

        let found = found.into_iter().flatten();
        Self {
            assets: found.map(|info| (info.id, info)).collect(),
            money,
        }
    }

    /// Renders text with asset symbols and decimals. Calls `render` twice: first to collect the
    /// assets that the text names, and again after looking them up.
    pub(crate) async fn render<T>(chain: &ChainClient, render: impl Fn(&mut Style<'_>) -> T) -> T {
        let mut assets = Vec::new();
        let mut merchants = BTreeSet::new();
        render(&mut |part| {
            match part {
                Part::Amount { asset, .. } | Part::Asset(asset) => assets.push(*asset),
                Part::Points { merchant, .. } => merchants.extend([*merchant]),
                _ => {}
            }
            None
        });

        let lookups = stream::iter(&merchants)
            .take(MAX_ASSET_LOOKUPS)
            .map(|merchant| chain.points(merchant));
        let programs: Vec<_> = lookups
            .buffered(MAX_CONCURRENT_ASSET_LOOKUPS)
            .collect()
            .await;
        let points = BTreeMap::from_iter(
            programs
                .iter()
                .flatten()
                .map(|found| (found.merchant, found.asset)),
        );
        assets.extend(points.values());

        let labels = Self::fetch(chain, assets).await;
        render(&mut |part| match part {
            Part::Amount { asset, units } => Some(labels.format_amount(*asset, *units)),
            Part::Points { merchant, units } => {
                Some(labels.format_amount(*points.get(merchant)?, *units))
            }
            Part::Asset(asset) => Some(labels.name(*asset)),
            _ => Some(labels.money.as_ref()?.1.show(point_units_in(part)?)),
        })
    }

    /// Describes what a transaction body asks the chain to do, with asset symbols and decimal
    /// amounts.
    pub(crate) async fn describe_transaction_body(chain: &ChainClient, body: &Body) -> String {
        Self::render(chain, |style| description(body, None).render(style)).await
    }

    pub(crate) fn get(&self, asset: AssetId) -> Option<&AssetInfo> {
        self.assets.get(&asset)
    }

    /// Returns an asset's symbol, or else a text such as `asset 1`.
    pub(crate) fn name(&self, asset: AssetId) -> String {
        let terms = self.get(asset).and_then(|info| info.terms.as_ref());
        terms.map_or_else(|| format!("asset {asset}"), |terms| terms.symbol.clone())
    }

    /// Returns a text such as `2.50 TEA` or, for POINT with a named currency, `¥2.50`.
    pub(crate) fn format_amount(&self, asset: AssetId, units: u64) -> String {
        if let Some((_, currency)) = self.money.as_ref().filter(|(point, _)| *point == asset) {
            return currency.show(units);
        }
        let Some(info) = self.get(asset) else {
            return format!("{units} units of asset {asset}");
        };

        let name = info
            .terms
            .as_ref()
            .map_or_else(|| format!("of asset {asset}"), |terms| terms.symbol.clone());
        format!("{} {name}", show_amount(units, info.asset.decimals))
    }
}

/// Converts a planner error to a failure, formatting its amounts with symbols and decimals.
pub(crate) async fn planner_error_to_failure(chain: &ChainClient, mut error: PlanError) -> Failure {
    if let PlanError::Rejected(rejection) = &mut error {
        rejection.reason = AssetLabels::render(chain, |style| rejection.render(style)).await;
    }
    error.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amount_is_exact_or_rejected_with_reason() {
        for (text, decimals, units) in [
            ("2.50", 2, 250),
            ("2.5", 2, 250),
            ("3", 2, 300),
            (" .07 ", 2, 7),
            ("7", 0, 7),
        ] {
            assert_eq!(parse_amount(text, decimals).unwrap(), units);
        }

        for (units, decimals) in [(0, 0), (5, 18), (250, 2), (u64::MAX, 4)] {
            assert_eq!(
                parse_amount(&show_amount(units, decimals), decimals).unwrap(),
                units
            );
        }

        for (text, reason) in [
            ("1,000", "ambiguous"),
            ("2,5", "ambiguous"),
            ("1.000", "too many decimals"),
            ("-1", "not an amount"),
            ("1e3", "not an amount"),
            (".", "not an amount"),
            ("1.2.3", "not an amount"),
            ("184467440737095517", "too large"),
        ] {
            assert!(
                format!("{:?}", parse_amount(text, 2)).contains(reason),
                "{text}"
            );
        }
    }
}
