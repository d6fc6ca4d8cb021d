//! The dashboard: pages for people, served by every metadata node that is told to.
//!
//! A page is made from the last status that a leader gave (`watch.rs`) and from this member's own copy of the
//! metadata; the words are those of the crate `dashboard`. Readers sign in with a link from `wmall dashboard`
//! (`sessions.rs`), or under TLS with the certificate of an operator or a viewer. All requests are GET, and
//! none changes anything.
//!
//! Bounds: [`CONNECTIONS`] at once, none for longer than [`LIFE`], after which a browser asks again.

mod chain;
mod pages;
mod sessions;
mod watch;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wmall_client::{ChainConfig, ChainError};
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
use crate::status::StatusSource;

const CONNECTIONS: usize = 128;
const LIFE: Duration = Duration::from_secs(600);

/// `[dashboard]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DashboardConfig {
    /// Where to listen for HTTP.
    pub listen: SocketAddr,
    /// Where browsers reach it, such as `https://storage-1.example:7600`. [default: by `listen`]
    pub url: Option<String>,
    /// The certificate for HTTPS. Only on loopback can it be left out.
    pub tls: Option<TlsFiles>,
    /// The chain whose validators and blocks are shown. As in a client's configuration.
    pub chain: Option<ChainConfig>,
}

impl DashboardConfig {
    /// A dashboard for the browsers of this machine.
    pub fn at(listen: SocketAddr) -> Self {
        Self { listen, url: None, tls: None, chain: None }
    }

    /// Takes paths as relative to the folder of the configuration that names them.
    pub(crate) fn beside(&mut self, file: &Path) {
        self.tls.iter_mut().for_each(|tls| tls.beside(file));
        self.chain.iter_mut().for_each(|chain| chain.resolve(file));
    }

    /// Refuses to have sign-in links and cookies travel in the clear.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.tls.is_none() && !self.listen.ip().is_loopback() {
            return Err("`[dashboard]` requires `tls` because `listen` is not a loopback address".into());
        }
        Ok(())
    }

    /// Has a dashboard that listens on all addresses be reached at the host of its member, unless `url` is
    /// set.
    pub(crate) fn of_member(mut self, member: &wmall_proto::Address) -> Self {
        if self.url.is_none() && self.listen.ip().is_unspecified() {
            self.url = Some(format!("https://{}", member.at_port(self.listen.port())));
        }
        self
    }

    fn url(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        self.url.clone().unwrap_or_else(|| format!("{scheme}://{}", self.listen))
    }
}

/// The dashboard of a member.
pub(crate) struct Dashboard {
    config: DashboardConfig,
    cluster: ClusterId,
    member: String,
    state: Arc<State>,
    sessions: Sessions,
    watch: StatusWatch,
    chain: Option<ChainWatch>,
}

impl Dashboard {
    /// The error is that of the chain's files.
    pub(crate) fn new(
        config: DashboardConfig,
        source: StatusSource,
        endpoint: Endpoint,
    ) -> Result<Arc<Self>, ChainError> {
        let chain = config.chain.as_ref().map(ChainWatch::new).transpose()?;
        let (member, state) = (source.name.to_string(), source.state.clone());
        let cluster = endpoint.cluster();
        let watch = StatusWatch::new(source, endpoint);
        Ok(Arc::new(Self { config, cluster, member, state, sessions: Sessions::default(), watch, chain }))
    }

    /// Binds and serves until shutdown. The error is that of the bind, or of the certificate.
    pub(crate) async fn serve(self: &Arc<Self>, shutdown: Shutdown) -> std::io::Result<()> {
        let DashboardConfig { listen, tls, .. } = &self.config;
        let listener = Bounded::bind(*listen, tls.as_ref(), (CONNECTIONS, LIFE)).await?;
        let (watching, stop) = (self.clone(), shutdown.clone());
        tokio::spawn(async move { stop.or(watching.watch.run()).await });
        let (watching, stop) = (self.clone(), shutdown.clone());
        tokio::spawn(async move {
            if let Some(chain) = &watching.chain {
                stop.or(chain.run()).await;
            }
        });
        let app = pages::router(self.clone()).into_make_service_with_connect_info::<Caller>();
        tokio::spawn(async move {
            // Pages that wait for news would hold a graceful end up.
            let served = shutdown.or(async { axum::serve(listener, app).await }).await;
            if let Some(Err(error)) = served {
                tracing::warn!(%error, "the dashboard server failed");
            }
        });
        Ok(())
    }

    /// The findings about the chain; none if this member knows of no chain.
    pub(crate) fn chain_findings(&self) -> Option<Vec<Finding>> {
        self.chain.as_ref().map(ChainWatch::findings)
    }

    /// A link by which somebody signs in, once and within a few minutes.
    pub(crate) fn link(&self, by: Peer) -> Result<String, RpcError> {
        let full = || {
            RpcError::new(ErrorCode::Busy, "too many unused sign-in links are pending")
                .hint("try again later")
        };
        let key = self.sessions.invite(by).ok_or_else(full)?;
        Ok(format!("{}/login?key={key}", self.config.url()))
    }
}
