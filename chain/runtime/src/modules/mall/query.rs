//! The mall's queries, and who may run each.

use super::action::{Detail, Target, Units};
use super::ads::{self, Auction};
use super::charges::{CHARGES, Cart, Charges, Choices, OrderQuote};
use super::currency::{HasPrices, ShopCurrency};
use super::index::Category;
use super::inventory::{self, LocalStock, StockRecord};
use super::notices::{self, OrderNotice};
use super::order::{
    CLOSED_ORDERS, DISPUTED_ORDERS, LINES, Line, MAX_INDEX_KEY_FIELD, OPEN_ORDERS, ORDERS,
    ORDERS_BY_BUYER, Order, OrderState, SHOP_ORDERS, buyer_order_index_key, closed_order_index_key,
    shop_order_index_key,
};
use super::policy::{POLICIES, Policy};
use super::promotions::{self, IssuedCoupon, Pricing};
use super::providers::{self, DataProvider, PROVIDER_BY_SHOP, ProviderReport, ReportRow};
use super::refund_tables::COUPON_MINIMUMS;
use super::reports::{self, Group, Report};
use super::rules::{MAX_LINES, PAGE_SIZE};
use super::state::{CATALOGUES, SHOPS, Shop};
use super::storefront::{self, Offer, OfferReader, OfferedVariant, Results, Search};
use super::trust::{self, CreditRating, ShopCustomer};
use crate::members::MEMBERS;
use crate::modules::prelude::*;

/// A response to the `Sales` query takes no further orders once it contains this many order lines.
const MAX_SALES_LINES: usize = 8192;

/// An order with its lines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WholeOrder {
    /// The order.
    #[serde(flatten)]
    pub order: Order,
    /// Its lines, by SKU.
    pub lines: Vec<Line>,
}

/// An order with its lines and the parts of its total. In JSON it is a [`WholeOrder`] with one more field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OrderDetails {
    /// The order.
    #[serde(flatten)]
    pub order: Order,
    /// Its lines, by SKU.
    pub lines: Vec<Line>,
    /// Null before protocol 4.
    #[serde(default)]
    pub charges: Option<Charges>,
}

impl OrderDetails {
    /// Returns the charges, deriving them from the total for an order from before protocol 4.
    pub fn charges(&self) -> Charges {
        self.charges
            .clone()
            .unwrap_or_else(|| Charges::plain(&self.order))
    }
}

