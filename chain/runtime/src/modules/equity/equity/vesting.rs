//! The allocations of WMALL, and the calendar by which they are released.

use time::{Date, Month, OffsetDateTime};

use crate::modules::prelude::*;
use crate::wmall::WMALL_SUPPLY;

/// The number of months from WMALL's listing to the last quarterly release of vested allocations.
pub const LAST_MONTH: u32 = 36;
/// The validator rewards last this many months.
const VALIDATOR_REWARD_MONTHS: u32 = 120;

/// A fixed share of the WMALL supply that is set aside for one purpose, such as research or the
/// team.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Allocation {
    Financing,
    Community,
    Research,
    Business,
    Foundation,
    Marketing,
    Team,
    Validators,
}

/// Adds calendar months to a time, in UTC. If the target month is too short, the day is clamped to
/// its last day.
pub fn months_after(start_ms: u64, months: u32) -> u64 {
    let later = || {
        let start = OffsetDateTime::from_unix_timestamp((start_ms / 1000).try_into().ok()?).ok()?;
        let count = u32::from(u8::from(start.month()))
            .checked_add(months)?
            .checked_sub(1)?;
        let year = start.year().checked_add((count / 12) as i32)?;
        let month = Month::January.nth_next((count % 12) as u8);

        let date =
            Date::from_calendar_date(year, month, start.day().min(month.length(year))).ok()?;
        let seconds = u64::try_from(start.replace_date(date).unix_timestamp()).ok()?;
        seconds.checked_mul(1000)?.checked_add(start_ms % 1000)
    };
    later().unwrap_or(u64::MAX)
}

impl Allocation {
    /// All allocations.
    pub const ALL: [Self; 8] = [
        Self::Financing,
        Self::Community,
        Self::Research,
        Self::Business,
        Self::Foundation,
        Self::Marketing,
        Self::Team,
        Self::Validators,
    ];

    /// Returns the allocation's units.
    pub fn total(self) -> u64 {
        let is_large = matches!(
            self,
            Self::Community | Self::Research | Self::Business | Self::Foundation
        );
        mul_div_floor(WMALL_SUPPLY, if is_large { 15 } else { 10 }, 100)
    }

    /// Returns how much of the allocation has vested by `now_ms`, in the smallest unit of WMALL, if
    /// WMALL was listed at `listed_ms`.
    pub fn due(self, listed_ms: u64, now_ms: u64) -> u64 {
        let passed = (0..=LAST_MONTH)
            .step_by(3)
            .filter(|month| months_after(listed_ms, *month) <= now_ms);
        let Some(quarters) = (passed.count() as u64).checked_sub(1) else {
            return 0;
        };

        match self {
            Self::Financing if quarters < 2 => self.total() / 10,
            Self::Financing => self.total(),
            Self::Validators => {
                let days_until = |ms: u64| ms.saturating_sub(listed_ms) / DAY_MS;
                let days = days_until(months_after(listed_ms, VALIDATOR_REWARD_MONTHS));
                mul_div_floor(self.total(), days_until(now_ms).min(days), days)
            }
            _ => mul_div_floor(self.total(), quarters, 12),
        }
    }
}
