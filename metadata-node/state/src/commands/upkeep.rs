//! Stores lifecycle rules and the reports of mirrors, and expires objects.

use wmall_proto::file::ObjectRecord;
use wmall_proto::health::{MirrorReport, MirrorStatus};
use wmall_proto::job::JobChange;
use wmall_proto::lifecycle::{Action, LifecycleRule, MAX_RULES, deciding_rule};
use wmall_proto::rpc::batch::check_limit;
use wmall_proto::rpc::{Condition, Response, UpkeepCommand};
use wmall_proto::{BucketName, ErrorCode, ObjectName, RpcError};

use crate::context::{Context, Outcome, Refusal};
use crate::file_pools::{check_destination, space_in};
use crate::keys;

/// Maximum number of buckets with lifecycle rules, and of buckets with mirrors.
const MAX_BUCKETS: usize = 256;
const MAX_MIRRORS: usize = 8;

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
    pub(crate) fn upkeep(&mut self, command: UpkeepCommand) -> Outcome {
        match command {
            UpkeepCommand::StartMove(request, plan) => self.start_move(request, plan),
            UpkeepCommand::SetRule(bucket, rule) => self.set_rule(&bucket, rule),
            UpkeepCommand::RemoveRule(bucket, id) => {
                let mut rules = self.rules(&bucket)?;
                let missing = || {
                    RpcError::not_found(format!("rule {id:?} in bucket {bucket}"))
                        .hint(format!("`wmall bucket lifecycle ls {bucket}` lists the rules"))
                };
                rules.remove(rules.iter().position(|rule| rule.id == id).ok_or_else(missing)?);
                self.store_for_bucket(keys::LIFECYCLES, keys::lifecycle(&bucket), rules)
            }
            UpkeepCommand::RemovePool(name) => self.remove_pool(&name),
            UpkeepCommand::ReportMirror(bucket, name, report) => self.report_mirror(bucket, name, report),
        }
    }

    pub(crate) fn rules(&self, bucket: &BucketName) -> Result<Vec<LifecycleRule>, Refusal> {
        Ok(self.txn.get(&keys::lifecycle(bucket))?.unwrap_or_default())
    }

    fn store_for_bucket<T: bincode::Encode>(
        &mut self,
        prefix: &[u8],
        key: Vec<u8>,
        items: Vec<T>,
    ) -> Outcome {
        if items.is_empty() {
            self.txn.remove(key)
        } else {
            self.txn.put(key, &items)
        }
        check_limit(
            "buckets with such a setting",
            self.txn.first_under(prefix, MAX_BUCKETS + 1)?.len(),
            MAX_BUCKETS,
        )?;
        Ok(Response::Done)
    }

    fn set_rule(&mut self, name: &BucketName, rule: LifecycleRule) -> Outcome {
        let bucket = self.bucket(name)?;
        check_label("the id of a rule", &rule.id)?;
        rule.objects.check()?;
        if let Some(to) = rule.destination() {
            check_destination(&self.derived.topology, &bucket, to)?;
            self.start_indexing()?;
        } else if rule.objects.older_than_ms == 0 {
            return Err(RpcError::new(ErrorCode::OutOfBounds, "this rule would expire every object at once")
                .hint("give an age, such as 90days")
                .into());
        }
        let mut rules = self.rules(name)?;
        rules.retain(|other| other.id != rule.id);
        rules.push(rule);
        check_limit("rules per bucket", rules.len(), MAX_RULES)?;
        self.store_for_bucket(keys::LIFECYCLES, keys::lifecycle(name), rules)
    }

    /// Removes those of the objects that the bucket's rules expire now. The leader may have seen other rules or objects.
    pub(crate) fn expire_objects(&mut self, name: &BucketName, objects: &[ObjectName]) -> Outcome {
        let bucket = self.bucket(name)?;
        let rules = if self.derived.counters.deletion_held { Vec::new() } else { self.rules(name)? };
        for object in objects {
            let Some(record) = self.txn.get::<ObjectRecord>(&keys::object(name, object))? else { continue };
            let rule = deciding_rule(
                &rules,
                &bucket.rules,
                object.as_str(),
                self.now_ms.saturating_sub(record.modified_ms),
            );
            if rule.is_some_and(|rule| rule.action == Action::Expire) {
                let file = self.file(&record.file)?.0.record;
                self.count_freed(
                    (space_in(&self.derived.topology, &file.pools, file.size) / file.references.max(1))
                        as i64,
                )?;
                self.remove_name(name, object, Condition::None, false)?;
            }
        }
        Ok(Response::Done)
    }

    fn report_mirror(&mut self, bucket: BucketName, name: String, report: Option<MirrorReport>) -> Outcome {
        self.bucket(&bucket)?;
        check_label("the name of a mirror", &name)?;
        let key = keys::mirrors(&bucket);
        let mut all: Vec<MirrorStatus> = self.txn.get(&key)?.unwrap_or_default();
        let known = all.iter().position(|mirror| mirror.name == name).map(|at| all.remove(at).current_at_ms);
        match report {
            Some(MirrorReport { max_lag_ms, completed_in_ms }) => {
                let current_at_ms =
                    completed_in_ms.map(|ms| self.now_ms.saturating_sub(ms)).or(known).unwrap_or(self.now_ms);
                all.push(MirrorStatus { bucket, name, max_lag_ms, current_at_ms });
            }
            None if known.is_none() => {
                return Err(RpcError::not_found(format!("mirror {name}"))
                    .hint("`wmall health` names a mirror that is behind")
                    .into());
            }
            None => {}
        }
        check_limit("mirrors per bucket", all.len(), MAX_MIRRORS)?;
        self.store_for_bucket(keys::MIRRORS, key, all)
    }

    /// Ends the background work on a bucket that is being removed.
    pub(crate) fn end_upkeep(&mut self, bucket: &BucketName) -> Result<(), Refusal> {
        for key in [keys::lifecycle(bucket), keys::mirrors(bucket), keys::previous_pool(bucket)] {
            self.txn.remove(key);
        }
        for job in self.active_moves()?.filter(|job| job.request.bucket == *bucket) {
            self.change_move(job, JobChange::Cancel)?;
        }
        Ok(())
    }
}
