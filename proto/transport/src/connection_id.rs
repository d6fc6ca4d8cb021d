//! QUIC connection ids that do not collide.
//!
//! quinn's default generator has 24 random bits, and quinn does not check the id in a Retry packet against
//! established connections. After a collision the client's packets are routed to the other connection and
//! dropped, so the handshake times out. With 256 open connections that affects about one dial in 10,000.

use std::time::Duration;

use quinn::{ConnectionId, ConnectionIdGenerator, EndpointConfig};
use quinn_proto::{InvalidCid, RandomConnectionIdGenerator};

const NONCE_BYTES: usize = 8;
const TAG_BYTES: usize = 4;

/// Generates a random nonce followed by a keyed tag. The tag lets a restarted process recognise its own ids
/// and send stateless resets for those only.
struct TaggedConnectionIdGenerator {
    key: [u8; 32],
    nonces: RandomConnectionIdGenerator,
}

impl TaggedConnectionIdGenerator {
    fn new(key: [u8; 32]) -> Self {
        Self {
            key,
            nonces: RandomConnectionIdGenerator::new(NONCE_BYTES),
        }
    }

    fn id_from_nonce(&self, nonce: &[u8]) -> ConnectionId {
        let tag = blake3::keyed_hash(&self.key, nonce);
        ConnectionId::new(&[nonce, &tag.as_bytes()[..TAG_BYTES]].concat())
    }
}

impl ConnectionIdGenerator for TaggedConnectionIdGenerator {
    fn generate_cid(&mut self) -> ConnectionId {
        let nonce = self.nonces.generate_cid();
        self.id_from_nonce(&nonce)
    }

    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        let nonce = id.get(..NONCE_BYTES).ok_or(InvalidCid)?;
        if self.id_from_nonce(nonce) == *id {
            Ok(())
        } else {
            Err(InvalidCid)
        }
    }

    fn cid_len(&self) -> usize {
        NONCE_BYTES + TAG_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

/// Makes an endpoint use ids that are tagged with `key`.
pub(crate) fn use_tagged_ids(config: &mut EndpointConfig, key: [u8; 32]) {
    config.cid_generator(move || Box::new(TaggedConnectionIdGenerator::new(key)));
}

/// Returns the settings of an endpoint whose ids need not be recognised after a restart.
pub(crate) fn ephemeral_config() -> EndpointConfig {
    let seed = RandomConnectionIdGenerator::new(16).generate_cid();
    let mut config = EndpointConfig::default();
    use_tagged_ids(&mut config, *blake3::hash(&seed).as_bytes());
    config
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// With 24 random bits, this many ids contain about 75 collisions.
    #[test]
    fn ids_are_unique_and_valid_only_under_their_key() {
        let mut generator = TaggedConnectionIdGenerator::new([1; 32]);
        let ids: HashSet<ConnectionId> = (0..50_000).map(|_| generator.generate_cid()).collect();
        assert_eq!(ids.len(), 50_000);

        let id = generator.generate_cid();
        assert!(
            TaggedConnectionIdGenerator::new([1; 32])
                .validate(&id)
                .is_ok()
        );
        assert!(
            TaggedConnectionIdGenerator::new([2; 32])
                .validate(&id)
                .is_err()
        );
        assert!(generator.validate(&ConnectionId::new(&id[..4])).is_err());
    }
}