/// A query of the mall module. `at_ms` is the current time.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "MallQuery")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Query {
    /// A merchant's shop.
    Shop(AccountId),
    /// A product with its variants.
    Product { id: u32, at_ms: u64 },
    /// The variants with up to 1,400 SKUs of a shop, each null if it is not listed.
    Variants {
        merchant: AccountId,
        skus: Vec<String>,
    },
    /// Up to 24 products that match.
    Search(Search),
    /// The 100 largest categories.
    Categories,
    /// The products in the banner slots.
    Banners { at_ms: u64 },
    /// Up to 256 products of a shop with their stock, starting at an id.
    Catalogue {
        merchant: AccountId,
        from: u32,
        at_ms: u64,
    },
    /// An order with its lines, if `party` is its buyer or its merchant. Auditors need no party.
    Order { id: u64, party: Option<AccountId> },
    /// An order with its lines, if it has been disputed.
    Dispute(u64),
    /// Up to 24 orders that wait for an arbiter, starting at a number.
    Disputes { from: u64 },
    /// Up to 24 orders of a buyer, newest first, below a number.
    Purchases {
        buyer: AccountId,
        before: Option<u64>,
    },
    /// Up to 24 orders of a shop, newest first, below a number.
    Orders {
        merchant: AccountId,
        only_open: bool,
        before: Option<u64>,
    },
    /// Up to 256 orders of a shop that closed in `from_ms..until_ms`, sorted by closing time.
    ///
    /// For paging, orders that closed exactly at `from_ms` are skipped if their number is below
    /// `from_order`. An empty response marks the end.
    Sales {
        merchant: AccountId,
        from_ms: u64,
        from_order: u64,
        until_ms: u64,
    },
    /// The running and the open auction of a target.
    Auctions(Target),
    /// Up to 256 auctions in which a merchant has a bid.
    Bids(AccountId),
    /// The 52 newest market reports.
    Reports { merchant: AccountId, at_ms: u64 },
    /// The groups of a market report, or null if the merchant has not bought it.
    Report { merchant: AccountId, until_ms: u64 },
    /// A shop's delivery methods, locations and conditions.
    Policy(AccountId),
    /// The list and sale prices of up to 1,400 SKUs of a shop, each null if it is not listed.
    Pricing {
        merchant: AccountId,
        skus: Vec<String>,
    },
    /// What an order would cost.
    Quote {
        merchant: AccountId,
        lines: Vec<Units>,
        choices: Choices,
        at_ms: u64,
    },
    /// Up to 256 coupons of a shop, following the coupon whose code is `after`.
    Coupons {
        merchant: AccountId,
        after: Option<String>,
    },
    /// A shop's coupon, or null.
    Coupon { merchant: AccountId, code: String },
    /// The stock of up to 256 SKUs at each location that has had any.
    Inventory {
        merchant: AccountId,
        skus: Vec<String>,
    },
    /// Up to 24 of a shop's last 1,024 stock records, newest first, below a number.
    StockRecords {
        merchant: AccountId,
        before: Option<u64>,
    },
    /// A merchant's credit rating.
    ShopRating(AccountId),
    /// A buyer's credit rating.
    BuyerRating(AccountId),
    /// One customer of a shop, or null.
    Customer {
        merchant: AccountId,
        buyer: AccountId,
    },
    /// Up to 256 customers of a shop, after an account.
    Customers {
        merchant: AccountId,
        after: Option<AccountId>,
    },
    /// The latest 256 state changes of an account's orders since `since_ms`, newest first. Only
    /// recent orders are searched: the account's 256 newest purchases and sales, and its shop's
    /// 4,096 newest open orders.
    Notices { account: AccountId, since_ms: u64 },
    /// Up to 256 active data providers that have set their prices.
    Providers,
    /// The provider with which a shop shares its sales, or null.
    Sharing(AccountId),
    /// A provider's reports on its last 24 periods with sales.
    ProviderReports {
        provider: AccountId,
        member: AccountId,
        at_ms: u64,
    },
    /// The rows of a provider's report, or null if the member has not bought this level.
    ProviderReport {
        provider: AccountId,
        member: AccountId,
        until_ms: u64,
        detail: Detail,
    },
    /// The units of POINT that returning `lines` of an open order would refund. Null unless the order
    /// is that of `buyer`.
    ReturnValue {
        order: u64,
        buyer: AccountId,
        lines: Vec<Units>,
    },
    /// Runs a query for products, prices, coupons or a policy, and leaves the amounts in the shop's own
    /// currency instead of converting them to POINT.
    InShopCurrency(Box<Query>),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "MallResponse")]
