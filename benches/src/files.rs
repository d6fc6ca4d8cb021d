//! Benchmarks the metadata state machine and its database with ten million files: memory use, and restart
//! time after SIGKILL.
//!
//! A full cluster would need hours to store that many, so commits are applied directly, without Raft or the
//! network; `million.rs` covers those. `WMALL_FILES=n` sets the number of files.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use wmall_manifest::Manifest;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::rpc::{Ack, Condition, DiskRegistration, Query, Registration};
use wmall_proto::{ChunkId, DiskId, FileId, Incarnation, PoolId, Release, UploadId, codec};
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};
use wmall_state::command::{Batch, Command, Envelope, FileCommit, Promise, PromisedChunk};
use wmall_state::{Entry, LogId, State, UnavailableDisks};

use crate::child::{Child, answer};
use crate::report::Report;
use crate::{env_or, memory, mib};

/// Argument that starts this program as the child process that applies the commits.
pub(crate) const ROLE: &str = "files-view";
/// Number of steps in which the files are added. Memory is measured after each.
const STEPS: u64 = 10;
/// Commits per log entry.
const AT_ONCE: u64 = 250;
const LENGTH: u32 = 64;
const DISKS: [u8; 3] = [1, 2, 3];

fn count() -> u64 {
    env_or("WMALL_FILES", 10_000_000).next_multiple_of(STEPS * AT_ONCE)
}

fn apply(state: &State, commands: impl IntoIterator<Item = Result<Command>>) -> Result<()> {
    let items = commands.into_iter().map(|command| {
        Ok(Envelope {
            request: None,
            by: None,
            command: command?,
        })
    });
    let index = state.applied().index() + 1;
    let bytes = codec::encode(&Batch {
        now_ms: index,
        items: items.collect::<Result<_>>()?,
    });
    state.apply(vec![(
        LogId::new(1, 1, index),
        Entry::Commands(bytes.into()),
    )])?;
    Ok(())
}

fn register(n: u8) -> Result<Command> {
    let disk = DiskRegistration {
        name: "disk-1".parse()?,
        weight: 1,
        max_bytes: 1 << 40,
        incarnation: Incarnation([n; 16]),
        public_key: [n; 32],
        starts: 1,
        end: (0, 0),
    };
    let registration = Registration {
        node: format!("data-{n}").parse()?,
        zone: format!("zone-{n}").parse()?,
        address: ([127, 0, 0, n], 7500).into(),
        process: [n; 16],
        release: Release::own(),
        disks: vec![disk],
    };
    Ok(Command::Register {
        registration,
        replaces: None,
        older: Vec::new(),
    })
}

/// Returns the IDs of the `n`th file and of its only chunk.
fn file(n: u64) -> Result<(FileId, ChunkId)> {
    let chunk = ChunkId::of(&n.to_le_bytes());
    Ok((
        Manifest::new(LENGTH.into(), DEFAULT_CHUNK_SIZE, vec![chunk])?.id(),
        chunk,
    ))
}

fn commit(n: u64) -> Result<Command> {
    let (id, chunk) = file(n)?;
    let promise = |n: u8| Promise {
        slot: n - 1,
        disk: DiskId(n.into()),
        incarnation: Incarnation([n; 16]),
    };
    let promises = DISKS.map(promise).into();
    let chunks = vec![PromisedChunk {
        id: chunk,
        length: LENGTH,
        row_version: 1,
        digests: Vec::new(),
        promises,
    }];
    let file = FileCommit {
        upload: UploadId([1; 16]),
        pool: PoolId(1),
        id,
        size: LENGTH.into(),
        chunk_size: DEFAULT_CHUNK_SIZE,
        object: None,
        condition: Condition::None,
        parts: 0,
        ack: Ack::All,
    };
    Ok(Command::CommitFile { file, chunks })
}

/// Commits files until the state holds `files` of them.
fn fill_to(state: &State, files: u64) -> Result<()> {
    for first in (state.counters().1.files..files).step_by(AT_ONCE as usize) {
        apply(state, (first..first + AT_ONCE).map(commit))?;
    }
    ensure!(
        state.counters().1.files == files,
        "some commits were rejected"
    );
    Ok(())
}

/// Runs the child process: adds one step's files per request, and responds with its peak memory so far.
pub(crate) fn fill(view: &Path) -> Result<()> {
    wmall_runtime::memory::use_small_pages();
    let state = State::open(Box::new(Buffered::new(LsmStore::create_anew(view)?)))?;
    apply(&state, DISKS.map(register))?;
    let (rows, based_on) = (
        vec![DISKS.map(|n| DiskId(n.into())).into(); 1024],
        state.map_version(),
    );
    let (name, scheme) = ("3x".parse()?, "3x".parse()?);
    apply(
        &state,
        [Ok(Command::CreatePool {
            name,
            scheme,
            pg_bits: 10,
            rows,
            based_on,
        })],
    )?;
    answer(|| {
        fill_to(&state, state.counters().1.files + count() / STEPS)?;
        Ok(vec![memory::peak(std::process::id())? as f64])
    })
}

/// Runs the `files` benchmark.
pub(crate) fn run(folder: &Path, report: &mut Report) -> Result<()> {
    let (view, count) = (folder.join("view"), count());
    let mut child = Child::start(&[ROLE, &view.display().to_string()], &[])?;
    let mut peaks = Vec::new();
    for step in 1..=STEPS {
        let started = Instant::now();
        let peak = child.ask()?[0];
        let rate = (count / STEPS) as f64 / started.elapsed().as_secs_f64();
        let what = format!(
            "memory of the state machine and its database, {} files",
            count / STEPS * step
        );
        report.plain(
            &what,
            &format!("{:.0} MiB", mib(peak as u64)),
            &format!("{rate:.0} commits/s"),
        );
        peaks.push(peak);
    }
    let slope = (peaks[peaks.len() - 1] - peaks[0]) / (count - count / STEPS) as f64;
    report.at_most("same, per file after the first 10%", slope, 60.0, "B");
    child.kill()?;
    let started = Instant::now();
    let state = State::open(Box::new(Buffered::new(
        LsmStore::open_trusted(&view).context("cannot reopen the state database")?,
    )))?;
    // Reapply the lost commits, as a real node would from its log.
    fill_to(&state, count)?;
    let first = state.query(
        &Query::File {
            id: file(0)?.0,
            first: 0,
        },
        &UnavailableDisks::new(),
    );
    ensure!(first.is_ok(), "the first file is missing");
    report.at_most(
        "time to recover all files after SIGKILL",
        started.elapsed().as_secs_f64(),
        10.0,
        "s",
    );
    Ok(())
}
