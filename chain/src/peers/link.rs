//! The way to one peer: queues of messages, and a task that keeps a connection and sends them.
//!
//! Bounds: [`QUEUE_BYTES`] for each class; beyond that the oldest messages go, which consensus sends again.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quinn::{Connection, ConnectionError, SendStream, VarInt};
use tokio::sync::{Notify, watch};
use wmall_rbft::PublicKey;
use wmall_traces::Frame;

use super::hello::Introduction;
use super::socket::Socket;
use super::wire::{Class, write_frame};

/// Bytes that may wait for a peer, in each class. One message may be longer.
pub(super) const QUEUE_BYTES: usize = 48 << 20;
/// Bytes that may wait for a peer without a seat: anybody can be one, ask, and never read.
pub(super) const FOLLOWER_QUEUE_BYTES: usize = 8 << 20;
/// Between attempts to reach a peer: the first, and the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// The reason by which a peer refuses a second process with one key.
pub(super) const TWIN: VarInt = VarInt::from_u32(1);

/// Messages that wait.
#[derive(Default)]
struct Queue {
    messages: Mutex<(VecDeque<Bytes>, usize)>,
    added: Notify,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, (VecDeque<Bytes>, usize)> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, message: Bytes, most_bytes: usize) {
        let mut queue = self.lock();
        let (messages, bytes) = &mut *queue;
        *bytes += message.len();
        messages.push_back(message);
        while *bytes > most_bytes && messages.len() > 1 {
            *bytes -= messages.pop_front().map_or(0, |oldest| oldest.len());
        }
        drop(queue);
        self.added.notify_one();
    }

    async fn pop(&self) -> Bytes {
        loop {
            let next = {
                let mut queue = self.lock();
                let (messages, bytes) = &mut *queue;
                messages.pop_front().inspect(|message| *bytes -= message.len())
            };
            match next {
                Some(message) => return message,
                None => self.added.notified().await,
            }
        }
    }
}

/// The way to one peer.
pub(super) struct Link {
    pub(super) key: PublicKey,
    queues: [Queue; Class::ALL.len()],
    /// Bytes that may wait in each queue.
    most_bytes: usize,
    /// The present connection, for questions.
    connection: watch::Sender<Option<Connection>>,
    /// The peer has refused this process, since another one with its key is connected.
    pub(super) refused_as_twin: Notify,
}

impl Link {
    pub(super) fn new(key: PublicKey, most_bytes: usize) -> Self {
        let connection = watch::Sender::new(None);
        Self { key, queues: Default::default(), most_bytes, connection, refused_as_twin: Notify::new() }
    }

    /// Queues a message. It may be lost.
    pub(super) fn push(&self, class: Class, message: Bytes) {
        self.queues[class as usize].push(message, self.most_bytes);
    }

    /// The present connection, if there is one.
    pub(super) fn connection(&self) -> Option<Connection> {
        self.connection.borrow().clone()
    }

    /// The present connection and all later ones.
    pub(super) fn connections(&self) -> watch::Receiver<Option<Connection>> {
        self.connection.subscribe()
    }

    /// Keeps a connection to the first of these addresses where the peer answers, and sends what is queued.
    pub(super) async fn run(&self, socket: Socket, addresses: &[String], own: Introduction) {
        let _frame = Frame::enter("link");
        let mut pause = FIRST_PAUSE;
        loop {
            for address in addresses {
                let connection = match self.dial(&socket, address, &own).await {
                    Ok(connection) => connection,
                    Err(why) => {
                        tracing::debug!(%address, why, "a validator is not reached");
                        continue;
                    }
                };
                let begun = Instant::now();
                self.send_on(&connection).await;
                self.record_end(&connection);
                if begun.elapsed() > LONGEST_PAUSE {
                    pause = FIRST_PAUSE;
                }
                break;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    fn record_end(&self, connection: &Connection) {
        if let Some(ConnectionError::ApplicationClosed(closed)) = connection.close_reason()
            && closed.error_code == TWIN
        {
            self.refused_as_twin.notify_one();
        }
    }

    async fn dial(&self, socket: &Socket, address: &str, own: &Introduction) -> Result<Connection, String> {
        let _frame = Frame::enter("dialling");
        let resolving = tokio::time::timeout(DIAL_TIMEOUT, tokio::net::lookup_host(address)).await;
        let resolved =
            resolving.map_err(|_| "its name is not resolved in time")?.map_err(|e| e.to_string())?;
        let mut last = format!("{address} leads to no address");
        for at in Vec::from_iter(resolved) {
            let connecting = match socket.connect(at) {
                Ok(connecting) => connecting,
                Err(why) => {
                    last = why;
                    continue;
                }
            };
            let connected = match tokio::time::timeout(DIAL_TIMEOUT, connecting).await {
                Ok(Ok(connection)) => {
                    let peer = own.dial(&connection).await.inspect_err(|_| self.record_end(&connection));
                    peer.map(|peer| (connection, peer))
                }
                Ok(Err(error)) => Err(error.to_string()),
                Err(_) => Err("no answer in time".into()),
            };
            match connected {
                Ok((connection, peer)) if peer.key == self.key => return Ok(connection),
                Ok(_) => last = "another validator answers there".into(),
                Err(why) => last = why,
            }
        }
        Err(last)
    }

    /// Sends what is queued, until the connection ends.
    pub(super) async fn send_on(&self, connection: &Connection) {
        self.connection.send_replace(Some(connection.clone()));
        let [votes, batches] = Class::ALL.map(|class| self.drain(class, connection));
        tokio::select! {
            () = votes => {}
            () = batches => {}
            _ = connection.closed() => {}
        }
        self.connection.send_replace(None);
    }

    async fn drain(&self, class: Class, connection: &Connection) {
        let Ok(mut stream) = connection.open_uni().await else { return };
        if stream.write_all(&[class as u8]).await.is_err() {
            return;
        }
        // Votes overtake bulk on the way.
        let _ = stream.set_priority(-(class as i32));
        while self.send_next(class, &mut stream).await {}
    }

    async fn send_next(&self, class: Class, stream: &mut SendStream) -> bool {
        let message = self.queues[class as usize].pop().await;
        write_frame(stream, &message).await.is_ok()
    }
}
