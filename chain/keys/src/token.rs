//! A key in a token, behind threads that sign concurrently. A call into a vendor's library can hang, so no other
//! thread makes one.
//!
//! While nobody needs a signature, a thread signs a probe every few seconds, so that an absent token is reported before
//! a vote needs it.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_chain_base::{ExternalKey, SigningError};
use wmall_rbft::{PublicKey, Signature};

use crate::error::KeyError;
use crate::sessions::SessionPool;
use crate::token_file::TokenFile;

/// The number of threads, and so of sessions. A YubiHSM has 16 sessions for all its users.
pub const MAX_CONCURRENT_SIGNATURES: usize = 8;
const MAX_QUEUED_REQUESTS: usize = 64;
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// Peers can ask for a probe, but not more often than this.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// No protocol signs a message of this form.
pub(crate) const PROBE_MESSAGE: &[u8] = b"wmall token probe, which authorises nothing";
/// A token that takes longer for one signature is reported as slow.
const SLOW_SIGNATURE: Duration = Duration::from_secs(1);
/// How long [`TokenKey::sign`] waits.
const SIGN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a program's exit waits for a token that hangs.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type SignatureCallback = Box<dyn FnOnce(Result<Signature, KeyError>) + Send>;

struct SignRequest {
    bytes: Vec<u8>,
    reply: SignatureCallback,
}

#[derive(Default)]
struct TokenCondition {
    /// When each busy thread started its signature.
    busy_since: BTreeMap<usize, Instant>,
    /// When a signature last succeeded or failed.
    responded_at: Option<Instant>,
    /// What was wrong with the last signature.
    problem: Option<String>,
}

impl TokenCondition {
    /// Returns how long the token has had work without finishing any. Many tokens sign one message at a time, so the
    /// wait of a single request says nothing about the token.
    fn silence(&self) -> Duration {
        let oldest = self.busy_since.values().min();
        oldest.map_or(Duration::ZERO, |oldest| {
            self.responded_at.unwrap_or(*oldest).max(*oldest).elapsed()
        })
    }
}

fn lock(condition: &Mutex<TokenCondition>) -> MutexGuard<'_, TokenCondition> {
    condition.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits on drop until the threads have finalised the library. A library can crash if the process exits
/// during that call.
struct ThreadExit(Mutex<Receiver<()>>);

impl Drop for ThreadExit {
    fn drop(&mut self) {
        let exited = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        let _ = exited.recv_timeout(EXIT_TIMEOUT);
    }
}

/// The handle of the threads, which end when the handle is dropped.
pub(crate) struct TokenKey {
    pub(crate) file: TokenFile,
    requests: SyncSender<SignRequest>,
    condition: Arc<Mutex<TokenCondition>>,
    // Dropped after `requests`, whose end stops the threads.
    _exit: ThreadExit,
}

impl TokenKey {
    /// Starts the threads. The token is first used by a request or a probe.
    pub(crate) fn start(file: TokenFile, pin: Option<String>) -> Result<Self, KeyError> {
        let (requests, received) = sync_channel(MAX_QUEUED_REQUESTS);
        let (running, exited) = sync_channel(0);
        let key = Self {
            file: file.clone(),
            requests,
            condition: Arc::default(),
            _exit: ThreadExit(Mutex::new(exited)),
        };

        let threads = Arc::new(TokenThreads {
            sessions: SessionPool::new(file, pin),
            requests: Mutex::new(received),
            condition: key.condition.clone(),
            _running: running,
        });
        for number in 0..MAX_CONCURRENT_SIGNATURES {
            let threads = threads.clone();
            std::thread::Builder::new()
                .name("token".into())
                .spawn(move || threads.run(number))
                .map_err(|why| KeyError::Token(format!("cannot start its thread: {why}")))?;
        }
        Ok(key)
    }

    pub(crate) fn sign_in_background(&self, bytes: &[u8], reply: SignatureCallback) {
        let bytes = bytes.into();
        if let Err(TrySendError::Full(request) | TrySendError::Disconnected(request)) =
            self.requests.try_send(SignRequest { bytes, reply })
        {
            (request.reply)(Err(KeyError::Timeout));
        }
    }

    pub(crate) fn sign(&self, bytes: &[u8]) -> Result<Signature, KeyError> {
        let (reply, receiver) = sync_channel(1);
        // A send fails only if the caller has stopped waiting.
        self.sign_in_background(bytes, Box::new(move |signed| drop(reply.send(signed))));

        let reply = receiver.recv_timeout(SIGN_TIMEOUT);
        reply.unwrap_or(Err(KeyError::Timeout))
    }

    /// Whether the token has responded so recently, or is so busy, that a probe would tell nothing new.
    pub(crate) fn is_condition_known(&self) -> bool {
        let condition = lock(&self.condition);
        let is_recent = |at: Instant| at.elapsed() < MIN_PROBE_INTERVAL;
        !condition.busy_since.is_empty() || condition.responded_at.is_some_and(is_recent)
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let condition = lock(&self.condition);
        match condition.silence() {
            waited if waited > SLOW_SIGNATURE => Some(format!(
                "the token has not responded for {} s",
                waited.as_secs()
            )),
            _ => condition.problem.clone(),
        }
    }
}

impl ExternalKey for TokenKey {
    fn public(&self) -> PublicKey {
        self.file.public_key.0
    }

    fn sign(&self, bytes: &[u8]) -> Result<Signature, SigningError> {
        Self::sign(self, bytes).map_err(|error| SigningError(error.to_string()))
    }
}

struct TokenThreads {
    sessions: SessionPool,
    requests: Mutex<Receiver<SignRequest>>,
    condition: Arc<Mutex<TokenCondition>>,
    // Dropped after `sessions`, which finalise the library.
    _running: SyncSender<()>,
}

impl TokenThreads {
    fn run(&self, number: usize) {
        loop {
            let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
            let received = requests.recv_timeout(PROBE_INTERVAL);
            drop(requests);

            match received {
                Ok(request) => (request.reply)(self.sign_and_report(number, &request.bytes)),
                Err(RecvTimeoutError::Timeout) => drop(self.sign_and_report(number, PROBE_MESSAGE)),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn sign_and_report(&self, number: usize, bytes: &[u8]) -> Result<Signature, KeyError> {
        lock(&self.condition)
            .busy_since
            .insert(number, Instant::now());
        let signed = self.sessions.sign(bytes);

        let mut condition = lock(&self.condition);
        let problem = match &signed {
            Err(error) => Some(error.to_string()),
            Ok(_) if condition.silence() > SLOW_SIGNATURE => {
                Some("the token takes over a second for a signature".into())
            }
            Ok(_) => None,
        };

        match &problem {
            _ if problem == condition.problem => {}
            Some(problem) => tracing::error!(problem, "the signing key is unavailable"),
            None => tracing::info!("the signing key is available again"),
        }
        condition.busy_since.remove(&number);
        condition.responded_at = Some(Instant::now());
        condition.problem = problem;
        signed
    }
}
