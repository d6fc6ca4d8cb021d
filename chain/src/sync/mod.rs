//! Catching up: brings the ledger to a certified checkpoint with snapshots and blocks from the archive
//! (`archive.rs`) and from peers (`peers.rs`), and serves peers that catch up (`serve.rs`).
//!
//! Neither source is trusted. Blocks from both pass `verifier.rs` before they are executed.

mod archive;
mod history;
mod peers;
mod progress;
mod revocations;
mod segments;
mod serve;
mod upstreams;
mod verifier;

use std::sync::{Arc, Mutex};

use wmall_rbft::{Certificate, PublicKey};

use crate::execution::Executor;
use crate::network::Peers;
use crate::status::ConsensusStatus;
use crate::storage::ledger::Ledger;

pub(crate) use self::archive::{ArchiveRecovery, MinimumLagToUseArchive};
pub(crate) use self::history::HistoryFetcher;
pub(crate) use self::progress::SyncStatus;
pub(crate) use self::revocations::spread_revocations;
pub(crate) use self::serve::{LocalProfile, PeerRequestHandler};
pub(crate) use self::upstreams::poll_upstream;

/// The handles needed to catch up with the chain, whether from peers or from the archive.
pub(crate) struct Syncer {
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) executor: Executor,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) status: Arc<SyncStatus>,
    /// How many blocks this node promises to keep, and could not get back from an archive.
    pub(crate) unarchived_history: u64,
    /// Held while a snapshot is fetched and restored, so that only one source does that at a time.
    pub(crate) restoring: tokio::sync::Mutex<()>,
    /// The peer that completed the last catch-up. It is asked first, so that a peer that stalls delays
    /// only one catch-up.
    pub(crate) last_source: Mutex<Option<PublicKey>>,
}

impl Syncer {
    /// Brings the ledger to the checkpoint of `certificate`, and waits until its blocks are durable.
    ///
    /// Tries the archive first if the checkpoint is as far ahead as `least` requires. Peers deliver
    /// the rest.
    pub(crate) async fn catch_up(
        &self,
        certificate: &Certificate,
        archive: Option<&ArchiveRecovery>,
        least: MinimumLagToUseArchive,
    ) -> Result<(), String> {
        if let Some(archive) = archive
            && let Err(error) = archive
                .catch_up_to(certificate.vote.sequence, least, self)
                .await
        {
            tracing::warn!(
                name: "the_archive_is_of_no_help_the_other_validators_are_asked_for_all_blocks",
                %error,
                "cannot catch up from the archive; requesting all blocks from peers"
            );
        }

        peers::sync_to_checkpoint(certificate, self).await?;
        // An empty replay waits until the earlier blocks are durable. They must be, because
        // consensus may discard its votes for them once this returns.
        self.executor.replay(Vec::new()).await
    }
}
