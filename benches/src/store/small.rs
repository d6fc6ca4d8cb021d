//! Small-file workload: 32 clients put and get 2,000 files of 16 KiB.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::task::JoinSet;
use tracing::Instrument;
use wmall_client_store::{Client, Download, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::{BucketName, ObjectName};

use crate::processor::context_switches;
use crate::report::{CallStats, Report};
use crate::setup::Setup;
use crate::size::sized;

/// Number of times each file is fetched. A single pass would be too short to measure reliably.
const GETS_PER_FILE: usize = 5;
pub(crate) const CLIENT_COUNT: usize = 32;
/// Warm-up puts, enough for each client to have connected to nearly every node.
const WARM_UP_PUTS: usize = CLIENT_COUNT * 12;
pub(crate) const FILE_BYTES: usize = 16 << 10;

pub(crate) fn file_count() -> usize {
    sized(2000, 100)
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(
        |_| (),
        async |devnet| {
            measure_puts_and_gets(&create_bucket_and_clients(devnet, "small").await?, report).await
        },
    )
}

/// Creates a bucket and connects `CLIENT_COUNT` clients.
pub(super) async fn create_bucket_and_clients(
    devnet: &Devnet,
    bucket: &str,
) -> Result<Vec<(Client, Arc<BucketName>)>> {
    let bucket = BucketName::new(bucket)?;
    devnet
        .connect()
        .await?
        .create_bucket(
            bucket.clone(),
            None,
            wmall_proto::pool::BucketRules::default(),
        )
        .await?;

    let mut clients = Vec::new();
    for _ in 0..CLIENT_COUNT {
        clients.push(devnet.connect().await?);
    }

    let bucket = Arc::new(bucket);
    Ok(clients
        .into_iter()
        .map(|client| (client, bucket.clone()))
        .collect())
}

/// Measures 32 clients putting all files and then getting them by name.
async fn measure_puts_and_gets(
    clients: &[(Client, Arc<BucketName>)],
    report: &mut Report,
) -> Result<()> {
    let files = file_count();
    time_calls(clients, "warm", WARM_UP_PUTS, files, put).await?;

    let at_first = context_switches()?;
    let puts = time_calls(clients, "file", files, files, put).await?;
    let between = context_switches()?;
    let gets = time_calls(clients, "file", files * GETS_PER_FILE, files, get).await?;

    let per_put = (between - at_first) as f64 / files as f64;
    let per_get = (context_switches()? - between) as f64 / (files * GETS_PER_FILE) as f64;
    report.add_rate_row("put of 16 KiB, 32 clients", &puts);
    report.add_rate_row("get of 16 KiB, 32 clients", &gets);
    report.add_row_without_target(
        "machine-wide context switches per put; per get",
        &format!("{per_put:.1}; {per_get:.1}"),
        "",
    );
    Ok(())
}

/// Returns the content of a file, which is unique to its name and incompressible.
pub(crate) fn generate_file_content(name: &str) -> Vec<u8> {
    let mut content = vec![0u8; FILE_BYTES];
    blake3::Hasher::new()
        .update(name.as_bytes())
        .finalize_xof()
        .fill(&mut content);
    content
}

pub(crate) async fn put((store, bucket): (Client, Arc<BucketName>), name: String) -> Result<()> {
    let content = generate_file_content(&format!("{bucket}/{name}"));
    let object = Some(((*bucket).clone(), ObjectName::new(name)?));
    let options = PutOptions {
        object,
        ..PutOptions::default()
    };
    store
        .put(&mut content.as_slice(), &options)
        .instrument(wmall_traces::begin("put"))
        .await?;
    Ok(())
}

pub(crate) async fn get((store, bucket): (Client, Arc<BucketName>), name: String) -> Result<()> {
    let source = Source::Object((*bucket).clone(), ObjectName::new(name)?);
    download_file(store, source)
        .instrument(wmall_traces::begin("get"))
        .await
}

async fn download_file(store: Client, source: Source) -> Result<()> {
    drain_download(store.get(&source, None).await?).await
}

/// Reads a download to its end.
async fn drain_download(mut download: Download) -> Result<()> {
    let mut length = 0;
    while let Some(part) = download.next().await? {
        length += part.len();
    }
    anyhow::ensure!(
        length == FILE_BYTES,
        "the downloaded file has the wrong length"
    );
    Ok(())
}

/// Distributes `count` calls for `files` names among the clients, and times each call.
pub(crate) async fn time_calls<C, F, R>(
    clients: &[C],
    prefix: &'static str,
    count: usize,
    files: usize,
    call: F,
) -> Result<CallStats>
where
    C: Clone + Send + 'static,
    F: Fn(C, String) -> R + Copy + Send + 'static,
    R: Future<Output = Result<()>> + Send + 'static,
{
    let started = Instant::now();
    let mut running: JoinSet<Result<Vec<Duration>>> = JoinSet::new();
    for (i, client) in clients.iter().enumerate() {
        let client = client.clone();
        let step = clients.len();
        running.spawn(async move {
            let mut times = Vec::new();
            for n in (i..count).step_by(step) {
                let at = Instant::now();
                call(client.clone(), format!("{prefix}-{}", n % files)).await?;
                times.push(at.elapsed());
            }
            Ok(times)
        });
    }

    let mut times = Vec::new();
    while let Some(done) = running.join_next().await {
        times.extend(done??);
    }
    Ok(CallStats::from_latencies(times, started.elapsed()))
}
