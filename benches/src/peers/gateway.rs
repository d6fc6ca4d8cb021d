//! `BENCH=gateway` compares the gateway with the S3 APIs of SeaweedFS and Garage: the same client, three copies and
//! fsync. It compares `rs:4+2` with MinIO. `BENCH=ranges` measures short ranges and listings through the gateway, and small
//! requests beside slow transfers.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::aws::AmazonS3;
use object_store::{ObjectStore, ObjectStoreExt};
use wmall_client::{Client, PutOptions};
use wmall_devnet::{Devnet, NodeKind, UpOptions};
use wmall_proto::Scheme;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Reference;

use super::{garage, minio, program, s3, seaweed, until};
use crate::report::Report;
use crate::small::{self, CLIENTS};
use crate::{RUNS, env_or, median};

/// Number of small objects. Together they fit in the default cache.
const FILES: usize = 3000;
const FIGURES: [&str; 6] = [
    "put of 16 KiB, 32 clients",
    "get of 16 KiB, 32 clients, cold",
    "get of 16 KiB, 32 clients, warm",
    "put 1 GiB",
    "get 1 GiB, cold",
    "get 1 GiB, warm",
];

/// Starts a cluster with a bucket and two gateways. The second has a cache that holds the large object.
async fn up(
    directory: &Path,
    binary: &Path,
    scheme: Scheme,
) -> Result<(Devnet, s3::Clients, Arc<AmazonS3>)> {
    let options = UpOptions {
        data: scheme.width() as u32,
        schemes: vec![scheme],
        gateways: 2,
        detach: false,
        ..UpOptions::default()
    };
    let mut devnet = Devnet::up(directory, binary, &options).await?;
    let config = devnet
        .layout()
        .config(&"gateway-2".parse()?, &NodeKind::Gateway);
    std::fs::write(
        &config,
        format!("cache = \"2GiB\"\n{}", std::fs::read_to_string(&config)?),
    )?;
    devnet.stop("gateway-2")?;
    devnet.start("gateway-2", false).await?;
    let store = devnet.connect().await?;
    store
        .create_bucket(s3::BUCKET.parse()?, None, BucketRules::default())
        .await?;
    let (id, secret) = store.create_key("s3".parse()?, Vec::new(), None).await?;
    let client = |name: &str| {
        let node = devnet
            .nodes()
            .into_iter()
            .map(|node| node.entry)
            .find(|node| node.name.as_str() == name)
            .context("no gateway")?;
        s3::client(
            node.address.port(),
            "us-east-1",
            (&id.to_string(), &secret.expose()),
        )
    };
    let (clients, large) = (
        (0..CLIENTS)
            .map(|_| client("gateway-1"))
            .collect::<Result<_>>()?,
        client("gateway-2")?,
    );
    Ok((devnet, clients, large))
}

/// Returns the rates of [`FIGURES`]. A cold get is the first read of an object, and a warm one is a repetition.
async fn measure(
    name: &str,
    clients: &[Arc<AmazonS3>],
    large_cache: &AmazonS3,
) -> Result<[f64; 6]> {
    until(|| small::each(clients, "warm", (8 * CLIENTS, FILES), s3::put)).await?;
    let put = small::each(clients, "file", (FILES, FILES), s3::put)
        .await?
        .per_second;
    let cold = small::each(clients, "file", (FILES, FILES), s3::get)
        .await?
        .per_second;
    let warm = small::each(clients, "file", (FILES, FILES), s3::get)
        .await?
        .per_second;
    let (put_large, cold_large) = (
        s3::put_large(&clients[0]).await?,
        s3::get_large(&clients[0]).await?,
    );
    s3::get_large(large_cache).await?;
    let rates = [
        put,
        cold,
        warm,
        put_large,
        cold_large,
        s3::get_large(large_cache).await?,
    ];
    eprintln!("{name}: {rates:.0?}");
    Ok(rates)
}