pub(crate) enum Response {
    Shop(Option<Shop>),
    Product(Option<Offer>),
    Variants(Vec<Option<OfferedVariant>>),
    Results(Results),
    Categories(Vec<Category>),
    Offers(Vec<Offer>),
    Order(Option<Box<OrderDetails>>),
    Orders(Vec<Order>),
    Sales(Vec<OrderDetails>),
    Auctions(Vec<Auction>),
    Reports(Vec<Report>),
    Report(Option<Vec<Group>>),
    Policy(Policy),
    Pricing(Vec<Option<Pricing>>),
    Quote(OrderQuote),
    Coupons(Vec<IssuedCoupon>),
    Coupon(Option<IssuedCoupon>),
    Inventory(Vec<LocalStock>),
    StockRecords(Vec<StockRecord>),
    Rating(CreditRating),
    Customer(Option<ShopCustomer>),
    Customers(Vec<ShopCustomer>),
    Notices(Vec<OrderNotice>),
    Providers(Vec<DataProvider>),
    Sharing(Option<AccountId>),
    ProviderReports(Vec<ProviderReport>),
    ProviderReport(Option<Vec<ReportRow>>),
    Amount(#[serde(with = "MaybeDecimal")] Option<u64>),
}

fn order_details(state: Reader<'_>, id: u64) -> Result<Option<OrderDetails>, StateError> {
    let at = Position(id.into());
    let charges = state.get(&CHARGES, &at)?;
    Ok(state
        .get(&ORDERS, &at)?
        .zip(state.get(&LINES, &at)?)
        .map(|(order, lines)| OrderDetails {
            order,
            lines,
            charges,
        }))
}

fn order_if_visible(
    state: Reader<'_>,
    id: u64,
    is_visible: impl Fn(&Order) -> bool,
) -> StateReadResult<Response> {
    Ok(Response::Order(
        order_details(state, id)?
            .filter(|found| is_visible(&found.order))
            .map(Box::new),
    ))
}

fn read_offered_variants(
    state: Reader<'_>,
    merchant: AccountId,
    skus: Vec<String>,
) -> StateReadResult<Vec<Option<OfferedVariant>>> {
    let policy = state.get(&POLICIES, &merchant)?.unwrap_or_default();
    skus.into_iter()
        .take(MAX_LINES)
        .map(|sku| storefront::offered_variant(state, (merchant, sku), &policy, None, false))
        .collect()
}

/// Returns the first orders of an index between two positions.
fn orders_in_index_range(
    state: Reader<'_>,
    index: &Table<Position, u64>,
    [first, last]: [Position; 2],
) -> Result<Vec<Order>, StateError> {
    let ids = read_page(state, index, first.0..=last.0, PAGE_SIZE)?;
    ids.into_iter()
        .filter_map(|id| state.get(&ORDERS, &Position(id.into())).transpose())
        .collect()
}

fn closed_orders_in_range(
    state: Reader<'_>,
    [first, end]: [Position; 2],
) -> Result<Vec<OrderDetails>, StateError> {
    let mut all = Vec::new();
    let mut lines = 0usize;
    for id in if first < end {
        read_page(
            state,
            &CLOSED_ORDERS,
            first.0..=end.0,
            MAX_ITEMS_PER_QUERY_PAGE,
        )?
    } else {
        Vec::new()
    } {
        all.extend(
            order_details(state, id)?
                .inspect(|order| lines = lines.saturating_add(order.lines.len())),
        );
        if lines >= MAX_SALES_LINES {
            break;
        }
    }
    Ok(all)
}

impl Query {
    /// Returns the query for the page of orders that follows this order. Other queries stay unchanged.
    #[must_use]
    pub fn after(mut self, order: u64) -> Self {
        match &mut self {
            Self::Purchases { before, .. } | Self::Orders { before, .. } => *before = Some(order),
            Self::Disputes { from } => *from = order.saturating_add(1),
            _ => {}
        }
        self
    }
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::InShopCurrency(ref query) => query.audience(),
            Self::Shop(_)
            | Self::Product { .. }
            | Self::Variants { .. }
            | Self::Search(_)
            | Self::Categories
            | Self::Banners { .. }
            | Self::Policy(_)
            | Self::Pricing { .. }
            | Self::Quote { .. }
            | Self::ShopRating(_)
            | Self::Providers
            | Self::Auctions(_) => Audience::Everyone,
            Self::Catalogue {
                merchant: account, ..
            }
            | Self::Order {
                party: Some(account),
                ..
            }
            | Self::Purchases { buyer: account, .. }
            | Self::ReturnValue { buyer: account, .. }
            | Self::Orders {
                merchant: account, ..
            }
            | Self::Sales {
                merchant: account, ..
            }
            | Self::Bids(account)
            | Self::Coupons {
                merchant: account, ..
            }
            | Self::Coupon {
                merchant: account, ..
            }
            | Self::Inventory {
                merchant: account, ..
            }
            | Self::StockRecords {
                merchant: account, ..
            }
            | Self::Customer {
                merchant: account, ..
            }
            | Self::Customers {
                merchant: account, ..
            }
            | Self::BuyerRating(account)
            | Self::Sharing(account)
            | Self::Notices { account, .. }
            | Self::ProviderReports {
                member: account, ..
            }
            | Self::ProviderReport {
                member: account, ..
            }
            | Self::Reports {
                merchant: account, ..
            }
            | Self::Report {
                merchant: account, ..
            } => Audience::Account(account),
            Self::Dispute(_) | Self::Disputes { .. } => Audience::Governance,
            Self::Order { party: None, .. } => Audience::Auditors,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        let shop = match self {
            Self::InShopCurrency(query) => return query.run_without_conversion(state),
            Self::Variants { merchant, .. }
            | Self::Policy(merchant)
            | Self::Pricing { merchant, .. }
            | Self::Coupons { merchant, .. }
            | Self::Coupon { merchant, .. } => ShopCurrency::load(&state, &merchant)?,
            _ => None,
        };

        let mut response = self.run_without_conversion(state)?;
        match (&mut response, shop.map(|shop| shop.rate)) {
            (Response::Product(offer), _) => {
                storefront::convert_offers(state, offer.as_mut_slice())?
            }
            (Response::Offers(offers), _) => storefront::convert_offers(state, offers)?,
            (Response::Variants(variants), Some(rate)) => variants.convert(&rate),
            (Response::Policy(policy), Some(rate)) => policy.convert(&rate),
            (Response::Pricing(pricings), Some(rate)) => pricings.convert(&rate),
            (Response::Coupons(coupons), Some(rate)) => coupons.convert(&rate),
            (Response::Coupon(coupon), Some(rate)) => coupon.convert(&rate),
            _ => {}
        }
        Ok(response)
    }
}

