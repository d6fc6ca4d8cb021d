//! `wmall asset`: creates assets, and issues, burns and lists them.

use clap::ArgGroup;
use serde::Deserialize;
use wmall_chain_runtime::assets::{self, MAX_DECIMALS};
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::{issuers, payments};
use wmall_ledger::AssetTerms;
use wmall_ledger::json::MaybeDecimal;

use super::account::{Recipient, format_account};
use super::amount::{AmountArgs, AssetArg, parse_amount, parse_symbol, show_amount};
use super::payment::{PaymentNoteArgs, send_payment};
use super::transaction::{ExecuteArgs, sign_and_send_transaction};
use crate::cmd::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum AssetCommand {
    /// Create an asset, with your account as its issuer.
    #[command(after_help = "wmall asset create --key shop.key TEA --decimals 2 --cap 1000000")]
    Create {
        /// Unique symbol: 2 to 12 letters and digits, starting with a letter.
        #[arg(value_parser = parse_symbol)]
        symbol: String,
        /// Display name of up to 32 characters. [default: the symbol]
        #[arg(long)]
        name: Option<String>,
        /// Number of decimal places.
        #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_DECIMALS)))]
        decimals: u8,
        /// Maximum supply, with the asset's decimals, such as 1000000.00. It cannot be changed.
        #[arg(long, value_name = "AMOUNT")]
        cap: Option<String>,
        /// Let the issuer freeze accounts. This cannot be added later.
        #[arg(long)]
        freezable: bool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As the issuer, credit new units to an account.
    #[command(after_help = "wmall asset issue --key shop.key TEA $ACCOUNT --amount 25")]
    Issue {
        /// Symbol or id of the asset.
        asset: AssetArg,
        /// Address or id of the receiving account.
        to: Recipient,
        #[command(flatten)]
        amount: AmountArgs,
        #[command(flatten)]
        note: PaymentNoteArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Destroy units from your own balance.
    #[command(after_help = "wmall asset burn --key shop.key TEA --amount 2.50")]
    Burn {
        /// Symbol or id of the asset.
        asset: AssetArg,
        #[command(flatten)]
        amount: AmountArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As the issuer, hand an asset over, give it a symbol, or freeze an account.
    #[command(group = ArgGroup::new("change").required(true))]
    #[command(after_help = "wmall asset set --key shop.key TEA --issuer $ACCOUNT")]
    Set {
        /// Symbol or id of the asset.
        asset: AssetArg,
        /// Make this account the issuer.
        #[arg(long, value_name = "ACCOUNT", group = "change")]
        issuer: Option<Recipient>,
        /// Give this symbol to an asset that has none.
        #[arg(long, value_parser = parse_symbol, group = "change")]
        symbol: Option<String>,
        /// Stop this account from spending the asset, which must have been created with --freezable.
        #[arg(long, value_name = "ACCOUNT", group = "change")]
        freeze: Option<Recipient>,
        /// Let this account spend the asset again.
        #[arg(long, value_name = "ACCOUNT", group = "change")]
        unfreeze: Option<Recipient>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List all assets, as one validator reports them.
    #[command(after_help = "wmall asset ls")]
    Ls,
    /// Show an asset, verified by a proof.
    #[command(after_help = "wmall asset show TEA")]
    Show {
        /// Symbol or id of the asset.
        asset: AssetArg,
    },
}

/// An asset. Quantities are in its smallest unit.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Asset")]
pub(crate) struct AssetSummary {
    id: u32,
    symbol: Option<String>,
    name: String,
    decimals: u8,
    #[serde(with = "Decimal")]
    supply: u64,
    #[serde(default, with = "MaybeDecimal")]
    cap: Option<u64>,
    #[serde(default)]
    freezable: bool,
    issuer: Hex,
}

const ASSET_TABLE_COLUMNS: &[&str] = &[
    "id",
    "symbol",
    "name",
    "decimals",
    "supply",
    "cap",
    "freezable",
    "issuer",
];

impl AssetSummary {
    fn table_row(&self) -> Vec<String> {
        vec![
            self.id.to_string(),
            self.symbol
                .as_deref()
                .unwrap_or("-")
                .escape_debug()
                .to_string(),
            sanitize_for_terminal(&self.name),
            self.decimals.to_string(),
            show_amount(self.supply, self.decimals),
            self.cap
                .map_or("-".into(), |cap| show_amount(cap, self.decimals)),
            if self.freezable { "yes" } else { "no" }.into(),
            format_account(self.issuer),
        ]
    }
}

fn malformed_asset_failure(error: serde_json::Error) -> Failure {
    Failure::local(
        "cannot read the validator's description of an asset",
        &error,
    )
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: AssetCommand) -> Outcome {
    match command {
        AssetCommand::Create {
            symbol,
            name,
            decimals,
            cap,
            freezable,
            execute: args,
        } => {
            let name = name.unwrap_or_else(|| symbol.clone());
            let cap = cap.map(|cap| parse_amount(&cap, decimals)).transpose()?;
            let act = issuers::Act::Create {
                name,
                decimals,
                terms: AssetTerms {
                    symbol,
                    cap,
                    freezable,
                },
            };
            sign_and_send_transaction(context, chain, act.body(), &args).await
        }
        AssetCommand::Issue {
            asset,
            to,
            amount,
            note,
            execute,
        } => {
            let (asset, units) = amount.resolve_asset_and_units(chain, &asset).await?;
            let to = to.checked_account_id(chain).await?;

            let act = payments::Act::Issue {
                asset,
                to,
                units,
                note: note.into_payment_note(),
            };
            let plain = assets::Act::Issue { asset, to, units };
            send_payment(context, chain, &act, Some(plain.body()), &execute).await
        }
        AssetCommand::Burn {
            asset,
            amount,
            execute: args,
        } => {
            let (asset, units) = amount.resolve_asset_and_units(chain, &asset).await?;
            sign_and_send_transaction(
                context,
                chain,
                assets::Act::Burn { asset, units }.body(),
                &args,
            )
            .await
        }
        AssetCommand::Set {
            asset,
            issuer,
            symbol,
            freeze,
            unfreeze,
            execute: args,
        } => {
            let asset = asset.resolve_id(chain).await?;
            let act = match (issuer, freeze.or(unfreeze)) {
                (Some(issuer), _) => issuers::Act::SetIssuer {
                    asset,
                    issuer: issuer.checked_account_id(chain).await?,
                },
                (_, Some(account)) => issuers::Act::Freeze {
                    asset,
                    account: account.checked_account_id(chain).await?,
                    frozen: freeze.is_some(),
                },
                (None, None) => issuers::Act::SetSymbol {
                    asset,
                    symbol: symbol.unwrap_or_default(),
                },
            };
            sign_and_send_transaction(context, chain, act.body(), &args).await
        }
        AssetCommand::Ls => {
            let fetch = async |from| {
                Ok(chain
                    .run_query(queries::Assets { from }.decoded_as())
                    .await?)
            };
            PagedListing::new(context.format, ASSET_TABLE_COLUMNS)
                .print_all_by_id(
                    fetch,
                    |asset: &AssetSummary| asset.id.into(),
                    AssetSummary::table_row,
                )
                .await
        }
        AssetCommand::Show { asset } => {
            let shown: AssetSummary = serde_json::from_value(json!(asset.fetch_info(chain).await?))
                .map_err(malformed_asset_failure)?;
            context.format.print(&shown, |shown| {
                ASSET_TABLE_COLUMNS
                    .iter()
                    .zip(shown.table_row())
                    .map(|(name, value)| format!("{name:<11}{value}\n"))
                    .collect()
            })
        }
    }
}
