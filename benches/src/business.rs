//! Benchmarks allowances and scheduled actions on four validators.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use wmall_chain_api::{Bytes, ChainApiClient, KeyFile, Stage};
use wmall_chain_runtime::{assets, council, mall, payments};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::{Devnet, UpOptions};
use wmall_ledger::{AccountId, AssetId, Body, NEWEST_PROTOCOL, Transaction};
use wmall_runtime::clock::now_ms;

use crate::ledger::{
    connect, encode_signed_transaction, submit_with_retries, validator_pids_and_addresses,
};
use crate::median;
use crate::report::Report;
use crate::search::{generate_product_listing, sample_shop_terms};

const ACCOUNT_COUNT: usize = 1600;
const CONNECTIONS: usize = 16;
/// Number of transactions that each account sends during one measurement of the transfer rate.
const TRANSACTIONS_PER_ACCOUNT: usize = 15;
const ORDER_COUNT: usize = 100_000;
/// Seconds after which an unaccepted order expires. Must be longer than it takes to place all
/// orders.
const ORDER_ACCEPT_TIMEOUT_SECONDS: u64 = 120;
pub(crate) const POINT_ASSET_ID: AssetId = AssetId(1);

/// A devnet with four validators, one merchant and `ACCOUNT_COUNT` funded accounts.
pub(crate) struct FundedDevnet {
    pub(crate) devnet: Devnet,
    pub(crate) chain: ChainClient,
    keys: Vec<KeyFile>,
    /// The next nonce, which is the same for all accounts in `keys`.
    nonce: u64,
}

impl FundedDevnet {
    pub(crate) async fn up(directory: &Path, binary: &Path, protocol: u16) -> Result<Self> {
        let mut options = UpOptions {
            ip: crate::machine::benchmark_ip_address(),
            validators: 4,
            metadata: 1,
            data: 3,
            detach: false,
            ..UpOptions::default()
        };
        options.settings.segment_blocks = 0;
        options.settings.merchants = 1;
        options.settings.protocol = protocol;

        let devnet = Devnet::up(directory, binary, &options).await?;
        let chain = Self::client(&devnet)?;
        let keys = (0..ACCOUNT_COUNT)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;
        let net = Self {
            devnet,
            chain,
            keys,
            nonce: 0,
        };

        for payees in net.keys.chunks(assets::MAX_OUTPUTS) {
            net.run_as_merchant(
                assets::Act::Transfer {
                    asset: POINT_ASSET_ID,
                    outputs: payees.iter().map(|key| (key.account(), 20_000)).collect(),
                }
                .body(),
            )
            .await?;
        }
        Ok(net)
    }

    pub(crate) fn client(devnet: &Devnet) -> Result<ChainClient> {
        let config = ClientConfig::load(&devnet.layout().client())?
            .chain
            .context("the devnet has no chain")?;
        Ok(ChainClient::new(&config, Duration::from_secs(120))?)
    }

    pub(crate) fn key(&self, name: &str) -> Result<KeyFile> {
        Ok(KeyFile::load(&self.devnet.layout().key(name))?)
    }

    /// Runs a transaction signed by the devnet's merchant.
    pub(crate) async fn run_as_merchant(&self, body: Body) -> Result<()> {
        Ok(self
            .chain
            .planner(&self.key("merchant-1")?)
            .run(body)
            .await
            .map(drop)?)
    }

    async fn set_parameter(&self, name: &str, value: u64) -> Result<()> {
        let keys = self
            .chain
            .genesis()
            .validators
            .iter()
            .map(|validator| validator.key)
            .collect();

        for (lane, act) in (14..).zip([
            council::Act::ModuleParameters(vec![(name.into(), value)]),
            council::Act::Membership {
                keys,
                joining: Vec::new(),
            },
        ]) {
            let mut decision = self.chain.draft_in_lane(act.body(), lane).await?;
            self.key("operator")?.add_to(&mut decision);
            ensure!(
                self.chain.send(&decision).await?.receipt.code == 0,
                "cannot set {name}"
            );
        }

        tokio::time::sleep(Duration::from_secs(3)).await;
        Ok(())
    }

