//! Assembles a gateway and runs it until shutdown is requested.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use wmall_client_store::{Client, ClientConfig};
use wmall_proto::Role;
use wmall_runtime::metrics::{Metrics, set};
use wmall_runtime::ops::Telemetry;
use wmall_runtime::tls::Tls;
use wmall_runtime::{Ops, Readiness, Running, Shutdown, listeners, supervisor};
use wmall_transport::Identity;

use crate::config::{Config, ConfigFile};
use crate::context::Gateway;
use crate::front::Frontend;
use crate::heartbeat::Heartbeat;
use crate::observe::MetricsAndAccessLog;
use crate::server;

const GATEWAY_ROLE_NAME: &str = "gateway";
/// Timeout for a call to the metadata nodes. It outlasts an election, and S3 clients retry a 503.
const CLUSTER_TIMEOUT_MS: u64 = 8000;
/// Timeout for telling the leader about a shutdown.
const SHUTDOWN_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Error that prevents a gateway from starting.
pub type RunError = Box<dyn std::error::Error + Send + Sync>;

/// Checks the files and addresses that the configuration names. A port that is in use is not an
/// error.
pub fn check(config: &Config) -> Result<(), RunError> {
    let identity = Identity::load(&config.identity_dir)?;
    let peer = identity.peer();
    if peer.role != Role::Gateway || peer.node != config.name {
        return Err(format!(
            "the certificate is for {}, but the configuration is for gateway {}",
            peer.actor(),
            config.name
        )
        .into());
    }
    identity.check_key()?;

    listeners::check([
        ("listen", Some(config.listen)),
        ("ops.listen", config.ops.as_ref().map(|ops| ops.listen)),
    ])?;
    config
        .tls
        .clone()
        .map(Tls::new)
        .transpose()
        .map_err(|why| format!("`tls`: {why}"))?;
    Ok(config.ops.iter().try_for_each(|ops| ops.check_files())?)
}

/// Runs a gateway until shutdown is requested and its requests have finished.
pub fn run(config: Config, shutdown: Shutdown) -> Running<RunError> {
    run_file(config.into(), shutdown)
}

/// Like [`run`], but also takes the settings that only `ConfigFile` has.
pub fn run_file(config: ConfigFile, shutdown: Shutdown) -> Running<RunError> {
    Box::pin(async move {
        check(&config.clone().into())?;
        let file_limit = wmall_runtime::files::raise_limit();

        let client = ClientConfig {
            timeout_ms: CLUSTER_TIMEOUT_MS,
            ..ClientConfig::new(config.identity_dir.clone(), config.metadata.clone())
        };
        let store = Client::open(&client).await?;

        let metrics = Metrics::of_process(GATEWAY_ROLE_NAME)?;
        let listener = TcpListener::bind(config.listen)
            .await
            .map_err(|e| format!("cannot listen on {}: {e}", config.listen))?;

        // Let connections use at most three quarters of the open-file limit, so that the rest of
        // the process can still open files and sockets.
        let connections = (file_limit as usize * 3 / 4).min(server::MAX_CONNECTIONS);
        let gateway = Arc::new(Gateway::new(
            store.clone(),
            &config,
            MetricsAndAccessLog::new(&metrics, config.access_log)?,
            connections,
        ));

        let (report, readiness) = watch::channel(Readiness::NotReady(
            "the cluster has not responded yet".into(),
        ));
        let ops = GatewayOps {
            free: metrics.gauge(
                "wmall_gateway_free_memory_bytes",
                "Unused part of the memory for transfers.",
            )?,
            certificate: metrics.ratio(
                "wmall_certificate_seconds",
                "Seconds until the process's certificate expires.",
            )?,
            gateway: gateway.clone(),
            client,
            readiness,
        };
        wmall_runtime::files::show_limit(&metrics, file_limit)?;
        Telemetry::new(ops, metrics)
            .serve(config.ops.clone(), shutdown.clone())
            .await?;

        let tls = || config.tls.clone().map(Tls::new).transpose();
        let heartbeat = Heartbeat {
            store: store.clone(),
            gateway: gateway.clone(),
            identity_dir: config.identity_dir.clone(),
            tls: tls()?,
            readiness: report,
        };
        let heartbeat = AbortOnDropHandle::new(wmall_tasks::spawn(heartbeat.run()));

        tracing::info!(name = %config.name, listen = %config.listen, "gateway up");
        supervisor::ready();
        let limits = (connections, Duration::from_millis(config.drain_ms));
        server::serve(listener, tls()?, Frontend::new(gateway), limits, shutdown).await;

        drop(heartbeat);
        let _ = tokio::time::timeout(SHUTDOWN_REPORT_TIMEOUT, store.report_gateway(None)).await;
        store.close().await;
        Ok(())
    })
}

struct GatewayOps {
    gateway: Arc<Gateway>,
    client: ClientConfig,
    readiness: watch::Receiver<Readiness>,
    free: prometheus::IntGauge,
    certificate: prometheus::Gauge,
}

impl Ops for GatewayOps {
    fn role(&self) -> &'static str {
        GATEWAY_ROLE_NAME
    }

    fn readiness(&self) -> Readiness {
        self.readiness.borrow().clone()
    }

    fn refresh(&self) -> Option<&Metrics> {
        set(&self.free, self.gateway.callers.memory.free_bytes());
        self.certificate.set(
            self.client
                .certificate_left()
                .unwrap_or_default()
                .as_secs_f64(),
        );
        None
    }
}
