//! Exports events as tables, in parts that later runs add to.
//!
//! The cursor records a part's range before its files are written. After a crash, or in a second process, the same range
//! therefore yields the same files, and no row is lost or repeated. Memory holds one part.

mod destination;
mod error;
mod source;
mod tables;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use wmall_chain_api::{ChainApiClient, Hex, Subject};
use wmall_chain_runtime::members::Member;
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::AccountId;
use wmall_proto::rpc::Condition;

pub use self::destination::Destination;
pub use self::error::ExportError;
use self::source::{Mark, Source};
use self::tables::{OPENING_BALANCES, Tables};

const CURSOR: &str = "export.json";

/// Whose events are exported. The validators apply the role of the client's token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Scope {
    /// An account's history, and the closed orders of its shop.
    Account(AccountId),
    /// All blocks, and the closed orders of all shops. It needs an auditor's token.
    Everything,
}

/// What one run has added.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ExportedTables")]
#[non_exhaustive]
pub struct Exported {
    /// The last block of which the export has all transactions.
    pub height: u64,
    /// Number of new rows, by table.
    pub rows: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Progress {
    /// All rows before this mark are written.
    done: Mark,
    /// The end of the part that is being written, and its number of rows.
    writing: Option<(Mark, u64)>,
}

#[derive(Serialize, Deserialize)]
struct Cursor {
    format: u32,
    chain: Hex,
    scope: Scope,
    sources: BTreeMap<String, Progress>,
    /// Number of successor chains onto which the export has continued. Heights start again on each.
    #[serde(default)]
    successions: u32,
    /// Whether the balances that the chain has inherited are written.
    #[serde(default)]
    has_opening: bool,
    #[serde(skip)]
    condition: Condition,
}

impl Cursor {
    /// Opens the cursor of the chain `lineage[0]`, or of one of its predecessors.
    async fn open(
        to: &Destination,
        lineage: &[[u8; 32]],
        scope: Scope,
    ) -> Result<Self, ExportError> {
        let chain = Hex(lineage[0]);
        let (bytes, condition) = to.read(CURSOR).await?;
        let found = match bytes {
            Some(bytes) => Some(Self {
                condition,
                ..serde_json::from_slice(&bytes).map_err(|_| ExportError::Damaged)?
            }),
            None => to.is_empty().await?.then(|| Self {
                format: 1,
                chain,
                scope,
                sources: BTreeMap::new(),
                successions: 0,
                has_opening: false,
                condition,
            }),
        };

        let mut cursor = found
            .filter(|cursor| {
                cursor.format == 1 && cursor.scope == scope && lineage.contains(&cursor.chain.0)
            })
            .ok_or(ExportError::Foreign)?;
        if cursor.chain != chain {
            cursor.chain = chain;
            cursor.successions += 1;
            cursor.has_opening = false;
            // The successor may lack rows of an unfinished part, so the part is planned again.
            cursor
                .sources
                .values_mut()
                .for_each(|progress| progress.writing = None);
        }

        Ok(cursor)
    }

    /// Returns the name of a source's progress and files.
    fn name_of(&self, source: &Source) -> String {
        match source {
            Source::Blocks | Source::History(..) if self.successions > 0 => {
                format!("{}.{}", source.name(), self.successions)
            }
            _ => source.name(),
        }
    }

    /// Writes the balances that the exported accounts have inherited, once for each successor. Returns their number.
    async fn write_opening(
        &mut self,
        chain: &ChainClient,
        sources: &[Source],
        to: &Destination,
    ) -> Result<u64, ExportError> {
        if self.has_opening || chain.genesis().predecessor.is_none() {
            return Ok(0);
        }

        let mut tables = Tables::default();
        for source in sources {
            if let Source::Sales(account) = source {
                for holding in chain.inherited_holdings(account).await? {
                    tables.add_opening(chain.genesis().time.0, account, &holding);
                }
            }
        }

        // The cursor comes first, because a directory with other files is not taken for an export.
        self.write(to).await?;
        for (table, (bytes, _)) in &tables.0 {
            to.write(
                &format!("{table}/{:.32}.jsonl", self.chain.to_string()),
                bytes,
                Condition::None,
            )
            .await?;
        }

        self.has_opening = true;
        self.write(to).await?;
        Ok(tables.rows())
    }

    async fn save(
        &mut self,
        to: &Destination,
        source: &Source,
        progress: Progress,
    ) -> Result<(), ExportError> {
        self.sources.insert(self.name_of(source), progress);
        self.write(to).await
    }

    async fn write(&mut self, to: &Destination) -> Result<(), ExportError> {
        self.condition = to
            .write(
                CURSOR,
                format!("{:#}\n", json!(self)).as_bytes(),
                self.condition,
            )
            .await?;
        Ok(())
    }
}

async fn sources(chain: &ChainClient, scope: Scope) -> Result<Vec<Source>, ExportError> {
    if let Scope::Account(account) = scope {
        return Ok(vec![
            Source::History("account", Subject::Account(account.into())),
            Source::History("scheduled", Subject::Scheduled(account.into())),
            Source::Sales(account),
        ]);
    }
    let mut all = vec![Source::Blocks];
    let mut from = 0;
    loop {
        let page: Vec<Member> = chain
            .query_as("members", json!({ "members": { "from": from } }))
            .await?;
        let Some(last) = page.last().filter(|last| last.id >= from) else {
            return Ok(all);
        };
        from = last.id.saturating_add(1);
        all.extend(page.iter().map(|member| Source::Sales(member.account)));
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
    let mut cursor = Cursor::open(to, &chain.lineage().await?, scope).await?;
    // The height refers to the chain on which the export began.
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
    };

    let sources = sources(chain, scope).await?;
    let opening = cursor.write_opening(chain, &sources, to).await?;
    exported
        .rows
        .extend((opening > 0).then(|| (OPENING_BALANCES.into(), opening)));

    for source in sources {
        let is_by_time = matches!(source, Source::Sales(_));
        let until = [
            if is_by_time {
                head.block_time_ms
            } else {
                head.final_height
            } + 1,
            0,
        ];
        let start = Progress {
            done: [if is_by_time { 0 } else { from_height }, 0],
            writing: None,
        };
        loop {
            let Progress { done, writing } = cursor
                .sources
                .get(&cursor.name_of(&source))
                .copied()
                .unwrap_or(start);
            let part = source
                .read(
                    chain,
                    done,
                    writing.map_or(until, |(end, _)| end),
                    writing.is_some(),
                )
                .await?;
            if writing.is_some_and(|planned| planned != (part.end, part.tables.rows())) {
                return Err(ExportError::Incomplete);
            }
            if part.end == done {
                if !is_by_time {
                    exported.height = exported.height.min(done[0].saturating_sub(1));
                }
                break;
            }
            cursor
                .save(
                    to,
                    &source,
                    Progress {
                        done,
                        writing: Some((part.end, part.tables.rows())),
                    },
                )
                .await?;
            for (table, (bytes, rows)) in &part.tables.0 {
                let name = format!(
                    "{table}/{}-{:013}-{:06}.jsonl",
                    cursor.name_of(&source),
                    done[0],
                    done[1]
                );
                to.write(&name, bytes, Condition::None).await?;
                *exported.rows.entry((*table).into()).or_default() += rows;
            }
            cursor
                .save(
                    to,
                    &source,
                    Progress {
                        done: part.end,
                        writing: None,
                    },
                )
                .await?;
        }
    }
    Ok(exported)
}
