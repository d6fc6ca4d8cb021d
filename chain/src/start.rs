//! From a validator's folder to its parts: logs, state and blocks, as consensus begins with them.

use std::path::Path;
use std::sync::Arc;

use wmall_chain_api::KeyFile;
use wmall_journal::{Disk, RealDisk};
use wmall_ledger::{Genesis, LightClient, MAX_BLOCK_BYTES, Reader};
use wmall_rbft::{ChainId, Durable, Epoch, Nonce, Record, Sequence, ValidatorSet};
use wmall_runtime::TimedDisk;
use wmall_runtime::view::{Buffered, LsmStore, OnDisk};

use crate::batch_log::BatchLog;
use crate::block_log::{BlockLog, log_error};
use crate::conditions::Conditions;
use crate::config::Config;
use crate::error::RunError;
use crate::extend::{conclude, must_settle, replay_block};
use crate::index::Index;
use crate::init::{Born, put_votes_aside};
use crate::ledger_state::LedgerState;
use crate::pool::Pool;
use crate::shared::{Contents, Shared};
use crate::snapshots::{Inherited, Snapshots};
use crate::vote_log::{self, Held, VoteLog};

/// The last blocks whose transactions are found again at start, and the most bytes that are read for them.
const RECALLED_BLOCKS: usize = 1000;
const RECALLED_BYTES: usize = 64 << 20;

/// The logs and the state of a validator.
pub(crate) struct Opened {
    pub(crate) shared: Arc<Shared>,
    pub(crate) votes: VoteLog,
    /// By the parameters that are in force.
    pub(crate) config: wmall_rbft::Config,
    /// Whether unlisted followers are rejected when the configuration has no `[followers]` section.
    pub(crate) is_closed: bool,
}

