//! `wmall lost`: lists the objects that are lost or in danger, and gives up lost ones.

use clap::Subcommand;
use wmall_client_store::{Client, Source};
use wmall_insight::work::archived_height_range;
use wmall_proto::damage::{EndangeredObject, LossTarget};
use wmall_proto::grade::Grade;
use wmall_proto::insight::InsightQuery;
use wmall_proto::job::Operation;
use wmall_proto::lifecycle::Cursor;
use wmall_proto::{BucketName, ErrorCode, RpcError};

use super::insight::fetch_report;
use crate::cmd::consent::{ConfirmationArgs, should_proceed};
use crate::cmd::context::Context;
use crate::cmd::parse::{parse_bucket, parse_source};
use crate::exit::Failure;
use crate::output::{format_bytes, format_table, sanitize_for_terminal};

#[derive(Debug, Subcommand)]
pub(crate) enum LostCommand {
    /// List the objects that are lost, unavailable or in danger, the worst first.
    ///
    /// Includes noncurrent versions, parts of uploads and unnamed files, and the heights of archived blocks.
    Ls {
        /// List only this bucket.
        #[arg(value_parser = parse_bucket)]
        bucket: Option<BucketName>,
        /// List at most this many.
        #[arg(long, default_value_t = 1000, value_name = "N")]
        limit: usize,
    },
    /// Give up a lost object or file: delete those of its versions that cannot be read.
    ///
    /// The leader first reads the chunks that are graded lost or unavailable, and deletes nothing that it can read.
    Accept {
        /// BUCKET/NAME, or the CID of a file without a name.
        #[arg(value_parser = parse_source)]
        target: Source,
        /// Also count the pieces on disks that are down as lost. Locks then stay in force.
        #[arg(long)]
        force: bool,
        /// Also if the bucket has a monitored mirror, whose copy `wmall mirror --delete` then removes.
        #[arg(long)]
        despite_mirror: bool,
        #[command(flatten)]
        consent: ConfirmationArgs,
    },
}

/// An object that is lost, unavailable or in danger.
#[derive(serde::Serialize, schemars::JsonSchema)]
pub(crate) struct ListedLoss {
    #[serde(flatten)]
    object: EndangeredObject,
    /// The first and the last block in the object, if it is part of a chain's archive.
    heights: Option<(u64, u64)>,
}

impl ListedLoss {
    fn of(object: EndangeredObject) -> Self {
        let name = object.bucket.clone().zip(object.name.clone());
        Self {
            heights: name.as_ref().and_then(archived_height_range),
            object,
        }
    }

    fn cells(&self) -> Vec<String> {
        let object = &self.object;
        let name = match (&object.bucket, &object.name) {
            (Some(bucket), Some(name)) => sanitize_for_terminal(&format!("{bucket}/{name}")),
            _ => object.file.to_string(),
        };
        vec![
            object.grade.as_str().into(),
            object.kind.as_str().into(),
            format_bytes(object.size),
            self.heights
                .map_or("-".into(), |(first, last)| format!("{first}-{last}")),
            name,
        ]
    }
}

pub(crate) async fn run(context: &Context, command: LostCommand) -> Result<(), Failure> {
    let store = context.connect().await?;
    match command {
        LostCommand::Ls { bucket, limit } => list(context, &store, bucket, limit).await?,
        LostCommand::Accept {
            target,
            force,
            despite_mirror,
            consent,
        } => accept(context, &store, target, force, despite_mirror, consent).await?,
    }
    store.close().await;
    Ok(())
}

async fn fetch_page(
    store: &Client,
    grade: Grade,
    cursor: Cursor,
) -> Result<(Vec<EndangeredObject>, Option<Cursor>), Failure> {
    let unsupported = || {
        RpcError::new(
            ErrorCode::Unsupported,
            "the metadata leader's release cannot list lost objects",
        )
        .hint("upgrade the metadata nodes; `wmall status` lists the affected buckets")
    };
    let page = fetch_report(store, InsightQuery::Endangered(grade, cursor)).await?;
    let (objects, next): (_, Option<Vec<u8>>) = page.ok_or_else(unsupported)?;
    Ok((objects, next.map(Cursor)))
}

async fn list(
    context: &Context,
    store: &Client,
    bucket: Option<BucketName>,
    limit: usize,
) -> Result<(), Failure> {
    if let Some(bucket) = &bucket {
        store.bucket(bucket.clone()).await?;
    }

    let counts = store.status().await?.chunks;
    let grades = [Grade::Lost, Grade::Unavailable, Grade::Danger];

    let mut all = Vec::new();
    for grade in grades.into_iter().filter(|grade| counts.get(*grade) > 0) {
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next.take().filter(|_| all.len() <= limit) {
            let objects;
            (objects, next) = fetch_page(store, grade, cursor).await?;
            all.extend(
                objects
                    .into_iter()
                    .filter(|one| bucket.is_none() || one.bucket == bucket),
            );
        }
    }
    let has_more = all.len() > limit;
    all.truncate(limit);

    // A chunk that was written again is graded lost until its disks have reported it, so ask the disks.
    for object in all.iter_mut().filter(|object| object.grade == Grade::Lost) {
        let damage = store.find_damaged_pools(object.file).await;
        if damage.is_ok_and(|damage| damage.is_readable) {
            object.grade = Grade::Danger;
        }
    }
    all.sort_by_key(|object| std::cmp::Reverse(object.grade));

    let all = Vec::from_iter(all.into_iter().map(ListedLoss::of));
    context.format.print(&all, |all| match all.is_empty() {
        true => "no object is lost, unavailable or in danger".into(),
        false => format_table(
            &["grade", "kind", "size", "blocks", "name"],
            all.iter().map(ListedLoss::cells),
        ),
    })?;
    if has_more {
        eprintln!("note: there are more than {limit}; raise --limit to see the rest");
    }
    Ok(())
}

async fn accept(
    context: &Context,
    store: &Client,
    source: Source,
    force: bool,
    despite_mirror: bool,
    consent: ConfirmationArgs,
) -> Result<(), Failure> {
    let target = match source {
        Source::File(id) => LossTarget::File(id),
        Source::Object(bucket, name) => LossTarget::Object(bucket, name),
    };
    let name = sanitize_for_terminal(&target.to_string());
    let operation = Operation::AcceptLoss {
        target,
        force,
        despite_mirror,
    };

    let warning = format!(
        "This deletes what is lost of {name}. `wmall mirror --repair` will no longer bring it back."
    );
    if should_proceed(consent, store, &operation, &warning).await? {
        store.operate(operation).await?;
        context.print_notice(format!("deleted what was lost of {name}"));
    } else {
        context.print_notice(format!("would delete what is lost of {name}"));
    }
    Ok(())
}
