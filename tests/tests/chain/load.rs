//! Background writers that submit transactions continuously and record every acknowledgement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

/// Writer threads, each with its own account, that run until `end` is called.
pub(super) struct TransactionLoad {
    stop: Arc<AtomicBool>,
    writers: Vec<std::thread::JoinHandle<(KeyFile, BTreeSet<Hex>)>>,
}

/// Writes until `stop` is set. Returns the writer's key and its acknowledged transactions, which are all
/// final.
async fn submit_until_stopped(
    stop: &AtomicBool,
    client: &ChainClient,
    key: KeyFile,
    ack_stage: Stage,
) -> (KeyFile, BTreeSet<Hex>) {
    let mut done = BTreeSet::new();
    let body = |n: u64| {
        Record {
            topic: "load".into(),
            data: n.to_le_bytes().to_vec(),
        }
        .body()
    };

    for n in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        // Use a new sender each time, because a block skips a transaction whose nonce is already used.
        if ack_stage == Stage::Ordered
            && let Ok(transaction) = client.sign(&KeyFile::generate().unwrap(), body(n)).await
            && client.send_until(&transaction, ack_stage).await.is_ok()
        {
            done.insert(transaction.unsigned.id().into());
        }

        if let Ok(proof) = client.act(&key, body(n)).await {
            assert_eq!(proof.receipt.code, 0);
            assert!(
                done.insert(proof.receipt.id.into()),
                "one transaction, twice"
            );
        }
    }

    if ack_stage == Stage::Ordered {
        // Once this transaction is final, so is everything ordered before it.
        client
            .act(&KeyFile::generate().unwrap(), body(0))
            .await
            .unwrap();
    }
    (key, done)
}

impl TransactionLoad {
    pub(super) fn begin(cluster: &Cluster, writers: usize) -> Self {
        Self::start_with_ack_stage(cluster, writers, Stage::Final)
    }

    /// Starts writers that count a transaction as acknowledged once it reaches `ack_stage`. Other
    /// transactions may or may not execute.
    pub(super) fn start_with_ack_stage(
        cluster: &Cluster,
        writers: usize,
        ack_stage: Stage,
    ) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let write = |_| {
            let client = chain_client(cluster);
            let stop = stop.clone();
            let key = KeyFile::generate().unwrap();
            if wmall_devnet::Layout::new(&cluster.devnet_dir()).is_production() {
                super::assets::enact_council_subcommand(
                    cluster,
                    &["permit", &key.account().address()],
                );
            }

            std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()
                    .unwrap();
                runtime.block_on(submit_until_stopped(&stop, &client, key, ack_stage))
            })
        };

        Self {
            writers: (0..writers).map(write).collect(),
            stop,
        }
    }

    /// Stops the writers. Returns the keys, and the transactions that were acknowledged.
    pub(super) fn end(self) -> (Vec<KeyFile>, BTreeSet<Hex>) {
        self.stop.store(true, Ordering::Relaxed);
        let mut keys = Vec::new();
        let mut all = BTreeSet::new();
        for writer in self.writers {
            let (key, done) = writer.join().unwrap();
            keys.push(key);
            all.extend(done);
        }
        (keys, all)
    }
}
