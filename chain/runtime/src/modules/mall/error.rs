//! Result codes of the mall module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoShop = 1700, "no_shop",
        "the merchant has not opened a shop",
        "the merchant runs `wmall mall open`";
    ShopClosed = 1701, "shop_closed",
        "the shop is closed, or its stake is too low",
        "the merchant can run `wmall mall open`";
    NotForSale = 1702, "not_for_sale",
        "the shop does not sell this product or variant",
        "`wmall mall product` lists a product's SKUs; a merchant adds them with `wmall mall open` and `import`";
    OutOfStock = 1703, "out_of_stock" as "out_of_stock",
        "too few units are in stock",
        "`wmall mall product` shows the stock; another delivery method may have more",
        { sku: String, available: u64, needed: u32 } => "{sku} has {available} in stock, but this needs {needed}";
    BuyerLimit = 1704, "buyer_limit",
        "the order exceeds a variant's limit per buyer",
        "order fewer units",
        { sku: String, limit: u32, bought: u32 } => "{sku} is limited to {limit} per buyer, and this buyer has {bought}";
    TermsChanged = 1705, "terms_changed" as "terms_changed",
        "the price is higher, or the return period shorter, than the transaction allows",
        "`wmall mall product` shows the current stock and prices";
    UnknownOrder = 1706, "unknown_order",
        "there is no order with this number, or it was pruned (mall.retention_s)",
        "`wmall order ls` lists the orders";
    NotParty = 1707, "not_party",
        "the sender may not take this step for this order",
        "sign with the key of the party whose turn it is; staff need the right `finance` to refund an order";
    WrongState = 1708, "wrong_state" as "wrong_state",
        "the order's state does not allow this step, or its deadline has passed",
        "`wmall order show` shows the order's state and deadline";
    NotReturnable = 1709, "not_returnable",
        "the order does not have these units, or their return period has ended",
        "`wmall order show` shows the order's lines and return periods";
    AlreadyRated = 1710, "already_rated",
        "this product of the order has been rated already",
        "rate another product of the order";
    OpenOrders = 1711, "open_orders",
        "the shop still has open orders, so its stake cannot be withdrawn yet",
        "wait until the orders are closed; `wmall order ls` lists them";
    LowBid = 1712, "low_bid",
        "the bid is too low",
        "bid more",
        { minimum: Part } => "the bid must be at least {minimum}";
    NoReport = 1713, "no_report",
        "no finished report with a large enough group ends at this time",
        "choose a report that is on offer";
    SkuTaken = 1714, "sku_taken",
        "another product of the shop has this SKU",
        "delist it first",
        { sku: String } => "another product has the SKU {sku}";
    UnknownMethod = 1715, "unknown_delivery_method",
        "the shop has no such delivery method",
        "`wmall mall policy show` lists the shop's methods",
        { name: String } => "the shop has no delivery method {name}";
    UnknownLocation = 1716, "unknown_location",
        "the shop has no such location",
        "add it with `wmall mall policy location`; remove a location's delivery methods before the location",
        { location: String } => "the shop has no location {location}";
    InvalidCoupon = 1717, "invalid_coupon",
        "the shop has no such coupon, or it is not valid now",
        "check the code and its dates";
    CouponUsed = 1718, "coupon_used",
        "the coupon is used up, in total or by this buyer",
        "order without it";
    CouponMinimum = 1719, "coupon_minimum",
        "the goods cost less than the coupon requires",
        "add goods, or order without it",
        { minimum: Part } => "the coupon needs goods for at least {minimum}";
    NotVerified = 1720, "not_verified",
        "the shop sells only to buyers that are verified for this week",
        "`wmall mall policy show` names the credential; docs/business/guides/buy.md has the steps";
    Blocked = 1721, "buyer_blocked",
        "the shop takes no orders from this buyer",
        "ask the shop";
    NotCustomer = 1722, "not_customer",
        "this account has not ordered from the shop",
        "`wmall mall customer ls` lists the customers";
    NotProvider = 1723, "not_data_provider",
        "the account is not an active data provider",
        "`wmall data report providers` lists those with prices; the council admits one with `wmall data report admit`";
    WrongShopCurrency = 1724, "wrong_shop_currency",
        "the prices are not in the shop's currency",
        "`wmall mall shop` shows it; a foreign currency needs a client of release 0.4.0 or later";
}
