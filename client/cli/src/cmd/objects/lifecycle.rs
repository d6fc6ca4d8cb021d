//! `wmall bucket move` and `wmall bucket lifecycle`: move objects to another pool, and manage the
//! rules that move or expire objects automatically.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use wmall_client_store::Client;
use wmall_proto::capacity::CapacityReport;
use wmall_proto::lifecycle::{
    Action, Destination, LifecycleRule, MovePlan, MoveRequest, RuleFilter, RulePlan, Selection,
};
use wmall_proto::{BucketName, PoolName};
use wmall_runtime::human::show_ms;

use crate::cmd::cluster::job::{describe_job, job_progress, wait_for_job};
use crate::cmd::consent::{self, ConfirmationArgs};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket, parse_bytes, parse_duration};
use crate::cmd::render::format_fields;
use crate::cmd::render::{describe_lifecycle_action, describe_lifecycle_effect};
use crate::exit::Outcome;
use crate::output::{format_bytes, format_table};

#[derive(Debug, Args)]
pub(crate) struct ObjectSelectionArgs {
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

impl ObjectSelectionArgs {
    fn to_selection(&self) -> Selection {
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

    fn move_destination(&self, pool: PoolName) -> Destination {
        Destination {
            pool,
            bytes_per_second: self.rate,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    #[command(flatten)]
    objects: ObjectSelectionArgs,
    /// Pool to move the objects to.
    #[arg(long)]
    pool: PoolName,
    /// Show the space that the move needs and saves, and its peak. Change nothing.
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
        objects: ObjectSelectionArgs,
        /// A name for the rule.
        id: String,
        /// Move the objects to this pool.
        #[arg(long)]
        pool: Option<PoolName>,
        /// Remove the objects, once their retention has ended.
        #[arg(long, conflicts_with = "rate", requires = "older_than")]
        expire: bool,
        #[command(flatten)]
        consent: ConfirmationArgs,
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

/// What moving objects to another pool would do, and how full it would make the cluster.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct MoveForecast {
    #[serde(flatten)]
    plan: MovePlan,
    /// How full the cluster would be at its fullest point during the move: its completeness ratio,
    /// in millionths.
    peak_ppm: u64,
    /// How full the cluster would be after the move, once the pieces in the old pool are deleted:
    /// its completeness ratio, in millionths.
    final_ppm: u64,
    /// Whether the move would have to pause when the cluster is fullest, to leave free space for
    /// users' uploads.
    waits_for_space: bool,
}

impl MoveForecast {
    fn new(plan: MovePlan, capacity: &CapacityReport) -> Self {
        let both_copies_ppm = capacity.fullness_ppm_after_writing(plan.needed_bytes);
        let ceiling =
            capacity.max_fullness_ppm_for_moves(plan.released_bytes > plan.needed_bytes, 0);
        let peak_ppm = both_copies_ppm.min(ceiling).max(capacity.ratio_ppm);

        Self {
            plan,
            peak_ppm,
            final_ppm: both_copies_ppm.saturating_sub(capacity.share_ppm(plan.released_bytes)),
            waits_for_space: both_copies_ppm > peak_ppm,
        }
    }
}

fn describe_forecast(forecast: &MoveForecast) -> String {
    let plan = &forecast.plan;
    let fullness = |ratio_ppm| {
        CapacityReport {
            ratio_ppm,
            ..CapacityReport::default()
        }
        .fullness()
    };
    let pause = match forecast.waits_for_space {
        false => "",
        true if forecast.final_ppm > forecast.peak_ppm => {
            "; the move stops there until disks are added"
        }
        true => {
            "; the move then waits for old pieces to be deleted, up to a day after their upload"
        }
    };
    let change = if plan.released_bytes >= plan.needed_bytes {
        "saves"
    } else {
        "costs"
    };

    format_fields([
        (
            "moves",
            format!("{} object(s), {}", plan.objects, format_bytes(plan.bytes)),
        ),
        (
            "needs",
            format!("{} in the new pool", format_bytes(plan.needed_bytes)),
        ),
        ("releases", format_bytes(plan.released_bytes)),
        (
            change,
            format_bytes(plan.released_bytes.abs_diff(plan.needed_bytes)),
        ),
        ("peak", fullness(forecast.peak_ppm) + pause),
        ("afterwards", fullness(forecast.final_ppm)),
    ])
}

pub(super) async fn start_move(context: &Context, store: &Client, args: MoveArgs) -> Outcome {
    let request = MoveRequest {
        objects: args.objects.to_selection(),
        to: args.objects.move_destination(args.pool),
        bucket: args.objects.name,
    };

    if args.dry_run {
        let forecast = MoveForecast::new(
            store.plan_move(&request).await?,
            &store.status().await?.capacity,
        );
        return context.format.print(&forecast, describe_forecast);
    }

    let number = store.start_move(request).await?;
    context.print_notice(format!(
        "started job {number}; follow it with `wmall job watch {number}`"
    ));

    let job = if args.wait {
        wait_for_job(context, store, number, Duration::MAX).await?
    } else {
        store.job(number).await?
    };
    context
        .format
        .print(&job_progress(store, job).await, describe_job)
}

pub(super) async fn run(context: &Context, store: &Client, command: LifecycleCommand) -> Outcome {
    match command {
        LifecycleCommand::Set {
            objects,
            id,
            pool,
            consent,
            ..
        } => {
            let action = pool.map_or(Action::Expire, |pool| {
                Action::Move(objects.move_destination(pool))
            });
            let rule = LifecycleRule {
                id,
                objects: objects.to_selection(),
                action,
                filter: RuleFilter::default(),
            };
            set_lifecycle_rule(context, store, objects.name, rule, consent).await?;
        }
        LifecycleCommand::Rm { name, id } => {
            store.remove_rule(name, id.clone()).await?;
            context.print_notice(format!("removed rule {id}"));
        }
        LifecycleCommand::Ls { name } => {
            let row = |rule: &LifecycleRule| {
                let action = describe_lifecycle_action(rule);
                let rate = rule
                    .destination()
                    .and_then(|to| to.bytes_per_second)
                    .map_or("-".into(), |rate| format!("{}/s", format_bytes(rate)));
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
                    format_table(
                        &["id", "prefix", "older than", "action", "rate"],
                        rules.iter().map(row),
                    )
                })?;
        }
    }
    Ok(())
}

/// Sets a lifecycle rule. At a terminal, first asks for confirmation if the rule may remove
/// existing objects.
async fn set_lifecycle_rule(
    context: &Context,
    store: &Client,
    bucket: BucketName,
    rule: LifecycleRule,
    consent: ConfirmationArgs,
) -> Outcome {
    let plan: Option<RulePlan> = store.plan_rule(&bucket, &rule).await?;
    let mut effect = describe_lifecycle_effect(&rule, plan);
    if rule.action == Action::Expire && store.versioning(bucket.clone()).await?.is_enabled() {
        effect += "; with versioning, that adds delete markers and frees no space";
    }

    if consent.dry_run {
        return context.format.print(&plan, |_| effect.clone());
    }

    let removes_now = rule.destination().is_none() && plan.is_none_or(|plan| plan.objects > 0);
    consent::confirm_if_interactive(
        consent.yes || !removes_now,
        &format!("This rule will {effect}."),
    )
    .await?;

    store.set_rule(bucket.clone(), rule.clone()).await?;
    context.print_notice(format!("set rule {} of bucket {bucket}: {effect}", rule.id));

    let mirrors = store.upkeep().await?.mirrors;
    if rule.action == Action::Expire && mirrors.iter().any(|mirror| mirror.bucket == bucket) {
        context
            .print_notice("note: an object expires only after the bucket's mirrors have copied it");
    }
    if rule.age_ms(&store.bucket(bucket).await?.rules) > rule.objects.older_than_ms {
        context.print_notice(
            "note: the bucket's retention is longer, \
             and no object expires before its retention ends",
        );
    }

    Ok(())
}
