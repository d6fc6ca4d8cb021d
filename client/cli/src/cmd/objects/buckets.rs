//! `ls`, `pool`, `bucket`.

use clap::Subcommand;
use wmall_proto::pool::{Bucket, BucketChange, BucketRules};
use wmall_proto::{BucketName, PoolName, Scheme};

use crate::cmd::context::Context;
use crate::cmd::parse::{
    Quota, parse_duration, parse_groups, parse_quota, parse_quota_bytes, parse_retention,
};
use crate::cmd::render::grades;
use crate::exit::Failure;
use crate::output::{bytes, table, time};

#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// Make a pool.
    Create {
        /// Its name.
        name: PoolName,
        /// Copies, such as 3x, or Reed-Solomon pieces, such as rs:4+2.
        #[arg(long)]
        scheme: Scheme,
        /// Placement groups; a power of two up to 65536.
        #[arg(long, value_parser = parse_groups, default_value = "1024", value_name = "N")]
        pgs: u8,
    },
    /// All pools.
    Ls,
}

#[derive(Debug, Subcommand)]
pub(crate) enum BucketCommand {
    /// Make a bucket.
    Create {
        /// Its name.
        name: BucketName,
        /// Its pool. [default: the one that was made first]
        #[arg(long)]
        pool: Option<PoolName>,
        #[command(flatten)]
        rules: BucketRuleArgs,
    },
    /// Change what is asked of a bucket: retention, grace, quotas.
    Set {
        /// Its name.
        name: BucketName,
        #[command(flatten)]
        rules: BucketRuleArgs,
    },
    /// All buckets.
    Ls,
    /// One bucket.
    Show {
        /// Its name.
        name: BucketName,
    },
    /// How safe a bucket is: its objects by the worst grade of their chunks. Walks through all of them.
    Grades {
        /// Its name.
        name: BucketName,
    },
    /// Remove an empty bucket.
    Rm {
        /// Its name.
        name: BucketName,
        /// And what was removed from it and could still be had back.
        #[arg(long)]
        purge: bool,
    },
}

/// The rules of a bucket, as its owner sets them.
#[derive(Debug, clap::Args)]
pub(crate) struct BucketRuleArgs {
    /// How long an object is protected from removal and replacement after it is written, such as `365days`
    /// or `forever`. Retention can be lengthened but never shortened.
    #[arg(long, value_parser = parse_retention, value_name = "TIME")]
    pub(crate) retain: Option<std::time::Duration>,
    /// For so long a removed object can be had back. [default: 1day]
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    pub(crate) undelete: Option<std::time::Duration>,
    /// The most bytes that its objects may add up to, removed ones and parts of uploads included, or none.
    #[arg(long, value_parser = parse_quota_bytes, value_name = "N")]
    pub(crate) max_bytes: Option<Quota>,
    /// The most objects it may hold, removed ones included, or none.
    #[arg(long, value_parser = parse_quota, value_name = "N")]
    pub(crate) max_objects: Option<Quota>,
}

fn millis(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn rules(args: &BucketRuleArgs) -> BucketRules {
    let default = BucketRules::default();
    BucketRules {
        retention_ms: args.retain.map_or(default.retention_ms, millis),
        undelete_ms: args.undelete.map_or(default.undelete_ms, millis),
        max_objects: args.max_objects.and_then(|q| q.0),
        max_bytes: args.max_bytes.and_then(|q| q.0),
    }
}

fn change(args: &BucketRuleArgs) -> BucketChange {
    BucketChange {
        retention_ms: args.retain.map(millis),
        undelete_ms: args.undelete.map(millis),
        max_objects: args.max_objects.map(|q| q.0),
        max_bytes: args.max_bytes.map(|q| q.0),
    }
}

pub(crate) async fn pool(context: &Context, command: PoolCommand) -> Result<(), Failure> {
    match command {
        PoolCommand::Create { name, scheme, pgs } => {
            let store = context.connect().await?;
            store.create_pool(name.clone(), scheme, pgs).await?;
            store.close().await;
            context.confirm(format!("created pool {name} with scheme {scheme}"));
            Ok(())
        }
        PoolCommand::Ls => {
            let store = context.connect().await?;
            let pools = store.pools().await?;
            store.close().await;
            context.format.print(&pools, |pools| {
                table(
                    &["name", "scheme", "placement groups"],
                    pools.iter().map(|p| {
                        vec![p.name.to_string(), p.scheme.to_string(), (1u32 << p.pg_bits).to_string()]
                    }),
                )
            })
        }
    }
}

pub(crate) async fn bucket(context: &Context, command: BucketCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    let buckets = match command {
        BucketCommand::Create { name, pool, rules: args } => {
            store.create_bucket(name.clone(), pool.as_ref(), rules(&args)).await?;
            store.close().await;
            context.confirm(format!("created bucket {name}"));
            show_retention(&args);
            return Ok(());
        }
        BucketCommand::Set { name, rules } => {
            store.change_bucket(name.clone(), change(&rules)).await?;
            store.close().await;
            context.confirm(format!("changed bucket {name}"));
            show_retention(&rules);
            return Ok(());
        }
        BucketCommand::Rm { name, purge } => {
            store.remove_bucket(name, purge).await?;
            store.close().await;
            return Ok(());
        }
        BucketCommand::Ls => store.buckets().await?,
        BucketCommand::Grades { name } => {
            let counts = store.bucket_grades(name).await?;
            store.close().await;
            return context.format.print(&counts, |counts| format!("objects: {}", grades(counts)));
        }
        BucketCommand::Show { name } => vec![store.bucket(name).await?],
    };
    let topology = store.current_topology().await?;
    store.close().await;
    let pool = |b: &Bucket| {
        topology.pools.get(&b.pool).map_or_else(|| b.pool.0.to_string(), |t| t.pool.name.to_string())
    };
    context.format.print(&buckets, |buckets| {
        table(
            &["name", "pool", "objects", "bytes", "removed", "retention", "undelete", "created"],
            buckets.iter().map(|b| {
                let of = |used: String, quota: Option<String>| match quota {
                    Some(quota) => format!("{used} of {quota}"),
                    None => used,
                };
                let objects = of(b.objects.to_string(), b.rules.max_objects.map(|n| n.to_string()));
                let size = of(bytes(b.bytes), b.rules.max_bytes.map(bytes));
                let (retain, undelete) = (span(b.rules.retention_ms), span(b.rules.undelete_ms));
                let trash = format!("{} ({})", b.trash, bytes(b.trash_bytes));
                vec![b.name.to_string(), pool(b), objects, size, trash, retain, undelete, time(b.created_ms)]
            }),
        )
    })
}

/// Prints the date that a new retention runs to. `--quiet` does not hide it, because it cannot be undone.
fn show_retention(args: &BucketRuleArgs) {
    /// The end of the year 9999, beyond which dates cannot be printed.
    const LAST_DATE_MS: u64 = 253_402_300_799_000;
    let Some(retention_ms) = args.retain.map(millis).filter(|ms| *ms > 0) else { return };
    let end = match wmall_runtime::clock::now_ms().saturating_add(retention_ms) {
        end if end > LAST_DATE_MS => "forever".into(),
        end => format!("until {}", time(end)),
    };
    eprintln!("an object written now is locked {end}; retention cannot be shortened");
}

/// A span of time for people.
fn span(ms: u64) -> String {
    match ms {
        0 => "-".into(),
        wmall_proto::pool::RETAIN_FOREVER_MS => "forever".into(),
        ms => humantime::format_duration(std::time::Duration::from_millis(ms)).to_string(),
    }
}
