//! `wmall mall inventory`: records and lists a shop's stock by location.

use wmall_chain_runtime::mall::{Act, LocalStock, MAX_BATCH, Movement, Query, StockRecord, Units};

use super::policy::format_location;
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantActionArgs, MerchantArg};

#[derive(Debug, Args)]
pub(crate) struct StockMovementArgs {
    /// Up to 256 variants.
    #[arg(required = true, value_name = "SKU=QUANTITY")]
    lines: Vec<Units>,
    /// Where the units are. [default: the main stock]
    #[arg(long, default_value = "", hide_default_value = true)]
    location: String,
    /// Your own id, such as that of a delivery note. It counts once, so running the command again is safe.
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    reference: String,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum InventoryCommand {
    /// Record units that have arrived.
    #[command(
        after_help = "wmall mall inventory receive MUG=50 --location Soho --reference note-7 --key shop.key"
    )]
    Receive(StockMovementArgs),
    /// Record the units on hand, including those reserved for orders that are not shipped.
    #[command(after_help = "wmall mall inventory count MUG=48 --location Soho --key shop.key")]
    Count(StockMovementArgs),
    /// Record available units that are lost or damaged.
    #[command(after_help = "wmall mall inventory write-off MUG=1 --key shop.key")]
    WriteOff(StockMovementArgs),
    /// Move available units to another location.
    #[command(after_help = "wmall mall inventory move MUG=5 --to Soho --key shop.key")]
    Move {
        /// Where they go. [default: the main stock]
        #[arg(
            long,
            value_name = "LOCATION",
            default_value = "",
            hide_default_value = true
        )]
        to: String,
        #[command(flatten)]
        args: StockMovementArgs,
    },
    /// List the stock by location, as one validator reports it.
    #[command(after_help = "wmall mall inventory ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,

        /// Only these variants.
        skus: Vec<String>,
    },
    /// List the last 1,024 receipts, counts, write-offs and moves, newest first.
    #[command(after_help = "wmall mall inventory records TEA")]
    Records {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
}

async fn list_stock(
    context: &Context,
    chain: &ChainClient,
    merchant: AccountId,
    mut skus: Vec<String>,
) -> Outcome {
    if skus.is_empty() {
        skus.extend(
            chain
                .catalogue(merchant)
                .await?
                .into_iter()
                .flat_map(|offer| offer.product.skus),
        );
    }

    let mut listing = PagedListing::new(
        context.format,
        &["sku", "location", "available", "reserved", "sold"],
    );
    for batch in skus.chunks(MAX_BATCH) {
        let page: Vec<LocalStock> = chain
            .mall(Query::Inventory {
                merchant,
                skus: batch.into(),
            })
            .await?;

        listing.print_page(
            &page,
            |LocalStock {
                 sku,
                 location,
                 stock,
                 ..
             }| {
                [
                    &[sanitize_for_terminal(sku), format_location(location)][..],
                    &[stock.available, stock.reserved, stock.sold].map(|units| units.to_string()),
                ]
                .concat()
            },
        )?;
    }

    listing.end()
}

fn stock_record_row(record: &StockRecord) -> Vec<String> {
    const MAX_SHOWN_LINES: usize = 8;

    let kind = match &record.movement {
        Movement::MoveTo(to) => format!("move to {}", format_location(to)),
        other => variant_name(other),
    };
    let lines = record.lines.iter().take(MAX_SHOWN_LINES).map(|line| {
        format!(
            "{}={} (had {})",
            sanitize_for_terminal(&line.sku),
            line.quantity,
            line.before
        )
    });
    let lines = Vec::from_iter(
        lines.chain(
            record
                .lines
                .get(MAX_SHOWN_LINES)
                .map(|_| "more with -o json".into()),
        ),
    )
    .join(", ");

    vec![
        format_timestamp(record.at_ms),
        kind,
        format_location(&record.location),
        sanitize_for_terminal(&record.reference),
        record.by.address(),
        lines,
    ]
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: InventoryCommand,
) -> Outcome {
    let (
        movement,
        StockMovementArgs {
            lines,
            location,
            reference,
            acting,
        },
    ) = match command {
        InventoryCommand::Receive(args) => (Movement::Receipt, args),
        InventoryCommand::Count(args) => (Movement::Count, args),
        InventoryCommand::WriteOff(args) => (Movement::WriteOff, args),
        InventoryCommand::Move { to, args } => (Movement::MoveTo(to), args),
        InventoryCommand::Ls { merchant, skus } => {
            return list_stock(context, chain, merchant.resolve_account(chain).await?, skus).await;
        }
        InventoryCommand::Records { merchant } => {
            let merchant = merchant.resolve_account(chain).await?;
            let fetch = async |last: Option<StockRecord>| {
                Ok(chain
                    .mall(Query::StockRecords {
                        merchant,
                        before: last.map(|last| last.number),
                    })
                    .await?)
            };

            return PagedListing::new(
                context.format,
                &["time", "kind", "location", "reference", "by", "units"],
            )
            .print_all_by_cursor(fetch, stock_record_row)
            .await;
        }
    };

    let act = Act::Inventory {
        merchant: acting.resolve_merchant(chain).await?,
        location,
        movement,
        lines,
        reference,
    };
    sign_and_send_transaction(context, chain, act.body(), &acting.execute).await
}
