//! Exports events as tables, in parts that later runs add to.
//!
//! The cursor records a part's range before its files are written. After a crash, or in a second process, the same range
//! therefore yields the same files, and no row is lost or repeated. Memory holds one part.

mod cursor;
mod destination;
mod error;
mod gaps;
mod source;
mod succession;
mod tables;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{ChainApiClient, Subject};
use wmall_chain_runtime::members::Member;
use wmall_chain_runtime::queries;
use wmall_client::{ChainClient, ChainError};
use wmall_proto::rpc::Condition;

pub use self::cursor::Scope;
use self::cursor::{ExportCursor, SourceProgress};
pub use self::destination::Destination;
pub use self::error::ExportError;
pub use self::gaps::{ExportGap, GapKind};
use self::source::ExportSource;
use self::tables::OPENING_BALANCES_TABLE;

/// The result of one export run: how far it got, and how many rows it added.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ExportedTables")]
#[non_exhaustive]
pub struct Exported {
    /// The last block of which the export has all transactions.
    pub height: u64,
    /// Number of new rows, by table.
    pub rows: BTreeMap<String, u64>,
    /// Ranges of earlier chains' blocks that the export lacks or that the successor chain
    /// discarded. They explain why the exported rows may not add up to the successor's opening
    /// balances.
    ///
    /// Only the first complete run on a successor reports them here. The table `gaps` keeps them
    /// permanently.
    pub gaps: Vec<ExportGap>,
    /// Why the opening balances of a successor are missing or incomplete, if they are. The next run requests them again.
    pub opening_error: Option<String>,
}

async fn list_sources(chain: &ChainClient, scope: Scope) -> Result<Vec<ExportSource>, ExportError> {
    if let Scope::Account(account) = scope {
        return Ok(vec![
            ExportSource::History("account", Subject::Account(account.into())),
            ExportSource::History("scheduled", Subject::Scheduled(account.into())),
            ExportSource::Sales(account),
        ]);
    }

    let mut all = vec![ExportSource::Blocks];
    let mut from = 0;
    loop {
        let page: Vec<Member> = chain.run_query(queries::Members { from }).await?;
        let Some(last) = page.last().filter(|last| last.id >= from) else {
            return Ok(all);
        };
        from = last.id.saturating_add(1);
        all.extend(
            page.iter()
                .map(|member| ExportSource::Sales(member.account)),
        );
    }
}

/// Adds the final events that the destination lacks. A new export starts at `from_height`.
///
/// # Errors
///
/// See [`ExportError`].
pub async fn export(
    chain: &ChainClient,
    scope: Scope,
    to: &Destination,
    from_height: u64,
) -> Result<Exported, ExportError> {
    let _lock = to.lock()?;
    let lineage = chain.lineage().await?;
    let mut cursor = ExportCursor::open(to, &lineage, scope).await?;
    let sources = list_sources(chain, scope).await?;
    succession::advance_to_current_chain(chain, &lineage, &mut cursor, &sources).await?;

    // `from_height` applies only to the chain on which the export began. A successor chain restarts
    // its heights, and is exported from its start.
    let from_height = if cursor.successions > 0 {
        0
    } else {
        from_height
    };
    let head = chain
        .any()
        .await?
        .status()
        .await
        .map_err(ChainError::from)?;
    if from_height > head.final_height + 1 {
        return Err(ExportError::Future {
            height: head.final_height,
        });
    }

    let mut exported = Exported {
        height: head.final_height,
        rows: BTreeMap::new(),
        gaps: cursor.gaps.clone(),
        opening_error: None,
    };

    match succession::write_gaps_and_opening_balances(chain, &mut cursor, to).await {
        Ok(0) => {}
        Ok(rows) => exported
            .rows
            .extend([(OPENING_BALANCES_TABLE.into(), rows)]),
        // Continue without the balances: they need F + 1 validators of release 0.4.0 or later,
        // whereas the other tables need only one validator.
        Err(ExportError::Chain(why)) => exported.opening_error = Some(why.to_string()),
        Err(error) => return Err(error),
    }

    for source in sources {
        let is_by_time = matches!(source, ExportSource::Sales(_));
        let until = [
            if is_by_time {
                head.block_time_ms
            } else {
                head.final_height
            } + 1,
            0,
        ];
        let start = SourceProgress {
            done: [if is_by_time { 0 } else { from_height }, 0],
            writing: None,
        };

        loop {
            let SourceProgress { done, writing } = cursor
                .sources
                .get(&cursor.source_key(&source))
                .copied()
                .unwrap_or(start);
            let part = source
                .read_part(
                    chain,
                    done,
                    writing.map_or(until, |(end, _)| end),
                    writing.is_some(),
                )
                .await?;
            if writing.is_some_and(|planned| planned != (part.end, part.tables.row_count())) {
                return Err(ExportError::Incomplete);
            }
            if part.end == done {
                if !is_by_time {
                    exported.height = exported.height.min(done[0].saturating_sub(1));
                }
                break;
            }

            // Record the range before writing, so that a rerun after a crash produces the same
            // files.
            cursor
                .save_progress(
                    to,
                    &source,
                    SourceProgress {
                        done,
                        writing: Some((part.end, part.tables.row_count())),
                    },
                )
                .await?;

            for (table, (bytes, rows)) in &part.tables.0 {
                let name = format!(
                    "{table}/{}-{:013}-{:06}.jsonl",
                    cursor.source_key(&source),
                    done[0],
                    done[1]
                );
                to.write(&name, bytes, Condition::None).await?;
                *exported.rows.entry((*table).into()).or_default() += rows;
            }

            cursor
                .save_progress(
                    to,
                    &source,
                    SourceProgress {
                        done: part.end,
                        writing: None,
                    },
                )
                .await?;
        }
    }

    if !cursor.gaps.is_empty() {
        cursor.gaps.clear();
        cursor.write(to).await?;
    }
    Ok(exported)
}
