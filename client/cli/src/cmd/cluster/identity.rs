//! `node token`, `node revoke`, `user`, `audit`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::identity::{Scope, TokenId, TokenRecord, User};
use wmall_proto::join::JoinToken;
use wmall_proto::{NodeName, Role};

use crate::cmd::context::Context;
use crate::cmd::nodes::join;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::{table, time};

/// The role that a certificate gives its holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// A metadata node.
    Metadata,
    /// A data node.
    Data,
    /// A validator of the ledger.
    Validator,
    /// A user.
    Client,
    /// An operator.
    Admin,
    /// An operator who sees the cluster and changes nothing.
    Viewer,
}

impl From<RoleName> for Role {
    fn from(name: RoleName) -> Self {
        match name {
            RoleName::Metadata => Self::Metadata,
            RoleName::Data => Self::Data,
            RoleName::Validator => Self::Validator,
            RoleName::Client => Self::Client,
            RoleName::Admin => Self::Admin,
            RoleName::Viewer => Self::Viewer,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Make a token with which one process may join, once. It is the last line on stdout.
    Create {
        /// The role of its holder.
        #[arg(long, value_enum)]
        role: RoleName,
        /// Under which name. Nodes may leave it open and choose an unused one.
        #[arg(long)]
        name: Option<NodeName>,
        /// The scopes of the new user: BUCKET:read, BUCKET:write, BUCKET:admin, or * for every bucket.
        /// Repeatable.
        #[arg(long = "scope", value_name = "SCOPE")]
        scopes: Vec<Scope>,
        /// How long it is good.
        #[arg(long, value_parser = parse_duration, default_value = "1h", value_name = "TIME")]
        ttl: Duration,
        /// Have every disk of the data node that joins wait for `wmall layout accept`.
        #[arg(long)]
        wait_for_layout: bool,
    },
    /// Tokens that have not expired.
    Ls,
    /// Make a token void.
    Rm {
        /// Its id, as `ls` shows it.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// All users, and what they may do.
    Ls,
    /// Say what a user may do from now on; with no scope, nothing.
    Set {
        /// Their name.
        name: NodeName,
        /// BUCKET:read, BUCKET:write, BUCKET:admin, or * for every bucket.
        scopes: Vec<Scope>,
    },
    /// Become a user: get a certificate with a token, and write a configuration for it.
    Init {
        /// The token.
        #[arg(long, value_name = "TOKEN", env = "WMALL_TOKEN", hide_env_values = true)]
        join: JoinToken,
        /// The folder for identity and configuration.
        #[arg(long)]
        dir: PathBuf,
    },
}

/// A token as it is handed over.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NewToken {
    id: TokenId,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl_ms: u64,
    token: String,
}

pub(crate) async fn token(context: &Context, command: TokenCommand) -> Result<(), Failure> {
    match command {
        TokenCommand::Create { role, name, scopes, ttl, wait_for_layout } => {
            create(context, role.into(), name, scopes, ttl, wait_for_layout).await
        }
        TokenCommand::Ls => {
            let store = context.connect().await?;
            let tokens = store.tokens().await?;
            store.close().await;
            context.format.print(&tokens, |all| {
                table(&["id", "role", "name", "scopes", "expires", "by", "used"], all.iter().map(row))
            })
        }
        TokenCommand::Rm { id } => {
            let store = context.connect().await?;
            let tokens = store.tokens().await?;
            let found = tokens
                .iter()
                .find(|t| t.id.short().eq_ignore_ascii_case(wmall_runtime::text::hex_digits(&id)))
                .map(|t| t.id);
            let found = found.ok_or_else(|| {
                Failure::check("not_found", format!("there is no token {id}")).hint("`wmall node token ls`")
            })?;
            store.drop_token(found).await?;
            store.close().await;
            Ok(())
        }
    }
}

async fn create(
    context: &Context,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl: Duration,
    wait_for_layout: bool,
) -> Result<(), Failure> {
    if wait_for_layout && role != Role::Data {
        return Err(Failure::check("bad_request", "only data nodes are part of the layout".to_string())
            .hint("omit --wait-for-layout"));
    }
    let store = context.connect().await?;
    let token = store.create_token(role, name.clone(), scopes.clone(), ttl, wait_for_layout).await?;
    store.close().await;
    let ttl_ms = ttl.as_millis() as u64;
    let new = NewToken { id: token.id(), role, name, scopes, ttl_ms, token: token.to_string() };
    if !context.quiet {
        eprintln!(
            "token {} for role {role}, single use, valid for {}",
            new.id,
            humantime::format_duration(ttl)
        );
    }
    context.format.print(&new, |new| new.token.clone())
}

fn row(token: &TokenRecord) -> Vec<String> {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    vec![
        token.id.to_string(),
        token.role.to_string(),
        or_dash(token.name.as_ref().map(ToString::to_string)),
        words(&token.scopes),
        time(token.expires_ms),
        or_dash(token.created_by.as_ref().map(|by| by.name.to_string())),
        or_dash(token.used.as_ref().map(|(name, _)| name.to_string())),
    ]
}

fn words(scopes: &[Scope]) -> String {
    let words: Vec<String> = scopes.iter().map(ToString::to_string).collect();
    if words.is_empty() { "-".into() } else { words.join(" ") }
}

pub(crate) async fn revoke(context: &Context, name: NodeName, role: Option<Role>) -> Result<(), Failure> {
    let store = context.connect().await?;
    let revoked = store.revoke(name, role).await?;
    store.close().await;
    context.format.print(&revoked, |revoked| format!("revoked: {revoked}"))?;
    if revoked.role == Role::Metadata && !context.quiet {
        let name = revoked.name;
        eprintln!(
            "{name} is permanently rejected, but it also had the cluster CA's private key: if that key may \
             have leaked, the cluster needs a new CA (see SECURITY.md)"
        );
    }
    Ok(())
}

pub(crate) async fn user(context: &Context, command: UserCommand) -> Result<(), Failure> {
    match command {
        UserCommand::Init { join: token, dir } => join::user(&token, &dir).await,
        UserCommand::Ls => {
            let store = context.connect().await?;
            let users = store.users().await?;
            store.close().await;
            context.format.print(&users, |all| {
                table(&["user", "scopes"], all.iter().map(|u| vec![u.name.to_string(), words(&u.scopes)]))
            })
        }
        UserCommand::Set { name, scopes } => {
            let store = context.connect().await?;
            let done = format!("scopes of {name}: {}", words(&scopes));
            store.set_scopes(User { name, scopes }).await?;
            store.close().await;
            context.confirm(done);
            Ok(())
        }
    }
}

/// Links to the dashboards, one a line.
pub(crate) async fn dashboard(context: &Context) -> Result<(), Failure> {
    let store = context.connect().await?;
    let links = store.dashboards().await?;
    store.close().await;
    context.format.print(&links, |links| links.join("\n"))
}
