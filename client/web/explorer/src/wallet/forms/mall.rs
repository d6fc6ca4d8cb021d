//! Forms for orders and shops.

mod shop;

use std::sync::LazyLock;

use wmall_chain_runtime::mall::{self, Act, OrderDetails, Units};
use wmall_client::PayWith;
use wmall_pages::{Cell, Field};
use wmall_runtime::clock::now_ms;

pub(super) use self::shop::{
    bid, buy_report, change_stock, change_terms, choose_currency, close_shop, delist, list_product,
    open_shop, upload_catalogue, withdraw_stake,
};
use super::fields::{number_field, text_field};
use crate::cells;
use crate::error::{Result, invalid_input, not_found_as_invalid};
use crate::language::tr;
use crate::names::format_point_amount;
use crate::pages::mall::orders::{
    delivery_and_discount_facts, find_visible_order, product_names_and_images,
};
use crate::wallet::dialog::{Dialog, FormResult, Intent};
use crate::wallet::mall::cart;
use crate::wallet::mall::checkout::Checkout;

/// The value of the payment option "All my points".
const ALL_POINTS_OPTION: &str = "*";
const PUBLIC_TEXT_HINT: &str = "Validators and auditors can read it, and it cannot be deleted.";

fn reason_field() -> Field {
    text_field("reason", "Reason").hint(PUBLIC_TEXT_HINT)
}

fn bucket_field() -> Field {
    let hint = "The store keeps descriptions in it. Buyers must not be able to write to it.";
    text_field("bucket", "Bucket").optional().hint(hint)
}

/// Reads lines of `SKU = QUANTITY`.
pub(super) fn parse_quantities(text: &str) -> Result<Vec<Units>> {
    text.lines()
        .filter(|line| !line.trim().is_empty())
        .map(|line| line.parse().map_err(invalid_input))
        .collect()
}

fn parse_returned_goods(text: &str) -> Result<Vec<Units>> {
    let all = Vec::from_iter(
        parse_quantities(text)?
            .into_iter()
            .filter(|units| units.quantity > 0),
    );
    // The ledger would treat an empty list as a return of everything.
    if all.is_empty() {
        Err(invalid_input("name at least one unit to return"))
    } else {
        Ok(all)
    }
}

async fn load_order(form: &mut Dialog<'_>) -> Result<OrderDetails> {
    find_visible_order(form.visit, form.hidden_parameter("order")?).await
}

async fn order_step_intent(
    form: &mut Dialog<'_>,
    details: &OrderDetails,
    step: mall::Step,
) -> FormResult {
    let order = &details.order;
    let returning = form.visit.site.chain.pending_refund(details).await?;
    form.facts.extend(
        order
            .deadline_ms
            .map(|_| ("in_escrow", cells::point_amount_cell(order.kept()))),
    );
    form.facts
        .extend((returning > 0).then(|| ("pending_return", cells::point_amount_cell(returning))));
    form.facts
        .extend((!step.note().is_empty()).then(|| ("note", cells::user_text_cell(step.note()))));

    Ok(Intent::Act(
        Act::Update {
            order: order.id,
            step,
        }
        .body(),
    ))
}

