//! The mall's actions, events and scheduled actions.

use super::order::OrderState;
use super::state::{Details, FileHash, Terms};
use crate::modules::prelude::*;
use crate::point::in_point;
use crate::wmall::in_wmall;

pub(super) const NAME: &str = "mall";

/// A variant as its merchant lists it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "ListedVariant")]
pub struct Variant {
    /// The merchant's id for the variant, unique in the shop.
    pub sku: String,
    /// What sets it apart, such as its size. It may be empty.
    pub name: String,
    /// The price of one unit, in units of POINT. Null leaves the price of a listed variant unchanged.
    #[serde(with = "MaybeDecimal")]
    pub price: Option<u64>,
    /// The most units that one buyer can order and keep.
    pub limit: Option<u32>,
    /// The units on hand, including reserved ones. Null leaves the stock unchanged.
    pub stock: Option<u32>,
}

/// A new or changed product. Its variants that are not named here stay listed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Listing {
    /// The product.
    pub details: Details,
    /// Its new or changed variants.
    pub variants: Vec<Variant>,
}

/// A change of a variant's stock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StockChange {
    /// Adds units.
    Add(u32),
    /// Writes off available units.
    Remove(u32),
    /// Sets the units on hand, including reserved ones.
    Set(u32),
}

/// Units of one variant. A list may repeat a SKU.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallUnits")]
pub struct Units {
    /// The variant.
    pub sku: String,
    /// How many.
    pub quantity: u32,
}

/// A sale of points that funds an order or a bill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "MallConversion")]
pub struct Conversion {
    /// The merchant whose points are sold.
    pub merchant: AccountId,
    /// The units of points.
    #[serde(with = "Decimal")]
    pub units: u64,
    /// The least units of POINT to receive.
    #[serde(with = "Decimal")]
    pub limit: u64,
}

/// A new order.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "MallPurchase")]
pub struct Purchase {
    /// The shop's merchant.
    pub merchant: AccountId,
    /// What to buy.
    pub lines: Vec<Units>,
    /// The most units of POINT to pay.
    #[serde(with = "Decimal")]
    pub max_total: u64,
    /// The shortest return period to accept.
    pub min_return_days: u16,
    /// The points to sell first. What the order does not need stays with the buyer in POINT.
    pub convert: Vec<Conversion>,
    /// The digest of the sealed address.
    pub address: Option<FileHash>,
    /// The account that earns the shop's commission.
    pub referrer: Option<AccountId>,
    /// The buyer's id for the order, which is optional. A retry must have the same merchant and lines.
    pub reference: String,
}

/// What a party does to an order. Texts have at most 256 bytes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MallStep")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Step {
    /// The merchant agrees to ship.
    Accept,
    /// The merchant declines an order that it has not shipped.
    Reject { reason: String },
    /// The buyer withdraws an order that is not accepted yet.
    Cancel,
    /// The merchant has shipped.
    Ship { tracking: String },
    /// The buyer has the goods.
    Receive,
    /// The buyer sends units back. Without lines, these are all that can still be returned.
    Return { lines: Vec<Units>, reason: String },
    /// The merchant refunds the return. With `restock`, its units become available again.
    Refund { restock: bool },
    /// The buyer disputes a delivery, or the merchant a return.
    Dispute { reason: String },
    /// An arbiter refunds units of POINT from the escrow, takes a penalty from the stake, and closes the order.
    Rule {
        #[serde(with = "Decimal")]
        refund: u64,
        #[serde(with = "Decimal")]
        penalty: u64,
        reason: String,
    },
    /// The buyer releases the payment, and gives up any return or dispute.
    Close,
    /// The buyer gives 1 to 5 stars to the product of a SKU in a closed order.
    Rate { sku: String, stars: u8 },
    /// The shop refunds everything that the buyer has kept, in any open state. `restock` applies to shipped goods.
    RefundAll { restock: bool },
    /// The buyer keeps the goods of a return that is announced, and not yet disputed.
    WithdrawReturn,
}

