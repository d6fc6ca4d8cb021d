//! `wmall mall`: a shop's terms and stock, and the dispatch of the other subcommands.

use wmall_chain_api::AddressSecret;
use wmall_chain_runtime::mall::{Act, SHOPS, STAKE, Shop, StockChange, Terms};
use wmall_proto::{BucketName, ErrorCode};

use super::catalogue::{self, ImportArgs, SearchArgs, format_rating};
use super::customers::{self, CustomerCommand, RatingArgs};
use super::inventory::{self, InventoryCommand};
use super::policy::{self, PolicyCommand};
use super::prices::ShopPricesArgs;
use super::promotions::{self, CouponCommand, SalePriceArgs};
use super::reports::{self, ReportCommand, SalesReportArgs};
use crate::cmd::chain::prelude::*;
use crate::cmd::equity::units::trimmed;
use crate::cmd::loyalty::currency::{CurrencyChoice, only_if_foreign, parse_currency_or_point};
use crate::cmd::loyalty::merchant::{
    MerchantActionArgs, MerchantArg, format_point_amount, parse_percent_as_bps,
};

#[derive(Debug, Args)]
pub(crate) struct OpenShopArgs {
    /// Bucket in which buyers store their encrypted addresses. Without one, the shop takes no addresses.
    #[arg(long, value_name = "BUCKET")]
    address_bucket: Option<BucketName>,
    /// Encrypt new addresses to the secret of --key, such as after replacing the merchant's key.
    #[arg(long)]
    new_address_key: bool,
    /// Commission for referrers, in percent of an order. A new shop pays none.
    #[arg(long, value_name = "PERCENT", value_parser = parse_percent_as_bps)]
    referral: Option<u16>,
    /// The merchant's points that a buyer earns per POINT spent. A new shop awards none.
    #[arg(long, value_name = "POINTS")]
    earn: Option<String>,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct StockChangeArgs {
    /// Number of units that have arrived.
    #[arg(long, value_name = "N")]
    add: Option<u32>,
    /// Number of available units to write off.
    #[arg(long, value_name = "N")]
    remove: Option<u32>,
    /// Number of units on hand, including those reserved for orders that are not shipped.
    #[arg(long, value_name = "N")]
    set: Option<u32>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MallCommand {
    /// Open your shop and pay its stake, or change its terms. Terms that are not given stay as they are.
    #[command(
        after_help = "wmall mall open --address-bucket addresses --referral 5 --earn 1 --key shop.key"
    )]
    Open(OpenShopArgs),
    /// Stop taking orders. Open orders continue.
    #[command(after_help = "wmall mall close --key shop.key")]
    Close(ExecuteArgs),
    /// Close your shop and withdraw its stake. It must have no open orders.
    #[command(after_help = "wmall mall unstake --key shop.key")]
    Unstake(ExecuteArgs),
    /// Show a shop's terms and rating, proven.
    #[command(after_help = "wmall mall shop TEA")]
    Shop {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
    /// Choose the currency of your prices, delivery fees, coupons and tills.
    ///
    /// Existing amounts keep their numbers, so a shop with products is closed until you open it again.
    #[command(after_help = "wmall mall currency SGD --key shop.key")]
    Currency {
        /// Code of a listed currency, or POINT.
        #[arg(value_name = "CODE", value_parser = parse_currency_or_point)]
        currency: CurrencyChoice,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Save the secret that opens delivery addresses, for the staff that ships orders.
    #[command(after_help = "wmall mall secret --key shop.key -O address.secret")]
    Secret {
        /// File to create.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        sign: SignArgs,
    },
    /// Add and update products from a CSV file with one row per variant.
    ///
    /// The columns are sku, product, name, variant, category, attributes, price, stock, limit, return_days,
    /// description and image. Others are ignored. An empty cell changes nothing, and products that the file does not
    /// name stay listed. docs/business/guides/shop.md has the details.
    #[command(after_help = "wmall mall import catalogue.csv --bucket products --key shop.key")]
    Import(ImportArgs),
    /// List a shop's variants with their list prices and main stock, as one validator reports them.
    #[command(after_help = "wmall mall ls TEA")]
    Ls(ShopPricesArgs),
    /// Change the main stock of a variant.
    #[command(after_help = "wmall mall stock MUG --add 50 --reference delivery-7 --key shop.key")]
    Stock {
        /// The variant's SKU.
        sku: String,
        #[command(flatten)]
        change: StockChangeArgs,
        /// Your own id for the change. It counts once, so running the command again is safe.
        #[arg(
            long,
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        reference: String,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Take variants off sale. Importing them again lists them again.
    #[command(after_help = "wmall mall delist MUG --key shop.key")]
    Delist {
        /// Up to 64 SKUs.
        #[arg(required = true)]
        skus: Vec<String>,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Search the products of all shops, as one validator reports them.
    #[command(after_help = "wmall mall search green tea --category Drinks")]
    Search(SearchArgs),
    /// Show a product with its variants, as one validator reports it.
    #[command(after_help = "wmall mall product 1")]
    Product {
        /// The product's id, as `wmall mall search` prints it.
        id: u32,
    },
    /// Sum a shop's closed orders by day and product.
    #[command(after_help = "wmall mall sales TEA --from 2026-01-01 --by product -O sales.csv")]
    Sales(SalesReportArgs),
    /// Buy and read reports on the sales of all shops by category.
    #[command(subcommand)]
    Report(ReportCommand),
    /// Set delivery methods, stock locations, who may buy, and a second level of commission.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Lower prices for some time.
    #[command(
        after_help = "wmall mall sale MUG=9.90 --from 2027-11-11+08:00 --to 2027-11-12+08:00 --key shop.key"
    )]
    Sale(SalePriceArgs),
    /// Mark variants as services, which need no delivery.
    #[command(after_help = "wmall mall service TASTING --key shop.key")]
    Service {
        /// Up to 256 SKUs.
        #[arg(required = true)]
        skus: Vec<String>,
        /// Mark them as goods again.
        #[arg(long)]
        off: bool,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// Issue, list and end coupons.
    #[command(subcommand)]
    Coupon(CouponCommand),
    /// Receive, count and move stock by location, and list the records.
    #[command(subcommand)]
    Inventory(InventoryCommand),
    /// List and block a shop's customers.
    #[command(subcommand)]
    Customer(CustomerCommand),
    /// Show a credit rating with its inputs, as one validator reports it.
    #[command(after_help = "wmall mall rating --shop TEA")]
    Rating(RatingArgs),
}

/// Checks that the bucket for buyers' delivery addresses exists, and warns if it would keep an
/// address after deletion. The check is skipped if the merchant has no access to the store.
async fn check_address_bucket(context: &Context, name: &BucketName) -> Outcome {
    let Ok(store) = context.connect().await else {
        return Ok(());
    };

    match store.bucket(name.clone()).await {
        Err(missing) if missing.code() == ErrorCode::NotFound => {
            let hint = format!("create it with `wmall bucket create {name} --undelete 0s`");
            return Err(Failure::from(missing).hint(hint));
        }
        Ok(bucket) if store.versioning(name.clone()).await?.keeps_deleted_objects(&bucket.rules) => context.print_notice(
            format!("warning: {name} has an undelete period, retention or versioning, so deleted addresses remain there"),
        ),
        _ => {}
    }

    Ok(())
}

async fn open_shop(context: &Context, chain: &ChainClient, args: OpenShopArgs) -> Outcome {
    let key = args.execute.load_signing_key()?;
    if let Some(bucket) = &args.address_bucket {
        check_address_bucket(context, bucket).await?;
    }

    let merchant = key.account();
    let current_terms = chain
        .table_entry(&SHOPS, &merchant)
        .await?
        .map(|shop| shop.terms);
    let kept_key = current_terms
        .as_ref()
        .filter(|_| !args.new_address_key)
        .map(|old| old.address_key)
        .filter(|key| *key != [0; 32]);
    let (address_bucket, referral_bps, earn) = current_terms
        .map(|old| (old.address_bucket, old.referral_bps, old.earn))
        .unwrap_or_default();

    let terms = Terms {
        address_key: kept_key.unwrap_or_else(|| AddressSecret::of(&key).public()),
        address_bucket: args
            .address_bucket
            .map_or(address_bucket, |bucket| bucket.to_string()),
        referral_bps: args.referral.unwrap_or(referral_bps),
        earn: match &args.earn {
            Some(points) => parse_amount(points, chain.points(&merchant).await?.decimals)?,
            None => earn,
        },
    };
    sign_and_send_transaction(context, chain, Act::Open(terms).body(), &args.execute).await
}

async fn set_currency(
    context: &Context,
    chain: &ChainClient,
    CurrencyChoice(currency): CurrencyChoice,
    execute: &ExecuteArgs,
) -> Outcome {
    let currency = only_if_foreign(chain, currency).await?;
    sign_and_send_transaction(
        context,
        chain,
        Act::SetCurrency { currency }.body(),
        execute,
    )
    .await?;

    let merchant = execute.load_signing_key()?.account();
    let shop = chain.latest_entry(&SHOPS, &merchant).await.ok().flatten();
    if shop.is_some_and(|shop| !shop.is_open) {
        context.print_notice(
            "note: the shop is closed; correct its prices, delivery fees and coupons, then run `wmall mall open`",
        );
    }
    Ok(())
}

/// A shop with its currency.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownShop {
    #[serde(flatten)]
    shop: Shop,
    /// The foreign currency in which the shop states its prices, if any.
    currency: Option<String>,
}

async fn show_shop(context: &Context, chain: &ChainClient, merchant: &MerchantArg) -> Outcome {
    let shop = chain.shop(&merchant.resolve_account(chain).await?).await?;
    let earned = match shop.terms.earn {
        0 => "nothing".into(),
        units => {
            let asset = chain.points(&shop.merchant).await?.asset;
            format!(
                "{} per POINT",
                AssetLabels::fetch(chain, [asset])
                    .await
                    .format_amount(asset, units)
            )
        }
    };

    let required = chain.parameter(&STAKE).await?;
    let state = match (shop.is_open, required.saturating_sub(shop.stake)) {
        (false, _) => "closed".into(),
        (true, 0) => "open".into(),
        (true, missing) => {
            format!(
                "takes no orders until `wmall mall open` adds {} POINT to its stake",
                format_point_amount(missing)
            )
        }
    };

    let prices = chain.price_list(shop.merchant).await?;
    let currency = prices.currency().map(|currency| currency.code.clone());

    context.format.print(
        &ShownShop { shop, currency },
        |ShownShop { shop, currency }| {
            let Shop {
                merchant,
                stake,
                terms,
                ratings,
                ..
            } = shop;
            format_fields([
                ("merchant", merchant.address()),
                ("state", state.clone()),
                ("prices in", currency.clone().unwrap_or("POINT".into())),
                ("stake", format!("{} POINT", format_point_amount(*stake))),
                ("rating", format_rating(*ratings)),
                ("buyers earn", earned),
                (
                    "referral",
                    format!("{}%", trimmed(terms.referral_bps.into(), 2)),
                ),
                (
                    "addresses",
                    if terms.address_bucket.is_empty() {
                        "not taken".into()
                    } else {
                        format!("in the bucket {}", terms.address_bucket)
                    },
                ),
            ])
        },
    )
}

pub(crate) async fn run(context: &Context, command: MallCommand) -> Outcome {
    let chain = || context.chain_client();
    match command {
        MallCommand::Open(args) => open_shop(context, &chain()?, args).await,
        MallCommand::Close(args) => {
            sign_and_send_transaction(context, &chain()?, Act::Close.body(), &args).await
        }
        MallCommand::Unstake(args) => {
            sign_and_send_transaction(context, &chain()?, Act::Unstake.body(), &args).await
        }
        MallCommand::Shop { merchant } => show_shop(context, &chain()?, &merchant).await,
        MallCommand::Secret { out, sign } => {
            let saved = AddressSecret::of(&load_key_file(&sign.key)?).save(&out);
            saved.map_err(|error| Failure::local("cannot save the address secret", &error))?;

            context.print_notice(format!(
                "saved {}; whoever has it can read your buyers' addresses",
                out.display()
            ));
            Ok(())
        }
        MallCommand::Import(args) => catalogue::import_catalogue(context, args).await,
        MallCommand::Currency { currency, execute } => {
            set_currency(context, &chain()?, currency, &execute).await
        }
        MallCommand::Ls(args) => catalogue::list_products(context, &chain()?, &args).await,
        MallCommand::Stock {
            sku,
            change: StockChangeArgs { add, remove, set },
            reference,
            acting,
        } => {
            let change = add
                .map(StockChange::Add)
                .or(remove.map(StockChange::Remove));
            let chain = chain()?;
            let change = change.unwrap_or(StockChange::Set(set.unwrap_or(0)));

            let act = Act::Stock {
                merchant: acting.resolve_merchant(&chain).await?,
                sku,
                change,
                reference,
            };
            sign_and_send_transaction(context, &chain, act.body(), &acting.execute).await
        }
        MallCommand::Delist { skus, acting } => {
            let chain = chain()?;
            let act = Act::Delist {
                merchant: acting.resolve_merchant(&chain).await?,
                skus,
            };
            sign_and_send_transaction(context, &chain, act.body(), &acting.execute).await
        }
        MallCommand::Policy(command) => policy::run(context, &chain()?, command).await,
        MallCommand::Sale(args) => promotions::set_sale_prices(context, &chain()?, args).await,
        MallCommand::Service { skus, off, acting } => {
            let chain = chain()?;
            let act = Act::SetServices {
                merchant: acting.resolve_merchant(&chain).await?,
                skus,
                is_service: !off,
            };
            sign_and_send_transaction(context, &chain, act.body(), &acting.execute).await
        }
        MallCommand::Coupon(command) => {
            promotions::run_coupon_command(context, &chain()?, command).await
        }
        MallCommand::Inventory(command) => inventory::run(context, &chain()?, command).await,
        MallCommand::Customer(command) => customers::run(context, &chain()?, command).await,
        MallCommand::Rating(args) => customers::show_rating(context, &chain()?, args).await,
        MallCommand::Search(args) => catalogue::search_products(context, &chain()?, args).await,
        MallCommand::Product { id } => catalogue::show_product(context, &chain()?, id).await,
        MallCommand::Sales(args) => reports::show_sales(context, &chain()?, args).await,
        MallCommand::Report(command) => reports::run(context, &chain()?, command).await,
    }
}
