//! `wmall meta review` lists the settings that a metadata restore has reverted to the backup.
//! `wmall meta allow-access` also lets the gateways serve again.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_client_store::Client;
use wmall_metadata_node::SnapshotSummary;
use wmall_proto::grant::Enforcement;
use wmall_proto::identity::Scope;
use wmall_proto::pool::{Bucket, RETAIN_FOREVER_MS};
use wmall_proto::release::{GATEWAYS, GRANTS, GUARDED_RESTORES, LIFECYCLE};
use wmall_proto::sharing::Document;
use wmall_proto::versions::Versioning;

use crate::cmd::context::Context;
use crate::cmd::render::{describe_lifecycle_effect, format_versioning};
use crate::exit::Failure;
use crate::output::{format_table, format_timestamp};

pub(super) const RESTORE_WARNING: &str = "warning: scopes, access keys, public buckets, rights, retention, locks, lifecycle rules, jobs and, below feature level 7, \
    revocations are as in the snapshot; review them with `wmall meta review`, and repeat later changes";

/// A snapshot that was restored.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Restored {
    #[serde(flatten)]
    pub(super) summary: SnapshotSummary,
    /// The incarnation id of this restore. Pass it as `--life` when restoring the other metadata
    /// nodes.
    pub(super) life: String,
}

/// An access right or a setting that an operator should review after a metadata restore, because
/// the restore has undone any change made to it since the backup.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Reviewed {
    /// `revoked`, `user`, `access key`, `read grants`, `bucket`, `right`, `versioning`, `cors`,
    /// `access block`, `readers`, `locks`, `rule`, `removed`, `removed file`, `uploads`, `job` or
    /// `mirror`.
    kind: &'static str,
    name: String,
    state: String,
}

/// Collects the settings that an operator must check after a restore.
struct RestoreReview<'a> {
    store: &'a Client,
    feature_level: u32,
    items: Vec<Reviewed>,
}

