//! The forms of the mall. `plans.rs` and `checkout.rs` read them.

use wmall_chain_api::{ChainApiClient, show_amount};
use wmall_chain_runtime::mall::{Query, Shop, WholeOrder};
use wmall_dashboard::Field;
use wmall_ledger::{AccountId, AssetId};

use crate::error::Result;
use crate::http::Params;
use crate::names::point;
use crate::pages::mall::orders::find;
use crate::site::Visit;

/// A form's title, its explanation and its fields.
type Parts = (&'static str, &'static str, Vec<Field>);

fn text(name: &'static str, label: &'static str) -> Field {
    Field::new("text", name, label)
}

fn number(name: &'static str, label: &'static str) -> Field {
    Field::new("decimal", name, label)
}

fn for_order(name: &str, WholeOrder { lines, .. }: &WholeOrder) -> Option<Parts> {
    let public = "Validators and auditors can read it, and it cannot be deleted.";
    let reason = || text("reason", "Reason").hint(public);
    Some(match name {
        "accept_order" => ("Accept the order", "You then have a limited time to ship it.", Vec::new()),
        "ship_order" => {
            ("Ship the order", "", vec![text("tracking", "Tracking number").optional().hint(public)])
        }
        "reject_order" => ("Reject the order", "The buyer is refunded.", vec![reason().optional()]),
        "withdraw_order" => {
            ("Withdraw the order", "The order is cancelled, and you are refunded.", Vec::new())
        }
        "confirm_receipt" => ("Confirm receipt", "This starts the return period.", Vec::new()),
        "return_goods" => {
            let kept = lines
                .iter()
                .filter(|line| line.kept() > 0)
                .map(|line| format!("{} = {}\n", line.sku, line.kept()));
            let goods = Field::new("textarea", "goods", "Goods").value(String::from_iter(kept));
            let goods = goods.hint("One SKU and its quantity per line. Remove what you keep.");
            ("Return goods", "The shop refunds them when they arrive.", vec![goods, reason().optional()])
        }
        "refund_return" => {
            let options = [("true", "Put them back in stock"), ("false", "They cannot be sold again")];
            ("Refund the return", "", vec![Field::select("restock", "Returned goods", options)])
        }
        "release_payment" => (
            "Release the payment",
            "The shop is paid, and you can then rate the products. You give up any return or dispute.",
            Vec::new(),
        ),
        "dispute_order" => (
            "Dispute the order",
            "An arbiter decides. Without a ruling in time, the dispute lapses.",
            vec![reason()],
        ),
        "rule_on_order" => {
            let refund = number("refund", "Refund in POINT").hint("Include the price of a disputed return.");
            (
                "Rule on the order",
                "The shop gets the rest of the payment.",
                vec![refund, number("penalty", "Penalty from the stake in POINT").value(0), reason()],
            )
        }
        "rate_product" => {
            let skus = lines
                .iter()
                .filter(|line| line.stars.is_none())
                .map(|line| (&line.sku, format!("{}, {}", line.sku, point(line.price))));
            let stars = (1..=5).rev().map(|stars| (stars, stars));
            (
                "Rate a product",
                "Each product of an order is rated once.",
                vec![Field::select("sku", "Product", skus), Field::select("stars", "Stars", stars)],
            )
        }
        _ => return None,
    })
}

fn terms(visit: &Visit<'_>, merchant: &AccountId, shop: Option<Shop>) -> Vec<Field> {
    let (bucket, bps, earn) = shop
        .map(|Shop { terms, .. }| (terms.address_bucket, terms.referral_bps, terms.earn))
        .unwrap_or_default();
    let decimals = visit.names.programs.get(merchant).map_or(0, |program| program.decimals);
    vec![
        text("address_bucket", "Bucket for addresses")
            .optional()
            .value(bucket)
            .hint("Buyers store their encrypted addresses in it. Without one, you take no addresses."),
        number("referral", "Referral commission in percent").value(show_amount(bps.into(), 2)),
        number("earn", "Your points earned per POINT").value(show_amount(earn, decimals)),
    ]
}

