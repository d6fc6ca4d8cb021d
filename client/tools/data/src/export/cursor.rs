//! The file `export.json`, which records what an export contains.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use wmall_chain_api::Hex;
use wmall_ledger::AccountId;
use wmall_proto::rpc::Condition;

use super::destination::Destination;
use super::error::ExportError;
use super::gaps::ExportGap;
use super::source::{ExportSource, SourcePosition};

const CURSOR_FILE: &str = "export.json";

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

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct SourceProgress {
    /// The position in the source before which all rows have been exported.
    pub(super) done: SourcePosition,
    /// Set while a part (a batch of rows) is being written: the source position at which the part
    /// ends, and its number of rows.
    pub(super) writing: Option<(SourcePosition, u64)>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ExportCursor {
    format: u32,
    pub(super) chain: Hex,
    pub(super) scope: Scope,
    pub(super) sources: BTreeMap<String, SourceProgress>,
    /// Number of successor chains onto which the export has continued. Each restarts the block height.
    #[serde(default)]
    pub(super) successions: u32,
    /// Whether the opening balances, which a successor chain inherits from its predecessor, have
    /// been exported.
    #[serde(default)]
    pub(super) has_opening: bool,
    /// The gaps in the exported blocks that are still to be reported. They are kept until an export
    /// run finishes.
    #[serde(default)]
    pub(super) gaps: Vec<ExportGap>,
    /// The precondition for the next write, which detects a concurrent export to the same bucket.
    #[serde(skip)]
    condition: Condition,
}

impl ExportCursor {
    /// Opens the export's saved progress. It must belong to a chain in `lineage`, which lists the
    /// current chain first and then the chains that it continues.
    pub(super) async fn open(
        to: &Destination,
        lineage: &[[u8; 32]],
        scope: Scope,
    ) -> Result<Self, ExportError> {
        let chain = Hex(lineage[0]);
        let (bytes, condition) = to.read(CURSOR_FILE).await?;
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
                gaps: Vec::new(),
                condition,
            }),
        };

        found
            .filter(|cursor| {
                cursor.format == 1 && cursor.scope == scope && lineage.contains(&cursor.chain.0)
            })
            .ok_or(ExportError::Foreign)
    }

    /// Returns a source's key in `sources`, which is also the prefix of its file names.
    pub(super) fn source_key(&self, source: &ExportSource) -> String {
        match source {
            ExportSource::Blocks | ExportSource::History(..) if self.successions > 0 => {
                format!("{}.{}", source.name(), self.successions)
            }
            _ => source.name(),
        }
    }

    /// Returns the heights of the last fully exported block and of the last block that may be
    /// partly exported.
    pub(super) fn complete_and_partial_heights(&self, sources: &[ExportSource]) -> (u64, u64) {
        let by_height = sources
            .iter()
            .filter(|source| !matches!(source, ExportSource::Sales(_)));
        let progress = by_height.map(|source| {
            self.sources
                .get(&self.source_key(source))
                .copied()
                .unwrap_or_default()
        });

        let complete = progress.clone().map(|one| one.done[0].saturating_sub(1));
        let begun = progress.map(|one| {
            let [height, index] = one.writing.map_or(one.done, |(end, _)| end);
            height.saturating_sub((index == 0).into())
        });
        (complete.min().unwrap_or(0), begun.max().unwrap_or(0))
    }

    /// Continues the export on a successor of its chain.
    pub(super) fn switch_to_successor(&mut self, chain: Hex) {
        self.chain = chain;
        self.successions += 1;
        self.has_opening = false;

        // Forget the range of any part that was being written. The successor chain may lack some of
        // its rows, so the range must be chosen again.
        for progress in self.sources.values_mut() {
            progress.writing = None;
        }
    }

    pub(super) async fn save_progress(
        &mut self,
        to: &Destination,
        source: &ExportSource,
        progress: SourceProgress,
    ) -> Result<(), ExportError> {
        self.sources.insert(self.source_key(source), progress);
        self.write(to).await
    }

    pub(super) async fn write(&mut self, to: &Destination) -> Result<(), ExportError> {
        self.condition = to
            .write(
                CURSOR_FILE,
                format!("{:#}\n", json!(self)).as_bytes(),
                self.condition,
            )
            .await?;
        Ok(())
    }
}
