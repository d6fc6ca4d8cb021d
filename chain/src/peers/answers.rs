//! Answers to questions of peers: the bodies of checkpoints, and blocks with the proof that they are the
//! chain's.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::net::IpAddr;
use std::path::Path;

use quinn::{RecvStream, SendStream};
use tokio::sync::Mutex;
use wmall_chain_api::Hex;
use wmall_ledger::encode;
use wmall_rbft::{PublicKey, Sequence};

use super::followers::Access;
use super::wire::{Answer, Class, Question, read_question, write_frame};
use super::{Peers, QUESTION_TIMEOUT};
use crate::rpc::Source;
use crate::shared::Shared;

/// Bytes of blocks or of a file in one answer, unless a single block is longer. The slowest link that is of
/// use (`sync.rs`) has to bring them within [`QUESTION_TIMEOUT`].
const ANSWER_BYTES: usize = 2 << 20;
const ANSWER_BLOCKS: u64 = 256;

/// Behind the priorities of all classes of messages.
const LAST: i32 = -(Class::ALL.len() as i32);

impl Peers {
    pub(super) async fn answer(
        &self,
        (from, address): (&PublicKey, IpAddr),
        (mut send, mut receive): (SendStream, RecvStream),
        turn: &Mutex<()>,
    ) {
        // One question at a time is in memory for each connection, and its answer.
        let _turn = turn.lock().await;
        let answered = async {
            let Ok(question) = read_question(&mut receive).await else { return };
            if matches!(question, Question::Submit(_))
                && self.followers.access(from, &self.shared) < Access::ReadAndRelay
            {
                return tracing::warn!(key = %Hex(*from), "rejected transactions from a peer that is not in `followers.allow`");
            }
            // Votes and batches overtake blocks and snapshots on the way.
            let _ = send.set_priority(LAST);
            let Some(bytes) = self.make_answer(question, (!self.is_member(from)).then_some(address)).await
            else {
                return;
            };
            if write_frame(&mut send, bytes).await.is_ok() {
                let _ = send.finish();
                let _ = send.stopped().await;
            }
        };
        let _ = tokio::time::timeout(QUESTION_TIMEOUT, answered).await;
    }

    /// The bytes of an answer. `stranger` is the source address of a peer without a seat.
    async fn make_answer(&self, question: Question, stranger: Option<IpAddr>) -> Option<Vec<u8>> {
        let has_transactions = matches!(question, Question::Submit(_));
        let is_long = matches!(question, Question::Blocks { .. } | Question::File { .. });
        // Those without a seat have a share of the pool as well.
        let (source, shared) =
            (Source(stranger.map(|_| "validators without a seat".into())), self.shared.clone());
        let make = move || {
            let answer = answer_to(&shared, question, &source);
            #[cfg(any(test, feature = "testing"))]
            let answer = super::lying::twist(&shared.folder, answer);
            encode(&answer)
        };
        let workers = &self.shared.workers;
        let pool = if stranger.is_some() && !is_long { &workers.followers } else { &workers.reads };
        let answer = async { pool.run(make).await.ok() };
        match stranger {
            Some(_) if has_transactions => self.strangers.check(answer).await,
            Some(address) if is_long => self.strangers.pace((address, QUESTION_TIMEOUT), answer).await,
            _ => answer.await,
        }
    }
}

fn answer_to(shared: &Shared, question: Question, source: &Source) -> Answer {
    match question {
        // A state that no quorum has is of use to nobody.
        _ if shared.is_diverged() => Answer::Nothing,
        Question::Checkpoint(sequence) => {
            let found = shared.state().checkpoint(sequence).ok().flatten();
            found.map_or(Answer::Nothing, |checkpoint| Answer::Checkpoint(Box::new(checkpoint)))
        }
        Question::Blocks { from, checkpoint } => blocks(shared, from, checkpoint).unwrap_or_else(|error| {
            tracing::warn!(%error, "blocks can't be handed out");
            Answer::Nothing
        }),
        Question::Submit(transactions) => {
            let taken = shared.submit(&transactions, source);
            Answer::Submitted(taken.iter().map(|answer| answer.retry_after_ms.is_some()).collect())
        }
        Question::Segment => {
            shared.segment().map_or(Answer::Nothing, |start| Answer::Segment(Box::new(start)))
        }
        Question::Snapshot => {
            let newest = shared.snapshots.newest();
            newest.map_or(Answer::Nothing, |newest| Answer::Snapshot(Box::new((*newest).clone())))
        }
        Question::File { file, offset } => {
            let snapshots = Some(&shared.snapshots).filter(|snapshots| snapshots.has(&file));
            let read = snapshots.and_then(|snapshots| read_part(&snapshots.path(&file), offset).ok());
            read.map_or(Answer::Nothing, Answer::File)
        }
    }
}

fn read_part(path: &Path, offset: u64) -> std::io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    file.take(ANSWER_BYTES as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn blocks(shared: &Shared, from: u64, checkpoint: Sequence) -> Result<Answer, wmall_ledger::StateError> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    for height in from..=checkpoint.0.min(from.saturating_add(ANSWER_BLOCKS)) {
        let Some(block) = shared.blocks.read(Sequence(height))? else { break };
        bytes += block.payload_bytes();
        found.push(block);
        if bytes >= ANSWER_BYTES {
            break;
        }
    }
    let Some(last) = found.last() else { return Ok(Answer::Nothing) };
    let path = shared.blocks.prove(last.header.sequence.0, checkpoint)?;
    Ok(Answer::Blocks(found, path))
}
