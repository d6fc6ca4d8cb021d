//! The mall module: shops and their catalogues, orders with payment in escrow, advertising, and market reports.
//! docs/design/mall.md describes the rules.

mod act;
mod ads;
mod catalogue;
mod escrow;
mod index;
mod invariants;
mod order;
mod place;
mod queries;
mod reports;
mod rules;
mod shops;
mod state;
mod steps;
mod storefront;
mod words;

use wmall_ledger::{AccountId, AssetId, Body, Context, ModuleParameter, Reader, StateError, encode};

use self::act::Due;
pub use self::act::{Act, Conversion, Event, Listing, Purchase, Step, StockChange, Target, Units, Variant};
pub use self::ads::{Auction, Bid};
pub use self::index::Category;
pub use self::order::{Change, Delivery, LINES, Line, ORDERS, Order, OrderState, Payout};
use self::queries::Response;
pub use self::queries::{Query, WholeOrder};
pub use self::reports::{Group, Report};
pub use self::rules::{DEFAULT_RETURN_DAYS, MAX_LINES, MAX_LISTINGS, MAX_VARIANTS, MIN_GROUP, PAGE_SIZE};
pub use self::state::{Attribute, Details, FileHash, PRODUCTS, Product, Ratings, SHOPS, Shop, Stock, Terms};
pub use self::steps::Party;
pub use self::storefront::{Offer, OfferedVariant, Results, Search, score};
use crate::audience::Audience;
use crate::codes::Failure;
use crate::members::{Right, authorize};
use crate::module::{Module, NoSection};
use crate::payments::once;
use crate::point::MALL_MODULE;

pub(crate) struct Mall;

impl Module for Mall {
    const NUMBER: u16 = MALL_MODULE;
    const NAME: &'static str = act::NAME;
    const SINCE: u16 = 3;
    const PARAMETERS: &'static [ModuleParameter] = rules::PARAMETERS;
    const ERRORS: &'static [(u16, &'static str)] = rules::ERRORS;

    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Open(terms) => shops::open(context, terms),
            Act::Close => shops::close(context),
            Act::Unstake => shops::unstake(context),
            Act::List { merchant, products } => {
                catalogue::list(context, &authorize(context, &merchant, Right::Finance)?, products)
            }
            Act::Delist { merchant, skus } => {
                catalogue::delist(context, authorize(context, &merchant, Right::Finance)?.account, skus)
            }
            Act::Stock { merchant, ref sku, change, ref reference } => {
                once(context, (reference, &act.body()), |context| {
                    authorize(context, &merchant, Right::Till)
                        .or_else(|_| authorize(context, &merchant, Right::Finance))?;
                    catalogue::change_stock(context, &(merchant, sku.clone()), change)
                })
            }
            Act::Place(purchase) => {
                // A retry gets new prices and seals the address again, so a reference stands only for the goods.
                let goods =
                    Body { module: MALL_MODULE, payload: encode(&(purchase.merchant, &purchase.lines)) };
                once(context, (&purchase.reference.clone(), &goods), |context| {
                    place::place(context, *purchase)
                })
            }
            Act::Update { order, step } => steps::take(context, order, step),
            Act::Bid { merchant, target, product, units } => {
                ads::bid(context, &authorize(context, &merchant, Right::Finance)?, (&target, product), units)
            }
            Act::BuyReport { merchant, until_ms, limit } => {
                reports::buy(context, &authorize(context, &merchant, Right::Finance)?, until_ms, limit)
            }
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Order(order) => steps::expire(context, order),
            Due::Auction(at) => ads::advance(context, at),
        }
    }

    fn describe(act: &Act) -> String {
        act.describe()
    }

    fn audience(query: &Query) -> Audience {
        query.audience()
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        query.run(state)
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        invariants::broken(state)
    }

    /// A buyer must be able to dispute without a sponsor, which is often the shop.
    fn is_follow_up(act: &Act) -> bool {
        matches!(act, Act::Update { .. })
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::List { merchant, .. }
            | Act::Delist { merchant, .. }
            | Act::Stock { merchant, .. }
            | Act::Bid { merchant, .. }
            | Act::BuyReport { merchant, .. } => vec![merchant],
            Act::Place(purchase) => vec![purchase.merchant],
            Act::Open(_) | Act::Close | Act::Unstake | Act::Update { .. } => Vec::new(),
        }
    }

    /// The actions do not name their assets, so this counts them for any. A stake depends on the state, so opening a
    /// shop counts as everything.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        match act {
            Act::Open(_) => u64::MAX,
            Act::Place(purchase) => {
                purchase.convert.iter().map(|sale| sale.units).fold(purchase.max_total, u64::saturating_add)
            }
            Act::Bid { units, .. } | Act::BuyReport { limit: units, .. } => *units,
            _ => 0,
        }
    }
}