impl Query {
    /// Runs the query. Only searches and quotes are converted from a shop's currency.
    fn run_without_conversion(self, state: Reader<'_>) -> Result<Response, StateError> {
        // 0 is neither a member id nor an order number, so it matches nothing.
        let member = |merchant| {
            Ok::<_, StateError>(
                state
                    .get(&MEMBERS, &merchant)?
                    .map_or(0, |member| member.id),
            )
        };

        Ok(match self {
            Self::InShopCurrency(query) => query.run_without_conversion(state)?,
            Self::Shop(merchant) => Response::Shop(state.get(&SHOPS, &merchant)?),
            Self::Product { id, at_ms } => {
                Response::Product(OfferReader::new(state, at_ms).offer(id, false)?)
            }
            Self::Variants { merchant, skus } => {
                Response::Variants(read_offered_variants(state, merchant, skus)?)
            }
            Self::Search(search) => Response::Results(search.run(state, &state)?),
            Self::ReturnValue {
                order,
                buyer,
                lines,
            } => Response::Amount(return_value(state, order, buyer, &lines)?),
            Self::Categories => Response::Categories(storefront::largest_categories(state)?),
            Self::Banners { at_ms } => Response::Offers(storefront::advertised_offers(
                state,
                &[Target::Banner],
                at_ms,
            )?),
            Self::Catalogue {
                merchant,
                from,
                at_ms,
            } => Response::Offers(catalogue_page(state, member(merchant)?, from, at_ms)?),
            Self::Order { id, party } => order_if_visible(state, id, |order| {
                party.is_none_or(|party| [order.buyer, order.merchant].contains(&party))
            })?,
            Self::Dispute(id) => order_if_visible(state, id, |order| {
                order.entered_ms(OrderState::Disputed).is_some()
            })?,
            Self::Disputes { from } => Response::Orders(orders_in_index_range(
                state,
                &DISPUTED_ORDERS,
                [from, u64::MAX].map(|id| Position(id.into())),
            )?),
            Self::Purchases { buyer, before } => {
                Response::Orders(purchases_page(state, buyer, before)?)
            }
            Self::Orders {
                merchant,
                only_open,
                before,
            } => {
                let member = member(merchant)?;
                let index = if only_open { OPEN_ORDERS } else { SHOP_ORDERS };
                Response::Orders(orders_in_index_range(
                    state,
                    &index,
                    order_ids_below(before).map(|id| shop_order_index_key(member, id)),
                )?)
            }
            Self::Sales {
                merchant,
                from_ms,
                from_order,
                until_ms,
            } => {
                let member = member(merchant)?;
                Response::Sales(closed_orders_in_range(
                    state,
                    [
                        closed_order_index_key(member, from_ms, from_order),
                        closed_order_index_key(member, until_ms, 0),
                    ],
                )?)
            }
            Self::Auctions(target) => Response::Auctions(
                ads::normalise_target(&target, state.protocol()?.0)
                    .map_or(Ok(Vec::new()), |target| {
                        ads::auctions_of_target(state, &target)
                    })?,
            ),
            Self::Policy(merchant) => {
                let currency = ShopCurrency::load(&state, &merchant)?;
                Response::Policy(Policy::load_as_stated(
                    &state,
                    &merchant,
                    currency.as_ref(),
                )?)
            }
            Self::Pricing { merchant, skus } => {
                let all = skus
                    .into_iter()
                    .take(MAX_LINES)
                    .map(|sku| Pricing::load_for_variant(&state, &(merchant, sku)));
                Response::Pricing(all.collect::<StateReadResult<_>>()?)
            }
            Self::Quote {
                merchant,
                lines,
                choices,
                at_ms,
            } => {
                let lines = lines
                    .into_iter()
                    .take(MAX_LINES)
                    .map(|line| (line.sku, line.quantity));
                Response::Quote(Cart::read(&state, merchant, lines, choices)?.quote(at_ms))
            }
            Self::Coupon { merchant, code } => {
                Response::Coupon(promotions::find_coupon(&state, member(merchant)?, &code)?)
            }
            Self::Coupons { merchant, after } => Response::Coupons(promotions::read_coupons_page(
                state,
                member(merchant)?,
                after,
            )?),
            Self::Inventory { merchant, skus } => {
                Response::Inventory(inventory::stock_levels(state, merchant, skus)?)
            }
            Self::StockRecords { merchant, before } => Response::StockRecords(
                inventory::read_stock_records_page(state, member(merchant)?, before)?,
            ),
            Self::ShopRating(merchant) => {
                Response::Rating(CreditRating::of_shop(&state, &merchant)?)
            }
            Self::BuyerRating(buyer) => Response::Rating(CreditRating::of_buyer(state, &buyer)?),
            Self::Customer { merchant, buyer } => {
                Response::Customer(trust::read_shop_customer(state, member(merchant)?, buyer)?)
            }
            Self::Customers { merchant, after } => Response::Customers(
                trust::read_shop_customers_page(state, member(merchant)?, after)?,
            ),
            Self::Notices { account, since_ms } => Response::Notices(notices::order_notices_since(
                state,
                account,
                member(account)?,
                since_ms,
            )?),
            Self::Providers => Response::Providers(providers::list_active_providers(state)?),
            Self::Sharing(merchant) => Response::Sharing(state.get(&PROVIDER_BY_SHOP, &merchant)?),
            Self::ProviderReports {
                provider,
                member,
                at_ms,
            } => Response::ProviderReports(providers::list_provider_reports(
                state, &provider, &member, at_ms,
            )?),
            Self::ProviderReport {
                provider,
                member,
                until_ms,
                detail,
            } => Response::ProviderReport(providers::report_rows(
                state, &provider, &member, until_ms, detail,
            )?),
            Self::Bids(merchant) => {
                Response::Auctions(ads::auctions_of_member(state, member(merchant)?)?)
            }
            Self::Reports { merchant, at_ms } => {
                Response::Reports(reports::list_market_reports(state, merchant, at_ms)?)
            }
            Self::Report { merchant, until_ms } => {
                Response::Report(reports::read_report(state, merchant, until_ms)?)
            }
        })
    }
}

