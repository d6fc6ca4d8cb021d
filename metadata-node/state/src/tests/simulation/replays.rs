//! Simulates purges, chunk deletions, advances of the upload fence, metadata restores, and a client
//! that resends old commits with or without their receipts. If a resent commit is accepted, its
//! pieces must be on the disks.

use wmall_proto::feed::PoolChunk;
use wmall_proto::rpc::NameCommand;

use super::*;

/// A metadata snapshot: its key-value pairs, and the chunks committed at the time.
type SavedSnapshot = (Vec<(Vec<u8>, Vec<u8>)>, BTreeSet<ChunkId>);

#[derive(Default)]
pub(crate) struct CommitReplayState {
    /// Every commit ever sent, with the number in its object name.
    pub(crate) seen: Vec<(u64, Command)>,
    /// Every request sent since the last restore, with its response.
    sent: Vec<(Envelope, Result<Response, RpcError>)>,
    saved: Option<SavedSnapshot>,
    /// Current feed epoch.
    pub(crate) epoch: u64,
    pub(crate) deletions: u64,
    pub(crate) accepted: u64,
    pub(crate) refused: u64,
    pub(crate) restores: u64,
    /// Number of retries that arrived after their response was evicted.
    pub(crate) expired: u64,
}

/// How long an upload may take before the upload fence can stop it from committing. The simulation
/// measures time in Raft entries.
const UPLOAD_GRACE_ENTRIES: u64 = 25;

impl SimDisk {
    /// Drops a piece whose chunk was deleted or moved to another disk. If an upload that has a
    /// receipt for the piece could still commit, the piece is kept and marked as uncommitted
    /// instead.
    pub(crate) fn release_piece(&mut self, chunk: &ChunkId) {
        let fence = self.fenced_before_ms;
        match self.pieces.get_mut(chunk) {
            Some(piece) if piece.held_until_ms >= fence => piece.committed = false,
            _ => drop(self.pieces.remove(chunk)),
        }
    }
}

impl Sim {
    /// Sends a commit and returns whether it was accepted. If so, asserts that all its chunks are readable,
    /// except those known to be damaged.
    pub(crate) fn send_commit(&mut self, commit: Command) -> bool {
        let Command::CommitFile { chunks, .. } = &commit else {
            panic!("no commit")
        };
        let ids: Vec<ChunkId> = chunks.iter().map(|c| c.id).collect();
        let is_destroyed = chunks.iter().any(|c| self.is_destroyed_before_commit(c));

        let number = (self.replays.accepted + self.replays.refused + self.m.index).to_be_bytes();
        let random = std::array::from_fn(|at| number.get(at).copied().unwrap_or(0));
        let request = RequestId::new(self.m.index + self.m.ahead_ms, random);
        let envelope = Envelope {
            request: Some(request),
            by: None,
            command: commit,
        };

        let answer = self.m.apply(vec![envelope.clone()]).remove(0);
        let is_accepted = matches!(answer, Ok(Response::Committed(_)));
        self.replays.sent.push((envelope, answer));

        if is_accepted {
            for chunk in ids.iter().filter(|chunk| !self.damaged.contains(chunk)) {
                let there = self.count_existing_pieces(chunk);
                let enough = there >= self.scheme.needed();
                assert!(
                    enough,
                    "seed {}: {chunk} is committed with {there} pieces",
                    self.seed
                );
            }
            self.committed.extend(ids);
            self.destructive_events += u64::from(is_destroyed);
        }
        is_accepted
    }

    /// Returns whether so many disks have failed since they issued their receipts that a new chunk is
    /// unreadable. [`Sim::fail_permanently`] protects only the chunks that are already committed.
    fn is_destroyed_before_commit(&self, chunk: &PromisedChunk) -> bool {
        let needed = self.scheme.needed();
        let surviving = chunk.promises.iter().filter(|p| !self.disks[&p.disk].dead);

        !self.committed.contains(&chunk.id)
            && chunk.promises.len() >= needed
            && surviving.count() < needed
    }

    /// Retries an earlier request with a tiny response cache. The retry must get the same response or expire,
    /// and must change nothing.
    pub(crate) fn retry_earlier_request(&mut self) {
        if self.replays.sent.is_empty() {
            return;
        }

        self.m.state.write().answers.set_size_and_age_limits(600, 0);
        let at = self.rng.random_below(self.replays.sent.len() as u64) as usize;
        let (envelope, first_answer) = self.replays.sent[at].clone();
        if first_answer
            .as_ref()
            .is_err_and(|error| error.code.is_transient())
        {
            return;
        }

        let state_summary = |m: &Machine| {
            (
                m.state.counters().1.files,
                m.state.counters().1.pools,
                m.state.topology(),
            )
        };

        let before = state_summary(&self.m);
        let answer = self.m.apply(vec![envelope]).remove(0);
        if answer != first_answer {
            assert_eq!(ok_or_error_code(answer), Err(ErrorCode::RequestExpired));
            self.replays.expired += 1;
        }
        assert!(
            state_summary(&self.m) == before,
            "a request that was answered before took effect"
        );
    }

