//! Finds the copies that the destination has lost or stored wrongly, and writes them again.

use futures_util::TryStreamExt;
use wmall_client_store::ClientError;
use wmall_proto::ErrorCode;

use super::{Mirror, PassOutcome};
use crate::object::{Object, Result, Version, cid_of, client_error};
use crate::plan::PassRules;
use crate::s3::PART_BYTES;
use crate::summary::MirrorSummary;

fn is_unreadable(why: &ClientError) -> bool {
    matches!(why.code(), ErrorCode::Unavailable | ErrorCode::NotFound)
}

impl Mirror {
    /// Repairs the known losses first, because reading every copy takes long.
    pub(super) async fn repair_all(&self, mut rules: PassRules) -> Result<PassOutcome> {
        let mut first = MirrorSummary::default();
        if rules.destination.has_lost_chunks && !self.options.dry_run {
            first = self.copy_all(&rules).await?.0.summary;
        }

        rules.reads_copies = true;
        let (mut outcome, _) = self.copy_all(&rules).await?;

        // The second round has found the objects that the first one repaired to be intact.
        let summary = &mut outcome.summary;
        if first.copied > 0 {
            summary.unchanged = summary
                .unchanged
                .min(first.unchanged.saturating_sub(summary.copied));
        }
        summary.copied += first.copied;
        summary.bytes += first.bytes;
        Ok(outcome)
    }

    /// Rewrites each lost version of a name from any version of the source that has the same content.
    pub(super) async fn repair_lost_versions(
        &self,
        rules: &PassRules,
        name: &str,
    ) -> Result<PassOutcome> {
        let mut outcome = PassOutcome::default();
        if name.is_empty() {
            return Ok(outcome);
        }

        let (originals, copies) = self.versions_on_both_sides(name).await?;
        let summary = &mut outcome.summary;
        let mut matches = Vec::new();
        for copy in copies {
            let Some(stored) = &copy.object else {
                continue;
            };
            let is_same = |object: &Object| object.cid == stored.cid || stored.is_copy_of(object);
            match originals
                .iter()
                .find(|original| original.object.as_ref().is_some_and(is_same))
            {
                Some(original) => matches.push((original.clone(), copy)),
                None if rules.reads_copies && self.is_damaged(rules, stored).await? => {
                    let reason = format!(
                        "version {} is lost, and the source has no copy of it",
                        copy.id
                    );
                    summary.record_failure(
                        name.into(),
                        &client_error(ErrorCode::NotFound, reason, ""),
                    );
                }
                None => {}
            }
        }

        self.repair_damaged_copies(rules, name, &matches, summary)
            .await?;
        summary.unchanged = u64::from(summary.copied + summary.failed == 0);
        Ok(outcome)
    }

    /// Checks each copy in `matches` as far as the options ask, and rewrites the damaged ones from their originals.
    pub(super) async fn repair_damaged_copies(
        &self,
        rules: &PassRules,
        name: &str,
        matches: &[(Version, Version)],
        summary: &mut MirrorSummary,
    ) -> Result<()> {
        let checks_copies =
            self.options.verify || rules.reads_copies || rules.destination.has_lost_chunks;
        for (original, copy) in matches.iter().filter(|_| checks_copies) {
            let Some((content, stored)) = original.object.as_ref().zip(copy.object.as_ref()) else {
                continue;
            };
            let _permits = self
                .window
                .acquire_many(content.size.min(PART_BYTES) as u32)
                .await;
            if !self.is_damaged(rules, stored).await?
                && self.passes_verification(content, stored).await?
            {
                continue;
            }

            if !self.options.dry_run {
                self.destination
                    .repair(name, copy.origin, stored, content, &self.source)
                    .await?;
                if self.options.repair && !self.can_read(stored).await? {
                    let reason = format!(
                        "version {} is still unreadable after it was written again",
                        copy.id
                    );
                    return Err(client_error(
                        ErrorCode::Unavailable,
                        reason,
                        "check `wmall health`",
                    ));
                }
            }
            summary.copied += 1;
            summary.bytes += content.size;
        }
        Ok(())
    }

    async fn is_damaged(&self, rules: &PassRules, copy: &Object) -> Result<bool> {
        if rules.destination.has_lost_chunks && self.destination.is_damaged(copy).await? {
            return Ok(true);
        }
        Ok(rules.reads_copies && !self.can_read(copy).await?)
    }

    /// Reads a copy in a cluster, whose client verifies every byte.
    async fn can_read(&self, copy: &Object) -> Result<bool> {
        let reading = async {
            let mut content = self.destination.read(copy).await?;
            while content.try_next().await?.is_some() {}
            Ok(())
        };
        match reading.await {
            Err(why) if is_unreadable(&why) => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// With the `verify` option, returns whether a copy has the content of its original.
    async fn passes_verification(&self, original: &Object, copy: &Object) -> Result<bool> {
        if !self.options.verify {
            return Ok(true);
        }

        let expected = match original.cid {
            Some(cid) => cid,
            None => cid_of(self.source.read(original).await?, original.chunk_size).await?,
        };
        match cid_of(self.destination.read(copy).await?, original.chunk_size).await {
            Err(why) if is_unreadable(&why) => Ok(false),
            found => Ok(found? == expected),
        }
    }
}
