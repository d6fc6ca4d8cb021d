//! `wmall node payout`, `rewards` and `attest`: the storage rewards, for operators and for attestors.

mod attestor;

use wmall_chain_runtime::rewards::{Act, NodeReward, Registration};
use wmall_data_node::{Config, Superblock};
use wmall_proto::NodeName;

use self::attestor::StorageAttestor;
use super::measurements::StorageMeasurements;
use super::units::trimmed;
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::format_point_amount;
use crate::output::format_bytes;

#[derive(Debug, Subcommand)]
pub(crate) enum RewardCommand {
    /// Register the account that receives a data node's storage rewards.
    ///
    /// Run it on the data node, as a user that can read its disks, and again after adding or wiping a disk.
    #[command(
        after_help = "wmall node payout $ACCOUNT --node-config /etc/wmall/data-1.toml --key operator.key"
    )]
    Payout {
        /// Address or id of the account.
        account: Recipient,
        /// The data node's configuration file.
        #[arg(long, value_name = "FILE")]
        node_config: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show the data nodes' figures and storage rewards in recent periods, as one validator reports them.
    #[command(after_help = "wmall node rewards data-1")]
    Rewards {
        /// Name of the data node. [default: all]
        name: Option<NodeName>,
    },
    /// As an attestor, measure the store, and report on each period. Runs until it is stopped.
    #[command(after_help = "wmall node attest --key attestor.key --state attestor.state")]
    Attest {
        #[command(flatten)]
        sign: SignArgs,
        /// File that keeps the measurements across restarts.
        #[arg(long, value_name = "FILE")]
        state: PathBuf,
        /// Time between two samples. It is shortened to a tenth of the period if that is less.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1min")]
        every: Duration,
    },
}

/// A data node's storage reward for one reward period.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NodePeriod {
    period: u32,
    /// End of the period, in milliseconds since the Unix epoch.
    until_ms: u64,
    #[serde(flatten)]
    result: NodeReward,
}

/// Signs a registration of the payout `account` with the key of each of the data node's disks.
fn sign_payout_registrations(
    chain: &ChainClient,
    account: AccountId,
    node_config: &Path,
) -> Outcome<Vec<Registration>> {
    let config = Config::load(node_config)?;
    let signed_ms = now_ms();
    let message = Registration::message(&chain.genesis().id(), &account, signed_ms);

    let sign = |disk: &wmall_data_node::DiskConfig| {
        let key = Superblock::load(&disk.path)
            .map_err(|why| Failure::local(format!("cannot read disk {}", disk.name), &why))?
            .key;
        let disk = key.verification_key().into();
        let signature = key.sign(&message).to_bytes();
        Ok(Registration {
            disk,
            account,
            signed_ms,
            signature,
        })
    };

    config.raw.disks.iter().map(sign).collect()
}

async fn show_rewards(context: &Context, chain: &ChainClient, name: Option<NodeName>) -> Outcome {
    let overview = chain.rewards().await?;
    let mut all = Vec::new();
    for period in &overview.periods {
        let nodes = chain.node_rewards(period.number).await?.into_iter();
        let nodes = nodes.filter(|node| {
            name.as_ref()
                .is_none_or(|name| name.as_str() == node.figures.node)
        });
        all.extend(nodes.map(|result| NodePeriod {
            period: period.number,
            until_ms: period.until_ms,
            result,
        }));
    }

    if all.is_empty() {
        context.print_notice(
            "note: a node is listed once attestors have reported on it, and the next period has ended; `wmall status` has the nodes' names",
        );
    }

    let row = |NodePeriod {
                   period,
                   until_ms,
                   result:
                       NodeReward {
                           figures,
                           account,
                           reward,
                       },
               }: &NodePeriod| {
        vec![
            format!("{period}, to {}", format_timestamp(*until_ms)),
            sanitize_for_terminal(&figures.node),
            [
                figures.unprotected_bytes,
                figures.single_bytes,
                figures.double_bytes,
            ]
            .map(format_bytes)
            .join(" / "),
            format!(
                "{} of {}",
                figures.passed,
                u64::from(figures.passed) + u64::from(figures.failed)
            ),
            format!("{}%", trimmed(figures.availability_bps.into(), 2)),
            format_point_amount(*reward),
            account.map_or("none; see `node payout`".into(), |account| {
                account.address()
            }),
        ]
    };

    let columns = [
        "period",
        "node",
        "bytes that survive 0 / 1 / 2 losses",
        "challenges",
        "available",
        "POINT",
        "account",
    ];
    context
        .format
        .print(&all, |all| format_table(&columns, all.iter().map(row)))
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: RewardCommand) -> Outcome {
    match command {
        RewardCommand::Payout {
            account,
            node_config,
            execute: args,
        } => {
            let all = sign_payout_registrations(
                chain,
                account.checked_account_id(chain).await?,
                &node_config,
            )?;
            sign_and_send_transaction(context, chain, Act::Register(all).body(), &args).await
        }
        RewardCommand::Rewards { name } => show_rewards(context, chain, name).await,
        RewardCommand::Attest { sign, state, every } => {
            let key = load_key_file(&sign.key)?;
            let measurements = StorageMeasurements::default();
            StorageAttestor {
                context,
                chain,
                key,
                state_file: state,
                measurements,
                period: None,
                sample_interval: every,
            }
            .run()
            .await
        }
    }
}
