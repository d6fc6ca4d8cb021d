//! An operator's requests to replace the cluster CA. The operator sends each to every member, so that the new issuer's
//! key never enters the Raft log or a backup.

use wmall_proto::identity::Actor;
use wmall_proto::release::TRUST_LEVEL;
use wmall_proto::rpc::Response;
use wmall_proto::trust::TrustRequest;
use wmall_proto::{ErrorCode, RpcError};
use wmall_state::command::Command;
use wmall_transport::Authority;

use super::Service;

impl Service {
    /// Never returns the new issuer: during an overlap, the thief of the old one can pose as a metadata node.
    pub(super) fn issuer_for_new_member(&self) -> Result<Response, RpcError> {
        let (certificate, key) = self.enrollment.authority()?.oldest().to_pem();
        Ok(Response::Issuer { certificate, key })
    }

    /// Responds before this member has switched. Its report shows the new stage once that is durable.
    pub(super) async fn change_trust(
        &self,
        by: Actor,
        request: TrustRequest,
    ) -> Result<Response, RpcError> {
        let (stage, act) = match request {
            TrustRequest::Report => return Ok(Response::Trust(self.endpoint.trust_report())),
            TrustRequest::Introduce(text) => {
                self.state.require_level(TRUST_LEVEL, "changes of the CA")?;
                let stage = Authority::introduce(&self.enrollment.identity_dir, &text)?;
                (stage, "cluster ca rotate")
            }
            TrustRequest::Finish(ca) => {
                let authority = self.enrollment.authority()?;
                let [_, newest] = authority.fingerprints();
                if newest != ca {
                    let reason = "this metadata node does not have the new CA";
                    return Err(RpcError::new(ErrorCode::PreconditionFailed, reason)
                        .hint("run `wmall cluster ca rotate` again"));
                }
                (authority.stage().settled(), "cluster ca finish")
            }
        };

        // The CAs change even if no quorum can record it.
        if crate::raft::is_leader(&self.raft) {
            let act = format!("{act}, to generation {}", stage.generation);
            let noting = self
                .proposer
                .propose_audited(None, by, Command::Note { act });
            if let Err(error) = noting.await {
                tracing::warn!(%error, "cannot record the change of the CA in the audit log");
            }
        }

        self.endpoint.announce_trust_stage(stage);
        Ok(Response::Trust(self.endpoint.trust_report()))
    }
}
