//! `wmall meta allow-access`: shows the rights and rules that a restore has set back, and ends the hold on access.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_metadata_node::SnapshotSummary;
use wmall_proto::identity::Scope;
use wmall_proto::pool::RETAIN_FOREVER_MS;
use wmall_proto::release::{GATEWAYS, GUARDED_RESTORES};
use wmall_proto::versions::Versioning;

use crate::cmd::context::Context;
use crate::cmd::render::show_versioning;
use crate::exit::Failure;
use crate::output::table;

pub(super) const WARNING: &str = "warning: scopes, access keys, public buckets, rights, retention, locks and, below feature level 7, \
    revocations are as in the snapshot; review them with `wmall meta allow-access --dry-run`, and repeat later changes";

/// A snapshot that was restored.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Restored {
    #[serde(flatten)]
    pub(super) summary: SnapshotSummary,
    /// The value of `--life` for the other members.
    pub(super) life: String,
}

/// A right or a rule that may have changed since the backup.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Reviewed {
    /// `revoked`, `user`, `access key`, `bucket`, `right` or `versioning`.
    kind: &'static str,
    name: String,
    state: String,
}

pub(super) async fn allow_access(context: &Context, dry_run: bool) -> Result<(), Failure> {
    let store = context.connect().await?;
    let level = store.status().await?.feature_level;
    let mut all = Vec::new();
    let mut add = |kind, name: &dyn ToString, state| {
        all.push(Reviewed {
            kind,
            name: name.to_string(),
            state,
        })
    };
    let join = |scopes: &[Scope]| Vec::from_iter(scopes.iter().map(ToString::to_string)).join(" ");
    for revoked in &store.current_topology().await?.revoked {
        add(
            "revoked",
            &revoked.actor.name,
            revoked.actor.role.to_string(),
        );
    }
    for user in store.users().await? {
        add("user", &user.name, join(&user.scopes));
    }
    for key in if level >= GATEWAYS {
        store.keys().await?
    } else {
        Vec::new()
    } {
        add(
            "access key",
            &key.id,
            format!("for {} {}", key.user, join(&key.scopes))
                .trim_end()
                .into(),
        );
    }
    for bucket in store.buckets().await? {
        let is_public = level >= GATEWAYS && store.is_public(bucket.name.clone()).await?;
        let retention = match bucket.rules.retention_ms {
            0 => "none".into(),
            RETAIN_FOREVER_MS => "forever".into(),
            ms => wmall_proto::health::span(ms),
        };
        add(
            "bucket",
            &bucket.name,
            format!(
                "{}, retention {retention}",
                if is_public { "PUBLIC" } else { "private" }
            ),
        );
        for right in store.sharing(bucket.name.clone()).await?.rights {
            add("right", &bucket.name, right.to_string());
        }
        match store.versioning(bucket.name.clone()).await? {
            Versioning::Off => {}
            versioning => add("versioning", &bucket.name, show_versioning(versioning)),
        }
    }
    context.format.print(&all, |all| {
        table(
            &["kind", "name", "state"],
            all.iter()
                .map(|one| vec![one.kind.into(), one.name.clone(), one.state.clone()]),
        )
    })?;
    if dry_run {
        context.confirm(
            "correct these with `wmall node revoke`, `user set`, `key rm`, `bucket set` and `bucket rights`",
        );
    } else if level >= GUARDED_RESTORES {
        store.allow_access().await?;
        context.confirm("the gateways now accept these access keys, and serve the public buckets");
    }
    store.close().await;
    Ok(())
}