/// Returns the inclusive bounds `[highest, lowest]` of the order numbers below `before`, or of all
/// order numbers if `before` is `None`.
fn order_ids_below(before: Option<u64>) -> [u64; 2] {
    let highest = before.map_or(MAX_INDEX_KEY_FIELD, |before| before.saturating_sub(1));
    [highest, 0]
}

fn purchases_page(
    state: Reader<'_>,
    buyer: AccountId,
    before: Option<u64>,
) -> StateReadResult<Vec<Order>> {
    let bounds = order_ids_below(before).map(|id| buyer_order_index_key(&buyer, id));
    let mut all = orders_in_index_range(state, &ORDERS_BY_BUYER, bounds)?;

    // The index key holds only a prefix of the buyer's id, so drop the orders of other buyers with
    // the same prefix.
    all.retain(|order| order.buyer == buyer);
    Ok(all)
}

/// Returns a page of a shop's products, starting at the product id `from`.
fn catalogue_page(
    state: Reader<'_>,
    shop: u32,
    from: u32,
    at_ms: u64,
) -> StateReadResult<Vec<Offer>> {
    let ids = read_page(
        state,
        &CATALOGUES,
        key_range_of_group(shop, from.into()),
        MAX_ITEMS_PER_QUERY_PAGE,
    )?;

    let mut shelf = OfferReader::new(state, at_ms);
    let all = ids
        .into_iter()
        .filter_map(|id| shelf.offer(id, true).transpose());
    all.collect()
}

fn return_value(
    state: Reader<'_>,
    id: u64,
    buyer: AccountId,
    returned: &[Units],
) -> StateReadResult<Option<u64>> {
    let found = order_details(state, id)?.filter(|found| found.order.buyer == buyer);
    let Some(OrderDetails {
        order,
        mut lines,
        charges,
    }) = found
    else {
        return Ok(None);
    };

    for line in &mut lines {
        let wanted = returned
            .iter()
            .take(MAX_LINES)
            .find(|units| units.sku == line.sku);
        line.returning = wanted.map_or(0, |units| units.quantity.min(line.kept()));
    }

    let charges = charges.unwrap_or_else(|| Charges::plain(&order));
    let minimum = state.get(&COUPON_MINIMUMS, &Position(id.into()))?;
    Ok(Some(charges.refund_of_return(
        &lines,
        order.refunded,
        minimum,
    )))
}