pub(crate) async fn compare(directory: &Path, binary: &Path, report: &mut Report) -> Result<()> {
    let find =
        |name| program(name).with_context(|| format!("{name} is not installed; run `make peers`"));
    let (weed, garage, home) = (find("weed")?, find("garage")?, directory.join("system"));
    // The systems take turns, so that a change in the machine's speed affects all of them.
    let mut rates: [Vec<[f64; 6]>; 5] = Default::default();
    for _ in 0..env_or("WMALL_RUNS", RUNS as u64) {
        let (devnet, clients, large) = up(&home, binary, "3x".parse()?).await?;
        rates[0].push(measure("Wmall Store", &clients, &large).await?);
        devnet.down()?;
        let (processes, clients, _) = seaweed::with_s3(&weed, &home, true).await?;
        rates[1].push(measure("SeaweedFS", &clients, &clients[0]).await?);
        drop(processes);
        std::fs::remove_dir_all(&home)?;
        let (processes, clients) = garage::up(&garage, &home, true).await?;
        rates[2].push(measure("Garage", &clients, &clients[0]).await?);
        drop(processes);
        std::fs::remove_dir_all(&home)?;
        let (devnet, clients, large) = up(&home, binary, "rs:4+2".parse()?).await?;
        rates[3].push(measure("Wmall Store, rs:4+2", &clients, &large).await?);
        devnet.down()?;
        let (processes, clients) = minio::up(&find("minio")?, &home).await?;
        rates[4].push(measure("MinIO", &clients, &clients[0]).await?);
        drop(processes);
        std::fs::remove_dir_all(&home)?;
    }
    for (i, what) in FIGURES.into_iter().enumerate() {
        let [own, weed, garage, coded, minio] = rates
            .each_ref()
            .map(|runs| median(runs.iter().map(|run| run[i]).collect()));
        let show = |rate: f64| {
            if i < 3 {
                format!("{rate:.0}/s")
            } else {
                format!("{:.0} MiB/s", crate::mib(rate as u64))
            }
        };
        let others = format!("SeaweedFS: {}; Garage: {}", show(weed), show(garage));
        report.share(
            &format!("S3 {what}"),
            show(own),
            others,
            own / weed.max(garage),
            1.5,
        );
        report.share(
            &format!("S3 {what}, rs:4+2"),
            show(coded),
            format!("MinIO: {}", show(minio)),
            coded / minio,
            1.5,
        );
    }
    Ok(())
}

pub(crate) async fn ranges_and_listings(
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    let (devnet, clients, _) = up(&directory.join("net"), binary, "3x".parse()?).await?;
    ranges(&clients[0], report).await?;
    beside_slow_transfers(&devnet, &clients[0], report).await?;
    listings(&devnet.connect().await?, &clients[0], report).await?;
    Ok(devnet.down()?)
}

