//! Result codes of the market module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NotTraded = 1500, "not_traded",
        "only WMALL and merchants' points are traded on the market",
        "choose another asset, or use `wmall market swap`";
    TooManyOrders = 1501, "too_many_orders",
        "an account has at most 16 open orders, and a market maker 128",
        "cancel one first";
    BookFull = 1502, "book_full",
        "this side of the book is full; an order must beat the worst one in it, and outlast the next auction",
        "improve the price or the validity; `wmall market book` shows the book";
    UnknownMarketOrder = 1503, "unknown_market_order",
        "the sender has no such open order; it may have traded, expired or been displaced",
        "`wmall market orders` lists the open orders";
    NoOffer = 1504, "no_offer",
        "the treasury has made no offer, or WMALL has traded too little for a day",
        "place an order on the market instead";
    OfferExhausted = 1505, "offer_exhausted",
        "this exceeds the treasury's daily limit or its funds",
        "`wmall market treasury` shows what is left today";
    SwapNotSigned = 1506, "swap_not_signed",
        "the other party must sign a swap, and it cannot have a sponsor",
        "send the draft to the other party, who runs `wmall chain draft sign`";
    OrderIsFirm = 1507, "order_is_firm",
        "the order has displaced another one, so it cannot be cancelled before the next auction",
        "cancel the order after the next auction";
}
