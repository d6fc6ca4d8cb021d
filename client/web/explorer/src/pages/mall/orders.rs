//! Lists of orders, and an order's page with the steps that its caller may take.

use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::mall::{
    Charges, Line, Order, OrderDetails, OrderNotice, OrderState, PAGE_SIZE, Party, Query, Step,
};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Cell, Document};

use super::frame::{self, new_buyer_page};
use crate::cells::{self, badge, count_cell, point_amount_cell, user_text_cell, variant_label};
use crate::error::{Result, denied, not_found, translate_as_sentence};
use crate::http::Params;
use crate::language::tr;
use crate::site::Visit;

fn state_badge(state: OrderState) -> Cell {
    use OrderState::{Cancelled, Closed, Disputed, Expired, Rejected, Returned};
    let grade = match state {
        Closed | Returned | Cancelled => "stable",
        Disputed | Rejected | Expired => "danger",
        _ => "warning",
    };
    badge(&variant_label(state), grade)
}

/// Returns a page of a list of orders, which continues after the order in the parameter `after`.
pub(super) async fn orders_table(
    visit: &Visit<'_>,
    mut orders: Query,
    path: &str,
    query: &Params,
) -> Result<[Block; 2]> {
    if let Some(after) = query.parse_optional("after")? {
        orders = orders.after(after);
    }
    let all: Vec<Order> = visit.query_mall(orders).await?;

    let rows = all.iter().map(|order| {
        let times = [order.entered_ms(OrderState::Placed), order.deadline_ms];
        let [placed, deadline] =
            times.map(|at| at.map_or_else(cells::empty_cell, cells::time_cell));
        [
            cells::order_cell(order.id),
            placed,
            visit.names.account_cell(&order.merchant),
            state_badge(order.state),
            point_amount_cell(order.total),
            deadline,
        ]
    });

    let more = all
        .get(PAGE_SIZE - 1)
        .map(|last| ("more", query.url(path, &[("after", &last.id.to_string())])));
    let columns = ["order", "placed", "shop", "state", "total", "deadline"];
    Ok([
        Block::table(("orders", "There are no orders."), columns, rows),
        Block::Links(more.into_iter().collect()),
    ])
}

pub(super) async fn purchases_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let buyer = *visit
        .viewer
        .accounts
        .first()
        .ok_or_else(|| denied("this page is not public", "Sign in to see your orders."))?;

    let orders = orders_table(
        visit,
        Query::Purchases {
            buyer,
            before: None,
        },
        "/orders",
        query,
    )
    .await?;
    let page = new_buyer_page(visit, "Your orders")
        .live()
        .section("", orders);

    if !visit.has_protocol_4() {
        return Ok(page);
    }
    Ok(page.section(
        "",
        [Block::Facts(vec![frame::credit_rating_fact(
            visit.query_mall(Query::BuyerRating(buyer)).await?,
        )])],
    ))
}

/// Returns a table of the state changes that an account's orders went through in the last seven
/// days.
pub(crate) async fn recent_changes_table(visit: &Visit<'_>, account: AccountId) -> Result<Block> {
    let since_ms = wmall_runtime::clock::now_ms().saturating_sub(7 * wmall_ledger::DAY_MS);
    let all: Vec<OrderNotice> = visit
        .query_mall(Query::Notices { account, since_ms })
        .await?;
    let rows = all.iter().take(PAGE_SIZE).map(|one| {
        [
            cells::time_cell(one.at_ms),
            cells::order_cell(one.order),
            state_badge(one.state),
            user_text_cell(&one.note),
        ]
    });
    Ok(Block::table(
        ("order_notices", "No order has changed in the last week."),
        ["time", "order", "state", "note"],
        rows,
    ))
}

pub(super) async fn disputed_orders_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    visit.check_viewer_may_see(Audience::Governance)?;
    let orders = orders_table(
        visit,
        Query::Disputes { from: 0 },
        "/orders/disputed",
        query,
    )
    .await?;
    Ok(new_buyer_page(visit, "Disputed orders")
        .live()
        .section("", orders))
}

/// Returns an order that the caller may see.
pub(crate) async fn find_visible_order(visit: &Visit<'_>, id: u64) -> Result<OrderDetails> {
    let viewer = &visit.viewer;
    let parties = viewer.accounts.iter().map(|party| Query::Order {
        id,
        party: Some(*party),
    });
    let privileged_queries = [
        viewer.governs.then_some(Query::Dispute(id)),
        viewer
            .is_auditor
            .then_some(Query::Order { id, party: None }),
    ];

    for query in Vec::from_iter(parties.chain(privileged_queries.into_iter().flatten())) {
        if let Some(order) = visit.query_mall(query).await? {
            return Ok(order);
        }
    }

    // Only auditors learn that an order does not exist. Other callers are denied either way.
    visit.check_viewer_may_see(Audience::Auditors)?;
    Err(not_found("there is no such order").with_hint("Check its number."))
}

/// Returns the current name of each line's product, and the path of its picture.
pub(crate) async fn product_names_and_images(
    visit: &Visit<'_>,
    lines: &[Line],
) -> Result<Vec<(String, Option<String>)>> {
    let describe = |line: Line| async move {
        let offer = super::storefront::fetch_offer(visit, line.product).await?;
        let details = offer.product.details;
        let has_image = visit.site.store.is_some() && !details.images.is_empty();
        let variant = offer
            .variants
            .iter()
            .find(|one| one.sku == line.sku && !one.name.is_empty());
        let name = variant.map_or(details.name.clone(), |one| {
            format!("{} ({})", details.name, one.name)
        });
        Ok((
            name,
            has_image.then(|| format!("/mall/products/{}/images/0", line.product)),
        ))
    };

    stream::iter(lines.to_vec())
        .map(describe)
        .buffered(16)
        .try_collect()
        .await
}