/// What is auctioned.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "AdTarget")]
pub enum Target {
    /// The banner slots of the storefront.
    Banner,
    /// The first places in the results for one word.
    Keyword(String),
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Banner => f.write_str("a banner"),
            Self::Keyword(word) => write!(f, "the keyword {word:?}"),
        }
    }
}

/// An action of the mall module. Amounts are in units of POINT, and references are optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MallAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// A merchant opens its shop or changes its terms, and pays what its stake lacks.
    Open(Terms),
    /// A merchant stops taking orders.
    Close,
    /// A merchant without open orders closes its shop, and gets the stake back.
    Unstake,
    /// Adds or changes products: all of them, or none.
    List { merchant: AccountId, products: Vec<Listing> },
    /// Takes variants off sale. Open orders are not affected.
    Delist { merchant: AccountId, skus: Vec<String> },
    /// Changes a variant's stock.
    Stock { merchant: AccountId, sku: String, change: StockChange, reference: String },
    /// Reserves the stock, and moves the payment into escrow.
    Place(Box<Purchase>),
    /// Takes a step for an order.
    Update { order: u64, step: Step },
    /// Bids `units` of WMALL to advertise the product with this code in the next period, or raises a bid to that.
    Bid {
        merchant: AccountId,
        target: Target,
        product: String,
        #[serde(with = "Decimal")]
        units: u64,
    },
    /// Buys the market report that ends at this time, for at most `limit`.
    BuyReport {
        merchant: AccountId,
        until_ms: u64,
        #[serde(with = "Decimal")]
        limit: u64,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body(MALL_MODULE, self)
    }
}

/// An event of the mall module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MallEvent")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Event {
    /// An order has entered a state.
    Order { order: u64, state: OrderState },
}

impl Event {
    /// Returns the order that a receipt concerns, with its new state.
    pub fn order_in(receipt: &Receipt) -> Option<(u64, OrderState)> {
        events_in(MALL_MODULE, receipt).last().map(|Self::Order { order, state }| (order, state))
    }
}

/// A scheduled action.
#[derive(Encode, Decode)]
pub(crate) enum Due {
    /// The deadline of an order's state.
    Order(u64),
    /// The start or the end of an auction's period. The value is the auction's position.
    Auction(u128),
    /// Removes a finished order from the state.
    Prune(u64),
    /// Schedules the pruning of the orders that finished before protocol 4, from this number on.
    Migrate(u64),
    /// Deletes a part of the search index of protocol 3.
    DropIndex,
}

fn first_few(items: impl ExactSizeIterator<Item: Into<Part>>) -> Part {
    const SHOWN: usize = 5;
    let count = items.len().saturating_sub(SHOWN);
    let rest = (count > 0).then(|| message!("and {count} more", count).into());
    Part::List(items.take(SHOWN).map(Into::into).chain(rest).collect())
}

