//! Each account's monthly statements: its commissions, rewards, advertising and reports.

use crate::modules::prelude::*;
use crate::point::describe_point_amount;
use crate::wmall::describe_wmall_amount;

pub(super) const ACCOUNT_BOOKS: Table<AccountId, AccountBooks> = Table::new(GROWTH_MODULE, "books");
/// Each account's monthly statements other than its latest. They form a ring buffer: the key is the
/// account, and the statement's number modulo [`MAX_PAST_STATEMENTS`].
const PAST_STATEMENTS: Table<(AccountId, u32), MonthlyStatement> =
    Table::new(GROWTH_MODULE, "statements");
const MAX_PAST_STATEMENTS: u32 = 24;

/// A category of income or spending. A monthly statement has one line per category.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Encode,
    Decode,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StatementHeading")]
#[non_exhaustive]
pub enum Heading {
    /// POINT earned as a referrer of closed orders.
    Commissions,
    /// POINT earned as a broker in the market.
    Brokerage,
    /// POINT earned as a data provider, after the platform's fee.
    ReportsSold,
    /// POINT paid for reports.
    ReportsBought,
    /// WMALL bid for advertising.
    BidsPlaced,
    /// WMALL that was bid for advertising and then returned to the bidder.
    BidsReturned,
    /// WMALL that was bid for advertising and then paid to the treasury.
    AdvertisingPaid,
    /// WMALL earned as a seller, a customer or a community.
    ActivityRewards,
    /// WMALL earned for invited customers.
    InvitationRewards,
    /// WMALL that the account has claimed from its activity and invitation rewards.
    RewardsClaimed,
}

/// One line of a monthly statement: the total for one category of income or spending.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct MonthlyLine {
    /// The category. It also determines whether the amount is in POINT or WMALL.
    pub heading: Heading,
    /// The number of amounts that were added to this line.
    pub count: u64,
    /// The total amount, in the asset's smallest unit.
    #[serde(with = "Decimal")]
    pub units: u64,
}

impl MonthlyLine {
    /// Returns the sum with its asset.
    pub fn amount(&self) -> Part {
        if self.heading <= Heading::ReportsBought {
            describe_point_amount(&self.units)
        } else {
            describe_wmall_amount(&self.units)
        }
    }
}

/// What an account earned and spent on commissions, rewards, advertising and reports in one
/// calendar month (UTC).
#[derive(
    Debug, Clone, Default, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema,
)]
#[non_exhaustive]
pub struct MonthlyStatement {
    /// The month, such as `2026-01`.
    pub month: String,
    /// One line per kind.
    pub lines: Vec<MonthlyLine>,
}

/// An account's claimable rewards, number of invitees and latest statement.
#[derive(Default, Encode, Decode)]
pub(super) struct AccountBooks {
    pub(super) claimable: u64,
    pub(super) invited: u64,
    /// Number of earlier statements.
    closed: u32,
    latest: MonthlyStatement,
}

impl AccountBooks {
    /// Applies `change` to an account's books and stores them. If a new month has begun, the latest
    /// statement is archived first.
    pub(super) fn update<T>(
        context: &mut Context<'_, '_>,
        account: &AccountId,
        change: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let now = time::UtcDateTime::from_unix_timestamp((context.time.0 / 1000) as i64);
        let month = now
            .map(|now| format!("{}-{:02}", now.year(), u8::from(now.month())))
            .unwrap_or_default();

        let mut books = context.get(&ACCOUNT_BOOKS, account).unwrap_or_default();
        if books.latest.month != month && !books.latest.lines.is_empty() {
            context.put(
                &PAST_STATEMENTS,
                &(*account, books.closed % MAX_PAST_STATEMENTS),
                &std::mem::take(&mut books.latest),
            );
            books.closed = books.closed.saturating_add(1);
        }
        books.latest.month = month;

        let result = change(&mut books);
        context.put(&ACCOUNT_BOOKS, account, &books);
        result
    }

    pub(super) fn add_to_statement(&mut self, heading: Heading, units: u64) {
        let lines = &mut self.latest.lines;
        match lines.iter_mut().find(|line| line.heading == heading) {
            Some(line) => {
                line.count = line.count.saturating_add(1);
                line.units = line.units.saturating_add(units);
            }
            None => lines.push(MonthlyLine {
                heading,
                count: 1,
                units,
            }),
        }
        lines.sort_by_key(|line| line.heading);
    }

    /// Returns the statements, newest first.
    pub(super) fn statements(
        self,
        state: Reader<'_>,
        account: AccountId,
    ) -> StateReadResult<Vec<MonthlyStatement>> {
        let mut all = vec![self.latest];
        for number in (self.closed.saturating_sub(MAX_PAST_STATEMENTS)..self.closed).rev() {
            all.extend(state.get(&PAST_STATEMENTS, &(account, number % MAX_PAST_STATEMENTS))?);
        }
        all.retain(|statement| !statement.lines.is_empty());
        Ok(all)
    }
}
