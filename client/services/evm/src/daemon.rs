//! Runs a signer or a gateway in a loop, and reports the outcome of each pass to the operator and
//! to the ledger.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use wmall_chain_api::{Hex, KeyFile};
use wmall_chain_runtime::evm::{Act, REPORT_EVERY_MS};
use wmall_client::ChainClient;
use wmall_runtime::metrics::{Metrics, set};
use wmall_runtime::ops::Telemetry;
use wmall_runtime::{FolderLock, Ops, Readiness, Shutdown, supervisor};

use crate::config::Config;
use crate::error::{NonFatalProblems, Result, invalid_error};
use crate::gateway::{Gateway, payable_withdrawals};
use crate::key::EvmKey;
use crate::ledger::{bridge, execute_ledger_action};
use crate::node::Node;
use crate::pass::Activity;
use crate::queue::GatewayQueueCursors;
use crate::relay::relay;
use crate::signer::Signer;
use crate::wallet::Wallet;

const WORK_LOOP_ITERATION_TIMEOUT: Duration = Duration::from_secs(600);

/// The job of a daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// A member of the bridge's committee.
    Signer,
    /// A payment gateway with a vault.
    Gateway,
}

impl Role {
    /// Returns the role's name in logs and metrics.
    pub fn name(self) -> &'static str {
        if self == Self::Signer {
            "evm-signer"
        } else {
            "evm-gateway"
        }
    }
}

/// The keys and clients that a [`Config`] names.
#[non_exhaustive]
pub struct Daemon {
    /// The ledger's client.
    pub chain: ChainClient,
    /// The key of the ledger account.
    pub key: KeyFile,
    /// The EVM key and node.
    pub wallet: Wallet,
    config: Config,
}

#[derive(Clone)]
struct DaemonHealth {
    role: Role,
    /// The outcome of each task's latest run, by task name. `Ok` lists the problems that did not
    /// stop the run, and `Err` has the error that did.
    tasks: watch::Sender<BTreeMap<&'static str, Result<Vec<String>, String>>>,
}

impl Ops for DaemonHealth {
    fn role(&self) -> &'static str {
        self.role.name()
    }

    fn readiness(&self) -> Readiness {
        let tasks = self.tasks.borrow();
        let problems = Vec::from_iter(
            tasks
                .values()
                .cloned()
                .flat_map(|pass| pass.unwrap_or_else(|why| vec![why])),
        );
        match tasks.get(self.role()) {
            None => Readiness::NotReady("the first pass has not ended".into()),
            Some(Err(why)) => Readiness::NotReady(why.clone()),
            Some(Ok(_)) if problems.is_empty() => Readiness::Ready,
            Some(Ok(_)) => Readiness::Degraded(problems.join("; ")),
        }
    }
}

impl Daemon {
    /// Loads the keys. This contacts neither chain.
    pub fn new(config: Config, chain: ChainClient) -> Result<Self> {
        let key = wmall_keys::SigningKey::load(&config.key).map_err(invalid_error)?;
        let key = key.to_account_key().map_err(invalid_error)?;
        let url = wmall_runtime::text::read(&config.rpc_file)
            .map_err(|why| invalid_error(format!("{}: {why}", config.rpc_file.display())))?;
        config
            .ops
            .iter()
            .try_for_each(|ops| ops.check_files())
            .map_err(invalid_error)?;

        let wallet = Wallet {
            max_fee_gwei: config.max_fee_gwei,
            max_tip_gwei: config.max_tip_gwei,
            patience: Duration::from_millis(config.resend_ms),
            replaces_pending: true,
            ..Wallet::new(
                Node::new(&url, config.allow_plain_http)?,
                EvmKey::load(&config.evm_key)?,
            )
        };
        Ok(Self {
            chain,
            key: key.for_account(config.account.unwrap_or(key.account())),
            wallet,
            config,
        })
    }

