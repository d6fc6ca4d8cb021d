//! Words for buckets, and for the pools that they lie in.

use clap::Subcommand;
use wmall_proto::{BucketName, PoolName, Scheme};

use super::parse::{Quota, parse_duration, parse_groups, parse_quota, parse_quota_bytes, parse_retention};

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
