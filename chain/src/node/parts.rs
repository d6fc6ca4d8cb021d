//! Wires the parts of a validator together. Each part receives only the handles that it needs.

use std::sync::Arc;

use crate::archive::{ArchiveContext, ArchiveStatus};
use crate::clock::Clock;
use crate::execution::{ChainExtender, Executor, RecentBlocks};
use crate::index::TransactionIndex;
use crate::mempool::Mempool;
use crate::network::{MessageRules, NetworkHandles, Peers};
use crate::revocations::Revocations;
use crate::rpc::RpcHandles;
use crate::session_key::SessionKeys;
use crate::status::ConsensusStatus;
use crate::storage::batch_log::BatchLog;
use crate::storage::fetched_blocks::FetchedBlocks;
use crate::storage::ledger::Ledger;
use crate::storage::reader::{BlockReader, PrunedBlocks};
use crate::storage::snapshots::SuccessorOpeningState;
use crate::sync::{LocalProfile, PeerRequestHandler, SyncStatus, Syncer};
use crate::workers::WorkerPools;

/// The components that exist once the data directory is open. Only start-up code and tests see all of them.
pub(crate) struct ValidatorParts {
    pub(crate) mempool: Arc<Mempool>,
    /// `None` if `rpc.index_blocks` is 0.
    pub(crate) index: Option<Arc<TransactionIndex>>,
    /// Set if the node has an index, and no access to an archive.
    pub(crate) fetched: Option<Arc<FetchedBlocks>>,
    pub(crate) session_keys: Arc<SessionKeys>,
    pub(crate) revocations: Arc<Revocations>,
    pub(crate) profile: LocalProfile,
    pub(crate) batches: Arc<BatchLog>,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) rules: Arc<MessageRules>,
    pub(crate) recent: Arc<RecentBlocks>,
    pub(crate) consensus: Arc<ConsensusStatus>,
    pub(crate) archive: Arc<ArchiveStatus>,
    pub(crate) sync: Arc<SyncStatus>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) workers: Arc<WorkerPools>,
    /// The state inherited from the predecessor chain. `None` unless this chain is a successor.
    pub(crate) inherited: Option<Arc<SuccessorOpeningState>>,
}

impl ValidatorParts {
    pub(crate) fn chain_extender(&self) -> ChainExtender {
        ChainExtender {
            ledger: self.ledger.clone(),
            mempool: self.mempool.clone(),
            recent: self.recent.clone(),
        }
    }

    pub(crate) fn network_handles(&self) -> NetworkHandles {
        let server = PeerRequestHandler {
            mempool: self.mempool.clone(),
            ledger: self.ledger.clone(),
            consensus: self.consensus.clone(),
            archive: self.archive.clone(),
            profile: self.profile.clone(),
            revocations: self.revocations.clone(),
            rules: self.rules.clone(),
        };
        NetworkHandles {
            rules: self.rules.clone(),
            respond: Arc::new(move |request, source| server.respond(request, source)),
            batches: self.batches.clone(),
            consensus: self.consensus.clone(),
            session_keys: self.session_keys.clone(),
            ledger: self.ledger.clone(),
            workers: self.workers.clone(),
        }
    }

    pub(crate) fn block_reader(&self, pruned: Option<Arc<dyn PrunedBlocks>>) -> BlockReader {
        BlockReader {
            ledger: self.ledger.clone(),
            workers: self.workers.clone(),
            pruned,
            fetched: self.fetched.clone(),
        }
    }

    pub(crate) fn archive_context(&self) -> ArchiveContext {
        ArchiveContext {
            ledger: self.ledger.clone(),
            consensus: self.consensus.clone(),
            status: self.archive.clone(),
        }
    }

    pub(crate) fn syncer(&self, peers: Arc<Peers>, executor: Executor) -> Syncer {
        let unarchived = self.index.as_ref().filter(|_| self.fetched.is_some());
        Syncer {
            unarchived_history: unarchived.map_or(0, |index| index.max_blocks),
            ledger: self.ledger.clone(),
            peers,
            executor,
            consensus: self.consensus.clone(),
            status: self.sync.clone(),
            restoring: tokio::sync::Mutex::default(),
            last_source: std::sync::Mutex::default(),
        }
    }

    pub(crate) fn rpc_handles(&self, peers: Arc<Peers>, reader: BlockReader) -> RpcHandles {
        RpcHandles {
            mempool: self.mempool.clone(),
            inherited: self.inherited.clone(),
            revocations: self.revocations.clone(),
            session_keys: self.session_keys.clone(),
            index: self.index.clone(),
            peers,
            reader,
            ledger: self.ledger.clone(),
            recent: self.recent.clone(),
            consensus: self.consensus.clone(),
            archive: self.archive.clone(),
            sync: self.sync.clone(),
            clock: self.clock.clone(),
            workers: self.workers.clone(),
        }
    }
}
