//! Shows the progress and the results of the snapshot commands.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::FileId;
use wmall_snapshot::Snapshot;
use wmall_transfer::snapshot::SnapshotObserver;

use crate::cmd::context::Context;
use crate::exit::Outcome;
use crate::output::{format_bytes, format_table, format_timestamp, sanitize_for_terminal};
use crate::progress::ProgressDisplay;

/// The CID of a file, a directory or a snapshot.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownCid {
    cid: FileId,
}

/// The public key of a publisher.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownPublisher {
    pub(super) publisher: String,
}

pub(super) struct PhaseDisplay {
    quiet: bool,
    phase: Mutex<Option<ProgressDisplay>>,
}

impl PhaseDisplay {
    /// The last phase's bar disappears when the last reference is dropped.
    pub(super) fn new(context: &Context) -> Arc<Self> {
        Arc::new(Self {
            quiet: context.quiet,
            phase: Mutex::default(),
        })
    }

    fn phase(&self) -> MutexGuard<'_, Option<ProgressDisplay>> {
        self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SnapshotObserver for PhaseDisplay {
    fn start_phase(&self, name: &'static str, total_bytes: u64) {
        let mut phase = self.phase();
        *phase = None;
        *phase = Some(ProgressDisplay::new(name, total_bytes, true, self.quiet));
    }

    fn advance(&self, bytes: u64) {
        if let Some(bar) = &*self.phase() {
            bar.advance(bytes);
        }
    }

    fn warn(&self, text: &str) {
        let line = format!("warning: {}", sanitize_for_terminal(text));
        match &*self.phase() {
            Some(bar) => bar.print_note(&line),
            None => eprintln!("{line}"),
        }
    }
}

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(super) fn print_cid(context: &Context, cid: FileId) -> Outcome {
    context.format.print(&ShownCid { cid }, |_| cid.to_string())
}

pub(super) fn print_snapshots(context: &Context, snapshots: Vec<Snapshot>) -> Outcome {
    let row = |snapshot: &Snapshot| {
        vec![
            sanitize_for_terminal(&snapshot.name),
            snapshot.cid.to_string(),
            format_timestamp(snapshot.published_ms),
            snapshot.files.to_string(),
            format_bytes(snapshot.bytes),
            format_bytes(snapshot.exclusive_bytes),
            sanitize_for_terminal(&snapshot.labels_text()),
        ]
    };

    let columns = [
        "name",
        "cid",
        "published",
        "files",
        "size",
        "exclusive",
        "labels",
    ];
    let table = |snapshots: &Vec<Snapshot>| format_table(&columns, snapshots.iter().map(row));
    context.format.print(&snapshots, table)
}
