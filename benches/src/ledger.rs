//! Benchmarks the chain under load. Validators run as local processes, and every transaction is signed,
//! verified, executed and written to disk. The baseline is this machine's signature verification rate.
//!
//! `WMALL_TRANSACTIONS=n` and `WMALL_VALIDATORS=n` set the number of transactions and validators.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ed25519_zebra::{Signature, SigningKey, VerificationKeyBytes, batch};
use jsonrpsee_ws_client::{WsClient, WsClientBuilder};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::task::JoinSet;
use wmall_chain_api::{Bytes, ChainApiClient, GenesisFiles, Hex, KeyFile, Stage};
use wmall_chain_runtime::records::Record;
use wmall_devnet::{Devnet, NodeKind};
use wmall_ledger::{Body, Genesis, Unsigned, encode};
use wmall_proto::NodeName;
use wmall_rbft::ChainId;

use crate::processor::cpu_seconds_of;
use crate::report::Report;
use crate::{RUNS, env_or, median, memory};

pub(crate) const ACCOUNTS: usize = 10_000;
pub(crate) const RECORD_BYTES: usize = 512;
/// Payload size, in bytes, of a transaction that packs many records together.
pub(crate) const PACKED_BYTES: usize = 63 << 10;
/// Maximum transactions per RPC call.
const MAX_PER_CALL: usize = 100;
/// Concurrent calls to each validator.
const CALLS_PER_VALIDATOR: usize = 8;
/// Number of sequential transactions used to measure latency on an idle chain.
const IDLE_SAMPLES: usize = 20;
pub(crate) const LOAD_TIMEOUT: Duration = Duration::from_secs(600);
/// Categories of CPU time: four within the validators, and the client.
const CPU_CATEGORIES: [&str; 5] = [
    "signatures, RPC and consensus",
    "execution",
    "logs and databases",
    "kernel",
    "client",
];

/// A workload of transactions to submit.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) accounts: usize,
    pub(crate) count: usize,
    /// Payload size of each transaction, in bytes.
    pub(crate) bytes: usize,
}

/// Results of running a workload.
pub(crate) struct LoadResults {
    /// Transactions per second, from the first call until the last transaction is executed.
    pub(crate) rate: f64,
    /// Average number of cores used by each of [`CPU_CATEGORIES`].
    cores_used: [f64; CPU_CATEGORIES.len()],
    /// Median time until a transaction is ordered under this load, in milliseconds.
    ordering_ms: f64,
}

/// Returns how many signatures one core verifies per second, using batch verification.
fn checks_per_second() -> Result<f64> {
    let messages: Vec<[u8; 32]> = (0..4096u64)
        .map(|n| *blake3::hash(&n.to_le_bytes()).as_bytes())
        .collect();
    let signed: Vec<(VerificationKeyBytes, Signature, &[u8; 32])> = messages
        .iter()
        .map(|m| (SigningKey::from(*m), m))
        .map(|(k, m)| ((&k).into(), k.sign(m), m))
        .collect();

    let started = Instant::now();
    for group in signed.chunks(256) {
        let mut verifier = batch::Verifier::new();
        group.iter().for_each(|signed| verifier.queue(*signed));
        verifier.verify(ChaCha20Rng::from_seed(wmall_runtime::random::bytes()))?;
    }
    Ok(messages.len() as f64 / started.elapsed().as_secs_f64())
}

/// Returns the CPU seconds spent so far on each of [`CPU_CATEGORIES`].
fn cpu_seconds_by_category(
    validators: impl Iterator<Item = u32>,
) -> Result<[f64; CPU_CATEGORIES.len()]> {
    let [mut rest, mut execution, mut logs, mut kernel] = [0.0; 4];
    for process in validators.map(|pid| Path::new("/proc").join(pid.to_string())) {
        let [user, system] = cpu_seconds_of(&process).context("a validator has exited")?;
        rest += user;
        kernel += system;

        for thread in std::fs::read_dir(process.join("task"))?
            .flatten()
            .map(|entry| entry.path())
        {
            let [user, _] = cpu_seconds_of(&thread).unwrap_or_default();
            match std::fs::read_to_string(thread.join("comm"))
                .unwrap_or_default()
                .trim()
            {
                "executor" => execution += user,
                name if name.ends_with("-log") || name.starts_with("view") => logs += user,
                _ => {}
            }
        }
    }

    let client = cpu_seconds_of(Path::new("/proc/self"))
        .context("cannot read this process's CPU time")?
        .iter()
        .sum();
    Ok([rest - execution - logs, execution, logs, kernel, client])
}

