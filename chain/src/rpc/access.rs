//! Remote access to the RPC server, with TLS and bearer tokens.
//!
//! The token file has one line per token, with its name, hash and role. It is read for each connection, so adding or
//! revoking a token takes effect with the next connection. `restricted.rs` serves the roles below auditor.
//!
//! An ordinary token grants only access to the API: a transaction's authority comes from its signatures. An
//! operator token can also read the process's settings, metrics and log, and change the settings that apply
//! without a restart.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use tokio_rustls::TlsAcceptor;
use wmall_chain_api::{Token, TokenRole};
use wmall_runtime::tls::{Tls, TlsFiles};

use crate::config::AccessConfig;
use crate::mempool::TransactionSource;

/// A request extension that marks the caller as an operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct OperatorMarker;

/// The TLS configuration and the path of the token file.
pub(crate) struct RemoteAccess {
    tls: Mutex<Tls>,
    tokens: PathBuf,
}

impl RemoteAccess {
    /// Loads the certificate and key, and checks that the token file exists. The error is a message for the
    /// operator.
    pub(crate) fn load(config: &AccessConfig) -> Result<Self, String> {
        let AccessConfig {
            certificate,
            key,
            tokens,
        } = config.clone();
        std::fs::metadata(&tokens).map_err(|e| format!("{}: {e}", tokens.display()))?;

        let tls = Mutex::new(Tls::new(TlsFiles {
            certificate,
            key,
            callers: None,
        })?);
        Ok(Self { tls, tokens })
    }

    /// Returns the TLS acceptor for a new connection.
    pub(super) fn tls_acceptor(&self) -> TlsAcceptor {
        self.tls
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .acceptor()
            .clone()
    }

    /// Authenticates an `authorization` header. Returns the token's name and role,
    /// or `None` if the token is missing or unknown.
    pub(super) async fn authenticate_token(
        &self,
        authorization: Option<&[u8]>,
    ) -> Option<(TransactionSource, TokenRole)> {
        let token = std::str::from_utf8(authorization?)
            .ok()?
            .strip_prefix("Bearer ")?;
        let hash = token.trim().parse::<Token>().ok()?.hash();

        let known = tokio::fs::read(&self.tokens).await;
        let known =
            known.inspect_err(|error| tracing::error!(name: "the_tokens_can_t_be_read", %error, "cannot read the RPC token file")).ok()?;
        let known = wmall_runtime::text::decode(&known)?;

        let (name, role) = known
            .lines()
            .find_map(|line| TokenRole::in_line(line, &hash))?;
        Some((TransactionSource(Some(name.into())), role))
    }
}
