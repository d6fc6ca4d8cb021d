//! Parses and formats decimal amounts such as `2.50`, given an asset's number of decimals.

pub use wmall_chain_runtime::show_amount;

/// Converts an amount such as `2.50` to a count of the asset's smallest unit: 250 if `decimals`
/// is 2. The error is a message for the user.
pub fn parse_amount(text: &str, decimals: u8) -> Result<u64, String> {
    let (whole, fraction) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
    let width = usize::from(decimals);

    let message = if text.contains(',') {
        format!(
            "{text:?} has a comma, which is ambiguous between thousands and decimals; write 1000 or 2.50"
        )
    } else if whole.len() + fraction.len() == 0
        || !whole
            .bytes()
            .chain(fraction.bytes())
            .all(|byte| byte.is_ascii_digit())
    {
        format!("{text:?} is not an amount; write digits with an optional point, such as 2.50")
    } else if fraction.len() > width {
        format!("{text:?} has too many decimals: the asset has {decimals}")
    } else {
        match format!("0{whole}{fraction:0<width$}").parse() {
            Ok(units) => return Ok(units),
            Err(_) => format!(
                "{text:?} is too large: the maximum is {}",
                show_amount(u64::MAX, decimals)
            ),
        }
    };
    Err(message)
}
