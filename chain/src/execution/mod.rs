//! Executes committed blocks on a dedicated thread, so that consensus keeps running meanwhile.
//!
//! Later blocks execute while an earlier one is still being written (`extend.rs`). A block is reported only
//! once it is durable, so consensus never drops a batch before its block is on disk.

mod extend;
mod recent;

pub(crate) use self::extend::{ChainExtender, ExecutedBlock};
pub(crate) use self::recent::RecentBlocks;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

use tokio::sync::oneshot;
use wmall_archive::{StoredBatch, StoredBlock};
use wmall_ledger::StateError;
use wmall_rbft::{Certificate, Committed, Sequence};

use crate::error::RunError;
use crate::fault_point::FaultPoint;
use crate::storage::batch_log::{BatchLog, LoadedBatch};
use crate::storage::snapshots::{LocalSnapshot, SnapshotError, take};
use extend::AddedBlock;

/// Maximum number of executed blocks that are not durable yet.
const MAX_UNWRITTEN_BLOCKS: usize = 4;

/// A task for the executor. Tasks run in order.
enum ExecutorTask {
    /// Execute the next committed block. Its batches are loaded only when it runs, because a whole window of
    /// blocks may be queued.
    Execute(Committed),
    /// Write the state of a checkpoint that has become stable.
    Stable(Certificate),
    /// Execute fetched blocks whose headers are proven to be part of the chain.
    Replay {
        blocks: Vec<StoredBlock>,
        done: oneshot::Sender<Result<(), String>>,
    },
    /// Replace the state with that of a snapshot in the data directory.
    Restore {
        snapshot: Arc<LocalSnapshot>,
        done: oneshot::Sender<Result<(), String>>,
    },
    /// Take a snapshot of the latest certified state, at an operator's request.
    Snapshot {
        done: oneshot::Sender<Result<Sequence, String>>,
    },
}

/// The handle of the executor thread, which ends when the last handle is dropped.
#[derive(Clone)]
pub(crate) struct Executor(Sender<ExecutorTask>);

impl Executor {
    /// Starts the thread. `report` receives each executed block once it is durable, and the first error, after
    /// which the thread ends.
    pub(crate) fn start(
        extender: ChainExtender,
        batches: Arc<BatchLog>,
        report: impl Fn(Result<ExecutedBlock, RunError>) + Send + 'static,
    ) -> std::io::Result<Self> {
        let (sender, tasks) = channel();
        let worker = ExecutorThread {
            batches,
            extender,
            report: Box::new(report),
            unwritten: VecDeque::new(),
        };

        std::thread::Builder::new()
            .name("executor".into())
            .spawn(move || worker.run(&tasks))?;
        Ok(Self(sender))
    }

    /// Queues the next committed block. If the thread has ended, it has already reported why.
    pub(crate) fn execute(&self, committed: Committed) {
        let _ = self.0.send(ExecutorTask::Execute(committed));
    }

    /// Queues a checkpoint that has become stable.
    pub(crate) fn queue_stable_checkpoint(&self, certificate: Certificate) {
        let _ = self.0.send(ExecutorTask::Stable(certificate));
    }

    /// Takes a snapshot of the stable state, and returns its height.
    pub(crate) async fn snapshot(&self) -> Result<Sequence, String> {
        self.run_task_and_wait(|done| ExecutorTask::Snapshot { done })
            .await
    }

    /// Replaces the state with that of a verified snapshot.
    pub(crate) async fn restore(&self, snapshot: Arc<LocalSnapshot>) -> Result<(), String> {
        self.run_task_and_wait(|done| ExecutorTask::Restore { snapshot, done })
            .await
    }

    /// Executes verified blocks, and waits until they and all earlier blocks are durable.
    pub(crate) async fn replay(&self, blocks: Vec<StoredBlock>) -> Result<(), String> {
        self.run_task_and_wait(|done| ExecutorTask::Replay { blocks, done })
            .await
    }

    async fn run_task_and_wait<T>(
        &self,
        task: impl FnOnce(oneshot::Sender<Result<T, String>>) -> ExecutorTask,
    ) -> Result<T, String> {
        let (done, outcome) = oneshot::channel();
        self.0
            .send(task(done))
            .map_err(|_| "the executor has stopped")?;
        outcome.await.map_err(|_| "the executor has stopped")?
    }
}