pub(crate) fn genesis_of(devnet: &Devnet) -> Result<Genesis> {
    Ok(GenesisFiles::new(&genesis_directory(devnet)?).load()?)
}

pub(crate) fn genesis_directory(devnet: &Devnet) -> Result<std::path::PathBuf> {
    let config = wmall_client::ClientConfig::load(&devnet.layout().client())?;
    let chain = config
        .chain
        .context("the client configuration has no chain")?;
    Ok(chain.genesis)
}

/// Returns the ID of the devnet's chain.
pub(crate) fn chain_of(devnet: &Devnet) -> Result<ChainId> {
    Ok(genesis_of(devnet)?.id())
}

/// Returns the highest peak memory among the running validators, in MiB.
pub(crate) fn highest_memory(devnet: &Devnet) -> Result<f64> {
    let all = validators(devnet)
        .into_iter()
        .map(|(pid, _)| memory::peak(pid));
    let highest = all
        .collect::<Result<Vec<_>>>()?
        .into_iter()
        .max()
        .unwrap_or(0);
    Ok(highest as f64 / f64::from(1 << 20))
}

/// Measures throughput with the last validator killed, and then with an attacker using that validator's key.
async fn measure_under_attack(
    devnet: &mut Devnet,
    report: &mut Report,
    count: usize,
) -> Result<()> {
    let last: NodeName = format!("validator-{}", validators(devnet).len()).parse()?;
    let key = KeyFile::load(&devnet.layout().node(&last).join("validator.key"))?;
    devnet.kill(&last.to_string())?;

    let genesis = genesis_of(devnet)?;
    let workload = Load {
        accounts: ACCOUNTS / 10,
        count,
        bytes: RECORD_BYTES,
    };

    // Warm up, since the remaining validators may need a view change first.
    load(
        devnet,
        &genesis.id(),
        Load {
            count: count / 20,
            ..workload
        },
    )
    .await?;
    let without = load(devnet, &genesis.id(), workload).await?.rate;

    let left = validators(devnet).len();
    let victims = genesis
        .validators
        .iter()
        .filter(|v| v.key != key.public())
        .map(|v| v.address.parse());
    let victims = victims.collect::<Result<Vec<_>, _>>()?;
    let attack_genesis = genesis.clone();
    let attack_key = key.clone();
    let attack =
        tokio::spawn(
            async move { wmall_chain::attack(&attack_genesis, &attack_key, &victims).await },
        );
    let with = load(devnet, &genesis.id(), workload).await?.rate;
    ensure!(!attack.is_finished(), "the attack stopped early");
    attack.abort();

    let what = format!("signed records while one validator attacks the other {left}");
    report.share(
        &what,
        format!("{with:.0}/s"),
        format!("without the attack: {without:.0}/s"),
        with / without,
        0.7,
    );
    report.at_most(
        "peak memory of a validator, same run",
        highest_memory(devnet)?,
        512.0,
        "MiB",
    );
    Ok(())
}

/// Returns the process id and the RPC address of each running validator.
pub(crate) fn validators(devnet: &Devnet) -> Vec<(u32, std::net::SocketAddr)> {
    let rpc = |node: wmall_devnet::NodeView| match node.entry.kind {
        NodeKind::Validator { rpc } if node.running => Some((node.entry.pid, rpc)),
        _ => None,
    };
    devnet.nodes().into_iter().filter_map(rpc).collect()
}

pub(crate) async fn connect(address: std::net::SocketAddr) -> Result<WsClient> {
    let builder = WsClientBuilder::default().request_timeout(LOAD_TIMEOUT);
    Ok(builder.build(format!("ws://{address}")).await?)
}

