//! Executing blocks: a thread of its own, so that consensus goes on meanwhile.
//!
//! While a block is on its way to the disk the next ones are executed (`extend.rs`). Each is reported once it
//! is durable, so a batch that consensus lets go is always in a durable block.

mod extend;
mod recent;

pub(crate) use self::extend::{ExecutedBlock, Extender};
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
use crate::storage::batch_log::{BatchLog, HeldBatch};
use crate::storage::snapshots::{LocalSnapshot, SnapshotError, take};
use extend::AddedBlock;

/// Blocks that may be on their way to the disk.
const MOST_UNWRITTEN: usize = 4;

/// Work for the executor, done in order.
enum Task {
    /// The next block, as consensus has agreed on it. Its batches are read when it is its turn: a window of
    /// blocks may wait here.
    Execute(Committed),
    /// A checkpoint has become stable.
    Stable(Certificate),
    /// Blocks of peers, whose headers are known to be part of the chain.
    Replay { blocks: Vec<StoredBlock>, done: oneshot::Sender<Result<(), String>> },
    /// The state of a snapshot that is in the validator's folder takes the place of the present one.
    Restore { snapshot: Arc<LocalSnapshot>, done: oneshot::Sender<Result<(), String>> },
    /// An operator wants a snapshot of the last state that a quorum has signed.
    Snapshot { done: oneshot::Sender<Result<Sequence, String>> },
}

/// The handle of the executor thread, which ends when the last handle is dropped.
#[derive(Clone)]
pub(crate) struct Executor(Sender<Task>);

impl Executor {
    /// Starts the thread. `report` receives each executed block once it is durable, and the first error, after
    /// which the thread ends.
    pub(crate) fn start(
        extender: Extender,
        batches: Arc<BatchLog>,
        report: impl Fn(Result<ExecutedBlock, RunError>) + Send + 'static,
    ) -> std::io::Result<Self> {
        let (sender, tasks) = channel();
        let worker = Worker { batches, extender, report: Box::new(report), unwritten: VecDeque::new() };
        std::thread::Builder::new().name("executor".into()).spawn(move || worker.run(&tasks))?;
        Ok(Self(sender))
    }

    /// Queues the next committed block. If the thread has ended, it has already reported why.
    pub(crate) fn execute(&self, committed: Committed) {
        let _ = self.0.send(Task::Execute(committed));
    }

    /// Queues a checkpoint that has become stable.
    pub(crate) fn make_stable(&self, certificate: Certificate) {
        let _ = self.0.send(Task::Stable(certificate));
    }

    /// Takes a snapshot of the stable state, and returns its height.
    pub(crate) async fn snapshot(&self) -> Result<Sequence, String> {
        self.call(|done| Task::Snapshot { done }).await
    }

    /// Replaces the state with that of a verified snapshot.
    pub(crate) async fn restore(&self, snapshot: Arc<LocalSnapshot>) -> Result<(), String> {
        self.call(|done| Task::Restore { snapshot, done }).await
    }

    /// Executes verified blocks, and waits until they and all earlier blocks are durable.
    pub(crate) async fn replay(&self, blocks: Vec<StoredBlock>) -> Result<(), String> {
        self.call(|done| Task::Replay { blocks, done }).await
    }

    async fn call<T>(
        &self,
        task: impl FnOnce(oneshot::Sender<Result<T, String>>) -> Task,
    ) -> Result<T, String> {
        let (done, outcome) = oneshot::channel();
        self.0.send(task(done)).map_err(|_| "the executor has stopped")?;
        outcome.await.map_err(|_| "the executor has stopped")?
    }
}

/// The state of the executor thread.
struct Worker {
    batches: Arc<BatchLog>,
    extender: Extender,
    report: Box<dyn Fn(Result<ExecutedBlock, RunError>) + Send>,
    /// Executed blocks that are not reported yet, with the votes for them, where this validator heard these.
    unwritten: VecDeque<(AddedBlock, Option<Committed>)>,
}

impl Worker {
    fn run(mut self, tasks: &Receiver<Task>) {
        loop {
            let done = match self.next(tasks) {
                Ok(Some(task)) => self.perform(task),
                Ok(None) => return,
                Err(error) => Err(error),
            };
            if let Err(error) = done {
                return (self.report)(Err(error));
            }
        }
    }

    /// The next task. Blocks that are durable are reported before it, and all of them before it is waited
    /// for.
    fn next(&mut self, tasks: &Receiver<Task>) -> Result<Option<Task>, RunError> {
        loop {
            let must_wait = self.unwritten.len() >= MOST_UNWRITTEN;
            let is_written = self.unwritten.front_mut().is_some_and(|(first, _)| first.is_written());
            if !(must_wait || is_written)
                && let Ok(task) = tasks.try_recv()
            {
                return Ok(Some(task));
            }
            if !self.report_next()? {
                return Ok(tasks.recv().ok());
            }
        }
    }

    /// Reports the next block once it is durable. Returns false if there is none.
    fn report_next(&mut self) -> Result<bool, RunError> {
        let Some((added, committed)) = self.unwritten.pop_front() else { return Ok(false) };
        let block = self.extender.conclude(added)?;
        committed.into_iter().for_each(|committed| self.extender.recent.record_committed(committed));
        (self.report)(Ok(block));
        Ok(true)
    }

