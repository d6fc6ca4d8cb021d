//! Result codes of the exchange module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoRate = 1100, "no_rate",
        "the merchant has not posted a rate",
        "the merchant runs `wmall exchange rate`";
    StaleRate = 1101, "stale_rate" as "stale_rate",
        "the merchant's rate has expired; the merchant must post it again",
        "`wmall points show` shows the merchant's rate and deposit";
    SteepRateChange = 1102, "steep_rate_change",
        "the rate would change too much within a day (exchange.max_change_bps, by default 20%)",
        "change the rate in smaller steps, over several days";
    TooManyRateChanges = 1103, "too_many_rate_changes",
        "the rate has changed 48 times within a day",
        "try later";
    Slippage = 1104, "slippage" as "slippage",
        "the result would be worse than the trade's limit; get a new quote",
        "`wmall exchange quote` shows the current result";
    TradeTooSmall = 1105, "trade_too_small",
        "the trade is too small to yield anything",
        "trade a larger amount";
    CurrencyChangeTooSoon = 1106, "currency_change_too_soon",
        "a rate can change its currency only after a day without changes",
        "post the rate in its present currency, or wait for a day";
    DailyPurchases = 1107, "daily_purchases",
        "this exceeds what the merchant's deposit lets customers buy in a day (exchange.foreign_purchases_bps)",
        "buy less, or wait for the next UTC day; a larger deposit raises the limit",
        { left: Part } => "today, these points can be bought for only {left} more";
}
