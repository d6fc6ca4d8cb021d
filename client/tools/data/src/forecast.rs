//! Forecasts a week of redemptions, and backtests the forecast on earlier weeks.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::DAY_MS;
use wmall_ledger::json::Decimal;

/// The expected redemptions of one UTC day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct DayForecast {
    /// The start of the day, in milliseconds since the Unix epoch.
    pub day_ms: u64,
    /// Units of the merchant's points.
    #[serde(with = "Decimal")]
    pub units: u64,
}

/// The points that customers are expected to redeem or sell.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct RedemptionForecast {
    /// Today and the next six days. Empty with less than a week of history.
    pub days: Vec<DayForecast>,
    /// Number of past days on which the forecasting method was tested. Each was predicted from the
    /// days before it, and compared with its actual redemptions.
    pub tested_days: u64,
    /// The total absolute error on the tested days, in percent of their actual redemptions. Null if
    /// they had no redemptions.
    pub error_percent: Option<u64>,
    /// The same error for a naive forecast that repeats the previous week.
    pub naive_error_percent: Option<u64>,
}

/// Averages the values of `history` at the indexes `day - 7`, `day - 14` and so on, going back at
/// most `weeks` weeks. `day` must be at least 7.
fn weekday_mean(history: &[u64], day: usize, weeks: usize) -> u64 {
    let earlier = history[..=day - 7].iter().rev().step_by(7).take(weeks);
    let count = earlier.len() as u128;
    ((earlier.map(|units| u128::from(*units)).sum::<u128>() + count / 2) / count) as u64
}

impl RedemptionForecast {
    /// Forecasts the week that starts at `today_ms`. `history` has the units of each earlier whole
    /// day, oldest first.
    pub fn new(history: &[u64], today_ms: u64) -> Self {
        if history.len() < 7 {
            return Self::default();
        }

        let tested = 7..history.len();
        let actual: u128 = tested.clone().map(|day| u128::from(history[day])).sum();
        let error = |weeks| {
            let errors = tested
                .clone()
                .map(|day| u128::from(history[day].abs_diff(weekday_mean(history, day, weeks))));
            (100 * errors.sum::<u128>())
                .checked_div(actual)
                .map(|percent| percent.try_into().unwrap_or(u64::MAX))
        };

        let day = |ahead| DayForecast {
            day_ms: today_ms + ahead as u64 * DAY_MS,
            units: weekday_mean(history, history.len() + ahead, 4),
        };
        Self {
            days: (0..7).map(day).collect(),
            tested_days: tested.len() as u64,
            error_percent: error(4),
            naive_error_percent: error(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_day_is_forecast_only_from_earlier_weeks() {
        let history = [10, 30, 20]
            .map(|saturday| [0, 0, 0, 0, 0, saturday, 25])
            .concat();
        let forecast = RedemptionForecast::new(&history, 0);

        assert_eq!(
            Vec::from_iter(forecast.days.iter().map(|day| day.units)),
            [0, 0, 0, 0, 0, 20, 25]
        );
        assert_eq!(
            (
                forecast.tested_days,
                forecast.error_percent,
                forecast.naive_error_percent
            ),
            (14, Some(20), Some(30))
        );

        assert_eq!(RedemptionForecast::new(&history[..6], 0).days, []);
    }
}
