//! Imports, lists and searches products.

use wmall_chain_runtime::mall::{
    FileHash, Offer, OfferedVariant, Pricing, Query, Ratings, Results, SHOPS, Search,
};
use wmall_proto::{BucketName, FileId};
use wmall_till::{Catalogue, CatalogueColumns, CatalogueTotals, Findings, Updated};

use super::prices::{ShopPricesArgs, warn_of_stale_rate};
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{MerchantArg, format_point_amount, resolve_merchant_account};
use crate::cmd::loyalty::till::{
    FileFormatArgs, describe_file_preview, import_failure, open_input, report_import_problems,
};

/// The maximum number of result pages that one search requests.
const MAX_SEARCH_PAGES: usize = 100;

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// CSV or xlsx file, or `-` for stdin.
    file: PathBuf,
    /// Other names of the columns, such as sku=stock_code,name=title.
    #[arg(long, value_name = "ROLE=HEADER,...")]
    columns: Option<CatalogueColumns>,
    #[command(flatten)]
    format: FileFormatArgs,
    /// Bucket to store descriptions and images in. Buyers must not be able to write to it.
    #[arg(long)]
    bucket: Option<BucketName>,
    /// Check the file and show its totals, without contacting the chain.
    #[arg(long)]
    dry_run: bool,
    /// Key file of the merchant, or of its finance staff.
    #[arg(
        long,
        value_name = "FILE",
        env = "WMALL_KEY",
        required_unless_present = "dry_run"
    )]
    key: Option<PathBuf>,
    /// Symbol of the merchant's points, or its address. [default: the account of --key]
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantArg>,
}

#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// Words that a product must have in its name, code, category or attributes.
    words: Vec<String>,
    /// Only products of this category.
    #[arg(long)]
    category: Option<String>,
    /// Only products of this shop: the symbol of the merchant's points, or its address.
    #[arg(long)]
    shop: Option<MerchantArg>,
    /// Maximum number of products.
    #[arg(long, value_name = "N", default_value_t = 24, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
}

/// The result of a catalogue's import.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ImportedCatalogue")]
pub(crate) struct ImportedCatalogue {
    #[serde(flatten)]
    totals: CatalogueTotals,
    /// How the import changed the shop's products. Null for a dry run.
    products: Option<Updated>,
    #[serde(flatten)]
    findings: Findings,
}

impl ImportedCatalogue {
    fn describe(&self, unit: &str) -> String {
        let CatalogueTotals {
            variants,
            duplicates,
            skipped,
            stock,
            stock_value,
            ignored_columns,
        } = &self.totals;
        let products = self.products.map_or(
            "dry run: nothing was sent".into(),
            |Updated { changed, unchanged }| {
                format!("{changed} added or changed, {unchanged} unchanged")
            },
        );
        let ignored = (!ignored_columns.is_empty()).then(|| {
            (
                "ignored",
                format!("the columns {}", ignored_columns.join(", ")),
            )
        });

        let all = [
            Some((
                "variants",
                format!("{variants}, and {duplicates} repeated rows"),
            )),
            (*stock > 0).then(|| {
                (
                    "stock",
                    format!(
                        "{stock} units, worth {} {unit}",
                        format_point_amount(*stock_value)
                    ),
                )
            }),
            Some(("products", products)),
            ignored,
            (!skipped.is_empty())
                .then(|| ("skipped", "the rows with a spreadsheet's totals".into())),
        ];

        let preview = if self.products.is_none() {
            describe_file_preview(&self.findings)
        } else {
            String::new()
        };
        preview + &format_fields(all.into_iter().flatten())
    }
}

