//! Tests that run four validators in one process, with real sockets and disks.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use jsonrpsee_ws_client::{WsClient, WsClientBuilder};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use wmall_chain_api::{
    ArchiveEntry, ArchiveRuleEntry, AssetEntry, BalanceEntry, Bytes, ChainApiClient, ChainFile,
    CouncilEntry, GenesisFiles, Hex, KeyFile, PlaceView, Stage, StatusView, Subject,
};
use wmall_chain_runtime::council;
use wmall_chain_runtime::records::Record;
use wmall_client::ClientConfig;
use wmall_journal::sim::SimDisk;
use wmall_ledger::{FinalReceipt, Genesis, LightClient, Parameters, Unsigned, decode, encode};
use wmall_rbft::{Epoch, Zip215};
use wmall_runtime::{Shutdown, ports};

use crate::node::init::init;
use crate::node::parts::ValidatorParts;
use crate::node::run::run_on_disks;
use crate::node::start::{open_data_dir, real_disk_opener};
use crate::{Config, FollowersConfig, InitOptions, MovedValidator, RawConfig, RpcConfig, RunError};

mod amnesia;
mod crash;
mod followers;
mod golden;
mod interface;
mod json_rpc;
mod liars;
mod payments;
mod sdk;
mod snapshots;

pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct RunningValidator {
    shutdown: Shutdown,
    task: JoinHandle<Result<(), RunError>>,
    /// Receives the validator's parts for each attempt to start it.
    parts_receivers: mpsc::Receiver<oneshot::Receiver<Weak<ValidatorParts>>>,
}

/// A test chain whose validators run in this process and are addressed by index.
pub(crate) struct TestChain {
    /// Each validator's simulated disk for its logs. `None` keeps the logs in the data directory.
    disks: Vec<Option<SimDisk>>,
    root: TempDir,
    pub(crate) genesis: Genesis,
    user: KeyFile,
    pub(crate) configs: Vec<Config>,
    running: Vec<Option<RunningValidator>>,
}

