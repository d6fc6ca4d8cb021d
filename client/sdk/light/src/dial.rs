//! Connects to validators: in plain text on the local machine, with TLS and an access token to remote ones.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_client_transport::ws::WsHandshakeError;
use jsonrpsee_ws_client::{HeaderMap, HeaderValue, WsClient, WsClientBuilder};
use tokio_util::io::InspectReader;
use wmall_base::text;
use wmall_chain_base::{
    ChainAccess, ChainConfig, Hex, KeyFile, SESSION_HEADER, SignedToken, StatusView, Token,
    prove_session,
};
use wmall_ledger::Genesis;
use wmall_proto::Address;

use crate::epochs::Epochs;
use crate::error::{ChainError, failed};
use crate::pool::{Connection, ConnectionPool, PooledConnection};
use crate::rpc::LightApiClient;
use crate::tcp::{DIAL_TIMEOUT, connect};
use crate::tls::NodeTls;

/// Timeout for a call that does not wait for a block. After it, the client tries the next validator.
pub const QUICK_CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the status call on a pooled connection, which a NAT or a restart may have broken.
const POOLED_CONNECTION_CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the cached status of a remote validator may be reused.
const STATUS_TTL: Duration = Duration::from_secs(1);
/// Maximum size of a response in bytes. Validators send nothing larger.
const MAX_RESPONSE_BYTES: u32 = 64 << 20;

/// Opens WebSocket connections to validators.
pub struct Dialer {
    /// Timeout for one call.
    timeout: Duration,
    tls: Option<(NodeTls, HeaderMap)>,
    /// A header value which proves that the client holds a session key. It is sent with each new
    /// TLS connection.
    session_proof: OnceLock<HeaderValue>,
    /// The id of the client's chain.
    chain: Hex,
    /// The directory of the genesis, for error messages.
    genesis_dir: PathBuf,
    pool: ConnectionPool,
}

impl Dialer {
    /// Creates a dialer, loading the CA certificates and token that `config` names.
    pub(crate) fn new(
        config: &ChainConfig,
        genesis: &Genesis,
        epochs: Arc<Mutex<Epochs>>,
        timeout: Duration,
    ) -> Result<Self, ChainError> {
        let load = |access| load_tls_and_token(access, genesis, epochs);
        let tls = config.access.as_ref().map(load).transpose()?;
        Ok(Self {
            timeout,
            tls,
            session_proof: OnceLock::new(),
            chain: genesis.id().0.into(),
            genesis_dir: config.genesis.clone(),
            pool: ConnectionPool::default(),
        })
    }

    pub(crate) fn tls(&self) -> Option<&NodeTls> {
        self.tls.as_ref().map(|(tls, _)| tls)
    }

