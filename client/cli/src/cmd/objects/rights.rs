//! `wmall bucket rights`: manages which users may access a bucket's objects.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use wmall_client_store::Client;
use wmall_proto::sharing::{Permission, Right, Setting};
use wmall_proto::{BucketName, NodeName};

use crate::cmd::context::Context;
use crate::exit::{Failure, Outcome};
use crate::output::format_table;

#[derive(Debug, Args)]
pub(crate) struct AccessRightArgs {
    /// Name of the bucket.
    name: BucketName,
    /// The user whose access keys have the right.
    #[arg(long, required_unless_present = "anyone")]
    user: Option<NodeName>,
    /// Anyone has the right, also without an access key.
    #[arg(long, conflicts_with = "user")]
    anyone: bool,
    /// Only the names that start with this text, which has no wildcards. [default: all names]
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Only the name that equals --prefix, and listings of exactly that prefix, which show all names below it.
    #[arg(long)]
    exact: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum RightsCommand {
    /// Give a right, or replace the one with the same user and prefix.
    Set {
        #[command(flatten)]
        right: AccessRightArgs,
        /// What the right allows.
        #[arg(required = true, value_delimiter = ',', value_parser = permission_parser())]
        permissions: Vec<Permission>,
    },
    /// List a bucket's rights.
    Ls {
        /// Name of the bucket.
        name: BucketName,
    },
    /// Remove a right.
    Rm(AccessRightArgs),
}

fn permission_parser() -> impl TypedValueParser<Value = Permission> {
    let all = || Permission::EVERY.iter().copied();
    PossibleValuesParser::new(all().map(Permission::as_str)).try_map(move |name| {
        all()
            .find(|known| known.as_str() == name)
            .ok_or("unknown permission")
    })
}

fn access_right_row(right: &Right) -> Vec<String> {
    vec![
        right
            .user
            .as_ref()
            .map_or("(anyone)".into(), NodeName::to_string),
        match (right.is_exact, right.prefix.as_str()) {
            (true, "") => "(a listing of all names)".into(),
            (true, name) => name.into(),
            (false, prefix) => format!("{prefix}…"),
        },
        Vec::from_iter(
            right
                .permissions
                .iter()
                .map(|permission| permission.as_str()),
        )
        .join(" "),
    ]
}

pub(super) async fn run(context: &Context, store: &Client, command: RightsCommand) -> Outcome {
    let (args, permissions) = match command {
        RightsCommand::Set { right, permissions } => (right, permissions),
        // Setting a right with no permissions removes it.
        RightsCommand::Rm(right) => (right, Vec::new()),
        RightsCommand::Ls { name } => {
            return context
                .format
                .print(&store.sharing(name).await?.rights, |rights| {
                    format_table(
                        &["user", "names", "permissions"],
                        rights.iter().map(access_right_row),
                    )
                });
        }
    };

    let right = Right {
        user: args.user,
        prefix: args.prefix.unwrap_or_default(),
        is_exact: args.exact,
        permissions: permissions.into_iter().collect(),
    };
    if right.prefix.ends_with('*') && !right.is_exact && !right.permissions.is_empty() {
        return Err(Failure::usage("a prefix has no wildcards").hint("omit the final `*`"));
    }

    store
        .configure(args.name.clone(), Setting::Right(right))
        .await?;
    context.print_notice(format!("changed the rights of bucket {}", args.name));
    Ok(())
}
