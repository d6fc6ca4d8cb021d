//! The daemon that measures the data nodes' storage, and reports it to the ledger.

use wmall_chain_runtime::queries;
use wmall_chain_runtime::rewards::{Act, MAX_NODES};
use wmall_client::Client;
use wmall_ledger::{decode, encode};

use crate::cmd::chain::prelude::*;
use crate::cmd::equity::measurements::StorageMeasurements;

/// The start of an attestor's state file. The chain id and the measurements follow.
const STATE_FILE_MAGIC: &[u8] = b"wmall attestor 1\n";

/// The daemon behind `wmall node attest`, which samples the store and reports to the chain.
pub(super) struct StorageAttestor<'a> {
    pub(super) context: &'a Context,
    pub(super) chain: &'a ChainClient,
    pub(super) key: KeyFile,
    pub(super) state_file: PathBuf,
    pub(super) measurements: StorageMeasurements,
    /// Number of the current reward period, as a validator last reported it.
    pub(super) period: Option<u32>,
    /// The time between two samples.
    pub(super) sample_interval: Duration,
}

impl StorageAttestor<'_> {
    fn state_file_header(&self) -> Vec<u8> {
        [STATE_FILE_MAGIC, &self.chain.genesis().id().0.0].concat()
    }

    fn save_measurements(&self) -> Outcome {
        replace_file_atomically(
            &self.state_file,
            &[self.state_file_header(), encode(&self.measurements)].concat(),
        )
    }

    /// Sends the chain this attestor's figures for the reward period that ended last. Does nothing
    /// if they were already sent, or if that period has no samples.
    async fn report_last_reward_period(&mut self) -> Outcome {
        let overview = self.chain.rewards().await?;
        let own_account = self.key.account();

        self.period = overview.periods.first().map(|open| open.number);
        if let Some(open) = overview.periods.first() {
            self.sample_interval = self.sample_interval.min(Duration::from_millis(
                open.until_ms.saturating_sub(open.from_ms) / 10,
            ));
        }

        if !overview.attestors.accounts.contains(&own_account) {
            return Err(Failure::usage(format!(
                "{} is not an attestor",
                own_account.address()
            )));
        }

        let period = self.period.unwrap_or(0).saturating_sub(1);
        let Some(all) = self
            .measurements
            .node_figures_for_period(period)
            .filter(|_| !overview.reported.contains(&own_account))
        else {
            return Ok(());
        };

        // The report identifies each data node by the key of one of its disks. Use the first disk
        // that has registered a payout account, if there is one.
        let mut nodes = Vec::new();
        for (mut figures, disks) in all {
            let mut is_registered = false;
            for disk in disks {
                is_registered = self
                    .chain
                    .run_query(queries::PayoutAccount { disk })
                    .await?
                    .is_some();
                if is_registered {
                    figures.disk = disk;
                    break;
                }
            }
            nodes.push((is_registered, figures));
        }

        // A report holds at most `MAX_NODES` nodes, so prefer the nodes that have registered a
        // payout account.
        nodes.sort_by_key(|(is_registered, _)| !is_registered);
        let mut nodes = Vec::from_iter(
            nodes
                .into_iter()
                .take(MAX_NODES)
                .map(|(_, figures)| figures),
        );
        nodes.sort_by(|one, other| one.node.cmp(&other.node));

        self.chain
            .planner(&self.key)
            .run(Act::Report { period, nodes }.body())
            .await?;
        self.context
            .print_notice(format!("reported on period {period}"));
        Ok(())
    }

    async fn sample_disk_measurements(&mut self, store: &Client) -> Outcome {
        let Some(period) = self.period else {
            return Ok(());
        };
        self.measurements
            .add_sample(period, &store.holdings().await?);
        self.save_measurements()
    }

    pub(super) async fn run(mut self) -> Outcome {
        if self.state_file.exists() {
            let stored = read(&self.state_file)?
                .strip_prefix(&self.state_file_header()[..])
                .and_then(|rest| decode(rest).ok());
            self.measurements = stored.ok_or_else(|| {
                Failure::usage(format!("{} is not an attestor's state for this chain", self.state_file.display()))
                    .hint("choose a new file for --state; the report then covers only the rest of the period")
            })?;
        }

        // Fail at startup if the state file or the store is unusable. The loop only logs errors.
        self.save_measurements()?;
        let store = self.context.connect().await?;
        store.holdings().await?;

        loop {
            for (what, done) in [
                ("report", self.report_last_reward_period().await),
                (
                    "sample the store",
                    self.sample_disk_measurements(&store).await,
                ),
            ] {
                if let Err(failure) = done {
                    tracing::warn!(why = failure.reason(), "cannot {what}; trying again");
                }
            }

            tokio::time::sleep(self.sample_interval.max(Duration::from_secs(1))).await;
        }
    }
}
