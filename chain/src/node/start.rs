//! Opens a validator's data directory, and recovers the logs and the state to the point where consensus
//! starts.

use std::path::Path;
use std::sync::Arc;

use wmall_chain_api::{FileError, GenesisFiles};
use wmall_chain_runtime::Sections;
use wmall_journal::{Disk, RealDisk};
use wmall_keys::SigningKey;
use wmall_ledger::{Genesis, LightClient, Reader};
use wmall_rbft::{ChainId, Durable, Epoch, Nonce, Record, Sequence, ValidatorSet};
use wmall_runtime::TimedDisk;
use wmall_runtime::view::OnDisk;
use wmall_runtime::view::{Buffered, LsmStore};

use super::init::{InitRecord, move_vote_log_aside};
use super::parts::ValidatorParts;
use crate::clock::Clock;
use crate::config::Config;
use crate::consensus::adopt_stable_checkpoint;
use crate::error::RunError;
use crate::execution::ChainExtender;
use crate::index::TransactionIndex;
use crate::mempool::Mempool;
use crate::network::MessageRules;
use crate::revocations::Revocations;
use crate::session_key::SessionKeys;
use crate::status::ConsensusStatus;
use crate::storage::batch_log::BatchLog;
use crate::storage::block_log::{BlockLog, log_error};
use crate::storage::copy_marker;
use crate::storage::fetched_blocks::FetchedBlocks;
use crate::storage::key_records::KeyRecords;
use crate::storage::ledger::Ledger;
use crate::storage::snapshots::SuccessorOpeningState;
use crate::storage::snapshots::{InheritedSnapshot, Snapshots};
use crate::storage::stable::StateHead;
use crate::storage::state::LedgerState;
use crate::storage::vote_log::{self, VoteLog, VoteLogOwnership};
use crate::sync::LocalProfile;

/// Limits on the recent blocks, by count and by bytes, that are read at startup so that their transactions
/// can be looked up.
const MAX_RECENT_BLOCKS_READ_AT_START: usize = 1000;
const MAX_RECENT_BYTES_READ_AT_START: usize = 64 << 20;

/// The result of opening a validator's data directory.
pub(crate) struct OpenedDataDir {
    pub(crate) parts: Arc<ValidatorParts>,
    pub(crate) votes: VoteLog,
    /// Consensus configuration from the current chain parameters.
    pub(crate) config: wmall_rbft::Config,
    /// Whether the directory was copied or restored since the validator last voted from it.
    pub(crate) is_copy: bool,
    /// Whether unlisted followers are rejected when the configuration has no `[followers]` section.
    pub(crate) is_closed: bool,
}

