//! Forms for a shop's policy, promotions, inventory and customers, and for data providers.

use wmall_chain_api::show_amount;
use wmall_chain_runtime::credentials::PurposeId;
use wmall_chain_runtime::mall::{
    Act, Coupon, DataProvider, DeliveryMethod, Markdown, Movement, Policy, Query, ReportPrices,
    SalePrice, Verification,
};
use wmall_client::PriceList;
use wmall_pages::Field;
use wmall_till::{Moment, parse_discount};

use super::fields::{number_field, reference_field, text_field};
use super::mall::parse_quantities;
use crate::error::{Result, invalid_input};
use crate::language::protect_from_translation;
use crate::wallet::dialog::{Dialog, FormResult, Input, Intent};

fn mall_intent(act: Act) -> FormResult {
    Ok(Intent::Act(act.body()))
}

/// Returns the prices of the shop that the form is for.
pub(super) async fn load_prices<'a>(form: &mut Dialog<'a>) -> Result<PriceList<'a>> {
    let merchant = form.hidden_parameter("merchant")?;
    Ok(form.chain.price_list(merchant).await?)
}

/// Labels a field for an amount in the shop's currency. `labels` are for POINT and for any other currency.
pub(super) fn price_field(
    name: &'static str,
    labels: [&'static str; 2],
    prices: &PriceList<'_>,
) -> Field {
    match prices.currency() {
        None => number_field(name, labels[0]),
        Some(_) => number_field(name, labels[1]).hint("In the shop's currency."),
    }
}

async fn load_policy<'a>(form: &mut Dialog<'a>) -> Result<(PriceList<'a>, Policy)> {
    let prices = load_prices(form).await?;
    let policy = prices.policy().await?;
    Ok((prices, policy))
}

fn policy_intent(prices: &PriceList<'_>, policy: Policy) -> FormResult {
    let merchant = prices.merchant();
    mall_intent(prices.action(Act::SetPolicy { merchant, policy }))
}

fn location_field(name: &'static str, label: &'static str, policy: &Policy) -> Field {
    let named = policy
        .locations
        .iter()
        .map(|name| (name.clone(), protect_from_translation(name)));
    Field::select(
        name,
        label,
        [(String::new(), "Main stock".into())]
            .into_iter()
            .chain(named),
    )
    .optional()
}

fn date_fields() -> [Field; 2] {
    let hint = "Such as 2027-11-11 in UTC, or 2027-11-11 20:00+08:00 in Beijing.";
    [
        text_field("from", "First day").optional().hint(hint),
        text_field("until", "Last day").hint(hint),
    ]
}

fn parse_start_ms(from: Input<'_>) -> Result<u64> {
    Ok(from
        .parse_optional::<Moment>()?
        .map_or(0, |from| from.start_ms))
}

pub(super) async fn set_delivery_method(form: &mut Dialog<'_>) -> FormResult {
    let (prices, mut policy) = load_policy(form).await?;
    let fields = [
        text_field("name", "Name"),
        Field::select(
            "is_pickup",
            "Fulfilment",
            [("false", "shipping"), ("true", "pickup")],
        ),
        price_field("fee", ["Delivery fee in POINT", "Delivery fee"], &prices).value(0),
        number_field("free_from", "Free from").optional(),
        location_field("location", "Location", &policy),
    ];
    let about = "It replaces a method with the same name. The first method is the default.";
    let [name, is_pickup, fee, free_from, location] =
        form.ask("Set delivery method", about, fields)?;

    policy.set_method(DeliveryMethod {
        name: name.parse_required()?,
        is_pickup: is_pickup.parse_required()?,
        fee: fee.parse_point_units()?,
        free_from: free_from
            .non_empty()
            .map(Input::parse_point_units)
            .transpose()?,
        location: location.text().into(),
    });
    policy_intent(&prices, policy)
}

pub(super) async fn remove_delivery_method(form: &mut Dialog<'_>) -> FormResult {
    let (prices, mut policy) = load_policy(form).await?;
    let name = Field::select(
        "name",
        "Delivery",
        policy
            .methods
            .iter()
            .map(|one| (&one.name, protect_from_translation(&one.name))),
    );
    let [name] = form.ask(
        "Remove delivery method",
        "Open orders are not affected.",
        [name],
    )?;

    policy.methods.retain(|one| one.name != name.text());
    policy_intent(&prices, policy)
}

