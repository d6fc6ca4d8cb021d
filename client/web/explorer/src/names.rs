//! The chain's assets, members and merchants' points, with which pages show symbols and names instead of ids.

mod rpc;

use std::collections::BTreeMap;

use jsonrpsee_ws_client::WsClient;
use serde::Deserialize;
use wmall_chain_api::show_amount;
use wmall_chain_runtime::equity::Overview;
use wmall_chain_runtime::members::Member;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::points::Program;
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::reserve::Backing;
use wmall_chain_runtime::{account_name, currencies, wmall};
use wmall_ledger::json::Decimal;
use wmall_ledger::{AccountId, AssetId, council};

pub(crate) use self::rpc::{query, query_as, query_if_supported};
use crate::error::Result;
use crate::language::tr;
use crate::money::{format_point_as_money, group_thousands};

/// Maximum number of entries loaded for each of assets, members and points programs. The rest are
/// shown by id.
const MAX_LOADED_NAMES_PER_KIND: usize = 20_000;

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Asset {
    pub(crate) id: AssetId,
    pub(crate) name: String,
    pub(crate) decimals: u8,
    pub(crate) issuer: AccountId,
    #[serde(with = "Decimal")]
    pub(crate) supply: u64,
    pub(crate) symbol: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct NameDirectory {
    pub(crate) assets: BTreeMap<AssetId, Asset>,
    pub(crate) members: BTreeMap<AccountId, Member>,
    /// The points programs, by merchant.
    pub(crate) programs: BTreeMap<AccountId, Program>,
    pub(crate) backing: Option<Backing>,
    /// The equity module's summary of the WMALL token and of the network's income. `None` until the
    /// council has created WMALL.
    pub(crate) equity: Option<Overview>,
    pub(crate) currencies: currencies::Overview,
}

/// Reads a list that a module returns in pages.
async fn read_all_pages<T, Q: TypedQuery<Response = Vec<T>>>(
    rpc: &WsClient,
    page_from: fn(u32) -> Q,
    id: fn(&T) -> u32,
) -> Result<Vec<T>> {
    const SMALLEST_PAGE_SIZE: usize = 256;

    let mut all = Vec::new();
    loop {
        let from = all.last().map_or(0, |last| id(last).saturating_add(1));
        let page: Vec<T> = query(rpc, page_from(from)).await?;
        let is_last = page.len() < SMALLEST_PAGE_SIZE;
        all.extend(page);
        if is_last || all.len() >= MAX_LOADED_NAMES_PER_KIND {
            return Ok(all);
        }
    }
}

/// Formats units with thousands separators, and drops trailing zeros after the second decimal
/// place.
pub(crate) fn format_with_separators(units: u64, decimals: u8) -> String {
    let plain = show_amount(units, decimals);
    let (whole, fraction) = plain.split_once('.').unwrap_or((&plain, ""));
    let whole = group_thousands(whole);

    let fraction_digits = fraction
        .trim_end_matches('0')
        .len()
        .max(fraction.len().min(2));
    if fraction_digits == 0 {
        whole
    } else {
        format!("{whole}.{}", &fraction[..fraction_digits])
    }
}

pub(crate) fn format_point_amount(units: u64) -> String {
    format_point_as_money(units)
        .unwrap_or_else(|| format!("{} POINT", format_with_separators(units, POINT_DECIMALS)))
}

/// Shortens an address or an id.
pub(crate) fn shorten_id(text: &str) -> String {
    format!(
        "{text:.10}…{}",
        text.get(text.len().saturating_sub(6)..).unwrap_or_default()
    )
}

impl NameDirectory {
    pub(crate) async fn load(rpc: &WsClient, now_ms: u64) -> Result<Self> {
        let assets = read_all_pages(
            rpc,
            |from| queries::Assets { from }.decoded_as(),
            |asset: &Asset| asset.id.0,
        )
        .await?;
        let members = read_all_pages(
            rpc,
            |from| queries::Members { from },
            |member: &Member| member.id,
        )
        .await?;
        let programs = read_all_pages(
            rpc,
            |from| queries::Programs { from },
            |program: &Program| program.asset.0,
        )
        .await?;

        Ok(Self {
            assets: assets.into_iter().map(|asset| (asset.id, asset)).collect(),
            members: members
                .into_iter()
                .map(|member| (member.account, member))
                .collect(),
            programs: programs
                .into_iter()
                .map(|program| (program.merchant, program))
                .collect(),
            backing: query(rpc, queries::Backing { at_ms: now_ms }).await?,
            equity: query(rpc, queries::EquityOverview {}).await?,
            currencies: query_if_supported(rpc, queries::Currencies {})
                .await?
                .unwrap_or_default(),
        })
    }

    pub(crate) fn point_asset_id(&self) -> Option<AssetId> {
        self.backing.as_ref().map(|backing| backing.asset)
    }

    pub(crate) fn wmall_asset_id(&self) -> Option<AssetId> {
        self.equity.as_ref().map(|equity| equity.asset)
    }

    /// Finds an asset by its symbol, in any case, or by its id.
    pub(crate) fn find_asset(&self, text: &str) -> Option<&Asset> {
        let has_symbol = |asset: &&Asset| {
            asset
                .symbol
                .as_ref()
                .is_some_and(|symbol| symbol.eq_ignore_ascii_case(text))
        };
        text.parse().map_or_else(
            |_| self.assets.values().find(has_symbol),
            |id| self.assets.get(&AssetId(id)),
        )
    }

    pub(crate) fn points_program_of(&self, asset: AssetId) -> Option<&Program> {
        self.programs
            .values()
            .find(|program| program.asset == asset)
    }

    /// Returns the text that identifies an asset in URLs and forms: its symbol if known, or else
    /// its id.
    pub(crate) fn symbol_or_id(&self, asset: AssetId) -> String {
        self.assets
            .get(&asset)
            .and_then(|asset| asset.symbol.clone())
            .unwrap_or_else(|| asset.to_string())
    }

    pub(crate) fn symbol(&self, asset: AssetId) -> String {
        self.assets
            .get(&asset)
            .and_then(|asset| asset.symbol.clone())
            .unwrap_or_else(|| tr!("of asset {}", asset))
    }

    pub(crate) fn decimals(&self, asset: AssetId) -> u8 {
        self.assets.get(&asset).map_or(0, |asset| asset.decimals)
    }

    /// Formats an amount of an asset with the asset's symbol, as in `1,250 TEA`.
    pub(crate) fn format_amount(&self, asset: AssetId, units: u64) -> String {
        if let Some(money) =
            format_point_as_money(units).filter(|_| self.point_asset_id() == Some(asset))
        {
            return money;
        }

        format!(
            "{} {}",
            format_with_separators(units, self.decimals(asset)),
            self.symbol(asset)
        )
    }

    /// Like [`Self::format_amount`], for the points of a merchant.
    pub(crate) fn format_points(&self, merchant: &AccountId, units: u64) -> String {
        let program = self.programs.get(merchant);
        program.map_or_else(
            || tr!("{} units of points", units),
            |program| self.format_amount(program.asset, units),
        )
    }

    /// Returns the name of a member, or of an account of the ledger itself.
    pub(crate) fn account_name(&self, account: &AccountId) -> Option<&str> {
        let shared = [
            (council(), "the council"),
            (wmall::foundation(), "the foundation"),
        ];
        let shared_name = shared
            .into_iter()
            .find(|(id, _)| id == account)
            .map(|(_, name)| name);
        shared_name
            .or(account_name(account))
            .map(crate::language::translate_text)
            .or(self.members.get(account).map(|member| member.name.as_str()))
    }

    /// Returns a name, or else a shortened address.
    pub(crate) fn name_or_address(&self, account: &AccountId) -> String {
        self.account_name(account)
            .map_or_else(|| shorten_id(&account.address()), Into::into)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn amounts_are_grouped_and_lose_only_zeros() {
        let all = [
            (0, 0),
            (1_234_567, 0),
            (100_000_000, 4),
            (123_450, 4),
            (5, 1),
            (1, 8),
        ];
        let shown = ["0", "1,234,567", "10,000.00", "12.345", "0.5", "0.00000001"];
        assert_eq!(
            all.map(|(units, decimals)| super::format_with_separators(units, decimals)),
            shown
        );
    }
}
