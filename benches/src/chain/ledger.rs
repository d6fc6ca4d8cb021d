//! Benchmarks the chain under load. Validators run as local processes, and every transaction is signed,
//! verified, executed and written to disk. The baseline is this machine's signature verification rate.
//!
//! `WMALL_TRANSACTIONS=n` and `WMALL_VALIDATORS=n` set the number of transactions and validators.

mod load_generator;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ed25519_zebra::{Signature, SigningKey, VerificationKeyBytes, batch};
use jsonrpsee_ws_client::{WsClient, WsClientBuilder};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use wmall_chain_api::{Bytes, ChainApiClient, GenesisFiles, Hex, KeyFile, Stage};
use wmall_chain_runtime::records::Record;
use wmall_devnet::{Devnet, NodeKind, UpOptions};
use wmall_ledger::{Body, Genesis, Unsigned, encode};
use wmall_proto::NodeName;
use wmall_rbft::ChainId;

use self::load_generator::measure_single_transaction_calls;
pub(crate) use self::load_generator::{
    LoadResults, TransactionWorkload, run_record_workload, run_workload_from_keys,
    single_transaction_rate,
};
use crate::memory;
use crate::report::{Report, median};
use crate::setup::Setup;
use crate::size::{env_or, sized};

pub(crate) const RECORD_BYTES: usize = 512;
/// Payload size, in bytes, of a transaction that packs many records together.
pub(crate) const PACKED_RECORDS_PAYLOAD_BYTES: usize = 63 << 10;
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

