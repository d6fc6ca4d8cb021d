//! The web dashboard, served by every metadata node that has a `[dashboard]` section.
//!
//! Pages are built from the latest status from the leader (`watch.rs`) and from this member's copy of the
//! metadata. The `dashboard` crate renders them. Users sign in with a link from `wmall dashboard`
//! (`sessions.rs`) or, over TLS, with an operator or viewer certificate. All requests are GET requests, and
//! none modifies the cluster.
//!
//! At most [`MAX_CONNECTIONS`] connections are open at a time. Each is closed after [`CONNECTION_LIFETIME`], and the browser
//! then reconnects.

mod chain;
mod download;
mod language;
mod pages;
mod sessions;
mod snapshots;
mod watch;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wmall_client_light::{ChainConfig, ChainError};
use wmall_proto::health::Finding;
use wmall_proto::ids::ClusterId;
use wmall_proto::{ErrorCode, RpcError};
use wmall_runtime::tls::TlsFiles;
use wmall_runtime::{Bounded, Caller, Shutdown};
use wmall_state::State;
use wmall_transport::{Endpoint, Peer};

use self::chain::ChainWatch;
use self::sessions::Sessions;
use self::watch::StatusWatch;
use crate::insight::InsightSource;

const MAX_CONNECTIONS: usize = 128;
const CONNECTION_LIFETIME: Duration = Duration::from_secs(600);

/// `[dashboard]`: settings of the web dashboard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DashboardConfig {
    /// Address to listen on for HTTP.
    pub listen: SocketAddr,
    /// URL at which browsers reach the dashboard, such as `https://storage-1.example:7600`. Derived from
    /// `listen` by default.
    pub url: Option<String>,
    /// Certificate and key for HTTPS. Required unless `listen` is a loopback address.
    pub tls: Option<TlsFiles>,
    /// The chain whose validators and blocks are shown. Same format as in a client configuration.
    pub chain: Option<ChainConfig>,
    /// The `client.toml` of a user that may read buckets. Without it, the dashboard offers no downloads.
    pub store: Option<PathBuf>,
}

impl DashboardConfig {
    /// Returns the configuration of a dashboard without TLS, for browsers on this machine.
    pub fn at(listen: SocketAddr) -> Self {
        Self {
            listen,
            url: None,
            tls: None,
            chain: None,
            store: None,
        }
    }

    /// Resolves relative paths against the directory of the configuration file `file`.
    pub(crate) fn resolve_paths(&mut self, file: &Path) {
        self.tls.iter_mut().for_each(|tls| tls.beside(file));
        self.chain.iter_mut().for_each(|chain| chain.resolve(file));
        self.store
            .iter_mut()
            .for_each(|store| wmall_runtime::config::beside(file, store));
    }

    /// Rejects a configuration that would send sign-in links and cookies over the network unencrypted.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.tls.is_none() && !self.listen.ip().is_loopback() {
            return Err(
                "`[dashboard]` requires `tls` because `listen` is not a loopback address".into(),
            );
        }
        Ok(())
    }

    /// Derives `url` from the member's host if `url` is unset and `listen` is a wildcard address.
    pub(crate) fn with_default_url(mut self, member: &wmall_proto::Address) -> Self {
        if self.url.is_none() && self.listen.ip().is_unspecified() {
            self.url = Some(format!("https://{}", member.at_port(self.listen.port())));
        }
        self
    }

    fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        self.url
            .clone()
            .unwrap_or_else(|| format!("{scheme}://{}", self.listen))
    }
}

/// The dashboard server of one metadata node.
pub(crate) struct Dashboard {
    config: DashboardConfig,
    cluster: ClusterId,
    member: String,
    /// The member's own identity, with which it reads the catalogs of snapshots.
    identity_dir: PathBuf,
    state: Arc<State>,
    sessions: Sessions,
    watch: StatusWatch,
    chain: Option<ChainWatch>,
}

impl Dashboard {
    /// Creates the dashboard. Fails if the files named in the chain configuration cannot be loaded.
    pub(crate) fn new(
        config: DashboardConfig,
        source: InsightSource,
        endpoint: Endpoint,
        identity_dir: PathBuf,
    ) -> Result<Arc<Self>, ChainError> {
        let chain = config.chain.as_ref().map(ChainWatch::new).transpose()?;
        let member = source.status.name.to_string();
        let state = source.status.state.clone();
        let cluster = endpoint.cluster();
        let watch = StatusWatch::new(source, endpoint);

        Ok(Arc::new(Self {
            config,
            cluster,
            member,
            identity_dir,
            state,
            sessions: Sessions::default(),
            watch,
            chain,
        }))
    }

    /// Binds the listener and spawns tasks that serve until shutdown. Fails if the address cannot be bound or
    /// the certificate cannot be loaded.
    pub(crate) async fn serve(self: &Arc<Self>, shutdown: Shutdown) -> std::io::Result<()> {
        let DashboardConfig { listen, tls, .. } = &self.config;
        let listener = Bounded::bind(
            *listen,
            tls.as_ref(),
            (MAX_CONNECTIONS, CONNECTION_LIFETIME),
        )
        .await?;

        let watching = self.clone();
        let stop = shutdown.clone();
        wmall_tasks::spawn(async move { stop.or(watching.watch.run()).await });

        let watching = self.clone();
        let stop = shutdown.clone();
        wmall_tasks::spawn(async move {
            if let Some(chain) = &watching.chain {
                stop.or(chain.run()).await;
            }
        });

        let app = pages::router(self.clone()).into_make_service_with_connect_info::<Caller>();
        wmall_tasks::spawn(async move {
            // No graceful shutdown: open live-update streams would block it.
            let served = shutdown
                .or(async { axum::serve(listener, app).await })
                .await;
            if let Some(Err(error)) = served {
                tracing::warn!(name: "the_dashboard_stopped", %error, "the dashboard server failed");
            }
        });
        Ok(())
    }

    /// Returns the chain's health findings, or `None` if no chain is configured.
    pub(crate) fn chain_findings(&self) -> Option<Vec<Finding>> {
        self.chain.as_ref().map(ChainWatch::findings)
    }

    /// Creates a single-use sign-in link for `by` that expires after a few minutes.
    pub(crate) fn sign_in_link(&self, by: Peer) -> Result<String, RpcError> {
        let full = || {
            RpcError::new(ErrorCode::Busy, "too many unused sign-in links are pending")
                .hint("try again later")
        };
        let key = self.sessions.create_link(by).ok_or_else(full)?;
        Ok(format!("{}/login?key={key}", self.config.url()))
    }
}
