//! A key in a token, behind a thread that owns the session. A call into a vendor's library can hang, so
//! no other thread makes one.
//!
//! The thread reconnects after any failure. While nobody needs a signature, it signs a probe every few
//! seconds, so that an absent token is reported before a vote needs it.

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cryptoki::object::ObjectHandle;
use wmall_chain_base::{ExternalKey, SigningError};
use wmall_rbft::{Checker, PublicKey, Signature, Zip215};

use crate::error::KeyError;
use crate::pkcs11::TokenSession;
use crate::token_file::TokenFile;

const MAX_QUEUED_REQUESTS: usize = 64;
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// No protocol signs a message of this form.
pub(crate) const PROBE_MESSAGE: &[u8] = b"wmall token probe, which authorises nothing";
/// A token that takes longer for one signature is reported as slow.
const SLOW_SIGNATURE: Duration = Duration::from_secs(1);
/// After a failure, requests fail at once for this long, so that callers cannot flood a token with logins.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// A token that reports a wrong PIN like an outage is tried again, but rarely.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(30);
/// How long [`TokenKey::sign`] waits.
const SIGN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a program's exit waits for a token that hangs.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) type SignatureReceiver = Receiver<Result<Signature, KeyError>>;

struct SignRequest {
    bytes: Vec<u8>,
    reply: SyncSender<Result<Signature, KeyError>>,
}

#[derive(Default)]
struct TokenCondition {
    /// When the running call into the library started.
    busy_since: Option<Instant>,
    /// What was wrong with the last signature.
    problem: Option<String>,
}

fn lock(condition: &Mutex<TokenCondition>) -> MutexGuard<'_, TokenCondition> {
    condition.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits on drop until the thread has finalised the library. A library can crash if the process exits
/// during that call.
struct ThreadExit(Mutex<Receiver<()>>);

impl Drop for ThreadExit {
    fn drop(&mut self) {
        let exited = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        let _ = exited.recv_timeout(EXIT_TIMEOUT);
    }
}

/// The handle of the thread, which ends when the handle is dropped.
pub(crate) struct TokenKey {
    pub(crate) file: TokenFile,
    requests: SyncSender<SignRequest>,
    condition: Arc<Mutex<TokenCondition>>,
    // Dropped after `requests`, whose end stops the thread.
    _exit: ThreadExit,
}

impl TokenKey {
    /// Starts the thread. The token is first used by a request or a probe.
    pub(crate) fn start(file: TokenFile, pin: Option<String>) -> Result<Self, KeyError> {
        let (requests, received) = sync_channel(MAX_QUEUED_REQUESTS);
        let (running, exited) = sync_channel(0);
        let key = Self {
            file: file.clone(),
            requests,
            condition: Arc::default(),
            _exit: ThreadExit(Mutex::new(exited)),
        };

        let thread = TokenThread {
            file,
            pin,
            session: None,
            last_failure: None,
            condition: key.condition.clone(),
        };
        std::thread::Builder::new()
            .name("token".into())
            .spawn(move || {
                thread.run(&received);
                drop(running);
            })
            .map_err(|why| KeyError::Token(format!("cannot start its thread: {why}")))?;
        Ok(key)
    }

    pub(crate) fn request_signature(&self, bytes: &[u8]) -> Result<SignatureReceiver, KeyError> {
        let (reply, receiver) = sync_channel(1);
        let request = SignRequest {
            bytes: bytes.into(),
            reply,
        };
        self.requests
            .try_send(request)
            .map_err(|_| KeyError::Timeout)?;
        Ok(receiver)
    }

    pub(crate) fn sign(&self, bytes: &[u8]) -> Result<Signature, KeyError> {
        let reply = self.request_signature(bytes)?.recv_timeout(SIGN_TIMEOUT);
        reply.unwrap_or(Err(KeyError::Timeout))
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let condition = lock(&self.condition);
        match condition.busy_since.map(|since| since.elapsed()) {
            Some(waited) if waited > SLOW_SIGNATURE => Some(format!(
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

struct TokenThread {
    file: TokenFile,
    pin: Option<String>,
    session: Option<(TokenSession, ObjectHandle)>,
    last_failure: Option<(Instant, KeyError)>,
    condition: Arc<Mutex<TokenCondition>>,
}

impl TokenThread {
    fn run(mut self, requests: &Receiver<SignRequest>) {
        loop {
            match requests.recv_timeout(PROBE_INTERVAL) {
                // A send fails only if the caller has stopped waiting.
                Ok(request) => drop(request.reply.send(self.sign_and_report(&request.bytes))),
                Err(RecvTimeoutError::Timeout) => drop(self.sign_and_report(PROBE_MESSAGE)),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn sign_and_report(&mut self, bytes: &[u8]) -> Result<Signature, KeyError> {
        match &self.last_failure {
            // A rejected PIN is never tried again, because a few attempts lock the token.
            Some((_, KeyError::PinRejected)) => return Err(KeyError::PinRejected),
            Some((at, KeyError::LoginFailed)) if at.elapsed() < LOGIN_RETRY_DELAY => {
                return Err(KeyError::LoginFailed);
            }
            Some((at, error)) if at.elapsed() < RECONNECT_DELAY => return Err(error.clone()),
            _ => {}
        }

        let started = Instant::now();
        lock(&self.condition).busy_since = Some(started);
        let signed = self.sign(bytes);
        self.last_failure = signed.clone().err().map(|error| (Instant::now(), error));

        let problem = match &signed {
            Err(error) => Some(error.to_string()),
            Ok(_) if started.elapsed() > SLOW_SIGNATURE => {
                Some("the token takes over a second for a signature".into())
            }
            Ok(_) => None,
        };

        let mut condition = lock(&self.condition);
        match &problem {
            _ if problem == condition.problem => {}
            Some(problem) => tracing::error!(problem, "the signing key is unavailable"),
            None => tracing::info!("the signing key is available again"),
        }
        *condition = TokenCondition {
            busy_since: None,
            problem,
        };
        signed
    }

    /// Signs `bytes`, and keeps the session only if that succeeds.
    fn sign(&mut self, bytes: &[u8]) -> Result<Signature, KeyError> {
        let (session, key) = match self.session.take() {
            Some(open) => open,
            None => {
                let pin = self.pin.as_deref().ok_or(KeyError::NoPin)?;
                let session =
                    TokenSession::open(&self.file.token, Some(self.file.public_key.0), pin)?;
                let key = session.find_private_key(&self.file.id.0)?;
                (session, key)
            }
        };

        // An invalid signature must not reach the vote log, where it would stand for this vote for good.
        let signature = session.sign(key, bytes)?;
        if !Zip215.check(&self.file.public_key.0, bytes, &signature) {
            return Err(KeyError::Token(
                "its signature does not match the public key".into(),
            ));
        }

        self.session = Some((session, key));
        Ok(signature)
    }
}