    /// Makes later connections prove that the client holds `key`. Only the first call has an effect.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn set_session(&self, key: &KeyFile) {
        if let Ok(proof) = prove_session(key, self.chain)
            && let Ok(mut proof) = HeaderValue::from_str(&proof)
        {
            proof.set_sensitive(true);
            self.session_proof.get_or_init(|| proof);
        }
    }

    /// Rejects the status of a validator whose chain id differs from that of the client's genesis.
    pub(crate) fn ensure_same_chain(&self, status: StatusView) -> Result<StatusView, ChainError> {
        match status.chain == self.chain {
            true => Ok(status),
            false => Err(ChainError::other_chain(
                &self.genesis_dir,
                self.chain,
                &status,
            )),
        }
    }

    /// Connects to a validator, or reuses a connection, and fetches its status. Waits for the status up to `limit`, but
    /// at least [`QUICK_CALL_TIMEOUT`].
    pub async fn dial_with_status(
        &self,
        validator: &Address,
        limit: Duration,
    ) -> Result<(Connection, StatusView), ChainError> {
        if let Some(PooledConnection { connection, .. }) = self.pool.find_idle(validator) {
            self.pool.remove(&connection);
            if let Ok(checked) = self
                .check_status_and_pool_connection(
                    validator,
                    connection,
                    POOLED_CONNECTION_CHECK_TIMEOUT,
                )
                .await
            {
                return Ok(checked);
            }
        }

        self.check_status_and_pool_connection(
            validator,
            Arc::new(self.dial(validator).await?),
            limit.max(QUICK_CALL_TIMEOUT),
        )
        .await
    }

    /// Like [`Self::dial_with_status`], but the status of a remote validator may be a second old.
    pub(crate) async fn dial_with_recent_status(
        &self,
        validator: &Address,
        limit: Duration,
    ) -> Result<(Connection, StatusView), ChainError> {
        let is_recent = |pooled: &PooledConnection| {
            pooled.checked_at.elapsed() < STATUS_TTL && !validator.is_loopback()
        };
        match self.pool.find_idle(validator).filter(is_recent) {
            Some(pooled) => Ok((pooled.connection, pooled.status)),
            None => Box::pin(self.dial_with_status(validator, limit)).await,
        }
    }

    /// Fetches the validator's status, checks its chain id, and adds the connection to the pool.
    async fn check_status_and_pool_connection(
        &self,
        validator: &Address,
        connection: Connection,
        limit: Duration,
    ) -> Result<(Connection, StatusView), ChainError> {
        let timed_out = |_| ChainError::Unreachable(format!("{validator}: timed out"));
        let status = tokio::time::timeout(limit, connection.status())
            .await
            .map_err(timed_out)?
            .map_err(failed)?;
        let status = self.ensure_same_chain(status)?;

        let pooled = PooledConnection {
            validator: validator.clone(),
            connection,
            status,
            checked_at: Instant::now(),
        };
        self.pool.add(pooled.clone());
        Ok((pooled.connection, pooled.status))
    }

    /// Takes a connection out of the pool, for a caller that keeps it.
    pub fn detach(&self, connection: Connection) -> Result<WsClient, ChainError> {
        self.pool.remove(&connection);
        Arc::into_inner(connection)
            .ok_or_else(|| ChainError::Unreachable("the connection is in use".into()))
    }

    /// Connects to a validator.
    pub async fn dial(&self, validator: &Address) -> Result<WsClient, ChainError> {
        self.dial_with_byte_counter(validator, self.timeout + DIAL_TIMEOUT, Arc::default())
            .await
    }

    /// Opens a connection whose calls time out after `timeout`, and which adds the bytes it reads to `received`.
    pub(crate) async fn dial_with_byte_counter(
        &self,
        validator: &Address,
        timeout: Duration,
        received: Arc<AtomicUsize>,
    ) -> Result<WsClient, ChainError> {
        let count = move |bytes: &[u8]| _ = received.fetch_add(bytes.len(), Ordering::Relaxed);
        let unreachable =
            |why: &dyn std::fmt::Display| ChainError::Unreachable(format!("{validator}: {why}"));
        let builder = WsClientBuilder::default()
            .connection_timeout(DIAL_TIMEOUT)
            .request_timeout(timeout);
        let builder = builder.max_response_size(MAX_RESPONSE_BYTES);
        let url = format!("ws://{validator}");

        let timed_out = |_| unreachable(&"timed out");
        let connected = match &self.tls {
            None => {
                let stream = tokio::time::timeout(DIAL_TIMEOUT, connect(validator)).await;
                let stream = stream.map_err(timed_out)?.map_err(|e| unreachable(&e))?;
                builder
                    .build_with_stream(url, InspectReader::new(stream, count))
                    .await
            }
            Some((tls, headers)) => {
                let stream = tokio::time::timeout(2 * DIAL_TIMEOUT, tls.connect(validator)).await;
                let stream = stream.map_err(timed_out)?.map_err(|e| unreachable(&e))?;
                let mut headers = headers.clone();
                if let Some(proof) = self.session_proof.get() {
                    headers.insert(SESSION_HEADER, proof.clone());
                }

                builder
                    .set_headers(headers)
                    .build_with_stream(url, InspectReader::new(stream, count))
                    .await
            }
        };

        connected.map_err(|error| match &error {
            CallError::Transport(why)
                if matches!(
                    why.downcast_ref(),
                    Some(WsHandshakeError::Rejected { status_code: 401 })
                ) =>
            {
                ChainError::Denied(validator.clone())
            }
            _ => unreachable(&error),
        })
    }
}

/// Builds the TLS connector and the authorization header from the files that `access` names.
fn load_tls_and_token(
    access: &ChainAccess,
    genesis: &Genesis,
    epochs: Arc<Mutex<Epochs>>,
) -> Result<(NodeTls, HeaderMap), ChainError> {
    let file_error = |path: &Path, why: &dyn std::fmt::Display| ChainError::Access {
        path: path.display().to_string(),
        why: why.to_string(),
    };
    let ChainAccess { authorities, token } = access;
    let tls = NodeTls::new(authorities, genesis.clone(), epochs);
    let tls = tls.map_err(|why| file_error(authorities, &why))?;

    let text = text::read(token).map_err(|e| file_error(token, &e))?;
    let shown = match (text.parse::<SignedToken>(), text.parse::<Token>()) {
        (Ok(signed), _) => signed.to_string(),
        (_, Ok(listed)) => listed.to_string(),
        (_, Err(why)) => {
            let why = format!("{why}, or the whole output of `wmall validator token`");
            return Err(file_error(token, &why));
        }
    };
    let mut value =
        HeaderValue::from_str(&format!("Bearer {shown}")).map_err(|e| file_error(token, &e))?;
    value.set_sensitive(true);
    let mut headers = HeaderMap::new();
    headers.insert("authorization", value);

    Ok((tls, headers))
}
