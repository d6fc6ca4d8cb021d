//! The mall's actions, events and scheduled actions.

use super::charges::Choices;
use super::order::OrderState;
use super::policy::{Policy, ShopRules};
use super::promotions::{Coupon, Markdown};
use super::state::{Details, FileHash, Terms};
pub use super::units::Units;
use crate::bills::Refund;
use crate::modules::prelude::*;

pub(super) const MODULE_NAME: &str = "mall";

/// A variant as its merchant lists it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[schemars(rename = "ListedVariant")]
pub struct Variant {
    /// The merchant's id for the variant, unique in the shop.
    pub sku: String,
    /// What distinguishes the variant, such as its size. May be empty.
    pub name: String,
    /// The price of one unit, in units of POINT. Null leaves the price of a listed variant unchanged.
    #[serde(with = "MaybeDecimal")]
    pub price: Option<u64>,
    /// The maximum quantity that one buyer may order in total. Returned items do not count.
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

/// What happens to the stock at a location.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StockMovement")]
pub enum Movement {
    /// New items have arrived, and are added to the stock.
    Receipt,
    /// A stock count found this many items, including those reserved for orders.
    Count,
    /// Items are written off, and leave the available stock.
    WriteOff,
    /// Available items are moved to the named location.
    MoveTo(String),
}

/// The level of detail of a data provider's report. Each level includes the coarser ones.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ReportDetail")]
pub enum Detail {
    /// One total.
    Market,
    /// A row per category.
    Category,
    /// A row per product.
    Product,
}

/// A data provider's price for each level of a report, in units of POINT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[expect(missing_docs, reason = "the fields are the levels")]
pub struct ReportPrices {
    #[serde(with = "Decimal")]
    pub market: u64,
    #[serde(with = "Decimal")]
    pub category: u64,
    #[serde(with = "Decimal")]
    pub product: u64,
}

impl ReportPrices {
    /// Returns the price of a level.
    pub fn of(&self, detail: Detail) -> u64 {
        match detail {
            Detail::Market => self.market,
            Detail::Category => self.category,
            Detail::Product => self.product,
        }
    }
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
    /// The minimum units of POINT to receive.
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
    /// The maximum units of POINT to pay.
    #[serde(with = "Decimal")]
    pub max_total: u64,
    /// The shortest return period to accept.
    pub min_return_days: u16,
    /// The points to sell first. The buyer keeps any proceeds that the order does not need, in
    /// POINT.
    pub convert: Vec<Conversion>,
    /// The hash of the buyer's encrypted delivery address.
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
    /// The buyer withdraws an order that the merchant has not accepted yet.
    Cancel,
    /// The merchant has shipped.
    Ship { tracking: String },
    /// The buyer has the goods.
    Receive,
    /// The buyer sends units back. Empty `lines` means all units that can still be returned.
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
    /// The buyer calls off a return that it has announced, and keeps the goods. This is not
    /// possible once the return is disputed.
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
    /// A merchant opens its shop or changes its terms, and tops up its stake.
    Open(Terms),
    /// A merchant stops taking orders.
    Close,
    /// A merchant without open orders closes its shop, and gets the stake back.
    Unstake,
    /// Adds or changes products: all of them, or none.
    List {
        merchant: AccountId,
        products: Vec<Listing>,
    },
    /// Takes variants off sale. Open orders are not affected.
    Delist {
        merchant: AccountId,
        skus: Vec<String>,
    },
    /// Changes a variant's stock.
    Stock {
        merchant: AccountId,
        sku: String,
        change: StockChange,
        reference: String,
    },
    /// Reserves the stock, and moves the payment into escrow.
    Place(Box<Purchase>),
    /// Moves an order through its life cycle, for example by accepting, shipping or returning it.
    Update { order: u64, step: Step },
    /// Bids `units` of WMALL to advertise the product with this code in the next period, or raises
    /// an existing bid to `units`.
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
    /// Like `place`, with a delivery method or a coupon.
    Checkout {
        purchase: Box<Purchase>,
        choices: Choices,
    },
    /// Replaces a shop's policy.
    SetPolicy { merchant: AccountId, policy: Policy },
    /// Starts, replaces or ends temporary sale prices for up to 256 variants.
    SetSales {
        merchant: AccountId,
        markdowns: Vec<Markdown>,
    },
    /// States whether up to 256 variants are services, which need no delivery.
    SetServices {
        merchant: AccountId,
        skus: Vec<String>,
        is_service: bool,
    },
    /// Adds a coupon, or replaces its terms.
    SetCoupon { merchant: AccountId, coupon: Coupon },
    /// Makes a coupon expire now.
    EndCoupon { merchant: AccountId, code: String },
    /// Changes the stock of up to 256 variants at a location, which is empty for the main stock.
    Inventory {
        merchant: AccountId,
        location: String,
        movement: Movement,
        lines: Vec<Units>,
        reference: String,
    },
    /// Blocks or unblocks a customer's new orders.
    Block {
        merchant: AccountId,
        buyer: AccountId,
        is_blocked: bool,
    },
    /// A data provider sets its prices.
    OfferReports(ReportPrices),
    /// A merchant chooses the data provider whose reports may include its sales, or opts out with
    /// null. The choice applies to orders that close from now on.
    ShareSales { provider: Option<AccountId> },
    /// Buys a level of the provider's report that ends at this time, for at most `limit`.
    BuyProviderReport {
        member: AccountId,
        provider: AccountId,
        until_ms: u64,
        detail: Detail,
        #[serde(with = "Decimal")]
        limit: u64,
    },
    /// The shop refunds part of an order: from its escrow, or from the merchant's account if the
    /// order has closed.
    Refund { order: u64, refund: Refund },
    /// Replaces a shop's rules for coupons and referrers.
    SetRules {
        merchant: AccountId,
        rules: ShopRules,
    },
    /// The merchant or its staff gives back a part of a bill's payment.
    RefundBill {
        bill: crate::bills::Bill,
        refund: Refund,
    },
    /// Cancels an unpaid bill. With `as_till`, the merchant or its staff cancels it for everyone.
    /// Otherwise the sender can no longer pay it, even with a transaction that is already signed.
    CancelBill {
        bill: crate::bills::Bill,
        as_till: bool,
    },
    /// A merchant chooses the foreign currency of its shop and its tills or, with null, POINT. Stored
    /// amounts keep their numbers, so a shop with products is closed until the merchant opens it again.
    SetCurrency { currency: Option<String> },
    /// Changes the prices of a shop with this foreign currency. The amounts are in units of 0.0001 of it.
    InCurrency {
        currency: String,
        merchant: AccountId,
        change: PriceChange,
    },
    /// A till notes a payment or a refund in cash or by card. Nothing moves on the ledger.
    NoteCash(crate::bills::CashNote),
}

/// The content of an action that states prices.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum PriceChange {
    /// As in the action `list`.
    Products(Vec<Listing>),
    /// As in the action `set_sales`.
    Markdowns(Vec<Markdown>),
    /// As in the action `set_coupon`.
    Coupon(Coupon),
    /// As in the action `set_policy`.
    Policy(Policy),
}

