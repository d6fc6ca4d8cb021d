//! Asks the connected peers to describe themselves. A connection outlives a dead peer by some seconds, so only a response
//! shows that the peer works now.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use wmall_chain_api::{Hex, PeerView, ReleaseView};
use wmall_rbft::PublicKey;

use super::wire::{Profile, Request, Response};
use super::{Peers, lock};
use crate::mempool::TransactionSource;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// After this time without a response, the token counts as slow.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1100);
/// How long a validator may take to connect before it is reported.
const CONNECT_GRACE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Survey {
    /// The last profile of each dialled peer, which names the peer after it has died.
    profiles: Mutex<BTreeMap<PublicKey, Profile>>,
    /// The start and the result of the last survey. Held during a survey, so that concurrent callers share the next one.
    last: tokio::sync::Mutex<Option<(Instant, Vec<PeerView>)>>,
}

fn describe(view: &mut PeerView, profile: &Profile) {
    view.name = Some(profile.name.to_string());
    view.rpc_port = profile.rpc_port;
    view.release = Some(ReleaseView {
        // The text comes from another organisation, and ends up on terminals.
        version: profile.release.version.escape_default().take(32).collect(),
        oldest_level: profile.release.oldest_level,
        newest_level: profile.release.newest_level,
    });
}

impl Peers {
    /// Returns this node and all its peers, with the responses to requests that are sent after this call.
    pub(crate) async fn survey(&self) -> Vec<PeerView> {
        let called = Instant::now();
        let mut last = self.survey.last.lock().await;
        if let Some((_, views)) = last.as_ref().filter(|(started, _)| *started >= called) {
            return views.clone();
        }

        let started = Instant::now();
        let dialled = Vec::from_iter(self.validator_link_stats().iter().map(|link| link.key.0));
        lock(&self.survey.profiles).retain(|key, _| dialled.contains(key));

        let keys = [
            vec![self.own.key.public()],
            dialled,
            self.connected_followers(),
        ]
        .concat();
        let views = join_all(keys.into_iter().map(|key| self.ask_for_profile(key))).await;
        *last = Some((started, views.clone()));
        views
    }

    /// An idle validator would otherwise notice an absent token only after some seconds.
    pub(super) async fn probe_own_key(&self) {
        let (done, probed) = tokio::sync::oneshot::channel::<()>();
        self.own.key.probe_in_background(move || drop(done));
        let _ = tokio::time::timeout(PROBE_TIMEOUT, probed).await;
    }

    pub(crate) async fn ask_for_profile(&self, key: PublicKey) -> PeerView {
        let asking = async {
            if key == self.own.key.public() {
                self.probe_own_key().await;
                return Ok((self.handles.respond)(
                    Request::Profile,
                    &TransactionSource::default(),
                ));
            }
            match self.send_request(&key, &Request::Profile).await {
                // Every release responds to this request.
                Err(_) => self.send_request(&key, &Request::Segment).await,
                response => response,
            }
        };
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, asking).await;

        let mut view = self.remembered_view(key);
        let Ok(Ok(response)) = response else {
            return view;
        };
        view.responds = true;
        view.can_vote = view.is_validator;
        view.release = None;

        if let Response::Profile(profile) = response {
            describe(&mut view, &profile);
            view.can_vote &= profile.can_vote;
            if self.is_dialled_validator(&key) {
                lock(&self.survey.profiles).insert(key, *profile);
            }
        }
        view
    }

    fn remembered_view(&self, key: PublicKey) -> PeerView {
        let sets = self.handles.rules.validator_sets();
        let mut view = PeerView::new(Hex(key));
        view.is_validator = sets
            .iter()
            .last()
            .is_some_and(|set| set.seat_of(&key).is_some());

        let state = self.handles.ledger.view();
        let address = wmall_ledger::Reader(&state).address(&key);
        view.address = address.ok().flatten().filter(|_| view.is_validator);
        if let Some(profile) = lock(&self.survey.profiles).get(&key) {
            describe(&mut view, profile);
        }
        view
    }

    /// Returns the validators to which this node has no connection, or `None` if it does not dial them.
    pub(crate) fn disconnected_validators(&self) -> Option<Vec<PeerView>> {
        let links = self.validator_link_stats().into_iter();
        let broken = links.filter(|link| {
            link.path.is_none() && Duration::from_millis(link.age_ms) >= CONNECT_GRACE
        });

        let views = broken.map(|link| self.remembered_view(link.key.0));
        self.upstreams.nodes.is_empty().then(|| views.collect())
    }
}