    /// Sends `rounds` transactions from each account, and returns the transactions per second.
    /// `make` builds each transaction's body from a payee and the nonce.
    pub(crate) async fn send_from_each_account(
        &mut self,
        rounds: usize,
        make: impl Fn(AccountId, u64) -> Body,
    ) -> Result<f64> {
        let id = self.chain.genesis().id();
        let nonces = self.nonce..self.nonce + rounds as u64;
        self.nonce = nonces.end;

        let call = |own: &[KeyFile], nonce| {
            Vec::from_iter(
                own.iter()
                    .zip(own.iter().cycle().skip(1))
                    .map(|(key, payee)| {
                        Bytes(encode_signed_transaction(
                            &id,
                            key,
                            nonce,
                            make(payee.account(), nonce),
                        ))
                    }),
            )
        };
        let all = Vec::from_iter(
            self.keys
                .chunks(ACCOUNT_COUNT / CONNECTIONS)
                .map(|own| Vec::from_iter(nonces.clone().map(|nonce| call(own, nonce)))),
        );

        let started = Instant::now();
        let mut writers = JoinSet::new();
        for ((_, address), calls) in validator_pids_and_addresses(&self.devnet)
            .into_iter()
            .cycle()
            .zip(all)
        {
            writers.spawn(async move {
                let client = connect(address).await?;
                let last = calls.last().cloned().unwrap_or_default();
                submit_with_retries(&client, calls).await?;

                for sent in last.iter().rev().step_by(20) {
                    let code = client
                        .wait(Transaction::read(&sent.0)?.1.into(), Stage::Ordered, 60_000)
                        .await?
                        .code;
                    ensure!(code == Some(0), "a transaction has the result {code:?}");
                }
                Ok(())
            });
        }

        writers
            .join_all()
            .await
            .into_iter()
            .collect::<Result<()>>()?;
        Ok((rounds * ACCOUNT_COUNT) as f64 / started.elapsed().as_secs_f64())
    }

    /// Returns the rate of plain transfers.
    pub(crate) async fn transfer_rate(&mut self) -> Result<f64> {
        self.send_from_each_account(TRANSACTIONS_PER_ACCOUNT, |to, _| {
            assets::Act::Transfer {
                asset: POINT_ASSET_ID,
                outputs: vec![(to, 1)],
            }
            .body()
        })
        .await
    }

    /// Returns the payments per second. Each payment stores its reference in the ledger's state, so
    /// it uses one unit of an allowance, the quota for adding state.
    async fn payment_rate(&mut self) -> Result<f64> {
        let note = |nonce: u64| payments::Note {
            memo: String::new(),
            reference: nonce.to_string(),
        };
        self.send_from_each_account(TRANSACTIONS_PER_ACCOUNT, |to, nonce| {
            payments::Act::Transfer {
                asset: POINT_ASSET_ID,
                to,
                units: 1,
                note: note(nonce),
            }
            .body()
        })
        .await
    }