/// Opens the disk of a log, by the log's name.
pub(crate) type Disks = Arc<dyn Fn(&'static str) -> std::io::Result<Arc<dyn Disk>> + Send + Sync>;

/// Each log in a folder of its own, below that of the validator. Batches and blocks leave room for votes: on
/// a full disk the validator stops at one of those, and can start again.
pub(crate) fn real_disks(folder: &Path) -> Disks {
    let folder = folder.to_path_buf();
    Arc::new(move |log| {
        let reserve = if log == vote_log::FOLDER { 0 } else { vote_log::RESERVE_BYTES };
        Ok(Arc::new(TimedDisk::new(RealDisk::open(folder.join(log))?.keeping_free(reserve), log)))
    })
}

/// Opens the folder, and brings the state to where consensus begins.
pub(crate) fn open(
    config: &Config,
    disks: &Disks,
    key: &KeyFile,
    genesis: &Genesis,
) -> Result<Opened, RunError> {
    let disk = |log| disks(log).map_err(|e| log_error(log, e.into()));
    let (folder, chain) = (&config.raw.data_dir, genesis.id());
    let mut born = Born::read(folder, key, &chain)?;
    let keys = genesis.validators.iter().map(|validator| validator.key).collect();
    let first = ValidatorSet::new(Epoch(0), keys).map_err(wmall_ledger::BadGenesis::from);
    let first = first.map_err(wmall_chain_api::GenesisError::from)?;
    let (mut votes, is_empty) = open_votes(folder, &disk, (&chain, &born), &first)?;
    if is_empty && born.is_fresh() {
        // A log that holds something was not lost, though the chain may be silent for long yet.
        votes.append_and_wait(&[Record::Archived(Sequence(0))])?;
    }
    let fresh = born.begin(folder, &chain)?;
    if is_empty && !fresh {
        tracing::warn!("this validator does not know its old votes; it stays silent until it has rejoined");
        let nonce = Nonce(u64::from_le_bytes(wmall_runtime::random::bytes()));
        votes.append_and_wait(&[Record::Amnesia(nonce)])?;
    }
    let every = genesis.archive.unwrap_or_default().snapshot_blocks;
    let snapshots = Snapshots::open(&folder.join("snapshots"), every);
    let snapshots = Arc::new(snapshots.map_err(|e| RunError::Folders(e.to_string()))?);
    let history = || snapshots.newest_history();
    let blocks = BlockLog::open(folder, disk("blocks")?, &chain, history)?;
    let batches = BatchLog::open(disk("batches")?, &chain)?;
    let inherited = Inherited::find(genesis, &config.raw.genesis);
    let inherited = inherited.map_err(|e| RunError::Folders(e.to_string()))?;
    let state = open_state(folder, (genesis, inherited.as_ref()), (votes.durable(), &snapshots), &blocks)?;
    adopt(&mut votes, &state)?;
    let head = state.head();
    // A kill may have come between the state of a snapshot and the log that begins behind it, or before that
    // state was built.
    if let Some(snapshot) = snapshots.at(head.sequence)
        && !blocks.reaches(head.sequence)?
    {
        snapshots.begin_log(&snapshot, &blocks).map_err(|e| RunError::Folders(e.to_string()))?;
    }
    let durable = votes.durable();
    let parameters = Reader(&state).parameters()?;
    let most = config.raw.rpc.as_ref().map_or(0, |rpc| rpc.index_blocks);
    let index = if most > 0 { Some(Arc::new(Index::open(folder, most)?)) } else { None };
    let (sets, pool) = (durable.sets.clone(), Pool::new(config.raw.pool_transactions));
    let client = LightClient::new(genesis).map_err(wmall_ledger::BadGenesis::from);
    let client = client.map_err(wmall_chain_api::GenesisError::from)?;
    let conditions = Conditions::open(folder);
    let conditions = conditions.map_err(|e| RunError::Folders(format!("{}: {e}", folder.display())))?;
    let contents = Contents { client, blocks, batches, index, snapshots, conditions };
    let shared = Shared::new(folder.clone(), chain, parameters.config(), state, contents, sets, pool);
    let shared = Arc::new(shared);
    recall(&shared);
    replay(&shared, durable)?;
    // The council may have changed them since the state that the replay began with.
    let parameters = Reader(&*shared.state()).parameters()?;
    let most = parameters.max_batches as usize;
    shared.allow_batches(most, MAX_BLOCK_BYTES / most.max(1));
    let config = parameters.config();
    Ok(Opened { shared, votes, config, is_closed: born.is_closed() })
}

/// A log of votes that is damaged, or was brought here, is as good as none: the validator has forgotten.
/// Returns the log, and whether it is empty.
fn open_votes(
    folder: &Path,
    disk: &dyn Fn(&'static str) -> Result<Arc<dyn Disk>, RunError>,
    (chain, born): (&ChainId, &Born),
    first: &ValidatorSet,
) -> Result<(VoteLog, bool), RunError> {
    let open = || VoteLog::open(disk(vote_log::FOLDER)?, (chain, born.key()), first);
    match open() {
        Err(RunError::Log { source: wmall_journal::OpenError::Corrupt { position, why }, .. }) => {
            tracing::error!(?position, why, "the log of votes is damaged");
        }
        Ok((_, Held::Foreign)) => tracing::error!("the log of votes is another validator's"),
        Ok((_, Held::Own)) if !born.may_have_votes() => {
            tracing::error!("the log of votes is older than its folder, and may lack the last ones");
        }
        opened => return opened.map(|(log, held)| (log, held == Held::Nothing)),
    }
    put_votes_aside(folder).map_err(|e| RunError::Folders(format!("{}: {e}", folder.display())))?;
    Ok((open()?.0, true))
}

/// The state as the view has it; else that of the newest snapshot, or that of the genesis. One that is ahead
/// of the votes has to be that of a certified checkpoint, from which consensus can go on. The view is written
/// out now and then: after a kill it may be behind the first block that is still here.
fn open_state(
    folder: &Path,
    (genesis, inherited): (&Genesis, Option<&Inherited>),
    (durable, snapshots): (&Durable, &Snapshots),
    blocks: &BlockLog,
) -> Result<LedgerState, RunError> {
    let path = folder.join("state");
    let inherit = |state: &_| inherited.map_or(Ok(()), |inherited| inherited.build(state));
    if let Some(store) = LsmStore::open_trusted(&path) {
        match LedgerState::open(Box::new(Buffered::write_back(store)), genesis, inherit) {
            // The folder was empty, or not there.
            Ok(state) if state.head().sequence == Sequence(0) && snapshots.newest().is_some() => {
                tracing::info!("the state is not here; it is built anew from a snapshot");
            }
            Ok(state) if state.head().sequence.next() < blocks.first() => {
                tracing::info!("the state is older than the blocks here; it is built anew from a snapshot");
            }
            Ok(state) if state.head().sequence <= durable.low() || state.is_certified() => return Ok(state),
            Ok(_) => tracing::info!("the state is ahead of the votes; it is built anew from the blocks"),
            Err(error) => tracing::warn!(%error, "the state is built anew from the blocks"),
        }
    }
    let store = Box::new(Buffered::write_back(LsmStore::create_anew(&path)?));
    let mut state = LedgerState::open(store, genesis, inherit)?;
    for snapshot in snapshots.all().into_iter().rev() {
        match snapshots.load(&snapshot, &mut state) {
            Ok(()) => break,
            Err(error) => {
                let height = snapshot.index.sequence;
                tracing::warn!(%error, %height, "failed to load a snapshot");
                // A full disk says nothing of the snapshot.
                snapshots
                    .check_room()
                    .map_err(|full| RunError::Folders(format!("no room for the state: {full}")))?;
                snapshots.forget(height).map_err(|e| RunError::Folders(e.to_string()))?;
            }
        }
    }
    Ok(state)
}

/// Has consensus go on from the checkpoint of the state, if that is ahead of the votes: the state was
/// fetched, or the votes were lost. Every epoch on the way is entered, so that old promises count for
/// nothing.
pub(crate) fn adopt(votes: &mut VoteLog, state: &LedgerState) -> Result<(), RunError> {
    let Some(stable) = state.stable().filter(|s| s.checkpoint.sequence > votes.durable().low()) else {
        return Ok(());
    };
    let (mut records, mut last) = (Vec::new(), votes.durable().set.epoch());
    for end in state.ends()? {
        let Some((base, keys)) = end.checkpoint.next else { continue };
        let next = end.checkpoint.epoch.0 + 1;
        if next != last.0 + 1 || next > stable.checkpoint.epoch.0 {
            continue;
        }
        let set = ValidatorSet::new(Epoch(next), keys).map_err(wmall_ledger::BadGenesis::from);
        let set = set.map_err(wmall_chain_api::GenesisError::from)?;
        last = Epoch(next);
        records.push(Record::Epoch { set, base, ended: Some(end.certificate), rejoins: false });
    }
    if last != stable.checkpoint.epoch {
        let why = "the state lacks the end of an epoch; `wmall validator init --rejoin` begins anew";
        return Err(RunError::Folders(why.into()));
    }
    records.push(Record::Stable(stable.certificate.clone()));
    votes.append_and_wait(&records)
}

/// Finds the transactions of the last blocks again: users whose connection broke ask for them, and would else
/// be told that their nonces are used.
fn recall(shared: &Shared) {
    let (mut recalled, mut bytes) = (Vec::new(), 0);
    let mut height = shared.state().head().sequence;
    while height > Sequence(0) && recalled.len() < RECALLED_BLOCKS && bytes < RECALLED_BYTES {
        // A block that can't be read is no reason not to start: this is for the users' comfort alone.
        let Ok(Some(block)) = shared.blocks.read(height) else { break };
        bytes += block.payload_bytes();
        recalled.push((height, block.header.time, block.receipts));
        height = Sequence(height.0 - 1);
    }
    let mut tracker = shared.tracker();
    recalled.into_iter().rev().for_each(|(height, time, receipts)| tracker.add((height.0, time), &receipts));
}

/// Brings the state to the stable checkpoint by the block log: consensus begins there.
fn replay(shared: &Shared, durable: &Durable) -> Result<(), RunError> {
    let low = durable.low();
    loop {
        let next = shared.state().head().sequence.next();
        if next > low {
            break;
        }
        let Some(block) = shared.blocks.read(next)? else {
            return Err(RunError::Folders(format!(
                "the block log ends before block {next}, and the votes go by block {low}; \
                 `wmall validator init --rejoin` begins anew with the blocks of the others"
            )));
        };
        conclude(shared, replay_block(shared, block)?)?;
        if must_settle(shared, next) {
            shared.change_state().settle()?;
        }
        // The checkpoint that ended an epoch proves who validates in the next one, to clients and to new
        // validators.
        if let Some(ended) = durable.ended.values().find(|ended| ended.vote.sequence == next) {
            shared.change_state().make_stable(ended)?;
        }
    }
    if let Some(stable) = &durable.stable {
        shared.change_state().make_stable(stable)?;
    }
    let executed = low.max(Sequence(0)).0;
    shared.announce(|heights| (heights.executed, heights.stable) = (executed, executed));
    Ok(())
}
