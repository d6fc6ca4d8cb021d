//! Access to the nodes' RPC servers: `wmall chain token` and `authorities`, and `wmall validator token` and `revoke`.

use wmall_chain::Config;
use wmall_chain_api::{GenesisFiles, Token, TokenRole};
use wmall_chain_base::{SignedToken, append_to_token_file, check_token_name};

use super::protected_key::open_signing_key;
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
    #[command(flatten)]
    holder: HolderArgs,
}

// A doc comment here would replace the commands' help.
#[derive(Debug, Args)]
pub(crate) struct HolderArgs {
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

impl HolderArgs {
    fn role(&self) -> Outcome<TokenRole> {
        match (self.role, self.account) {
            _ if self.operator => Ok(TokenRole::Operator),
            (RpcTokenRole::Visitor, None) => Ok(TokenRole::Visitor),
            (RpcTokenRole::Auditor, None) => Ok(TokenRole::Auditor),
            (RpcTokenRole::Holder, Some(account)) => Ok(TokenRole::Holder(account)),
            (RpcTokenRole::Staff, Some(account)) => Ok(TokenRole::Staff(account)),
            _ => Err(Failure::usage(
                "--account is needed for the roles holder and staff, and only for them",
            )),
        }
    }
}

pub(super) fn create_rpc_token(context: &Context, args: TokenArgs) -> Outcome {
    let TokenArgs { file, holder } = args;
    let token = Token::add_with_role(&file, &holder.name, holder.role()?)
        .map_err(|e| Failure::local("cannot add the token", &e))?;

    context.print_notice(format!(
        "added {} to {}; the token is shown only once",
        holder.name,
        file.display()
    ));
    line(&token.to_string())
}

fn token_file(config: &Config) -> Outcome<&Path> {
    let access = config.raw.rpc.as_ref().and_then(|rpc| rpc.access.as_ref());
    let missing = || {
        Failure::usage("this node takes no tokens").hint("add `[rpc.access]` to its configuration")
    };
    Ok(&access.ok_or_else(missing)?.tokens)
}

pub(super) fn sign_rpc_token(config: &Config, holder: &HolderArgs) -> Outcome {
    let name = &holder.name;
    let role = holder.role()?;
    check_token_name(name).map_err(Failure::usage)?;

    let known = token_file(config)
        .ok()
        .and_then(|file| wmall_runtime::text::read(file).ok());
    if known.is_some_and(|known| SignedToken::is_revoked_in(&known, name)) {
        return Err(
            Failure::usage(format!("the name {name} is revoked")).hint("choose another name")
        );
    }

    let genesis = GenesisFiles::new(&config.raw.genesis).load();
    let chain = genesis
        .map_err(|e| Failure::local("cannot use the genesis", &e))?
        .id();
    let key = open_signing_key(&config.raw.key)?;
    let token =
        key.with_signer(|signer| SignedToken::sign(&chain, key.public(), name, role, signer))?;
    line(&token.to_string())
}

pub(super) fn revoke_signed_tokens(config: &Config, name: &str) -> Outcome {
    check_token_name(name).map_err(Failure::usage)?;
    let file = token_file(config)?;
    let revocation = SignedToken::revocation_line(name);

    append_to_token_file(file, &revocation, |line| {
        SignedToken::is_revoked_in(line, name)
    })
    .map_err(|e| Failure::local("cannot revoke the token", &e))?;
    line(&format!(
        "this node rejects new connections with a signed token of {name}; while it runs, it tells all nodes to reject those that it has signed"
    ))
}

/// Prints the root certificates of the given nodes, or else of the current validators.
pub(super) async fn print_authorities(context: &Context, mut keys: Vec<Hex>) -> Outcome {
    if keys.is_empty() {
        keys = context.chain_client()?.verified_validators().await?;
    }
    for key in keys {
        line(wmall_keys::authority_pem(key.0)?.trim_end())?;
    }
    Ok(())
}
