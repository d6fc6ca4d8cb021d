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

use crate::ledger::{load_from, signed};
use crate::report::Report;
use crate::{RUNS, env_or, median, memory, mib};

/// Number of senders. Each of the four merchants has a quarter of them as its tills.
const KEYS: usize = 1000;
/// Approximate size of a transaction in bytes.
const TRANSACTION_BYTES: usize = 256;
/// Units of TEA in each conversion. Four TEA convert to one NOODLE.
const CONVERTED_UNITS: u64 = 4;

struct Shops<'a> {
    devnet: &'a Devnet,
    client: ChainClient,
    merchants: Vec<KeyFile>,
    count: usize,
}

fn award(reference: String, to: AccountId, units: u64) -> Entry {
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

impl Shops<'_> {
    async fn supply(&self, merchant: usize) -> Result<u64> {
        let asset = self
            .client
            .points(&self.merchants[merchant].account())
            .await?
            .asset;
        Ok(self.client.asset(asset).await?.asset.supply)
    }

    /// Returns new keys that each have enough TEA for their transactions.
    async fn customers(&self) -> Result<Vec<KeyFile>> {
        let keys = (0..KEYS)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;

        let shop = &self.merchants[0];
        for some in keys.chunks(points::MAX_ENTRIES) {
            let units = CONVERTED_UNITS * (self.count / KEYS + 2) as u64;
            let entries = Vec::from_iter(
                some.iter()
                    .map(|key| award(key.account().to_string(), key.account(), units)),
            );
            self.client
                .record_entries(shop, shop.account(), &entries)
                .await?;
        }
        Ok(keys)
    }

    async fn rate(&self, keys: &[KeyFile], body: impl Fn(&KeyFile, u64) -> Body) -> Result<f64> {
        let chain = self.client.genesis().id();
        let rate = load_from(
            self.devnet,
            &chain,
            keys,
            self.count,
            TRANSACTION_BYTES,
            |key, nonce| signed(&chain, key, nonce, body(key, nonce)),
        )
        .await?
        .rate;

        // Lets the last block become final, so that the caller can read its result.
        tokio::time::sleep(Duration::from_secs(2)).await;
        Ok(rate)
    }

    /// Returns the transfers, awards and conversions per second.
    async fn rates(&self, tea: AssetId) -> Result<[f64; 3]> {
        let keys = self.customers().await?;
        let payee = |key: &KeyFile, nonce: u64| {
            keys[(usize::from(key.public()[0]) * 4 + nonce as usize) % KEYS].account()
        };
        let transfers = self
            .rate(&keys, |key, nonce| {
                assets::Act::Transfer {
                    asset: tea,
                    outputs: vec![(payee(key, nonce), 1)],
                }
                .body()
            })
            .await?;

        let tills = (0..KEYS)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;
        let staff = || {
            self.merchants
                .iter()
                .zip(tills.chunks(KEYS / self.merchants.len()))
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

        let before = self.supply(3).await?;
        let awards = self.rate(&tills, |till, nonce| {
            let entry = award(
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
            self.supply(3).await? - before > self.count as u64 / 5,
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

        let keys = self.customers().await?;
        let before = self.supply(1).await?;
        let from = self.merchants[0].account();
        let to = self.merchants[1].account();
        let convert = exchange::Act::Convert {
            from,
            to,
            units: CONVERTED_UNITS,
            limit: 1,
            reference: String::new(),
        }
        .body();

        let conversions = self.rate(&keys, |_, _| convert.clone()).await?;
        ensure!(
            self.supply(1).await? - before > self.count as u64 * 9 / 10,
            "the conversions failed"
        );
        Ok([transfers, awards, conversions])
    }
}

/// Imports a generated export, and returns the seconds and the importer's peak memory.
fn import(devnet: &Devnet, (directory, binary): (&Path, &Path), rows: u64) -> Result<(f64, u64)> {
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
    let config = ClientConfig::load(&devnet.layout().client())?
        .chain
        .context("the client configuration has no chain")?;
    let merchants = (1..=4).map(|n| {
        KeyFile::load(
            &devnet
                .layout()
                .root()
                .join(format!("accounts/merchant-{n}.key")),
        )
    });
    let client = ChainClient::new(&config, Duration::from_secs(60))?;
    let count = env_or("WMALL_TRANSACTIONS", 32_000) as usize;
    let shops = Shops {
        devnet,
        client,
        merchants: merchants.collect::<Result<_, _>>()?,
        count,
    };

    let tea = shops.client.asset_by_symbol("TEA").await?.id;
    let mut runs = Vec::new();
    for _ in 0..RUNS {
        runs.push(shops.rates(tea).await?);
    }

    let rate = |kind: usize| median(runs.iter().map(|run| run[kind]).collect());
    for (kind, what) in [
        (1, "signed awards by staff keys, 4 validators"),
        (2, "signed conversions"),
    ] {
        let ratio = median(runs.iter().map(|run| run[kind] / run[0]).collect());
        report.share(
            what,
            format!("{:.0}/s", rate(kind)),
            format!("transfers: {:.0}/s", rate(0)),
            ratio,
            0.5,
        );
    }

    let rows = env_or("WMALL_ROWS", 20_000);
    let small = import(devnet, paths, rows)?;
    let large = import(devnet, paths, 10 * rows)?;
    for (rows, (seconds, peak)) in [(rows, small), (10 * rows, large)] {
        report.plain(
            &format!("importing {rows} rows"),
            &format!("{seconds:.1} s"),
            &format!("peak memory {:.0} MiB", mib(peak)),
        );
    }
    report.at_most("time for ten times the rows", large.0 / small.0, 12.0, "×");
    Ok(())
}
