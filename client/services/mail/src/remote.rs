//! Reaches an explorer over HTTP, and signs in to it.

use std::str::FromStr;
use std::time::Duration;

use reqwest::{RequestBuilder, Url};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wmall_chain_api::{Hex, KeyFile};
use wmall_ledger::AccountId;

use crate::error::{MailCode, MailError, Result, mail_error};
use crate::protocol::Call;
use crate::sign_in::{challenge, sign_challenge};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The URL of an explorer that runs the mailbox service. It needs `https`, except on loopback.
#[derive(Debug, Clone)]
pub struct ServiceUrl {
    origin: String,
    http: reqwest::Client,
}

/// The response of `/app/config`: the service's chain and clock, and the values needed to sign in.
#[derive(Deserialize)]
pub(crate) struct ServiceConfig {
    pub(crate) chain: Hex,
    pub(crate) time_ms: u64,
    nonce: String,
    ticket: String,
}

impl FromStr for ServiceUrl {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let rule = "write the explorer's URL, with https://, or with http:// on loopback";
        let url = Url::parse(text.trim()).map_err(|_| rule)?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let is_local = host == "localhost"
            || host
                .parse::<std::net::IpAddr>()
                .is_ok_and(|ip| ip.is_loopback());

        let http = reqwest::Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        let http = match url.scheme() {
            "http" if is_local => http.no_proxy().tls_certs_only([]),
            "https" => http,
            _ => return Err(rule.into()),
        };

        Ok(Self {
            origin: url.origin().ascii_serialization(),
            http: http.build().map_err(|why| why.to_string())?,
        })
    }
}

impl ServiceUrl {
    fn unreachable_error(&self, why: &dyn std::error::Error) -> MailError {
        let cause = std::iter::successors(Some(why), |why| why.source())
            .last()
            .unwrap_or(why);
        let hint = "check the URL, and that the explorer runs; for a private certificate authority, set SSL_CERT_FILE";
        mail_error(
            MailCode::Unreachable,
            format!("no valid response from {}: {cause}", self.origin),
            hint,
        )
    }

    async fn fetch_json<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T> {
        let mut response = request
            .send()
            .await
            .map_err(|why| self.unreachable_error(&why))?;
        let mut body = Vec::new();
        while body.len() <= MAX_RESPONSE_BYTES
            && let Some(part) = response
                .chunk()
                .await
                .map_err(|why| self.unreachable_error(&why))?
        {
            body.extend(part);
        }

        let value: Value =
            serde_json::from_slice(&body).map_err(|why| self.unreachable_error(&why))?;
        match MailError::deserialize(&value["error"]) {
            Ok(failed) => Err(failed),
            Err(_) => T::deserialize(value).map_err(|why| self.unreachable_error(&why)),
        }
    }

    /// Returns the link with which a phone accepts an account's invitation.
    pub fn invitation(&self, referrer: &AccountId) -> String {
        format!("{}/app/#invite?by={}", self.origin, referrer.address())
    }

    /// Returns the ids of the products that are often bought with a product.
    ///
    /// # Errors
    ///
    /// `unreachable`, or `not_found` if there is no such product.
    pub async fn bought_together(&self, product: u32) -> Result<Vec<u32>> {
        self.fetch_json(
            self.http
                .get(format!("{}/app/together/{product}", self.origin)),
        )
        .await
    }

    /// Asks the service whether it can store messages.
    ///
    /// # Errors
    ///
    /// `unreachable`, `no_mailbox`, or as [`MailService::check`](crate::MailService::check).
    pub async fn check(&self) -> Result<()> {
        self.fetch_json(self.http.get(format!("{}/app/mail", self.origin)))
            .await
    }

    pub(crate) async fn config(&self) -> Result<ServiceConfig> {
        self.fetch_json(self.http.get(format!("{}/app/config", self.origin)))
            .await
    }

    /// Signs in, and returns the session's token.
    pub(crate) async fn sign_in(&self, config: &ServiceConfig, key: &KeyFile) -> Result<String> {
        let challenge = challenge(&self.origin, &config.nonce);
        let (_, response) = sign_challenge(&challenge, key, &key.account()).unwrap_or_default();
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("ticket", &config.ticket), ("response", &response)])
            .finish();

        let session: Value = self
            .fetch_json(
                self.http
                    .post(format!("{}/app/session", self.origin))
                    .body(form),
            )
            .await?;
        Ok(session["token"].as_str().unwrap_or_default().into())
    }

    pub(crate) async fn call<T: DeserializeOwned>(&self, token: &str, call: &Call) -> Result<T> {
        self.fetch_json(
            self.http
                .post(format!("{}/app/mail", self.origin))
                .bearer_auth(token)
                .body(json!(call).to_string()),
        )
        .await
    }
}

/// Returns the account that issued an invitation link. Also accepts that account's address without
/// the rest of the link.
///
/// # Errors
///
/// Returns a message that describes the expected input.
pub fn parse_invitation(text: &str) -> std::result::Result<AccountId, &'static str> {
    let address = text
        .split_once("by=")
        .map_or(text, |(_, rest)| rest)
        .split('&')
        .next()
        .unwrap_or_default();
    address
        .trim()
        .parse()
        .map_err(|_| "write the whole invitation link, or its sender's address")
}