/// The state of the executor thread.
struct ExecutorThread {
    batches: Arc<BatchLog>,
    extender: ChainExtender,
    report: Box<dyn Fn(Result<ExecutedBlock, RunError>) + Send>,
    /// Executed blocks that are not reported yet, each with its commit certificate unless it was fetched.
    unwritten: VecDeque<(AddedBlock, Option<Committed>)>,
}

impl ExecutorThread {
    fn run(mut self, tasks: &Receiver<ExecutorTask>) {
        loop {
            let done = match self.next_task(tasks) {
                Ok(Some(task)) => self.perform_task(task),
                Ok(None) => return,
                Err(error) => Err(error),
            };
            if let Err(error) = done {
                return (self.report)(Err(error));
            }
        }
    }

    /// Returns the next task, or `None` if all handles are dropped. Reports durable blocks first, and all
    /// remaining blocks before it waits for a task.
    fn next_task(
        &mut self,
        tasks: &Receiver<ExecutorTask>,
    ) -> Result<Option<ExecutorTask>, RunError> {
        loop {
            let must_wait = self.unwritten.len() >= MAX_UNWRITTEN_BLOCKS;
            let is_written = self
                .unwritten
                .front_mut()
                .is_some_and(|(first, _)| first.is_written());
            if !(must_wait || is_written)
                && let Ok(task) = tasks.try_recv()
            {
                return Ok(Some(task));
            }

            if !self.report_next_block()? {
                return Ok(tasks.recv().ok());
            }
        }
    }

    /// Waits until the oldest unreported block is durable, and reports it. Returns false if there is none.
    fn report_next_block(&mut self) -> Result<bool, RunError> {
        let Some((added, committed)) = self.unwritten.pop_front() else {
            return Ok(false);
        };

        let block = self.extender.finish_block(added)?;
        committed
            .into_iter()
            .for_each(|committed| self.extender.recent.record_committed(committed));
        (self.report)(Ok(block));
        Ok(true)
    }

    fn perform_task(&mut self, task: ExecutorTask) -> Result<(), RunError> {
        // All other tasks need every executed block to be durable first.
        if !matches!(task, ExecutorTask::Execute(_)) {
            while self.report_next_block()? {}
        }

        match task {
            ExecutorTask::Execute(committed) => self.execute(committed)?,
            ExecutorTask::Stable(certificate) => {
                self.extender
                    .ledger
                    .state_mut()
                    .write_stable_checkpoint(&certificate)?;
                let stable = certificate.vote.sequence.0;
                self.extender.recent.forget_committed(stable);
                self.extender
                    .ledger
                    .update_heights(|heights| heights.stable = heights.stable.max(stable));

                // Take snapshots only at multiples of the checkpoint interval, so that all
                // validators are likely to snapshot the same height.
                let is_regular =
                    stable.is_multiple_of(self.extender.ledger.config.checkpoint_interval);
                if is_regular && self.extender.ledger.snapshots.is_due(Sequence(stable)) {
                    self.take_snapshot(drop)?;
                }
            }
            // A send fails only if the caller has stopped waiting.
            ExecutorTask::Snapshot { done } => {
                self.take_snapshot(move |taken| drop(done.send(taken)))?
            }
            ExecutorTask::Restore { snapshot, done } => {
                // A failed restore is reported to the caller, and does not stop the executor.
                let restored = restore_snapshot(&self.extender, &snapshot);
                if restored.is_err() {
                    // Remove the partly built state, which takes disk space that the logs need.
                    self.extender.ledger.state().delete_replaced_state();
                }
                let _ = done.send(restored.map_err(|error| error.to_string()));
            }
            ExecutorTask::Replay { blocks, done } => {
                let replayed = self.replay(blocks);
                // A send fails only if the caller has stopped waiting.
                let _ = done.send(replayed.as_ref().map(|_| ()).map_err(ToString::to_string));
                replayed?;
            }
        }
        Ok(())
    }

