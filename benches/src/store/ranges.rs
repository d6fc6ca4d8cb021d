//! `BENCH=ranges` measures short ranges and listings through the gateway, and small requests during
//! slow transfers.

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::aws::AmazonS3;
use object_store::signer::Signer;
use object_store::{ObjectStore, ObjectStoreExt};
use reqwest::Method;
use wmall_client_store::{Client, PutOptions};
use wmall_devnet::Devnet;
use wmall_proto::chunk::DEFAULT_CHUNK_SIZE;
use wmall_proto::rpc::Reference;

use super::gateway::{new_key, start_cluster_with_gateway};
use crate::machine;
use crate::peers::s3;
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, sized};

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup
        .runtime
        .block_on(measure(&setup.directory, &setup.binary, report))
}

async fn measure(directory: &Path, binary: &Path, report: &mut Report) -> Result<()> {
    let devnet = start_cluster_with_gateway(&directory.join("net"), binary, "3x".parse()?).await?;
    let (port, id, secret) = new_key(&devnet).await?;
    let client = s3::client_at(
        (machine::benchmark_ip_address(), port).into(),
        "us-east-1",
        (&id, &secret),
    )?;

    measure_range_reads(&client, report).await?;
    measure_during_slow_transfers(&devnet, &client, report).await?;
    measure_listings(&devnet.connect().await?, &client, report).await?;
    Ok(devnet.down()?)
}

/// Times a small put and get while another key has 500 uploads at 4 KiB/s and 500 downloads that it does not read.
async fn measure_during_slow_transfers(
    devnet: &Devnet,
    client: &Arc<AmazonS3>,
    report: &mut Report,
) -> Result<()> {
    wmall_runtime::files::raise_limit();
    let small = async |round: &str| {
        let mut times = Vec::new();
        for number in 0..sized(300, 20) {
            let name = format!("{round}-{number}");
            times.push(
                time_call_ms(async {
                    s3::put(client.clone(), name.clone()).await?;
                    s3::get(client.clone(), name).await
                })
                .await?,
            );
        }
        anyhow::Ok(median(times))
    };

    s3::put_in_parts(client, "slow", 64 << 20, s3::PART_BYTES).await?;
    let usual = small("usual").await?;

    let (port, id, secret) = new_key(devnet).await?;
    let gateway = SocketAddr::new(machine::benchmark_ip_address(), port);
    let other = s3::client_at(gateway, "us-east-1", (&id, &secret))?;
    let open = async |method: Method, length: u64| {
        let url = other
            .signed_url(method.clone(), &"slow".into(), Duration::from_secs(3600))
            .await?;
        // HTTP/1.0 avoids chunked encoding.
        let head = format!(
            "{method} {}?{} HTTP/1.0\r\nhost: {gateway}\r\ncontent-length: {length}\r\n\r\n",
            url.path(),
            url.query().unwrap_or_default()
        );

        let send_head = |_| {
            let mut stream = TcpStream::connect(gateway)?;
            stream.write_all(head.as_bytes())?;
            anyhow::Ok(stream)
        };
        (0..sized(500, 20))
            .map(send_head)
            .collect::<Result<Vec<_>>>()
    };

    let uploads = open(Method::PUT, 16 << 20).await?;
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
    let _downloads = open(Method::GET, 0).await?;

    let loaded = small("loaded").await?;
    ensure!(!sending.is_finished(), "a slow upload was cut off");
    sending.abort();

    report.add_row_with_maximum(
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
async fn time_call_ms(call: impl Future<Output = Result<()>>) -> Result<f64> {
    let started = Instant::now();
    call.await?;
    Ok(started.elapsed().as_secs_f64() * 1e3)
}

async fn measure_range_reads(store: &AmazonS3, report: &mut Report) -> Result<()> {
    const CHUNK_BYTES: u64 = DEFAULT_CHUNK_SIZE as u64;
    const SHORT_RANGE_BYTES: u64 = 16 << 10;

    let file_bytes = sized(1 << 30, 32 << 20);
    s3::put_in_parts(store, "large", file_bytes, s3::PART_BYTES).await?;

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
    for chunk in (0..file_bytes).step_by(CHUNK_BYTES as usize) {
        let somewhere = || {
            chunk
                + u64::from_le_bytes(wmall_runtime::random::bytes())
                    % (CHUNK_BYTES - SHORT_RANGE_BYTES)
        };
        let reads = [
            (somewhere(), SHORT_RANGE_BYTES),
            (chunk, CHUNK_BYTES),
            (somewhere(), SHORT_RANGE_BYTES),
            (chunk, CHUNK_BYTES),
        ];
        for (times, (start, length)) in times.iter_mut().zip(reads) {
            times.push(time_call_ms(read(start, length)).await?);
        }
    }

    let [cold, whole, warm, whole_warm] = times.map(median);
    let fetch =
        format!("fetching the 4 MiB chunk: {whole:.2} ms; from the cache: {whole_warm:.2} ms");
    report.add_comparison_row(
        "random 16 KiB of a recently read chunk",
        format!("{warm:.2} ms"),
        fetch,
        whole / warm,
        10.0,
    );
    report.add_row_without_target(
        "random 16 KiB of a chunk that is not cached",
        &format!("{cold:.2} ms"),
        "",
    );
    Ok(())
}

/// Times a listing of 1,000 common prefixes, first with 10,000 keys under them and then with a
/// million.
async fn measure_listings(store: &Client, s3: &AmazonS3, report: &mut Report) -> Result<()> {
    const PREFIX_COUNT: u64 = 1000;
    /// Time for the metadata nodes to finish the compactions that the import has started.
    const COMPACTION_WAIT: Duration = Duration::from_secs(20);

    let file = store
        .put(&mut &b"block"[..], &PutOptions::default())
        .await?
        .id;
    let many = env_or("WMALL_MILLION", sized(1_000_000, 11_000));

    let list = async |keys: u64| {
        let page = s3
            .list_with_delimiter(Some(&keys.to_string().into()))
            .await?;
        ensure!(
            page.common_prefixes.len() as u64 == PREFIX_COUNT,
            "the listing is incomplete"
        );
        Ok(())
    };
    let measure = async |keys| {
        anyhow::Ok(median(
            stream::iter(0..21)
                .then(|_| time_call_ms(list(keys)))
                .try_collect()
                .await?,
        ))
    };

    let mut took = Vec::new();
    for keys in [10_000, many] {
        let name = async |n: u64| {
            let name = format!("{keys}/{:06}/{n:08}", n % PREFIX_COUNT).parse()?;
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
        tokio::time::sleep(sized(COMPACTION_WAIT, Duration::ZERO)).await;
        took.push(measure(keys).await?);
    }

    let what = format!(
        "first page of a delimiter listing, {many} keys ({:.1} ms) to 10,000 ({:.1} ms)",
        took[1], took[0]
    );
    report.add_row_with_maximum(&what, took[1] / took[0], 2.0, "×");
    report.add_row_without_target(
        "the 10,000 keys again, next to the others",
        &format!("{:.1} ms", measure(10_000).await?),
        "",
    );
    Ok(())
}
