//! Signs this node's revocations of tokens, and fetches those that its peers know.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use wmall_keys::SigningKey;

use crate::network::{Peers, Request, Response};
use crate::revocations::{Revocations, fingerprint};

/// One peer is asked at a time, so a revocation reaches 21 validators in about five rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until the node stops.
pub(crate) async fn spread_revocations(
    revocations: Arc<Revocations>,
    peers: Arc<Peers>,
    key: SigningKey,
    token_file: Option<PathBuf>,
) {
    loop {
        tokio::time::sleep(ROUND_INTERVAL).await;
        let sets = peers.message_rules().validator_sets();
        let validators = sets
            .iter()
            .last()
            .map_or(Vec::new(), |set| set.keys().into());

        let connected = peers.connected_validators();
        let turn = usize::from_le_bytes(wmall_runtime::random::bytes()) % connected.len().max(1);
        let request = Request::Revocations(fingerprint(&revocations.of_validators(&validators)));
        let response = match connected.get(turn) {
            Some(peer) => peers.send_request(peer, &request).await.ok(),
            None => None,
        };

        let revocations = revocations.clone();
        let key = key.clone();
        let token_file = token_file.clone();
        let updating = wmall_tasks::blocking(move || {
            if let Some(Response::Revocations(offered)) = response {
                revocations.merge(offered, &validators);
            }
            if let Some(text) = token_file.and_then(|path| wmall_runtime::text::read(&path).ok()) {
                revocations.sign_listed(&text, &key);
            }
        });
        let _ = updating.await;
    }
}
