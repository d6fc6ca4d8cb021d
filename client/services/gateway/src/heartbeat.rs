//! Reports the gateway's condition to the metadata leader, and derives its readiness from the response.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use wmall_client_store::Client;
use wmall_proto::ErrorCode;
use wmall_proto::health::{GatewayReport, Traffic, Validity};
use wmall_runtime::clock::now_ms;
use wmall_runtime::tls::Tls;
use wmall_runtime::{Readiness, supervisor};
use wmall_transport::Identity;

use crate::context::Gateway;

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The period of traffic that each report covers.
const TRAFFIC_WINDOW: Duration = Duration::from_secs(60);

pub(crate) struct Heartbeat {
    pub(crate) store: Client,
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) identity_dir: std::path::PathBuf,
    pub(crate) tls: Option<Tls>,
    pub(crate) readiness: watch::Sender<Readiness>,
}

fn validity_from_time_range(from_ms: u64, until_ms: u64) -> Validity {
    Validity {
        left_ms: until_ms.saturating_sub(now_ms()),
        total_ms: until_ms.saturating_sub(from_ms),
    }
}

fn certificate_validity(certificate: &[u8]) -> Option<Validity> {
    let period = x509_parser::parse_x509_certificate(certificate)
        .ok()?
        .1
        .validity()
        .clone();
    let [from, until] = [period.not_before, period.not_after]
        .map(|at| u64::try_from(at.timestamp()).unwrap_or(0) * 1000);
    Some(validity_from_time_range(from, until))
}

impl Heartbeat {
    /// Sends heartbeats until the future is dropped. Also keeps the cluster map, the clock and the
    /// revocations current.
    pub(crate) async fn run(mut self) {
        let mut totals = VecDeque::from([(Instant::now(), Traffic::default())]);
        loop {
            let total = self.gateway.observer.traffic_since(Traffic::default());
            totals.retain(|(at, _)| at.elapsed() < TRAFFIC_WINDOW);
            totals.push_back((Instant::now(), total));
            let traffic = self.gateway.observer.traffic_since(totals[0].1);

            let identity =
                Identity::load(&self.identity_dir).map(|identity| identity.peer().clone());
            let report = GatewayReport {
                failed: traffic.failed,
                identity: identity
                    .map(|peer| validity_from_time_range(peer.issued_ms, peer.expires_ms))
                    .unwrap_or_default(),
                https: self.tls.as_mut().and_then(|tls| {
                    if tls.has_invalid_files() {
                        Some(Validity::default())
                    } else {
                        certificate_validity(tls.certificate())
                    }
                }),
            };

            let (mapped, reported, _) = tokio::join!(
                self.store.current_topology(),
                self.store.report_gateway(Some(report)),
                self.store.report_traffic(traffic)
            );
            let error = mapped.and(reported).err();
            if error.is_none() {
                // A leader of an earlier release rejects this.
                let _ = self.store.report_release().await;
            }

            self.gateway.is_rejected.store(
                error
                    .as_ref()
                    .is_some_and(|error| error.code() == ErrorCode::Denied),
                Relaxed,
            );
            if let Some(error) = &error {
                tracing::warn!(name: "a_gateway_is_not_ready", %error, "cannot report to the metadata nodes");
            }
            self.readiness
                .send_replace(error.map_or(Readiness::Ready, |error| {
                    Readiness::NotReady(error.to_string())
                }));

            supervisor::alive();
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        }
    }
}
