//! Starts a devnet's block explorer and publishes its URL. The explorer gets a mailbox bucket, and
//! the operator's account is its auditor.

use wmall_chain_api::KeyFile;
use wmall_proto::lifecycle::{Action, LifecycleRule, RuleFilter, Selection};
use wmall_proto::pool::BucketRules;
use wmall_proto::{BucketName, ErrorCode};

use crate::error::{DevnetError, io_error_at, node_error};
use crate::layout::{EXPLORER_URL_FILE, Layout, NodeKind};
use crate::state::NodeEntry;

const MAILBOX_BUCKET: &str = "mailbox";
const SHOP_BUCKET: &str = "shop-files";

/// Returns the command-line options for `wmall explorer run`. The list is empty if `node` is not an
/// explorer.
pub(crate) fn command_line_options(layout: &Layout, node: &NodeEntry) -> Vec<String> {
    if node.kind != NodeKind::Explorer {
        return Vec::new();
    }
    let operator = KeyFile::load(&layout.key("operator"));
    let auditor = operator.map(|key| format!("--auditor={}", key.account().address()));
    [
        format!("--listen={}", node.ops),
        "--allow-plain-http".into(),
        format!("--mailbox-bucket={MAILBOX_BUCKET}"),
        format!("--shop-bucket={SHOP_BUCKET}"),
    ]
    .into_iter()
    .chain(auditor)
    .collect()
}

pub(crate) fn write_url(layout: &Layout, nodes: &[NodeEntry]) -> Result<(), DevnetError> {
    let Some(explorer) = nodes.iter().find(|node| node.kind == NodeKind::Explorer) else {
        return Ok(());
    };
    let path = layout.root().join(EXPLORER_URL_FILE);
    std::fs::write(&path, format!("http://{}\n", explorer.ops)).map_err(io_error_at(&path))
}

/// Creates the explorer's buckets, unless they exist.
pub(crate) async fn create_buckets(store: &wmall_client::Client) -> Result<(), DevnetError> {
    create_expiring_bucket(store, MAILBOX_BUCKET, wmall_mail::MESSAGES_PREFIX).await?;
    create_expiring_bucket(store, SHOP_BUCKET, "addresses/").await
}

async fn create_expiring_bucket(
    store: &wmall_client::Client,
    name: &str,
    prefix: &str,
) -> Result<(), DevnetError> {
    let bucket: BucketName = name.parse().map_err(node_error)?;
    match store
        .create_bucket(
            bucket.clone(),
            None,
            BucketRules {
                undelete_ms: 0,
                ..BucketRules::default()
            },
        )
        .await
    {
        Err(error) if error.code() == ErrorCode::AlreadyExists => {}
        created => created?,
    }

    if !store.lifecycle(bucket.clone()).await?.is_empty() {
        return Ok(());
    }

    let objects = Selection {
        prefix: prefix.into(),
        older_than_ms: 90 * wmall_ledger::DAY_MS,
    };
    let rule = LifecycleRule {
        id: prefix.trim_end_matches('/').into(),
        objects,
        action: Action::Expire,
        filter: RuleFilter::default(),
    };
    Ok(store.set_rule(bucket, rule).await?)
}
