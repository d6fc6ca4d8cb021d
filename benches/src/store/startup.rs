//! `BENCH=startup` opens the journals of twelve hard disks in parallel, as a data node does when it starts. Tiny
//! segments stand for those of 1 GiB, and each seek takes 8 ms.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use wmall_data_node::seeks::SeekingDisk;
use wmall_journal::{Journal, Options, Position, RealDisk, Record};

use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{runs, sized};

const DISKS: u64 = 12;
const SEEK_TIME: Duration = Duration::from_millis(8);
const SEGMENT_BYTES: u64 = 16 << 10;

fn open_journal(
    directory: &Path,
    seek_time: Option<Duration>,
    replay_from: Option<Position>,
) -> Result<Journal> {
    let options = Options {
        identity: [1; 16],
        nonce: |_| wmall_runtime::random::bytes(),
        segment_bytes: SEGMENT_BYTES,
        max_bytes: u64::MAX,
        reserve_bytes: 0,
        queue_bytes: 1 << 20,
        replay_from,
        name: "journal".into(),
    };
    let disk = Arc::new(SeekingDisk::new(RealDisk::open(directory)?, seek_time));
    Ok(Journal::open_damaged(disk, options, |_| Ok(()), |_| ())?)
}

/// Fills the directories of all disks with `segments` in total, and returns the position of the last record.
fn fill(directory: &Path, segments: u64) -> Result<Position> {
    let first = directory.join("0");
    std::fs::create_dir_all(&first)?;
    let journal = open_journal(&first, None, None)?;
    let record = Record {
        payload: vec![vec![1; SEGMENT_BYTES as usize / 2].into()],
        ..Record::default()
    };

    let mut last = None;
    for _ in 0..segments / DISKS {
        last = journal.append_and_wait(vec![record.clone()])?.pop();
    }
    drop(journal);

    for disk in 1..DISKS {
        let copy = directory.join(disk.to_string());
        std::fs::create_dir(&copy)?;
        for entry in first.read_dir()? {
            let entry = entry?;
            std::fs::copy(entry.path(), copy.join(entry.file_name()))?;
        }
    }
    last.context("the journal is empty")
}

fn seconds_to_open(directory: &Path, last: Position) -> Result<f64> {
    let started = Instant::now();
    let open = |disk: u64| {
        open_journal(
            &directory.join(disk.to_string()),
            Some(SEEK_TIME),
            Some(last),
        )
    };

    let journals = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..DISKS).map(|disk| scope.spawn(move || open(disk))));
        let joined = threads
            .into_iter()
            .map(|thread| thread.join().map_err(|_| anyhow!("a thread panicked"))?);
        joined.collect::<Result<Vec<_>>>()
    })?;
    let seconds = started.elapsed().as_secs_f64();

    drop(journals);
    Ok(seconds)
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    wmall_runtime::files::raise_limit();
    let many = sized(200_000, 4000);
    let measure = |segments: u64| {
        let directory = setup.directory.join(segments.to_string());
        let last = fill(&directory, segments)?;
        rustix::fs::sync();
        let times = (0..runs()).map(|_| seconds_to_open(&directory, last));
        anyhow::Ok(median(times.collect::<Result<_>>()?))
    };

    let small = measure(2000)?;
    let large = measure(many)?;
    let what = format!("opening {many} segments ({large:.2} s) to 2,000 ({small:.2} s)");
    report.add_row_with_maximum(&what, large / small, 2.0, "×");
    Ok(())
}
