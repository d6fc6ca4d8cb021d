//! Shows and changes the cart and the wish list, at `/cart`.

use std::collections::BTreeSet;

use wmall_chain_runtime::mall::{MAX_LINES, OfferedVariant, Query};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Document, Field, Form};

use super::cart::{Cart, CartFiles, CartLine};
use crate::cells::{self, badge, count_cell, point_amount_cell, user_text_cell};
use crate::error::{Result, invalid_input, not_found};
use crate::http::{Params, Reply};
use crate::language::{protect_from_translation, tr};
use crate::pages::mall::frame::{new_buyer_page, product_cell};
use crate::pages::mall::storefront::{fetch_offer, product_cards};
use crate::sign_in::random_token;
use crate::site::Visit;

const MAX_WISH_LIST_ITEMS: usize = 100;

async fn shop_section(
    visit: &Visit<'_>,
    merchant: AccountId,
    lines: &[CartLine],
) -> Result<[Block; 3]> {
    let skus = Vec::from_iter(lines.iter().map(|line| line.sku.clone()));
    let pricing = visit.site.chain.pricing(merchant, skus.clone()).await?;
    let mut variants: Vec<Option<OfferedVariant>> =
        visit.query_mall(Query::Variants { merchant, skus }).await?;
    for (variant, pricing) in variants
        .iter_mut()
        .zip(pricing)
        .filter_map(|(variant, pricing)| variant.as_mut().zip(pricing))
    {
        variant.price = pricing.price_at(wmall_runtime::clock::now_ms());
    }

    let cost = |(line, variant): (&CartLine, &Option<OfferedVariant>)| {
        variant
            .as_ref()
            .map_or(0, |one| one.price.saturating_mul(line.quantity.into()))
    };
    let rows = lines.iter().zip(&variants).map(|entry @ (line, variant)| {
        let stock = match variant {
            None => badge("no longer sold", "danger"),
            Some(one) if one.available < line.quantity.into() => {
                badge(&tr!("only {} left", one.available), "danger")
            }
            Some(_) => badge("in stock", "stable"),
        };
        let (name, price) = variant
            .as_ref()
            .map_or((cells::empty_cell(), cells::empty_cell()), |one| {
                (user_text_cell(&one.name), point_amount_cell(one.price))
            });
        [
            product_cell(line.product, &line.name),
            name,
            price,
            count_cell(line.quantity.into()),
            point_amount_cell(cost(entry)),
            stock,
        ]
    });

    let total = lines
        .iter()
        .zip(&variants)
        .map(cost)
        .fold(0, u64::saturating_add);
    Ok([
        Block::table(
            ("lines", ""),
            ["product", "variant", "price", "quantity", "sum", "stock"],
            rows,
        ),
        Block::Figures(vec![("total", point_amount_cell(total))]),
        visit.form_links(&["checkout"], &format!("?merchant={}", merchant.address())),
    ])
}

pub(crate) async fn cart_page(
    visit: &Visit<'_>,
    carts: &CartFiles,
    account: &AccountId,
) -> Result<Document> {
    let Cart {
        lines,
        wishes,
        sent,
    } = carts.load_and_reconcile(&visit.site.chain, account).await?;
    let mut page = new_buyer_page(visit, "Cart and wish list");
    if !sent.is_empty() {
        let notice = "An order is not confirmed yet. Its goods leave the cart once it is.";
        page = page.section("", [Block::Notice(notice.into())]);
    }

    for merchant in BTreeSet::from_iter(lines.iter().map(|line| line.merchant)) {
        let own = Vec::from_iter(
            lines
                .iter()
                .filter(|line| line.merchant == merchant)
                .cloned(),
        );
        page = page.section(
            &protect_from_translation(&visit.names.name_or_address(&merchant)),
            shop_section(visit, merchant, &own).await?,
        );
    }

    let line = Field::select(
        "line",
        "Product",
        lines
            .iter()
            .map(|line| (&line.nonce, format!("{} ({})", line.name, line.sku))),
    );
    let quantity =
        Field::new("decimal", "quantity", "Quantity").hint("0 removes it from the cart.");
    let change = Block::Form(Form::post("/cart/set", [line, quantity], "Change quantity"));
    page = page.section(
        "",
        [if lines.is_empty() {
            Block::text("Your cart is empty.")
        } else {
            change
        }],
    );

    let offers =
        futures_util::future::try_join_all(wishes.iter().map(|id| fetch_offer(visit, *id))).await?;
    let wish = Field::select(
        "product",
        "Product",
        offers.iter().map(|offer| {
            (
                offer.product.id,
                protect_from_translation(&offer.product.details.name),
            )
        }),
    );
    let remove = (!offers.is_empty())
        .then(|| Block::Form(Form::post("/cart/unwish", [wish], "Remove from wish list")));
    let wished = product_cards(
        visit,
        ("wishes", "Your wish list is empty."),
        &offers,
        &Params::default(),
    );
    Ok(page.section("Wish list", [wished].into_iter().chain(remove)))
}

