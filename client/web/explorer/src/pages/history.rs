//! An account's history, newest first and with running balances: as a table, and as CSV.

use wmall_chain_api::{
    ActivityEntry, ActivityFilter, ChainApiClient, ChangeView, Direction, Feed, PlaceView,
    show_amount,
};
use wmall_chain_runtime::{Audience, Sight, description};
use wmall_ledger::{AccountId, AssetId, Receipt, Transaction, Unsigned, decode};
use wmall_pages::{Block, Cell, show_time};
use wmall_till::{inert, spreadsheet};

use crate::error::{Result, invalid_input, unavailable};
use crate::http::{Params, Reply};
use crate::language::tr;
use crate::site::Visit;
use crate::{cells, words};

pub(super) const DAY_MS: u64 = 86_400_000;
/// Maximum number of transactions in an export.
const MAX_EXPORTED_TRANSACTIONS: usize = 20_000;

/// A transaction in an account's history, reduced to the parts that the caller may see.
pub(super) struct HistoryRow {
    receipt: Receipt,
    unsigned: Option<Unsigned>,
    summary: String,
}

impl HistoryRow {
    fn new(visit: &Visit<'_>, entry: &ActivityEntry) -> Result<Self> {
        let receipt: Receipt = decode(&entry.receipt.0)?;
        let unsigned = entry
            .transaction
            .as_ref()
            .map(|bytes| decode::<Transaction>(&bytes.0))
            .transpose()?
            .map(|found| found.unsigned);

        let is_whole = visit.viewer.sight(unsigned.as_ref(), Some(&receipt)) == Sight::Whole;
        let (receipt, unsigned) = if is_whole {
            (receipt, unsigned)
        } else {
            (visit.viewer.own_part(&receipt), None)
        };

        let summary = match &unsigned {
            Some(unsigned) => words::describe_action(&visit.names, &unsigned.body, Some(&receipt)),
            None => words::describe_effects(&visit.names, &receipt),
        };
        Ok(Self {
            receipt,
            unsigned,
            summary,
        })
    }
}

fn signed_units(change: &ChangeView) -> i128 {
    i128::from(change.units)
        * if change.direction == Direction::Out {
            -1
        } else {
            1
        }
}

/// Returns the first indexed block at or after a time, or the height after the last final block.
async fn first_height_at_or_after(visit: &Visit<'_>, time_ms: u64) -> Result<u64> {
    let mut low = visit.status.first_indexed.unwrap_or(1);
    let mut high = visit.status.final_height + 1;
    while low < high {
        let middle = low.midpoint(high);
        if visit.rpc.block(Some(middle)).await?.time_ms < time_ms {
            low = middle + 1
        } else {
            high = middle
        }
    }
    Ok(low)
}

/// Parses a date parameter, and returns the start of that UTC day in milliseconds.
fn parse_day_start_ms(query: &Params, name: &str) -> Result<Option<u64>> {
    let Some(text) = query.parse_optional::<String>(name)? else {
        return Ok(None);
    };

    let time = humantime::parse_rfc3339(&format!("{text}T00:00:00Z")).ok();
    let since = time.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    since
        .map(|since| Some(since.as_millis() as u64))
        .ok_or_else(|| invalid_input(format!("{text:?} is not a date such as 2026-12-31")))
}

/// Reads the parameters `asset`, `direction`, `from`, `to` and `before`.
pub(super) async fn parse_activity_filter(
    visit: &Visit<'_>,
    query: &Params,
) -> Result<ActivityFilter> {
    let asset = query.parse_optional::<String>("asset")?;
    let asset = asset.map(|name| {
        visit
            .names
            .find_asset(&name)
            .map(|asset| asset.id.0)
            .ok_or_else(|| invalid_input(format!("there is no asset {name:?}")))
    });

    let direction = match query.text("direction") {
        "" => None,
        "in" => Some(Direction::In),
        "out" => Some(Direction::Out),
        _ => return Err(invalid_input("the direction must be \"in\" or \"out\"")),
    };

    let cursor = query.parse_optional::<String>("before")?.map(|text| {
        let place = text
            .split_once('-')
            .and_then(|(height, index)| height.parse().ok().zip(index.parse().ok()));
        place
            .map(|(height, index)| PlaceView { height, index })
            .ok_or_else(|| invalid_input("this link to an older page is invalid"))
    });

    let from = parse_day_start_ms(query, "from")?;
    let to = parse_day_start_ms(query, "to")?;
    let mut filter = ActivityFilter::default();
    if from.zip(to).is_some_and(|(from, to)| from > to) {
        return Err(invalid_input("the first day is after the last"));
    }

    (filter.asset, filter.direction, filter.before) =
        (asset.transpose()?, direction, cursor.transpose()?);
    if let Some(from) = from {
        filter.from_height = first_height_at_or_after(visit, from).await?;
    }
    if let Some(to) = to.filter(|_| filter.before.is_none()) {
        filter.before = Some(PlaceView {
            height: first_height_at_or_after(visit, to + DAY_MS).await?,
            index: 0,
        });
    }
    Ok(filter)
}

/// Returns the balance changes of a history entry that match the filter. If none match, returns a
/// single `None`, so that the entry still gets a row.
fn matching_balance_changes(
    entry: &ActivityEntry,
    filter: &ActivityFilter,
) -> Vec<Option<ChangeView>> {
    let fits = |change: &&ChangeView| {
        filter.asset.is_none_or(|asset| asset == change.asset)
            && filter
                .direction
                .is_none_or(|wanted| wanted == change.direction)
    };
    let all = Vec::from_iter(entry.changes.iter().filter(fits).copied().map(Some));
    if all.is_empty() { vec![None] } else { all }
}

