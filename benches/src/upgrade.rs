//! Measures the effect on readers of a rolling upgrade, in which every node is restarted in turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;
use wmall_devnet::Devnet;

use crate::backfill::{
    MEASURE_TIME, STEP_TIMEOUT, connect_readers, is_fully_redundant, measure_gets, put_small,
    wait_for_status,
};
use crate::report::Report;

/// Measures gets before and during a restart of all nodes. Metadata nodes go first, as the upgrade guide
/// prescribes.
pub(crate) async fn run(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let store = devnet.connect().await?;
    let files = put_small(&store).await?;
    wait_for_status(&store, "full redundancy", is_fully_redundant).await?;

    let stop = Arc::new(AtomicBool::new(false));
    let before = measure_gets(connect_readers(devnet).await?, &files, MEASURE_TIME, &stop).await?;

    let new_readers = connect_readers(devnet).await?;
    let names: Vec<String> = devnet
        .nodes()
        .into_iter()
        .map(|node| node.entry.name.to_string())
        .collect();
    let replacing = async {
        for name in &names {
            devnet.stop(name)?;
            devnet.start(name, false).await?;
            wait_for_status(&store, "full redundancy", is_fully_redundant).await?;
        }
        stop.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    let (during, replaced) = tokio::join!(
        measure_gets(new_readers, &files, STEP_TIMEOUT, &stop),
        replacing
    );
    replaced?;
    let during = during?;
    store.close().await;

    report.add_rate_row("gets of 64 KiB before the upgrade, 4 readers", &before, 0.0);
    report.add_rate_row("gets of 64 KiB during a rolling upgrade", &during, 0.0);
    let times = during.p99.as_secs_f64() / before.p99.as_secs_f64();
    report.add_row_with_maximum(
        "p99 of these gets, ratio of during to before",
        times,
        3.0,
        "",
    );
    Ok(())
}
