//! Compares a user's gets while read grants are enforced with the same gets while they are not.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::BucketName;

use crate::large::GeneratedReader;
use crate::report::Report;
use crate::{bytes_to_mib, median, small};

const SMALL_FILE_COUNT: usize = 2000;
const LARGE_FILE_BYTES: u64 = 512 << 20;
/// Number of runs with and without grants. They alternate, because the machine's speed drifts.
const RUNS_PER_SETTING: usize = 9;

/// Enrols a user with a scope on the bucket `grants`, since operators need no grants.
fn enrol_user(devnet: &Devnet, (directory, binary): (&Path, &Path)) -> Result<ClientConfig> {
    let create = "node token create --role client --name reader --scope grants:write".split(' ');
    let token = Command::new(binary)
        .arg("--config")
        .arg(devnet.layout().client())
        .args(create)
        .output()?
        .stdout;
    let token = String::from_utf8(token)?;

    let home = directory.join("reader");
    let init = [
        "user",
        "init",
        "--join",
        token.lines().last().context("no token was created")?,
        "--dir",
    ];
    ensure!(
        Command::new(binary)
            .args(init)
            .arg(&home)
            .output()?
            .status
            .success(),
        "the user did not join"
    );
    Ok(ClientConfig::load(&home.join("client.toml"))?)
}

/// Returns the gets of small files per second, and the bytes per second of a large one.
async fn measure_get_rates(user: &ClientConfig, bucket: &Arc<BucketName>) -> Result<[f64; 2]> {
    let mut clients = Vec::new();
    for _ in 0..small::CLIENT_COUNT {
        clients.push((Client::connect(user).await?, bucket.clone()));
    }

    small::time_calls(
        &clients,
        "file",
        SMALL_FILE_COUNT / 4,
        SMALL_FILE_COUNT,
        small::get,
    )
    .await?;
    let started = Instant::now();
    small::time_calls(
        &clients,
        "file",
        3 * SMALL_FILE_COUNT,
        SMALL_FILE_COUNT,
        small::get,
    )
    .await?;
    let gets = (3 * SMALL_FILE_COUNT) as f64 / started.elapsed().as_secs_f64();

    let started = Instant::now();
    let download = clients[0]
        .0
        .get(&Source::Object((**bucket).clone(), "large".parse()?), None)
        .await?;
    let bytes = download.copy_to(&mut tokio::io::sink(), None).await? as f64
        / started.elapsed().as_secs_f64();

    futures_util::future::join_all(clients.iter().map(|(client, _)| client.close())).await;
    Ok([gets, bytes])
}

pub(crate) async fn run(devnet: &Devnet, paths: (&Path, &Path), report: &mut Report) -> Result<()> {
    let operator = devnet.connect().await?;
    let bucket = Arc::new(BucketName::new("grants")?);
    operator
        .create_bucket(
            (*bucket).clone(),
            None,
            wmall_proto::pool::BucketRules::default(),
        )
        .await?;

    small::time_calls(
        &vec![(operator.clone(), bucket.clone()); small::CLIENT_COUNT],
        "file",
        SMALL_FILE_COUNT,
        SMALL_FILE_COUNT,
        small::put,
    )
    .await?;
    let options = PutOptions {
        object: Some(((*bucket).clone(), "large".parse()?)),
        ..PutOptions::default()
    };
    operator
        .put(&mut GeneratedReader::new(1, LARGE_FILE_BYTES), &options)
        .await?;

    let user = enrol_user(devnet, paths)?;
    let mut pairs = Vec::new();
    for round in 0..RUNS_PER_SETTING {
        let mut pair = [[0.0; 2]; 2];
        for is_enforced in [round % 2 == 0, round % 2 == 1] {
            operator.enforce_grants(is_enforced).await?;
            // The data nodes learn of the change within a second.
            tokio::time::sleep(Duration::from_millis(1200)).await;
            pair[usize::from(is_enforced)] = measure_get_rates(&user, &bucket).await?;
        }
        pairs.push(pair);
    }

    for (kind, what) in [
        "get of 16 KiB with grants, 32 clients",
        "get of 512 MiB with grants",
    ]
    .into_iter()
    .enumerate()
    {
        let [without, with] =
            [0, 1].map(
                |side| match median(pairs.iter().map(|pair| pair[side][kind]).collect()) {
                    gets if kind == 0 => format!("{gets:.0}/s"),
                    bytes => format!("{:.0} MiB/s", bytes_to_mib(bytes as u64)),
                },
            );
        let ratio = median(
            pairs
                .iter()
                .map(|[without, with]| with[kind] / without[kind])
                .collect(),
        );
        report.add_comparison_row(what, with, format!("without: {without}"), ratio, 0.95);
    }
    Ok(())
}
