//! `wmall bucket move` and `wmall bucket lifecycle`.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use wmall_client::Client;
use wmall_proto::lifecycle::{
    Action, Destination, LifecycleRule, MovePlan, MoveRequest, RuleFilter, RuleVersions, Selection,
};
use wmall_proto::{BucketName, PoolName};
use wmall_runtime::human::show_ms;

use crate::cmd::cluster::job::{describe, wait_for_job};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket, parse_bytes, parse_duration};
use crate::cmd::render::fields;
use crate::exit::Outcome;
use crate::output::{bytes, table, time};

#[derive(Debug, Args)]
pub(crate) struct ObjectArgs {
    /// Name of the bucket.
    #[arg(value_parser = parse_bucket)]
    name: BucketName,
    /// Only objects whose names start with this.
    #[arg(long)]
    prefix: Option<String>,
    /// Only objects that were written at least this long ago, such as 30d.
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    older_than: Option<Duration>,
    /// Move at most this many bytes of content per second, such as 50M.
    #[arg(long, value_parser = parse_bytes, value_name = "N")]
    rate: Option<u64>,
}

impl ObjectArgs {
    fn selection(&self) -> Selection {
        let older_than_ms = self
            .older_than
            .unwrap_or_default()
            .as_millis()
            .try_into()
            .unwrap_or(u64::MAX);
        Selection {
            prefix: self.prefix.clone().unwrap_or_default(),
            older_than_ms,
        }
    }

    fn destination(&self, pool: PoolName) -> Destination {
        Destination {
            pool,
            bytes_per_second: self.rate,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    #[command(flatten)]
    objects: ObjectArgs,
    /// Pool to move the objects to.
    #[arg(long)]
    pool: PoolName,
    /// Show the space that the move needs and saves, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Wait for the job to finish.
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LifecycleCommand {
    /// Add a rule, or replace the rule with the same id. It also applies to the existing objects.
    #[command(group(ArgGroup::new("action").required(true).args(["pool", "expire"])))]
    Set {
        #[command(flatten)]
        objects: ObjectArgs,
        /// A name for the rule.
        id: String,
        /// Move the objects to this pool.
        #[arg(long)]
        pool: Option<PoolName>,
        /// Remove the objects, once their retention has ended.
        #[arg(long, conflicts_with = "rate", requires = "older_than")]
        expire: bool,
    },
    /// List a bucket's rules.
    Ls {
        /// Name of the bucket.
        name: BucketName,
    },
    /// Remove a rule. Objects that it has moved stay where they are.
    Rm {
        /// Name of the bucket.
        name: BucketName,
        /// Id of the rule.
        id: String,
    },
}

fn describe_plan(plan: &MovePlan) -> String {
    let change = if plan.released_bytes >= plan.needed_bytes {
        "saves"
    } else {
        "costs"
    };
    fields([
        (
            "moves",
            format!("{} object(s), {}", plan.objects, bytes(plan.bytes)),
        ),
        (
            "needs",
            format!("{} in the new pool", bytes(plan.needed_bytes)),
        ),
        ("releases", bytes(plan.released_bytes)),
        (
            change,
            bytes(plan.released_bytes.abs_diff(plan.needed_bytes)),
        ),
    ])
}

pub(super) async fn start_move(context: &Context, store: &Client, args: MoveArgs) -> Outcome {
    let request = MoveRequest {
        objects: args.objects.selection(),
        to: args.objects.destination(args.pool),
        bucket: args.objects.name,
    };
    if args.dry_run {
        return context
            .format
            .print(&store.plan_move(&request).await?, describe_plan);
    }
    let number = store.start_move(request).await?;
    context.confirm(format!(
        "started job {number}; follow it with `wmall job watch {number}`"
    ));
    let job = if args.wait {
        wait_for_job(context, store, number, Duration::MAX).await?
    } else {
        store.job(number).await?
    };
    context.format.print(&job, describe)
}

pub(super) async fn run(context: &Context, store: &Client, command: LifecycleCommand) -> Outcome {
    match command {
        LifecycleCommand::Set {
            objects, id, pool, ..
        } => {
            let action = pool.map_or(Action::Expire, |pool| {
                Action::Move(objects.destination(pool))
            });
            let rule = LifecycleRule {
                id,
                objects: objects.selection(),
                action,
                filter: RuleFilter::default(),
            };
            store.set_rule(objects.name.clone(), rule.clone()).await?;
            context.confirm(format!("set rule {} of bucket {}", rule.id, objects.name));
            if rule.age_ms(&store.bucket(objects.name).await?.rules) > rule.objects.older_than_ms {
                context.confirm(
                    "note: the bucket's retention is longer, and no object expires before its retention ends",
                );
            }
        }
        LifecycleCommand::Rm { name, id } => {
            store.remove_rule(name, id.clone()).await?;
            context.confirm(format!("removed rule {id}"));
        }
        LifecycleCommand::Ls { name } => {
            let row = |rule: &LifecycleRule| {
                let action = describe_action(rule);
                let rate = rule
                    .destination()
                    .and_then(|to| to.bytes_per_second)
                    .map_or("-".into(), |rate| format!("{}/s", bytes(rate)));
                vec![
                    rule.id.clone(),
                    rule.objects.prefix.clone(),
                    show_ms(rule.objects.older_than_ms),
                    action,
                    rate,
                ]
            };
            context
                .format
                .print(&store.lifecycle(name).await?, |rules| {
                    table(
                        &["id", "prefix", "older than", "action", "rate"],
                        rules.iter().map(row),
                    )
                })?;
        }
    }
    Ok(())
}

fn describe_action(LifecycleRule { action, filter, .. }: &LifecycleRule) -> String {
    let mut parts = vec![match action {
        Action::Move(to) => format!("move to {}", to.pool),
        Action::Expire => "expire".into(),
        Action::PruneMarkers => "prune delete markers".into(),
        Action::AbortUploads => "abort uploads".into(),
    }];
    if let RuleVersions::Noncurrent { keep } = filter.versions {
        parts.push("noncurrent versions".into());
        parts.extend((keep > 0).then(|| format!("except the newest {keep}")));
    }
    parts.extend(
        filter
            .tags
            .iter()
            .map(|(key, value)| format!("tag {key}={value}")),
    );
    parts.extend(
        filter
            .larger_than
            .map(|size| format!("over {}", bytes(size))),
    );
    parts.extend(
        filter
            .smaller_than
            .map(|size| format!("under {}", bytes(size))),
    );
    parts.extend(filter.from_ms.map(|ms| format!("from {}", time(ms))));
    parts.extend(filter.is_disabled.then(|| "disabled".into()));
    parts.join(", ")
}