async fn new_cart_line(visit: &Visit<'_>, account: &AccountId, form: &Params) -> Result<CartLine> {
    let product = fetch_offer(visit, form.parse_required("product")?)
        .await?
        .product;
    let sku = form.parse_required::<String>("sku")?;
    if !product.skus.contains(&sku) {
        return Err(invalid_input("the shop no longer sells this variant"));
    }

    // Ignore an invalid referrer: a damaged link must not prevent a purchase.
    let referrer = form
        .parse_optional("ref")
        .ok()
        .flatten()
        .filter(|referrer| referrer != account);
    let name = product.details.name;
    let nonce = format!("{:.16}", random_token());
    Ok(CartLine {
        merchant: product.merchant,
        sku,
        quantity: form.parse_required("quantity")?,
        product: product.id,
        name,
        referrer,
        nonce,
    })
}

fn add_cart_line(cart: &mut Cart, new: CartLine) -> Result<()> {
    let is_full = cart.lines.len() >= MAX_LINES;
    match cart
        .lines
        .iter_mut()
        .find(|line| (line.merchant, &line.sku) == (new.merchant, &new.sku))
    {
        _ if new.quantity == 0 => return Err(invalid_input("the quantity must be at least 1")),
        Some(line) => {
            line.quantity = line.quantity.saturating_add(new.quantity);
            line.referrer = new.referrer.or(line.referrer);
        }
        None if is_full => {
            return Err(invalid_input(tr!(
                "the cart has {} lines already",
                MAX_LINES
            )));
        }
        None => cart.lines.push(new),
    }
    Ok(())
}

pub(crate) async fn apply_cart_action(
    visit: &Visit<'_>,
    carts: &CartFiles,
    account: &AccountId,
    action: &str,
    form: &Params,
) -> Result<Reply> {
    match action {
        "add" => {
            let line = new_cart_line(visit, account, form).await?;
            carts.update_cart(account, |cart| add_cart_line(cart, line))?;
        }
        "set" => carts.update_cart(account, |cart| {
            let quantity = form.parse_required("quantity")?;
            cart.lines
                .iter_mut()
                .filter(|line| line.nonce == form.text("line"))
                .for_each(|line| line.quantity = quantity);
            cart.lines.retain(|line| line.quantity > 0);
            Ok(())
        })?,
        "wish" | "unwish" => {
            let id = fetch_offer(visit, form.parse_required("product")?)
                .await?
                .product
                .id;
            carts.update_cart(account, |cart| {
                cart.wishes.retain(|wish| *wish != id);
                cart.wishes.extend((action == "wish").then_some(id));
                (cart.wishes.len() <= MAX_WISH_LIST_ITEMS)
                    .then_some(())
                    .ok_or_else(|| invalid_input("the wish list has 100 products already"))
            })?;
        }
        _ => return Err(not_found("there is no such page")),
    }

    Ok(Reply::Redirect("/cart".into()))
}
