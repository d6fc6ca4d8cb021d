//! Compares the archive's certificates with the local history, at start and then periodically.
//!
//! A certificate above the local stable checkpoint means that this validator is behind, possibly because it
//! was restored from a backup. A certificate that contradicts a local final block means that the chain has
//! forked. The validator writes nothing to the archive before its first comparison has succeeded.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use tokio::time::timeout;
use wmall_archive::ArchiveName;
use wmall_ledger::{CertifiedCheckpoint, LightClient};
use wmall_rbft::{Epoch, Sequence, Zip215};

use super::buckets::ArchiveBuckets;
use super::candidates::{MAX_CANDIDATES, NameSet};
use super::context::ArchiveContext;
use super::error::ArchiveError;
use super::proofs::{follow_epochs, light_client_for_epoch, read_proof};
use super::{ArchiveEvent, ArchiveEventCallback};

const COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a starting validator retries an unreachable store before it votes without the archive.
const STARTUP_STORE_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout of one comparison. The store may answer slowly, or hold any number of invalid files.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for reading one certificate.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long comparisons may keep failing on unreadable files, or on a flood of invalid ones, before
/// they count as successful. A validator cannot archive until a comparison has succeeded.
const INCOMPLETE_COMPARISON_GRACE: Duration = Duration::from_secs(300);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The state that carries over between comparisons.
struct ArchiveComparison<'a> {
    context: &'a ArchiveContext,
    buckets: &'a ArchiveBuckets,
    /// The archive is known to agree with the local history up to this block.
    agreed: Sequence,
    /// Certificates that have been read.
    seen: NameSet,
    /// Verified certificates above the local stable checkpoint, sorted by height. At most [`MAX_CANDIDATES`].
    newer: Vec<CertifiedCheckpoint>,
    /// Validator sets that were learnt from the archive's epoch records.
    clients: BTreeMap<Epoch, LightClient>,
    /// Whether the store has answered a listing during the current comparison.
    has_listed: bool,
    /// Whether the store has delivered a file during the current comparison.
    has_read: bool,
}

/// Compares until the validator stops. `archived` is the height that this validator had seen archived.
///
/// `first` receives the result of the first comparison, or is dropped if the store is unreachable. Later
/// results go to `notify`.
pub(super) async fn run_comparison_loop(
    context: &ArchiveContext,
    buckets: &ArchiveBuckets,
    archived: Sequence,
    first: oneshot::Sender<Vec<CertifiedCheckpoint>>,
    notify: &ArchiveEventCallback,
) {
    let agreed = archived.min(Sequence(context.ledger.heights().stable));
    let (seen, newer, clients, has_listed, has_read) = Default::default();
    let mut comparison = ArchiveComparison {
        context,
        buckets,
        agreed,
        seen,
        newer,
        clients,
        has_listed,
        has_read,
    };

    let mut first = Some(first);
    let started = Instant::now();
    let mut has_succeeded = false;
    let mut failing_since = started;
    while context.ledger.fork_description().is_none() {
        let outcome = timeout(COMPARE_TIMEOUT, comparison.run())
            .await
            .unwrap_or(Err(ArchiveError::Late(COMPARE_TIMEOUT)));

        if !comparison.has_listed || outcome.is_ok() {
            failing_since = Instant::now();
        }
        // If the store answers but comparisons have failed for too long, treat this one as
        // successful so that archiving can start. Later comparisons retry the files that were not
        // examined.
        let outcome = if failing_since.elapsed() < INCOMPLETE_COMPARISON_GRACE {
            outcome
        } else {
            Ok(())
        };

        let is_progressing =
            comparison.has_read && matches!(outcome, Err(ArchiveError::Late(COMPARE_TIMEOUT)));
        let is_unreachable = !is_progressing && started.elapsed() >= STARTUP_STORE_TIMEOUT;
        let newer = comparison.newer.clone();

        match &outcome {
            Ok(()) => context
                .status
                .record_comparison(newer.last().map(|c| c.checkpoint.sequence)),
            Err(error) if !has_succeeded => context
                .status
                .record_archiving_outcome(Some(error.to_string())),
            Err(error) => {
                tracing::debug!(%error, "cannot compare the archive with the local history")
            }
        }
        has_succeeded |= outcome.is_ok();

        // A send fails only if the engine has stopped.
        match first.take_if(|_| has_succeeded || is_unreachable) {
            Some(first) => drop(first.send(newer)),
            None if first.is_none() && !newer.is_empty() => {
                notify(ArchiveEvent::NewerCertificates(newer))
            }
            None => {}
        }

        tokio::time::sleep(if has_succeeded {
            buckets.periodic_check_interval(COMPARE_INTERVAL)
        } else {
            RETRY_DELAY
        })
        .await;
    }
}