/// Polls until a condition holds. Panics with `what` after [`TEST_TIMEOUT`].
pub(crate) async fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
    while !holds() {
        assert!(tokio::time::Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn free_addresses(count: usize) -> Vec<SocketAddr> {
    (0..count).map(|_| ports::free().unwrap()).collect()
}

/// Creates the configuration, key and data directory of validator `i`.
fn configure_validator(root: &Path, i: usize) -> Config {
    let home = root.join(format!("validator-{i}"));
    std::fs::create_dir(&home).unwrap();
    let addresses = free_addresses(2);
    let raw = RawConfig {
        genesis: root.join("genesis"),
        key: home.join("validator.key"),
        data_dir: home.join("data"),
        rpc: Some(RpcConfig {
            listen: addresses[1],
            access: None,
            index_blocks: 1_000,
            allowed_origins: Vec::new(),
        }),
        ..RawConfig::new(format!("validator-{i}").parse().unwrap(), addresses[0])
    };

    let config = raw.validate().unwrap();
    init(&config, InitOptions::default()).unwrap();
    config
}

/// Returns a chain file in which `user` is the whole council and owns all units of the only asset.
fn default_chain_file(user: &KeyFile) -> ChainFile {
    ChainFile {
        version: Genesis::version_for(wmall_ledger::NEWEST_PROTOCOL),
        archive: ArchiveEntry::None,
        predecessor: None,
        time_ms: wmall_runtime::clock::now_ms(),
        parameters: (&Parameters::default()).into(),
        council: CouncilEntry {
            threshold: 1,
            keys: vec![Hex(user.public())],
        },
        assets: vec![AssetEntry {
            name: "points".into(),
            decimals: 0,
            issuer: user.account().into(),
            balances: vec![BalanceEntry {
                account: user.account().into(),
                units: 1_000_000,
            }],
        }],
    }
}

impl TestChain {
    pub(crate) fn new(validators: usize) -> Self {
        Self::with_genesis(validators, |_| {})
    }

    /// Creates a chain whose genesis is modified by `change`. If it has an archive, the store is permanently
    /// unreachable.
    pub(crate) fn with_genesis(validators: usize, change: impl FnOnce(&mut ChainFile)) -> Self {
        let root = tempfile::tempdir().unwrap();
        let user = KeyFile::generate().unwrap();
        let files = GenesisFiles::new(&root.path().join("genesis"));
        let mut file = default_chain_file(&user);
        change(&mut file);
        let archive = file.archive;
        files.create(&file).unwrap();

        let store = root.path().join("store.toml");
        let client = ClientConfig::new(
            "no-identity".into(),
            vec!["metadata-1=127.0.0.1:1".parse().unwrap()],
        );
        std::fs::write(&store, client.to_text().unwrap()).unwrap();

        let mut configs: Vec<Config> = (0..validators)
            .map(|i| configure_validator(root.path(), i))
            .collect();
        for config in &mut configs {
            config.raw.archive = (archive != ArchiveEntry::None).then(|| store.clone());
            files
                .add(
                    &KeyFile::load(&config.raw.key).unwrap(),
                    &config.raw.listen.to_string(),
                )
                .unwrap();
        }

        let genesis = files.load().unwrap();
        let running = configs.iter().map(|_| None).collect();
        let disks = vec![None; validators];
        Self {
            disks,
            root,
            genesis,
            user,
            configs,
            running,
        }
    }

    /// Adds a node that is not in the validator set, and returns its number.
    fn add_follower(&mut self) -> usize {
        let added = self.configs.len();
        let mut config = configure_validator(self.root.path(), added);
        config.raw.archive = self.configs[0].raw.archive.clone();
        self.configs.push(config);
        self.running.push(None);
        self.disks.push(None);
        added
    }

    /// Makes every node allow only this follower, from its next start.
    fn allow_follower(&mut self, follower: usize) {
        let allow = vec![Hex(KeyFile::load(&self.configs[follower].raw.key)
            .unwrap()
            .public())];
        for config in &mut self.configs {
            config.raw.followers = Some(FollowersConfig {
                allow: allow.clone(),
                open: false,
            });
        }
    }

    async fn stop_all(&mut self) {
        for i in 0..self.running.len() {
            if self.running[i].is_some() {
                self.stop(i).await;
            }
        }
    }

    pub(crate) fn start(&mut self, i: usize) {
        let shutdown = Shutdown::new();
        let config = self.configs[i].clone();
        let stop = shutdown.clone();
        let disk = self.disks[i].clone();
        let (tries, inside) = mpsc::channel();

        let task = tokio::spawn(async move {
            loop {
                let disks = disk.as_ref().map_or_else(
                    || real_disk_opener(&config.raw.data_dir),
                    crash::simulated_disks,
                );
                let (inside, parts) = oneshot::channel();
                let _ = tries.send(parts);
                match run_on_disks(config.clone().into(), disks, stop.clone(), inside).await {
                    // Within one process, the previous run's sockets take a moment to close.
                    Err(RunError::Listen { .. } | RunError::Endpoint { .. }) => {
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                    ended => {
                        return ended.inspect_err(|e| eprintln!("validator {i} has ended: {e}"));
                    }
                }
            }
        });

        self.running[i] = Some(RunningValidator {
            shutdown,
            task,
            parts_receivers: inside,
        });
    }

    /// Starts a validator, and returns its parts.
    pub(crate) async fn start_with_parts(&mut self, i: usize) -> Arc<ValidatorParts> {
        self.start(i);
        self.connect_rpc_client(i).await;
        let last = self.running[i]
            .as_ref()
            .unwrap()
            .parts_receivers
            .try_iter()
            .last();
        last.unwrap().await.unwrap().upgrade().unwrap()
    }

    pub(crate) async fn stop(&mut self, i: usize) {
        let running = self.running[i].take().unwrap();
        running.shutdown.request();
        running.task.await.unwrap().unwrap();
    }

    fn rpc_address(&self, i: usize) -> SocketAddr {
        self.configs[i].raw.rpc.as_ref().unwrap().listen
    }

    pub(crate) async fn connect_rpc_client(&self, i: usize) -> WsClient {
        let url = format!("ws://{}", self.rpc_address(i));
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        loop {
            match WsClientBuilder::default()
                .request_timeout(TEST_TIMEOUT * 2)
                .build(&url)
                .await
            {
                Ok(client) => return client,
                Err(error) => assert!(tokio::time::Instant::now() < deadline, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Polls the status of validator `i` until `holds` accepts it, and returns that status.
    pub(crate) async fn wait_for_status(
        &self,
        i: usize,
        what: &str,
        holds: impl Fn(&StatusView) -> bool,
    ) -> StatusView {
        let client = self.connect_rpc_client(i).await;
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        loop {
            let status = client.status().await.unwrap();
            if holds(&status) {
                return status;
            }
            assert!(tokio::time::Instant::now() < deadline, "{what}: {status:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Submits a council decision with the council's next `nonce`, and waits until it is final.
    async fn submit_council_decision(&self, nonce: u64, act: council::Act) {
        let until = wmall_runtime::clock::now_ms() + 600_000;
        let unsigned = Unsigned::new(
            &self.genesis.id(),
            wmall_ledger::council(),
            nonce,
            until,
            act.body(),
        );

        let client = self.connect_rpc_client(0).await;
        let answers = client
            .submit(vec![Bytes(encode(&self.user.sign(unsigned)))])
            .await
            .unwrap();
        let view = client
            .wait(answers[0].id.expect("it is taken"), Stage::Final, 60_000)
            .await
            .unwrap();
        assert_eq!(view.code, Some(0), "{view:?}");
    }

    /// Returns the keys of the validators in the genesis, in the order of their seats.
    fn founder_keys(&self) -> Vec<wmall_rbft::PublicKey> {
        Vec::from_iter(self.genesis.validators.iter().map(|founder| founder.key))
    }

    /// Submits a decision that starts a new epoch with these validators, none of which is new.
    async fn assign_seats(&self, nonce: u64, keys: Vec<wmall_rbft::PublicKey>) {
        let joining = Vec::new();
        self.submit_council_decision(nonce, council::Act::Membership { keys, joining })
            .await;
    }

    /// Returns a signed transaction of the user that adds a record to the topic `t`.
    pub(crate) fn signed_record_transaction(&self, nonce: u64) -> Bytes {
        self.sign_as_user(
            nonce,
            Record {
                topic: "t".into(),
                data: nonce.to_le_bytes().to_vec(),
            }
            .body(),
        )
    }

    fn sign_as_user(&self, nonce: u64, body: wmall_ledger::Body) -> Bytes {
        let until = wmall_runtime::clock::now_ms() + 600_000;
        let unsigned = Unsigned::new(&self.genesis.id(), self.user.account(), nonce, until, body);
        Bytes(encode(&self.user.sign(unsigned)))
    }

    /// Submits one record per nonce through validator `i`, and verifies the proof that each is final.
    pub(crate) async fn submit_records(&self, i: usize, nonces: std::ops::Range<u64>) {
        let client = self.connect_rpc_client(i).await;
        let mut ids = Vec::new();
        for nonce in nonces {
            let answers = client
                .submit(vec![self.signed_record_transaction(nonce)])
                .await
                .unwrap();
            assert_eq!(answers[0].refused, None, "{answers:?}");
            ids.push(answers[0].id.unwrap());
        }

        let mut light = LightClient::new(&self.genesis).unwrap();
        let mut known = 0;
        for id in ids {
            let view = client.wait(id, Stage::Final, 60_000).await.unwrap();
            assert_eq!((view.stage, view.code), (Stage::Final, Some(0)));
            let proof: FinalReceipt = decode(&view.proof.unwrap().0).unwrap();

            while known < proof.checkpoint.checkpoint.epoch.0 {
                let end = client.checkpoint(Some(known)).await.unwrap();
                light.follow(&decode(&end.0).unwrap(), &Zip215).unwrap();
                known += 1;
            }
            light.check_receipt(&proof, &Zip215).unwrap();
            assert_eq!(Hex::from(proof.receipt.id), id);
        }
    }

    /// Makes the chain longer by submitting transactions, so that each of the given nonces adds at
    /// least one block.
    pub(crate) async fn add_blocks(&self, nonces: std::ops::Range<u64>) {
        for nonce in nonces {
            self.submit_records(0, nonce..nonce + 1).await;
        }
    }

    /// Opens the data directory of a stopped validator.
    pub(crate) fn open_stopped_validator(&self, i: usize) -> Arc<ValidatorParts> {
        let key = KeyFile::load(&self.configs[i].raw.key).unwrap();
        open_data_dir(
            &self.configs[i],
            &real_disk_opener(&self.data_dir(i)),
            &key.into(),
            &self.genesis,
        )
        .unwrap()
        .parts
    }

    fn data_dir(&self, i: usize) -> PathBuf {
        self.root.path().join(format!("validator-{i}/data"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validators_agree_across_restarts_and_moves() {
    let mut chain = TestChain::new(4);
    (0..4).for_each(|i| chain.start(i));
    for i in 0..4 {
        chain
            .wait_for_status(i, "all take part", |s| {
                s.state == "active" && s.connected == 4
            })
            .await;
    }

    // A restart before the first vote must not be mistaken for a lost vote log.
    for i in 0..4 {
        chain.stop(i).await;
    }
    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(0, 0..20).await;

    // One validator stops, then restarts and catches up with the others.
    chain.stop(3).await;
    chain.submit_records(1, 20..40).await;
    let height = chain
        .wait_for_status(1, "some blocks", |s| s.final_height > 0)
        .await
        .final_height;
    chain.start(3);
    chain
        .wait_for_status(3, "it catches up", |s| {
            s.final_height >= height && s.state == "active"
        })
        .await;

    let client = chain.connect_rpc_client(0).await;
    let mut history = client
        .follow_history(Subject::Topic("t".into()), PlaceView::default())
        .await
        .unwrap();
    chain.submit_records(3, 40..45).await;
    let sent = chain.signed_record_transaction(45);
    let id = client.submit(vec![sent.clone()]).await.unwrap()[0]
        .id
        .unwrap();
    client.wait(id, Stage::Final, 60_000).await.unwrap();

    // A subscriber to a topic receives all earlier and all new entries, each exactly once.
    let mut read = BTreeSet::new();
    for _ in 0..46 {
        assert!(read.insert(history.next().await.unwrap().unwrap().id));
    }
    assert!(read.contains(&id));

    // All validators restart, and continue where they stopped.
    for i in 0..4 {
        chain.stop(i).await;
        chain.configs[i].raw.rpc.as_mut().unwrap().index_blocks = 0;
    }
    (0..4).for_each(|i| chain.start(i));

    // A client that lost the response submits again and gets the result, although no validator keeps an
    // index.
    for i in 0..4 {
        let client = chain.connect_rpc_client(i).await;
        assert_eq!(
            client.submit(vec![sent.clone()]).await.unwrap()[0].refused,
            None
        );
        assert!(
            client
                .wait(id, Stage::Final, 60_000)
                .await
                .unwrap()
                .proof
                .is_some()
        );
    }
    chain.submit_records(2, 46..50).await;

    // All validators have the same blocks.
    let height = chain
        .wait_for_status(2, "final", |s| s.final_height >= height)
        .await
        .final_height;
    let mut hashes = Vec::new();
    for i in 0..4 {
        chain
            .wait_for_status(i, "it has them all", |s| s.height >= height)
            .await;
        let client = chain.connect_rpc_client(i).await;
        let mut own = Vec::new();
        for at in 1..=height {
            own.push(client.block(Some(at)).await.unwrap().hash);
        }
        hashes.push(own);
    }
    assert!(hashes.windows(2).all(|pair| pair[0] == pair[1]));

    // A subscriber receives every block from its starting height, each exactly once.
    let reader = chain.connect_rpc_client(1).await;
    let mut following = reader.follow(3).await.unwrap();
    for at in 3..=height {
        assert_eq!(following.next().await.unwrap().unwrap().height, at);
    }

    // One validator moves to an IPv6 address, and announces it to the others.
    chain.stop(3).await;
    let moved = SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, free_addresses(1)[0].port()));
    chain.configs[3].raw.listen = moved;
    chain.configs[3].raw.advertise = Some(moved.into());
    chain.start(3);
    chain
        .wait_for_status(0, "it is reached again", |s| s.connected == 4)
        .await;
    chain.submit_records(3, 50..53).await;
    for i in 0..4 {
        chain.stop(i).await;
    }

    // All validators move at the same time. Until there is a quorum, they use the host names in their
    // configurations.
    let addresses = free_addresses(4);
    let moved = |i: usize| MovedValidator {
        key: Hex(KeyFile::load(&chain.configs[i].raw.key).unwrap().public()),
        address: format!("localhost:{}", addresses[i].port())
            .parse()
            .unwrap(),
    };
    let all: Vec<MovedValidator> = (0..4).map(moved).collect();
    for (config, address) in chain.configs.iter_mut().zip(&addresses) {
        config.raw.listen = *address;
        config.raw.advertise = Some((*address).into());
        config.raw.moved = all.clone();
    }

    (0..4).for_each(|i| chain.start(i));
    chain.submit_records(1, 53..56).await;

    for i in 0..4 {
        chain.stop(i).await;
    }
}

/// Consensus remembers only the validator sets of the last few epochs. A new validator verifies all sets from
/// the genesis, and then votes with the current one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_validator_joins_after_many_epochs() {
    const EPOCH_COUNT: u64 = 12;
    // A short checkpoint interval makes epochs end sooner.
    let rule = ArchiveRuleEntry {
        snapshot_blocks: 20,
        ..ArchiveRuleEntry::default()
    };
    let mut chain = TestChain::with_genesis(4, |file| {
        file.parameters.checkpoint_interval = 2;
        file.archive = ArchiveEntry::Store(rule);
    });
    let added = chain.add_follower();
    chain.allow_follower(added);
    (0..4).for_each(|i| chain.start(i));

    let mut keys = chain.founder_keys();
    for epoch in 0..EPOCH_COUNT {
        keys.rotate_left(1);
        chain.assign_seats(epoch, keys.clone()).await;
        chain
            .wait_for_status(0, "the next epoch", |s| s.epoch == epoch + 1)
            .await;
    }

    chain.start(added);
    let height = chain
        .wait_for_status(0, "some blocks", |s| s.final_height > 0)
        .await
        .final_height;
    chain
        .wait_for_status(added, "it follows", |s| {
            s.final_height >= height && s.epoch == EPOCH_COUNT
        })
        .await;
    let snapshots = std::fs::read_dir(chain.data_dir(added).join("snapshots"))
        .unwrap()
        .count();
    assert!(
        snapshots > 0,
        "it begins with the state of others, whose epoch consensus knows no more"
    );

    let key = KeyFile::load(&chain.configs[added].raw.key).unwrap();
    let address = chain.configs[added].raw.listen.to_string();
    let ready = council::Ready::sign(
        &chain.genesis.id(),
        Epoch(EPOCH_COUNT),
        address,
        (key.public(), &key.signer()),
    );
    keys[3] = key.public();
    chain
        .submit_council_decision(
            EPOCH_COUNT,
            council::Act::Membership {
                keys,
                joining: vec![ready],
            },
        )
        .await;
    chain
        .wait_for_status(added, "it votes", |s| {
            s.epoch == EPOCH_COUNT + 1 && s.state == "active"
        })
        .await;
    chain.submit_records(added, 0..3).await;

    for i in 0..=added {
        chain.stop(i).await;
    }
}