/// Times a small put and get while another key has 500 uploads at 4 KiB/s and 500 downloads that it does not read.
async fn beside_slow_transfers(
    devnet: &Devnet,
    client: &Arc<AmazonS3>,
    report: &mut Report,
) -> Result<()> {
    wmall_runtime::files::raise_limit();
    let small = async |round: &str| {
        let mut times = Vec::new();
        for number in 0..300 {
            let name = format!("{round}-{number}");
            times.push(
                timed(async {
                    s3::put(client.clone(), name.clone()).await?;
                    s3::get(client.clone(), name).await
                })
                .await?,
            );
        }
        anyhow::Ok(median(times))
    };
    client
        .put(&"slow".into(), wmall_tests::bytes(1, 64 << 20).into())
        .await?;
    let usual = small("usual").await?;
    let (id, secret) = devnet
        .connect()
        .await?
        .create_key("s3".parse()?, Vec::new(), None)
        .await?;
    let gateway = devnet
        .nodes()
        .into_iter()
        .find(|node| node.entry.name.as_str() == "gateway-1")
        .context("no gateway")?;
    let other = wmall_tests::s3::S3 {
        address: gateway.entry.address.to_string(),
        key: Some((id.to_string(), secret.expose())),
        region: "us-east-1",
    };
    let open = |method, length| {
        Vec::from_iter(
            (0..500).map(|_| other.begin(&format!("{method} /{}/slow", s3::BUCKET), &[], length)),
        )
    };
    let uploads = open("PUT", 16 << 20);
    let sending = tokio::spawn(async move {
        for group in uploads.chunks(10).cycle() {
            group
                .iter()
                .try_for_each(|mut stream| stream.write_all(&[0; 4096]))?;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        anyhow::Ok(())
    });
    tokio::time::sleep(Duration::from_secs(2)).await;
    let _downloads = open("GET", 0);
    let loaded = small("loaded").await?;
    ensure!(!sending.is_finished(), "a slow upload was cut off");
    sending.abort();
    report.at_most(
        &format!(
            "small put and get beside 1,000 slow transfers: {loaded:.1} against {usual:.1} ms"
        ),
        loaded / usual,
        2.0,
        "×",
    );
    Ok(())
}

/// Returns the milliseconds that `call` takes.
async fn timed(call: impl Future<Output = Result<()>>) -> Result<f64> {
    let started = Instant::now();
    call.await?;
    Ok(started.elapsed().as_secs_f64() * 1e3)
}

async fn ranges(store: &AmazonS3, report: &mut Report) -> Result<()> {
    const CHUNK: u64 = DEFAULT_CHUNK_SIZE as u64;
    const SHORT: u64 = 16 << 10;
    s3::put_large(store).await?;
    let read = async |start: u64, length: u64| {
        let bytes = store
            .get_range(&"large".into(), start..start + length)
            .await?;
        ensure!(
            bytes.len() as u64 == length,
            "the range has the wrong length"
        );
        Ok(())
    };
    let mut times: [Vec<f64>; 4] = Default::default();
    for chunk in (0..s3::LARGE).step_by(CHUNK as usize) {
        let somewhere =
            || chunk + u64::from_le_bytes(wmall_runtime::random::bytes()) % (CHUNK - SHORT);
        let reads = [
            (somewhere(), SHORT),
            (chunk, CHUNK),
            (somewhere(), SHORT),
            (chunk, CHUNK),
        ];
        for (times, (start, length)) in times.iter_mut().zip(reads) {
            times.push(timed(read(start, length)).await?);
        }
    }
    let [cold, whole, warm, whole_warm] = times.map(median);
    let fetch =
        format!("fetching the 4 MiB chunk: {whole:.2} ms; from the cache: {whole_warm:.2} ms");
    report.share(
        "random 16 KiB of a recently read chunk",
        format!("{warm:.2} ms"),
        fetch,
        whole / warm,
        10.0,
    );
    report.plain(
        "random 16 KiB of a chunk that is not cached",
        &format!("{cold:.2} ms"),
        "",
    );
    Ok(())
}

/// Lists 1,000 common prefixes, below which lie 10,000 keys in one case and a million in the other.
async fn listings(store: &Client, s3: &AmazonS3, report: &mut Report) -> Result<()> {
    const PREFIXES: u64 = 1000;
    /// Time for the metadata nodes to finish the compactions that the import has started.
    const SETTLE: Duration = Duration::from_secs(20);
    let file = store
        .put(&mut &b"block"[..], &PutOptions::default())
        .await?
        .id;
    let many = env_or("WMALL_MILLION", 1_000_000);
    let list = async |keys: u64| {
        let page = s3
            .list_with_delimiter(Some(&keys.to_string().into()))
            .await?;
        ensure!(
            page.common_prefixes.len() as u64 == PREFIXES,
            "the listing is incomplete"
        );
        Ok(())
    };
    let measure = async |keys| {
        anyhow::Ok(median(
            stream::iter(0..21)
                .then(|_| timed(list(keys)))
                .try_collect()
                .await?,
        ))
    };
    let mut took = Vec::new();
    for keys in [10_000, many] {
        let name = async |n: u64| {
            let name = format!("{keys}/{:06}/{n:08}", n % PREFIXES).parse()?;
            let reference = Reference::Object {
                bucket: s3::BUCKET.parse()?,
                name,
                modified_ms: 0,
            };
            anyhow::Ok(store.import(file, reference).await?)
        };
        stream::iter(0..keys)
            .map(name)
            .buffer_unordered(1024)
            .try_collect::<()>()
            .await?;
        tokio::time::sleep(SETTLE).await;
        took.push(measure(keys).await?);
    }
    let what = format!(
        "first page of a delimiter listing, {many} keys ({:.1} ms) to 10,000 ({:.1} ms)",
        took[1], took[0]
    );
    report.at_most(&what, took[1] / took[0], 2.0, "×");
    report.plain(
        "the 10,000 keys again, next to the others",
        &format!("{:.1} ms", measure(10_000).await?),
        "",
    );
    Ok(())
}
