//! Dashboard sign-in: single-use links and the sessions they open, all kept in memory.
//!
//! A session ends after 12 hours, when the process exits, or when the user's certificate expires or is
//! revoked.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use wmall_proto::identity::Revocation;
use wmall_proto::ids::to_hex;
use wmall_runtime::clock::now_ms;
use wmall_transport::Peer;

/// How long a sign-in link is valid.
const SIGN_IN_LINK_LIFETIME: Duration = Duration::from_secs(300);
pub(super) const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Maximum number of unused links.
const MAX_UNUSED_SIGN_IN_LINKS: usize = 512;
const MAX_SESSIONS: usize = 512;
/// Maximum number of links, and of sessions, per user. The oldest is evicted beyond that, so that one user
/// cannot exhaust the global limits.
const MAX_LINKS_OR_SESSIONS_PER_USER: usize = 8;

/// The tables of sign-in links and of sessions. A link is looked up by its secret key, and a
/// session by its cookie. Each entry holds the user and the expiry time.
#[derive(Default)]
struct SessionTables {
    links: HashMap<String, (Peer, Instant)>,
    sessions: HashMap<String, (Peer, Instant)>,
}

/// Unused sign-in links and open sessions.
#[derive(Default)]
pub(super) struct Sessions(Mutex<SessionTables>);

/// Returns 32 random bytes in hex.
fn random_secret() -> String {
    to_hex(&wmall_runtime::random::bytes::<32>())
}

/// Makes room for a new entry. If at least `most` entries belong to users for whom `counts` returns
/// true, removes the oldest of those entries.
fn evict_oldest_if_full(
    all: &mut HashMap<String, (Peer, Instant)>,
    most: usize,
    counts: impl Fn(&Peer) -> bool,
) {
    let matching = || all.iter().filter(|(_, (peer, _))| counts(peer));
    if matching().count() >= most {
        let oldest = matching()
            .min_by_key(|(_, (_, until))| *until)
            .map(|(key, _)| key.clone());
        oldest.and_then(|oldest| all.remove(&oldest));
    }
}

impl Sessions {
    /// Locks the tables and removes expired entries.
    fn lock(&self) -> MutexGuard<'_, SessionTables> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        known.links.retain(|_, (_, until)| *until > now);
        known.sessions.retain(|_, (_, until)| *until > now);
        known
    }

    /// Creates a sign-in link and returns its key, or `None` if too many links are unused.
    pub(super) fn create_link(&self, who: Peer) -> Option<String> {
        let mut known = self.lock();
        evict_oldest_if_full(&mut known.links, MAX_LINKS_OR_SESSIONS_PER_USER, |peer| {
            peer.actor() == who.actor()
        });

        let key = random_secret();
        (known.links.len() < MAX_UNUSED_SIGN_IN_LINKS).then(|| {
            known
                .links
                .insert(key.clone(), (who, Instant::now() + SIGN_IN_LINK_LIFETIME));
            key
        })
    }

    /// Redeems a link and returns the new session's cookie. Returns `None` if the link is unknown, expired or
    /// already used.
    pub(super) fn redeem_link(&self, key: &str) -> Option<String> {
        let mut known = self.lock();
        let (who, _) = known.links.remove(key)?;

        evict_oldest_if_full(
            &mut known.sessions,
            MAX_LINKS_OR_SESSIONS_PER_USER,
            |peer| peer.actor() == who.actor(),
        );
        evict_oldest_if_full(&mut known.sessions, MAX_SESSIONS, |_| true);

        let cookie = random_secret();
        known
            .sessions
            .insert(cookie.clone(), (who, Instant::now() + SESSION_LIFETIME));
        Some(cookie)
    }

    /// Returns the user of the session with this cookie, unless the certificate used to request the sign-in
    /// link has expired or been revoked.
    pub(super) fn session_user(&self, cookie: &str, revoked: &[Revocation]) -> Option<Peer> {
        let (who, _) = self.lock().sessions.get(cookie)?.clone();
        (!who.is_revoked(revoked) && !who.remaining(now_ms()).is_zero()).then_some(who)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::Role;
    use wmall_proto::ids::ClusterId;

    fn viewer_expiring_at(expires_ms: u64) -> Peer {
        Peer {
            cluster: ClusterId([7; 16]),
            role: Role::Viewer,
            node: "eve".parse().unwrap(),
            map_version: 5,
            issued_ms: 0,
            begins_ms: 0,
            expires_ms,
        }
    }

    #[test]
    fn link_is_single_use_and_revocation_ends_session() {
        let sessions = Sessions::default();
        let expired = viewer_expiring_at(1);
        let eve = viewer_expiring_at(u64::MAX);

        let key = sessions.create_link(eve.clone()).unwrap();
        let cookie = sessions.redeem_link(&key).unwrap();
        assert_eq!(
            (sessions.redeem_link(&key), sessions.redeem_link("")),
            (None, None)
        );
        assert_eq!(sessions.session_user(&cookie, &[]), Some(eve.clone()));
        assert_eq!(sessions.session_user(&key, &[]), None);

        let revoked = |before| {
            [Revocation {
                actor: eve.actor(),
                before,
                at_ms: 1,
            }]
        };
        assert_eq!(
            sessions.session_user(&cookie, &revoked(5)),
            Some(eve.clone()),
            "an earlier certificate was"
        );
        assert_eq!(sessions.session_user(&cookie, &revoked(6)), None);

        let cookie = sessions
            .redeem_link(&sessions.create_link(expired).unwrap())
            .unwrap();
        assert_eq!(
            sessions.session_user(&cookie, &[]),
            None,
            "its certificate has ended"
        );

        // A user who requests many links does not evict other users' links.
        let other = Peer {
            node: "ops".parse().unwrap(),
            ..eve.clone()
        };
        let theirs = sessions.create_link(other).unwrap();
        let all: Vec<String> = (0..=MAX_LINKS_OR_SESSIONS_PER_USER)
            .map(|_| sessions.create_link(eve.clone()).unwrap())
            .collect();
        assert_eq!(
            (
                sessions.redeem_link(&all[0]),
                sessions.redeem_link(&theirs).is_some()
            ),
            (None, true)
        );
        assert!(sessions.redeem_link(&all[1]).is_some());
    }
}