pub(super) async fn import_catalogue(context: &Context, args: ImportArgs) -> Outcome {
    let failed = |error| import_failure(&args.file, error);
    let directory = args.file.parent().map(Path::to_path_buf);
    let read = Catalogue::inspect(
        open_input(&args.file)?,
        &args.columns.unwrap_or_default(),
        &args.format.options(),
        directory,
    );
    let catalogue = read.map_err(failed)?;

    if args.dry_run
        && catalogue.findings.bad_rows.count > 0
        && context.format != crate::format::Format::Json
    {
        context.print_notice(describe_file_preview(&catalogue.findings));
    }
    report_import_problems(context, &args.file, &catalogue.findings)?;

    let mut products = None;
    let mut unit = String::from("in the shop's currency");
    if let Some(key) = args.key.filter(|_| !args.dry_run) {
        let key = load_key_file(&key)?;
        let chain = context.chain_client()?;
        let merchant = resolve_merchant_account(&chain, args.merchant.as_ref(), Some(&key)).await?;
        if chain.table_entry(&SHOPS, &merchant).await?.is_none() {
            let hint = "the merchant runs `wmall mall open`, and its staff add --merchant";
            return Err(Failure::with_error_code(
                "not_found",
                format!("{} has no shop", merchant.address()),
            )
            .hint(hint));
        }

        let store = match args.bucket.filter(|_| catalogue.needs_store) {
            Some(bucket) => Some((context.connect().await?, bucket)),
            None => None,
        };
        let prices = chain.price_list(merchant).await?;
        unit = prices.currency().map_or("POINT", |one| &one.code).into();

        let current = prices.catalogue().await?;
        products = Some(
            catalogue
                .send_in_shop_currency(&prices, store.as_ref(), &key, &current)
                .await
                .map_err(failed)?,
        );
    }

    context.format.print(
        &ImportedCatalogue {
            totals: catalogue.totals,
            products,
            findings: catalogue.findings,
        },
        |imported| imported.describe(&unit),
    )
}

pub(super) fn format_rating(Ratings { count, stars }: Ratings) -> String {
    if count == 0 {
        "none".into()
    } else {
        format!("{:.1} ({count})", stars as f64 / count as f64)
    }
}

fn format_purchase_limit(variant: &OfferedVariant) -> String {
    variant
        .limit
        .map(|limit| limit.to_string())
        .unwrap_or_default()
}

pub(super) async fn list_products(
    context: &Context,
    chain: &ChainClient,
    args: &ShopPricesArgs,
) -> Outcome {
    let prices = args.open(context, chain).await?;
    let all = prices.catalogue().await.map_err(|failure| {
        let hint = "with a customer's token, use `wmall mall search` or `wmall mall product`";
        failure.hint_for("refused", hint)
    })?;

    context.format.print(&all, |all| {
        let rows = all.iter().flat_map(
            |Offer {
                 product, variants, ..
             }| {
                variants.iter().map(|variant| {
                    let details = &product.details;
                    let stock = variant.stock.unwrap_or_default();
                    let texts = [&variant.sku, &details.code, &details.name, &variant.name]
                        .map(|text| sanitize_for_terminal(text));
                    let counts = [stock.available, stock.reserved, stock.sold]
                        .map(|units| units.to_string());
                    [
                        &[product.id.to_string()][..],
                        &texts,
                        &[prices.format(variant.price), format_purchase_limit(variant)],
                        &counts,
                    ]
                    .concat()
                })
            },
        );

        format_table(
            &[
                "id",
                "sku",
                "product",
                "name",
                "variant",
                "price",
                "limit",
                "available",
                "reserved",
                "sold",
            ],
            rows,
        )
    })
}

pub(super) async fn search_products(
    context: &Context,
    chain: &ChainClient,
    args: SearchArgs,
) -> Outcome {
    let merchant = match &args.shop {
        Some(shop) => Some(shop.resolve_account(chain).await?),
        None => None,
    };
    let mut search = Search {
        text: args.words.join(" "),
        category: args.category,
        merchant,
        from: None,
        at_ms: now_ms(),
    };

    let mut all = Vec::new();
    for _ in 0..MAX_SEARCH_PAGES {
        let Results { offers, next } = chain.mall(Query::Search(search.clone())).await?;
        all.extend(offers);
        search.from = next;
        if next.is_none() || all.len() >= args.limit.into() {
            break;
        }
    }

    if all.len() > args.limit.into() || search.from.is_some() {
        context.print_notice("more products may match; add words, or raise --limit");
    }
    all.truncate(args.limit.into());
    context.format.print(&all, |all| offers_table(all))
}

