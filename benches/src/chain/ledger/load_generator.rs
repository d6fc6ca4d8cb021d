//! Submits records to the validators, and measures their throughput and latency.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use jsonrpsee_ws_client::WsClient;
use tokio::task::JoinSet;
use wmall_chain_api::{Bytes, ChainApiClient, KeyFile, Stage};
use wmall_devnet::Devnet;
use wmall_rbft::ChainId;

use super::{
    CALLS_PER_VALIDATOR, CPU_CATEGORIES, LOAD_TIMEOUT, RECORD_BYTES, connect, sender_count,
    signed_record_transaction, validator_pids_and_addresses,
};
use crate::processor::cpu_seconds_of;
use crate::report::{Report, median};
use crate::size::runs;

/// Maximum transactions per RPC call.
const MAX_TRANSACTIONS_PER_CALL: usize = 100;

/// A workload of transactions to submit.
#[derive(Clone, Copy)]
pub(crate) struct TransactionWorkload {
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
    pub(super) cores_used: [f64; CPU_CATEGORIES.len()],
    /// Median time until a transaction is ordered under this load, in milliseconds.
    pub(super) ordering_ms: f64,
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

/// Submits all calls in order. Transactions rejected because the mempool is full are retried after a short
/// delay.
async fn submit_with_retries(client: &WsClient, calls: Vec<Vec<Bytes>>) -> Result<()> {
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
struct LatencyProbeState {
    ordered: AtomicUsize,
    stop: AtomicBool,
}

/// Submits probe transactions one at a time until stopped. Returns the milliseconds that each took to be
/// ordered.
async fn probe_latency(
    address: std::net::SocketAddr,
    chain: ChainId,
    probes: Arc<LatencyProbeState>,
) -> Result<Vec<f64>> {
    let client = connect(address).await?;
    let key = KeyFile::generate()?;
    let mut all = Vec::new();
    while !probes.stop.load(Ordering::Relaxed) {
        let transaction = Bytes(signed_record_transaction(
            &chain,
            &key,
            all.len() as u64,
            RECORD_BYTES,
        ));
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
pub(crate) async fn run_record_workload(
    devnet: &Devnet,
    chain: &ChainId,
    TransactionWorkload {
        accounts,
        count,
        bytes,
    }: TransactionWorkload,
) -> Result<LoadResults> {
    let keys = (0..accounts)
        .map(|_| KeyFile::generate())
        .collect::<Result<Vec<_>, _>>()?;
    run_workload_from_keys(devnet, chain, &keys, count, bytes, |key, nonce| {
        signed_record_transaction(chain, key, nonce, bytes)
    })
    .await
}

/// Submits `count` transactions of about `bytes` bytes from unused `keys`. `make` signs a
/// transaction for a key and a nonce.
pub(crate) async fn run_workload_from_keys(
    devnet: &Devnet,
    chain: &ChainId,
    keys: &[KeyFile],
    count: usize,
    bytes: usize,
    make: impl Fn(&KeyFile, u64) -> Vec<u8>,
) -> Result<LoadResults> {
    let callers = SubmissionSettings {
        per_validator: CALLS_PER_VALIDATOR,
        transactions_per_call: MAX_TRANSACTIONS_PER_CALL.min((4 << 20) / bytes),
    };
    load_with_callers(devnet, chain, keys, count, callers, make).await
}

/// How a workload is submitted: the number of connections to each validator, and of transactions in
/// each RPC call. Each connection makes one call at a time.
#[derive(Clone, Copy)]
struct SubmissionSettings {
    per_validator: usize,
    transactions_per_call: usize,
}

/// Returns the rate of records from many tills, each of which submits one transaction per call.
pub(crate) async fn single_transaction_rate(
    devnet: &Devnet,
    chain: &ChainId,
    count: usize,
) -> Result<f64> {
    let tills = SubmissionSettings {
        per_validator: 32,
        transactions_per_call: 1,
    };
    let keys = (0..sender_count())
        .map(|_| KeyFile::generate())
        .collect::<Result<Vec<_>, _>>()?;

    let make = |key: &KeyFile, nonce| signed_record_transaction(chain, key, nonce, RECORD_BYTES);
    Ok(load_with_callers(devnet, chain, &keys, count, tills, make)
        .await?
        .rate)
}

/// Alternates between runs of one transaction per call, and of 100.
pub(super) async fn measure_single_transaction_calls(
    devnet: &Devnet,
    chain: &ChainId,
    count: usize,
    report: &mut Report,
) -> Result<()> {
    let full = TransactionWorkload {
        accounts: sender_count(),
        count,
        bytes: RECORD_BYTES,
    };

    let mut rates = [Vec::new(), Vec::new()];
    for _ in 0..runs() {
        rates[0].push(single_transaction_rate(devnet, chain, count).await?);
        rates[1].push(run_record_workload(devnet, chain, full).await?.rate);
    }

    let [single, batched] = rates.map(median);
    report.add_comparison_row(
        "one record per call",
        format!("{single:.0}/s"),
        format!("100 per call: {batched:.0}/s"),
        single / batched,
        0.75,
    );
    Ok(())
}

async fn load_with_callers(
    devnet: &Devnet,
    chain: &ChainId,
    keys: &[KeyFile],
    count: usize,
    callers: SubmissionSettings,
    make: impl Fn(&KeyFile, u64) -> Vec<u8>,
) -> Result<LoadResults> {
    let all = validator_pids_and_addresses(devnet);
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
    let probes = Arc::new(LatencyProbeState::default());
    let probe_task = tokio::spawn(probe_latency(all[0].1, *chain, probes.clone()));
    for ((_, address), calls) in all.iter().cycle().zip(calls) {
        let address = *address;
        writers.spawn(async move { submit_with_retries(&connect(address).await?, calls).await });
    }

    let mut executed = 0;
    let mut next = first;
    while executed < sent + probes.ordered.load(Ordering::Relaxed) {
        ensure!(
            started.elapsed() < LOAD_TIMEOUT,
            "only {executed} of {sent} transactions were executed after ten minutes"
        );
        writers.try_join_next().transpose()?.transpose()?;

        let blocks = reader
            .blocks(next, MAX_TRANSACTIONS_PER_CALL as u32)
            .await?;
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
