//! Deposits and statements as they are stored.

use super::error::Error;
use crate::modules::prelude::*;

/// The merchants' deposits, by member id.
pub const DEPOSITS: Table<Position, Deposit> = Table::new(SETTLEMENT_MODULE, "deposits");
/// The closed statements; see [`statement_position`].
pub const STATEMENTS: Table<Position, Statement> = Table::new(SETTLEMENT_MODULE, "statements");
/// The statements that wait for an arbiter, at their positions in [`STATEMENTS`].
pub(super) const DISPUTES: Table<Position, ()> = Table::new(SETTLEMENT_MODULE, "disputes");
/// The merchants whose deposit is below its required balance, by member id. Each value is the
/// merchant's name and its deadline for topping up.
pub(super) const SHORTFALLS: Table<Position, (String, u64)> =
    Table::new(SETTLEMENT_MODULE, "shortfalls");
/// Whether each of a member's last twelve periods closed with a shortfall, newest first. Needs protocol 4.
pub(crate) const RECENT_SHORTFALLS: Table<u32, Vec<bool>> =
    Table::new(SETTLEMENT_MODULE, "recent-shortfalls");
/// The account that holds all deposits, and the fees of unpaid statements.
pub(super) const DEPOSITS_ACCOUNT: &str = "deposits";

/// Returns the position in [`STATEMENTS`] of a member's statement for a period.
pub fn statement_position(member: u32, period: u32) -> Position {
    position_in_group(member, period.into())
}

/// Why a deposit changed. Later modules append their kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum LineKind {
    /// Consumers sold the merchant's points.
    PointsSold,
    /// Consumers bought the merchant's points.
    PointsBought,
    /// The fee on the merchant's volume.
    Fee,
    /// The merchant paid in.
    Deposit,
    /// The merchant withdrew an excess.
    Withdrawal,
    /// The net earnings of an earlier statement were paid out to the merchant.
    Payout,
    /// An arbiter refunded the fee of an earlier statement.
    Refund,
    /// Buyers paid for orders that have closed. This credit equals the sum of the four debits
    /// below, so together they leave the deposit unchanged.
    Sales,
    /// The refunded part of the closed orders.
    Returns,
    /// The platform's fee on the closed orders.
    MallFee,
    /// The referrers' share of the closed orders.
    Commissions,
    /// The rest, which went to the merchant's account as each order closed.
    Proceeds,
}

impl LineKind {
    /// Whether lines of this kind add to the deposit.
    pub fn is_credit(self) -> bool {
        matches!(
            self,
            Self::PointsBought | Self::Deposit | Self::Refund | Self::Sales
        )
    }

    /// Whether lines of this kind count towards the merchant's net earnings for the period.
    pub fn is_net(self) -> bool {
        matches!(self, Self::PointsSold | Self::PointsBought | Self::Fee)
    }
}

/// One line of a statement: the total of one kind of credit or debit to the deposit in a period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SettlementLine")]
pub struct Line {
    /// The kind, which also gives the direction.
    pub kind: LineKind,
    /// Number of movements.
    pub count: u64,
    /// Their sum in units of POINT.
    #[serde(with = "Decimal")]
    pub units: u64,
}

impl Line {
    /// Returns the units, negative for a debit.
    pub fn signed(&self) -> i128 {
        if self.kind.is_credit() {
            self.units.into()
        } else {
            i128::from(self.units).saturating_neg()
        }
    }
}

/// The credits and debits of a merchant's deposit in one settlement period. A closed period never
/// changes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SettlementPeriod")]
pub struct Period {
    /// The merchant's account.
    pub merchant: AccountId,
    /// The merchant's name when the period began.
    pub name: String,
    /// Number of the period, from 1.
    pub number: u32,
    /// Start, in milliseconds since the Unix epoch.
    pub from_ms: u64,
    /// End. While the period is open, this is the scheduled end.
    pub until_ms: u64,
    /// The deposit at the start, in units of POINT.
    #[serde(with = "Decimal")]
    pub opening: u64,
    /// The deposit after all lines.
    #[serde(with = "Decimal")]
    pub closing: u64,
    /// One line per kind, in order of first use. The lines for a shop's orders are added last, when
    /// the period closes.
    pub lines: Vec<Line>,
    /// Hash of the previous period, or zeros.
    #[serde(with = "Hexadecimal")]
    pub previous: [u8; 32],
}

