//! The forms with which a merchant runs its shop and its catalogue.

use wmall_chain_api::{AddressSecret, show_amount};
use wmall_chain_runtime::mall::{Act, Query, Report, STAKE, Shop, StockChange, Target, Terms};
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_pages::{Cell, Field};
use wmall_proto::BucketName;
use wmall_till::{DecimalMark, FileOptions};

use super::bucket_field;
use crate::cells;
use crate::error::{invalid_input, not_found_as_invalid};
use crate::wallet::actions::{ActionPlan, ActionReview};
use crate::wallet::dialog::{Dialog, FormResult, Intent};
use crate::wallet::forms::fields::{
    currency_field, file_field, file_format_fields, number_field, parse_file_options, text_field,
};
use crate::wallet::forms::selling::{load_prices, price_field};
use crate::wallet::mall::import::{CatalogueImport, single_product_file};

pub(in crate::wallet::forms) async fn open_shop(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.key.account();
    let shop: Option<Shop> = form.visit.query_mall(Query::Shop(merchant)).await?;
    let current =
        |Shop { stake, terms, .. }| (stake, terms.address_bucket, terms.referral_bps, terms.earn);
    let (staked, bucket, referral, earn) = shop.map(current).unwrap_or_default();
    let decimals = form
        .visit
        .names
        .programs
        .get(&merchant)
        .map_or(0, |program| program.decimals);

    let hint = "Buyers store their encrypted addresses in it. Without one, you take no addresses.";
    let fields = [
        text_field("address_bucket", "Bucket for addresses")
            .optional()
            .value(bucket)
            .hint(hint),
        number_field("referral", "Referral commission in percent")
            .value(show_amount(referral.into(), 2)),
        number_field("earn", "Your points earned per POINT").value(show_amount(earn, decimals)),
    ];
    let about = "Opening a shop pays its stake in POINT. Open orders keep the terms under which they were placed.";
    let [bucket, referral, earn] = form.ask("Terms of the shop", about, fields)?;

    let earn = match earn.parse_units(8)? {
        0 => 0,
        _ => earn.parse_units(
            form.chain
                .points(&merchant)
                .await
                .map_err(not_found_as_invalid)?
                .decimals,
        )?,
    };
    let referral_bps = referral.percent_as_bps()?;
    let address_bucket = bucket
        .parse_optional::<BucketName>()?
        .map(|bucket| bucket.to_string())
        .unwrap_or_default();

    form.facts.extend([
        (
            "stake_to_pay",
            cells::point_amount_cell(form.chain.parameter(&STAKE).await?.saturating_sub(staked)),
        ),
        (
            "referral_commission",
            Cell::text(crate::words::format_bps_as_percent(referral_bps.into())),
        ),
        (
            "earned_per_point",
            Cell::text(form.visit.names.format_points(&merchant, earn)),
        ),
        ("address_bucket", cells::user_text_cell(&address_bucket)),
    ]);

    let address_key = AddressSecret::of(form.key).public();
    Ok(Intent::Act(
        Act::Open(Terms {
            address_key,
            address_bucket,
            referral_bps,
            earn,
        })
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn change_terms(form: &mut Dialog<'_>) -> FormResult {
    open_shop(form).await
}

pub(in crate::wallet::forms) async fn choose_currency(form: &mut Dialog<'_>) -> FormResult {
    let prices = form.chain.price_list(form.key.account()).await?;
    let current = prices.currency().map_or("", |currency| &currency.code);
    let field = currency_field(&form.visit.names).value(current);

    let about = "Prices, delivery fees and coupons keep their numbers. A shop with products is closed, so that you can \
                 correct them before you open it again.";
    let [currency] = form.ask("Choose currency", about, [field])?;

    let currency = currency.parse_optional()?;
    Ok(Intent::Act(Act::SetCurrency { currency }.body()))
}

pub(in crate::wallet::forms) async fn close_shop(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Close the shop",
        "It takes no new orders. Open orders continue.",
        [],
    )?;
    Ok(Intent::Act(Act::Close.body()))
}

pub(in crate::wallet::forms) async fn withdraw_stake(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Withdraw the stake",
        "The shop must have no open orders.",
        [],
    )?;
    Ok(Intent::Act(Act::Unstake.body()))
}

pub(in crate::wallet::forms) async fn list_product(form: &mut Dialog<'_>) -> FormResult {
    let prices = load_prices(form).await?;
    let merchant = prices.merchant();
    let sku = form.add_field(text_field("sku", "SKU"));
    let fields = [
        text_field("name", "Name").hint("A new product needs a name and a price."),
        price_field("price", ["Price in POINT", "Price"], &prices),
        number_field("stock", "Units on hand"),
        text_field("category", "Category"),
        text_field("product", "Product code")
            .hint("Variants of one product share it. By default it is the SKU."),
        text_field("variant", "Variant"),
        text_field("limit", "Limit per buyer"),
        number_field("return_days", "Return period in days"),
        text_field("attributes", "Attributes").hint("Such as colour=red; material=clay"),
        Field::new("textarea", "description", "Description"),
        text_field("image", "CID of an image"),
        bucket_field(),
    ];
    let [columns @ .., bucket] = form.ask(
        "List or change a product",
        "An empty field changes nothing.",
        fields.map(Field::optional),
    )?;

    let file = single_product_file(&Vec::from_iter(
        [sku]
            .iter()
            .chain(&columns)
            .map(|input| (input.name, input.text())),
    ))?;
    let mut options = FileOptions::default();
    options.decimal = Some(DecimalMark::Point);
    let (import, summary, facts) = CatalogueImport::prepare(
        form.visit,
        &merchant,
        file,
        Default::default(),
        options,
        bucket.parse_optional()?,
    )
    .await?;

    Ok(Intent::Import(ActionReview {
        summary,
        facts,
        plan: ActionPlan::Catalogue(import.into()),
    }))
}

pub(in crate::wallet::forms) async fn upload_catalogue(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let about = "A CSV or xlsx file with the columns sku, name, price and stock, and one row per variant. Products that it \
                 does not name stay listed.";
    let columns = text_field("columns", "Other column names")
        .optional()
        .hint("Such as sku=stock_code,name=title");
    let [mark, encoding, sheet] = file_format_fields();
    let fields = [
        file_field("Catalogue"),
        columns,
        bucket_field(),
        mark,
        encoding,
        sheet,
    ];
    let [catalogue, columns, bucket, format @ ..] =
        form.ask("Upload a catalogue", about, fields)?;

    let columns = columns.parse_optional()?.unwrap_or_default();
    let options = parse_file_options(format)?;
    let (import, summary, facts) = CatalogueImport::prepare(
        form.visit,
        &merchant,
        catalogue.file(),
        columns,
        options,
        bucket.parse_optional()?,
    )
    .await?;

    Ok(Intent::Import(ActionReview {
        summary,
        facts,
        plan: ActionPlan::Catalogue(import.into()),
    }))
}

pub(in crate::wallet::forms) async fn change_stock(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let changes = [
        ("add", "Add"),
        ("remove", "Write off"),
        ("set", "Set the units on hand"),
    ];
    let fields = [
        text_field("sku", "SKU"),
        Field::select("change", "Change", changes),
        number_field("units", "Units"),
    ];
    let [sku, change, units] = form.ask("Change the stock", "", fields)?;

    let change = match change.text() {
        "add" => StockChange::Add(units.parse_required()?),
        "remove" => StockChange::Remove(units.parse_required()?),
        "set" => StockChange::Set(units.parse_required()?),
        _ => return Err(invalid_input("choose a change").into()),
    };
    Ok(Intent::Act(
        Act::Stock {
            merchant,
            sku: sku.parse_required()?,
            change,
            reference: form.reference_or_random(),
        }
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn delist(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let [sku] = form.ask(
        "Delist a variant",
        "Open orders are not affected.",
        [text_field("sku", "SKU")],
    )?;

    Ok(Intent::Act(
        Act::Delist {
            merchant,
            skus: vec![sku.parse_required()?],
        }
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn bid(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let keyword = text_field("keyword", "Keyword")
        .optional()
        .hint("Without one, the bid is for a banner.");
    let about = "The bid is for the next period. You can raise it, but not lower or withdraw it.";
    let fields = [
        text_field("product", "Product code"),
        keyword,
        number_field("amount", "Bid in WMALL"),
    ];
    let [product, keyword, amount] = form.ask("Bid for advertising", about, fields)?;

    let target = keyword
        .parse_optional()?
        .map_or(Target::Banner, Target::Keyword);
    let units = amount.parse_units(WMALL_DECIMALS)?;
    Ok(Intent::Act(
        Act::Bid {
            merchant,
            target,
            product: product.parse_required()?,
            units,
        }
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn buy_report(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let until_ms = form.hidden_parameter("report")?;
    let [] = form.ask("Buy a market report", "", [])?;

    let offered: Vec<Report> = form
        .visit
        .query_mall(Query::Reports {
            merchant,
            at_ms: until_ms,
        })
        .await?;
    let limit = offered.first().map_or(0, |report| report.price);
    Ok(Intent::Act(
        Act::BuyReport {
            merchant,
            until_ms,
            limit,
        }
        .body(),
    ))
}
