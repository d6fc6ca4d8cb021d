//! The principal on whose behalf a request is made.

use wmall_proto::NodeName;
use wmall_proto::access_key::KeyId;
use wmall_proto::identity::{Actor, Scope};
use wmall_transport::Peer;

/// The principal whose rights apply to a request.
pub(super) struct Caller {
    /// The authenticated peer. When a gateway acts for an access key, the role and name are
    /// replaced by those of the key's user.
    pub(super) peer: Peer,
    pub(super) via: Credential,
}

/// How the caller authenticated.
pub(super) enum Credential {
    Certificate,
    Key(KeyId, Vec<Scope>),
    Anonymous,
}

impl Caller {
    pub(super) fn from_certificate(peer: Peer) -> Self {
        Self {
            peer,
            via: Credential::Certificate,
        }
    }

    pub(super) fn actor(&self) -> Actor {
        self.peer.actor()
    }

    /// Returns the user of an access key.
    pub(super) fn access_key_user(&self) -> Option<&NodeName> {
        matches!(self.via, Credential::Key(..)).then_some(&self.peer.node)
    }
}
