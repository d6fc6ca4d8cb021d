//! Keeps a process's certificate valid. After two thirds of the validity period, requests a new certificate
//! for the same key and switches to it. Calls in flight are not interrupted. A process also renews as soon as it
//! learns that the cluster's CAs have changed (`trust.rs`).
//!
//! The identity directory also keeps the previous certificate, which is used while the newest one is not
//! valid yet by the local clock. That happens if the local clock is slow, or if the issuer's clock was ahead,
//! in which case peers would reject the new certificate.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use wmall_proto::rpc::{MetadataRequest, Response};
use wmall_proto::trust::{CertificateChain, TrustStage};
use wmall_proto::{ErrorCode, RpcError};

use crate::certificate::{CA_FILE, CERT_FILE, PREVIOUS_CERT_FILE, is_endorsement, stage_of_chain};
use crate::clock::now_ms;
use crate::endpoint::Endpoint;
use crate::identity::{Identity, Peer};
use crate::issuer::{Issuer, Subject, write_chain};
use crate::join::certificate_request;
use crate::members::Members;
use crate::rotation::Authority;

/// Timeout for one renewal attempt.
const RENEWAL_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum interval between checks of the wall clock, which may be adjusted at any time.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(600);
/// Maximum pause after a failed attempt. The pause is one tenth of the remaining validity if that is shorter.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(60);
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The source of renewed certificates.
pub enum RenewBy {
    /// The local issuer and the validity period to grant. Used by metadata nodes. If the identity directory holds
    /// an issuer, that one is used instead, because it changes with the CA.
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
        let trust = &endpoint.credentials.trust;
        let mut announcements = trust.announced.subscribe();
        let mut pause_while_behind = MIN_RETRY_PAUSE;