    /// Schedules `rounds` transfers per account for the same time, and returns the seconds from
    /// then until all are paid.
    async fn time_scheduled_transfers(&mut self, rounds: usize) -> Result<f64> {
        let to = KeyFile::generate()?.account();
        let at_ms = now_ms() + 3000 + 900 * rounds as u64;
        self.send_from_each_account(rounds, |_, _| {
            assets::Act::Schedule {
                asset: POINT_ASSET_ID,
                to,
                units: 1,
                at_ms,
            }
            .body()
        })
        .await?;

        let client = self.chain.any().await?;
        while client
            .account(to.into(), None)
            .await?
            .holdings
            .first()
            .is_none_or(|held| held.balance < (rounds * ACCOUNT_COUNT) as u64)
        {
            ensure!(
                now_ms() < at_ms + 600_000,
                "the transfers were not paid in ten minutes"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }

        Ok((now_ms() - at_ms) as f64 / 1e3)
    }

    /// Places orders, and halts the chain until all of them have expired.
    async fn expire_orders(&mut self) -> Result<()> {
        let merchant = self.key("merchant-1")?.account();
        self.set_parameter("mall.accept_s", ORDER_ACCEPT_TIMEOUT_SECONDS)
            .await?;
        self.run_as_merchant(mall::Act::Open(sample_shop_terms()).body())
            .await?;
        self.run_as_merchant(
            mall::Act::List {
                merchant,
                products: vec![generate_product_listing(0)],
            }
            .body(),
        )
        .await?;

        let purchase = mall::Purchase {
            merchant,
            lines: vec![mall::Units {
                sku: "p0".into(),
                quantity: 1,
            }],
            max_total: u64::MAX,
            min_return_days: 0,
            convert: Vec::new(),
            address: None,
            referrer: None,
            reference: String::new(),
        };
        let place = mall::Act::Place(purchase.into()).body();

        let started = Instant::now();
        for _ in 0..ORDER_COUNT.div_ceil(9 * ACCOUNT_COUNT) {
            self.send_from_each_account(9, |_, _| place.clone()).await?;
        }
        ensure!(
            started.elapsed().as_secs() < ORDER_ACCEPT_TIMEOUT_SECONDS,
            "orders expired while others were placed"
        );

        let signal = |name: &str| {
            std::process::Command::new("kill")
                .arg(name)
                .args(
                    validator_pids_and_addresses(&self.devnet)
                        .iter()
                        .map(|(pid, _)| pid.to_string()),
                )
                .status()
        };
        signal("-STOP")?;
        tokio::time::sleep(Duration::from_secs(ORDER_ACCEPT_TIMEOUT_SECONDS)).await;
        signal("-CONT")?;

        // Send one unmeasured round, so that the validators reconnect before the next measurement.
        self.send_from_each_account(1, |to, _| {
            assets::Act::Transfer {
                asset: POINT_ASSET_ID,
                outputs: vec![(to, 1)],
            }
            .body()
        })
        .await
        .map(drop)
    }
}

/// Reports `rate` as a fraction of `reference`, with the target `wanted`.
pub(crate) fn compare_rates(
    report: &mut Report,
    what: &str,
    rate: f64,
    against: &str,
    reference: f64,
    wanted: f64,
) {
    report.add_comparison_row(
        what,
        format!("{rate:.0}/s"),
        format!("{against}: {reference:.0}/s"),
        rate / reference,
        wanted,
    );
}

pub(crate) async fn benchmark_allowances(
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    let mut old = FundedDevnet::up(&directory.join("old"), binary, NEWEST_PROTOCOL - 1).await?;
    let mut open = FundedDevnet::up(&directory.join("open"), binary, NEWEST_PROTOCOL).await?;
    let mut restricted =
        FundedDevnet::up(&directory.join("restricted"), binary, NEWEST_PROTOCOL).await?;
    restricted.set_parameter("ledger.restricted", 1).await?;

    // Measure the three chains in alternating order, because one chain's background work slows down
    // the chain that is measured next.
    let nets = [&mut old, &mut open, &mut restricted];
    let mut rates = [const { Vec::new() }; 3];
    for round in 0..12 {
        let order = if round % 2 == 0 { [0, 1, 2] } else { [2, 1, 0] };
        for at in order {
            rates[at].push(nets[at].transfer_rate().await?);
        }
    }

    let [before, plain, sponsored] = rates.map(median);
    compare_rates(
        report,
        "transfers",
        plain,
        "the previous protocol",
        before,
        0.95,
    );
    compare_rates(
        report,
        "transfers under an allowance",
        sponsored,
        "unrestricted",
        plain,
        0.85,
    );

    let mut runs = Vec::new();
    for _ in 0..crate::RUNS_PER_MEASUREMENT {
        runs.push([open.payment_rate().await?, restricted.payment_rate().await?]);
    }
    let [plain, sponsored] = [0, 1].map(|at| median(runs.iter().map(|run| run[at]).collect()));
    compare_rates(
        report,
        "same, with a reference",
        sponsored,
        "unrestricted",
        plain,
        0.85,
    );

    Ok([old, open, restricted]
        .into_iter()
        .try_for_each(|net| net.devnet.down())?)
}

pub(crate) async fn benchmark_scheduled_actions(
    directory: &Path,
    binary: &Path,
    report: &mut Report,
) -> Result<()> {
    let mut net = FundedDevnet::up(directory, binary, NEWEST_PROTOCOL).await?;
    let few = median(vec![
        net.time_scheduled_transfers(3).await?,
        net.time_scheduled_transfers(3).await?,
        net.time_scheduled_transfers(3).await?,
    ]);
    let many = net.time_scheduled_transfers(30).await?;
    report.add_row_without_target(
        "48,000 due transfers",
        &format!("{many:.2} s"),
        &format!("4,800: {few:.2} s"),
    );
    report.add_row_with_maximum(
        "time for ten times the due actions",
        many / few,
        12.0,
        "times",
    );

    let quiet = median(vec![
        net.transfer_rate().await?,
        net.transfer_rate().await?,
        net.transfer_rate().await?,
    ]);

    net.expire_orders().await?;
    let busy = median(vec![
        net.transfer_rate().await?,
        net.transfer_rate().await?,
        net.transfer_rate().await?,
    ]);
    ensure!(
        net.chain.any().await?.backlog().await?.lag_ms > 0,
        "the orders had all expired before the transfers ended"
    );

    compare_rates(
        report,
        "transfers while 100,000 orders expire",
        busy,
        "before",
        quiet,
        0.5,
    );
    Ok(net.devnet.down()?)
}
