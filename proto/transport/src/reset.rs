//! Stateless resets that remain valid across a restart.
//!
//! A process that restarts at the same address has lost its connections. It responds to their packets with a
//! stateless reset, whose token the peer received when the connection was established. The keys for tokens
//! and connection ids are derived from the identity's private key and the port, so the new process computes
//! the same tokens. The peer then reconnects immediately instead of waiting for the idle timeout (RFC 9000,
//! section 10.3). Including the port stops two sockets with the same identity from resetting each other's
//! connections (section 21.11).

use std::sync::Arc;

use quinn::EndpointConfig;
use quinn::crypto::{CryptoError, HmacKey};

use crate::connection_id::use_tagged_ids;
use crate::identity::Identity;

/// The secret from which a process's reset tokens and connection ids are derived. It is itself derived from
/// the private key.
#[derive(Clone, Copy)]
pub(crate) struct ResetSecret([u8; 32]);

struct ResetTokenKey([u8; 32]);

impl ResetSecret {
    pub(crate) fn of(identity: &Identity) -> Self {
        Self(blake3::derive_key(
            "wmall 2026-12 QUIC stateless reset",
            identity.key.secret_der(),
        ))
    }

    /// Returns the endpoint configuration for a socket on `port`.
    pub(crate) fn endpoint_config(self, port: u16) -> EndpointConfig {
        let derived = |what: &[u8]| {
            let input = [what, &port.to_le_bytes()].concat();
            *blake3::keyed_hash(&self.0, &input).as_bytes()
        };
        let mut config = EndpointConfig::new(Arc::new(ResetTokenKey(derived(b"tokens"))));
        use_tagged_ids(&mut config, derived(b"connection ids"));
        config
    }
}

impl HmacKey for ResetTokenKey {
    fn sign(&self, data: &[u8], out: &mut [u8]) {
        out.copy_from_slice(blake3::keyed_hash(&self.0, data).as_bytes());
    }

    fn signature_len(&self) -> usize {
        blake3::OUT_LEN
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        let expected = blake3::keyed_hash(&self.0, data);
        // `blake3::Hash` compares in constant time.
        let given = <[u8; blake3::OUT_LEN]>::try_from(signature).map_err(|_| CryptoError)?;
        if expected == given {
            Ok(())
        } else {
            Err(CryptoError)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use wmall_proto::Role;
    use wmall_proto::rpc::Response;

    use crate::endpoint::Endpoint;
    use crate::target::Target;
    use crate::testing::{FixedResponder, STATUS_REQUEST, TestCluster, serve};

    const TEST_TIMEOUT: Duration = Duration::from_secs(20);

    fn single_worker_runtime() -> tokio::runtime::Runtime {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap()
    }

    /// The server stops without closing its connections, as if killed, and restarts at the same address.
    #[test]
    fn restarted_server_sends_stateless_reset() {
        let cluster = TestCluster::new();
        let server = cluster.identity(Role::Metadata, "metadata-1");
        let user = cluster.identity(Role::Client, "user");
        let killed = single_worker_runtime();
        let member =
            killed.block_on(async { serve(&server, FixedResponder::new(Ok(Response::Done))) });
        let target = Target {
            role: Role::Metadata,
            node: member.name,
            address: member.address,
        };

        single_worker_runtime().block_on(async {
            let client = Endpoint::client(&user).unwrap();
            client
                .call(&target, &STATUS_REQUEST, TEST_TIMEOUT)
                .await
                .unwrap();
            let connection = client.pool.get(&target).await.unwrap();

            killed.shutdown_background();
            let rebinding = async {
                loop {
                    match Endpoint::server(target.address.to_bind(), &server) {
                        Ok(endpoint) => return endpoint,
                        // The old server's socket is closed after a short delay.
                        Err(_) => tokio::time::sleep(Duration::from_millis(1)).await,
                    }
                }
            };
            let restarted = tokio::time::timeout(TEST_TIMEOUT, rebinding).await.unwrap();
            tokio::spawn(async move {
                restarted
                    .serve(FixedResponder::new(Ok(Response::Done)))
                    .await
            });

            let ended = tokio::time::timeout(TEST_TIMEOUT, connection.closed())
                .await
                .unwrap();
            assert_eq!(ended, quinn::ConnectionError::Reset);
        });
    }
}
