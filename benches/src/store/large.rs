//! `BENCH=large` measures what must not grow with an object or depend on its parts: uploads with several part sizes,
//! completions, and short ranges.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::ObjectStoreExt;
use object_store::aws::AmazonS3;
use object_store::multipart::MultipartStore;
use tokio::io::AsyncReadExt;
use wmall_client_store::{Client, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::attributes::{Attributes, Purpose};
use wmall_proto::chunk::MIN_CHUNK_SIZE;

use super::gateway::{cpu_seconds_and_written_bytes, new_key, start_cluster_with_gateway};
use crate::generated::GeneratedReader;
use crate::machine;
use crate::peers::s3;
use crate::report::{Report, bytes_to_mib, median};
use crate::setup::Setup;
use crate::size::{runs, sized};

/// The first size is the reference.
const PART_MIB: [usize; 4] = [8, 5, 15, 50];
/// The default of `object_store`.
const SMALLEST_PART_BYTES: u64 = 5 << 20;
const PARTS_IN_FLIGHT: usize = 8;

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.runtime.block_on(async {
        measure_part_sizes(setup, report).await?;

        let cluster = Cluster::start(&setup.directory, &setup.binary).await?;
        measure_completions(&cluster.s3, report).await?;
        measure_short_ranges(&cluster, report).await?;
        Ok(cluster.devnet.down()?)
    })
}

struct Cluster {
    devnet: Devnet,
    s3: Arc<AmazonS3>,
    _home: tempfile::TempDir,
}

impl Cluster {
    async fn start(directory: &Path, binary: &Path) -> Result<Self> {
        let home = tempfile::tempdir_in(directory.canonicalize()?)?;
        let devnet =
            start_cluster_with_gateway(&home.path().join("net"), binary, "rs:4+2".parse()?).await?;
        let (port, id, secret) = new_key(&devnet).await?;
        let address = (machine::benchmark_ip_address(), port).into();

        Ok(Self {
            devnet,
            s3: s3::client_at(address, "us-east-1", (&id, &secret))?,
            _home: home,
        })
    }

    /// Returns the CPU seconds and the written bytes of all nodes and of this process.
    fn cost(&self) -> Result<[f64; 2]> {
        let nodes = self.devnet.nodes().into_iter().map(|node| node.entry.pid);
        cpu_seconds_and_written_bytes(&Vec::from_iter(nodes.chain([std::process::id()])))
    }
}

/// Nothing is deleted during an upload, so the written bytes are its peak space.
async fn measure_part_sizes(setup: &Setup, report: &mut Report) -> Result<()> {
    let size = sized(600 << 20, 60 << 20);
    let mut results: BTreeMap<usize, [Vec<f64>; 2]> = BTreeMap::new();

    for round in 0..runs() {
        let cluster = Cluster::start(&setup.directory, &setup.binary).await?;
        s3::put_in_parts(&cluster.s3, "warm", size + 1, s3::PART_BYTES).await?;

        // The sizes take turns at going first.
        let mut sizes = PART_MIB;
        sizes.rotate_left(round % PART_MIB.len());
        for mib in sizes {
            machine::empty_page_cache()?;
            let [cpu_before, written_before] = cluster.cost()?;
            let started = Instant::now();
            s3::put_in_parts(&cluster.s3, &mib.to_string(), size, mib << 20).await?;
            let seconds = started.elapsed().as_secs_f64();
            let [cpu, written] = cluster.cost()?;
            eprintln!("{mib} MiB: {seconds:.2} s, {:.2} CPU s", cpu - cpu_before);

            let [rates, spaces] = results.entry(mib).or_default();
            rates.push(bytes_to_mib(size) / seconds);
            spaces.push((written - written_before) / size as f64);
        }
        cluster.devnet.down()?;
    }

    let [usual_rate, usual_space] = results[&PART_MIB[0]].clone().map(median);
    for mib in &PART_MIB[1..] {
        let [rate, space] = results[mib].clone().map(median);
        let what = format!("upload in parts of {mib} MiB");
        let reference = format!("parts of 8 MiB: {usual_rate:.0} MiB/s");
        report.add_comparison_row(
            &what,
            format!("{rate:.0} MiB/s"),
            reference,
            rate / usual_rate,
            0.9,
        );
        let what = format!("its space, {space:.2} against {usual_space:.2} bytes per byte");
        report.add_row_with_maximum(&what, space / usual_space, 1.1, "×");
    }
    Ok(())
}

