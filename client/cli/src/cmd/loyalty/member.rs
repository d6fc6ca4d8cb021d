//! `wmall member`: manages the consortium's members, through council decisions.

use wmall_chain_runtime::gov::{CLASSES, MemberClass};
use wmall_chain_runtime::members::{Act, Member, Role, Status};
use wmall_chain_runtime::queries;

use super::merchant::{MerchantArg, parse_point_amount};
use super::staff::{self, StaffCommand};
use crate::cmd::chain::prelude::*;

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum MemberRoleArg {
    Merchant,
    Gateway,
    #[value(alias = "market_maker")]
    MarketMaker,
    Broker,
    Arbiter,
    Holder,
    Community,
}

impl From<MemberRoleArg> for Role {
    fn from(role: MemberRoleArg) -> Self {
        match role {
            MemberRoleArg::Merchant => Self::Merchant,
            MemberRoleArg::Gateway => Self::Gateway,
            MemberRoleArg::MarketMaker => Self::MarketMaker,
            MemberRoleArg::Broker => Self::Broker,
            MemberRoleArg::Arbiter => Self::Arbiter,
            MemberRoleArg::Holder => Self::Holder,
            MemberRoleArg::Community => Self::Community,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct MemberStatusChangeArgs {
    /// Address of the member, or the symbol of its points.
    member: MerchantArg,
    #[command(flatten)]
    out: DecisionFileArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// Draft a council decision that admits a member, or replaces its name and roles.
    #[command(
        after_help = "wmall member admit $ACCOUNT --name Teahouse --role merchant --deposit 5000 --out decision.bin"
    )]
    Admit {
        /// Address or id of the member's account.
        account: Recipient,
        /// Display name of up to 64 characters.
        #[arg(long)]
        name: String,
        /// Kind of business. Repeatable.
        #[arg(long = "role", value_name = "ROLE", required = true)]
        roles: Vec<MemberRoleArg>,
        /// POINT that a merchant must deposit to join: one period's expected volume. The chain's minimum also applies.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount, default_value = "0")]
        deposit: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a council decision that freezes a member's account, staff, deposit and points.
    #[command(after_help = "wmall member suspend TEA --out decision.bin")]
    Suspend(MemberStatusChangeArgs),
    /// Draft a council decision that ends a suspension, or lifts a revoked member's freeze.
    #[command(after_help = "wmall member resume TEA --out decision.bin")]
    Resume(MemberStatusChangeArgs),
    /// Draft a council decision that ends a membership, and removes the member's staff.
    #[command(after_help = "wmall member revoke $ACCOUNT --out decision.bin")]
    Revoke(MemberStatusChangeArgs),
    /// List the members, as one validator reports them.
    #[command(after_help = "wmall member ls")]
    Ls,
    /// Show a member, verified by a proof.
    #[command(after_help = "wmall member show TEA")]
    Show {
        /// Address of the member, or the symbol of its points.
        member: MerchantArg,
    },
    /// Manage the keys that act for a merchant.
    #[command(subcommand)]
    Staff(StaffCommand),
    /// End your own membership. A merchant's deposit covers its points for `settlement.claim_s`.
    #[command(after_help = "wmall member leave --key shop.key")]
    Leave {
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

const MEMBER_TABLE_COLUMNS: &[&str] = &["id", "name", "roles", "status", "account"];

/// Returns the accounts of the frozen members. A member's status alone does not show this, because
/// a revoked member may or may not be frozen.
async fn frozen_accounts(chain: &ChainClient) -> Outcome<Vec<AccountId>> {
    Ok(chain
        .run_query_if_supported(queries::FrozenMembers {})
        .await?
        .unwrap_or_default())
}

fn member_row(member: &Member, frozen: &[AccountId]) -> Vec<String> {
    let status = match member.status {
        Status::Revoked if frozen.contains(&member.account) => "revoked, frozen".into(),
        status => variant_name(status),
    };
    let name = sanitize_for_terminal(&member.name);
    let roles = Vec::from_iter(member.roles.iter().map(variant_name));

    vec![
        member.id.to_string(),
        name,
        roles.join(","),
        status,
        member.account.address(),
    ]
}

/// A member, with its class in the association.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownMember {
    #[serde(flatten)]
    member: Member,
    /// The kind of organisation. Absent before protocol 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    class: Option<MemberClass>,
}

async fn show_member(context: &Context, chain: &ChainClient, member: &MerchantArg) -> Outcome {
    let member = chain.member(&member.resolve_account(chain).await?).await?;
    let frozen = frozen_accounts(chain).await?;
    let class = if chain.protocol().await? >= 5 {
        let stored = chain.latest_entry(&CLASSES, &member.account).await?;
        Some(stored.unwrap_or_default())
    } else {
        None
    };

    context
        .format
        .print(&ShownMember { member, class }, |shown| {
            let names = MEMBER_TABLE_COLUMNS.iter().copied();
            let class = shown.class.map(|class| ("class", variant_name(class)));
            format_fields(names.zip(member_row(&shown.member, &frozen)).chain(class))
        })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: MemberCommand) -> Outcome {
    let (args, status) = match command {
        MemberCommand::Suspend(args) => (args, Status::Suspended),
        MemberCommand::Resume(args) => (args, Status::Active),
        MemberCommand::Revoke(args) => (args, Status::Revoked),
        MemberCommand::Admit {
            account,
            name,
            roles,
            deposit,
            out,
        } => {
            let account = account.checked_account_id(chain).await?;
            let roles = roles.into_iter().map(Role::from).collect();
            return draft_and_save_decision(
                context,
                chain,
                Act::Admit {
                    account,
                    name,
                    roles,
                    deposit,
                }
                .body(),
                &out,
            )
            .await;
        }
        MemberCommand::Leave { execute: args } => {
            return sign_and_send_transaction(context, chain, Act::Leave.body(), &args).await;
        }
        MemberCommand::Ls => {
            let fetch = async |from| Ok(chain.run_query(queries::Members { from }).await?);
            let frozen = frozen_accounts(chain).await?;
            return PagedListing::new(context.format, MEMBER_TABLE_COLUMNS)
                .print_all_by_id(
                    fetch,
                    |one: &Member| one.id.into(),
                    |one| member_row(one, &frozen),
                )
                .await;
        }
        MemberCommand::Show { member } => return show_member(context, chain, &member).await,
        MemberCommand::Staff(command) => return staff::run(context, chain, command).await,
    };

    let account = args.member.resolve_account(chain).await?;
    if status == Status::Active {
        warn_of_pending_key_replacement(chain, &account).await;
    }

    let act = Act::SetStatus { account, status };
    draft_and_save_decision(context, chain, act.body(), &args.out).await
}

/// Warns if the council is replacing a suspended member's key, and the new key has not taken effect
/// yet. If the suspension ended now, whoever holds the old key could make payments again, and could
/// cancel the replacement.
///
/// The ledger still allows ending the suspension, because that is the only way to withdraw a
/// mistaken replacement.
async fn warn_of_pending_key_replacement(chain: &ChainClient, account: &AccountId) {
    const OLD_KEY_RISK_WARNING: &str = "if this decision takes effect before that, the old key can pay again, \
                        and can cancel the recovery";

    let Ok(found) = chain.recovery_settings_for_guardian(account, None).await else {
        // Once the association has taken over from the council, the proposer's RPC token may lack
        // the right to see key recovery requests. Print a general warning in that case.
        return eprintln!(
            "warning: if the member's key is being replaced, check when the new key applies; {OLD_KEY_RISK_WARNING}"
        );
    };

    let requests = found.unwrap_or_default().requests;
    let council_request = requests
        .iter()
        .find(|request| request.by == wmall_ledger::council());
    if let Some(due_ms) = council_request.and_then(|request| request.due_ms) {
        eprintln!(
            "warning: the member's new key applies only at {}; {OLD_KEY_RISK_WARNING}",
            format_timestamp(due_ms)
        );
    }
}