/// Returns the names of the forms that the caller can use for an order now.
fn available_order_forms(visit: &Visit<'_>, order: &Order) -> Vec<&'static str> {
    let text = String::new;
    let all = [
        ("accept_order", Step::Accept),
        ("ship_order", Step::Ship { tracking: text() }),
        ("reject_order", Step::Reject { reason: text() }),
        ("withdraw_order", Step::Cancel),
        ("confirm_receipt", Step::Receive),
        (
            "return_goods",
            Step::Return {
                lines: Vec::new(),
                reason: text(),
            },
        ),
        ("refund_return", Step::Refund { restock: true }),
        ("refund_order", Step::RefundAll { restock: true }),
        ("keep_goods", Step::WithdrawReturn),
        ("release_payment", Step::Close),
        ("dispute_order", Step::Dispute { reason: text() }),
        (
            "rule_on_order",
            Step::Rule {
                refund: 0,
                penalty: 0,
                reason: text(),
            },
        ),
        (
            "rate_product",
            Step::Rate {
                sku: text(),
                stars: 0,
            },
        ),
    ];

    let party = match &visit.viewer.accounts {
        accounts if accounts.first() == Some(&order.buyer) => Party::Buyer,
        accounts if accounts.contains(&order.merchant) => Party::Merchant,
        _ => Party::Arbiter,
    };
    all.into_iter()
        .filter(|(_, step)| step.party(order.state) == Some(party))
        .map(|(name, _)| name)
        .collect()
}

pub(crate) fn delivery_and_discount_facts(
    charges: &Charges,
) -> impl Iterator<Item = (&'static str, Cell)> + use<> {
    let text = format!("{} {}", variant_label(charges.fulfilment), charges.method);
    [
        Some((
            "fulfilment",
            Cell::new(text.trim(), serde_json::json!(charges)).class("words"),
        )),
        (!charges.location.is_empty()).then(|| ("location", user_text_cell(&charges.location))),
        (charges.delivery_fee > 0)
            .then(|| ("delivery_fee", point_amount_cell(charges.delivery_fee))),
        (charges.discount > 0).then(|| ("discount", point_amount_cell(charges.discount))),
    ]
    .into_iter()
    .flatten()
}

pub(super) async fn order_page(visit: &Visit<'_>, id: u64) -> Result<Document> {
    let OrderDetails {
        order,
        lines,
        charges,
    } = find_visible_order(visit, id).await?;

    let figures = vec![
        ("state", state_badge(order.state)),
        ("total", point_amount_cell(order.total)),
        ("refunded", point_amount_cell(order.refunded)),
    ];
    let mut facts = vec![
        ("shop", frame::shop_cell(visit, &order.merchant)),
        ("buyer", visit.account_link(&order.buyer)),
    ];
    if let Some(at_ms) = order.deadline_ms {
        facts.extend([
            ("deadline", cells::time_cell(at_ms)),
            (
                "at_the_deadline",
                user_text_cell(translate_as_sentence(order.default_outcome())),
            ),
        ]);
    }
    facts.extend(charges.iter().flat_map(delivery_and_discount_facts));
    facts.extend(
        order
            .referrer
            .map(|referrer| ("referrer", visit.account_link(&referrer))),
    );
    if let Some(paid) = order.payout {
        facts.extend([
            ("proceeds", point_amount_cell(paid.proceeds)),
            ("platform_fee", point_amount_cell(paid.fee)),
            ("commission", point_amount_cell(paid.commission)),
        ]);
        facts.extend((paid.points > 0).then(|| {
            (
                "points_earned",
                Cell::text(visit.names.format_points(&order.merchant, paid.points)),
            )
        }));
    }

    let address = order
        .delivery
        .as_ref()
        .filter(|_| visit.can_sign)
        .map(|_| ("delivery_address", format!("/orders/{id}/address")));
    let thread = (visit.can_sign && visit.has_protocol_4())
        .then(|| ("messages", format!("/messages?order={id}")));
    let head = [
        Block::Figures(figures),
        Block::Facts(facts),
        visit.form_links(
            &available_order_forms(visit, &order),
            &format!("?order={id}"),
        ),
        Block::Links(address.into_iter().chain(thread).collect()),
    ];

    let rows = lines
        .iter()
        .zip(product_names_and_images(visit, &lines).await?)
        .map(|(line, (name, image))| {
            let [quantity, returning, returned] = [line.quantity, line.returning, line.returned]
                .map(|units| count_cell(units.into()));
            let return_by = order.return_by_ms(line).map(cells::time_cell);
            let stars = line.stars.map(|stars| count_cell(stars.into()));
            let [return_by, stars] =
                [return_by, stars].map(|cell| cell.unwrap_or_else(cells::empty_cell));
            [
                frame::product_cell(line.product, &name).image(image),
                user_text_cell(&line.sku),
                point_amount_cell(line.price),
                quantity,
                returning,
                returned,
                return_by,
                stars,
            ]
        });
    let lines = Block::table(
        ("lines", ""),
        [
            "product",
            "sku",
            "price",
            "quantity",
            "returning",
            "returned",
            "return_by",
            "stars",
        ],
        rows,
    );

    let history = order.history.iter().map(|change| {
        [
            cells::time_cell(change.at_ms),
            state_badge(change.state),
            user_text_cell(&change.note),
        ]
    });
    let history = Block::table(("history", ""), ["time", "state", "note"], history);

    let page = new_buyer_page(visit, tr!("Order {}", id))
        .section("", head)
        .section("Goods", [lines])
        .section("History", [history]);
    Ok(if order.deadline_ms.is_some() {
        page.live()
    } else {
        page
    })
}
