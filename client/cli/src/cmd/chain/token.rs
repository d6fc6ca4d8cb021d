//! `wmall chain token`: creates access tokens for a validator's RPC server.

use wmall_chain_api::{Token, TokenRole};

use crate::cmd::prelude::*;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RpcTokenRole {
    /// Blocks, assets, rates and coverage. Sessions of anonymous credentials can share such a token.
    Visitor,
    /// Also the account given with --account.
    Holder,
    /// Also the merchants that have that account on their staff.
    Staff,
    /// Everything on the ledger.
    Auditor,
}

#[derive(Debug, Args)]
pub(crate) struct TokenArgs {
    /// Token file, as configured under `[rpc.access]` in validator.toml.
    file: PathBuf,
    /// Name of the program or person that will use the token.
    name: String,
    /// Also allow reading the validator's settings, metrics and log, and using `wmall node set`.
    #[arg(long, conflicts_with_all = ["role", "account"])]
    operator: bool,
    /// What the token may see.
    #[arg(long, value_enum, default_value = "auditor")]
    role: RpcTokenRole,
    /// Address of the holder's or staff member's own account.
    #[arg(long)]
    account: Option<AccountId>,
}

pub(super) fn create_rpc_token(context: &Context, args: TokenArgs) -> Outcome {
    let TokenArgs {
        file,
        name,
        operator,
        role,
        account,
    } = args;
    let role = match (role, account) {
        _ if operator => TokenRole::Operator,
        (RpcTokenRole::Visitor, None) => TokenRole::Visitor,
        (RpcTokenRole::Auditor, None) => TokenRole::Auditor,
        (RpcTokenRole::Holder, Some(account)) => TokenRole::Holder(account),
        (RpcTokenRole::Staff, Some(account)) => TokenRole::Staff(account),
        _ => {
            return Err(Failure::usage(
                "--account is needed for the roles holder and staff, and only for them",
            ));
        }
    };

    let token = Token::add_with_role(&file, &name, role)
        .map_err(|e| Failure::local("cannot add the token", &e))?;
    context.print_notice(format!(
        "added {name} to {}; the token is shown only once",
        file.display()
    ));
    line(&token.to_string())
}
