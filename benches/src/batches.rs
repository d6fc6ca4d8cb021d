//! `BENCH=batches`: 20,000 files of 16 KiB through one client, against SeaweedFS's native HTTP API with fsync.

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Result;
use futures_util::{StreamExt, stream};
use wmall_client::{Client, PutOptions, Source};
use wmall_devnet::Devnet;
use wmall_proto::pool::BucketRules;
use wmall_proto::{BucketName, ObjectName};

use crate::report::Report;
use crate::small::{self, CLIENT_COUNT};
use crate::{RUNS_PER_MEASUREMENT, median, peers};

const FILE_COUNT: usize = 20_000;

pub(crate) async fn run(devnet: &Devnet, directory: &Path, report: &mut Report) -> Result<()> {
    let client = devnet.connect().await?;

    // The systems take turns, so that a change in the machine's speed affects both.
    let mut rates: [Vec<[f64; 2]>; 3] = Default::default();
    for run in 0..RUNS_PER_MEASUREMENT {
        rates[0].push(
            peers::measure_seaweed_native_api(&directory.join(format!("weed-{run}")), FILE_COUNT)
                .await?,
        );
        rates[1].push(
            measure_batch_api_rates(
                &client,
                create_bucket(&client, format!("streams-{run}")).await?,
            )
            .await?,
        );
        rates[2].push(
            measure_single_call_rates(
                &client,
                create_bucket(&client, format!("tasks-{run}")).await?,
            )
            .await?,
        );
    }

    let [reference, streams, tasks] =
        rates.map(|runs| [0, 1].map(|i| median(runs.iter().map(|run| run[i]).collect())));
    for (i, (verb, wanted)) in [("put", 1.5), ("get", 1.0)].into_iter().enumerate() {
        for (how, rate) in [
            (format!("{verb}_many"), streams[i]),
            (format!("{CLIENT_COUNT} tasks"), tasks[i]),
        ] {
            let what = format!("{verb} of {FILE_COUNT} files of 16 KiB, {how}");
            let against = format!("SeaweedFS, native HTTP: {:.0}/s", reference[i]);
            report.add_comparison_row(
                &what,
                format!("{rate:.0}/s"),
                against,
                rate / reference[i],
                wanted,
            );
        }
    }
    Ok(())
}

async fn create_bucket(client: &Client, name: String) -> Result<BucketName> {
    let bucket = BucketName::new(name)?;
    client
        .create_bucket(bucket.clone(), None, BucketRules::default())
        .await?;
    Ok(bucket)
}

/// Returns the files per second of `put_many` and of `get_many`.
async fn measure_batch_api_rates(client: &Client, bucket: BucketName) -> Result<[f64; 2]> {
    let names: Vec<ObjectName> = (0..FILE_COUNT)
        .map(|n| ObjectName::new(format!("file-{n}")))
        .collect::<Result<_, _>>()?;
    let file = |name: &ObjectName| {
        let options = PutOptions {
            object: Some((bucket.clone(), name.clone())),
            ..PutOptions::default()
        };
        (
            options,
            small::generate_file_content(&format!("{bucket}/{name}")),
        )
    };

    let begun = Instant::now();
    let mut results = client.put_many(stream::iter(&names).map(file));
    while let Some(result) = results.next().await {
        result?;
    }
    let puts = begun.elapsed();

    let begun = Instant::now();
    let mut downloads = client
        .get_many(stream::iter(&names).map(|name| Source::Object(bucket.clone(), name.clone())));
    while let Some(download) = downloads.next().await {
        small::drain_download(download?).await?;
    }

    Ok([puts, begun.elapsed()].map(|time| FILE_COUNT as f64 / time.as_secs_f64()))
}

/// Returns the puts and the gets per second of concurrent tasks that make single calls on one client.
async fn measure_single_call_rates(client: &Client, bucket: BucketName) -> Result<[f64; 2]> {
    let clients = vec![(client.clone(), Arc::new(bucket)); CLIENT_COUNT];
    let puts = small::time_calls(&clients, "file", FILE_COUNT, FILE_COUNT, small::put).await?;
    let gets = small::time_calls(&clients, "file", FILE_COUNT, FILE_COUNT, small::get).await?;
    Ok([puts.per_second, gets.per_second])
}
