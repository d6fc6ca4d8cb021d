//! `wmall pool` and `wmall bucket`: manage storage pools and buckets.

mod pools;

use clap::Subcommand;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_client_store::{Client, ClientError};
use wmall_proto::pool::{Bucket, BucketChange, BucketRules};
use wmall_proto::sharing::Setting;
use wmall_proto::versions::Versioning;
use wmall_proto::{BucketName, ErrorCode, PoolName};
use wmall_transport::Identity;

pub(crate) use self::pools::{PoolCommand, run_pool_command};
use super::lifecycle::{self, LifecycleCommand, MoveArgs};
use super::rights::{self, RightsCommand};
use crate::cmd::context::Context;
use crate::cmd::parse::{Quota, parse_duration, parse_quota, parse_quota_bytes, parse_retention};
use crate::cmd::render::{format_redundancy_grades, format_versioning};
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, format_timestamp};

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Create a bucket.
    Create {
        /// Name of the new bucket.
        #[arg(value_parser = crate::cmd::parse::parse_bucket)]
        name: BucketName,
        /// Pool that stores the bucket's objects. [default: the oldest pool]
        #[arg(long)]
        pool: Option<PoolName>,
        /// Encrypt the bucket's objects on the client, as `wmall seal init` does.
        #[arg(long)]
        sealed: bool,
        #[command(flatten)]
        rules: BucketRuleArgs,
    },
    /// Change a bucket's retention, undelete period, quotas, versioning or public access.
    ///
    /// Settings that are not given keep their values.
    Set {
        /// Name of the bucket.
        name: BucketName,
        /// Let anonymous callers of a gateway read and list the bucket. `--public=false` ends that.
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
        public: Option<bool>,
        /// Keep every replaced or removed version until it is deleted. `--versioning=false` suspends that.
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
        versioning: Option<bool>,
        #[command(flatten)]
        rules: BucketRuleArgs,
    },
    /// List the buckets.
    Ls,
    /// Show a bucket's usage and rules.
    Show {
        /// Name of the bucket.
        name: BucketName,
    },
    /// Count a bucket's objects by redundancy grade.
    ///
    /// An object has the worst grade of any of its chunks. This scans every object in the bucket.
    Grades {
        /// Name of the bucket.
        name: BucketName,
    },
    /// Re-encode objects into another pool, as a job. Names, CIDs, attributes and retention stay.
    ///
    /// Without --prefix and --older-than, later uploads go to the new pool too.
    Move(MoveArgs),
    /// Manage the rules that move or expire objects by age.
    #[command(subcommand)]
    Lifecycle(LifecycleCommand),
    /// Manage the rights by prefix that callers of a gateway have in addition to their scopes.
    #[command(subcommand)]
    Rights(RightsCommand),
    /// Remove an empty bucket.
    Rm {
        /// Name of the bucket.
        name: BucketName,
        /// Also permanently delete the bucket's removed objects that could still be restored.
        #[arg(long)]
        purge: bool,
    },
}

/// Options that set a bucket's retention, undelete period and quotas.
#[derive(Debug, clap::Args)]
pub(crate) struct BucketRuleArgs {
    /// How long an object is protected from removal and replacement after it is written, such as `365days`
    /// or `forever`. Retention can be lengthened but never shortened.
    #[arg(long, value_parser = parse_retention, value_name = "TIME")]
    pub(crate) retain: Option<std::time::Duration>,
    /// How long a removed or replaced object can still be restored. [default for a new bucket: 1day]
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    pub(crate) undelete: Option<std::time::Duration>,
    /// Quota on the total size of the bucket's objects, such as 10T, or `none`. Removed objects and
    /// unfinished uploads count towards it.
    #[arg(long, value_parser = parse_quota_bytes, value_name = "N")]
    pub(crate) max_bytes: Option<Quota>,
    /// Quota on the number of objects in the bucket, or `none`. Removed objects count towards it.
    #[arg(long, value_parser = parse_quota, value_name = "N")]
    pub(crate) max_objects: Option<Quota>,
}

fn saturating_millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn rules_from_args(args: &BucketRuleArgs) -> BucketRules {
    let default = BucketRules::default();
    BucketRules {
        retention_ms: args.retain.map_or(default.retention_ms, saturating_millis),
        undelete_ms: args.undelete.map_or(default.undelete_ms, saturating_millis),
        max_objects: args.max_objects.and_then(|q| q.0),
        max_bytes: args.max_bytes.and_then(|q| q.0),
    }
}

