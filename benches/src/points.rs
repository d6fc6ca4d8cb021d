//! Compares awards and conversions with plain transfers, and a large import with a small one.
//!
//! `WMALL_TRANSACTIONS=n` sets the number of transactions per run, and `WMALL_ROWS=n` the size of the small import.

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::members::Right;
use wmall_chain_runtime::points::{Change, Customer, Entry};
use wmall_chain_runtime::{assets, exchange, members, points};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::Devnet;
use wmall_ledger::{AccountId, AssetId, Body};

use crate::ledger::{encode_signed_transaction, run_workload_from_keys};
use crate::report::Report;
use crate::{RUNS_PER_MEASUREMENT, bytes_to_mib, env_or, median, memory};

/// Number of senders. Each of the four merchants has a quarter of them as its tills.
const SENDER_COUNT: usize = 1000;
/// Approximate size of a transaction in bytes.
const TRANSACTION_BYTES: usize = 256;
/// Units of TEA in each conversion. Four TEA convert to one NOODLE.
const UNITS_PER_CONVERSION: u64 = 4;

/// A chain with four merchants.
pub(crate) struct PointsBenchmark<'a> {
    devnet: &'a Devnet,
    pub(crate) client: ChainClient,
    pub(crate) merchants: Vec<KeyFile>,
    /// The number of transactions per run.
    pub(crate) count: usize,
}

fn award_entry(reference: String, to: AccountId, units: u64) -> Entry {
    Entry {
        reference,
        change: Change::Award {
            customer: Customer::Account(to),
            units,
        },
    }
}

/// Sends transactions of one key, up to 50 at a time, and checks that they succeed.
pub(crate) async fn send_all(client: &ChainClient, key: &KeyFile, bodies: &[Body]) -> Result<()> {
    for some in bodies.chunks(50) {
        let first = client.sign(key, some[0].clone()).await?.unsigned;
        let send = async |(nonce, body): (u64, &Body)| {
            client
                .send(&key.sign(wmall_ledger::Unsigned {
                    nonce,
                    body: body.clone(),
                    ..first.clone()
                }))
                .await
        };

        let done = futures_util::future::try_join_all((first.nonce..).zip(some).map(send)).await?;
        ensure!(
            done.iter().all(|proven| proven.receipt.code == 0),
            "a transaction of the setup failed"
        );
    }
    Ok(())
}

impl<'a> PointsBenchmark<'a> {
    pub(crate) fn connect(devnet: &'a Devnet) -> Result<Self> {
        let config = ClientConfig::load(&devnet.layout().client())?
            .chain
            .context("the client configuration has no chain")?;
        let merchants =
            (1..=4).map(|n| KeyFile::load(&devnet.layout().key(&format!("merchant-{n}"))));

        Ok(Self {
            devnet,
            client: ChainClient::new(&config, Duration::from_secs(60))?,
            merchants: merchants.collect::<Result<_, _>>()?,
            count: env_or("WMALL_TRANSACTIONS", 32_000) as usize,
        })
    }

    pub(crate) async fn points_supply(&self, merchant: usize) -> Result<u64> {
        let asset = self
            .client
            .points(&self.merchants[merchant].account())
            .await?
            .asset;
        Ok(self.client.asset(asset).await?.asset.supply)
    }

    /// Returns new keys that each have enough of a merchant's points for their transactions.
    pub(crate) async fn create_funded_customers(&self, merchant: usize) -> Result<Vec<KeyFile>> {
        let keys = (0..SENDER_COUNT)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;

        let shop = &self.merchants[merchant];
        for some in keys.chunks(points::MAX_ENTRIES) {
            let units = UNITS_PER_CONVERSION * (self.count / SENDER_COUNT + 2) as u64;
            let entries = Vec::from_iter(
                some.iter()
                    .map(|key| award_entry(key.account().to_string(), key.account(), units)),
            );
            self.client
                .record_entries(shop, shop.account(), &entries)
                .await?;
        }
        Ok(keys)
    }

    pub(crate) async fn measure_transaction_rate(
        &self,
        keys: &[KeyFile],
        body: impl Fn(&KeyFile, u64) -> Body,
    ) -> Result<f64> {
        let chain = self.client.genesis().id();
        let rate = run_workload_from_keys(
            self.devnet,
            &chain,
            keys,
            self.count,
            TRANSACTION_BYTES,
            |key, nonce| encode_signed_transaction(&chain, key, nonce, body(key, nonce)),
        )
        .await?
        .rate;

        // Lets the last block become final, so that the caller can read its result.
        tokio::time::sleep(Duration::from_secs(2)).await;
        Ok(rate)
    }

