//! Keeps a current copy of the cluster's key for read grants.
//!
//! The key is never written to disk. A marker file records that grants are enforced, so that a node which starts while
//! no metadata node is reachable does not serve everyone.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use wmall_proto::grant::GrantKey;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::folder::write_durably;
use wmall_transport::Members;

const ENFORCEMENT_MARKER_FILE: &str = "grants-enforced";
/// How often the node fetches the key that verifies read grants. This limits how long a user can
/// still read after losing the permission.
const KEY_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between requests for the key, since any caller can trigger a request.
const MIN_KEY_REQUEST_INTERVAL: Duration = Duration::from_millis(50);
const KEY_REQUEST_TIMEOUT: Duration = Duration::from_millis(700);

#[derive(Clone)]
enum GrantEnforcement {
    /// The node has not asked the metadata nodes yet.
    Nothing,
    /// Grants are not enforced.
    Open,
    /// Grants are enforced. The key is `None` if no metadata node has responded since this node
    /// started.
    Enforced(Option<GrantKey>),
}

/// Cache of the grant key, and of whether grants are enforced.
pub(crate) struct GrantKeys {
    metadata: Arc<Members>,
    directory: PathBuf,
    enforcement: RwLock<GrantEnforcement>,
    /// Start time of the last request. The lock is held during a request.
    last_request: tokio::sync::Mutex<Option<Instant>>,
}

impl GrantKeys {
    /// Creates the cache, which keeps its marker file in `directory`.
    pub(crate) fn new(metadata: Arc<Members>, directory: PathBuf) -> Self {
        let known = if directory.join(ENFORCEMENT_MARKER_FILE).exists() {
            GrantEnforcement::Enforced(None)
        } else {
            GrantEnforcement::Nothing
        };
        Self {
            metadata,
            directory,
            enforcement: known.into(),
            last_request: None.into(),
        }
    }

    /// Refreshes the key periodically until the task is aborted.
    pub(crate) async fn refresh_periodically(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(KEY_REFRESH_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.refresh().await;
        }
    }

    fn enforcement(&self) -> GrantEnforcement {
        self.enforcement
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the key if grants are enforced. `epoch` is the epoch of the caller's grant; an older
    /// key is refreshed first.
    pub(crate) async fn key_if_enforced(&self, epoch: u64) -> Result<Option<GrantKey>, RpcError> {
        match self.enforcement() {
            GrantEnforcement::Open => return Ok(None),
            GrantEnforcement::Enforced(Some(key)) if key.epoch >= epoch => return Ok(Some(key)),
            _ => self.refresh().await,
        }

        match self.enforcement() {
            GrantEnforcement::Enforced(None) => {
                let reason = "this data node has reached no metadata node yet, so it cannot check read grants";
                Err(RpcError::new(ErrorCode::Busy, reason).hint("try again"))
            }
            GrantEnforcement::Enforced(key) => Ok(key),
            GrantEnforcement::Nothing | GrantEnforcement::Open => Ok(None),
        }
    }

    /// Fetches the key and updates the marker file, unless another request started while this call
    /// waited for the lock.
    async fn refresh(&self) {
        let needed_at = Instant::now();
        let mut last_request = self.last_request.lock().await;
        match *last_request {
            Some(at) if at >= needed_at => return,
            Some(at) => {
                tokio::time::sleep(MIN_KEY_REQUEST_INTERVAL.saturating_sub(at.elapsed())).await
            }
            None => {}
        }
        *last_request = Some(Instant::now());

        let next = self.fetch_enforcement().await;
        let is_enforced = matches!(next, GrantEnforcement::Enforced(_));
        *self
            .enforcement
            .write()
            .unwrap_or_else(PoisonError::into_inner) = next;
        if is_enforced != self.directory.join(ENFORCEMENT_MARKER_FILE).exists() {
            self.update_enforcement_marker(is_enforced).await;
        }
    }

    /// Asks the metadata nodes whether grants are enforced, and with which key. Only the leader can
    /// turn enforcement off or go back to an earlier key, as it does after a restore.
    async fn fetch_enforcement(&self) -> GrantEnforcement {
        let request = MetadataRequest::GrantKey { linearizable: true }.into();
        // While waiting for the leader, also poll all metadata nodes for a newer key. A new key
        // revokes the old grants, and a slow or broken route to the leader must not delay that.
        let meanwhile = async {
            loop {
                tokio::time::sleep(KEY_REQUEST_TIMEOUT).await;
                if let Some(key) = self.fetch_newer_key().await {
                    return key;
                }
            }
        };

        let response = tokio::select! {
            reply = self.metadata.open(&request, KEY_REQUEST_TIMEOUT) => reply.map(|reply| reply.response),
            key = meanwhile => return GrantEnforcement::Enforced(Some(key)),
        };
        match response {
            Ok(Response::GrantKey(key)) => {
                return key.map_or(GrantEnforcement::Open, |key| {
                    GrantEnforcement::Enforced(Some(key))
                });
            }
            // The cluster runs a release without grants.
            Err(error) if error.code == ErrorCode::BadRequest => return GrantEnforcement::Open,
            _ => {}
        }

        match (self.fetch_newer_key().await, self.enforcement()) {
            (Some(key), _) => GrantEnforcement::Enforced(Some(key)),
            (None, GrantEnforcement::Nothing) => GrantEnforcement::Open,
            (None, known) => known,
        }
    }

    /// Returns a key that is newer than the cached key, if there is one. Asks a majority of the
    /// metadata nodes, because the nearest node may be cut off from the leader.
    async fn fetch_newer_key(&self) -> Option<GrantKey> {
        let request = MetadataRequest::GrantKey {
            linearizable: false,
        }
        .into();
        let members = self.metadata.targets();
        let mut calls = FuturesUnordered::new();
        for member in &members {
            calls.push(
                self.metadata
                    .open_at(&member.node, &request, KEY_REQUEST_TIMEOUT),
            );
        }

        let mut keys = Vec::new();
        while 2 * keys.len() <= members.len()
            && let Some(reply) = calls.next().await
        {
            if let Ok(Response::GrantKey(key)) = reply.map(|reply| reply.response) {
                keys.push(key);
            }
        }

        let newest = keys.into_iter().flatten().max_by_key(|key| key.epoch);
        newest.filter(
            |new| !matches!(self.enforcement(), GrantEnforcement::Enforced(Some(old)) if new.epoch <= old.epoch),
        )
    }

    async fn update_enforcement_marker(&self, is_enforced: bool) {
        let directory = self.directory.clone();
        let write = move || match is_enforced {
            true => write_durably(&directory, ENFORCEMENT_MARKER_FILE, b"", 0o644),
            false => std::fs::remove_file(directory.join(ENFORCEMENT_MARKER_FILE)),
        };

        if let Ok(Err(error)) = wmall_tasks::blocking(write).await {
            tracing::warn!(name: "the_grant_marker_was_not_saved", %error, "cannot record whether read grants are enforced");
        }
    }
}