impl RestoreReview<'_> {
    fn add(&mut self, kind: &'static str, name: impl ToString, state: impl ToString) {
        self.items.push(Reviewed {
            kind,
            name: name.to_string(),
            state: state.to_string(),
        });
    }

    async fn add_principals(&mut self) -> Result<(), Failure> {
        let join =
            |scopes: &[Scope]| Vec::from_iter(scopes.iter().map(ToString::to_string)).join(" ");
        for revoked in &self.store.current_topology().await?.revoked {
            self.add("revoked", &revoked.actor.name, revoked.actor.role);
        }
        for user in self.store.users().await? {
            self.add("user", user.name, join(&user.scopes));
        }

        if self.feature_level >= GATEWAYS {
            for key in self.store.keys().await? {
                self.add(
                    "access key",
                    key.id,
                    format!("for {} {}", key.user, join(&key.scopes)).trim_end(),
                );
            }
        }

        if self.feature_level >= GRANTS && self.store.enforcement().await? == Enforcement::Off {
            self.add(
                "read grants",
                "*",
                "OFF: any user can read any file by its CID",
            );
        }
        Ok(())
    }

    async fn add_bucket_access_settings(&mut self, bucket: &Bucket) -> Result<(), Failure> {
        let name = &bucket.name;
        let is_public =
            self.feature_level >= GATEWAYS && self.store.is_public(name.clone()).await?;
        let access = if is_public { "PUBLIC" } else { "private" };
        let retention = match bucket.rules.retention_ms {
            0 => "none".into(),
            RETAIN_FOREVER_MS => "forever".into(),
            ms => wmall_proto::health::span(ms),
        };
        let undelete = wmall_proto::health::span(bucket.rules.undelete_ms);
        self.add(
            "bucket",
            name,
            format!("{access}, retention {retention}, undelete period {undelete}"),
        );

        let sharing = self.store.sharing(name.clone()).await?;
        if is_public || !sharing.rights.is_empty() {
            let block = sharing.block.unwrap_or_default();
            let state = match (block.ignores_public, block.ignores_rights) {
                (true, true) => "blocks public reads and rights for anyone",
                (true, false) => "blocks only public reads",
                (false, true) => "blocks only rights for anyone",
                (false, false) => "blocks no existing access",
            };
            self.add("access block", name, state);
        }
        for right in sharing.rights {
            self.add("right", name, right);
        }

        if self
            .store
            .document(name.clone(), Document::Cors)
            .await?
            .is_some()
        {
            self.add("cors", name, "other sites' pages may send requests");
        }
        if self.store.raw_bucket(name).await?.1.is_some() {
            self.add(
                "readers",
                name,
                format!("as in the backup; the owner runs `wmall seal restore {name}`"),
            );
        }
        Ok(())
    }

    async fn add_bucket_deletion_settings(&mut self, bucket: &Bucket) -> Result<(), Failure> {
        let name = &bucket.name;
        let versioning = self.store.versioning(name.clone()).await?;
        if versioning != Versioning::Off {
            self.add("versioning", name, format_versioning(versioning));
        }
        if matches!(versioning, Versioning::Locking(_)) {
            self.add(
                "locks",
                name,
                "legal holds and retentions that were set after the backup are gone",
            );
        }

        if self.feature_level >= GATEWAYS {
            let (uploads, more) = self
                .store
                .multiparts(name.clone(), String::new(), None)
                .await?;
            if !uploads.is_empty() {
                let over = if more { "over " } else { "" };
                let state = format!(
                    "{over}{} unfinished, which expire with their parts",
                    uploads.len()
                );
                self.add("uploads", name, state);
            }
        }

        if bucket.trash > 0 {
            self.add(
                "removed",
                name,
                format!(
                    "{} version(s); `wmall ls --removed {name}` shows which of them expire",
                    bucket.trash
                ),
            );
        }

        if self.feature_level >= LIFECYCLE {
            for rule in self.store.lifecycle(name.clone()).await? {
                let plan = self.store.plan_rule(name, &rule).await?;
                self.add(
                    "rule",
                    name,
                    format!("{}: {}", rule.id, describe_lifecycle_effect(&rule, plan)),
                );
            }
        }
        Ok(())
    }

    async fn add_background_work(&mut self) -> Result<(), Failure> {
        for (file, due_ms) in self.store.removed_files().await? {
            let state = format!(
                "has no name, and expires at {} unless it is undeleted",
                format_timestamp(due_ms)
            );
            self.add("removed file", file, state);
        }

        for job in self.store.jobs().await?.into_iter().map(|view| view.job) {
            if !job.state.has_ended() {
                self.add(
                    "job",
                    job.number,
                    format!(
                        "{} {} ({})",
                        job.kind.as_str(),
                        job.what,
                        job.state.as_str()
                    ),
                );
            }
        }

        for mirror in self.store.upkeep().await?.mirrors {
            self.add("mirror", mirror.bucket, mirror.name);
        }
        Ok(())
    }
}

/// Prints the settings that a metadata restore has reverted, for the operator to review. A restore
/// also suspends access through gateways, which this then allows again, unless `dry_run` is set.
pub(super) async fn review_and_allow_gateway_access(
    context: &Context,
    dry_run: bool,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let level = store.status().await?.feature_level;

    let mut review = RestoreReview {
        store: &store,
        feature_level: level,
        items: Vec::new(),
    };
    review.add_principals().await?;
    for bucket in store.buckets().await? {
        review.add_bucket_access_settings(&bucket).await?;
        review.add_bucket_deletion_settings(&bucket).await?;
    }
    review.add_background_work().await?;

    let all = review.items;
    context.format.print(&all, |all| {
        format_table(
            &["kind", "name", "state"],
            all.iter()
                .map(|one| vec![one.kind.into(), one.name.clone(), one.state.clone()]),
        )
    })?;

    if dry_run {
        context.print_notice(
            "correct these with `wmall node revoke`, `user set`, `key rm`, `bucket set`, `bucket rights`, \
             `bucket lifecycle` and `job cancel`; copy newer objects back with `wmall mirror COPY BUCKET --if-newer keep`, \
             and from the directories that `sync` downloads to",
        );
    } else if level >= GUARDED_RESTORES {
        store.allow_access().await?;
        context.print_notice(
            "the gateways now accept these access keys, and serve the public buckets",
        );
    }

    store.close().await;
    Ok(())
}
