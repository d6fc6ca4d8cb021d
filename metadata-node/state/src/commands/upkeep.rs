//! Stores lifecycle rules and the reports of mirrors, and expires objects.

mod mirrors;

use std::collections::BTreeMap;

use wmall_proto::job::JobChange;
use wmall_proto::lifecycle::{Action, LifecycleRule, MAX_RULES, RuleVersions, deciding_rule};
use wmall_proto::release::MIRROR_AWARE_EXPIRY_LEVEL;
use wmall_proto::rpc::{Condition, Response, UpkeepCommand};
use wmall_proto::versions::{MAX_TAGS, VersionChange, VersionId, VersionRef, check_tags};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::command::Item;
use crate::context::{CommandError, CommandResult, Context};
use crate::expiry::MAX_KEPT_VERSIONS;
use crate::file_pools::{check_move_destination, disk_bytes_in_pools};
use crate::history::VersionOrMarker;
use crate::keys;

/// Maximum number of buckets with lifecycle rules, and of buckets with mirrors.
const MAX_BUCKETS_WITH_RULES_OR_MIRRORS: usize = 256;

fn check_count_within_limit(what: &str, found: usize, limit: usize) -> Result<(), RpcError> {
    if found <= limit {
        Ok(())
    } else {
        Err(RpcError::new(
            ErrorCode::OutOfBounds,
            format!("at most {limit} {what} are allowed"),
        ))
    }
}

fn check_label(what: &str, text: &str) -> Result<(), RpcError> {
    if (1..=255).contains(&text.len()) && !text.contains(char::is_control) {
        return Ok(());
    }
    Err(RpcError::new(
        ErrorCode::OutOfBounds,
        format!("{what} must have 1 to 255 bytes, without control characters"),
    ))
}

