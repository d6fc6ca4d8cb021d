//! Commands for identities and access: `wmall node token`, `wmall node revoke`, `wmall user` and
//! `wmall dashboard`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::identity::{Scope, TokenId, TokenRecord, User};
use wmall_proto::join::JoinToken;
use wmall_proto::{NodeName, Role};

use super::grants::{self, GrantEnforcementArg};
use crate::cmd::context::Context;
use crate::cmd::nodes::join;
use crate::cmd::parse::parse_duration;
use crate::exit::Failure;
use crate::output::{format_table, format_timestamp};

/// The role that a certificate grants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// A metadata node.
    Metadata,
    /// A data node.
    Data,
    /// A validator of the ledger.
    Validator,
    /// A user who reads and writes files.
    Client,
    /// An operator with full access.
    Admin,
    /// An operator with read-only access to the cluster's state.
    Viewer,
    /// An S3 and HTTP gateway.
    Gateway,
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
            RoleName::Gateway => Self::Gateway,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a single-use token with which a node or user joins the cluster.
    ///
    /// The token is printed as the last line on stdout.
    Create {
        /// Role of the node or user that will join.
        #[arg(long, value_enum)]
        role: RoleName,
        /// Name of the node or user that will join. For a node it may be omitted, and the node then chooses
        /// an unused name.
        #[arg(long)]
        name: Option<NodeName>,
        /// Permission to grant the new user: BUCKET:read, BUCKET:write or BUCKET:admin. Use * as BUCKET for
        /// all buckets. Repeatable.
        #[arg(long = "scope", value_name = "SCOPE")]
        scopes: Vec<Scope>,
        /// Time until the token expires.
        #[arg(long, value_parser = parse_duration, default_value = "1h", value_name = "TIME")]
        ttl: Duration,
        /// Place no data on the joining data node's disks until they are approved with `wmall layout accept`
        /// and `wmall layout apply`.
        #[arg(long)]
        wait_for_layout: bool,
    },
    /// List the join tokens that have not expired.
    Ls,
    /// Revoke a join token.
    Rm {
        /// Id of the token, as shown by `wmall node token ls`.
        id: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// List all users and their permissions.
    Ls,
    /// Replace a user's permissions.
    ///
    /// With no scopes, all of the user's permissions are removed.
    Set {
        /// Name of the user.
        name: NodeName,
        /// Permissions to grant: BUCKET:read, BUCKET:write or BUCKET:admin. Use * as BUCKET for all buckets.
        scopes: Vec<Scope>,
    },
    /// Show or change whether data nodes serve users only with a read grant.
    ///
    /// With grants, scopes also apply to reads by CID. Upgrade all clients, gateways and validators first: those of
    /// earlier releases cannot read while grants are on.
    Grants {
        /// The new setting.
        setting: Option<GrantEnforcementArg>,
    },
    /// Join the cluster as a user, with a token.
    ///
    /// Obtains a certificate and writes a client configuration. In a directory that already has this user's
    /// identity, renews the certificate.
    Init {
        /// Join token from `wmall node token create`.
        #[arg(
            long,
            value_name = "TOKEN",
            env = "WMALL_TOKEN",
            hide_env_values = true
        )]
        join: JoinToken,
        /// Directory to write the identity and client.toml to.
        #[arg(long)]
        dir: PathBuf,
    },
}

/// A newly created join token, including its secret.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NewToken {
    id: TokenId,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl_ms: u64,
    token: String,
}

pub(crate) async fn run_token_command(
    context: &Context,
    command: TokenCommand,
) -> Result<(), Failure> {
    match command {
        TokenCommand::Create {
            role,
            name,
            scopes,
            ttl,
            wait_for_layout,
        } => create_join_token(context, role.into(), name, scopes, ttl, wait_for_layout).await,
        TokenCommand::Ls => {
            let store = context.connect().await?;
            let tokens = store.tokens().await?;
            store.close().await;

            context.format.print(&tokens, |all| {
                format_table(
                    &["id", "role", "name", "scopes", "expires", "by", "used"],
                    all.iter().map(token_row),
                )
            })
        }
        TokenCommand::Rm { id } => {
            let store = context.connect().await?;
            let tokens = store.tokens().await?;
            let found = tokens
                .iter()
                .find(|t| {
                    t.id.short()
                        .eq_ignore_ascii_case(wmall_runtime::text::hex_digits(&id))
                })
                .map(|t| t.id);
            let found = found.ok_or_else(|| {
                Failure::with_error_code("not_found", format!("there is no token {id}"))
                    .hint("`wmall node token ls`")
            })?;

            store.drop_token(found).await?;
            store.close().await;
            Ok(())
        }
    }
}