/// Returns how many signatures one core verifies per second, using batch verification.
fn signature_checks_per_second() -> Result<f64> {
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

/// Returns the number of accounts that send transactions.
pub(crate) fn sender_count() -> usize {
    sized(10_000, 1000)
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
pub(crate) fn chain_id_of(devnet: &Devnet) -> Result<ChainId> {
    Ok(genesis_of(devnet)?.id())
}

/// Returns the highest peak memory among the running validators, in MiB.
pub(crate) fn highest_memory(devnet: &Devnet) -> Result<f64> {
    let all = validator_pids_and_addresses(devnet)
        .into_iter()
        .map(|(pid, _)| memory::peak_resident_bytes(pid));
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
    let last: NodeName =
        format!("validator-{}", validator_pids_and_addresses(devnet).len()).parse()?;
    let key = KeyFile::load(&devnet.layout().node(&last).join("validator.key"))?;
    devnet.kill(&last.to_string())?;

    let genesis = genesis_of(devnet)?;
    let workload = TransactionWorkload {
        accounts: sender_count() / 10,
        count,
        bytes: RECORD_BYTES,
    };

    // Warm up, since the remaining validators may need a view change first.
    run_record_workload(
        devnet,
        &genesis.id(),
        TransactionWorkload {
            count: count / 20,
            ..workload
        },
    )
    .await?;
    let without = run_record_workload(devnet, &genesis.id(), workload)
        .await?
        .rate;

    let left = validator_pids_and_addresses(devnet).len();
    let victims = genesis
        .validators
        .iter()
        .filter(|v| v.key != key.public())
        .map(|v| v.address.parse());
    let victims = victims.collect::<Result<Vec<_>, _>>()?;
    let attack_genesis = genesis.clone();
    let attack_key = key.clone();
    let attack = tokio::spawn(async move {
        wmall_chain::run_byzantine_validator(&attack_genesis, &attack_key, &victims).await
    });
    let with = run_record_workload(devnet, &genesis.id(), workload)
        .await?
        .rate;
    ensure!(!attack.is_finished(), "the attack stopped early");
    attack.abort();

    let what = format!("signed records while one validator attacks the other {left}");
    report.add_comparison_row(
        &what,
        format!("{with:.0}/s"),
        format!("without the attack: {without:.0}/s"),
        with / without,
        0.7,
    );
    report.add_row_with_maximum(
        "peak memory of a validator, same run",
        highest_memory(devnet)?,
        512.0,
        "MiB",
    );
    Ok(())
}

/// Returns the process id and the RPC address of each running validator.
pub(crate) fn validator_pids_and_addresses(devnet: &Devnet) -> Vec<(u32, std::net::SocketAddr)> {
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

pub(crate) fn encode_signed_transaction(
    chain: &ChainId,
    key: &KeyFile,
    nonce: u64,
    body: Body,
) -> Vec<u8> {
    let until = wmall_runtime::clock::now_ms() + 3_600_000;
    encode(&key.sign(Unsigned::new(chain, key.account(), nonce, until, body)))
}

fn signed_record_transaction(chain: &ChainId, key: &KeyFile, nonce: u64, bytes: usize) -> Vec<u8> {
    encode_signed_transaction(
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

/// Submits one record, and returns the seconds until it is ordered and until it is final.
pub(crate) async fn time_one_record(client: &WsClient, chain: &ChainId) -> Result<[f64; 2]> {
    let transaction = signed_record_transaction(chain, &KeyFile::generate()?, 0, RECORD_BYTES);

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
    let client = connect(validator_pids_and_addresses(devnet)[1].1).await?;
    let mut times = Vec::new();
    for _ in 0..IDLE_SAMPLES {
        times.push(time_one_record(&client, chain).await?);
    }

    Ok([0, 1].map(|stage| 1e3 * median(times.iter().map(|time| time[stage]).collect())))
}

/// Adds validators like those that `wmall chain init` creates, without an archive.
pub(crate) fn with_validators(options: &mut UpOptions) {
    options.validators = env_or("WMALL_VALIDATORS", 4) as u32;
    options.settings.segment_blocks = 0;
    options.settings.index_blocks = 0;
}

pub(crate) fn run(setup: &Setup, report: &mut Report) -> Result<()> {
    setup.on_devnet(with_validators, async |devnet| {
        measure(devnet, report).await
    })
}

async fn measure(devnet: &mut Devnet, report: &mut Report) -> Result<()> {
    let chain = chain_id_of(devnet)?;
    let [ordered, last] = idle_latency_ms(devnet, &chain).await?;
    report.add_row_with_maximum(
        "time until a transaction is ordered, idle chain (p50)",
        ordered,
        150.0,
        "ms",
    );
    report.add_row_without_target(
        "time until a transaction is final, idle chain (p50)",
        &format!("{last:.0} ms"),
        "",
    );
    report.add_row_with_maximum(
        "same, as a multiple of the time until it is ordered",
        last / ordered,
        20.0,
        "×",
    );

    let checks = signature_checks_per_second()?;
    let count = validator_pids_and_addresses(devnet).len();
    let transactions = env_or("WMALL_TRANSACTIONS", sized(60_000, 6000)) as usize;
    let LoadResults {
        rate,
        cores_used: busy,
        ordering_ms: ordered,
    } = run_record_workload(
        devnet,
        &chain,
        TransactionWorkload {
            accounts: sender_count(),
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
    report.add_comparison_row(&what, figure, format!("{most:.0}/s"), rate / most, 0.5);

    let split: Vec<String> = CPU_CATEGORIES
        .iter()
        .zip(busy)
        .map(|(part, busy)| format!("{part} {busy:.2}"))
        .collect();
    let beside = format!("signatures alone would use {:.2}", rate / most * cores);
    report.add_row_without_target(
        &format!("same, cores used out of {cores}"),
        &split.join("; "),
        &beside,
    );
    report.add_row_without_target(
        "same, time until ordered (p50)",
        &format!("{ordered:.0} ms"),
        "",
    );
    report.add_row_with_maximum(
        "peak memory of a validator, same run",
        highest_memory(devnet)?,
        512.0,
        "MiB",
    );

    measure_single_transaction_calls(devnet, &chain, transactions / 2, report).await?;

    let packed = TransactionWorkload {
        accounts: (count * CALLS_PER_VALIDATOR).max(100),
        count: transactions / 20,
        bytes: PACKED_RECORDS_PAYLOAD_BYTES,
    };
    let LoadResults {
        rate,
        ordering_ms: ordered,
        ..
    } = run_record_workload(devnet, &chain, packed).await?;
    let records = rate * (PACKED_RECORDS_PAYLOAD_BYTES / RECORD_BYTES) as f64;
    let beside = format!("ordered in {ordered:.0} ms (p50)");
    report.add_row_without_target(
        "records of 512 B, 126 per transaction",
        &format!("{records:.0}/s"),
        &beside,
    );

    measure_under_attack(devnet, report, transactions / 3).await
}