impl Period {
    /// Returns the hash with which the period is closed.
    pub fn hash(&self) -> [u8; 32] {
        blake3::derive_key("wmall 2026 settlement v1", &encode(self))
    }

    /// Returns the units in the line of this kind.
    pub fn total(&self, kind: LineKind) -> u64 {
        self.lines
            .iter()
            .find(|line| line.kind == kind)
            .map_or(0, |line| line.units)
    }

    /// Returns what the merchant has earned in the period, in units of POINT.
    pub fn net(&self) -> i128 {
        self.lines
            .iter()
            .filter(|line| line.kind.is_net())
            .map(Line::signed)
            .fold(0, i128::saturating_add)
    }

    /// Returns the net if it is positive, and otherwise 0.
    pub(super) fn net_earnings_or_zero(&self) -> u64 {
        u64::try_from(self.net().max(0)).unwrap_or(u64::MAX)
    }

    /// Adds a credit or a debit to the period's lines and closing balance. The caller must transfer
    /// the POINT itself.
    pub(super) fn record_movement(&mut self, kind: LineKind, units: u64) -> Outcome {
        if units == 0 {
            return Ok(());
        }

        self.closing = if kind.is_credit() {
            add_checked(self.closing, units)?
        } else {
            self.closing.checked_sub(units).ok_or(Error::EmptyDeposit)?
        };

        match self.lines.iter_mut().find(|line| line.kind == kind) {
            Some(line) => {
                *line = Line {
                    kind,
                    count: add_checked(line.count, 1)?,
                    units: add_checked(line.units, units)?,
                }
            }
            None => self.lines.push(Line {
                kind,
                count: 1,
                units,
            }),
        }
        Ok(())
    }
}

/// A merchant's deposit. Its balance is `open.closing`. All amounts are in units of POINT.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MerchantDeposit")]
pub struct Deposit {
    /// The balance that the merchant must have at the end of a period.
    #[serde(with = "Decimal")]
    pub required: u64,
    /// If the deposit is below its required balance, the deadline for topping it up.
    pub cover_by_ms: Option<u64>,
    /// The net earnings of the closed statements that are not paid out yet. The merchant cannot
    /// withdraw this part of the deposit.
    #[serde(with = "Decimal")]
    pub withheld: u64,
    /// The POINT paid for sold points in the last three periods, oldest first.
    pub volumes: [Volume; 3],
    /// The fraction of a unit of POINT that was left over when fees were rounded down, in
    /// ten-thousandths of a unit. It is added to the next fee.
    pub fee_remainder: u64,
    /// The current period.
    pub open: Period,
}

/// The POINT that a deposit paid for sold points in one period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Volume(#[serde(with = "Decimal")] pub u64);

impl Deposit {
    /// Returns how much the merchant can withdraw.
    pub fn excess(&self) -> u64 {
        [
            self.required,
            self.withheld,
            self.open.net_earnings_or_zero(),
        ]
        .into_iter()
        .fold(self.open.closing, u64::saturating_sub)
    }

    /// Like [`Self::excess`], for a deposit that must also keep `cover` for the merchant's points.
    pub fn excess_over(&self, cover: u64) -> u64 {
        self.excess().min(self.open.closing.saturating_sub(cover))
    }
}

/// An arbiter's decision.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Ruling {
    /// The arbiter's account.
    pub arbiter: AccountId,
    /// The part of the fee that returned to the deposit.
    #[serde(with = "Decimal")]
    pub refund: u64,
    /// The arbiter's explanation.
    pub reason: String,
}

/// A closed period, with the state of its dispute and payment.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SettlementStatement")]
pub struct Statement {
    /// The closed period, with its credits and debits.
    pub period: Period,
    /// See [`Period::hash`].
    #[serde(with = "Hexadecimal")]
    pub hash: [u8; 32],
    /// End of the dispute window or, after a dispute, the deadline for a ruling.
    pub pay_at_ms: u64,
    /// The merchant's objection, if any.
    pub dispute: Option<String>,
    /// The arbiter's decision, if any.
    pub ruling: Option<Ruling>,
    /// The units paid out to the merchant, once the statement is paid.
    #[serde(with = "MaybeDecimal")]
    pub paid: Option<u64>,
}

/// Returns the account that holds all deposits.
pub fn deposits_account() -> AccountId {
    pot(SETTLEMENT_MODULE, DEPOSITS_ACCOUNT)
}