impl Context<'_> {
    pub(crate) fn apply_upkeep_command(&mut self, command: UpkeepCommand) -> CommandResult {
        match command {
            UpkeepCommand::StartMove(request, plan) => self.start_move_job(request, plan),
            UpkeepCommand::SetRule(bucket, rule) => {
                let mut others = self.txn.lifecycle_rules(&bucket)?;
                others.retain(|other| other.id != rule.id);
                self.add_lifecycle_rules(&bucket, others, vec![rule])
            }
            UpkeepCommand::RemoveRule(bucket, id) => {
                let mut rules = self.txn.lifecycle_rules(&bucket)?;
                let missing = || {
                    RpcError::not_found(format!("rule {id:?} in bucket {bucket}")).hint(format!(
                        "`wmall bucket lifecycle ls {bucket}` lists the rules"
                    ))
                };
                rules
                    .extract_if(.., |rule| rule.id == id)
                    .last()
                    .ok_or_else(missing)?;
                self.store_bucket_setting_list(
                    keys::LIFECYCLE_RULES_PREFIX,
                    keys::lifecycle_key(&bucket),
                    rules,
                )
            }
            UpkeepCommand::RemovePool(name) => self.remove_pool(&name),
            UpkeepCommand::ReportMirror(bucket, name, report) => {
                self.record_mirror_report(bucket, name, report)
            }
        }
    }

    /// Stores a bucket's list of settings under `key`, or removes the key if the list is empty.
    /// Fails if more than `MAX_BUCKETS_WITH_RULES_OR_MIRRORS` buckets then have a key under `prefix`.
    fn store_bucket_setting_list<T: bincode::Encode>(
        &mut self,
        prefix: &[u8],
        key: Vec<u8>,
        items: Vec<T>,
    ) -> CommandResult {
        if items.is_empty() {
            self.txn.remove(key)
        } else {
            self.txn.put(key, &items)
        }

        check_count_within_limit(
            "buckets with such a setting",
            self.txn
                .keys_with_prefix(prefix, MAX_BUCKETS_WITH_RULES_OR_MIRRORS + 1)?
                .len(),
            MAX_BUCKETS_WITH_RULES_OR_MIRRORS,
        )?;
        Ok(Response::Done)
    }

    /// Validates `added`, and replaces a bucket's lifecycle rules with `rules` followed by `added`.
    pub(crate) fn add_lifecycle_rules(
        &mut self,
        name: &BucketName,
        mut rules: Vec<LifecycleRule>,
        added: Vec<LifecycleRule>,
    ) -> CommandResult {
        let bucket = self.require_bucket(name)?;
        check_count_within_limit("rules per bucket", rules.len() + added.len(), MAX_RULES)?;

        for rule in &added {
            check_label("the id of a rule", &rule.id)?;
            rule.objects.check()?;
            check_tags(&rule.filter.tags, MAX_TAGS)?;
            if let RuleVersions::Noncurrent { keep } = rule.filter.versions {
                check_count_within_limit(
                    "exempt noncurrent versions",
                    keep as usize,
                    MAX_KEPT_VERSIONS as usize,
                )?;
            }
            if let Some(to) = rule.destination() {
                check_move_destination(&self.derived.topology, &bucket, to)?;
                self.start_reference_index()?;
            } else if rule.objects.older_than_ms == 0
                && rule.filter.from_ms.is_none()
                && rule.action != Action::PruneMarkers
            {
                return Err(RpcError::new(
                    ErrorCode::OutOfBounds,
                    "this rule would expire every object at once",
                )
                .hint("give an age, such as 90days")
                .into());
            }
        }

        rules.extend(added);
        self.store_bucket_setting_list(
            keys::LIFECYCLE_RULES_PREFIX,
            keys::lifecycle_key(name),
            rules,
        )
    }

    /// Removes the items that have expired under the bucket's rules. Each item is checked again,
    /// because the rules or objects may have changed since the leader selected it.
    pub(crate) fn expire_objects(
        &mut self,
        bucket: &BucketName,
        items: &[(ObjectName, Item)],
    ) -> CommandResult {
        let record = self.require_bucket(bucket)?;
        let rules = if self.derived.counters.deletion_held {
            Vec::new()
        } else {
            self.txn.lifecycle_rules(bucket)?
        };
        let slowest = self
            .txn
            .slowest_mirror(bucket, self.derived.counters.feature_level)?;

        let mut sizes_by_rule = BTreeMap::<&str, Vec<u64>>::new();
        for (name, item) in items {
            let Some(candidate) = self.txn.lifecycle_candidate(bucket, &rules, name, *item)? else {
                continue;
            };
            let Some(rule) = deciding_rule(&rules, &record.rules, &candidate, self.now_ms) else {
                continue;
            };
            if rule.destination().is_some()
                || slowest
                    .as_ref()
                    .is_some_and(|mirror| mirror.may_not_have_copied(&candidate))
            {
                continue;
            }

            match self.expire_item(bucket, name, *item) {
                Ok(()) => sizes_by_rule
                    .entry(&rule.id)
                    .or_default()
                    .push(candidate.size.unwrap_or(0)),
                // The removal was rejected, for example because the item is locked. Keep the item
                // and continue with the others.
                Err(CommandError::Answer(_)) => {}
                Err(error) => return Err(error),
            }
        }

        if self.has_feature_level(MIRROR_AWARE_EXPIRY_LEVEL) {
            self.emit_expiry_events(bucket.as_str(), sizes_by_rule)?;
        }
        Ok(Response::Done)
    }

    fn expire_item(
        &mut self,
        bucket: &BucketName,
        name: &ObjectName,
        item: Item,
    ) -> Result<(), CommandError> {
        let version = match item {
            Item::Upload(id) => return self.end_multipart(&id),
            Item::Current => None,
            Item::Numbered(number) => Some(VersionId::Number(number)),
        };
        let wanted = VersionRef {
            version,
            ..VersionRef::latest(bucket, name)
        };
        let found = self.txn.find_version_or_marker(&wanted)?;
        let outcome = self.change_version(
            &wanted,
            VersionChange::Delete {
                condition: Condition::None,
                bypass: false,
            },
        )?;

        if let Some(VersionOrMarker::Version(expired)) = found.filter(|_| !outcome.is_marker) {
            let file = self.file_record_and_key(&expired.record.file)?.0.record;
            self.record_freed_bytes(
                (disk_bytes_in_pools(&self.derived.topology, &file.pools, file.size)
                    / file.references.max(1)) as i64,
            )?;
        }
        Ok(())
    }

    /// Ends the background work on a bucket that is being removed.
    pub(crate) fn stop_rules_mirrors_and_moves(
        &mut self,
        bucket: &BucketName,
    ) -> Result<(), CommandError> {
        for key in [
            keys::lifecycle_key(bucket),
            keys::mirrors_key(bucket),
            keys::mirror_passes_key(bucket),
            keys::previous_pool_key(bucket),
        ] {
            self.txn.remove(key);
        }

        for job in self
            .unfinished_move_jobs()?
            .filter(|job| job.request.bucket == *bucket)
        {
            self.change_move_job(job, JobChange::Cancel)?;
        }
        Ok(())
    }
}
