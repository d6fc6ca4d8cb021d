//! A stream of small files through `put_many`, for tests that kill the cluster meanwhile.

use std::path::Path;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use wmall_client::{Client, ClientConfig, PutOptions, Source};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName};

use crate::{Cluster, seeded_bytes};

/// Number of files that one `BatchLoad` uploads. They are sent in bursts, over about a second.
const FILES_PER_LOAD: u64 = 400;
const FILES_PER_BURST: u64 = 40;

/// Uploads in progress.
pub struct BatchLoad {
    runtime: Runtime,
    config: ClientConfig,
    files: Vec<(BucketName, ObjectName, Vec<u8>)>,
    results: JoinHandle<Vec<Result<(), ErrorCode>>>,
}

impl BatchLoad {
    /// Starts uploading files whose names and contents are unique to `round`.
    pub fn start(cluster: &Cluster, bucket: &str, round: u64) -> Self {
        let runtime = Runtime::new().unwrap();
        let config = ClientConfig::load(Path::new(&cluster.config())).unwrap();

        let file = |n| {
            (
                bucket.parse().unwrap(),
                format!("{n}").parse().unwrap(),
                seeded_bytes(n + 1, 2000),
            )
        };
        let files: Vec<(BucketName, ObjectName, _)> = (round * FILES_PER_LOAD
            ..(round + 1) * FILES_PER_LOAD)
            .map(file)
            .collect();

        let client = runtime.block_on(Client::connect(&config)).unwrap();
        let paced =
            stream::iter((0..).zip(files.clone())).then(async |(n, (bucket, name, content))| {
                if n % FILES_PER_BURST == 0 {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
                // Require that the object does not exist yet. If a retried upload were committed
                // twice, the second commit would then fail, and `finish_and_verify_files` would notice.
                let options = PutOptions {
                    object: Some((bucket, name)),
                    condition: Condition::Absent,
                    ..PutOptions::default()
                };
                (options, content)
            });
        let results = runtime.spawn(
            client
                .put_many(paced)
                .map(|put| put.map(drop).map_err(|e| e.code()))
                .collect(),
        );

        Self {
            runtime,
            config,
            files,
            results,
        }
    }

    /// Waits for the uploads. Asserts that every acknowledged file is intact, and that every other one is intact
    /// or absent. Returns the number of acknowledged files.
    pub fn finish_and_verify_files(self) -> u64 {
        self.runtime.block_on(async {
            let results = self.results.await.unwrap();
            let client = Client::connect(&self.config).await.unwrap();

            let sources = self
                .files
                .iter()
                .map(|(bucket, name, _)| Source::Object(bucket.clone(), name.clone()));
            let mut downloads = client.get_many(stream::iter(sources));
            for ((_, name, content), result) in self.files.iter().zip(&results) {
                assert_ne!(
                    *result,
                    Err(ErrorCode::PreconditionFailed),
                    "{name} was committed twice"
                );

                let mut found = Vec::new();
                match downloads.next().await.unwrap() {
                    Err(error) if error.code() == ErrorCode::NotFound && result.is_err() => {
                        continue;
                    }
                    download => download.unwrap().copy_to(&mut found, None).await.unwrap(),
                };
                assert!(found == *content, "{name} has other bytes");
            }

            results.iter().flatten().count() as u64
        })
    }
}
