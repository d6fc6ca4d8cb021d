//! Measures the performance cost of sealed (encrypted) buckets, of an encrypted chain archive, and
//! of zero-knowledge proofs.

use std::hint::black_box;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use wmall_chain_api::GenesisFiles;
use wmall_chain_runtime::{Modules, Sections, add_proof, assets, shielded};
use wmall_client::{Client, ClientConfig, PutOptions, ReaderKey, Source};
use wmall_devnet::{Devnet, UpOptions};
use wmall_ledger::{
    AccountId, AssetId, Block, Body, Context, Runtime, Signed, Transaction, Unsigned, execute,
};
use wmall_proofs::amount::{self, Opening, RangeClaim};
use wmall_proto::BucketName;
use wmall_proto::pool::BucketRules;
use wmall_rbft::{Digest, Epoch, Sequence, Time};

use crate::large::GeneratedReader;
use crate::ledger::{TransactionWorkload, run_record_workload};
use crate::report::Report;
use crate::{bytes_to_mib, median, small};

const LARGE_FILE_BYTES: u64 = 512 << 20;
const FILES: usize = 2000;
const COMPARISON_ROUNDS: usize = 5;
const PREFIXES: [&str; COMPARISON_ROUNDS] = ["a", "b", "c", "d", "e"];
/// Hidden transfers in a full block.
const PROOFS_PER_BLOCK: usize = 256;

fn time_in_seconds<T>(work: impl FnOnce() -> T) -> f64 {
    let started = Instant::now();
    black_box(work());
    started.elapsed().as_secs_f64()
}

/// Reports the median ratio of pairs of rates. The first rate of each pair is the baseline.
fn report_median_ratio(
    report: &mut Report,
    what: &str,
    unit: &str,
    reference: &str,
    pairs: &[[f64; 2]],
    wanted: f64,
) {
    let [without, with] = [0, 1].map(|side| {
        format!(
            "{:.0}{unit}",
            median(pairs.iter().map(|pair| pair[side]).collect())
        )
    });
    let ratio = median(pairs.iter().map(|[without, with]| with / without).collect());
    report.add_comparison_row(what, with, format!("{reference}: {without}"), ratio, wanted);
}

/// Returns the rates of a large put and get, and of small puts and gets.
async fn measure_put_and_get_rates(
    store: &Client,
    bucket: &BucketName,
    round: u64,
) -> Result<[f64; 4]> {
    let name = format!("large-{round}").parse::<wmall_proto::ObjectName>()?;
    let prefix = PREFIXES[round as usize];
    let options = PutOptions {
        object: Some((bucket.clone(), name.clone())),
        ..PutOptions::default()
    };
    let clients = vec![(store.clone(), Arc::new(bucket.clone())); small::CLIENT_COUNT];

    let mut started = Instant::now();
    let mut per_second = |count: f64| {
        count
            / std::mem::replace(&mut started, Instant::now())
                .elapsed()
                .as_secs_f64()
    };

    store
        .put(&mut GeneratedReader::new(round, LARGE_FILE_BYTES), &options)
        .await?;
    let put = per_second(bytes_to_mib(LARGE_FILE_BYTES));

    store
        .get(&Source::Object(bucket.clone(), name), None)
        .await?
        .copy_to(&mut tokio::io::sink(), None)
        .await?;
    let get = per_second(bytes_to_mib(LARGE_FILE_BYTES));

    small::time_calls(&clients, prefix, FILES, FILES, small::put).await?;
    let puts = per_second(FILES as f64);
    small::time_calls(&clients, prefix, 3 * FILES, FILES, small::get).await?;
    Ok([put, get, puts, per_second(3.0 * FILES as f64)])
}

