//! `wmall chain allowance`: grants and shows allowances, which limit how much an account without a
//! permit may add to a restricted chain.

use wmall_chain_runtime::members::Act;

use super::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum AllowanceCommand {
    /// As a member, its staff or another account with a permit, raise an account's allowance.
    #[command(after_help = "wmall chain allowance grant $ACCOUNT --key shop.key")]
    Grant {
        /// Address of the account.
        account: Recipient,
        /// The new allowance. A payment with a reference takes 1 unit, and an order about 8.
        #[arg(long, default_value_t = 256)]
        units: u32,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show what is left of an account's allowance.
    #[command(after_help = "wmall chain allowance show alice.key")]
    Show {
        /// Address of the account, or its key file.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
}

/// How much more an account without a permit may add to a restricted chain.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AllowanceLeft {
    /// The units that are left, or null if the account needs no allowance.
    left: Option<u64>,
}

pub(super) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: AllowanceCommand,
) -> Outcome {
    match command {
        AllowanceCommand::Grant {
            account,
            units,
            execute: args,
        } => {
            sign_and_send_transaction(
                context,
                chain,
                Act::Sponsor {
                    account: account.checked_account_id(chain).await?,
                    units,
                }
                .body(),
                &args,
            )
            .await
        }
        AllowanceCommand::Show { account } => {
            let left = chain.allowance(&account_id_of(account)?).await?;
            context.format.print(&AllowanceLeft { left }, |_| {
                left.map_or("this account needs no allowance".into(), |left| {
                    format!("{left} units are left")
                })
            })
        }
    }
}
