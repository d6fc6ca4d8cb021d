//! Fields that several forms have.

use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::members::{Role, Status};
use wmall_chain_runtime::points::Program;
use wmall_ledger::AssetId;
use wmall_pages::Field;
use wmall_till::FileOptions;

use crate::error::{Result, not_found_as_invalid};
use crate::language::tr;
use crate::wallet::dialog::{Dialog, Input};

type SelectOptions = Vec<(String, String)>;

/// Returns a choice between POINT, whose value is empty, and the listed currencies.
pub(super) fn currency_field(names: &crate::names::NameDirectory) -> Field {
    let codes = names.currencies.foreign.iter();
    let codes = codes.map(|one| [(); 2].map(|()| one.listed.currency.code.as_str()).into());
    Field::select(
        "currency",
        "Currency",
        [("", "POINT")].into_iter().chain(codes),
    )
    .optional()
}

pub(super) fn text_field(name: &'static str, label: &'static str) -> Field {
    Field::new("text", name, label)
}

pub(super) fn number_field(name: &'static str, label: &'static str) -> Field {
    Field::new("decimal", name, label)
}

pub(super) fn address_field(name: &'static str, label: &'static str) -> Field {
    text_field(name, label).hint("It starts with wmall1.")
}

pub(super) fn file_field(label: &'static str) -> Field {
    Field::new("file", "file", label)
}

pub(super) fn reference_field() -> Field {
    text_field("reference", "Reference")
        .optional()
        .hint("An order or receipt number. Each counts once.")
}

/// Returns the form fields that describe an uploaded file's format. [`parse_file_options`] parses their
/// submitted values.
pub(super) fn file_format_fields() -> [Field; 3] {
    let marks = [
        ("", "Detect"),
        ("point", "Point: 1,234.50"),
        ("comma", "Comma: 1.234,50"),
    ];
    let encoding = text_field("encoding", "Encoding")
        .optional()
        .hint("Such as utf-8, gbk or big5. It is usually detected.");
    [
        Field::select("decimal", "Decimal mark", marks),
        encoding,
        text_field("sheet", "Sheet").optional(),
    ]
}

pub(super) fn parse_file_options(
    [decimal, encoding, sheet]: [Input<'_>; 3],
) -> Result<FileOptions> {
    let mut options = FileOptions::default();
    options.decimal = decimal.parse_optional()?;
    options.encoding = encoding.parse_optional()?;
    options.sheet = sheet.parse_optional()?;
    Ok(options)
}

impl Dialog<'_> {
    /// Returns the asset ids of all merchants' loyalty points, sorted.
    pub(super) fn loyalty_points_asset_ids(&self) -> Vec<AssetId> {
        let mut all = Vec::from_iter(
            self.visit
                .names
                .programs
                .values()
                .map(|program| program.asset),
        );
        all.sort();
        all
    }

    pub(super) fn asset_options(&self, all: Vec<AssetId>) -> SelectOptions {
        let names = &self.visit.names;
        let option = |id| match (names.symbol_or_id(id), names.assets.get(&id)) {
            (key, Some(asset)) if asset.name != key => {
                (key.clone(), format!("{key} ({})", asset.name))
            }
            (key, _) => (key.clone(), key),
        };
        all.into_iter().map(option).collect()
    }

    /// Returns the wallet's balances of these assets, with zero balances last.
    pub(super) async fn balances(&self, all: Vec<AssetId>) -> Result<Vec<(AssetId, u64)>> {
        let holdings = self
            .visit
            .rpc
            .account(self.key.account().into(), None)
            .await?
            .holdings;

        let balance = |asset: AssetId| {
            holdings
                .iter()
                .find(|held| held.asset == asset.0)
                .map_or(0, |held| held.balance)
        };
        let mut all = Vec::from_iter(all.into_iter().map(|asset| (asset, balance(asset))));
        all.sort_by_key(|(_, units)| *units == 0);
        Ok(all)
    }

    pub(super) async fn asset_options_with_balances(
        &self,
        all: Vec<AssetId>,
    ) -> Result<SelectOptions> {
        let names = &self.visit.names;
        let option = |(asset, units)| {
            (
                names.symbol_or_id(asset),
                tr!(
                    "{} (you have {})",
                    names.symbol_or_id(asset),
                    names.format_amount(asset, units)
                ),
            )
        };
        Ok(self.balances(all).await?.into_iter().map(option).collect())
    }

    /// Lists the active members with a role, or all members.
    pub(super) fn member_options(&self, role: Option<Role>) -> SelectOptions {
        let all = self.visit.names.members.values();
        all.filter(|member| {
            role.is_none_or(|role| member.roles.contains(&role) && member.status == Status::Active)
        })
        .map(|member| {
            (
                member.account.address(),
                crate::language::protect_from_translation(&member.name),
            )
        })
        .collect()
    }

    /// Looks up a merchant's loyalty program by the symbol of its points. The result is verified
    /// with a proof.
    pub(super) async fn program_by_symbol(&self, symbol: Input<'_>) -> Result<Program> {
        let merchant = self
            .chain
            .merchant_by_symbol(symbol.text())
            .await
            .map_err(not_found_as_invalid)?;
        Ok(self.chain.points(&merchant).await?)
    }
}