async fn measure_completions(s3: &AmazonS3, report: &mut Report) -> Result<()> {
    for size in [sized(1 << 30, 20 << 20), sized(10 << 30, 40 << 20)] {
        let name = format!("completed-{size}").into();
        let upload = s3.create_multipart(&name).await?;

        // The content repeats every 400 MiB, so that it fits on a small disk.
        let put_part = async |index: u64| {
            let mut content = Vec::new();
            GeneratedReader::new(index % 80, SMALLEST_PART_BYTES)
                .read_to_end(&mut content)
                .await?;
            anyhow::Ok(
                s3.put_part(&name, &upload, index as usize, content.into())
                    .await?,
            )
        };
        let parts = stream::iter(0..size / SMALLEST_PART_BYTES).map(put_part);
        let parts = parts.buffered(PARTS_IN_FLIGHT).try_collect().await?;

        let started = Instant::now();
        s3.complete_multipart(&name, &upload, parts).await?;
        let what = format!("completing {:.0} MiB in parts of 5 MiB", bytes_to_mib(size));
        report.add_row_with_maximum(&what, started.elapsed().as_secs_f64(), 5.0, "s");
    }
    Ok(())
}

/// Stores an object of `chunks` small chunks, by repeating a thousand.
async fn store_repeating_object(store: &Client, chunks: u64) -> Result<Source> {
    const DISTINCT_CHUNKS: u64 = 1000;

    let options = PutOptions {
        chunk_size: Some(MIN_CHUNK_SIZE),
        ..PutOptions::default()
    };
    let mut content = GeneratedReader::new(7, DISTINCT_CHUNKS * u64::from(MIN_CHUNK_SIZE));
    let file = store.put(&mut content, &options).await?.id;
    let (manifest, pool) = store.manifest(&Source::File(file)).await?;

    let bucket: wmall_proto::BucketName = s3::BUCKET.parse()?;
    let name: wmall_proto::ObjectName = format!("chunks-{chunks}").parse()?;
    let object = Some((bucket.clone(), name.clone()));
    let mut writer = store.writer(PutOptions { object, ..options }).await?;
    for _ in 0..chunks / DISTINCT_CHUNKS {
        ensure!(
            writer.share(&manifest, pool, false).await? > 0,
            "the chunks are not shared"
        );
    }
    writer
        .finish(Purpose::Object, Attributes::default())
        .await?;
    Ok(Source::Object(bucket, name))
}

/// Reads 100 bytes at random offsets, through the gateway and with a new client each time, as `wmall get` does.
async fn measure_short_ranges(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let store = cluster.devnet.connect().await?;
    let counts = [1000, sized(700_000, 10_000)];
    let mut cpu_ms = Vec::new();

    for chunks in counts {
        let source = store_repeating_object(&store, chunks).await?;
        let name = format!("chunks-{chunks}").into();
        let somewhere = || {
            let start = u64::from_le_bytes(wmall_runtime::random::bytes())
                % (chunks * u64::from(MIN_CHUNK_SIZE) - 100);
            start..start + 100
        };

        let through_gateway =
            async || Ok(cluster.s3.get_range(&name, somewhere()).await.map(drop)?);
        let with_new_client = async || {
            let client = cluster.devnet.connect().await?;
            let download = client.get_range(&source, somewhere()).await?;
            download.copy_to(&mut Vec::new(), None).await?;
            client.close().await;
            Ok(())
        };
        cpu_ms.push([
            cpu_ms_per_call(cluster, sized(2000, 20), through_gateway).await?,
            cpu_ms_per_call(cluster, sized(200, 5), with_new_client).await?,
        ]);
    }

    for (way, how) in ["through the gateway", "with a new client"]
        .iter()
        .enumerate()
    {
        let [small, large] = [cpu_ms[0][way], cpu_ms[1][way]];
        let what = format!(
            "CPU for 100 bytes {how}, in {} chunks ({large:.2} ms) to 1,000 ({small:.2} ms)",
            counts[1]
        );
        report.add_row_with_maximum(&what, large / small, 2.0, "×");
    }
    Ok(())
}

async fn cpu_ms_per_call(
    cluster: &Cluster,
    calls: u32,
    call: impl AsyncFn() -> Result<()>,
) -> Result<f64> {
    let [before, _] = cluster.cost()?;
    for _ in 0..calls {
        call().await?;
    }
    Ok((cluster.cost()?[0] - before) * 1e3 / f64::from(calls))
}