pub(super) async fn set_locations(form: &mut Dialog<'_>) -> FormResult {
    let (prices, mut policy) = load_policy(form).await?;
    let names = Field::new("textarea", "locations", "Locations")
        .optional()
        .value(policy.locations.join("\n"));
    let [names] = form.ask(
        "Set locations",
        "One per line, besides the main stock. Stock stays under the name that it had.",
        [names],
    )?;

    policy.locations = names
        .text()
        .lines()
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(Into::into)
        .collect();
    policy_intent(&prices, policy)
}

pub(super) async fn change_conditions(form: &mut Dialog<'_>) -> FormResult {
    let (prices, mut policy) = load_policy(form).await?;
    let none = Verification {
        purpose: PurposeId {
            owner: prices.merchant(),
            name: String::new(),
        },
        is_anonymous: false,
    };
    let Verification {
        purpose: PurposeId { owner, name },
        is_anonymous,
    } = policy.verification.unwrap_or(none);

    let modes = [
        ("false", "Their certified accounts"),
        ("true", "Pseudonyms, on the command line"),
    ];
    let fields = [
        text_field("purpose", "Purpose for verified buyers")
            .optional()
            .value(name)
            .hint("Create it with wmall credential open. Without one, anyone may buy."),
        Field::select("is_anonymous", "Verified buyers use", modes).value(is_anonymous),
        number_field("second_level", "Second level's percentage of a commission")
            .value(show_amount(policy.second_level_bps.into(), 2)),
    ];
    let [purpose, is_anonymous, second_level] = form.ask(
        "Change conditions",
        "Switching to or from pseudonyms, or changing their purpose, restarts blocks and limits per buyer.",
        fields,
    )?;

    let is_anonymous = is_anonymous.parse_required()?;
    policy.verification = purpose.parse_optional()?.map(|name| Verification {
        purpose: PurposeId { owner, name },
        is_anonymous,
    });
    policy.second_level_bps = second_level.percent_as_bps()?;
    policy_intent(&prices, policy)
}

/// Serves the form that sets whether a SKU is a service, which needs no delivery.
pub(super) async fn mark_service(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let kind = Field::select(
        "is_service",
        "Fulfilment",
        [("true", "A service, with no delivery"), ("false", "Goods")],
    );
    let [sku, is_service] = form.ask("Mark service", "", [text_field("sku", "SKU"), kind])?;

    mall_intent(Act::SetServices {
        merchant,
        skus: vec![sku.parse_required()?],
        is_service: is_service.parse_required()?,
    })
}

pub(super) async fn set_sale_price(form: &mut Dialog<'_>) -> FormResult {
    let prices = load_prices(form).await?;
    let merchant = prices.merchant();
    let [from, until] = date_fields();
    let fields = [
        text_field("sku", "SKU"),
        price_field("price", ["Price in POINT", "Price"], &prices).optional(),
        from,
        until.optional(),
    ];
    let [sku, price, from, until] = form.ask(
        "Set sale price",
        "Without a price, the sale ends now.",
        fields,
    )?;

    let sale = match price.non_empty() {
        Some(price) => Some(SalePrice {
            price: price.parse_point_units()?,
            from_ms: parse_start_ms(from)?,
            until_ms: until.parse_required::<Moment>()?.end_ms,
        }),
        None => None,
    };
    mall_intent(prices.action(Act::SetSales {
        merchant,
        markdowns: vec![Markdown {
            sku: sku.parse_required()?,
            sale,
        }],
    }))
}

pub(super) async fn issue_coupon(form: &mut Dialog<'_>) -> FormResult {
    let prices = load_prices(form).await?;
    let merchant = prices.merchant();
    let [from, until] = date_fields();
    let fields = [
        text_field("code", "Coupon"),
        text_field("discount", "Discount")
            .hint("A percentage such as 10%, or an amount in the shop's currency."),
        number_field("minimum", "Minimum").value(0),
        from,
        until,
        number_field("max_uses", "Maximum uses").optional(),
        number_field("per_buyer", "Uses per buyer").optional(),
    ];
    let [code, discount, minimum, from, until, max_uses, per_buyer] = form.ask(
        "Issue coupon",
        "It replaces a coupon with the same code, whose uses still count.",
        fields,
    )?;

    let coupon = Coupon {
        code: code.parse_required()?,
        discount: parse_discount(discount.text()).map_err(invalid_input)?,
        min_total: minimum.parse_point_units()?,
        from_ms: parse_start_ms(from)?,
        until_ms: until.parse_required::<Moment>()?.end_ms,
        max_uses: max_uses.parse_optional()?,
        per_buyer: per_buyer.parse_optional()?,
    };
    mall_intent(prices.action(Act::SetCoupon { merchant, coupon }))
}