async fn compare_plain_and_sealed_buckets(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let store = devnet.connect().await?;
    let buckets = [BucketName::new("plain")?, BucketName::new("sealed")?];
    for bucket in &buckets {
        store
            .create_bucket(bucket.clone(), None, BucketRules::default())
            .await?;
    }

    let (owner, _) =
        ReaderKey::load_or_create(&ClientConfig::load(&devnet.layout().client())?.identity_dir)?;
    store.seal_bucket(&buckets[1], &owner).await?;

    let mut rounds = [[[0.0; 4]; 2]; COMPARISON_ROUNDS];
    for (round, pair) in rounds.iter_mut().enumerate() {
        for side in [round % 2, 1 - round % 2] {
            pair[side] = measure_put_and_get_rates(&store, &buckets[side], round as u64).await?;
        }
    }

    let kinds = [
        ("sealed put of 512 MiB", " MiB/s"),
        ("sealed get of 512 MiB", " MiB/s"),
        ("sealed put of 16 KiB, 32 clients", "/s"),
        ("sealed get of 16 KiB, 32 clients", "/s"),
    ];
    for (kind, (what, unit)) in kinds.into_iter().enumerate() {
        report_median_ratio(
            report,
            what,
            unit,
            "plain",
            &rounds.map(|pair| pair.map(|rates| rates[kind])),
            0.8,
        );
    }
    Ok(())
}

/// Returns the rate at which the main chain or a channel, alone on the machine, orders and archives records.
async fn archiving_rate(directory: &Path, binary: &Path, is_channel: bool) -> Result<f64> {
    let mut options = UpOptions {
        ip: crate::machine::benchmark_ip_address(),
        validators: 4,
        detach: false,
        ..UpOptions::default()
    };
    options.settings.index_blocks = 0;
    options.settings.channels = 1;
    let mut devnet = Devnet::up(directory, binary, &options).await?;

    let (idle, genesis) = if is_channel {
        ("", "channels/channel-1-genesis")
    } else {
        ("channel-1-", "genesis")
    };
    (1..=4).try_for_each(|number| devnet.stop(&format!("{idle}validator-{number}")))?;
    let chain = GenesisFiles::new(&directory.join(genesis)).load()?.id();

    let started = Instant::now();
    let work = TransactionWorkload {
        accounts: crate::ledger::ACCOUNTS,
        count: 60_000,
        bytes: crate::ledger::RECORD_BYTES,
    };
    let done = async {
        run_record_workload(&devnet, &chain, work)
            .await
            .and(crate::recovery::wait_until_archived(&devnet).await)
    }
    .await;
    let rate = work.count as f64 / started.elapsed().as_secs_f64();

    devnet.down()?;
    done.map(|_| rate)
}

fn benchmark_range_proofs(report: &mut Report) -> Result<()> {
    let chain = crate::scale::minimal_genesis()?.id();
    let owner = AccountId([1; 32]);
    let mut claims = Vec::new();
    let mut all = Vec::new();
    for nonce in 0..PROOFS_PER_BLOCK as u64 {
        let openings = [nonce, 7].map(|units| Opening {
            units,
            seed: wmall_runtime::random::bytes(),
        });
        let commitments = Vec::from(openings.map(|opening| opening.commitment()));
        let output = |commitment: &_| shielded::Output {
            owner,
            commitment: *commitment,
            for_owner: vec![0; shielded::SEALED_BYTES],
            for_auditor: Vec::new(),
        };
        let outputs = commitments.iter().map(output).collect();
        let asset = AssetId(0);
        let offset = [0; 32];
        let action = shielded::Move {
            asset,
            spend: vec![nonce],
            shield: 0,
            outputs,
            unshield: 0,
            offset,
            auditor: None,
            reference: String::new(),
            proof: Vec::new(),
        };

        let mut unsigned =
            Unsigned::new(&chain, owner, nonce, 0, shielded::Act::Move(action).body());
        add_proof(&mut unsigned, |binding| {
            let proof = amount::prove(binding, &openings, wmall_runtime::random::bytes())?;
            claims.push(RangeClaim {
                binding: *binding,
                commitments,
                proof: proof.clone(),
            });
            Ok(proof)
        })?;
        all.push(unsigned);
    }

    let library = amount::baseline_batch_verifier(&claims);
    let all = Vec::from_iter(&all);
    ensure!(
        library() && Modules.verify_proofs(&all) == [true; PROOFS_PER_BLOCK],
        "a proof is invalid"
    );

    let pairs = [(); 3 * COMPARISON_ROUNDS].map(|()| {
        [
            time_in_seconds(&library),
            time_in_seconds(|| Modules.verify_proofs(&all)),
        ]
        .map(|took| PROOFS_PER_BLOCK as f64 / took)
    });
    report_median_ratio(
        report,
        "range proofs of two amounts, verified on one core",
        "/s",
        "the library's batch",
        &pairs,
        0.8,
    );
    Ok(())
}