impl PriceChange {
    /// Returns the action with the same content for a shop whose prices are in POINT.
    pub(super) fn into_plain_action(self, merchant: AccountId) -> Act {
        match self {
            Self::Products(products) => Act::List { merchant, products },
            Self::Markdowns(markdowns) => Act::SetSales {
                merchant,
                markdowns,
            },
            Self::Coupon(coupon) => Act::SetCoupon { merchant, coupon },
            Self::Policy(policy) => Act::SetPolicy { merchant, policy },
        }
    }
}

impl Act {
    /// Returns the merchant whose prices the action states in POINT, if it states any.
    pub fn repriced_shop(&self) -> Option<AccountId> {
        match self {
            Self::List { merchant, .. }
            | Self::SetSales { merchant, .. }
            | Self::SetCoupon { merchant, .. }
            | Self::SetPolicy { merchant, .. } => Some(*merchant),
            _ => None,
        }
    }

    /// Marks the action's prices as amounts of a foreign currency. Other actions stay unchanged.
    #[must_use]
    pub fn in_currency(self, currency: String) -> Self {
        let (merchant, change) = match self {
            Self::List { merchant, products } => (merchant, PriceChange::Products(products)),
            Self::SetSales {
                merchant,
                markdowns,
            } => (merchant, PriceChange::Markdowns(markdowns)),
            Self::SetCoupon { merchant, coupon } => (merchant, PriceChange::Coupon(coupon)),
            Self::SetPolicy { merchant, policy } => (merchant, PriceChange::Policy(policy)),
            other => return other,
        };
        Self::InCurrency {
            currency,
            merchant,
            change,
        }
    }

    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(MALL_MODULE, self)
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
        module_events_in_receipt(MALL_MODULE, receipt)
            .last()
            .map(|Self::Order { order, state }| (order, state))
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
    /// Migrates orders placed before protocol 4, starting at this order number: records their
    /// buyers as customers, and schedules the pruning of finished orders.
    Migrate(u64),
    /// Deletes a part of the search index of protocol 3.
    DropIndex,
    /// Adds a closed order to the report of the provider with this member id.
    Tally {
        provider: u32,
        order: u64,
        buyer: AccountId,
    },
    /// Deletes a part of a provider's expired report.
    DropEdition(u128),
}
