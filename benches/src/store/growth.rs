//! Measures a cluster when it stores one million small objects, and again at ten million. It
//! compares the commit rate, the nodes' memory, the time until requests succeed after a reboot, and
//! the time to replace a metadata node. `WMALL_FILES=n` sets the larger number of objects.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures_util::{StreamExt, TryStreamExt, future, stream};
use wmall_client_store::{Client, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::rpc::Ack;

use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, runs, sized};
use crate::{machine, memory};

pub(super) const BUCKET: &str = "blocks";
const CLIENTS: usize = 2;

/// The results at one number of objects.
struct GrowthResults {
    /// Objects committed per second while the second half of the objects was uploaded. A shorter stretch can miss
    /// the snapshots and compactions, whose intervals grow with the number of objects.
    rate: f64,
    metadata_mib: f64,
    data_mib: f64,
    clean_reboot_seconds: f64,
    crash_reboot_seconds: f64,
    replacement_seconds: f64,
}

fn object_options_and_content(number: u64) -> (PutOptions, Vec<u8>) {
    let object = Some((
        BUCKET.parse().unwrap(),
        format!("{number:012}").parse().unwrap(),
    ));
    (
        PutOptions {
            object,
            ..PutOptions::default()
        },
        number.to_le_bytes().repeat(8),
    )
}

async fn put_objects(store: &Client, numbers: impl Iterator<Item = u64>) -> Result<()> {
    Ok(store
        .put_many(stream::iter(numbers).map(object_options_and_content))
        .try_for_each(async |_| Ok(()))
        .await?)
}

/// Puts the objects with these numbers, and returns the objects per second.
pub(super) async fn measure_put_rate(devnet: &Devnet, numbers: Range<u64>) -> Result<f64> {
    let started = Instant::now();
    future::try_join_all((0..CLIENTS).map(async |lane| {
        put_objects(
            &devnet.connect().await?,
            numbers.clone().skip(lane).step_by(CLIENTS),
        )
        .await
    }))
    .await?;

    let rate = (numbers.end - numbers.start) as f64 / started.elapsed().as_secs_f64();
    eprintln!(
        "{} objects, {rate:.0}/s, memory {:?}",
        numbers.end,
        memory::peak_bytes_of_nodes(devnet)?
    );
    Ok(rate)
}

/// Restarts all nodes as after a reboot. Returns the seconds until a read, and a write to every data node, succeed.
async fn time_cluster_reboot(devnet: &mut Devnet, is_clean: bool) -> Result<f64> {
    let names = Vec::from_iter(
        devnet
            .nodes()
            .into_iter()
            .map(|node| node.entry.name.to_string()),
    );
    names.iter().rev().try_for_each(|name| {
        if is_clean {
            devnet.stop(name)
        } else {
            devnet.kill(name)
        }
    })?;
    super::reboot::mark_rebooted(&devnet.layout().root().join("nodes"));
    evict_from_page_cache(&devnet.layout().root().join("nodes"))?;

    let started = Instant::now();
    for name in &names {
        devnet.start(name, false).await?;
    }

    let store = devnet.connect().await?;
    let content = format!("{started:?}");
    store
        .put(
            &mut content.as_bytes(),
            &PutOptions {
                ack: Ack::All,
                ..PutOptions::default()
            },
        )
        .await?;
    let (bucket, name) = object_options_and_content(1).0.object.context("no name")?;
    store.read(&Source::Object(bucket, name), 64).await?;
    Ok(started.elapsed().as_secs_f64())
}

/// Drops the files under `path` from the page cache.
fn evict_from_page_cache(path: &std::path::Path) -> Result<()> {
    if path.is_dir() {
        return path
            .read_dir()?
            .try_for_each(|entry| evict_from_page_cache(&entry?.path()));
    }
    if path.is_file() {
        let file = std::fs::File::open(path)?;
        file.sync_data()?;
        rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
    }
    Ok(())
}