/// A runtime that runs the modules, but does not search transactions for zero-knowledge proofs.
struct RuntimeWithoutProofs;

impl Runtime for RuntimeWithoutProofs {
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16> {
        Modules.run(transaction, context)
    }

    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16> {
        Modules.run_due(act, context)
    }

    fn is_duty(&self, unsigned: &Unsigned) -> bool {
        Modules.is_duty(unsigned)
    }
}

fn benchmark_plain_transfers(report: &mut Report) -> Result<()> {
    const TRANSFER_COUNT: u64 = 10_000;
    let mut genesis = crate::scale::minimal_genesis()?;
    let key = [9; 32];
    let sender = AccountId::of(&key);
    genesis.assets = vec![wmall_ledger::FirstAsset {
        name: "points".into(),
        decimals: 0,
        issuer: sender,
        balances: vec![(sender, TRANSFER_COUNT)],
    }];
    let first = wmall_chain_runtime::launch(
        &genesis,
        &Sections::new(),
        &std::collections::BTreeMap::new(),
    )?;
    let state = std::collections::BTreeMap::from_iter(
        first
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?))),
    );

    let body = assets::Act::Transfer {
        asset: AssetId(0),
        outputs: vec![(AccountId([2; 32]), 1)],
    }
    .body();
    let chain = genesis.id();
    let transfer = |nonce| Transaction {
        unsigned: Unsigned::new(&chain, sender, nonce, 1, body.clone()),
        signatures: vec![Signed {
            key,
            signature: [0; 64],
        }],
    };
    let none = Digest([0; 32]);
    let transactions = (0..TRANSFER_COUNT).map(transfer).collect();
    let block = Block {
        sequence: Sequence(1),
        epoch: Epoch(0),
        time: Time(1),
        parent: none,
        proposal: none,
        transactions,
    };

    ensure!(
        u64::from(execute(&Modules, &state, &block)?.header.count) == TRANSFER_COUNT,
        "a transfer was skipped"
    );

    let rate = |runtime: &dyn Runtime| {
        TRANSFER_COUNT as f64 / time_in_seconds(|| execute(runtime, &state, &block))
    };
    let pairs = [(); 5 * COMPARISON_ROUNDS].map(|()| [rate(&RuntimeWithoutProofs), rate(&Modules)]);
    report_median_ratio(
        report,
        "plain transfers executed, one core",
        "/s",
        "without the search for proofs",
        &pairs,
        0.95,
    );
    Ok(())
}

pub(crate) async fn run(
    devnet: &mut Devnet,
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    benchmark_range_proofs(report)?;
    benchmark_plain_transfers(report)?;
    compare_plain_and_sealed_buckets(devnet, report).await?;

    devnet.stop_all();
    let mut pairs = Vec::new();
    for _ in 0..3 {
        let directory = directory.join("archived");
        pairs.push([
            archiving_rate(&directory, binary, false).await?,
            archiving_rate(&directory, binary, true).await?,
        ]);
    }

    report_median_ratio(
        report,
        "signed records of 512 B in a sealed archive",
        "/s",
        "plain",
        &pairs,
        0.8,
    );
    Ok(())
}
