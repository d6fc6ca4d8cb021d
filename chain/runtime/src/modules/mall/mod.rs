//! The mall module: shops and their catalogues, orders with payment in escrow, advertising, and market reports.
//! docs/business/design/mall.md describes the rules.

mod action;
mod ads;
mod catalogue;
mod charges;
mod currency;
mod describe;
mod error;
mod escrow;
mod index;
mod invariants;
mod inventory;
mod matching;
mod notices;
mod order;
mod parameters;
mod place;
mod policy;
mod positions;
mod promotions;
mod providers;
mod prune;
mod query;
mod refund_tables;
mod refunds;
mod reports;
mod rules;
mod shops;
mod state;
mod steps;
mod storefront;
mod trust;
mod units;
mod words;

use self::action::Due;
pub use self::action::{
    Act, Conversion, Detail, Event, Listing, Movement, PriceChange, Purchase, ReportPrices, Step,
    StockChange, Target, Units, Variant,
};
pub use self::ads::{Auction, Bid};
pub use self::charges::{CHARGES, Charges, Choices, Fulfilment, OrderQuote};
pub use self::currency::SHOP_CURRENCIES;
use self::error::Error;
pub use self::index::Category;
pub use self::inventory::{LocalStock, RecordedUnits, StockRecord};
pub use self::matching::{Clause, SearchIndex};
pub use self::notices::OrderNotice;
pub use self::order::{Change, Delivery, LINES, Line, ORDERS, Order, OrderState, Payout};
pub use self::parameters::STAKE;
pub(crate) use self::place::{MAX_CONVERSIONS, sell_points};
pub use self::policy::{
    DeliveryMethod, FOREIGN_POLICIES, MAX_METHODS, POLICIES, Policy, SHOP_RULES, ShopRules,
    Verification,
};
pub use self::promotions::{Coupon, Discount, IssuedCoupon, Markdown, Pricing, SalePrice};
pub use self::providers::{DataProvider, ProviderReport, ReportRow};
pub use self::query::{OrderDetails, Query, WholeOrder};
pub use self::refund_tables::{COUPON_MINIMUMS, LATE_REFUNDS, LateRefunds};
pub use self::reports::{Group, Report};
pub use self::rules::{
    DEFAULT_RETURN_DAYS, MAX_BATCH, MAX_LINES, MAX_LISTINGS, MAX_VARIANTS, MIN_GROUP, PAGE_SIZE,
};
#[doc(hidden)]
pub use self::rules::{MAX_CODE, MAX_TITLE};
pub use self::state::{
    Attribute, Details, FileHash, PRODUCTS, Product, Ratings, SHOPS, Shop, Stock, Terms,
};
pub use self::steps::Party;
pub use self::storefront::{Offer, OfferedVariant, Results, Search, score};
pub use self::trust::{Conduct, CreditRating, ShopCustomer};
use crate::members::{Member, Right, authorize_merchant_or_staff};
use crate::modules::prelude::*;
use crate::payments::{run_once_per_reference, run_refund_once};

/// Returns a merchant that has a shop, if the sender may change its prices.
fn authorize_shop_change(context: &Context<'_, '_>, merchant: &AccountId) -> Outcome<Member> {
    let member = authorize_merchant_or_staff(context, merchant, Right::Finance)?;
    shops::load_shop(context, merchant).map(|_| member)
}

/// Returns a merchant, if the sender may change its stock.
fn authorize_stock_change(context: &Context<'_, '_>, merchant: &AccountId) -> Outcome<Member> {
    authorize_merchant_or_staff(context, merchant, Right::Till)
        .or_else(|_| authorize_merchant_or_staff(context, merchant, Right::Finance))
}

fn place_order_unless_duplicate(
    context: &mut Context<'_, '_>,
    purchase: Purchase,
    choices: Choices,
) -> Outcome {
    // Compare duplicates by merchant and order lines only. A client that retries fetches new prices
    // and encrypts the delivery address again, so the other fields can differ.
    let goods = Body {
        module: MALL_MODULE,
        payload: encode(&(purchase.merchant, &purchase.lines)),
    };
    run_once_per_reference(context, &purchase.reference.clone(), &goods, |context| {
        place::place_order(context, purchase, choices)
    })
}