fn bucket_change_from_args(args: &BucketRuleArgs) -> BucketChange {
    BucketChange {
        retention_ms: args.retain.map(saturating_millis),
        undelete_ms: args.undelete.map(saturating_millis),
        max_objects: args.max_objects.map(|q| q.0),
        max_bytes: args.max_bytes.map(|q| q.0),
    }
}

pub(crate) async fn run_bucket_command(
    context: &Context,
    command: BucketCommand,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let buckets = match command {
        BucketCommand::Create {
            name,
            pool,
            sealed,
            rules: args,
        } => {
            store
                .create_bucket(name.clone(), pool.as_ref(), rules_from_args(&args))
                .await?;
            context.print_notice(format!("created bucket {name}"));
            warn_about_retention(&args);

            if sealed {
                let retry = format!(
                    "the bucket exists, but may not be sealed; run `wmall seal init {name}`"
                );
                super::seal::seal_bucket(context, &store, &name)
                    .await
                    .inspect_err(|_| eprintln!("{retry}"))?;
            }

            store.close().await;
            return Ok(());
        }
        BucketCommand::Set {
            name,
            public,
            versioning,
            rules,
        } => {
            if let Some(is_enabled) = versioning {
                let wanted = if is_enabled {
                    Versioning::Enabled
                } else {
                    Versioning::Suspended
                };
                store
                    .configure(name.clone(), Setting::Versioning(wanted))
                    .await?;
            }

            if let Some(public) = public {
                store.set_public(name.clone(), public).await?;
            }
            if public.or(versioning).is_none()
                || bucket_change_from_args(&rules) != BucketChange::default()
            {
                store
                    .change_bucket(name.clone(), bucket_change_from_args(&rules))
                    .await?;
            }

            store.close().await;
            context.print_notice(format!("changed bucket {name}"));
            warn_about_retention(&rules);
            return Ok(());
        }
        BucketCommand::Rm { name, purge } => {
            store.remove_bucket(name, purge).await?;
            store.close().await;
            return Ok(());
        }
        BucketCommand::Move(args) => {
            lifecycle::start_move(context, &store, args).await?;
            store.close().await;
            return Ok(());
        }
        BucketCommand::Lifecycle(command) => {
            lifecycle::run(context, &store, command).await?;
            store.close().await;
            return Ok(());
        }
        BucketCommand::Rights(command) => {
            rights::run(context, &store, command).await?;
            store.close().await;
            return Ok(());
        }
        BucketCommand::Ls => store.buckets().await?,
        BucketCommand::Grades { name } => {
            let counts = store.bucket_grades(name).await?;
            store.close().await;
            return context.format.print(&counts, |counts| {
                format!("objects: {}", format_redundancy_grades(counts))
            });
        }
        BucketCommand::Show { name } => vec![store.bucket(name).await?],
    };

    print_buckets(context, &store, buckets).await
}