pub(super) fn offers_table(all: &[Offer]) -> String {
    let row = |Offer {
                   product,
                   variants,
                   bid,
                   ..
               }: &Offer| {
        let price = variants
            .iter()
            .map(|variant| variant.price)
            .min()
            .unwrap_or(0);
        let [name, category] = [&product.details.name, &product.details.category]
            .map(|text| sanitize_for_terminal(text));
        vec![
            product.id.to_string(),
            name,
            category,
            format_point_amount(price),
            format_rating(product.ratings),
            bid.map_or("", |_| "paid").into(),
        ]
    };

    format_table(
        &["id", "name", "category", "from", "rating", "place"],
        all.iter().map(row),
    )
}

pub(super) async fn fetch_offer(chain: &ChainClient, id: u32) -> Outcome<Offer> {
    let offer: Option<Offer> = chain
        .mall(Query::Product {
            id,
            at_ms: now_ms(),
        })
        .await?;

    offer.ok_or_else(|| {
        Failure::with_error_code("not_found", format!("there is no product {id}"))
            .hint("`wmall mall search` prints the ids")
    })
}

/// A product with its variants.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownProduct {
    #[serde(flatten)]
    offer: Offer,
    /// The list and sale prices of each variant. The entries are null before protocol 4.
    pricing: Vec<Option<Pricing>>,
}

/// Returns the `note` column of a variant: whether it is a service, and any current or upcoming
/// sale.
fn pricing_note(pricing: Pricing) -> String {
    let sale = pricing
        .sale
        .filter(|sale| now_ms() < sale.until_ms)
        .map(|sale| match pricing.sale_at(now_ms()) {
            Some(_) => {
                format!(
                    "on sale until {}, list price {}",
                    format_timestamp(sale.until_ms),
                    format_point_amount(pricing.list_price)
                )
            }
            None => {
                format!(
                    "{} from {} until {}",
                    format_point_amount(sale.price),
                    format_timestamp(sale.from_ms),
                    format_timestamp(sale.until_ms)
                )
            }
        });

    Vec::from_iter(
        pricing
            .is_service
            .then(|| "service".into())
            .into_iter()
            .chain(sale),
    )
    .join("; ")
}

pub(super) async fn show_product(context: &Context, chain: &ChainClient, id: u32) -> Outcome {
    let offer = fetch_offer(chain, id).await?;
    let shop = chain.member(&offer.product.merchant).await?;
    let pricing = chain
        .pricing(shop.account, offer.product.skus.clone())
        .await?;
    warn_of_stale_rate(context, &chain.price_list(shop.account).await?).await?;

    context.format.print(
        &ShownProduct { offer, pricing },
        |ShownProduct { offer, pricing }| {
            let Offer {
                product,
                variants,
                is_for_sale,
                ..
            } = offer;
            let details = &product.details;
            let cid = |hash: &FileHash| FileId(hash.0).to_string();

            let mut all = vec![
                (
                    "name",
                    format!(
                        "{}{}",
                        details.name,
                        if *is_for_sale { "" } else { " (not for sale)" }
                    ),
                ),
                ("shop", format!("{}, {}", shop.name, shop.account.address())),
                ("code", details.code.clone()),
                ("category", details.category.clone()),
                ("rating", format_rating(product.ratings)),
                ("returns", format!("within {} days", details.return_days)),
            ];
            all.extend(
                details
                    .attributes
                    .iter()
                    .map(|one| ("attribute", format!("{}: {}", one.name, one.value))),
            );
            all.extend(
                details
                    .description
                    .iter()
                    .map(|hash| ("description", cid(hash))),
            );
            all.extend(details.images.iter().map(|hash| ("image", cid(hash))));

            let row = |(one, pricing): (&OfferedVariant, &Option<Pricing>)| {
                vec![
                    sanitize_for_terminal(&one.sku),
                    sanitize_for_terminal(&one.name),
                    format_point_amount(one.price),
                    one.available.to_string(),
                    format_purchase_limit(one),
                    pricing.map(pricing_note).unwrap_or_default(),
                ]
            };
            format!(
                "{}\n{}",
                format_fields(all),
                format_table(
                    &["sku", "variant", "price", "available", "limit", "note"],
                    variants.iter().zip(pricing).map(row)
                )
            )
        },
    )
}