/// Renders one page of an account's history as a table, with one row per balance change. Also
/// returns the value of the `before` URL parameter that selects the next page.
pub(super) async fn history_table(
    visit: &Visit<'_>,
    account: AccountId,
    filter: ActivityFilter,
    rows: u32,
) -> Result<(Vec<Block>, Option<String>)> {
    if visit.status.first_indexed.is_none() {
        return Ok((
            vec![Block::Notice(
                "No validator keeps a transaction index (rpc.index_blocks), so there is no history.".into(),
            )],
            None,
        ));
    }

    let page = visit
        .rpc
        .activity(Feed::Account(account.into()), filter, rows)
        .await?;

    let names = &visit.names;
    let mut all = Vec::new();
    for entry in &page.entries {
        let HistoryRow {
            receipt, summary, ..
        } = HistoryRow::new(visit, entry)?;
        for (at, change) in matching_balance_changes(entry, &filter)
            .into_iter()
            .enumerate()
        {
            let value =
                serde_json::json!({ "id": receipt.id, "height": entry.height, "summary": summary });
            let first = Cell::new(&summary, value.clone())
                .class("words")
                .link(format!("/transactions/{}", receipt.id));
            let [time, what] = if at == 0 {
                [cells::time_cell(entry.time_ms), first]
            } else {
                [Cell::new("", entry.time_ms), Cell::new("", value)]
            };

            let balance = change
                .and_then(|change| Some(names.amount_cell(AssetId(change.asset), change.balance?)));
            let change = change.map(|change| {
                names.balance_change_cell(AssetId(change.asset), signed_units(&change))
            });
            all.push([
                time,
                what,
                change.unwrap_or_else(cells::empty_cell),
                balance.unwrap_or_else(cells::empty_cell),
            ]);
        }
    }

    let table = Block::table(
        ("history", "No transactions."),
        ["time", "transaction", "change", "balance"],
        all,
    );
    let is_truncated = page.next.is_none() && page.first_indexed > filter.from_height.max(1);
    let notice = is_truncated.then(|| {
        Block::Notice(tr!(
            "The validator's index starts at block {}; older entries are not listed.",
            page.first_indexed
        ))
    });
    Ok((
        [table].into_iter().chain(notice).collect(),
        page.next
            .map(|next| format!("{}-{}", next.height, next.index)),
    ))
}

/// Exports the selected entries, oldest first. Fails rather than returning a partial export.
pub(super) async fn export_csv(
    visit: &Visit<'_>,
    account: AccountId,
    query: &Params,
) -> Result<Reply> {
    visit.check_viewer_may_see(Audience::Account(account))?;

    let mut filter = parse_activity_filter(visit, query).await?;
    let names = &visit.names;
    let mut rows = Vec::new();
    let mut count = 0;
    loop {
        let page = visit
            .rpc
            .activity(Feed::Account(account.into()), filter, 100)
            .await?;
        count += page.entries.len();
        if count > MAX_EXPORTED_TRANSACTIONS {
            return Err(invalid_input(tr!(
                "an export has at most {} transactions",
                MAX_EXPORTED_TRANSACTIONS
            ))
            .with_hint("Choose fewer days or one asset."));
        }
        if page.first_indexed > 1 && page.first_indexed >= filter.from_height {
            let reason = tr!(
                "the validator's index starts at block {}, so the export would be incomplete",
                page.first_indexed
            );
            return Err(invalid_input(reason).with_hint("Choose a later first day."));
        }

        for entry in &page.entries {
            let HistoryRow {
                receipt,
                unsigned,
                summary,
            } = HistoryRow::new(visit, entry)?;
            let [memo, reference] = ["memo", "reference"].map(|key| {
                unsigned
                    .as_ref()
                    .map(|found| inert(description(&found.body, None).text(key)))
                    .unwrap_or_default()
            });
            for change in matching_balance_changes(entry, &filter).into_iter().rev() {
                let figures = change.map(|change| {
                    let asset = AssetId(change.asset);
                    let sign = if signed_units(&change) < 0 { "-" } else { "" };
                    let show = |units| show_amount(units, names.decimals(asset));
                    [
                        names.symbol_or_id(asset),
                        format!("{sign}{}", show(change.units)),
                        change.balance.map(show).unwrap_or_default(),
                    ]
                });
                let start = [
                    show_time(entry.time_ms),
                    entry.height.to_string(),
                    receipt.id.to_string(),
                    inert(&summary),
                ];
                rows.push(
                    [
                        &start[..],
                        &figures.unwrap_or_default(),
                        &[memo.clone(), reference.clone()],
                    ]
                    .concat(),
                );
            }
        }

        filter.before = page.next;
        if page.next.is_none() {
            break;
        }
    }

    // The rows were collected newest first and are written in reverse, so the header goes last.
    rows.push(
        [
            "time_utc",
            "block",
            "transaction",
            "summary",
            "asset",
            "change",
            "balance",
            "memo",
            "reference",
        ]
        .map(String::from)
        .into(),
    );
    let mut out = spreadsheet();
    rows.iter()
        .rev()
        .try_for_each(|row| out.write_record(row))
        .map_err(|why| unavailable("internal", why))?;
    Ok(Reply::File(
        format!("history-{:.14}.csv", account.address()),
        out.into_inner()
            .map_err(|why| unavailable("internal", why))?,
    ))
}
