//! Remote access to the RPC server, with TLS and bearer tokens.
//!
//! A token is either listed in the token file, with its name, hash and role, or signed by a node's key. The file is read
//! for each connection, so adding or revoking a token takes effect with the next connection. `restricted.rs` serves the
//! roles below auditor.
//!
//! An ordinary token grants only access to the API: a transaction's authority comes from its signatures. An
//! operator token can also read the process's settings, metrics and log, and change the settings that apply
//! without a restart.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use wmall_chain_api::{Token, TokenRole};
use wmall_chain_base::{
    ACCEPT_SIGNED_LINE, NODE_SERVER_NAME, SignedToken, certificate_validity_ms, is_unset,
};
use wmall_rbft::{ChainId, PublicKey};
use wmall_runtime::tls::{Tls, TlsFiles};

use crate::config::AccessConfig;
use crate::mempool::TransactionSource;
use crate::revocations::{Revocations, TokenName};
use crate::session_key::SessionKeys;

/// A certificate is reported this long before it expires, or in the last quarter of a short life.
const EXPIRY_NOTICE_MS: u64 = 21 * 86_400_000;

/// A request extension that marks the caller as an operator.
#[derive(Debug, Clone, Copy)]
pub(super) struct OperatorMarker;

/// The keys whose signed tokens can be valid.
pub(super) struct TokenIssuers<'a> {
    pub(super) chain: &'a ChainId,
    pub(super) own: PublicKey,
    pub(super) revocations: &'a Revocations,
    pub(super) validators: &'a [PublicKey],
}

impl TokenIssuers<'_> {
    /// Returns the role of a signed token, given the text of the token file.
    fn role_of(&self, token: &SignedToken, file: &str) -> Option<TokenRole> {
        let has_line = |wanted: &str| {
            let mut lines = file.lines();
            lines.any(|line| line.split_whitespace().eq(wanted.split(' ')))
        };
        let role = token.verify(self.chain)?;

        match role {
            _ if SignedToken::is_revoked_in(file, &token.name) => None,
            _ if self
                .revocations
                .contains(&TokenName::new(token.issuer, &token.name)) =>
            {
                None
            }
            _ if token.issuer == self.own => Some(role),
            _ if !self.validators.contains(&token.issuer) || !has_line(ACCEPT_SIGNED_LINE) => None,
            // Only its own member operates a node.
            TokenRole::Operator => Some(TokenRole::Auditor),
            _ => Some(role),
        }
    }
}

/// The TLS configuration and the path of the token file.
pub(crate) struct RemoteAccess {
    /// The operator's own certificate, if there is one.
    tls: Option<Mutex<Tls>>,
    tokens: PathBuf,
}

fn expiry_notice(certificate: &[u8]) -> Option<String> {
    let validity_ms = certificate_validity_ms(certificate)?;
    let notice_ms = EXPIRY_NOTICE_MS.min(validity_ms.end.saturating_sub(validity_ms.start) / 4);
    match validity_ms
        .end
        .saturating_sub(wmall_runtime::clock::now_ms())
    {
        0 => Some("has expired".into()),
        left_ms if left_ms < notice_ms => Some(format!("expires in {} h", left_ms / 3_600_000)),
        _ => None,
    }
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

        let files = (!is_unset(&certificate)).then_some(TlsFiles {
            certificate,
            key,
            callers: None,
        });
        let tls = files.map(Tls::new).transpose()?.map(Mutex::new);
        Ok(Self { tls, tokens })
    }

    fn own_tls(&self) -> Option<MutexGuard<'_, Tls>> {
        let tls = self.tls.as_ref()?;
        Some(tls.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Performs the TLS handshake, with the operator's own certificate unless the client asks for the node's.
    pub(super) async fn accept(
        &self,
        stream: TcpStream,
        session_keys: &SessionKeys,
    ) -> io::Result<TlsStream<TcpStream>> {
        let started = LazyConfigAcceptor::new(Default::default(), stream).await?;
        let wants_node = started.client_hello().server_name() == Some(NODE_SERVER_NAME);

        let config = match self.own_tls().filter(|_| !wants_node) {
            Some(mut tls) => Some(tls.acceptor().config().clone()),
            None => session_keys.current().map(|session| session.tls.clone()),
        };
        let missing = || io::Error::other("the node's key has not signed a certificate yet");
        started.into_stream(config.ok_or_else(missing)?).await
    }

    /// Describes a certificate that clients will soon reject.
    pub(crate) fn certificate_problem(&self, session_keys: &SessionKeys) -> Option<String> {
        let of_operator = self
            .own_tls()
            .and_then(|mut tls| match tls.has_invalid_files() {
                true => Some("cannot be loaded".into()),
                false => expiry_notice(tls.certificate()),
            });
        let of_node = || expiry_notice(&session_keys.current()?.certificate);

        of_operator
            .map(|problem| format!("`rpc.access.certificate` {problem}"))
            .or_else(|| Some(format!("the certificate that its key signs {}", of_node()?)))
    }

    /// Authenticates an `authorization` header. Returns the token's name and role,
    /// or `None` if the token is missing or unknown.
    pub(super) async fn authenticate_token(
        &self,
        authorization: Option<&[u8]>,
        issuers: TokenIssuers<'_>,
    ) -> Option<(TransactionSource, TokenRole)> {
        let token = std::str::from_utf8(authorization?)
            .ok()?
            .strip_prefix("Bearer ")?;

        let known = tokio::fs::read(&self.tokens).await;
        let known =
            known.inspect_err(|error| tracing::error!(name: "the_tokens_can_t_be_read", %error, "cannot read the RPC token file")).ok()?;
        let known = wmall_runtime::text::decode(&known)?;

        if let Ok(signed) = token.parse::<SignedToken>() {
            // Quotas count by name, and two members may choose the same one.
            let issuer = wmall_chain_api::Hex(signed.issuer).to_string();
            let source = format!("{}@{issuer:.8}", signed.name);
            let role = issuers.role_of(&signed, &known)?;
            return Some((TransactionSource(Some(source.into())), role));
        }

        let hash = token.trim().parse::<Token>().ok()?.hash();
        let (name, role) = known
            .lines()
            .find_map(|line| TokenRole::in_line(line, &hash))?;
        Some((TransactionSource(Some(name.into())), role))
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_rbft::Digest;

    use super::*;

    #[test]
    fn signed_token_needs_a_current_validator_and_the_operators_consent() {
        let chain = ChainId(Digest([1; 32]));
        let [own, validator, stranger] = [1, 2, 3].map(|seed| KeyFile::of_seed([seed; 32]));
        let issuers = TokenIssuers {
            chain: &chain,
            own: own.public(),
            revocations: &Revocations::load("absent".as_ref(), chain),
            validators: &[validator.public()],
        };
        let role = |key: &KeyFile, file| {
            let token = SignedToken::sign(
                &chain,
                key.public(),
                "shop",
                TokenRole::Operator,
                &key.signer(),
            );
            issuers.role_of(&token, file)
        };

        assert_eq!(role(&own, ""), Some(TokenRole::Operator));
        assert_eq!(role(&validator, ""), None);
        assert_eq!(
            role(&validator, " accept  signed\r\n"),
            Some(TokenRole::Auditor)
        );
        assert_eq!(role(&stranger, "accept signed"), None);
        assert_eq!(role(&validator, "accept signed\nrevoked shop"), None);
        assert_eq!(role(&own, "revoked shop"), None);
    }
}