/// Fails unless prices in this currency, or in POINT if it is empty, are those of the merchant's shop.
fn check_shop_currency(context: &Context<'_, '_>, merchant: &AccountId, stated: &str) -> Outcome {
    let own = currency::currency_entry(context, merchant)?.unwrap_or_default();
    ensure(own == stated, Error::WrongShopCurrency)
}

pub(crate) struct Mall;

impl Module for Mall {
    const NUMBER: u16 = MALL_MODULE;
    const NAME: &'static str = action::MODULE_NAME;
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[
        &SHOPS,
        &PRODUCTS,
        &POLICIES,
        &SHOP_RULES,
        &SHOP_CURRENCIES,
        &FOREIGN_POLICIES,
    ];

    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let (act, currency) = match act {
            Act::InCurrency {
                currency,
                merchant,
                change,
            } => (change.into_plain_action(merchant), currency),
            plain => (plain, String::new()),
        };
        if let Some(merchant) = act.repriced_shop() {
            check_shop_currency(context, &merchant, &currency)?;
        }

        match act {
            Act::InCurrency { .. } => Err(Code::Malformed.into()),
            Act::SetCurrency { currency } => shops::set_shop_currency(context, currency),
            Act::Open(terms) => shops::open_shop(context, terms),
            Act::Close => shops::close_shop(context),
            Act::Unstake => shops::withdraw_shop_stake(context),
            Act::List { merchant, products } => catalogue::list_products(
                context,
                &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                products,
            ),
            Act::Delist { merchant, skus } => catalogue::delist_variants(
                context,
                authorize_merchant_or_staff(context, &merchant, Right::Finance)?.account,
                skus,
            ),
            Act::Stock {
                merchant,
                ref sku,
                change,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                let shop = authorize_stock_change(context, &merchant)?;

                let (movement, quantity) = match change {
                    StockChange::Add(units) => (Movement::Receipt, units),
                    StockChange::Remove(units) => (Movement::WriteOff, units),
                    StockChange::Set(units) => (Movement::Count, units),
                };
                let line = Units {
                    sku: sku.clone(),
                    quantity,
                };
                StockRecord::new(context, "", movement, reference).apply(context, &shop, &[line])
            }),
            Act::Inventory {
                merchant,
                ref location,
                ref movement,
                ref lines,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                let shop = authorize_stock_change(context, &merchant)?;
                StockRecord::new(context, location, movement.clone(), reference)
                    .apply(context, &shop, lines)
            }),
            Act::Place(purchase) => {
                place_order_unless_duplicate(context, *purchase, Choices::default())
            }
            Act::Checkout { purchase, choices } => {
                place_order_unless_duplicate(context, *purchase, choices)
            }
            Act::SetPolicy { merchant, policy } => {
                policy.save(context, &authorize_shop_change(context, &merchant)?.account)
            }
            Act::SetSales {
                merchant,
                markdowns,
            } => promotions::set_sale_prices(
                context,
                authorize_shop_change(context, &merchant)?.account,
                markdowns,
            ),
            Act::SetServices {
                merchant,
                skus,
                is_service,
            } => promotions::set_variant_service_flags(
                context,
                authorize_shop_change(context, &merchant)?.account,
                skus,
                is_service,
            ),
            Act::SetCoupon { merchant, coupon } => promotions::set_coupon(
                context,
                authorize_shop_change(context, &merchant)?.id,
                coupon,
            ),
            Act::EndCoupon { merchant, code } => promotions::end_coupon(
                context,
                authorize_shop_change(context, &merchant)?.id,
                &code,
            ),
            Act::Block {
                merchant,
                buyer,
                is_blocked,
            } => trust::set_buyer_blocked(
                context,
                authorize_shop_change(context, &merchant)?.id,
                buyer,
                is_blocked,
            ),
            Act::OfferReports(prices) => providers::set_report_prices(context, prices),
            Act::ShareSales { provider } => providers::set_shop_data_provider(
                context,
                shops::load_shop(context, &context.sender)?.merchant,
                provider,
            ),
            Act::BuyProviderReport {
                member,
                provider,
                until_ms,
                detail,
                limit,
            } => {
                let buyer = authorize_merchant_or_staff(context, &member, Right::Finance)?;
                providers::buy_report(context, &buyer, &provider, until_ms, detail, limit)
            }
            Act::Refund { order, ref refund } => {
                run_refund_once(context, &order, &refund.reference, &act.body(), |context| {
                    refunds::refund_order(context, order, refund)
                })
            }
            Act::RefundBill {
                ref bill,
                ref refund,
            } => run_refund_once(context, bill, &refund.reference, &act.body(), |context| {
                crate::bills::refund_bill(context, bill, refund)
            }),
            Act::NoteCash(ref note) => {
                run_once_per_reference(context, &note.reference, &act.body(), |context| {
                    note.check(context)
                })
            }
            Act::CancelBill { bill, as_till } => crate::bills::cancel_bill(context, bill, as_till),
            Act::SetRules { merchant, rules } => {
                context.put(
                    &SHOP_RULES,
                    &authorize_shop_change(context, &merchant)?.account,
                    &rules,
                );
                Ok(())
            }
            Act::Update { order, step } => steps::apply_order_step(context, order, step),
            Act::Bid {
                merchant,
                target,
                product,
                units,
            } => ads::place_bid(
                context,
                &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                &target,
                product,
                units,
            ),
            Act::BuyReport {
                merchant,
                until_ms,
                limit,
            } => reports::buy_report(
                context,
                &authorize_merchant_or_staff(context, &merchant, Right::Finance)?,
                until_ms,
                limit,
            ),
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        match due {
            Due::Order(order) => steps::handle_order_timeout(context, order),
            Due::Prune(order) => prune::remove_order(context, order),
            Due::Migrate(from) => {
                if from == 0 {
                    context.schedule(context.time, encode(&Due::DropIndex));
                }
                prune::migrate_legacy_orders_batch(context, from)
            }
            Due::Tally {
                provider,
                order,
                buyer,
            } => {
                providers::add_order_to_report(context, provider, order, buyer);
                Ok(())
            }
            Due::DropEdition(at) => {
                providers::delete_expired_report_batch(context, at);
                Ok(())
            }
            Due::DropIndex => {
                index::delete_legacy_index_batch(context);
                Ok(())
            }
            Due::Auction(at) => ads::decide_or_end_auction(context, at),
        }
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        invariants::first_violation(state)
    }

    fn readers(key: &Key, state: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        let Some(at) = ORDERS
            .position_of(key)
            .or(LINES.position_of(key))
            .or(CHARGES.position_of(key))
            .or(LATE_REFUNDS.position_of(key))
            .or(COUPON_MINIMUMS.position_of(key))
        else {
            return Ok(Vec::new());
        };

        // Anyone may learn that an order does not exist.
        let Some(order) = state.get(&ORDERS, &at)? else {
            return Ok(vec![Audience::Everyone]);
        };

        let arbiters = order
            .entered_ms(OrderState::Disputed)
            .map(|_| Audience::Governance);
        Ok([order.buyer, order.merchant]
            .map(Audience::Account)
            .into_iter()
            .chain(arbiters)
            .collect())
    }

    fn describe_event(event: Event) -> Option<Message> {
        let Event::Order { order, state } = event;
        Some(message!(
            "Order {order} is {state}",
            order,
            state = Part::from_variant_name(state)
        ))
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        (from < 4).then(|| encode(&Due::Migrate(0)))
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        shops::replace_address_key(
            context,
            &crate::keys::KeyReplaced::from_request(caller, request)?,
        );
        Ok(())
    }

    fn late_disputes(state: Reader<'_>, now_ms: u64) -> StateReadResult<usize> {
        let mut deadlines = Vec::new();
        for (at, _) in state.scan(
            &order::DISPUTED_ORDERS,
            0..=u128::MAX,
            MAX_ITEMS_PER_QUERY_PAGE,
        )? {
            deadlines.extend(state.get(&ORDERS, &at)?.and_then(|order| order.deadline_ms));
        }

        Ok(count_deadlines_past_halfway(
            &deadlines,
            state.value(&parameters::ARBITRATION)?,
            now_ms,
        ))
    }
}
