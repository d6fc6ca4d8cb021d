//! Descriptions and other properties of the mall's actions that need no state.

use super::action::{Act, Conversion, Movement, Purchase, Step, StockChange, Target, Units};
use super::policy::{DeliveryMethod, Policy, Verification};
use super::promotions::{Coupon, Markdown, SalePrice};
use crate::currencies::describe_in_currency;
use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::wmall::describe_wmall_amount;

fn truncated_list(items: impl ExactSizeIterator<Item: Into<Part>>) -> Part {
    const MAX_ITEMS_SHOWN: usize = 5;
    let count = items.len().saturating_sub(MAX_ITEMS_SHOWN);
    let rest = (count > 0).then(|| message!("and {count} more", count).into());
    Part::List(
        items
            .take(MAX_ITEMS_SHOWN)
            .map(Into::into)
            .chain(rest)
            .collect(),
    )
}

fn describe_goods(lines: &[Units]) -> Part {
    truncated_list(
        lines
            .iter()
            .map(|Units { sku, quantity }| message!("{quantity} × {sku}", quantity, sku)),
    )
}

fn describe_step(order: u64, step: &Step) -> Description {
    match step {
        Step::Accept => say!("[Accept|Accepted] order {order}", order),
        Step::Reject { .. } => say!("[Reject|Rejected] order {order}", order),
        Step::Cancel => say!("[Cancel|Cancelled] order {order}", order),
        Step::Ship { .. } => say!("[Ship|Shipped] order {order}", order),
        Step::Receive => say!("[Confirm|Confirmed] the receipt of order {order}", order),
        Step::Return { lines, .. } if lines.is_empty() => {
            say!("[Return|Returned] all goods of order {order}", order)
        }
        Step::Return { lines, .. } => {
            say!(
                "[Return|Returned] {goods} of order {order}",
                goods = describe_goods(lines),
                order
            )
        }
        Step::Refund { .. } => {
            say!(
                "[Refund|Refunded] the returned or disputed goods of order {order}",
                order
            )
        }
        Step::Dispute { .. } => say!("[Dispute|Disputed] order {order}", order),
        Step::Rule {
            refund, penalty, ..
        } => say!(
            "[Close|Closed] order {order} with a refund of {refund} and a penalty of {penalty}",
            order,
            refund = describe_point_amount(refund),
            penalty = describe_point_amount(penalty)
        ),
        Step::Close => say!("[Release|Released] the payment of order {order}", order),
        Step::Rate { sku, stars } => {
            say!(
                "[Give|Gave] {stars} of 5 stars to {sku} of order {order}",
                stars,
                sku,
                order
            )
        }
        Step::RefundAll { .. } => say!("[Refund|Refunded] all of order {order}", order),
        Step::WithdrawReturn => say!("[Withdraw|Withdrew] the return of order {order}", order),
    }
}

fn describe_purchase(purchase: &Purchase) -> Description {
    let convert = |Conversion {
                       merchant,
                       units,
                       limit,
                   }: &Conversion| {
        let amount = describe_merchant_points(merchant, units);
        message!(
            "converting {amount} to at least {limit}",
            amount,
            limit = describe_point_amount(limit)
        )
        .into()
    };
    let price = [describe_point_amount(&purchase.max_total)]
        .into_iter()
        .chain(purchase.convert.iter().map(convert));

    say!(
        "[Order|Ordered] {goods} from {shop} for at most {price}",
        goods = describe_goods(&purchase.lines),
        shop = purchase.merchant,
        price = Part::list(price)
    )
    .with_reference(&purchase.reference)
}

fn describe_location(location: &String) -> Part {
    if location.is_empty() {
        message!("the main stock").into()
    } else {
        location.into()
    }
}

fn describe_movement(location: Part, movement: &Movement, goods: Part) -> Description {
    match movement {
        Movement::Receipt => say!("[Receive|Received] {goods} in {location}", goods, location),
        Movement::Count => say!("[Count|Counted] {goods} in {location}", goods, location),
        Movement::WriteOff => say!("[Write|Wrote] off {goods} in {location}", goods, location),
        Movement::MoveTo(to) => {
            say!(
                "[Move|Moved] {goods} from {location} to {to}",
                goods,
                location,
                to = describe_location(to)
            )
        }
    }
}