    /// Returns a `Signer` that uses this daemon's keys and clients.
    pub fn signer(&self) -> Signer<'_> {
        Signer {
            chain: &self.chain,
            key: &self.key,
            wallet: &self.wallet,
        }
    }

    /// Whether the ledger has work for a daemon in this role. This does not call the EVM node.
    async fn has_work_on_ledger(&self, role: Role) -> Result<bool> {
        Ok(match role {
            Role::Signer => {
                let bridge = bridge(&self.chain).await?;
                bridge.pending > 0 || bridge.next.is_some()
            }
            Role::Gateway => !payable_withdrawals(&self.chain, self.key.account())
                .await?
                .is_empty(),
        })
    }

    /// Sleeps until the next pass that has to run.
    async fn wait_for_next_pass(&self, role: Role, activity: Activity) {
        let poll = Duration::from_millis(self.config.poll_ms);
        sleep(poll).await;

        for _ in 0..activity.skippable_passes() {
            // After an error the pass runs, and reports that error.
            if self.has_work_on_ledger(role).await.unwrap_or(true) {
                return;
            }
            sleep(poll).await;
        }
    }

    /// Runs `pass` forever, and records each outcome in `health`. Logs an outcome only when it
    /// changes.
    async fn run_task_loop(
        &self,
        health: &DaemonHealth,
        task: &'static str,
        mut pass: impl AsyncFnMut(&mut NonFatalProblems) -> Result<Activity>,
    ) {
        loop {
            let mut problems = NonFatalProblems::default();
            let result = timeout(WORK_LOOP_ITERATION_TIMEOUT, Box::pin(pass(&mut problems)))
                .await
                .unwrap_or(Err(invalid_error("a pass took over ten minutes")));
            let activity = *result.as_ref().unwrap_or(&Activity::Busy);
            let outcome = result
                .map(|_| problems.0)
                .map_err(|why| format!("{task}: {why}"));

            if health.tasks.borrow().get(task) != Some(&outcome) {
                match &outcome {
                    Ok(problems) if problems.is_empty() => tracing::info!(task, "healthy"),
                    Ok(problems) => tracing::warn!(task, ?problems, "a pass has problems"),
                    Err(error) => tracing::error!(task, error, "a pass failed; retrying"),
                }
            }

            health
                .tasks
                .send_modify(|tasks| drop(tasks.insert(task, outcome)));
            self.wait_for_next_pass(health.role, activity).await;
        }
    }

    /// Runs the daemon until shutdown is requested. A gateway uses `directory` to save which
    /// deposits and payouts it has processed.
    pub async fn run(&self, role: Role, directory: &Path, shutdown: Shutdown) -> Result<()> {
        let _lock = FolderLock::acquire(directory).map_err(invalid_error)?;
        let metrics = Metrics::of_process(role.name()).map_err(invalid_error)?;
        let gauge = |name, help| metrics.gauge(name, help).map_err(invalid_error);
        let healthy = gauge("wmall_evm_healthy", "1 if the last passes had no problem.")?;
        let finalized = gauge(
            "wmall_evm_finalized_block",
            "The finalized EVM block of the last complete pass.",
        )?;
        let queued = gauge(
            "wmall_evm_queued",
            "A gateway's deposits and payouts that are not final on both chains.",
        )?;

        let surplus = gauge(
            "wmall_evm_vault_surplus",
            "The value of the vault's coins that nobody is owed, in units of POINT.",
        )?;

        let health = DaemonHealth {
            role,
            tasks: watch::Sender::default(),
        };
        Telemetry::new(health.clone(), metrics)
            .serve(self.config.ops.clone(), shutdown.clone())
            .await
            .map_err(invalid_error)?;

        let mut queue = GatewayQueueCursors::load(
            directory,
            format!(
                "{} {}",
                Hex(self.chain.genesis().id().0.0),
                self.key.account()
            ),
        );
        let mut saved = queue.clone();
        let working = self.run_task_loop(&health, role.name(), async |problems| {
            let outcome = match role {
                Role::Signer => self.signer().attest_and_check_bridge(problems).await,
                Role::Gateway => {
                    Gateway::open(&self.chain, &self.key, &self.wallet)
                        .await?
                        .process_deposits_and_withdrawals(
                            &mut queue,
                            self.config.lost_payouts,
                            problems,
                        )
                        .await
                }
            };

            set(
                &queued,
                (queue.deposits.open.len() + queue.payouts.open.len()) as u64,
            );
            if queue != saved
                && problems
                    .ok_or_record("cannot write queue.json", queue.save(directory))
                    .is_some()
            {
                saved = queue.clone();
            }

            let outcome = outcome?;
            set(&finalized, outcome.finalized_block);
            if let Some(units) = outcome.surplus {
                if units > surplus.get().unsigned_abs() {
                    tracing::warn!(units, "the vault has coins that nobody is owed; `wmall evm owner sweep` returns them");
                }
                set(&surplus, units);
            }
            Ok(Activity::busy_if(outcome.has_work))
        });

        // Relay in a separate loop, so that a stuck transaction does not delay the attestations.
        let relaying = async {
            if role == Role::Signer && self.config.relay {
                let pass = async |problems: &mut NonFatalProblems| {
                    problems.0 = relay(&self.chain, &self.wallet, None).await?.problems;
                    Ok(Activity::Idle)
                };
                self.run_task_loop(&health, "relay", pass).await;
            }
        };

        let watching = async {
            loop {
                supervisor::alive();
                set(&healthy, (health.readiness() == Readiness::Ready).into());
                sleep(Duration::from_secs(1)).await;
            }
        };

        supervisor::ready();
        shutdown
            .or(async {
                tokio::join!(
                    working,
                    relaying,
                    self.run_health_report_loop(&health),
                    watching
                )
            })
            .await;
        Ok(())
    }

    /// Tells the ledger whether the daemon is healthy, for `wmall health`.
    async fn run_health_report_loop(&self, health: &DaemonHealth) {
        let _ = health
            .tasks
            .subscribe()
            .wait_for(|tasks| tasks.contains_key(health.role()))
            .await;

        let mut last: Option<(Instant, bool)> = None;
        let pass = async |_: &mut NonFatalProblems| {
            let is_healthy = health.readiness() == Readiness::Ready;
            if last.is_none_or(|(at, was)| {
                was != is_healthy || at.elapsed() >= Duration::from_millis(REPORT_EVERY_MS)
            }) {
                execute_ledger_action(&self.chain, &self.key, Act::Report { is_healthy }.body())
                    .await?;
                last = Some((Instant::now(), is_healthy));
            }
            Ok(Activity::Busy)
        };
        self.run_task_loop(health, "report", pass).await;
    }
}
