//! The pages that list buckets and the objects in a bucket.

use askama::Template;
use wmall_insight::tables;
use wmall_insight::usage::BucketUsage;
use wmall_proto::BucketName;
use wmall_proto::file::ObjectEntry;
use wmall_proto::pool::Bucket;
use wmall_snapshot::Snapshot;

use crate::{Head, html, render, word, words};

#[derive(Template)]
#[template(path = "buckets.html")]
struct BucketListTemplate<'a> {
    title: &'static str,
    head: Head<'a>,
    table: String,
    next: Option<&'a BucketName>,
}

struct ObjectRow {
    name: String,
    size: String,
    modified: String,
    file: String,
}

#[derive(Template)]
#[template(path = "bucket.html")]
struct ObjectListTemplate<'a> {
    title: String,
    head: Head<'a>,
    /// The table of snapshots, or nothing.
    snapshots: String,
    objects: Vec<ObjectRow>,
    prefix: &'a str,
    can_download: bool,
    /// The last name on this page, if another page follows.
    next: Option<String>,
}

/// Renders one page of the buckets. `more` indicates that another page follows.
pub fn buckets_page(head: Head<'_>, buckets: &[Bucket], more: bool) -> String {
    let usage = |bucket: &Bucket| {
        BucketUsage::of(
            bucket,
            head.status.pools.iter().find(|pool| pool.id == bucket.pool),
        )
    };
    bucket_usage_page(head, &Vec::from_iter(buckets.iter().map(usage)), more)
}

/// Like [`buckets_page`], with rules, growth and mirrors. Internal and unstable.
pub fn bucket_usage_page(head: Head<'_>, buckets: &[BucketUsage], more: bool) -> String {
    render(&BucketListTemplate {
        title: word("Buckets"),
        head,
        table: html::table(&tables::bucket_usage_table(buckets), Some("/buckets/")),
        next: buckets.last().filter(|_| more).map(|last| &last.name),
    })
}

/// Renders one page of a bucket's objects whose names start with `prefix`. `more` indicates that another page follows.
pub fn bucket_page(
    head: Head<'_>,
    (bucket, prefix): (&BucketName, &str),
    (objects, more): (&[ObjectEntry], bool),
    can_download: bool,
) -> String {
    bucket_page_with_snapshots(head, (bucket, prefix), (objects, more), &[], can_download)
}

fn snapshot_table(snapshots: &[Snapshot]) -> String {
    let row = |snapshot: &Snapshot| {
        vec![
            snapshot.name.clone(),
            words::at(snapshot.published_ms),
            snapshot.labels_text(),
            words::bytes(snapshot.bytes),
            words::bytes(snapshot.exclusive_bytes),
            snapshot.cid.to_string(),
        ]
    };
    let columns = word("snapshot|published|labels|size|held by it alone|CID");
    html::table(
        &tables::Table::new(columns, snapshots.iter().map(row)),
        None,
    )
}

/// Like [`bucket_page`], with the bucket's published snapshots. Internal and unstable.
pub fn bucket_page_with_snapshots(
    head: Head<'_>,
    (bucket, prefix): (&BucketName, &str),
    (objects, more): (&[ObjectEntry], bool),
    snapshots: &[Snapshot],
    can_download: bool,
) -> String {
    let row = |entry: &ObjectEntry| ObjectRow {
        name: entry.name.to_string(),
        size: words::bytes(entry.record.size),
        modified: words::at(entry.record.modified_ms),
        file: entry.record.file.to_string(),
    };
    let next = objects
        .last()
        .filter(|_| more)
        .map(|entry| entry.name.to_string());

    render(&ObjectListTemplate {
        title: bucket.to_string(),
        head,
        snapshots: snapshot_table(snapshots),
        objects: objects.iter().map(row).collect(),
        prefix,
        can_download,
        next,
    })
}
