//! `wmall key` and `wmall share`: access keys for gateways, and presigned URLs.

use std::io::{BufRead, IsTerminal, Read};
use std::time::Duration;

use clap::Subcommand;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_gateway::{MAX_PRESIGNED, Signer};
use wmall_proto::NodeName;
use wmall_proto::access_key::{AccessKey, ImportedKey, KeyId};
use wmall_proto::identity::Scope;

use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket_and_object_name, parse_duration};
use crate::exit::Failure;
use crate::output::{format_table, format_timestamp, line};

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// Create an access key, and print its secret once.
    Create(KeyArgs),
    /// Keep a key of another S3 service, so that its clients need no new one. Reads the secret from standard input.
    Import {
        /// The access key id that the clients use.
        id: String,
        #[command(flatten)]
        args: KeyArgs,
    },
    /// List the access keys.
    Ls,
    /// Remove an access key. It stops working within two seconds.
    Rm {
        /// Id of the key, as shown by `wmall key ls`.
        id: String,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct KeyArgs {
    /// User that the key acts for.
    #[arg(long)]
    user: NodeName,
    /// Limit the key to this permission, such as BUCKET:read. Repeatable. [default: all of the user's]
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<Scope>,
    /// Time until the key expires, such as 90d. [default: never]
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    ttl: Option<Duration>,
}

/// An access key, without its secret.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownKey {
    #[serde(flatten)]
    key: AccessKey,
    /// The id that the clients of an imported key use.
    imported_as: Option<String>,
}

fn read_secret() -> Result<String, Failure> {
    let mut input = std::io::stdin().lock().take(1024);
    let mut bytes = Vec::new();
    let read = if std::io::stdin().is_terminal() {
        eprint!("secret: ");
        input.read_until(b'\n', &mut bytes)
    } else {
        input.read_to_end(&mut bytes)
    };
    read.map_err(|why| Failure::local("reading the secret", &why))?;

    let text = wmall_proto::text::decode(&bytes)
        .ok_or_else(|| Failure::usage("the secret is not text").hint("save it as UTF-8"))?;
    Ok(wmall_proto::text::trim(&text).into())
}

/// A newly created access key, including its secret.
#[derive(Serialize, JsonSchema)]
pub(crate) struct NewKey {
    id: KeyId,
    secret: String,
}

pub(crate) async fn run_key_command(context: &Context, command: KeyCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    match command {
        KeyCommand::Create(KeyArgs { user, scopes, ttl }) => {
            let (id, secret) = store.create_key(user, scopes, ttl).await?;
            let show = |key: &NewKey| {
                format!(
                    "AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}",
                    key.id, key.secret
                )
            };
            context.format.print(
                &NewKey {
                    id,
                    secret: secret.expose(),
                },
                show,
            )?;
            context.print_notice("the secret is not shown again");
        }
        KeyCommand::Import {
            id,
            args: KeyArgs { user, scopes, ttl },
        } => {
            store
                .import_key(
                    ImportedKey {
                        name: id.clone(),
                        secret: read_secret()?,
                    },
                    user,
                    scopes,
                    ttl,
                )
                .await?;
            context.print_notice(format!("imported access key {id}"));
        }
        KeyCommand::Ls => {
            let mut imported = store.imported_keys().await?;
            let keys = Vec::from_iter(store.keys().await?.into_iter().map(|key| ShownKey {
                imported_as: imported.remove(&key.id),
                key,
            }));

            let row = |ShownKey { key, imported_as }: &ShownKey| {
                let scopes: Vec<String> = key.scopes.iter().map(ToString::to_string).collect();
                let scopes = if scopes.is_empty() {
                    "as the user".into()
                } else {
                    scopes.join(" ")
                };
                vec![
                    imported_as
                        .as_ref()
                        .map_or(key.id.to_string(), |name| format!("{name} ({})", key.id)),
                    key.user.to_string(),
                    scopes,
                    format_timestamp(key.created_ms),
                    key.expires_ms
                        .map_or_else(|| "never".into(), format_timestamp),
                ]
            };
            context.format.print(&keys, |keys| {
                format_table(
                    &["id", "user", "scopes", "created", "expires"],
                    keys.iter().map(row),
                )
            })?;
        }
        KeyCommand::Rm { id } => {
            store.remove_key(KeyId::of_name(&id)).await?;
            context.print_notice(format!("removed access key {id}"));
        }
    }

    store.close().await;
    Ok(())
}

#[derive(Debug, clap::Args)]
pub(crate) struct ShareArgs {
    /// Object to share.
    #[arg(value_name = "BUCKET/NAME")]
    object: String,
    /// Time until the URL expires, at most 7 days.
    #[arg(long, value_parser = parse_duration, default_value = "1h", value_name = "TIME")]
    ttl: Duration,
}

pub(crate) fn print_presigned_url(args: &ShareArgs) -> Result<(), Failure> {
    let (bucket, Some(name)) =
        parse_bucket_and_object_name(args.object.trim_start_matches("s3://"))
            .map_err(Failure::usage)?
    else {
        return Err(Failure::usage("name one object, as BUCKET/NAME"));
    };
    if !(Duration::from_secs(1)..=MAX_PRESIGNED).contains(&args.ttl) {
        return Err(Failure::usage("--ttl must be between 1 second and 7 days"));
    }

    let hint = "set AWS_ENDPOINT_URL to the gateway's URL, and export the two lines that `wmall key create` prints";
    let variable = |name| {
        std::env::var(name)
            .map(|value| value.trim().to_string())
            .map_err(|_| Failure::usage(format!("{name} is not set")).hint(hint))
    };
    let signer = Signer {
        endpoint: variable("AWS_ENDPOINT_URL")?,
        region: variable("AWS_REGION")
            .or_else(|_| variable("AWS_DEFAULT_REGION"))
            .unwrap_or_else(|_| "us-east-1".into()),
        key: variable("AWS_ACCESS_KEY_ID")?,
        secret: variable("AWS_SECRET_ACCESS_KEY")?,
    };

    let host = ["http://", "https://"]
        .iter()
        .find_map(|scheme| signer.endpoint.strip_prefix(scheme));
    if host.is_none_or(|host| {
        host.trim_end_matches('/').is_empty() || host.trim_end_matches('/').contains('/')
    }) {
        return Err(Failure::usage(
            "AWS_ENDPOINT_URL must be a URL without a path, such as https://s3.example.org",
        ));
    }

    line(&signer.presign(
        &format!("{bucket}/{name}"),
        ::time::OffsetDateTime::now_utc(),
        args.ttl,
    ))
}