async fn print_buckets(
    context: &Context,
    store: &Client,
    buckets: Vec<Bucket>,
) -> Result<(), Failure> {
    let topology = store.current_topology().await?;
    // Fetch the buckets' access rights only for an admin. A request without permission would leave
    // a denial in the audit log.
    let is_operator = Identity::load(&context.client_config()?.identity_dir)
        .is_ok_and(|identity| identity.peer().role == wmall_proto::Role::Admin);
    let buckets = fetch_bucket_settings(store, buckets, is_operator).await?;
    store.close().await;

    let pool_name = |b: &Bucket| {
        topology
            .pools
            .get(&b.pool)
            .map_or_else(|| b.pool.0.to_string(), |t| t.pool.name.to_string())
    };
    context.format.print(&buckets, |buckets| {
        format_table(
            &[
                "name",
                "pool",
                "objects",
                "bytes",
                "removed",
                "retention",
                "undelete",
                "created",
                "public",
                "versioning",
            ],
            buckets.iter().map(
                |ShownBucket {
                     bucket: b,
                     public,
                     partly_public,
                     versioning,
                 }| {
                    let usage_cell =
                        |used: String, charged: String, quota: Option<String>| match quota {
                            Some(quota) if charged != used => {
                                format!("{used} (quota: {charged} of {quota})")
                            }
                            Some(quota) => format!("{used} of {quota}"),
                            None => used,
                        };
                    let objects = usage_cell(
                        b.objects.to_string(),
                        (b.objects + b.trash).to_string(),
                        b.rules.max_objects.map(|n| n.to_string()),
                    );
                    let size = usage_cell(
                        format_bytes(b.bytes),
                        format_bytes(b.all_bytes()),
                        b.rules.max_bytes.map(format_bytes),
                    );

                    let retain = format_period(b.rules.retention_ms);
                    let undelete = format_period(b.rules.undelete_ms);
                    let trash = format!("{} ({})", b.trash, format_bytes(b.trash_bytes));
                    let public = match (public, partly_public) {
                        (true, _) => "yes",
                        (_, Some(true)) => "partly",
                        _ => "no",
                    }
                    .into();

                    vec![
                        b.name.to_string(),
                        pool_name(b),
                        objects,
                        size,
                        trash,
                        retain,
                        undelete,
                        format_timestamp(b.created_ms),
                        public,
                        format_versioning(*versioning),
                    ]
                },
            ),
        )
    })
}

/// A bucket with its usage and rules.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct ShownBucket {
    #[serde(flatten)]
    bucket: Bucket,
    /// Whether anonymous callers of a gateway may read and list the bucket.
    public: bool,
    /// Whether the bucket's rights give anonymous callers access to some of its objects. Null
    /// unless the caller is an operator.
    partly_public: Option<bool>,
    /// Whether the bucket keeps and locks versions.
    versioning: Versioning,
}

/// Fetches each bucket's public access and versioning. A bucket that no longer exists is reported
/// as private and unversioned.
async fn fetch_bucket_settings(
    store: &Client,
    buckets: Vec<Bucket>,
    with_rights: bool,
) -> Result<Vec<ShownBucket>, ClientError> {
    const MAX_CONCURRENT_BUCKET_LOOKUPS: usize = 16;
    let may_be_public = store.supports_gateways().await?;

    let fetch = |bucket: Bucket| async move {
        let public = may_be_public
            && match store.is_public(bucket.name.clone()).await {
                Err(error) if error.code() == ErrorCode::NotFound => false,
                result => result?,
            };
        let versioning = match store.versioning(bucket.name.clone()).await {
            Err(error) if error.code() == ErrorCode::NotFound => Versioning::Off,
            result => result?,
        };

        let partly_public =
            match OptionFuture::from(with_rights.then(|| store.sharing(bucket.name.clone()))).await
            {
                Some(Err(error)) if error.code() == ErrorCode::NotFound => None,
                result => result.transpose()?.map(|sharing| {
                    !sharing.block.unwrap_or_default().ignores_rights
                        && sharing.rights.iter().any(|right| right.user.is_none())
                }),
            };

        Ok(ShownBucket {
            bucket,
            public,
            partly_public,
            versioning,
        })
    };

    stream::iter(buckets)
        .map(fetch)
        .buffered(MAX_CONCURRENT_BUCKET_LOOKUPS)
        .try_collect()
        .await
}

/// Prints the date until which a new retention period locks objects. Ignores `--quiet`, because retention
/// cannot be undone.
fn warn_about_retention(args: &BucketRuleArgs) {
    /// The end of the year 9999, beyond which dates cannot be printed.
    const MAX_PRINTABLE_DATE_MS: u64 = 253_402_300_799_000;

    let Some(retention_ms) = args.retain.map(saturating_millis).filter(|ms| *ms > 0) else {
        return;
    };

    let end = match wmall_runtime::clock::now_ms().saturating_add(retention_ms) {
        end if end > MAX_PRINTABLE_DATE_MS => "forever".into(),
        end => format!("until {}", format_timestamp(end)),
    };
    eprintln!("an object written now is locked {end}; retention cannot be shortened");
}

/// Formats a duration in milliseconds for display.
fn format_period(ms: u64) -> String {
    match ms {
        0 => "-".into(),
        wmall_proto::pool::RETAIN_FOREVER_MS => "forever".into(),
        ms => humantime::format_duration(std::time::Duration::from_millis(ms)).to_string(),
    }
}
