//! The queue of messages other than batches to send to one peer, owned by the peer's link.
//!
//! Any message may be dropped, because consensus retransmits what seems to be missing twice a second. A full
//! queue drops its oldest messages. Under load, view-change and recovery (`Pqc`) messages reach hundreds of
//! kilobytes, and their retransmissions would saturate a slow peer. A new one therefore replaces the queued
//! one of its kind, and identical retransmissions are delayed (docs/design/chain.md).

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use wmall_rbft::Message;

/// Size in bytes above which a message counts as large. Proposals, certificates and digest lists stay within
/// it.
pub(super) const MAX_SMALL_MESSAGE_BYTES: usize = 16 << 10;
/// How long identical copies of a large message are dropped after the message was sent. The delay
/// starts at `INITIAL_RETRANSMIT_DELAY` and doubles with each retransmission, up to `MAX_RETRANSMIT_DELAY`. That maximum
/// is half of a new view's first timeout, so a replica that missed the `NewView` can still request
/// it in time.
const INITIAL_RETRANSMIT_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRANSMIT_DELAY: Duration = Duration::from_secs(2);

/// Kinds of message for which a peer needs only the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReplaceableMessageKind {
    ViewChange,
    NewView,
    Negotiated,
    Pqc,
}

/// An encoded message.
#[derive(Debug, Clone)]
pub(crate) struct OutgoingMessage {
    bytes: Bytes,
    /// Kind and hash, used for deduplication. Set only for a large message that has a `ReplaceableMessageKind`.
    dedup_key: Option<(ReplaceableMessageKind, blake3::Hash)>,
}

impl OutgoingMessage {
    fn new(bytes: Vec<u8>, kind: Option<ReplaceableMessageKind>) -> Self {
        let name = kind
            .filter(|_| bytes.len() > MAX_SMALL_MESSAGE_BYTES)
            .map(|kind| (kind, blake3::hash(&bytes)));
        Self {
            bytes: bytes.into(),
            dedup_key: name,
        }
    }

    fn kind(&self) -> Option<ReplaceableMessageKind> {
        self.dedup_key.map(|(kind, _)| kind)
    }
}

impl From<&Message> for OutgoingMessage {
    fn from(message: &Message) -> Self {
        let kind = match message {
            Message::ViewChange(_) => Some(ReplaceableMessageKind::ViewChange),
            Message::NewView(_) => Some(ReplaceableMessageKind::NewView),
            Message::Negotiated { .. } => Some(ReplaceableMessageKind::Negotiated),
            Message::Pqc(_) => Some(ReplaceableMessageKind::Pqc),
            _ => None,
        };
        Self::new(message.encode(), kind)
    }
}

/// The last large message of one kind that was sent.
struct SentMessage {
    hash: blake3::Hash,
    at: Instant,
    hold: Duration,
}

/// The messages queued for one peer, and the large ones recently sent to it.
pub(super) struct VoteQueue {
    messages: VecDeque<OutgoingMessage>,
    bytes: usize,
    /// Maximum total size of the queued messages, in bytes. A single message may exceed it.
    max_bytes: usize,
    sent: BTreeMap<ReplaceableMessageKind, SentMessage>,
}