        loop {
            let peer = endpoint.peer();
            let now = now_ms();
            let due = peer.due_in(now);
            if !due.is_zero() && !trust.is_behind() {
                pause_while_behind = MIN_RETRY_PAUSE;
                let timeout = due.min(CLOCK_CHECK_INTERVAL);
                let _ = tokio::time::timeout(timeout, announcements.changed()).await;
                continue;
            }

            let left = peer.remaining(now);
            let mut pause = (left / 10).clamp(MIN_RETRY_PAUSE, MAX_RETRY_PAUSE);
            if trust.is_behind() {
                // The leader may get the new CA a moment after the member that has shown it.
                pause = pause.min(pause_while_behind);
                pause_while_behind = pause * 2;
            }

            match self.switch_certificate(&endpoint).await {
                Ok(identity) => {
                    on_renewed(&identity);
                    let due = identity.peer().is_due(now_ms());
                    tracing::info!(
                        expires_ms = identity.peer().expires_ms,
                        due,
                        "the certificate was renewed"
                    );
                    if due || trust.is_behind() {
                        let _ = tokio::time::timeout(pause, announcements.changed()).await;
                    }
                }
                Err(error) => {
                    tracing::warn!(
                        name: "the_certificate_could_not_be_renewed_trying_again",
                        %error, ?left,
                        "cannot renew the certificate; retrying"
                    );
                    let _ = tokio::time::timeout(pause, announcements.changed()).await;
                }
            }
        }
    }

    /// Switches the endpoint to another valid certificate from the directory, or else to a newly issued one.
    async fn switch_certificate(&self, endpoint: &Endpoint) -> Result<Identity, RpcError> {
        let trust = &endpoint.credentials.trust;
        let wanted = *trust.announced.borrow();
        let stored = self.stored_replacement_for(&endpoint.peer());

        let identity = match stored.filter(|one| one.trust_stage() >= trust.current().stage) {
            Some(identity) => identity,
            None => self.renew_towards(wanted).await?,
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
        self.renew_towards(TrustStage::FIRST).await
    }

    /// Like `renew`. `wanted` is the latest stage that a metadata node has shown.
    async fn renew_towards(&self, wanted: TrustStage) -> Result<Identity, RpcError> {
        let identity = Identity::load(&self.folder).map_err(RpcError::internal)?;
        let key = identity.key_pair().map_err(RpcError::internal)?;
        let csr = certificate_request(&key).map_err(RpcError::internal)?;

        let issued = match &self.by {
            RenewBy::Issuer(issuer, lifetime) => {
                let subject = Subject {
                    role: identity.peer().role,
                    node: identity.peer().node.clone(),
                    lifetime: *lifetime,
                    map_version: 0,
                };
                match Issuer::exists(&self.folder) {
                    true => self.own_authority(wanted)?.issue(&csr, &subject)?,
                    false => issuer.answer(&csr, &subject)?.into(),
                }
            }
            RenewBy::Members(members) => {
                // Metadata nodes of earlier releases know only `Renew`, and never change the CA.
                let stage = identity.trust_stage();
                let request = match stage.is_settled && stage >= wanted {
                    true => MetadataRequest::Renew { csr },
                    false => MetadataRequest::Reissue(csr),
                };
                match members
                    .call_around(&request.into(), RENEWAL_ATTEMPT_TIMEOUT)
                    .await?
                {
                    Response::Renewed(issued) => issued.into(),
                    Response::Reissued(issued) => issued,
                    _ => {
                        return Err(RpcError::internal(
                            "unexpected response to the certificate renewal request",
                        ));
                    }
                }
            }
        };

        let stage = identity.trust_stage();
        if wanted > stage
            && stage_of_chain(&issued.chain) <= stage
            && !identity.peer().is_due(now_ms())
        {
            let reason = "the issuing metadata node does not have the new CA yet";
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                .hint("run `wmall cluster ca rotate` again"));
        }
        self.store_certificate(&identity, &issued)
    }

    /// Loads a metadata node's issuers, after ending the overlap if the cluster has.
    fn own_authority(&self, wanted: TrustStage) -> Result<Authority, RpcError> {
        let mut authority = Authority::load(&self.folder).map_err(RpcError::internal)?;
        if wanted >= authority.stage().settled() {
            authority.finish_overlap().map_err(RpcError::internal)?;
        }
        Ok(authority)
    }

    /// Stores the new certificate and keeps the current one as the previous certificate. Returns an error if
    /// the new one has expired or is not valid yet, so that the current one stays in use.
    fn store_certificate(
        &self,
        current: &Identity,
        issued: &CertificateChain,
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
            write_chain(&self.folder, PREVIOUS_CERT_FILE, &current.chain)
                .map_err(RpcError::internal)?;
        }
        if !current
            .cas()
            .map(|ca| &ca[..])
            .eq(issued.cas.iter().map(Vec::as_slice))
        {
            write_chain(&self.folder, CA_FILE, &issued.cas).map_err(RpcError::internal)?;
        }
        write_chain(&self.folder, CERT_FILE, &issued.chain).map_err(RpcError::internal)?;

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

/// Checks that the new certificate has the current one's principal, and a CA that is trusted or that a trusted CA has
/// endorsed. Returns its subject.
fn check_same_identity(current: &Identity, issued: &CertificateChain) -> Result<Peer, RpcError> {
    let wrong = |what| {
        RpcError::new(
            ErrorCode::BadRequest,
            format!("the new certificate has a different {what}"),
        )
    };

    let is_trusted = |ca: &[u8]| current.cas().any(|own| own.as_ref() == ca);
    let (own, are_cas_right) = match (issued.chain.as_slice(), issued.cas.as_slice()) {
        ([own, _], [ca]) => (own, is_trusted(ca)),
        ([own, _, signed], [old, new]) => {
            (own, is_trusted(old) && is_endorsement(signed, old, new))
        }
        _ => return Err(wrong("form")),
    };
    if !are_cas_right || stage_of_chain(&issued.chain) < current.trust_stage() {
        return Err(wrong("CA"));
    }

    let peer = Peer::of_certificate(&own.as_slice().into()).map_err(RpcError::internal)?;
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
