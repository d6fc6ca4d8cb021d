//! Access from other machines: over TLS, and with a token.
//!
//! The file of tokens has a line for each: a name, the token's hash, and `operator` where it is one's. It is
//! read for each connection, so that a token counts, or counts no more, from the next connection on. All that
//! a user's token gives is the way to the pool; what a transaction may do, its signatures say. An operator's
//! also shows the process: its settings, its metrics and its log; and it changes those settings that count at
//! once.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use tokio_rustls::TlsAcceptor;
use wmall_chain_api::Token;
use wmall_runtime::tls::{Tls, TlsFiles};

use crate::config::AccessConfig;
use crate::mempool::Source;

/// Marks the calls of an operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct Operator;

/// TLS and tokens.
pub(crate) struct Access {
    tls: Mutex<Tls>,
    tokens: PathBuf,
}

impl Access {
    /// Reads certificate and key. The error is for the operator.
    pub(crate) fn load(config: &AccessConfig) -> Result<Self, String> {
        let AccessConfig { certificate, key, tokens } = config.clone();
        std::fs::metadata(&tokens).map_err(|e| format!("{}: {e}", tokens.display()))?;
        let tls = Mutex::new(Tls::new(TlsFiles { certificate, key, callers: None })?);
        Ok(Self { tls, tokens })
    }

    /// TLS for the next connection.
    pub(super) fn tls(&self) -> TlsAcceptor {
        self.tls.lock().unwrap_or_else(PoisonError::into_inner).acceptor().clone()
    }

    /// The name of the token that a request shows, if it counts, and whether it is an operator's.
    pub(super) async fn admit(&self, authorization: Option<&[u8]>) -> Option<(Source, Option<Operator>)> {
        let shown = std::str::from_utf8(authorization?).ok()?.strip_prefix("Bearer ")?;
        let hash = shown.trim().parse::<Token>().ok()?.hash();
        let known = tokio::fs::read(&self.tokens).await;
        let known =
            known.inspect_err(|error| tracing::error!(%error, "cannot read the RPC token file")).ok()?;
        let known = wmall_runtime::text::decode(&known)?;
        let mut lines = known.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        // Hashes of tokens are no secret, so it does not matter how long it takes to compare them.
        let line = lines.find(|words| words.get(1) == Some(&hash.as_str()))?;
        let operator = (line.get(2) == Some(&"operator")).then_some(Operator);
        Some((Source(Some((*line.first()?).into())), operator))
    }
}