impl VoteQueue {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            messages: VecDeque::new(),
            bytes: 0,
            max_bytes,
            sent: BTreeMap::new(),
        }
    }

    /// Queues a message, unless it is large and an identical one is in flight.
    pub(super) fn push(&mut self, message: OutgoingMessage, now: Instant) {
        if self
            .find_identical_sent_message(&message)
            .is_some_and(|sent| now < sent.at + sent.hold)
        {
            return;
        }

        self.bytes += message.bytes.len();
        let kind = message.kind();
        match kind.and_then(|_| {
            self.messages
                .iter_mut()
                .rev()
                .find(|waiting| waiting.kind() == kind)
        }) {
            Some(former) => self.bytes -= std::mem::replace(former, message).bytes.len(),
            None => self.messages.push_back(message),
        }

        while self.bytes > self.max_bytes && self.messages.len() > 1 {
            self.take_oldest();
        }
    }

    /// Returns the next message to send, and marks a large one as in flight.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Bytes> {
        let message = self.take_oldest()?;
        if let Some((kind, hash)) = message.dedup_key {
            let hold = self
                .find_identical_sent_message(&message)
                .map_or(INITIAL_RETRANSMIT_DELAY, |sent| {
                    MAX_RETRANSMIT_DELAY.min(2 * sent.hold)
                });
            self.sent.insert(
                kind,
                SentMessage {
                    hash,
                    at: now,
                    hold,
                },
            );
        }

        Some(message.bytes)
    }

    /// Forgets which messages are in flight, because they may have been lost with the previous connection.
    pub(super) fn forget_in_flight_messages(&mut self) {
        self.sent.clear();
    }

    fn find_identical_sent_message(&self, message: &OutgoingMessage) -> Option<&SentMessage> {
        let (kind, hash) = message.dedup_key?;
        self.sent.get(&kind).filter(|sent| sent.hash == hash)
    }

    fn take_oldest(&mut self) -> Option<OutgoingMessage> {
        self.messages
            .pop_front()
            .inspect(|message| self.bytes -= message.bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn large_replaceable_message(byte: u8, kind: ReplaceableMessageKind) -> OutgoingMessage {
        OutgoingMessage::new(
            vec![byte; MAX_SMALL_MESSAGE_BYTES + usize::from(byte)],
            Some(kind),
        )
    }

    fn non_replaceable_message(byte: u8, length: usize) -> OutgoingMessage {
        OutgoingMessage::new(vec![byte; length], None)
    }

    /// Pushes these messages, drains the queue, and returns the first byte of each message that came out.
    fn push_and_drain(
        queue: &mut VoteQueue,
        messages: &[OutgoingMessage],
        now: Instant,
    ) -> Vec<u8> {
        messages
            .iter()
            .for_each(|message| queue.push(message.clone(), now));
        let sent = std::iter::from_fn(|| queue.pop(now))
            .map(|bytes| bytes[0])
            .collect();
        assert_eq!(queue.bytes, 0);
        sent
    }

    #[test]
    fn large_message_replaces_queued_one_of_its_kind() {
        let pqc = |byte| large_replaceable_message(byte, ReplaceableMessageKind::Pqc);
        let messages = [
            non_replaceable_message(1, 5),
            pqc(2),
            non_replaceable_message(3, 5),
            large_replaceable_message(4, ReplaceableMessageKind::NewView),
            pqc(5),
            pqc(6),
        ];
        assert_eq!(
            push_and_drain(
                &mut VoteQueue::new(3 * MAX_SMALL_MESSAGE_BYTES),
                &messages,
                Instant::now()
            ),
            [1, 6, 3, 4]
        );
    }

    #[test]
    fn only_identical_large_messages_are_delayed() {
        let mut queue = VoteQueue::new(3 * MAX_SMALL_MESSAGE_BYTES);
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let view_change = |byte| {
            [large_replaceable_message(
                byte,
                ReplaceableMessageKind::ViewChange,
            )]
        };

        let is_sent =
            |second: &u64| push_and_drain(&mut queue, &view_change(1), at(*second)) == [1];
        assert_eq!((0..8).filter(is_sent).collect::<Vec<_>>(), [0, 1, 3, 5, 7]);
        assert_eq!(push_and_drain(&mut queue, &view_change(2), at(7)), [2]);

        queue.forget_in_flight_messages();
        assert_eq!(
            push_and_drain(&mut queue, &view_change(2), at(7)),
            [2],
            "a new connection has brought nothing yet"
        );

        let short = OutgoingMessage::new(
            vec![3; MAX_SMALL_MESSAGE_BYTES],
            Some(ReplaceableMessageKind::ViewChange),
        );
        assert_eq!(
            push_and_drain(&mut queue, &[short.clone(), short], at(7)),
            [3, 3]
        );
    }

    #[test]
    fn full_queue_drops_oldest_but_keeps_one_message() {
        let mut queue = VoteQueue::new(10);
        let now = Instant::now();
        assert_eq!(
            push_and_drain(
                &mut queue,
                &[
                    non_replaceable_message(1, 5),
                    non_replaceable_message(2, 5),
                    non_replaceable_message(3, 5)
                ],
                now
            ),
            [2, 3]
        );
        assert_eq!(
            push_and_drain(
                &mut queue,
                &[
                    non_replaceable_message(1, 5),
                    non_replaceable_message(2, 99)
                ],
                now
            ),
            [2]
        );
    }
}
