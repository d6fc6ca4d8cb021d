//! Puts the mall's actions into words, with everything that their signer agrees to.

use wmall_chain_runtime::mall::{Act, Purchase, Step, StockChange, Units};

use crate::names::{Names, point};

/// Number of lines that a description names.
const SHOWN_LINES: usize = 5;

fn goods(lines: &[Units]) -> String {
    let shown = lines.iter().take(SHOWN_LINES).map(|line| format!("{} × {}", line.quantity, line.sku));
    let rest = lines.len().checked_sub(SHOWN_LINES + 1).map(|rest| format!("and {} more", rest + 1));
    Vec::from_iter(shown.chain(rest)).join(", ")
}

/// An action in words: its verb in the imperative, the same verb in the past tense, and its object.
type Sentence = (&'static str, &'static str, String);

fn step(order: u64, step: &Step) -> Option<Sentence> {
    let order = format!("order {order}");
    Some(match step {
        Step::Accept => ("Accept", "Accepted", order),
        Step::Reject { .. } => ("Reject", "Rejected", order),
        Step::Cancel => ("Cancel", "Cancelled", order),
        Step::Ship { .. } => ("Ship", "Shipped", order),
        Step::Receive => ("Confirm", "Confirmed", format!("the receipt of {order}")),
        Step::Return { lines, .. } if lines.is_empty() => {
            ("Return", "Returned", format!("all goods of {order}"))
        }
        Step::Return { lines, .. } => ("Return", "Returned", format!("{} of {order}", goods(lines))),
        Step::Refund { .. } => ("Refund", "Refunded", format!("the return of {order}")),
        Step::Dispute { .. } => ("Dispute", "Disputed", order),
        Step::Rule { refund, penalty, .. } => (
            "Close",
            "Closed",
            format!("{order} with a refund of {} and a penalty of {}", point(*refund), point(*penalty)),
        ),
        Step::Close => ("Release", "Released", format!("the payment of {order}")),
        Step::Rate { sku, stars } => ("Give", "Gave", format!("{stars} of 5 stars to {sku} of {order}")),
        _ => return None,
    })
}

fn purchase(names: &Names, Purchase { merchant, lines, max_total, convert, .. }: &Purchase) -> String {
    let sold = convert.iter().map(|sale| {
        format!(", converting {} to at least {}", names.points(&sale.merchant, sale.units), point(sale.limit))
    });
    format!(
        "{} from {} for at most {}{}",
        goods(lines),
        names.who(merchant),
        point(*max_total),
        String::from_iter(sold)
    )
}

pub(crate) fn describe(names: &Names, act: &Act, is_done: bool) -> Option<String> {
    let (request, past, rest) = match act {
        Act::Open(_) => ("Open", "Opened", "the shop on these terms".into()),
        Act::Close => ("Close", "Closed", "the shop".into()),
        Act::Unstake => ("Withdraw", "Withdrew", "the shop's stake".into()),
        Act::List { products, .. } => match &products[..] {
            [only] => ("List", "Listed", only.details.name.clone()),
            all => ("List", "Listed", format!("{} products", all.len())),
        },
        Act::Delist { skus, .. } => ("Delist", "Delisted", skus.join(", ")),
        Act::Stock { sku, change: StockChange::Add(units), .. } => {
            ("Add", "Added", format!("{units} × {sku} to the stock"))
        }
        Act::Stock { sku, change: StockChange::Remove(units), .. } => {
            ("Write off", "Wrote off", format!("{units} × {sku}"))
        }
        Act::Stock { sku, change: StockChange::Set(units), .. } => {
            ("Set", "Set", format!("the stock of {sku} to {units}"))
        }
        Act::Place(order) => ("Order", "Ordered", purchase(names, order)),
        Act::Update { order, step: next } => step(*order, next)?,
        Act::Bid { target, product, units, .. } => (
            "Bid",
            "Bid",
            format!("{} to advertise {product} with {target}", names.amount(names.wmall()?, *units)),
        ),
        Act::BuyReport { limit, .. } => {
            ("Buy", "Bought", format!("a market report for at most {}", point(*limit)))
        }
        _ => return None,
    };
    Some(format!("{} {rest}", if is_done { past } else { request }))
}