fn describe_policy(policy: &Policy) -> Description {
    let method = |DeliveryMethod { name, fee, .. }: &DeliveryMethod| {
        message!("{name} for {fee}", name, fee = describe_point_amount(fee))
    };

    let mut description = say!("Set the shop's policy");
    description.notes.extend(
        [
            (!policy.methods.is_empty())
                .then(|| ("delivery", Part::list(policy.methods.iter().map(method)))),
            (!policy.locations.is_empty()).then(|| ("locations", Part::list(&policy.locations))),
            policy
                .verification
                .as_ref()
                .map(|Verification { purpose, .. }| ("verification", Part::from(&purpose.name))),
            (policy.second_level_bps > 0)
                .then_some(("second_level", Part::Share(policy.second_level_bps))),
        ]
        .into_iter()
        .flatten(),
    );
    description
}

fn describe_start_time(from_ms: u64) -> Part {
    if from_ms == 0 {
        message!("now").into()
    } else {
        Part::Time(from_ms)
    }
}

fn describe_markdown(Markdown { sku, sale }: &Markdown) -> Message {
    let Some(SalePrice {
        price,
        from_ms,
        until_ms,
    }) = *sale
    else {
        return message!("{sku} to its list price", sku);
    };
    message!(
        "{sku} to {price} from {from} until {until}",
        sku,
        price = describe_point_amount(&price),
        from = describe_start_time(from_ms),
        until = Time(until_ms)
    )
}

fn describe_coupon(coupon: &Coupon) -> Description {
    let mut description = say!(
        "[Issue|Issued] the coupon {code} for {discount} off, from {from} until {until}",
        code = &coupon.code,
        discount = coupon.discount,
        from = describe_start_time(coupon.from_ms),
        until = Time(coupon.until_ms)
    );
    description.notes.extend(
        [
            (coupon.min_total > 0).then(|| ("minimum", describe_point_amount(&coupon.min_total))),
            coupon.max_uses.map(|uses| ("maximum_uses", uses.into())),
            coupon.per_buyer.map(|uses| ("uses_per_buyer", uses.into())),
        ]
        .into_iter()
        .flatten(),
    );
    description
}

/// Changes the unit of all amounts in a part from POINT to a currency.
fn change_unit(part: &mut Part, currency: &str) {
    match part {
        Part::Quantity {
            units, decimals, ..
        } => *part = describe_in_currency(*units, *decimals, currency),
        Part::List(items) => items
            .iter_mut()
            .for_each(|item| change_unit(item, currency)),
        Part::Phrase(phrase) => phrase
            .arguments
            .values_mut()
            .for_each(|argument| change_unit(argument, currency)),
        _ => {}
    }
}