pub(super) async fn end_coupon(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let [code] = form.ask(
        "End coupon",
        "Open orders are not affected.",
        [text_field("code", "Coupon")],
    )?;

    mall_intent(Act::EndCoupon {
        merchant,
        code: code.parse_required()?,
    })
}

pub(super) async fn record_stock(form: &mut Dialog<'_>) -> FormResult {
    let (prices, policy) = load_policy(form).await?;
    let merchant = prices.merchant();
    let kinds = [
        ("receipt", "Goods received"),
        ("count", "Stock count"),
        ("write_off", "Write off"),
        ("move", "Move to another location"),
    ];
    let fields = [
        Field::select("movement", "Change", kinds),
        location_field("location", "Location", &policy),
        location_field("to", "Destination of a move", &policy),
        Field::new("textarea", "goods", "Goods").hint("One per line, as SKU = QUANTITY."),
        reference_field(),
    ];
    let [kind, location, to, goods, reference] = form.ask(
        "Record stock",
        "A count includes the reserved units.",
        fields,
    )?;

    let movement = if kind.text() == "move" {
        Movement::MoveTo(to.text().into())
    } else {
        kind.parse_choice()?
    };
    mall_intent(Act::Inventory {
        merchant,
        location: location.text().into(),
        movement,
        lines: parse_quantities(goods.text())?,
        reference: reference.or_new_reference(),
    })
}

pub(super) async fn block_customer(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let buyer = form.hidden_parameter("buyer")?;
    let is_blocked = form.hidden_parameter("is_blocked")?;
    let [] = form.ask(
        if is_blocked {
            "Block orders"
        } else {
            "Unblock orders"
        },
        "Open orders are not affected.",
        [],
    )?;

    mall_intent(Act::Block {
        merchant,
        buyer,
        is_blocked,
    })
}

pub(super) async fn share_sales(form: &mut Dialog<'_>) -> FormResult {
    let all: Vec<DataProvider> = form.visit.query_mall(Query::Providers).await?;
    let names = &form.visit.names;
    let providers = all.iter().map(|one| {
        (
            one.account.address(),
            protect_from_translation(&names.name_or_address(&one.account)),
        )
    });
    let options = [(String::new(), "Nobody".into())]
        .into_iter()
        .chain(providers);
    let about = "Buyers of the provider's finest reports see the sales of each of your products that has 20 buyers.";
    let [provider] = form.ask(
        "Share sales",
        about,
        [Field::select("provider", "Data provider", options).optional()],
    )?;

    mall_intent(Act::ShareSales {
        provider: provider.parse_optional()?,
    })
}

pub(super) async fn set_report_prices(form: &mut Dialog<'_>) -> FormResult {
    let fields = [
        number_field("market", "Total"),
        number_field("category", "By category"),
        number_field("product", "By product"),
    ];
    let [market, category, product] = form.ask(
        "Set report prices",
        "Prices are in POINT. Each level includes the coarser ones.",
        fields,
    )?;

    mall_intent(Act::OfferReports(ReportPrices {
        market: market.parse_point_units()?,
        category: category.parse_point_units()?,
        product: product.parse_point_units()?,
    }))
}

pub(super) async fn buy_provider_report(form: &mut Dialog<'_>) -> FormResult {
    let member = form.hidden_parameter("member")?;
    let provider = form.hidden_parameter("provider")?;
    let until_ms = form.hidden_parameter("report")?;
    let [detail] = form.ask(
        "Buy a market report",
        "What you have paid for a coarser level counts.",
        [Field::new("hidden", "detail", "")],
    )?;

    let detail = detail.parse_choice()?;
    let all: Vec<DataProvider> = form.visit.query_mall(Query::Providers).await?;
    let limit = all
        .iter()
        .find(|one| one.account == provider)
        .map_or(0, |one| one.prices.of(detail));
    mall_intent(Act::BuyProviderReport {
        member,
        provider,
        until_ms,
        detail,
        limit,
    })
}
