//! Handles incoming connections: checks access, then reads and verifies the peer's messages.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::try_unfold;
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use quinn::{Connection, RecvStream};
use tokio::sync::Semaphore;
use wmall_chain_api::Hex;
use wmall_ledger::split_batch;
use wmall_rbft::{Message, PublicKey, Rejected, Rules, verify};
use wmall_tasks::SpawnBoxed;
use wmall_transport::source;

use super::followers::PeerAccessLevel;
use super::followers::candidate_and_next_validator_keys;
use super::hello::PeerIdentity;
use super::inbox::PeerEvent;
use super::link::MAX_FOLLOWER_QUEUE_BYTES;
use super::vote_queue::MAX_SMALL_MESSAGE_BYTES;
use super::wire::{CLOSE_CODE_NOT_ALLOWED, FrameError, StreamClass, read_message};
use super::{NetworkHandles, PeerLink, Peers, lock};
use crate::signatures::decode_and_verify_transactions;
use crate::workers::{PROCESSOR_COUNT, WorkerQuota};

/// Delay before each message from a follower is handled. Its messages are requests, which cost more to serve
/// than to send.
const FOLLOWER_MESSAGE_DELAY: Duration = Duration::from_millis(20);
/// Maximum size in bytes of a message that is verified inline. Its few signatures cost less than a hand-off
/// to a worker thread.
const MAX_INLINE_VERIFIED_MESSAGE_BYTES: usize = 256;
/// Number of invalid messages tolerated on one stream before the peer is disconnected.
const MAX_INVALID_MESSAGES: u32 = 64;
/// The interval between checks that a connected peer is still allowed.
const ACCESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Peers {
    /// Serves an authenticated incoming connection until it closes.
    pub(super) async fn serve_connection(
        self: &Arc<Self>,
        connection: &Connection,
        peer: PeerIdentity,
    ) {
        let PeerIdentity { key, process, node } = peer;
        if let Some(node) = node {
            self.followers.admit_session(key, node, &self.handles);
        }
        if key == self.own.key.public() {
            // A validator dials itself if another validator publishes its address, by mistake or
            // maliciously. Only a different process id means that the key is in use twice.
            if process != self.own.process {
                let from = connection.remote_address().to_string();
                let _ = self
                    .to_engine
                    .votes
                    .send((PeerEvent::OwnKey(from), None))
                    .await;
            }
            return;
        }

        if self.followers.access_level_of(&key, &self.handles) == PeerAccessLevel::None {
            tracing::warn!(key = %Hex(key), "rejected a peer that is neither a validator nor in `followers.allow`");
            return connection.close(CLOSE_CODE_NOT_ALLOWED, b"");
        }

        let from = source(connection.remote_address().ip());
        let contenders = candidate_and_next_validator_keys(&self.handles);
        let is_exempt = |key: &PublicKey| {
            let node = self.followers.node_of_session(key).unwrap_or(*key);
            self.is_validator_in_known_epoch(&node) || contenders.contains(&node)
        };
        let admitted = lock(&self.callers).admit_connection(peer, from, is_exempt);
        let caller = match admitted {
            Ok(caller) => caller,
            Err(reason) => return connection.close(reason, b""),
        };

        // A follower is not dialled, so messages to it are sent on this connection.
        let is_member = self.is_dialled_validator(&key);
        let follower_link = (!is_member).then(|| {
            let link = Arc::new(self.new_link(key, MAX_FOLLOWER_QUEUE_BYTES));
            let peer_link = PeerLink {
                link: link.clone(),
                addresses: None,
                task: None,
            };
            let mut links = lock(&self.links);
            // Replace the link of any older connection from this follower, which may be dead.
            if links
                .get(&key)
                .is_none_or(|known| known.addresses.is_none())
            {
                links.insert(key, peer_link);
            }
            link
        });

        let answering = async {
            match &follower_link {
                Some(link) => link.send_until_connection_closes(connection).await,
                None => drop(connection.closed().await),
            }
        };
        tokio::select! {
            () = answering => {}
            () = self.read_streams(connection, key, &caller.share) => {}
            // The peer's role has changed. It reconnects and is served in its new role.
            () = self.wait_for_membership_change(&key, is_member) => {}
            () = caller.evicted.cancelled() => {}
            () = self.wait_for_loss_of_access(&key) => connection.close(CLOSE_CODE_NOT_ALLOWED, b""),
        }

        if let Some(link) = follower_link {
            let mut links = lock(&self.links);
            if links
                .get(&key)
                .is_some_and(|peer_link| Arc::ptr_eq(&peer_link.link, &link))
            {
                links.remove(&key);
            }
        }
    }

    /// Returns once a peer is no longer a validator or an allowed follower.
    async fn wait_for_loss_of_access(&self, key: &PublicKey) {
        while self.followers.access_level_of(key, &self.handles) != PeerAccessLevel::None {
            tokio::time::sleep(ACCESS_CHECK_INTERVAL).await;
        }
    }

    /// Serves the message and request streams that the peer opens, until the connection closes or
    /// the peer violates the protocol.
    pub(super) async fn read_streams(
        self: &Arc<Self>,
        connection: &Connection,
        from: PublicKey,
        share: &WorkerQuota,
    ) {
        let mut tasks = tokio::task::JoinSet::new();
        let turn = Arc::new(tokio::sync::Mutex::new(()));
        let address = source(connection.remote_address().ip());

        loop {
            let this = self.clone();
            let turn = turn.clone();
            let share = share.clone();
            tokio::select! {
                stream = connection.accept_uni() => {
                    let Ok(stream) = stream else { return };
                    tasks.spawn_boxed(async move { this.read_messages(stream, from, share).await });
                }
                stream = connection.accept_bi() => {
                    let Ok(stream) = stream else { return };
                    tasks.spawn_boxed(async move {
                        this.serve_request(&from, address, stream, &turn).await;
                        Ok(())
                    });
                }
                // Disconnect a peer that violates the protocol.
                Some(ended) = tasks.join_next() => {
                    let Ok(Err::<(), String>(why)) = ended else { continue };
                    tracing::warn!(
                        name: "a_validator_is_cut_off",
                        from = %connection.remote_address(), why,
                        "disconnecting a peer that sent invalid data"
                    );
                    return;
                }
            }
        }
    }

    /// Reads and verifies the messages of one stream, and queues them for the engine. An error
    /// disconnects the peer.
    async fn read_messages(
        &self,
        mut stream: RecvStream,
        from: PublicKey,
        share: WorkerQuota,
    ) -> Result<(), String> {
        let mut class = [0u8; 1];
        if stream.read_exact(&mut class).await.is_err() {
            return Ok(());
        }
        let class = StreamClass::from_byte(class[0]).ok_or("unknown stream class")?;

        // Limit the bytes from this stream that wait for the engine. A single message may exceed the limit.
        let window = self.socket.flow_control_window() as usize;
        let room = &Arc::new(Semaphore::new(window));
        let share = &share;

        let read_next = move |mut stream: RecvStream| async move {
            let is_validator = self.is_validator_in_known_epoch(&from);
            let bytes = match read_message(&mut stream, class, is_validator).await {
                Ok(bytes) => bytes,
                Err(FrameError::Ended) => return Ok(None),
                Err(error) => return Err(error.to_string()),
            };

            let queue = match class {
                _ if !self.is_validator_in_known_epoch(&from) => {
                    tokio::time::sleep(FOLLOWER_MESSAGE_DELAY).await;
                    &self.to_engine.followers
                }
                StreamClass::Votes => &self.to_engine.votes,
                StreamClass::Batches => &self.to_engine.batches,
            };

            let length = u32::try_from(bytes.len().min(window)).unwrap_or(u32::MAX);
            let permit = room.clone().acquire_many_owned(length).await;
            let permit = permit.map_err(|e| e.to_string())?;

            let verifying = self.verify_message_on_worker(from, class, share, bytes);
            let verified = async move { Ok((verifying.await, queue, permit)) };
            Ok(Some((verified.boxed(), stream)))
        };

        // One validator may receive most transactions, so its batches are verified on several threads. They stay in order.
        let concurrency = match class {
            StreamClass::Batches => *PROCESSOR_COUNT / 2,
            StreamClass::Votes => 1,
        };
        let mut messages = try_unfold(stream, read_next)
            .boxed()
            .try_buffered(concurrency);

        let mut rejected = 0;
        while let Some((verified, queue, permit)) = messages.try_next().await? {
            let event = match verified {
                Ok(event) => event,
                Err(why) => {
                    rejected += 1;
                    tracing::debug!(name: "a_message_is_refused", why, "rejected a message from a peer");
                    if rejected > MAX_INVALID_MESSAGES {
                        return Err(why);
                    }
                    PeerEvent::Refused(from)
                }
            };

            if queue.send((event, Some(permit))).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Verifies a message on the worker pool for its kind, or inline if the message is very small.
    ///
    /// A stream has at most one message in the pools, or batches for half of the threads. `share`
    /// also limits a peer to one large `StreamClass::Votes` message at a time, across all
    /// its streams.
    async fn verify_message_on_worker(
        &self,
        from: PublicKey,
        class: StreamClass,
        share: &WorkerQuota,
        bytes: Vec<u8>,
    ) -> Result<PeerEvent, String> {
        let handles = self.handles.clone();
        let workers = &self.handles.workers;
        let length = bytes.len();
        let work = move || verify_message(&handles, from, class, &bytes);

        let checked = match class {
            _ if length <= MAX_INLINE_VERIFIED_MESSAGE_BYTES => return work(),
            _ if !self.is_validator_in_known_epoch(&from) => {
                share.run_within_quota(workers.followers.run(work)).await
            }
            StreamClass::Batches => workers.batches.run(work).await,
            StreamClass::Votes if length <= MAX_SMALL_MESSAGE_BYTES => {
                workers.votes.run(work).await
            }
            StreamClass::Votes => share.run_within_quota(workers.views.run(work)).await,
        };
        checked.map_err(|e| e.to_string())?
    }
}

/// Verifies a message and, for a batch, all its transactions, so that executing a block needs no signature
/// checks.
fn verify_message(
    handles: &NetworkHandles,
    from: PublicKey,
    class: StreamClass,
    bytes: &[u8],
) -> Result<PeerEvent, String> {
    let message = Message::decode(bytes).map_err(|e| e.to_string())?;
    // Reject a message on the wrong stream. A batch sent on the vote stream would get the priority
    // of votes, and would bypass the limit on batches being written to disk.
    if matches!(message, Message::Batch(_)) != (class == StreamClass::Batches) {
        return Err("the message was sent on a stream of another class".into());
    }

    let sets = handles.rules.validator_sets();
    let rules = Rules {
        chain: &handles.ledger.chain,
        sets: &sets,
        checker: &handles.rules.signatures,
        max_batches: handles.rules.max_batches(),
        window: handles.ledger.config.window(),
    };
    let verified = match verify(rules, from, message) {
        Ok(verified) => verified,
        Err(Rejected::UnknownEpoch(_)) => return Ok(PeerEvent::FutureEpoch(from)),
        Err(why) => return Err(why.to_string()),
    };

    if let Some((digest, batch)) = verified.batch() {
        // Limit the size of each batch, so that a block with the maximum number of batches fits in
        // the block log, whichever validators built them.
        let max = handles.rules.max_batch_bytes();
        if batch.payload.len() > max {
            return Err(format!(
                "the batch has {} bytes, but the limit is {max}",
                batch.payload.len()
            ));
        }

        // A batch may arrive from several peers. If it is already stored, its transactions were verified
        // before.
        if !handles.batches.has_batch(&digest) {
            let transactions = split_batch(&batch.payload).map_err(|e| e.to_string())?;
            let checked = Result::from_iter(decode_and_verify_transactions(
                &handles.ledger.chain,
                &transactions,
            ))
            .map_err(|e| e.to_string())?;
            handles
                .batches
                .decoded
                .insert(digest, batch.payload.len(), checked);
        }
    }

    Ok(PeerEvent::Message(Box::new(verified)))
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_ledger::{Transaction, Unsigned, join_batch};
    use wmall_rbft::Batch;

    use super::*;
    use crate::tests::TestChain;

    /// The low 16 bytes of the Ed25519 group order. Lax verifiers still accept a signature after the order is
    /// added to its scalar.
    const ED25519_GROUP_ORDER_LOW_BYTES: [u8; 16] = [
        0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde,
        0x14,
    ];

    /// Block execution does not verify signatures, so a bad one must be rejected here.
    #[test]
    fn batch_with_one_bad_transaction_is_rejected() {
        let chain = TestChain::new(4);
        let handles = chain.open_stopped_validator(0).network_handles();
        let id = chain.genesis.id();
        let peer = KeyFile::load(&chain.configs[1].raw.key).unwrap();
        let user = KeyFile::generate().unwrap();

        let body = || wmall_ledger::Body {
            module: 2,
            payload: vec![1],
        };
        let sign = |nonce| user.sign(Unsigned::new(&id, user.account(), nonce, 1 << 60, body()));
        let receive = |payload: Vec<u8>| {
            let batch = Batch::sign(&id, peer.public(), payload, &peer.signer());
            let bytes = Message::Batch(batch).encode();
            let among_votes =
                verify_message(&handles, peer.public(), StreamClass::Votes, &bytes).map(drop);
            assert!(among_votes.unwrap_err().contains("another class"));
            verify_message(&handles, peer.public(), StreamClass::Batches, &bytes).map(drop)
        };

        let good: Vec<Transaction> = (0..3).map(sign).collect();
        assert_eq!(receive(join_batch(&good)), Ok(()));

        let with = |change: &dyn Fn(&mut Transaction)| {
            let mut all = good.clone();
            change(&mut all[1]);
            receive(join_batch(&all)).unwrap_err()
        };
        assert!(with(&|t| t.unsigned.nonce = 9).contains("signature"));
        assert!(with(&|t| t.signatures.clear()).contains("signatures"));

        let malleated = with(&|t| {
            let mut carry = 0;
            let second = &mut t.signatures[0].signature[32..];
            for (at, byte) in second.iter_mut().enumerate() {
                let order = ED25519_GROUP_ORDER_LOW_BYTES
                    .get(at)
                    .copied()
                    .unwrap_or(if at == 31 { 0x10 } else { 0 });
                let sum = u16::from(*byte) + u16::from(order) + carry;
                *byte = sum as u8;
                carry = sum >> 8;
            }
        });
        assert!(malleated.contains("signature"), "{malleated}");

        assert!(receive(b"no transactions".to_vec()).is_err());
    }
}