/// Opens the disk that holds the log with the given name.
pub(crate) type LogDiskOpener =
    Arc<dyn Fn(&'static str) -> std::io::Result<Arc<dyn Disk>> + Send + Sync>;

/// Returns a `LogDiskOpener` that keeps each log in its own subdirectory of `directory`.
///
/// The batch and block logs leave space free for the vote log. When the disk fills up, one of those
/// two therefore fails first, and the validator can still restart.
pub(crate) fn real_disk_opener(directory: &Path) -> LogDiskOpener {
    let directory = directory.to_path_buf();
    Arc::new(move |log| {
        let reserve = if log == vote_log::VOTE_LOG_DIRECTORY {
            0
        } else {
            vote_log::DISK_BYTES_RESERVED_FOR_VOTES
        };
        Ok(Arc::new(TimedDisk::new(
            RealDisk::open(directory.join(log))?.keeping_free(reserve),
            log,
        )))
    })
}

/// Opens the data directory, and replays blocks up to the stable checkpoint, where consensus starts.
pub(crate) fn open_data_dir(
    config: &Config,
    disks: &LogDiskOpener,
    key: &SigningKey,
    genesis: &Genesis,
) -> Result<OpenedDataDir, RunError> {
    let disk = |log| disks(log).map_err(|e| log_error(log, e.into()));
    let directory = &config.raw.data_dir;
    let chain = genesis.id();
    let mut init_record = InitRecord::read(directory, key, &chain)?;

    let keys = genesis
        .validators
        .iter()
        .map(|validator| validator.key)
        .collect();
    let first = ValidatorSet::new(Epoch(0), keys).map_err(wmall_ledger::BadGenesis::from);
    let first = first.map_err(wmall_chain_api::GenesisError::from)?;
    let (mut votes, is_empty) = open_vote_log(directory, &disk, &chain, &init_record, &first)?;
    if is_empty && init_record.has_new_key() {
        // Write a first record. Otherwise a restart before the first vote would find an empty log
        // and treat it as lost.
        votes.append_and_wait(&[Record::Archived(Sequence(0))])?;
    }

    let fresh = init_record.record_start(directory, &chain)?;
    if is_empty && !fresh {
        tracing::warn!(
            name: "this_validator_does_not_know_its_old_votes_it_stays_silent_until_it_has_rejoined",
            "this validator has no record of its earlier votes; it will not vote until it has rejoined"
        );
        let nonce = Nonce(u64::from_le_bytes(wmall_runtime::random::bytes()));
        votes.append_and_wait(&[Record::Amnesia(nonce)])?;
    }

    let is_copy = !is_empty && copy_marker::is_copy(directory);
    if !is_copy {
        // The marker of an earlier start is as good, so a full disk does not prevent this one.
        let _ = copy_marker::mark_in_place(directory);
    }

    let every = genesis.archive.unwrap_or_default().snapshot_blocks;
    let snapshots = Snapshots::open(&directory.join("snapshots"), every);
    let snapshots = Arc::new(snapshots.map_err(|e| RunError::Folders(e.to_string()))?);
    let history = || snapshots.newest_verified_history_leaves();
    let blocks = BlockLog::open(directory, disk("blocks")?, &chain, history)?;
    let batches = Arc::new(BatchLog::open(disk("batches")?, &chain)?);

    let inherited = InheritedSnapshot::find(genesis, &config.raw.genesis);
    let inherited = inherited.map_err(|e| RunError::Folders(e.to_string()))?;
    let sections = if genesis.protocol() > 1 {
        GenesisFiles::new(&config.raw.genesis).sections()?
    } else {
        Sections::new()
    };
    let state = open_state(
        directory,
        (genesis, &sections),
        inherited.as_ref(),
        votes.logged_state(),
        &snapshots,
        &blocks,
    )?;
    adopt_stable_checkpoint(&mut votes, &state)?;

    let head = state.head();
    // After a crash during a restore, the state may be at a snapshot that the block log does not reach yet.
    if let Some(snapshot) = snapshots.snapshot_at_height(head.sequence)
        && !blocks.extends_to_height(head.sequence)?
    {
        snapshots
            .restart_block_log_after(&snapshot, &blocks)
            .map_err(|e| RunError::Folders(e.to_string()))?;
    }

    let durable = votes.logged_state();
    let parameters = Reader(&state).parameters()?;
    let max = config.raw.rpc.as_ref().map_or(0, |rpc| rpc.index_blocks);
    let index = if max > 0 {
        Some(Arc::new(TransactionIndex::open(directory, max)?))
    } else {
        None
    };

    let client = LightClient::new(genesis).map_err(wmall_ledger::BadGenesis::from);
    let client = client.map_err(wmall_chain_api::GenesisError::from)?;
    let origin = (wmall_ledger::encode(genesis), client, parameters.config());
    let ledger = Ledger::new(
        directory,
        origin,
        state,
        blocks,
        snapshots,
        open_channel_key_records(config, &sections, &chain, key)?,
    );
    let ledger =
        Arc::new(ledger.map_err(|e| RunError::Folders(format!("{}: {e}", directory.display())))?);

    let consensus = Arc::<ConsensusStatus>::default();
    let clock = Arc::new(Clock::new());
    let capacity = config.raw.pool_transactions;
    let mempool = Mempool::new(
        capacity,
        ledger.clone(),
        batches.clone(),
        index.clone(),
        consensus.clone(),
        clock.clone(),
    );

    let extender = ChainExtender {
        ledger,
        mempool: Arc::new(mempool),
        recent: Arc::default(),
    };
    load_recent_receipts(&extender.ledger, &extender.mempool);
    replay_to_stable_checkpoint(&extender, durable)?;
    let ChainExtender {
        ledger,
        mempool,
        recent,
    } = extender;

    // The council may have changed the parameters in the replayed blocks.
    let parameters = Reader(&*ledger.state()).parameters()?;
    let rules = Arc::new(MessageRules::new(
        durable.sets.clone(),
        parameters.max_batches as usize,
    ));

    let keeps_history = index.is_some() && config.raw.archive.is_none();
    let fetched = keeps_history.then(|| FetchedBlocks::open(directory));
    let remote_rpc = config.raw.rpc.as_ref().filter(|rpc| rpc.access.is_some());

    let (archive, sync, workers) = Default::default();
    let parts = ValidatorParts {
        fetched: fetched.transpose()?.map(Arc::new),
        session_keys: Arc::new(SessionKeys::load(directory, key)),
        revocations: Arc::new(Revocations::load(directory, chain)),
        profile: LocalProfile {
            name: config.raw.name.clone(),
            rpc_port: remote_rpc.map(|rpc| rpc.listen.port()),
            key: key.clone(),
        },
        mempool,
        index,
        batches,
        ledger,
        rules,
        recent,
        consensus,
        archive,
        sync,
        clock,
        workers,
        inherited: inherited.map(|inherited| {
            Arc::new(SuccessorOpeningState::new(
                inherited,
                genesis.clone(),
                sections,
            ))
        }),
    };

    Ok(OpenedDataDir {
        parts: Arc::new(parts),
        votes,
        config: parameters.config(),
        is_copy,
        is_closed: init_record.rejects_followers_by_default(),
    })
}

/// Returns the key records of a channel, or `None` for any other chain.
fn open_channel_key_records(
    config: &Config,
    sections: &Sections,
    chain: &ChainId,
    key: &SigningKey,
) -> Result<Option<Arc<KeyRecords>>, RunError> {
    let directory = &config.raw.data_dir;
    if wmall_chain_runtime::channels::channel_name(sections).is_none() {
        return Ok(None);
    }

    let key = key.to_account_key().map_err(|why| FileError::Malformed {
        path: config.raw.key.display().to_string(),
        why: format!("a channel's validator needs its token to start, because the token unlocks the archive: {why}"),
    })?;
    let records = KeyRecords::open(directory, chain, &key);
    records.map(|records| Some(Arc::new(records))).map_err(|e| {
        RunError::Folders(format!(
            "cannot read the channel's keys in {}: {e}",
            directory.display()
        ))
    })
}

/// Opens the vote log, and returns it and whether it is empty. A log that is damaged or was copied here is
/// moved aside and treated as lost.
fn open_vote_log(
    directory: &Path,
    disk: &dyn Fn(&'static str) -> Result<Arc<dyn Disk>, RunError>,
    chain: &ChainId,
    init_record: &InitRecord,
    first: &ValidatorSet,
) -> Result<(VoteLog, bool), RunError> {
    let open = || {
        VoteLog::open(
            disk(vote_log::VOTE_LOG_DIRECTORY)?,
            chain,
            init_record.key(),
            first,
        )
    };
    match open() {
        Err(RunError::Log {
            source: wmall_journal::OpenError::Corrupt { position, why },
            ..
        }) => {
            tracing::error!(name: "the_log_of_votes_is_damaged", ?position, why, "the vote log is corrupt");
        }
        Ok((_, VoteLogOwnership::Foreign)) => tracing::error!(
            name: "the_log_of_votes_is_another_validator_s",
            "the vote log belongs to another validator"
        ),
        Ok((_, VoteLogOwnership::Own)) if !init_record.may_have_vote_log() => {
            tracing::error!(
                name: "the_log_of_votes_is_older_than_its_folder_and_may_lack_the_last_ones",
                "the vote log is older than the data directory, and may lack the latest votes"
            );
        }
        opened => return opened.map(|(log, held)| (log, held == VoteLogOwnership::Nothing)),
    }

    move_vote_log_aside(directory)
        .map_err(|e| RunError::Folders(format!("{}: {e}", directory.display())))?;
    Ok((open()?.0, true))
}

/// Whether the state's last block is in this data directory's block log or snapshots. A state that
/// was copied from another validator may be ahead of the block log, or belong to another chain.
fn is_head_in_log_or_snapshots(head: &StateHead, snapshots: &Snapshots, blocks: &BlockLog) -> bool {
    let is_restored = snapshots
        .snapshot_at_height(head.sequence)
        .is_some_and(|snapshot| snapshot.checkpoint.checkpoint.block == head.hash);
    let is_logged = || {
        blocks.extends_to_height(head.sequence).unwrap_or(false)
            && blocks
                .block_hash_matches(head.sequence, &head.hash)
                .unwrap_or(false)
    };
    is_restored || is_logged()
}

/// Opens the state database, or rebuilds it from the newest usable snapshot or from the genesis.
///
/// A state that is ahead of the vote log is kept only if it is at a certified checkpoint, from which
/// consensus can resume. The database is flushed only periodically, so after a crash it may be older than the
/// first block in the block log, and is then rebuilt too.
fn open_state(
    directory: &Path,
    genesis: (&Genesis, &Sections),
    inherited: Option<&InheritedSnapshot>,
    durable: &Durable,
    snapshots: &Snapshots,
    blocks: &BlockLog,
) -> Result<LedgerState, RunError> {
    let path = directory.join("state");
    let inherit =
        |state: &_| inherited.map_or(Ok(()), |inherited| inherited.load_into_state(state));

    if let Some(store) = LsmStore::open_trusted(&path) {
        match LedgerState::open(Box::new(Buffered::write_back(store)), genesis, inherit) {
            // The state directory was empty or missing.
            Ok(state) if state.head().sequence == Sequence(0) && snapshots.newest().is_some() => {
                tracing::info!(
                    name: "the_state_is_not_here_it_is_built_anew_from_a_snapshot",
                    "the state database is missing; rebuilding it from a snapshot"
                );
            }
            Ok(state) if state.head().sequence.next() < blocks.first_retained_height() => {
                tracing::info!(
                    name: "the_state_is_older_than_the_blocks_here_it_is_built_anew_from_a_snapshot",
                    "the state database is older than the block log; rebuilding it from a snapshot"
                );
            }
            Ok(state) if !is_head_in_log_or_snapshots(state.head(), snapshots, blocks) => {
                tracing::warn!("the state database does not match the block log; rebuilding it")
            }
            Ok(state)
                if state.head().sequence <= durable.low() || state.is_at_certified_checkpoint() =>
            {
                return Ok(state);
            }
            Ok(_) => tracing::info!(
                name: "the_state_is_ahead_of_the_votes_it_is_built_anew_from_the_blocks",
                "the state database is ahead of the vote log; rebuilding it"
            ),
            Err(error) => tracing::warn!(
                name: "the_state_is_built_anew_from_the_blocks",
                %error,
                "cannot open the state database; rebuilding it"
            ),
        }
    }

    let store = Box::new(Buffered::write_back(LsmStore::create_anew(&path)?));
    let mut state = LedgerState::open(store, genesis, inherit)?;
    for snapshot in snapshots.all().into_iter().rev() {
        match snapshots.restore_into_state(&snapshot, &mut state) {
            Ok(()) => break,
            Err(error) => {
                let height = snapshot.index.sequence;
                tracing::warn!(%error, %height, "failed to load a snapshot");

                // If the disk is full, the snapshot may be fine and must not be deleted.
                snapshots.check_can_write().map_err(|full| {
                    RunError::Folders(format!(
                        "not enough disk space to rebuild the state: {full}"
                    ))
                })?;
                snapshots
                    .discard_snapshot(height)
                    .map_err(|e| RunError::Folders(e.to_string()))?;
            }
        }
    }

    Ok(state)
}

/// Loads the receipts of recent blocks into the mempool's tracker. Without them, a client that resubmits a
/// transaction after the restart would be told that its nonce is used.
fn load_recent_receipts(ledger: &Ledger, mempool: &Mempool) {
    let mut recalled = Vec::new();
    let mut bytes = 0;
    let mut height = ledger.state().head().sequence;

    while height > Sequence(0)
        && recalled.len() < MAX_RECENT_BLOCKS_READ_AT_START
        && bytes < MAX_RECENT_BYTES_READ_AT_START
    {
        // This is only a convenience for clients, so an unreadable block does not prevent startup.
        let Ok(Some(block)) = ledger.blocks.read(height) else {
            break;
        };
        bytes += block.payload_bytes();
        recalled.push((height, block.header.time, block.receipts));
        height = Sequence(height.0 - 1);
    }

    recalled
        .into_iter()
        .rev()
        .for_each(|(height, time, receipts)| mempool.record_block(height, time, &receipts));
}

/// Replays the block log until the state reaches the stable checkpoint, where consensus starts.
fn replay_to_stable_checkpoint(
    extender: &ChainExtender,
    durable: &Durable,
) -> Result<(), RunError> {
    let ledger = &extender.ledger;
    let low = durable.low();
    loop {
        let next = ledger.state().head().sequence.next();
        if next > low {
            break;
        }

        let Some(block) = ledger.blocks.read(next)? else {
            return Err(RunError::Folders(format!(
                "the block log ends before block {next}, but the vote log has a checkpoint at block {low}; \
                 run `wmall validator init --rejoin` to fetch the blocks from other validators"
            )));
        };

        extender.finish_block(extender.replay_block(block)?)?;
        if extender.must_flush_state() {
            ledger.state_mut().write_older_layers_to_database()?;
        }

        // Keep the last checkpoint of each epoch: it proves the next validator set to clients and new
        // validators.
        if let Some(ended) = durable
            .ended
            .values()
            .find(|ended| ended.vote.sequence == next)
        {
            ledger.state_mut().write_stable_checkpoint(ended)?;
        }
    }

    if let Some(stable) = &durable.stable {
        ledger.state_mut().write_stable_checkpoint(stable)?;
    }

    let executed = low.0;
    ledger.update_heights(|heights| {
        heights.executed = executed;
        heights.stable = executed;
    });
    Ok(())
}