    fn perform(&mut self, task: Task) -> Result<(), RunError> {
        // All else goes by what is durable.
        if !matches!(task, Task::Execute(_)) {
            while self.report_next()? {}
        }
        match task {
            Task::Execute(committed) => self.execute(committed)?,
            Task::Stable(certificate) => {
                self.extender.ledger.state_mut().make_stable(&certificate)?;
                let stable = certificate.vote.sequence.0;
                self.extender.recent.forget_committed(stable);
                self.extender.ledger.announce(|heights| heights.stable = heights.stable.max(stable));
                if self.extender.ledger.snapshots.is_due(Sequence(stable)) {
                    self.take_snapshot(drop)?;
                }
            }
            // A receiver that is gone has given up on the answer.
            Task::Snapshot { done } => self.take_snapshot(move |taken| drop(done.send(taken)))?,
            Task::Restore { snapshot, done } => {
                // The state is as it was, if there is an error.
                let restored = restore_now(&self.extender, &snapshot);
                if restored.is_err() {
                    // A half-built state takes room that the logs need.
                    self.extender.ledger.state().tidy();
                }
                let _ = done.send(restored.map_err(|error| error.to_string()));
            }
            Task::Replay { blocks, done } => {
                let replayed = self.replay(blocks);
                // A receiver that is gone has given up on the answer.
                let _ = done.send(replayed.as_ref().map(|_| ()).map_err(ToString::to_string));
                replayed?;
            }
        }
        Ok(())
    }

    fn execute(&mut self, committed: Committed) -> Result<(), RunError> {
        let (sequence, next) =
            (committed.proposal.sequence, self.extender.ledger.state().head().sequence.next());
        if sequence > next {
            return Err(RunError::Folders(format!(
                "cannot execute block {sequence}: block {next} is missing"
            )));
        }
        // A state that was fetched may have overtaken it.
        if sequence < next {
            return Ok(());
        }
        let (mut opened, mut stored) = (Vec::new(), Vec::new());
        for digest in &committed.proposal.batches {
            // The next start forgets a batch that can't be read, and fetches it from the others.
            let unreadable = || RunError::Folders(format!("cannot read a batch of block {sequence}"));
            let held = self.batches.get(digest).ok_or_else(unreadable)?;
            let HeldBatch { batch, transactions } = Arc::unwrap_or_clone(held);
            opened.push((batch.origin, transactions));
            stored.push(StoredBatch { origin: batch.origin, payload: batch.payload });
        }
        let added = self.extender.add_block(&committed.proposal, opened, stored, None)?;
        self.unwritten.push_back((added, Some(committed)));
        Ok(())
    }

    /// Begins a snapshot of the stable state, on a thread of its own. `done` hears of it.
    fn take_snapshot(
        &self,
        done: impl FnOnce(Result<Sequence, String>) + Send + 'static,
    ) -> Result<(), RunError> {
        let (ledger, snapshots) = (self.extender.ledger.clone(), self.extender.ledger.snapshots.clone());
        if snapshots.is_taking() {
            done(Err("a snapshot is already in progress".into()));
            return Ok(());
        }
        let Some(frozen) = ledger.state().freeze()? else {
            done(Err("the chain has no certified checkpoint yet".into()));
            return Ok(());
        };
        let height = frozen.checkpoint.checkpoint.sequence;
        if snapshots.at(height).is_some() {
            done(Ok(height));
            return Ok(());
        }
        let taking = snapshots.take_beside(height, move || {
            let taken = take(&ledger.snapshots, frozen, &ledger.blocks);
            // The archive waits for it.
            ledger.announce(|_| {});
            done(taken.as_ref().map(|()| height).map_err(ToString::to_string));
            taken
        });
        taking.map_err(|_| RunError::Ended("the snapshot thread"))
    }

    /// Executes blocks of peers. Users' transactions that were passed over in them wait again.
    fn replay(&mut self, blocks: Vec<StoredBlock>) -> Result<(), RunError> {
        for block in blocks {
            let sequence = block.header.sequence;
            if sequence <= self.extender.ledger.state().head().sequence {
                continue;
            }
            let added = self.extender.replay_block(block)?;
            self.unwritten.push_back((added, None));
            FaultPoint::BlockReplayed.reach();
            let must_settle = self.extender.must_settle(sequence);
            while (must_settle || self.unwritten.len() >= MOST_UNWRITTEN) && self.report_next()? {}
            if must_settle {
                self.extender.ledger.state_mut().settle()?;
            }
        }
        while self.report_next()? {}
        Ok(())
    }
}

/// Puts the state of a snapshot in the place of an older one.
fn restore_now(
    Extender { ledger, mempool, .. }: &Extender,
    snapshot: &LocalSnapshot,
) -> Result<(), SnapshotError> {
    let (snapshots, height) = (&ledger.snapshots, snapshot.index.sequence);
    if height <= ledger.state().head().sequence {
        return Ok(());
    }
    // A snapshot of a conflicting history must not silently replace final blocks.
    let stable = Sequence(ledger.heights().stable);
    if !snapshots.extends(snapshot, &ledger.blocks, stable)? {
        return Err(StateError(ledger.record_fork(stable).into()).into());
    }
    // One that is being taken reads the state that goes.
    snapshots.interrupt();
    let new = ledger.state().begin_new()?;
    snapshots.build(snapshot, &new)?;
    FaultPoint::StateBuilt.reach();
    ledger.state_mut().replace(new, (&snapshot.checkpoint, &snapshot.ends))?;
    FaultPoint::StateReplaced.reach();
    // After a kill between these two the next start does the second.
    snapshots.begin_log(snapshot, &ledger.blocks)?;
    FaultPoint::LogBegun.reach();
    ledger.state().tidy();
    ledger.record_restored(height);
    mempool.skip_blocks();
    ledger.announce(|heights| (heights.executed, heights.stable) = (height.0, height.0));
    Ok(())
}
