//! Keeps a process's certificate valid. After two thirds of the validity period, requests a new certificate
//! for the same key and switches to it. Calls in flight are not interrupted.
//!
//! The identity directory also keeps the previous certificate, which is used while the newest one is not
//! valid yet by the local clock. That happens if the local clock is slow, or if the issuer's clock was ahead,
//! in which case peers would reject the new certificate.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use wmall_proto::join::IssuedCertificate;
use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::{ErrorCode, RpcError};

use crate::certificate::{CERT_FILE, PREVIOUS_CERT_FILE};
use crate::clock::now_ms;
use crate::endpoint::Endpoint;
use crate::identity::{Identity, Peer};
use crate::issuer::{Issuer, Subject, write_chain};
use crate::join::certificate_request;
use crate::members::Members;

/// Timeout for one renewal attempt.
const RENEWAL_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum interval between checks of the wall clock, which may be adjusted at any time.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum pause after a failed attempt. The pause is one tenth of the remaining validity if that is shorter.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(60);
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The source of renewed certificates.
pub enum RenewBy {
    /// The local issuer and the validity period to grant. Used by metadata nodes.
    Issuer(Arc<Issuer>, Duration),
    /// The metadata nodes, over RPC.
    Members(Arc<Members>),
}

/// Renews a process's certificate before it expires.
pub struct Renewal {
    /// Directory that holds the identity.
    pub folder: PathBuf,
    /// Source of new certificates.
    pub by: RenewBy,
}