async fn create_join_token(
    context: &Context,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl: Duration,
    wait_for_layout: bool,
) -> Result<(), Failure> {
    if wait_for_layout && role != Role::Data {
        return Err(Failure::with_error_code(
            "bad_request",
            "only data nodes are part of the layout".to_string(),
        )
        .hint("omit --wait-for-layout"));
    }

    let store = context.connect().await?;
    let token = store
        .create_token(role, name.clone(), scopes.clone(), ttl, wait_for_layout)
        .await?;
    store.close().await;

    let ttl_ms = ttl.as_millis() as u64;
    let new = NewToken {
        id: token.id(),
        role,
        name,
        scopes,
        ttl_ms,
        token: token.to_string(),
    };
    if !context.quiet {
        eprintln!(
            "token {} for role {role}, single use, valid for {}",
            new.id,
            humantime::format_duration(ttl)
        );
    }
    context.format.print(&new, |new| new.token.clone())
}

fn token_row(token: &TokenRecord) -> Vec<String> {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    vec![
        token.id.to_string(),
        token.role.to_string(),
        or_dash(token.name.as_ref().map(ToString::to_string)),
        describe_scopes(&token.scopes),
        format_timestamp(token.expires_ms),
        or_dash(token.created_by.as_ref().map(|by| by.name.to_string())),
        or_dash(token.used.as_ref().map(|(name, _)| name.to_string())),
    ]
}

fn describe_scopes(scopes: &[Scope]) -> String {
    let words: Vec<String> = scopes.iter().map(ToString::to_string).collect();
    if words.is_empty() {
        "-".into()
    } else {
        words.join(" ")
    }
}

pub(crate) async fn revoke_identity(
    context: &Context,
    name: NodeName,
    role: Option<Role>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let revoked = store.revoke(name, role).await?;
    store.close().await;

    context
        .format
        .print(&revoked, |revoked| format!("revoked: {revoked}"))?;
    if revoked.role == Role::Metadata && !context.quiet {
        let name = revoked.name;
        eprintln!(
            "{name} is permanently rejected, but it also had the cluster CA's private key: if that key may \
             have leaked, the cluster needs a new CA (see docs/threat-model.md)"
        );
    }
    Ok(())
}

pub(crate) async fn run_user_command(
    context: &Context,
    command: UserCommand,
) -> Result<(), Failure> {
    match command {
        UserCommand::Init { join: token, dir } => join::join_as_user(&token, &dir).await,
        UserCommand::Grants { setting } => grants::run(context, setting).await,
        UserCommand::Ls => {
            let store = context.connect().await?;
            let users = store.users().await?;
            store.close().await;

            context.format.print(&users, |all| {
                format_table(
                    &["user", "scopes"],
                    all.iter()
                        .map(|u| vec![u.name.to_string(), describe_scopes(&u.scopes)]),
                )
            })
        }
        UserCommand::Set { name, scopes } => {
            let store = context.connect().await?;
            let done = format!("scopes of {name}: {}", describe_scopes(&scopes));
            store.set_scopes(User { name, scopes }).await?;
            store.close().await;
            context.print_notice(done);
            Ok(())
        }
    }
}

/// Prints a sign-in link for each dashboard, one per line.
pub(crate) async fn print_dashboard_sign_in_links(context: &Context) -> Result<(), Failure> {
    let store = context.connect().await?;
    let links = store.dashboards().await?;
    store.close().await;
    context.format.print(&links, |links| links.join("\n"))
}
