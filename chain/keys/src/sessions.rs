//! The sessions with one token, which several threads share, and the rules for opening another.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cryptoki::object::ObjectHandle;
use wmall_rbft::{Checker, Signature, Zip215};

use crate::error::KeyError;
use crate::pkcs11::TokenSession;
use crate::token_file::TokenFile;

/// After a failure, requests fail at once for this long, so that callers cannot flood a token with logins.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// A token that reports a wrong PIN like an outage is tried again, but rarely.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(30);

struct OpenKey {
    session: TokenSession,
    key: ObjectHandle,
}

#[derive(Default)]
struct PoolState {
    idle: Vec<OpenKey>,
    /// The number of sessions that are signing.
    busy: usize,
    /// Whether the token has rejected a further session. A smart card may allow only one.
    is_full: bool,
    last_failure: Option<(Instant, KeyError)>,
}

impl PoolState {
    fn check_may_try(&self) -> Result<(), KeyError> {
        match &self.last_failure {
            // A rejected PIN is never tried again, because a few attempts lock the token.
            Some((_, KeyError::PinRejected)) => Err(KeyError::PinRejected),
            Some((at, KeyError::LoginFailed)) if at.elapsed() < LOGIN_RETRY_DELAY => {
                Err(KeyError::LoginFailed)
            }
            Some((at, error)) if at.elapsed() < RECONNECT_DELAY => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

pub(crate) struct SessionPool {
    file: TokenFile,
    pin: Option<String>,
    /// Held while a session is chosen or opened, so that concurrent requests try a wrong PIN only once.
    opening: Mutex<()>,
    state: Mutex<PoolState>,
    returned: Condvar,
}

impl SessionPool {
    pub(crate) fn new(file: TokenFile, pin: Option<String>) -> Self {
        Self {
            file,
            pin,
            opening: Mutex::default(),
            state: Mutex::default(),
            returned: Condvar::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks while the token works.
    pub(crate) fn sign(&self, bytes: &[u8]) -> Result<Signature, KeyError> {
        let open = self.take_session()?;
        let signed = self.sign_and_verify(&open, bytes);

        let mut state = self.state();
        state.busy -= 1;
        state.idle.push(open);
        if let Err(error) = &signed {
            state.last_failure = Some((Instant::now(), error.clone()));
        }

        // The library looks for its tokens anew only once every session is closed.
        if state.last_failure.is_some() {
            state.idle.clear();
            state.is_full = false;
        }
        self.returned.notify_all();
        signed
    }

    fn sign_and_verify(&self, open: &OpenKey, bytes: &[u8]) -> Result<Signature, KeyError> {
        // An invalid signature must not reach the vote log, where it would stand for this vote for good.
        let signature = open.session.sign(open.key, bytes)?;
        match Zip215.check(&self.file.public_key.0, bytes, &signature) {
            true => Ok(signature),
            false => Err(KeyError::Token(
                "its signature does not match the public key".into(),
            )),
        }
    }

    fn take_session(&self) -> Result<OpenKey, KeyError> {
        let _opening = self.opening.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let must_wait = |state: &mut PoolState| state.is_full && state.idle.is_empty();
            let state = self.returned.wait_while(self.state(), must_wait);
            let mut state = state.unwrap_or_else(PoisonError::into_inner);
            state.check_may_try()?;

            let idle = state.idle.pop();
            let is_additional = state.busy > 0 && state.last_failure.is_none();
            drop(state);
            let opened = idle.map_or_else(|| self.open_session(), Ok);

            let mut state = self.state();
            match opened {
                Ok(open) => {
                    state.busy += 1;
                    state.last_failure = None;
                    return Ok(open);
                }
                Err(_) if is_additional => state.is_full = state.last_failure.is_none(),
                Err(error) => {
                    state.last_failure = Some((Instant::now(), error.clone()));
                    return Err(error);
                }
            }
        }
    }

    fn open_session(&self) -> Result<OpenKey, KeyError> {
        let pin = self.pin.as_deref().ok_or(KeyError::NoPin)?;
        let session = TokenSession::open(&self.file.token, Some(self.file.public_key.0), pin)?;
        let key = session.find_private_key(&self.file.id.0)?;
        Ok(OpenKey { session, key })
    }
}