fn describe_in_shop_currency(plain: &Act, currency: &str) -> Description {
    let mut description = plain.describe(None);
    let arguments = description.sentence.arguments.values_mut();
    let notes = description.notes.iter_mut().map(|(_, note)| note);

    arguments
        .chain(notes)
        .for_each(|part| change_unit(part, currency));
    description
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Open(terms) => say!("[Open|Opened] the shop")
                .note("referral", Part::Share(terms.referral_bps))
                .note(
                    "earn",
                    message!("{units} units of points per POINT", units = terms.earn),
                )
                .note("addresses", &terms.address_bucket),
            Self::Close => say!("[Close|Closed] the shop"),
            Self::Unstake => say!("[Withdraw|Withdrew] the shop's stake"),
            Self::List { merchant, products } => match &products[..] {
                [only] => say!("[List|Listed] {name}", name = &only.details.name),
                all => say!("[List|Listed] {count} products", count = all.len()),
            }
            .note("shop", merchant),
            Self::Delist { merchant, skus } => say!(
                "[Delist|Delisted] {skus}",
                skus = truncated_list(skus.iter())
            )
            .note("shop", merchant),
            Self::Stock {
                merchant,
                sku,
                change,
                reference,
            } => match change {
                StockChange::Add(units) => {
                    say!("[Add|Added] {units} × {sku} to the stock", units, sku)
                }
                StockChange::Remove(units) => say!("[Write|Wrote] off {units} × {sku}", units, sku),
                StockChange::Set(units) => say!("Set the stock of {sku} to {units}", sku, units),
            }
            .note("shop", merchant)
            .with_reference(reference),
            Self::Place(purchase) => describe_purchase(purchase),
            Self::Checkout { purchase, choices } => describe_purchase(purchase)
                .note("delivery", &choices.method)
                .note("coupon", &choices.coupon),
            Self::SetPolicy { merchant, policy } => describe_policy(policy).note("shop", merchant),
            Self::SetSales {
                merchant,
                markdowns,
            } => say!(
                "Set the prices of {skus}",
                skus = truncated_list(markdowns.iter().map(describe_markdown))
            )
            .note("shop", merchant),
            Self::SetServices {
                merchant,
                skus,
                is_service,
            } => match is_service {
                true => say!(
                    "[Mark|Marked] {skus} as services",
                    skus = truncated_list(skus.iter())
                ),
                false => say!(
                    "[Mark|Marked] {skus} as goods",
                    skus = truncated_list(skus.iter())
                ),
            }
            .note("shop", merchant),
            Self::SetCoupon { merchant, coupon } => describe_coupon(coupon).note("shop", merchant),
            Self::EndCoupon { merchant, code } => {
                say!("[End|Ended] the coupon {code}", code).note("shop", merchant)
            }
            Self::Inventory {
                merchant,
                location,
                movement,
                lines,
                reference,
            } => describe_movement(describe_location(location), movement, describe_goods(lines))
                .note("shop", merchant)
                .with_reference(reference),
            Self::Block {
                merchant,
                buyer,
                is_blocked,
            } => match is_blocked {
                true => say!("[Block|Blocked] the orders of {buyer}", buyer),
                false => say!("[Unblock|Unblocked] the orders of {buyer}", buyer),
            }
            .note("shop", merchant),
            Self::OfferReports(prices) => {
                let prices = Part::list(
                    [prices.market, prices.category, prices.product]
                        .iter()
                        .map(describe_point_amount),
                );
                say!(
                    "[Offer|Offered] reports by market, category and product for {prices}",
                    prices
                )
            }
            Self::ShareSales {
                provider: Some(provider),
            } => {
                say!("[Share|Shared] the shop's sales with {provider}", provider)
            }
            Self::ShareSales { provider: None } => say!("[Stop|Stopped] sharing the shop's sales"),
            Self::BuyProviderReport {
                member,
                provider,
                detail,
                limit,
                ..
            } => say!(
                "[Buy|Bought] a report by {detail} from {provider} for at most {limit}",
                detail = Part::from_variant_name(detail),
                provider,
                limit = describe_point_amount(limit)
            )
            .note("account", member),
            Self::Update { order, step } => describe_step(*order, step),
            Self::Refund { order, refund } => {
                refund.describe(message!("order {order}", order), describe_point_amount)
            }
            Self::RefundBill { bill, refund } => {
                let what = message!("the bill {bill}", bill = &bill.reference);
                refund.describe(what, |units| bill.format_amount(units))
            }
            Self::NoteCash(note) => note.describe(),
            Self::CancelBill { bill, .. } => {
                say!("[Cancel|Cancelled] the bill {bill}", bill = &bill.reference)
            }
            Self::SetCurrency { currency } => say!(
                "Set the shop's currency to {code}",
                code = currency.clone().unwrap_or("POINT".into())
            ),
            Self::InCurrency {
                currency,
                merchant,
                change,
            } => describe_in_shop_currency(&change.clone().into_plain_action(*merchant), currency),
            Self::SetRules { merchant, rules } => {
                let term = |is_set| Part::from_variant_name(if is_set { "yes" } else { "no" });
                say!("Set the rules of {merchant}", merchant)
                    .note("return_voids_coupon", term(rules.return_voids_coupon))
                    .note("only_invited_referrers", term(rules.only_invited_referrers))
            }
            Self::Bid {
                merchant,
                target,
                product,
                units,
            } => {
                let place = match target {
                    Target::Banner => message!("a banner"),
                    Target::Keyword(word) => message!("the keyword {word}", word),
                };
                say!(
                    "Bid {amount} to advertise {product} with {place}",
                    amount = describe_wmall_amount(units),
                    product,
                    place
                )
                .note("shop", merchant)
            }
            Self::BuyReport {
                merchant, limit, ..
            } => say!(
                "[Buy|Bought] a market report for at most {limit}",
                limit = describe_point_amount(limit)
            )
            .note("shop", merchant),
        }
    }

    /// Treats every step of an existing order as a follow-up, so that a buyer can send it without a
    /// fee sponsor. The sponsor is often the shop, which could otherwise block a dispute.
    fn is_follow_up(&self) -> bool {
        matches!(self, Self::Update { .. })
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::List { merchant, .. }
            | Self::Delist { merchant, .. }
            | Self::Stock { merchant, .. }
            | Self::Bid { merchant, .. }
            | Self::SetRules { merchant, .. }
            | Self::InCurrency { merchant, .. }
            | Self::NoteCash(crate::bills::CashNote { merchant, .. })
            | Self::CancelBill {
                bill: crate::bills::Bill { merchant, .. },
                ..
            }
            | Self::RefundBill {
                bill: crate::bills::Bill { merchant, .. },
                ..
            }
            | Self::SetPolicy { merchant, .. }
            | Self::SetSales { merchant, .. }
            | Self::SetServices { merchant, .. }
            | Self::SetCoupon { merchant, .. }
            | Self::EndCoupon { merchant, .. }
            | Self::Inventory { merchant, .. }
            | Self::Block { merchant, .. }
            | Self::BuyProviderReport {
                member: merchant, ..
            }
            | Self::BuyReport { merchant, .. } => vec![merchant],
            Self::Place(purchase) | Self::Checkout { purchase, .. } => vec![purchase.merchant],
            Self::ShareSales { provider } => provider.into_iter().collect(),
            Self::Open(_)
            | Self::Close
            | Self::Unstake
            | Self::Update { .. }
            | Self::Refund { .. }
            | Self::SetCurrency { .. }
            | Self::OfferReports(_) => Vec::new(),
        }
    }

    /// Returns the most that the action can take from the sender. The actions carry no asset ids,
    /// so the same amount is returned whichever asset is asked about.
    ///
    /// Opening a shop gives `u64::MAX`, because the stake to pay cannot be known without the state.
    fn outgoing(&self, _: AssetId) -> u64 {
        match self {
            Self::Open(_) => u64::MAX,
            Self::Place(purchase) | Self::Checkout { purchase, .. } => purchase
                .convert
                .iter()
                .map(|sale| sale.units)
                .fold(purchase.max_total, u64::saturating_add),
            Self::Bid { units, .. }
            | Self::BuyReport { limit: units, .. }
            | Self::BuyProviderReport { limit: units, .. } => *units,
            Self::RefundBill { bill, refund } if !bill.in_points => refund.units.unwrap_or(0),
            _ => 0,
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        // Only auditors may see these actions. One that closes an order also pays the referrer, who
        // must not learn who the buyer is.
        matches!(self, Self::Update { .. } | Self::Refund { .. }).then_some(Visibility {
            audience: Audience::Auditors,
            is_batch: true,
        })
    }

    fn since(&self) -> u16 {
        match self {
            Self::Update {
                step: Step::RefundAll { .. } | Step::WithdrawReturn,
                ..
            } => 4,
            Self::Open(_)
            | Self::Close
            | Self::Unstake
            | Self::List { .. }
            | Self::Delist { .. }
            | Self::Stock { .. }
            | Self::Place(_)
            | Self::Update { .. }
            | Self::Bid { .. }
            | Self::BuyReport { .. } => 0,
            Self::Refund { .. }
            | Self::RefundBill { .. }
            | Self::SetRules { .. }
            | Self::SetCurrency { .. }
            | Self::InCurrency { .. }
            | Self::CancelBill { .. } => 5,
            Self::NoteCash(_) => 6,
            _ => 4,
        }
    }

    fn is_exit(&self) -> bool {
        matches!(
            self,
            Self::Unstake | Self::CancelBill { .. } | Self::Refund { .. } | Self::RefundBill { .. }
        )
    }
}
