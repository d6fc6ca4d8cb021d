//! Baseline for backfill: one process writes 3 GiB to the same disk, with one fdatasync per 4 MiB.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::Instant;

use anyhow::Result;

use crate::report::median;
use crate::size::{runs, sized};

const TOTAL_BYTES: usize = 3 << 30;
const BYTES_PER_SYNC: usize = 4 << 20;

/// Returns the median write throughput, in bytes per second.
pub(crate) fn write_rate(directory: &Path) -> Result<f64> {
    let block: Vec<u8> = (0..BYTES_PER_SYNC).map(|i| (i * 31 % 251) as u8).collect();
    let path = directory.join("raw");

    let total_bytes = sized(TOTAL_BYTES, 32 << 20);
    let mut rates = Vec::new();
    for _ in 0..runs() {
        let mut file = File::create(&path)?;
        let started = Instant::now();
        for _ in 0..total_bytes / BYTES_PER_SYNC {
            file.write_all(&block)?;
            file.sync_data()?;
        }
        rates.push(total_bytes as f64 / started.elapsed().as_secs_f64());
        std::fs::remove_file(&path)?;
    }
    Ok(median(rates))
}
