//! The settings that all tills of a merchant share. Needs protocol 5.

use crate::modules::prelude::*;

/// The till settings of each merchant that has saved any.
pub const TILL_SETTINGS: Table<AccountId, TillSettings> =
    Table::new(MEMBERS_MODULE, "till-settings");

const MAX_TIME_ZONE_BYTES: usize = 64;
const MINUTE_MS: u64 = 60_000;

/// How a merchant's tills work. The ledger applies `day_start_minute`, and tills apply the rest.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[non_exhaustive]
pub struct TillSettings {
    /// The amount of a sale that earns one whole point, in units of POINT. 0 means no rule.
    #[serde(with = "Decimal")]
    pub amount_per_point: u64,
    /// A till asks the cashier to confirm any larger sale, in units of POINT.
    #[serde(with = "Decimal")]
    pub usual_max_amount: u64,
    /// The shop's IANA time zone, such as `Asia/Shanghai`.
    pub time_zone: String,
    /// The minute of the UTC day at which the staff's daily limits reset: 960 for midnight in Shanghai.
    pub day_start_minute: u16,
}

impl TillSettings {
    /// Returns the merchant's day at a time, in days since the Unix epoch. A day has the number of
    /// the UTC day in which it ends.
    pub fn day_at(&self, now_ms: u64) -> u64 {
        let lead_ms = DAY_MS.saturating_sub(self.day_start_ms()) % DAY_MS;
        now_ms.saturating_add(lead_ms) / DAY_MS
    }

    fn day_start_ms(&self) -> u64 {
        u64::from(self.day_start_minute).saturating_mul(MINUTE_MS)
    }

    pub(super) fn save(&self, context: &mut Context<'_, '_>, merchant: &AccountId) -> Outcome {
        let is_valid =
            is_valid_text(&self.time_zone, MAX_TIME_ZONE_BYTES) && self.day_start_ms() < DAY_MS;
        require(
            context,
            is_valid,
            "a time zone has 1 to 64 bytes, and a day starts at a minute below 1440",
        )?;

        context.put(&TILL_SETTINGS, merchant, self);
        Ok(())
    }
}