    fn execute(&mut self, committed: Committed) -> Result<(), RunError> {
        let sequence = committed.proposal.sequence;
        let next = self.extender.ledger.state().head().sequence.next();
        if sequence > next {
            return Err(RunError::Folders(format!(
                "cannot execute block {sequence}: block {next} is missing"
            )));
        }
        // A catch-up may already have covered this block.
        if sequence < next {
            return Ok(());
        }

        let mut decoded = Vec::new();
        let mut stored = Vec::new();
        for digest in &committed.proposal.batches {
            // After a restart, an unreadable batch is dropped and fetched from peers again.
            let unreadable =
                || RunError::Folders(format!("cannot read a batch of block {sequence}"));
            let held = self.batches.get(digest).ok_or_else(unreadable)?;
            let LoadedBatch {
                batch,
                transactions,
            } = Arc::unwrap_or_clone(held);
            decoded.push((batch.origin, transactions));
            stored.push(StoredBatch {
                origin: batch.origin,
                payload: batch.payload,
            });
        }

        let added = self
            .extender
            .add_block(&committed.proposal, decoded, stored, None)?;
        self.unwritten.push_back((added, Some(committed)));
        Ok(())
    }

    /// Starts a snapshot of the stable state on a separate thread. `done` receives its height or the error.
    fn take_snapshot(
        &self,
        done: impl FnOnce(Result<Sequence, String>) + Send + 'static,
    ) -> Result<(), RunError> {
        let ledger = self.extender.ledger.clone();
        let snapshots = self.extender.ledger.snapshots.clone();
        if snapshots.is_taking_snapshot() {
            done(Err("a snapshot is already in progress".into()));
            return Ok(());
        }

        let Some(frozen) = ledger.state().freeze_stable_state()? else {
            done(Err(
                "the chain has no certified checkpoint yet, or this validator is catching up"
                    .into(),
            ));
            return Ok(());
        };

        let height = frozen.checkpoint.checkpoint.sequence;
        if snapshots.snapshot_at_height(height).is_some() {
            done(Ok(height));
            return Ok(());
        }

        let taking = snapshots.take_in_background(height, move || {
            let taken = take(&ledger.snapshots, frozen, &ledger.blocks);
            // Wake the archive task, which waits for new snapshots.
            ledger.update_heights(|_| {});
            done(taken.as_ref().map(|()| height).map_err(ToString::to_string));
            taken
        });
        taking.map_err(|_| RunError::Ended("the snapshot thread"))
    }

    /// Executes fetched blocks, and reports each once it is durable. Ignores those that the state already
    /// includes.
    fn replay(&mut self, blocks: Vec<StoredBlock>) -> Result<(), RunError> {
        for block in blocks {
            let sequence = block.header.sequence;
            if sequence <= self.extender.ledger.state().head().sequence {
                continue;
            }

            let added = self.extender.replay_block(block)?;
            self.unwritten.push_back((added, None));
            FaultPoint::BlockReplayed.reach();

            let must_settle = self.extender.must_flush_state();
            while (must_settle || self.unwritten.len() >= MAX_UNWRITTEN_BLOCKS)
                && self.report_next_block()?
            {}
            if must_settle {
                self.extender
                    .ledger
                    .state_mut()
                    .write_older_layers_to_database()?;
            }
        }

        while self.report_next_block()? {}
        Ok(())
    }
}

/// Replaces the state with that of a snapshot, if the snapshot is newer.
fn restore_snapshot(
    ChainExtender {
        ledger, mempool, ..
    }: &ChainExtender,
    snapshot: &LocalSnapshot,
) -> Result<(), SnapshotError> {
    let snapshots = &ledger.snapshots;
    let height = snapshot.index.sequence;
    if height <= ledger.state().head().sequence {
        return Ok(());
    }

    // A snapshot of a conflicting history must not silently replace final blocks.
    let stable = Sequence(ledger.heights().stable);
    if !snapshots.history_contains_local_block(snapshot, &ledger.blocks, stable)? {
        return Err(StateError(ledger.record_fork(stable).into()).into());
    }

    // A snapshot in progress reads the state that is about to be replaced.
    snapshots.abort_snapshot_in_progress();
    let new = ledger.state().begin_replacement_state()?;
    snapshots.add_parts_to_state(snapshot, &new)?;
    FaultPoint::StateBuilt.reach();

    ledger
        .state_mut()
        .replace(new, &snapshot.checkpoint, &snapshot.ends)?;
    FaultPoint::StateReplaced.reach();

    // If the process crashes after replacing the state, the next start performs this step.
    snapshots.restart_block_log_after(snapshot, &ledger.blocks)?;
    FaultPoint::LogBegun.reach();

    ledger.state().delete_replaced_state();
    ledger.record_snapshot_restored(height);
    mempool.record_snapshot_installed();
    ledger.update_heights(|heights| {
        heights.executed = height.0;
        heights.stable = height.0;
    });
    Ok(())
}
