//! Measures the running time and memory of `wmall data export` on a chain of four validators, and
//! again after the chain has grown to ten times as many events.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use wmall_chain_runtime::assets;

use crate::business::{FundedDevnet, POINT_ASSET_ID};
use crate::report::Report;
use crate::{median, memory};

/// Number of transfers that each of the 1,600 accounts sends before the first export.
const INITIAL_TRANSFERS_PER_ACCOUNT: usize = 15;

/// Runs three exports, each into a new directory. Returns the number of movement rows, the median
/// seconds and the peak memory in MiB.
fn measure_exports(net: &FundedDevnet, binary: &Path, scope: &str) -> Result<[f64; 3]> {
    let config = format!("--config={}", net.devnet.layout().client().display());
    let mut seconds = Vec::new();
    let mut peak = 0;
    let mut rows = 0.0;

    for _ in 0..3 {
        let directory = tempfile::tempdir_in(net.devnet.layout().root())?;
        let to = format!("--dir={}", directory.path().display());
        let started = Instant::now();
        let (bytes, output) = memory::run_with_peak_memory(
            binary,
            &[&config, "-o", "json", "data", "export", scope, &to],
        )?;
        seconds.push(started.elapsed().as_secs_f64());
        peak = bytes.max(peak);
        rows = serde_json::from_str::<serde_json::Value>(&output)?["rows"]["movements"]
            .as_f64()
            .context("no rows")?;
    }
    Ok([rows, median(seconds), peak as f64 / f64::from(1 << 20)])
}

pub(crate) async fn run(directory: &Path, binary: &Path, report: &mut Report) -> Result<()> {
    const EXPORT_SCOPE_FLAGS: [&str; 2] = ["--shop=TEA", "--all"];
    let mut net = FundedDevnet::up(directory, binary, wmall_ledger::NEWEST_PROTOCOL).await?;
    let shop = net.key("merchant-1")?.account();
    let pay = assets::Act::Transfer {
        asset: POINT_ASSET_ID,
        outputs: vec![(shop, 1)],
    }
    .body();

    let mut sizes = Vec::new();
    // Funding the accounts added as many rows to the export as one round of transfers. Growing the
    // export tenfold therefore takes nine times `ROUNDS + 1` more rounds.
    for rounds in [
        &[INITIAL_TRANSFERS_PER_ACCOUNT][..],
        &[INITIAL_TRANSFERS_PER_ACCOUNT + 1; 9],
    ] {
        for count in rounds {
            net.send_from_each_account(*count, |_, _| pay.clone())
                .await?;
        }
        net.run_as_merchant(pay.clone()).await?;
        tokio::time::sleep(std::time::Duration::from_secs(10)).await;
        sizes.push(
            EXPORT_SCOPE_FLAGS
                .iter()
                .map(|scope| measure_exports(&net, binary, scope))
                .collect::<Result<Vec<_>>>()?,
        );
    }

    for (scope, (small, large)) in EXPORT_SCOPE_FLAGS
        .iter()
        .zip(sizes[0].iter().zip(&sizes[1]))
    {
        ensure!(
            large[0] / small[0] > 9.9,
            "the exports have {} and {} movements",
            small[0],
            large[0]
        );

        for [rows, seconds, peak] in [small, large] {
            report.add_row_without_target(
                &format!("export {scope}, {rows} events"),
                &format!("{seconds:.2} s"),
                &format!("{peak:.0} MiB"),
            );
        }
        report.add_row_with_maximum(
            &format!("export {scope}: time for ten times the events"),
            large[1] / small[1],
            12.0,
            "x",
        );
        report.add_row_with_maximum(
            &format!("export {scope}: memory for ten times the events"),
            large[2] / small[2],
            2.0,
            "x",
        );
    }
    Ok(net.devnet.down()?)
}
