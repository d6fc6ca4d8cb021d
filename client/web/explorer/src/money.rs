//! The currency in which the request that a task serves shows POINT.

use std::sync::OnceLock;

use wmall_chain_runtime::currencies::Currency;

tokio::task_local! {
    static POINT_CURRENCY: OnceLock<Currency>;
}

/// Serves a request for a page that people read. JSON and CSV always name POINT.
pub(crate) async fn with_currency_symbols<T>(serve: impl Future<Output = T>) -> T {
    POINT_CURRENCY.scope(OnceLock::new(), serve).await
}

/// Shows POINT in this currency for the rest of the request.
pub(crate) fn show_point_as(currency: &Currency) {
    let _ = POINT_CURRENCY.try_with(|own| own.set(currency.clone()));
}

/// Formats units of POINT in its currency, if it has one.
pub(crate) fn format_point_as_money(units: u64) -> Option<String> {
    let format = |own: &OnceLock<Currency>| Some(format_money(own.get()?, units));
    POINT_CURRENCY.try_with(format).ok()?
}

/// Formats an amount with its symbol and thousands separators, as in `S$1,250.00`.
pub(crate) fn format_money(currency: &Currency, units: u64) -> String {
    let plain = currency.show(units);
    let start = plain.find(|letter: char| letter.is_ascii_digit());
    let (symbol, number) = plain.split_at(start.unwrap_or(0));

    format!("{symbol}{}", group_thousands(number))
}

/// Puts thousands separators into a number such as `1250.5`.
pub(crate) fn group_thousands(number: &str) -> String {
    let (whole, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
    let digit = |(at, digit): (usize, char)| {
        let starts_group = at > 0 && (whole.len() - at) % 3 == 0;
        starts_group.then_some(',').into_iter().chain([digit])
    };

    String::from_iter(whole.chars().enumerate().flat_map(digit)) + fraction
}