    /// Sends a random earlier commit again. It is sent as a retry of the same request, as a new
    /// request with its old receipts, or as a new request without receipts.
    pub(crate) fn replay_earlier_commit(&mut self) {
        let count = self.replays.seen.len() as u64;
        if count == 0 {
            return;
        }
        if self.rng.one_in(3) {
            return self.retry_earlier_request();
        }

        let (_, mut commit) = self.replays.seen[self.rng.random_below(count) as usize].clone();
        if self.rng.one_in(3)
            && let Command::CommitFile { chunks, .. } = &mut commit
        {
            chunks.iter_mut().for_each(|c| {
                c.promises = vec![];
                c.digests = vec![];
            });
        }

        let is_accepted = self.send_commit(commit);
        self.replays.accepted += u64::from(is_accepted);
        self.replays.refused += u64::from(!is_accepted);
    }

    /// Permanently deletes a random object.
    pub(crate) fn purge_random_object(&mut self) {
        let n = self.rng.random_below(self.next_chunk.max(1));
        let bucket = "s".parse().unwrap();
        let name = format!("n{n}").parse().unwrap();
        let condition = Condition::None;
        let purge = true;
        let _ = self.m.run(Command::Name(NameCommand::Remove {
            bucket,
            name,
            condition,
            purge,
        }));
    }

    /// Deletes the condemned chunks.
    pub(crate) fn delete_condemned(&mut self) {
        let condemned = self.m.state.condemned(self.m.index, 100).unwrap();
        self.m.run(Command::DeleteChunks(condemned)).unwrap();

        let before = self.committed.len();
        let state = &self.m.state;
        self.committed
            .retain(|chunk| state.chunk_record(SIMULATED_POOL, chunk).unwrap().is_some());
        self.replays.deletions += (before - self.committed.len()) as u64;
    }

    pub(crate) fn advance_upload_fence(&mut self) {
        let before_ms = self.m.index.saturating_sub(UPLOAD_GRACE_ENTRIES);
        self.m.run(Command::FenceUploads { before_ms }).unwrap();
    }

    /// Asks the state machine about the disk's pieces that `asked` selects, and releases those that are not
    /// committed.
    pub(crate) fn release_uncommitted_pieces(
        &mut self,
        disk: DiskId,
        asked: impl Fn(&SimPiece) -> bool,
    ) {
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        let selected = sim_disk.pieces.iter().filter(|(_, piece)| asked(piece));
        let chunks: Vec<PoolChunk> = selected
            .map(|(&chunk, _)| PoolChunk {
                pool: SIMULATED_POOL,
                chunk,
            })
            .collect();
        let known = self.m.state.pieces_known(disk, &chunks).unwrap();
        sim_disk.fenced_before_ms = sim_disk.fenced_before_ms.max(known.fenced_before_ms);

        for asked in chunks {
            if known.committed.contains(&asked) {
                sim_disk
                    .pieces
                    .entry(asked.chunk)
                    .and_modify(|p| p.committed = true);
            } else if !known.deletion_held {
                sim_disk.release_piece(&asked.chunk);
            }
        }
    }

    /// Rechecks all pieces of a disk whose feed position is no longer valid, then resumes the feed in
    /// `epoch`.
    pub(crate) fn resync_disk(&mut self, disk: DiskId, epoch: u64) {
        let index = self.m.index;
        self.release_uncommitted_pieces(disk, |_| true);
        let sim_disk = self.disks.get_mut(&disk).unwrap();
        sim_disk.feed_position = index;
        sim_disk.feed_epoch = epoch;
    }

    /// Takes a metadata snapshot or restores the last one. After a restore, an operator may allow deletion
    /// again.
    pub(crate) fn snapshot_or_restore(&mut self) {
        if self.rng.one_in(3) || self.replays.saved.is_none() {
            self.replays.saved = Some((
                self.m.database_contents().into_iter().collect(),
                self.committed.clone(),
            ));
            return;
        }

        let (pairs, committed) = self.replays.saved.clone().unwrap();
        self.m.state.load(pairs.into_iter().map(Ok)).unwrap();
        self.m.state.begin_again(Membership::default()).unwrap();
        self.replays.epoch += 2;
        self.replays.restores += 1;

        // Pieces deleted since the snapshot are gone, and chunks committed since are unknown.
        self.destructive_events += 1;
        self.committed = committed;
        let gone = self
            .committed
            .iter()
            .filter(|chunk| self.count_existing_pieces(chunk) < self.scheme.needed());
        self.damaged.extend(gone.copied().collect::<Vec<_>>());
        self.late.clear();
        self.replays.sent.clear();
        // A data node discards the cluster map of an earlier metadata incarnation.
        self.follower = Topology::empty();

        let epoch = self.replays.epoch;
        let rows_from = self.m.index << 16;
        self.m
            .run(Command::BeginEpoch { epoch, rows_from })
            .unwrap();

        let incarnations: Vec<(u8, u8)> = self
            .disks
            .iter()
            .map(|(id, d)| (id.0 as u8, d.incarnation))
            .collect();
        incarnations
            .into_iter()
            .for_each(|(n, life)| drop(self.m.register(n, life).unwrap()));

        if self.rng.one_in(2) {
            self.allow_deletion();
        }
    }

    /// Resumes deletion, as an operator would after checking a restore.
    pub(crate) fn allow_deletion(&mut self) {
        if self.m.state.counters().1.deletion_held {
            self.replays.epoch += 1;
            self.m
                .run(Command::AllowDeletion {
                    epoch: self.replays.epoch,
                })
                .unwrap();
        }
    }
}
