//! Reads the dates and discounts that merchants type, for the command line and the wallet alike.

use std::str::FromStr;

use wmall_chain_api::parse_amount;
use wmall_chain_runtime::mall::Discount;
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_ledger::DAY_MS;

/// A day such as `2026-11-11`, or a time such as `2026-11-11 20:00`. It is in UTC, unless an offset such as `+08:00` follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment {
    /// The time, or the start of the day, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The time, or the end of the day.
    pub end_ms: u64,
}

impl Moment {
    fn parse(text: &str) -> Option<Self> {
        let (day, rest) = text.trim().trim_end_matches('Z').split_at_checked(10)?;
        let (clock, offset) = rest.split_at(rest.find(['+', '-']).unwrap_or(rest.len()));
        let clock = clock.trim_start_matches('T').trim();

        let at_ms = |day: &str, clock: &str| {
            let time = humantime::parse_rfc3339(&format!(
                "{day}T{clock}{}Z",
                "00:00:00".get(clock.len()..)?
            ))
            .ok()?;
            let is_whole = [0, 2, 5, 8].contains(&clock.len());
            Some(
                time.duration_since(std::time::UNIX_EPOCH)
                    .ok()
                    .filter(|_| is_whole)?
                    .as_millis() as i64,
            )
        };

        let offset_ms = at_ms("1970-01-01", offset.get(1..).unwrap_or_default())?;
        let start_ms = u64::try_from(
            at_ms(day, clock)?
                + if offset.starts_with('-') {
                    offset_ms
                } else {
                    -offset_ms
                },
        )
        .ok()?;

        Some(Self {
            start_ms,
            end_ms: start_ms + if clock.is_empty() { DAY_MS } else { 0 },
        })
    }
}

impl FromStr for Moment {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        Self::parse(text).ok_or(
            "write a day or a time, such as 2026-11-11, 2026-11-11+08:00 or 2026-11-11T20:00+08:00",
        )
    }
}

/// Reads `10%`, its Chinese form `9折`, or an amount of POINT.
///
/// # Errors
///
/// Returns a message that describes the expected format.
pub fn parse_discount(text: &str) -> Result<Discount, String> {
    if let Some(tenths) = text.trim().strip_suffix('折') {
        let paid_bps = parse_amount(tenths.trim(), 3)?;
        let share = (paid_bps < 10_000).then(|| Discount::Share(10_000 - paid_bps as u16));
        return share.ok_or("write the tenths that the buyer pays, such as 8.5折".into());
    }

    match text.trim().strip_suffix(['%', '％']) {
        Some(percent) => Ok(Discount::Share(
            parse_amount(percent.trim(), 2)?
                .try_into()
                .unwrap_or(u16::MAX),
        )),
        None => parse_amount(text.trim(), POINT_DECIMALS).map(Discount::Amount),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chinese_discount_states_the_share_paid() {
        assert_eq!(
            ["15％", "8.5折", "85折"].map(|text| parse_discount(text).ok()),
            [Some(1500), Some(1500), None].map(|bps| bps.map(Discount::Share))
        );
    }

    #[test]
    fn moment_respects_its_utc_offset() {
        let hours = |text: &str| {
            Moment::parse(text).map(|at| [at.start_ms, at.end_ms].map(|ms| ms / 3_600_000))
        };
        let texts = [
            "1970-01-02",
            " 1970-01-02 +08:00",
            "1970-01-02T20:00-01",
            "1970-01-02 20:00:00Z",
        ];

        assert_eq!(
            texts.map(hours),
            [[24, 48], [16, 40], [45, 45], [44, 44]].map(Some)
        );

        assert_eq!(
            [
                "",
                "1970-02-30",
                "1970-01-02 1",
                "1970-01-02+1",
                "一九七〇年"
            ]
            .map(hours),
            [None; 5]
        );
    }
}