fn for_shop(name: &str) -> Option<Parts> {
    let bucket = || {
        text("bucket", "Bucket")
            .optional()
            .hint("The store keeps descriptions in it. Buyers must not be able to write to it.")
    };
    Some(match name {
        "close_shop" => ("Close the shop", "It takes no new orders. Open orders continue.", Vec::new()),
        "withdraw_stake" => ("Withdraw the stake", "The shop must have no open orders.", Vec::new()),
        "list_product" => {
            let optional = [
                text("name", "Name").hint("A new product needs a name and a price."),
                number("price", "Price in POINT"),
                number("stock", "Units on hand"),
                text("category", "Category"),
                text("product", "Product code")
                    .hint("Variants of one product share it. By default it is the SKU."),
                text("variant", "Variant"),
                text("limit", "Limit per buyer"),
                number("return_days", "Return period in days"),
                text("attributes", "Attributes").hint("Such as colour=red; material=clay"),
                Field::new("textarea", "description", "Description"),
                text("image", "CID of an image"),
                bucket(),
            ];
            let fields = [text("sku", "SKU")].into_iter().chain(optional.map(Field::optional)).collect();
            ("List or change a product", "An empty field changes nothing.", fields)
        }
        "upload_catalogue" => {
            let columns =
                text("columns", "Other column names").optional().hint("Such as sku=stock_code,name=title");
            let marks = [("", "Detect"), ("point", "Point: 1,234.50"), ("comma", "Comma: 1.234,50")];
            let about = "A CSV file with the columns sku, name, price and stock, and one row per variant. Products that it does not name stay listed.";
            (
                "Upload a catalogue",
                about,
                vec![
                    Field::new("file", "file", "Catalogue"),
                    columns,
                    Field::select("decimal", "Decimal mark", marks),
                    bucket(),
                ],
            )
        }
        "change_stock" => {
            let changes = [("add", "Add"), ("remove", "Write off"), ("set", "Set the units on hand")];
            (
                "Change the stock",
                "",
                vec![
                    text("sku", "SKU"),
                    Field::select("change", "Change", changes),
                    number("units", "Units"),
                ],
            )
        }
        "delist" => ("Delist a variant", "Open orders are not affected.", vec![text("sku", "SKU")]),
        "bid" => {
            let keyword = text("keyword", "Keyword").optional().hint("Without one, the bid is for a banner.");
            let about = "The bid is for the next period. You can raise it, but not lower or withdraw it.";
            (
                "Bid for advertising",
                about,
                vec![text("product", "Product code"), keyword, number("amount", "Bid in WMALL")],
            )
        }
        "buy_report" => ("Buy a market report", "", vec![Field::new("hidden", "report", "")]),
        _ => return None,
    })
}

async fn checkout(visit: &Visit<'_>, shop: Option<Shop>) -> Result<Parts> {
    let (names, mut options) = (&visit.names, vec![(String::new(), "POINT".to_string())]);
    for buyer in visit.viewer.accounts.iter().take(1) {
        let holdings = visit.rpc.account((*buyer).into(), None).await?.holdings;
        let points = holdings
            .iter()
            .filter(|held| held.balance > 0 && names.program_of(AssetId(held.asset)).is_some());
        options.extend(points.map(|held| {
            (
                names.key(AssetId(held.asset)),
                format!("Up to {}, and the rest in POINT", names.amount(AssetId(held.asset), held.balance)),
            )
        }));
    }
    let address = Field::new("textarea", "address", "Delivery address")
        .optional()
        .hint("It is encrypted to the shop, and never reaches the ledger.");
    let address = shop.filter(|shop| !shop.terms.address_bucket.is_empty()).map(|_| address);
    let about = "The payment is held until the order closes, and returns to you if the shop does not ship.";
    Ok((
        "Checkout",
        about,
        address.into_iter().chain([Field::select("pay_with", "Pay with", options)]).collect(),
    ))
}

/// Returns a form, or `None` if it is not one of the mall's.
pub(crate) async fn form(visit: &Visit<'_>, name: &str, values: &Params) -> Result<Option<Parts>> {
    let with = |key, (title, about, fields): Parts| {
        (title, about, [vec![Field::new("hidden", key, "")], fields].concat())
    };
    if let Some(id) = values.optional("order")? {
        return Ok(for_order(name, &find(visit, id).await?).map(|parts| with("order", parts)));
    }
    let Some(merchant) = values.optional("merchant")? else { return Ok(None) };
    let parts = match name {
        "checkout" => Some(checkout(visit, visit.mall(Query::Shop(merchant)).await?).await?),
        "open_shop" | "change_terms" => {
            let about = "Opening a shop pays its stake in POINT. Open orders keep the terms under which they were placed.";
            Some((
                "Terms of the shop",
                about,
                terms(visit, &merchant, visit.mall(Query::Shop(merchant)).await?),
            ))
        }
        _ => for_shop(name),
    };
    Ok(parts.map(|parts| with("merchant", parts)))
}