impl Renewal {
    /// Runs until aborted. Installs each new identity in `endpoint` and passes it to `on_renewed`.
    pub async fn run(self, endpoint: Endpoint, on_renewed: impl Fn(&Identity) + Send + Sync) {
        loop {
            let peer = endpoint.peer();
            let now = now_ms();
            let due = peer.due_in(now);
            if !due.is_zero() {
                tokio::time::sleep(due.min(CLOCK_CHECK_INTERVAL)).await;
                continue;
            }

            let left = peer.remaining(now);
            let pause = (left / 10).clamp(MIN_RETRY_PAUSE, MAX_RETRY_PAUSE);
            match self.switch_certificate(&endpoint).await {
                Ok(identity) => {
                    on_renewed(&identity);
                    let due = identity.peer().is_due(now_ms());
                    tracing::info!(
                        expires_ms = identity.peer().expires_ms,
                        due,
                        "the certificate was renewed"
                    );
                    if due {
                        tokio::time::sleep(pause).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(
                        name: "the_certificate_could_not_be_renewed_trying_again",
                        %error, ?left,
                        "cannot renew the certificate; retrying"
                    );
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    /// Switches the endpoint to another valid certificate from the directory, or else to a newly issued one.
    async fn switch_certificate(&self, endpoint: &Endpoint) -> Result<Identity, RpcError> {
        let identity = match self.stored_replacement_for(&endpoint.peer()) {
            Some(identity) => identity,
            None => self.renew().await?,
        };
        endpoint.renew(&identity).map_err(RpcError::internal)?;
        Ok(identity)
    }

    /// Returns a valid certificate from the directory that differs from the one in use. Either the newest
    /// certificate has become valid, or the clock was set back and the previous one is valid again.
    fn stored_replacement_for(&self, current: &Peer) -> Option<Identity> {
        let identity = Identity::load(&self.folder).ok()?;
        let peer = identity.peer();
        let same = peer.actor() == current.actor() && peer.cluster == current.cluster;
        (same && peer != current && peer.is_valid(now_ms())).then_some(identity)
    }

    /// Obtains a new certificate and stores it in the identity directory.
    pub async fn renew(&self) -> Result<Identity, RpcError> {
        let identity = Identity::load(&self.folder).map_err(RpcError::internal)?;
        let key = identity.key_pair().map_err(RpcError::internal)?;
        let csr = certificate_request(&key).map_err(RpcError::internal)?;

        let issued = match &self.by {
            RenewBy::Issuer(issuer, lifetime) => {
                let peer = identity.peer();
                let role = peer.role;
                let node = peer.node.clone();
                issuer.answer(
                    &csr,
                    &Subject {
                        role,
                        node,
                        lifetime: *lifetime,
                        map_version: 0,
                    },
                )?
            }
            RenewBy::Members(members) => {
                let request = MetadataRequest::Renew { csr }.into();
                match members
                    .call_around(&request, RENEWAL_ATTEMPT_TIMEOUT)
                    .await?
                {
                    Response::Renewed(issued) => issued,
                    _ => {
                        return Err(RpcError::internal(
                            "unexpected response to the certificate renewal request",
                        ));
                    }
                }
            }
        };

        self.store_certificate(&identity, &issued)
    }

    /// Stores the new certificate and keeps the current one as the previous certificate. Returns an error if
    /// the new one has expired or is not valid yet, so that the current one stays in use.
    fn store_certificate(
        &self,
        current: &Identity,
        issued: &IssuedCertificate,
    ) -> Result<Identity, RpcError> {
        let peer = check_same_identity(current, issued)?;
        let now = now_ms();
        if peer.remaining(now).is_zero() {
            return Err(clock_skew_error(
                "has already expired according to the local clock",
            ));
        }

        let not_yet_valid = peer.is_ahead(now).then(|| {
            let seconds = peer.begins_ms.saturating_sub(now).div_ceil(1000);
            clock_skew_error(&format!(
                "is not valid for another {seconds} s according to the local clock, and will be used from \
                 then on"
            ))
        });
        if let Some(error) = &not_yet_valid
            && self.has_pending_certificate_valid_sooner(&peer, now)
        {
            return Err(error.clone());
        }

        // Write the previous certificate first, so that a crash leaves a usable one. A certificate that is
        // not valid yet is useless as a fallback.
        if !current.peer().is_ahead(now) {
            let former: Vec<&[u8]> = current.chain.iter().map(|der| &der[..]).collect();
            write_chain(&self.folder, PREVIOUS_CERT_FILE, &former).map_err(RpcError::internal)?;
        }
        write_chain(
            &self.folder,
            CERT_FILE,
            &[&issued.certificate, &issued.issuer],
        )
        .map_err(RpcError::internal)?;

        match not_yet_valid {
            Some(error) => Err(error),
            None => Identity::load(&self.folder).map_err(RpcError::internal),
        }
    }

    /// Returns whether the identity directory already holds a certificate that is not valid yet,
    /// but becomes valid no later than `new`. Such a certificate must be kept. If every retry
    /// replaced it with one that starts later, none would ever become valid.
    fn has_pending_certificate_valid_sooner(&self, new: &Peer, now_ms: u64) -> bool {
        let waiting = Identity::load_with_certificate(&self.folder, CERT_FILE);
        waiting.is_ok_and(|w| w.peer().is_ahead(now_ms) && w.peer().begins_ms <= new.begins_ms)
    }
}

/// Checks that the new certificate has the same CA and principal as the current one, and returns its subject.
fn check_same_identity(current: &Identity, issued: &IssuedCertificate) -> Result<Peer, RpcError> {
    let wrong = |what| {
        RpcError::new(
            ErrorCode::BadRequest,
            format!("the new certificate has a different {what}"),
        )
    };

    if issued.ca != current.ca.as_ref() {
        return Err(wrong("CA"));
    }

    let peer =
        Peer::of_certificate(&issued.certificate.as_slice().into()).map_err(RpcError::internal)?;
    if peer.actor() != current.peer().actor() || peer.cluster != current.cluster() {
        return Err(wrong("holder"));
    }
    Ok(peer)
}

fn clock_skew_error(how: &str) -> RpcError {
    RpcError::new(ErrorCode::BadRequest, format!("the new certificate {how}"))
        .hint("check the clocks here and on the metadata nodes")
}

#[cfg(test)]
mod tests;