impl ArchiveComparison<'_> {
    async fn run(&mut self) -> Result<(), ArchiveError> {
        self.has_listed = false;
        self.has_read = false;
        self.check_reached_certificates()?;

        let mut failure = None;
        loop {
            let stable = self.stable_checkpoint_height();
            let newest = self.newer.last().map(|c| c.checkpoint.sequence);
            // Of the certificates above the local stable checkpoint, only the newest matters for
            // catching up, so skip those older than the newest one found so far.
            let is_relevant = |name: &ArchiveName| name.last <= stable || Some(name.last) >= newest;
            let is_new = |name: &ArchiveName| is_relevant(name) && !self.seen.has(name);
            let found = self
                .buckets
                .certificates_after(self.agreed)?
                .collect_newest(is_new)
                .await?;
            self.has_listed = true;

            for stored in found.iter().rev() {
                let examined = timeout(READ_TIMEOUT, self.examine_certificate(&stored.name)).await;
                match examined.unwrap_or(Err(ArchiveError::Late(READ_TIMEOUT))) {
                    Err(error @ ArchiveError::Conflict(_)) => return Err(error),
                    Err(error) if !error.is_permanent() => failure = Some(error),
                    _ => {
                        self.seen.add(stored.name);
                        self.has_read = true;
                    }
                }
            }

            if found.len() < MAX_CANDIDATES || failure.is_some() {
                break;
            }
        }

        self.check_reached_certificates()?;
        failure.map_or(Ok(()), Err)?;

        if let Some(open) = self
            .context
            .status
            .open_segment_start()
            .filter(|_| self.newer.is_empty())
        {
            self.agreed = self.agreed.max(Sequence(open.first.0.saturating_sub(1)));
        }
        Ok(())
    }

    fn stable_checkpoint_height(&self) -> Sequence {
        Sequence(self.context.ledger.heights().stable)
    }

    /// Compares local blocks with the archive's certificates that were ahead of this validator when
    /// it read them, and whose heights it has since reached.
    fn check_reached_certificates(&mut self) -> Result<(), ArchiveError> {
        let stable = self.stable_checkpoint_height();
        self.newer
            .sort_by_key(|certified| certified.checkpoint.sequence);
        for reached in self
            .newer
            .extract_if(.., |certified| certified.checkpoint.sequence <= stable)
        {
            let height = reached.checkpoint.sequence;
            let hash = reached.checkpoint.block;
            self.context
                .ledger
                .check_for_fork_at(height, &hash)
                .map_err(ArchiveError::Conflict)?;
            self.agreed = self.agreed.max(height);
        }

        self.newer
            .drain(..self.newer.len().saturating_sub(MAX_CANDIDATES));
        Ok(())
    }

    /// Reads a certificate and compares it with the local history. A valid certificate above the
    /// local stable checkpoint is kept in `newer`.
    async fn examine_certificate(&mut self, name: &ArchiveName) -> Result<(), ArchiveError> {
        let certified = read_proof(name, self.buckets).await?.checkpoint;
        let height = certified.checkpoint.sequence;
        let hash = certified.checkpoint.block;
        let is_final = height <= self.stable_checkpoint_height();
        if height <= self.agreed
            || (is_final
                && self
                    .context
                    .ledger
                    .blocks
                    .block_hash_matches(height, &hash)?)
        {
            return Ok(());
        }

        self.verify_certificate(&certified).await?;
        if is_final {
            return self
                .context
                .ledger
                .check_for_fork_at(height, &hash)
                .map_err(ArchiveError::Conflict);
        }
        self.newer.push(certified);
        Ok(())
    }

    /// Verifies a certificate's signatures.
    ///
    /// Rejects certificates from an epoch that ended at or below `self.agreed`. Otherwise the keys
    /// of former validators could fake a fork, and so stop the chain.
    async fn verify_certificate(
        &mut self,
        certified: &CertifiedCheckpoint,
    ) -> Result<(), ArchiveError> {
        let ends = self.context.ledger.state().epoch_end_checkpoints()?;
        let ended = ends
            .iter()
            .filter(|end| end.is_last_of_its_epoch() && end.checkpoint.sequence <= self.agreed);
        let oldest = Epoch(ended.count() as u64);
        let epoch = certified.checkpoint.epoch;
        let retired = || ArchiveError::NotProven(format!("epoch {epoch} has ended"));
        if epoch < oldest {
            return Err(retired());
        }

        if light_client_for_epoch(&self.context.ledger, epoch)
            .is_some_and(|client| client.check(certified, &Zip215).is_ok())
        {
            return Ok(());
        }

        // The epoch is ahead of the local history, or belongs to another branch.
        let mut client = match self.clients.range(oldest..=epoch).next_back() {
            Some((_, client)) => client.clone(),
            None => light_client_for_epoch(&self.context.ledger, oldest).ok_or_else(retired)?,
        };
        follow_epochs(epoch, self.buckets, &mut client).await?;
        let checked = client.check(certified, &Zip215);
        self.clients.insert(epoch, client);
        checked.map_err(|why| ArchiveError::NotProven(why.to_string()))
    }
}
