//! Injects power and disk failures at arbitrary operations of a validator's logs. The validator must stop,
//! and recover from what is on disk. A vote that was sent but not logged would be detected, because the other
//! validators have it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use wmall_journal::sim::{Crash, Fault};
use wmall_journal::{Disk, DiskFile};

use super::*;
use crate::network::lying;
use crate::node::start::LogDiskOpener;

/// One log's directory on a simulated disk. All logs share the disk, so that they fail together.
struct SimDirectory(SimDisk, &'static str);

impl SimDirectory {
    fn path_of(&self, name: &str) -> String {
        format!("{}-{name}", self.1)
    }
}

impl Disk for SimDirectory {
    fn create(&self, name: &str, size: u64) -> io::Result<Arc<dyn DiskFile>> {
        self.0.create(&self.path_of(name), size)
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.0.open(&self.path_of(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let own = |name: String| name.strip_prefix(&self.path_of("")).map(String::from);
        Ok(self.0.list()?.into_iter().filter_map(own).collect())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(&self.path_of(from), &self.path_of(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(&self.path_of(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.0.sync_dir()
    }
}

impl TestChain {
    /// Waits until validator `i` votes or exits. Returns true if it votes.
    async fn wait_until_voting_or_exited(&self, i: usize) -> bool {
        let url = format!("ws://{}", self.rpc_address(i));
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        while !self.running[i].as_ref().unwrap().task.is_finished() {
            // A validator that exits meanwhile may never respond, so use a short timeout.
            let client = WsClientBuilder::default()
                .request_timeout(Duration::from_secs(1))
                .build(&url)
                .await;
            if let Ok(client) = client
                && client
                    .status()
                    .await
                    .is_ok_and(|status| status.state == "active")
            {
                return true;
            }

            assert!(
                tokio::time::Instant::now() < deadline,
                "it neither votes nor ends"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        false
    }
}

pub(super) fn simulated_disks(disk: &SimDisk) -> LogDiskOpener {
    let disk = disk.clone();
    Arc::new(move |log| Ok(Arc::new(SimDirectory(disk.clone(), log)) as Arc<dyn Disk>))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validator_recovers_from_disk_failures() {
    let mut chain = TestChain::new(4);
    let mut disk = SimDisk::new();
    chain.disks[3] = Some(disk.clone());
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..3).await;
    // The others can make progress without validator 3, so wait for it. Another test covers disk failures
    // while the logs are opened.
    chain
        .wait_for_status(3, "it has begun", |s| s.state == "active")
        .await;

    let kinds = [
        (Fault::PowerCut, Crash::Tear),
        (Fault::IoError, Crash::Drop),
        (Fault::Full, Crash::Reorder),
    ];
    let mut nonce = 3;
    for round in 0..std::env::var("WMALL_ROUNDS").map_or(3, |n| n.parse::<u64>().unwrap()) {
        let (fault, crash) = kinds[round as usize % kinds.len()];
        while chain.running[3]
            .as_ref()
            .is_some_and(|running| !running.task.is_finished())
        {
            // Fail a different disk operation each time, because not every failure stops the
            // validator. A failed write of the journal's sync marker goes unnoticed, since the
            // marker is written again with the next batch.
            disk.fail_at(disk.operations() + 1 + nonce % 17, fault);
            chain
                .submit_records(round as usize % 3, nonce..nonce + 2)
                .await;
            nonce += 2;
        }

        let ended = chain.running[3].take().unwrap().task.await.unwrap();
        assert!(matches!(ended, Err(RunError::Write { .. })), "{ended:?}");

        disk = disk.crash(crash, round);
        chain.disks[3] = Some(disk.clone());
        if round % 2 == 0 {
            // The state database and the block index are rebuilt from the logs.
            std::fs::remove_dir_all(chain.data_dir(3).join("state")).unwrap();
            std::fs::remove_dir_all(chain.data_dir(3).join("index")).unwrap();
        }

        let height = chain
            .wait_for_status(0, "the others go on", |_| true)
            .await
            .final_height;
        chain.start(3);
        chain
            .wait_for_status(3, "it is back", |s| {
                s.state == "active" && s.final_height >= height
            })
            .await;
    }

    // No failure lost votes. Otherwise the validator would have had to rejoin in a new epoch.
    chain
        .wait_for_status(3, "it is in the first epoch", |s| s.epoch == 0)
        .await;
    chain.submit_records(3, nonce..nonce + 3).await;

    for i in 0..4 {
        chain.stop(i).await;
    }
}

/// A wiped validator fetches the state and the blocks from peers, each of which lies before it responds
/// correctly. The power fails at a later operation in each round, until the validator votes again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catch_up_resumes_after_power_cuts() {
    const SNAPSHOT_INTERVAL_BLOCKS: u64 = 50;
    let rule = ArchiveRuleEntry {
        snapshot_blocks: SNAPSHOT_INTERVAL_BLOCKS,
        ..ArchiveRuleEntry::default()
    };
    let mut chain = TestChain::with_genesis(4, |file| file.archive = ArchiveEntry::Store(rule));
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..5).await;
    chain.stop(3).await;

    let mut nonce = 5;
    while chain
        .wait_for_status(0, "some blocks", |_| true)
        .await
        .final_height
        < SNAPSHOT_INTERVAL_BLOCKS
    {
        chain.submit_records(0, nonce..nonce + 3).await;
        nonce += 3;
    }

    for i in 0..3 {
        let is_index =
            |file: std::fs::DirEntry| file.path().extension().is_some_and(|name| name == "index");
        let files = || {
            std::fs::read_dir(chain.data_dir(i).join("snapshots"))
                .unwrap()
                .flatten()
        };
        chain
            .wait_for_status(i, "a snapshot", |_| files().any(is_index))
            .await;
    }

    chain.submit_records(0, nonce..nonce + 3).await;
    nonce += 3;
    let height = chain
        .wait_for_status(0, "some blocks", |_| true)
        .await
        .final_height;

    std::fs::remove_dir_all(chain.data_dir(3)).unwrap();
    init(&chain.configs[3], InitOptions::default()).unwrap();
    (0..3).for_each(|i| lying::start_corrupting_responses(&chain.data_dir(i)));

    let mut disk = SimDisk::new();
    let mut round = 0;
    loop {
        let cut = disk.operations() + 1 + round * (round + 1) / 2;
        disk.fail_at(cut, Fault::PowerCut);
        chain.disks[3] = Some(disk.clone());
        chain.start(3);
        if chain.wait_until_voting_or_exited(3).await {
            disk.fail_at(u64::MAX, Fault::PowerCut);
            if disk.operations() < cut {
                break;
            }
            // The power failed just as the validator became active, and the validator may not have
            // noticed yet.
            let running = chain.running[3].take().unwrap();
            running.shutdown.request();
            let _ = running.task.await.unwrap();
        } else {
            chain.running[3]
                .take()
                .unwrap()
                .task
                .await
                .unwrap()
                .unwrap_err();
        }

        disk = disk.crash(Crash::Tear, round);
        round += 1;
    }

    assert!(
        round > 3,
        "it was back before the power failed for the {round}th time"
    );
    chain
        .wait_for_status(3, "it has all blocks", |s| s.final_height >= height)
        .await;
    let parts = std::fs::read_dir(chain.data_dir(3).join("snapshots"))
        .unwrap()
        .count();
    assert!(parts > 0, "it did not begin with a snapshot");
    let lies = stop_corrupting_responses(&chain);
    assert!(lies.is_superset(&["file", "snapshot"].into()), "{lies:?}");

    chain.submit_records(3, nonce..nonce + 2).await;
    chain.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocks_are_fetched_despite_lying_peers() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(3, 0..1).await;
    chain.stop(3).await;
    chain.add_blocks(1..13).await;
    let height = chain
        .wait_for_status(0, "some blocks", |_| true)
        .await
        .final_height;

    // Peers queue their votes for an absent validator, and keep the batches that are not archived.
    // Consensus could then catch up before a block is fetched. So this chain has no archive, and a
    // restart empties the queues.
    chain.stop_all().await;
    (0..3).for_each(|i| lying::start_corrupting_responses(&chain.data_dir(i)));
    (0..4).for_each(|i| chain.start(i));
    chain
        .wait_for_status(3, "it has caught up", |s| {
            s.state == "active" && s.final_height >= height
        })
        .await;

    assert_eq!(
        stop_corrupting_responses(&chain),
        ["blocks", "checkpoint", "tip"].into()
    );
    chain.submit_records(3, 13..15).await;
    chain.stop_all().await;
}

/// Returns the kinds of response that the first three validators have forged.
fn stop_corrupting_responses(chain: &TestChain) -> BTreeSet<&'static str> {
    (0..3)
        .flat_map(|i| lying::stop_corrupting_responses(&chain.data_dir(i)))
        .collect()
}