pub(crate) fn signed(chain: &ChainId, key: &KeyFile, nonce: u64, body: Body) -> Vec<u8> {
    let until = wmall_runtime::clock::now_ms() + 3_600_000;
    encode(&key.sign(Unsigned::new(chain, key.account(), nonce, until, body)))
}

fn record(chain: &ChainId, key: &KeyFile, nonce: u64, bytes: usize) -> Vec<u8> {
    signed(
        chain,
        key,
        nonce,
        Record {
            topic: "bench".into(),
            data: vec![nonce as u8; bytes],
        }
        .body(),
    )
}

/// Submits all calls in order. Transactions rejected because the mempool is full are retried after a short
/// delay.
pub(crate) async fn submit(client: &WsClient, calls: Vec<Vec<Bytes>>) -> Result<()> {
    for mut call in calls {
        while !call.is_empty() {
            let answers = client.submit(call.clone()).await?;
            let mut again = Vec::new();
            for (transaction, answer) in call.into_iter().zip(answers) {
                match (answer.refused, answer.retry_after_ms) {
                    (None, _) => {}
                    (Some(_), Some(_)) => again.push(transaction),
                    (Some(why), None) => anyhow::bail!("a transaction was rejected: {why}"),
                }
            }

            call = again;
            if !call.is_empty() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
    Ok(())
}

/// State of the probe transactions, which measure latency under load and do not count towards throughput.
#[derive(Default)]
struct Probes {
    ordered: AtomicUsize,
    stop: AtomicBool,
}

/// Submits probe transactions one at a time until stopped. Returns the milliseconds that each took to be
/// ordered.
async fn probe_latency(
    address: std::net::SocketAddr,
    chain: ChainId,
    probes: Arc<Probes>,
) -> Result<Vec<f64>> {
    let client = connect(address).await?;
    let key = KeyFile::generate()?;
    let mut all = Vec::new();
    while !probes.stop.load(Ordering::Relaxed) {
        let transaction = Bytes(record(&chain, &key, all.len() as u64, RECORD_BYTES));
        let started = Instant::now();

        // Retry while the mempool is full. That wait counts as latency.
        let id = loop {
            let answer = client
                .submit(vec![transaction.clone()])
                .await?
                .into_iter()
                .next()
                .context("the response to a submission is empty")?;
            match answer.refused {
                None => break answer.id.context("an accepted transaction has no ID")?,
                Some(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };

        // One `wait` call lasts at most a minute, and the backlog under load can take longer.
        while let Err(error) = client.wait(id, Stage::Ordered, 60_000).await {
            ensure!(
                client.is_connected() && started.elapsed() < LOAD_TIMEOUT,
                error
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }

        probes.ordered.fetch_add(1, Ordering::Relaxed);
        all.push(started.elapsed().as_secs_f64() * 1e3);
    }
    Ok(all)
}

/// Submits records from new accounts.
pub(crate) async fn load(
    devnet: &Devnet,
    chain: &ChainId,
    Load {
        accounts,
        count,
        bytes,
    }: Load,
) -> Result<LoadResults> {
    let keys = (0..accounts)
        .map(|_| KeyFile::generate())
        .collect::<Result<Vec<_>, _>>()?;
    load_from(devnet, chain, &keys, count, bytes, |key, nonce| {
        record(chain, key, nonce, bytes)
    })
    .await
}

/// Submits `count` transactions of about `bytes` bytes from unused `keys`. `make` signs a
/// transaction for a key and a nonce.
pub(crate) async fn load_from(
    devnet: &Devnet,
    chain: &ChainId,
    keys: &[KeyFile],
    count: usize,
    bytes: usize,
    make: impl Fn(&KeyFile, u64) -> Vec<u8>,
) -> Result<LoadResults> {
    let callers = Callers {
        per_validator: CALLS_PER_VALIDATOR,
        transactions_per_call: MAX_PER_CALL.min((4 << 20) / bytes),
    };
    load_with_callers(devnet, chain, keys, count, callers, make).await
}

/// The connections of a load. Each has one call in flight.
#[derive(Clone, Copy)]
struct Callers {
    per_validator: usize,
    transactions_per_call: usize,
}

/// Measures the rate of records from many tills, each of which submits one transaction per call.
/// The runs alternate with baseline runs of 100 transactions per call.
async fn single_calls(
    devnet: &Devnet,
    chain: &ChainId,
    count: usize,
    report: &mut Report,
) -> Result<()> {
    let tills = Callers {
        per_validator: 32,
        transactions_per_call: 1,
    };
    let full = Load {
        accounts: ACCOUNTS,
        count,
        bytes: RECORD_BYTES,
    };

    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..RUNS {
        let keys = (0..ACCOUNTS)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;
        let make = |key: &KeyFile, nonce| record(chain, key, nonce, RECORD_BYTES);
        rates[0].push(
            load_with_callers(devnet, chain, &keys, count, tills, make)
                .await?
                .rate,
        );
        rates[1].push(load(devnet, chain, full).await?.rate);
    }

    let [single, batched] = rates.map(median);
    report.share(
        "one record per call",
        format!("{single:.0}/s"),
        format!("100 per call: {batched:.0}/s"),
        single / batched,
        0.7,
    );
    Ok(())
}

async fn load_with_callers(
    devnet: &Devnet,
    chain: &ChainId,
    keys: &[KeyFile],
    count: usize,
    callers: Callers,
    make: impl Fn(&KeyFile, u64) -> Vec<u8>,
) -> Result<LoadResults> {
    let all = validators(devnet);
    let lanes = all.len() * callers.per_validator;
    let mut calls: Vec<Vec<Vec<Bytes>>> = Vec::new();

    // Each account uses one validator and one connection, so that its nonces arrive in order even while the
    // mempool is full. A transaction waiting for an earlier nonce could be evicted.
    for lane in 0..lanes {
        let own: Vec<&KeyFile> = keys.iter().skip(lane).step_by(lanes).collect();
        ensure!(!own.is_empty(), "too few accounts");

        // Limit each call to one transaction per account.
        let at_once = callers.transactions_per_call.min(own.len());
        let own_count = count / lanes;
        let transaction = |n| Bytes(make(own[n % own.len()], (n / own.len()) as u64));
        let transactions: Vec<Bytes> = (0..own_count).map(transaction).collect();
        calls.push(
            transactions
                .chunks(at_once)
                .map(<[Bytes]>::to_vec)
                .collect(),
        );
    }

    let sent = calls.iter().flatten().map(Vec::len).sum::<usize>();
    let reader = connect(all[0].1).await?;
    let first = reader.status().await?.height + 1;
    let before = cpu_seconds_by_category(all.iter().map(|(pid, _)| *pid))?;

    let started = Instant::now();
    let mut writers = JoinSet::new();
    let probes = Arc::new(Probes::default());
    let probe_task = tokio::spawn(probe_latency(all[0].1, *chain, probes.clone()));
    for ((_, address), calls) in all.iter().cycle().zip(calls) {
        let address = *address;
        writers.spawn(async move { submit(&connect(address).await?, calls).await });
    }

    let mut executed = 0;
    let mut next = first;
    while executed < sent + probes.ordered.load(Ordering::Relaxed) {
        ensure!(
            started.elapsed() < LOAD_TIMEOUT,
            "only {executed} of {sent} transactions were executed after ten minutes"
        );
        writers.try_join_next().transpose()?.transpose()?;

        let blocks = reader.blocks(next, MAX_PER_CALL as u32).await?;
        executed += blocks
            .iter()
            .map(|block| block.transactions.len())
            .sum::<usize>();
        next += blocks.len() as u64;
        if blocks.is_empty() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    let elapsed = started.elapsed().as_secs_f64();

    while let Some(done) = writers.join_next().await {
        done??;
    }

    let after = cpu_seconds_by_category(all.iter().map(|(pid, _)| *pid))?;
    let busy = std::array::from_fn(|part| (after[part] - before[part]) / elapsed);
    probes.stop.store(true, Ordering::Relaxed);
    let ordered = median(probe_task.await??);
    Ok(LoadResults {
        rate: sent as f64 / elapsed,
        cores_used: busy,
        ordering_ms: ordered,
    })
}

/// Submits one record, and returns the seconds until it is ordered and until it is final.
pub(crate) async fn time_one_record(client: &WsClient, chain: &ChainId) -> Result<[f64; 2]> {
    let transaction = record(chain, &KeyFile::generate()?, 0, RECORD_BYTES);

    let started = Instant::now();
    let answers = client.submit(vec![Bytes(transaction)]).await?;
    let id: Hex = answers
        .first()
        .and_then(|answer| answer.id)
        .context("the transaction was not accepted")?;
    client.wait(id, Stage::Ordered, 30_000).await?;
    let ordered = started.elapsed();
    client.wait(id, Stage::Final, 30_000).await?;

    Ok([ordered, started.elapsed()].map(|time| time.as_secs_f64()))
}

/// Returns the median milliseconds until a transaction on an idle chain is ordered, and until it is final.
async fn idle_latency_ms(devnet: &Devnet, chain: &ChainId) -> Result<[f64; 2]> {
    let client = connect(validators(devnet)[1].1).await?;
    let mut times = Vec::new();
    for _ in 0..IDLE_SAMPLES {
        times.push(time_one_record(&client, chain).await?);
    }

    Ok([0, 1].map(|stage| 1e3 * median(times.iter().map(|time| time[stage]).collect())))
}

/// Runs the `ledger` benchmark.
pub(crate) async fn run(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let chain = chain_of(devnet)?;
    let [ordered, last] = idle_latency_ms(devnet, &chain).await?;
    report.at_most(
        "time until a transaction is ordered, idle chain (p50)",
        ordered,
        150.0,
        "ms",
    );
    report.plain(
        "time until a transaction is final, idle chain (p50)",
        &format!("{last:.0} ms"),
        "",
    );
    report.at_most(
        "same, as a multiple of the time until it is ordered",
        last / ordered,
        20.0,
        "×",
    );

    let checks = checks_per_second()?;
    let count = validators(devnet).len();
    let transactions = env_or("WMALL_TRANSACTIONS", 60_000) as usize;
    let LoadResults {
        rate,
        cores_used: busy,
        ordering_ms: ordered,
    } = load(
        devnet,
        &chain,
        Load {
            accounts: ACCOUNTS,
            count: transactions,
            bytes: RECORD_BYTES,
        },
    )
    .await?;

    let cores = std::thread::available_parallelism()?.get() as f64;
    // Upper bound on throughput: all validators share this machine, and each verifies every signature.
    let most = checks * cores / count as f64;
    let figure = format!("{rate:.0}/s");
    let what = format!("signed records of 512 B, {count} validators");
    report.share(&what, figure, format!("{most:.0}/s"), rate / most, 0.5);

    let split: Vec<String> = CPU_CATEGORIES
        .iter()
        .zip(busy)
        .map(|(part, busy)| format!("{part} {busy:.2}"))
        .collect();
    let beside = format!("signatures alone would use {:.2}", rate / most * cores);
    report.plain(
        &format!("same, cores used out of {cores}"),
        &split.join("; "),
        &beside,
    );
    report.plain(
        "same, time until ordered (p50)",
        &format!("{ordered:.0} ms"),
        "",
    );
    report.at_most(
        "peak memory of a validator, same run",
        highest_memory(devnet)?,
        512.0,
        "MiB",
    );

    single_calls(devnet, &chain, transactions / 2, report).await?;

    let packed = Load {
        accounts: (count * CALLS_PER_VALIDATOR).max(100),
        count: transactions / 20,
        bytes: PACKED_BYTES,
    };
    let LoadResults {
        rate,
        ordering_ms: ordered,
        ..
    } = load(devnet, &chain, packed).await?;
    let records = rate * (PACKED_BYTES / RECORD_BYTES) as f64;
    let beside = format!("ordered in {ordered:.0} ms (p50)");
    report.plain(
        "records of 512 B, 126 per transaction",
        &format!("{records:.0}/s"),
        &beside,
    );

    measure_under_attack(devnet, report, transactions / 3).await
}