    /// Returns the transfers, awards and conversions per second.
    async fn measure_rates_by_action(&self, tea: AssetId) -> Result<[f64; 3]> {
        let keys = self.create_funded_customers(0).await?;
        let payee = |key: &KeyFile, nonce: u64| {
            keys[(usize::from(key.public()[0]) * 4 + nonce as usize) % SENDER_COUNT].account()
        };
        let transfers = self
            .measure_transaction_rate(&keys, |key, nonce| {
                assets::Act::Transfer {
                    asset: tea,
                    outputs: vec![(payee(key, nonce), 1)],
                }
                .body()
            })
            .await?;

        let tills = (0..SENDER_COUNT)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;
        let staff = || {
            self.merchants
                .iter()
                .zip(tills.chunks(SENDER_COUNT / self.merchants.len()))
        };
        let employer: std::collections::BTreeMap<_, _> = staff()
            .flat_map(|(shop, own)| own.iter().map(|till| (till.public(), shop.account())))
            .collect();

        let hire = |till: &KeyFile| {
            members::Act::Delegate {
                account: till.account(),
                right: Right::Till,
                daily_limit: u64::MAX,
            }
            .body()
        };
        for (shop, own) in staff() {
            send_all(&self.client, shop, &Vec::from_iter(own.iter().map(hire))).await?;
        }

        let before = self.points_supply(3).await?;
        let awards = self.measure_transaction_rate(&tills, |till, nonce| {
            let entry = award_entry(
                format!("{:.12}-{nonce}", till.account().to_string()),
                payee(till, nonce),
                1,
            );
            points::Act::Record {
                merchant: employer[&till.public()],
                entries: vec![entry],
            }
            .body()
        });
        let awards = awards.await?;
        ensure!(
            self.points_supply(3).await? - before > self.count as u64 / 5,
            "the awards failed"
        );

        for (shop, own) in staff() {
            send_all(
                &self.client,
                shop,
                &Vec::from_iter(own.iter().map(|till| {
                    members::Act::Dismiss {
                        account: till.account(),
                    }
                    .body()
                })),
            )
            .await?;
        }

        let keys = self.create_funded_customers(0).await?;
        let before = self.points_supply(1).await?;
        let from = self.merchants[0].account();
        let to = self.merchants[1].account();
        let convert = exchange::Act::Convert {
            from,
            to,
            units: UNITS_PER_CONVERSION,
            limit: 1,
            reference: String::new(),
        }
        .body();

        let conversions = self
            .measure_transaction_rate(&keys, |_, _| convert.clone())
            .await?;
        ensure!(
            self.points_supply(1).await? - before > self.count as u64 * 9 / 10,
            "the conversions failed"
        );
        Ok([transfers, awards, conversions])
    }
}

/// Imports a generated export, and returns the seconds and the importer's peak memory.
fn measure_import(
    devnet: &Devnet,
    (directory, binary): (&Path, &Path),
    rows: u64,
) -> Result<(f64, u64)> {
    let file = directory.join("sales.csv");
    let layout = devnet.layout();
    let mut out = std::io::BufWriter::new(std::fs::File::create(&file)?);
    writeln!(out, "reference,member,amount")?;
    (0..rows).try_for_each(|row| {
        writeln!(
            out,
            "{rows}-{row},{},{}.50",
            // Loyalty member numbers start at 1, because the importer treats number 0 as a guest.
            1 + row * 7919 % (rows / 5),
            1 + row % 90
        )
    })?;
    out.flush()?;

    let [config, file, key] = [
        layout.client(),
        file,
        layout.root().join("accounts/merchant-3.key"),
    ]
    .map(|path| path.display().to_string());
    let started = Instant::now();
    let (peak, said) = memory::run_with_peak_memory(
        binary,
        &[
            "--config", &config, "points", "import", &file, "--per", "1", "--key", &key,
        ],
    )?;

    ensure!(
        said.contains(&format!("recorded now: {rows};")),
        "the import is incomplete: {said}"
    );
    Ok((started.elapsed().as_secs_f64(), peak))
}

/// Runs the part of the `points` benchmark that needs a chain with four merchants.
pub(crate) async fn run(devnet: &Devnet, paths: (&Path, &Path), report: &mut Report) -> Result<()> {
    let shops = PointsBenchmark::connect(devnet)?;

    let tea = shops.client.asset_by_symbol("TEA").await?.id;
    let mut runs = Vec::new();
    for _ in 0..RUNS_PER_MEASUREMENT {
        runs.push(shops.measure_rates_by_action(tea).await?);
    }

    let rate = |kind: usize| median(runs.iter().map(|run| run[kind]).collect());
    for (kind, what) in [
        (1, "signed awards by staff keys, 4 validators"),
        (2, "signed conversions"),
    ] {
        let ratio = median(runs.iter().map(|run| run[kind] / run[0]).collect());
        report.add_comparison_row(
            what,
            format!("{:.0}/s", rate(kind)),
            format!("transfers: {:.0}/s", rate(0)),
            ratio,
            0.5,
        );
    }

    let rows = env_or("WMALL_ROWS", 20_000);
    let small = measure_import(devnet, paths, rows)?;
    let large = measure_import(devnet, paths, 10 * rows)?;
    for (rows, (seconds, peak)) in [(rows, small), (10 * rows, large)] {
        report.add_row_without_target(
            &format!("importing {rows} rows"),
            &format!("{seconds:.1} s"),
            &format!("peak memory {:.0} MiB", bytes_to_mib(peak)),
        );
    }
    report.add_row_with_maximum("time for ten times the rows", large.0 / small.0, 12.0, "×");
    Ok(())
}