/// Replaces a Raft follower while a client writes up to 500 objects per second. Returns the seconds
/// until the replacement has caught up, or NaN if there is no follower.
async fn time_metadata_node_replacement(devnet: &mut Devnet, first: u64) -> Result<f64> {
    let store = devnet.connect().await?;
    let members = store.status().await?.members;
    let Some(follower) = members.into_iter().find(|member| !member.leader) else {
        return Ok(f64::NAN);
    };
    store.remove_member(follower.id).await?;
    devnet.kill(&follower.name)?;

    let writing = tokio::spawn(async move {
        for from in (first..).step_by(50) {
            put_objects(&store, from..from + 50).await?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    });

    let started = Instant::now();
    devnet.start(&follower.name, true).await?;
    let node = devnet
        .nodes()
        .into_iter()
        .find(|node| node.entry.name.as_str() == follower.name)
        .context("no such node")?;

    let target = devnet.connect().await?.status().await?.index;
    let applied = async || {
        let metrics = machine::fetch_metrics(node.entry.ops).await.ok()?;
        metrics.lines().find_map(|line| {
            line.strip_prefix("wmall_raft_applied_index ")?
                .parse::<u64>()
                .ok()
        })
    };
    while applied().await < Some(target) && !writing.is_finished() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    writing.abort();
    writing
        .await
        .unwrap_or(Ok(()))
        .map(|()| started.elapsed().as_secs_f64())
}

async fn grow_and_measure_cluster(
    devnet: &mut Devnet,
    Range { start, end }: Range<u64>,
) -> Result<GrowthResults> {
    let step = end / 10;
    let mut second_half_seconds = 0.0;
    for from in (start..end).step_by(step as usize) {
        let rate = measure_put_rate(devnet, from..from + step).await?;
        if from >= end / 2 {
            second_half_seconds += step as f64 / rate;
        }
    }
    let rate = (end / 2) as f64 / second_half_seconds;
    let (metadata, data) = memory::peak_bytes_of_nodes(devnet)?;

    let mut times = [Vec::new(), Vec::new()];
    for round in 0..2 * runs() as u64 {
        let from = (end << 8) + round * 10_000;
        measure_put_rate(devnet, from..from + sized(5000, 100)).await?;
        times[round as usize % 2].push(time_cluster_reboot(devnet, round % 2 == 1).await?);
    }
    eprintln!("reboots: {times:.1?}");
    let [after_kill, after_stop] = times.map(median);

    let replacement = time_metadata_node_replacement(devnet, end << 9).await?;
    eprintln!("replacement: {replacement:.1} s");

    let metadata = metadata.max(memory::peak_bytes_of_nodes(devnet)?.0);
    Ok(GrowthResults {
        rate,
        metadata_mib: (metadata >> 20) as f64,
        data_mib: (data >> 20) as f64,
        clean_reboot_seconds: after_stop,
        crash_reboot_seconds: after_kill,
        replacement_seconds: replacement,
    })
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(
        |options| {
            options.metadata = env_or("WMALL_METADATA", 3) as u32;
            options.data = 3;
        },
        async |devnet| measure(devnet, report).await,
    )
}

async fn measure(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let count = env_or("WMALL_FILES", sized(10_000_000, 2000)) / 100 * 100;
    devnet
        .connect()
        .await?
        .create_bucket(BUCKET.parse()?, None, Default::default())
        .await?;

    let small = grow_and_measure_cluster(devnet, 0..count / 10).await?;
    let large = grow_and_measure_cluster(devnet, count / 10..count).await?;

    report.add_comparison_row(
        &format!("commit rate, second half of {count}"),
        format!("{:.0}/s", large.rate),
        format!("{:.0}/s", small.rate),
        large.rate / small.rate,
        0.9,
    );
    for (what, small, large, most) in [
        (
            "seconds to serve after a clean reboot",
            small.clean_reboot_seconds,
            large.clean_reboot_seconds,
            2.0,
        ),
        (
            "seconds to serve after a crash and reboot",
            small.crash_reboot_seconds,
            large.crash_reboot_seconds,
            2.0,
        ),
        (
            "seconds to replace a metadata node",
            small.replacement_seconds,
            large.replacement_seconds,
            12.0,
        ),
    ] {
        // A single metadata node cannot be replaced.
        if large.is_nan() {
            continue;
        }
        report.add_row_with_maximum(
            &format!("{what}: {large:.1} against {small:.1}"),
            large / small,
            most,
            "×",
        );
    }

    // The nodes fill caches whose size follows the machine's memory.
    for (node, small, large) in [
        ("metadata", small.metadata_mib, large.metadata_mib),
        ("data", small.data_mib, large.data_mib),
    ] {
        report.add_row_without_target(
            &format!("memory of a {node} node, with its cache"),
            &format!("{large:.0} MiB"),
            &format!("{small:.0} MiB"),
        );
    }
    Ok(())
}
