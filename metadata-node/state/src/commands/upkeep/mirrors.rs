//! Records the progress reports of mirrors. A mirror is a process that copies a bucket's objects to
//! another bucket, and a *pass* is one run of the mirror over the bucket.

use wmall_proto::copies::UNMONITORED_MAX_LAG_MS;
use wmall_proto::health::{MirrorReport, MirrorStatus};
use wmall_proto::release::COPY_ORIGINS_LEVEL;
use wmall_proto::rpc::Response;
use wmall_proto::{BucketName, RpcError};

use super::{check_count_within_limit, check_label};
use crate::context::{CommandError, CommandResult, Context};
use crate::keys;

const MAX_MONITORED_MIRRORS_PER_BUCKET: usize = 8;

/// Maximum number of mirrors per bucket for which the start times of their copy runs (passes) are
/// stored. This includes mirrors that are not monitored.
const MAX_TRACKED_MIRRORS_PER_BUCKET: usize = 64;

impl Context<'_> {
    /// Records a mirror's report, or removes the mirror's status if `report` is `None`.
    pub(super) fn record_mirror_report(
        &mut self,
        bucket: BucketName,
        name: String,
        report: Option<MirrorReport>,
    ) -> CommandResult {
        self.require_bucket(&bucket)?;
        check_label("the name of a mirror", &name)?;
        if let Some(report) = report
            .as_ref()
            .filter(|_| self.has_feature_level(COPY_ORIGINS_LEVEL))
        {
            self.record_mirror_pass(&bucket, &name, report.completed_in_ms)?;
            if report.max_lag_ms == UNMONITORED_MAX_LAG_MS {
                return Ok(Response::Done);
            }
        }

        let key = keys::mirrors_key(&bucket);
        let mut all: Vec<MirrorStatus> = self.txn.get(&key)?.unwrap_or_default();
        let known = all
            .iter()
            .position(|mirror| mirror.name == name)
            .map(|at| all.remove(at).current_at_ms);
        match report {
            Some(MirrorReport {
                max_lag_ms,
                completed_in_ms,
            }) => {
                let current_at_ms = completed_in_ms
                    .map(|ms| self.now_ms.saturating_sub(ms))
                    .or(known)
                    .unwrap_or(self.now_ms);
                all.push(MirrorStatus {
                    bucket,
                    name,
                    max_lag_ms,
                    current_at_ms,
                });
            }
            None if known.is_none() => {
                return Err(RpcError::not_found(format!("mirror {name}"))
                    .hint("`wmall health` names a mirror that is behind")
                    .into());
            }
            None => {}
        }

        check_count_within_limit(
            "mirrors per bucket",
            all.len(),
            MAX_MONITORED_MIRRORS_PER_BUCKET,
        )?;
        self.store_bucket_setting_list(keys::MIRRORS_PREFIX, key, all)
    }

    /// Records the start of a mirror's pass, or its completion if `completed_in_ms` is set.
    fn record_mirror_pass(
        &mut self,
        bucket: &BucketName,
        name: &str,
        completed_in_ms: Option<u64>,
    ) -> Result<(), CommandError> {
        let mut passes = self.txn.mirror_pass_start_times(bucket)?;
        let times = passes.entry(name.into()).or_default();
        match completed_in_ms {
            None => times.latest_ms = self.new_record_timestamp_ms(),
            // Record when the completed pass started, using the earlier of two estimates. Now minus
            // the pass's duration is too late if the report was delayed. The last recorded start is
            // too late if another process has begun a pass since.
            Some(ms) => {
                times.complete_ms = times
                    .latest_ms
                    .min(self.new_record_timestamp_ms().saturating_sub(ms))
            }
        }

        if passes.len() > MAX_TRACKED_MIRRORS_PER_BUCKET
            && let Some((oldest, _)) = passes.iter().min_by_key(|(_, times)| times.latest_ms)
        {
            passes.remove(&oldest.clone());
        }
        self.txn.put(keys::mirror_passes_key(bucket), &passes);
        Ok(())
    }
}