fn goods(lines: &[Units]) -> Part {
    first_few(lines.iter().map(|Units { sku, quantity }| message!("{quantity} × {sku}", quantity, sku)))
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
            say!("[Return|Returned] {goods} of order {order}", goods = goods(lines), order)
        }
        Step::Refund { .. } => {
            say!("[Refund|Refunded] the returned or disputed goods of order {order}", order)
        }
        Step::Dispute { .. } => say!("[Dispute|Disputed] order {order}", order),
        Step::Rule { refund, penalty, .. } => say!(
            "[Close|Closed] order {order} with a refund of {refund} and a penalty of {penalty}",
            order,
            refund = in_point(refund),
            penalty = in_point(penalty)
        ),
        Step::Close => say!("[Release|Released] the payment of order {order}", order),
        Step::Rate { sku, stars } => {
            say!("[Give|Gave] {stars} of 5 stars to {sku} of order {order}", stars, sku, order)
        }
        Step::RefundAll { .. } => say!("[Refund|Refunded] all of order {order}", order),
        Step::WithdrawReturn => say!("[Withdraw|Withdrew] the return of order {order}", order),
    }
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        match self {
            Self::Open(terms) => say!("[Open|Opened] the shop")
                .note("referral", Part::Share(terms.referral_bps))
                .note("earn", message!("{units} units of points per POINT", units = terms.earn))
                .note("addresses", &terms.address_bucket),
            Self::Close => say!("[Close|Closed] the shop"),
            Self::Unstake => say!("[Withdraw|Withdrew] the shop's stake"),
            Self::List { merchant, products } => match &products[..] {
                [only] => say!("[List|Listed] {name}", name = &only.details.name),
                all => say!("[List|Listed] {count} products", count = all.len()),
            }
            .note("shop", merchant),
            Self::Delist { merchant, skus } => {
                say!("[Delist|Delisted] {skus}", skus = first_few(skus.iter())).note("shop", merchant)
            }
            Self::Stock { merchant, sku, change, reference } => match change {
                StockChange::Add(units) => say!("[Add|Added] {units} × {sku} to the stock", units, sku),
                StockChange::Remove(units) => say!("[Write|Wrote] off {units} × {sku}", units, sku),
                StockChange::Set(units) => say!("Set the stock of {sku} to {units}", sku, units),
            }
            .note("shop", merchant)
            .reference(reference),
            Self::Place(purchase) => {
                let convert = |Conversion { merchant, units, limit }: &Conversion| {
                    let amount = points_of(merchant, units);
                    message!("converting {amount} to at least {limit}", amount, limit = in_point(limit))
                        .into()
                };
                let price =
                    [in_point(&purchase.max_total)].into_iter().chain(purchase.convert.iter().map(convert));
                say!(
                    "[Order|Ordered] {goods} from {shop} for at most {price}",
                    goods = goods(&purchase.lines),
                    shop = purchase.merchant,
                    price = Part::list(price)
                )
                .reference(&purchase.reference)
            }
            Self::Update { order, step } => describe_step(*order, step),
            Self::Bid { merchant, target, product, units } => {
                let place = match target {
                    Target::Banner => message!("a banner"),
                    Target::Keyword(word) => message!("the keyword {word}", word),
                };
                say!(
                    "Bid {amount} to advertise {product} with {place}",
                    amount = in_wmall(units),
                    product,
                    place
                )
                .note("shop", merchant)
            }
            Self::BuyReport { merchant, limit, .. } => {
                say!("[Buy|Bought] a market report for at most {limit}", limit = in_point(limit))
                    .note("shop", merchant)
            }
        }
    }

    /// A buyer must be able to dispute without a sponsor, which is often the shop.
    fn is_follow_up(&self) -> bool {
        matches!(self, Self::Update { .. })
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::List { merchant, .. }
            | Self::Delist { merchant, .. }
            | Self::Stock { merchant, .. }
            | Self::Bid { merchant, .. }
            | Self::BuyReport { merchant, .. } => vec![merchant],
            Self::Place(purchase) => vec![purchase.merchant],
            Self::Open(_) | Self::Close | Self::Unstake | Self::Update { .. } => Vec::new(),
        }
    }

    /// The actions do not name their assets, so this counts them for any. A stake depends on the state, so opening a
    /// shop counts as everything.
    fn outgoing(&self, _: AssetId) -> u64 {
        match self {
            Self::Open(_) => u64::MAX,
            Self::Place(purchase) => {
                purchase.convert.iter().map(|sale| sale.units).fold(purchase.max_total, u64::saturating_add)
            }
            Self::Bid { units, .. } | Self::BuyReport { limit: units, .. } => *units,
            _ => 0,
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        // A step that closes an order also pays its referrer, who must not learn the buyer.
        matches!(self, Self::Update { .. })
            .then_some(Visibility { audience: Audience::Auditors, is_batch: true })
    }

    fn since(&self) -> u16 {
        if matches!(self, Self::Update { step: Step::RefundAll { .. } | Step::WithdrawReturn, .. }) {
            4
        } else {
            0
        }
    }

    fn is_exit(&self) -> bool {
        matches!(self, Self::Unstake)
    }
}