pub(super) async fn checkout(form: &mut Dialog<'_>) -> FormResult {
    let merchant = form.hidden_parameter("merchant")?;
    let shop = form.chain.shop(&merchant).await?;
    let names = &form.visit.names;
    let mut choices = wmall_client::Checkout::default();

    // The proven policy of a shop with a foreign currency has the fees of an earlier exchange rate.
    let policy: mall::Policy = match form.chain.price_list(merchant).await?.currency() {
        Some(_) => form.chain.mall(mall::Query::Policy(merchant)).await?,
        None => form.chain.shop_policy(&merchant).await?,
    };
    let methods = policy.methods;
    if !methods.is_empty() {
        let options = methods.iter().map(|one| {
            (
                &one.name,
                format!("{}, {}", one.name, format_point_amount(one.fee)),
            )
        });
        choices.choices.method = form
            .add_field(Field::select("method", "Delivery", options))
            .text()
            .into();
    }

    if form.visit.has_protocol_4() {
        choices.choices.coupon = form
            .add_field(text_field("coupon", "Coupon").optional())
            .text()
            .into();
    }

    let address = Field::new("textarea", "address", "Delivery address")
        .optional()
        .hint("It is encrypted to the shop, and never reaches the ledger.");
    let address = if shop.terms.address_bucket.is_empty() {
        ""
    } else {
        form.add_field(address).text()
    };

    let mut owned = form.balances(form.loyalty_points_asset_ids()).await?;
    owned.retain(|(_, units)| *units > 0);
    let all = (owned.len() > 1).then(|| {
        (
            ALL_POINTS_OPTION.into(),
            "All my points, and the rest in POINT".into(),
        )
    });
    let option = |(asset, units)| {
        (
            names.symbol_or_id(asset),
            tr!(
                "Up to {}, and the rest in POINT",
                names.format_amount(asset, units)
            ),
        )
    };
    let options = [(String::new(), "POINT".into())]
        .into_iter()
        .chain(all)
        .chain(owned.iter().copied().map(option));

    let about =
        "The payment is held until the order closes, and returns to you if the shop does not ship.";
    let [pay_with] = form.ask(
        "Checkout",
        about,
        [Field::select("pay_with", "Pay with", options)],
    )?;

    let buyer = form.key.account();
    let mut lines = form
        .carts
        .load_and_reconcile(form.chain, &buyer)
        .await?
        .lines;
    lines.retain(|line| line.merchant == merchant);
    if lines.is_empty() {
        return Err(invalid_input("your cart has nothing of this shop").into());
    }

    choices.lines = cart::sku_quantities(&lines);
    choices.reference = cart::order_reference(&lines);
    choices.referrer = lines.iter().rev().find_map(|line| line.referrer);

    if pay_with.text() == ALL_POINTS_OPTION {
        for (asset, units) in owned {
            let Some(merchant) = names
                .points_program_of(asset)
                .map(|program| program.merchant)
            else {
                continue;
            };
            let is_fresh = form
                .chain
                .rate(&merchant)
                .await?
                .is_some_and(|rate| rate.at(now_ms()).until_ms > now_ms());
            if is_fresh
                && choices.pay_with.len() < 8
                && form.chain.quote(Some(merchant), None, units).await? > 0
            {
                choices.pay_with.push(PayWith {
                    merchant,
                    units: None,
                });
            }
        }
    } else if let Some(symbol) = pay_with.non_empty() {
        choices.pay_with.push(PayWith {
            merchant: form.program_by_symbol(symbol).await?.merchant,
            units: None,
        });
    }

    let mut order = form
        .chain
        .checkout(buyer, shop, choices)
        .await
        .map_err(not_found_as_invalid)?;

    form.facts
        .extend(order.charges.iter().flat_map(delivery_and_discount_facts));
    let days = order.purchase.min_return_days;
    form.facts.push((
        "shortest_return_period",
        Cell::new(tr!("{} days", days), days),
    ));
    form.facts.extend(
        order
            .purchase
            .referrer
            .map(|referrer| ("referrer", names.account_cell(&referrer))),
    );

    let (shown, address) = match Vec::from_iter(address.lines()) {
        lines if lines.is_empty() || !order.is_shipped() => (tr!("No address"), None),
        lines => {
            if form.visit.site.service.get().is_none() {
                form.visit.site.required_store()?;
            }
            (lines.join(", "), order.deliver_to(&lines.join("\n"))?)
        }
    };
    form.facts
        .push(("deliver_to", cells::user_text_cell(shown)));

    let rest = Checkout {
        carts: form.carts.clone(),
        buyer,
        lines,
        address,
    };
    Ok(Intent::Order(order.action().body(), rest))
}

/// Serves a form without fields, on which the user only confirms a change to an order, such as
/// withdrawing a return.
async fn confirm_order_step(
    form: &mut Dialog<'_>,
    step: mall::Step,
    title: &'static str,
    about: &'static str,
) -> FormResult {
    let order = load_order(form).await?;
    let [] = form.ask(title, about, [])?;
    order_step_intent(form, &order, step).await
}

pub(super) async fn accept_order(form: &mut Dialog<'_>) -> FormResult {
    confirm_order_step(
        form,
        mall::Step::Accept,
        "Accept the order",
        "You then have a limited time to ship it.",
    )
    .await
}

pub(super) async fn ship_order(form: &mut Dialog<'_>) -> FormResult {
    let order = load_order(form).await?;
    let [tracking] = form.ask(
        "Ship the order",
        "",
        [text_field("tracking", "Tracking number")
            .optional()
            .hint(PUBLIC_TEXT_HINT)],
    )?;

    order_step_intent(
        form,
        &order,
        mall::Step::Ship {
            tracking: tracking.text().into(),
        },
    )
    .await
}

pub(super) async fn reject_order(form: &mut Dialog<'_>) -> FormResult {
    let order = load_order(form).await?;
    let [reason] = form.ask(
        "Reject the order",
        "The buyer is refunded.",
        [reason_field().optional()],
    )?;

    order_step_intent(
        form,
        &order,
        mall::Step::Reject {
            reason: reason.text().into(),
        },
    )
    .await
}

pub(super) async fn withdraw_order(form: &mut Dialog<'_>) -> FormResult {
    let about = "The order is cancelled, and you are refunded.";
    confirm_order_step(form, mall::Step::Cancel, "Withdraw the order", about).await
}

pub(super) async fn confirm_receipt(form: &mut Dialog<'_>) -> FormResult {
    confirm_order_step(
        form,
        mall::Step::Receive,
        "Confirm receipt",
        "This starts the return period.",
    )
    .await
}

pub(super) async fn return_goods(form: &mut Dialog<'_>) -> FormResult {
    /// The largest quantity up to which a drop-down list offers every value.
    const MAX_DROPDOWN_QUANTITY: u32 = 50;
    static FIELD_NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        (0..mall::MAX_LINES)
            .map(|at| format!("line_{at}"))
            .collect()
    });

    let order = load_order(form).await?;
    let products = product_names_and_images(form.visit, &order.lines).await?;

    let mut choices = Vec::new();
    for ((line, (name, _)), field) in order
        .lines
        .iter()
        .zip(products)
        .zip(&*FIELD_NAMES)
        .filter(|((line, _), _)| line.kept() > 0)
    {
        let option = |units| {
            (
                format!("{} = {units}", line.sku),
                tr!("Return {} × {}", units, name),
            )
        };
        let options = (1..line.kept().min(MAX_DROPDOWN_QUANTITY))
            .chain([line.kept()])
            .map(option);
        choices.push(
            form.add_field(Field::select(
                field,
                "Item",
                [(String::new(), tr!("Keep {}", name))]
                    .into_iter()
                    .chain(options),
            )),
        );
    }

    let kind = if order
        .lines
        .iter()
        .any(|line| line.kept() > MAX_DROPDOWN_QUANTITY)
    {
        "textarea"
    } else {
        "hidden"
    };
    let other = Field::new(kind, "goods", "Other quantities")
        .optional()
        .hint("One per line, as SKU = QUANTITY.");
    let [other, reason] = form.ask(
        "Return goods",
        "The shop refunds them when they arrive.",
        [other, reason_field().optional()],
    )?;

    let lines = parse_returned_goods(
        &Vec::from_iter(choices.iter().chain([&other]).map(|choice| choice.text())).join("\n"),
    )?;
    order_step_intent(
        form,
        &order,
        mall::Step::Return {
            lines,
            reason: reason.text().into(),
        },
    )
    .await
}

pub(super) async fn release_payment(form: &mut Dialog<'_>) -> FormResult {
    let about =
        "The shop is paid, and you can then rate the products. You give up any return or dispute.";
    confirm_order_step(form, mall::Step::Close, "Release the payment", about).await
}

pub(super) async fn dispute_order(form: &mut Dialog<'_>) -> FormResult {
    let order = load_order(form).await?;
    let about = "An arbiter decides. Without a ruling in time, the dispute lapses.";
    let [reason] = form.ask("Dispute the order", about, [reason_field()])?;

    order_step_intent(
        form,
        &order,
        mall::Step::Dispute {
            reason: reason.text().into(),
        },
    )
    .await
}

pub(super) async fn rule_on_order(form: &mut Dialog<'_>) -> FormResult {
    let order = load_order(form).await?;
    let refund =
        number_field("refund", "Refund in POINT").hint("Include the price of a disputed return.");
    let penalty = number_field("penalty", "Penalty from the stake in POINT").value(0);
    let [refund, penalty, reason] = form.ask(
        "Rule on the order",
        "The shop gets the rest of the payment.",
        [refund, penalty, reason_field()],
    )?;

    order_step_intent(
        form,
        &order,
        mall::Step::Rule {
            refund: refund.parse_point_units()?,
            penalty: penalty.parse_point_units()?,
            reason: reason.text().into(),
        },
    )
    .await
}

pub(super) async fn rate_product(form: &mut Dialog<'_>) -> FormResult {
    let order = load_order(form).await?;
    let unrated = order
        .lines
        .iter()
        .zip(product_names_and_images(form.visit, &order.lines).await?)
        .filter(|(line, _)| line.stars.is_none());
    let options = unrated.map(|(line, (name, _))| {
        (
            &line.sku,
            format!("{name}, {}", format_point_amount(line.price)),
        )
    });
    let sku = Field::select("sku", "Product", options);
    let stars = Field::select("stars", "Stars", (1..=5).rev().map(|stars| (stars, stars)));
    let [sku, stars] = form.ask(
        "Rate a product",
        "Each product of an order is rated once.",
        [sku, stars],
    )?;

    order_step_intent(
        form,
        &order,
        mall::Step::Rate {
            sku: sku.parse_required()?,
            stars: stars.parse_required()?,
        },
    )
    .await
}

async fn refund(
    form: &mut Dialog<'_>,
    title: &'static str,
    step: fn(bool) -> mall::Step,
) -> FormResult {
    let order = load_order(form).await?;
    let options = [
        ("true", "Put them back in stock"),
        ("false", "They cannot be sold again"),
    ];
    let [restock] = form.ask(
        title,
        "",
        [Field::select("restock", "Returned goods", options)],
    )?;

    order_step_intent(form, &order, step(restock.parse_required()?)).await
}

pub(super) async fn refund_return(form: &mut Dialog<'_>) -> FormResult {
    refund(form, "Refund the return", |restock| mall::Step::Refund {
        restock,
    })
    .await
}

pub(super) async fn refund_order(form: &mut Dialog<'_>) -> FormResult {
    refund(form, "Refund the whole order", |restock| {
        mall::Step::RefundAll { restock }
    })
    .await
}

/// Serves the form with which a buyer withdraws a return and keeps the goods.
pub(super) async fn keep_goods(form: &mut Dialog<'_>) -> FormResult {
    confirm_order_step(
        form,
        mall::Step::WithdrawReturn,
        "Keep the goods",
        "You withdraw your return.",
    )
    .await
}
