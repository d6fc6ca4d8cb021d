//! Serves the phone wallet, the till screen and the owner's pages under `/app/`. Their source
//! is in `client/web/app`.
//!
//! The apps keep their keys and verify proofs on the device. This server signs nothing: it relays
//! the apps' calls to the validators, and their encrypted messages and delivery addresses to the
//! store.

mod files;
mod owner;
mod relay;

use std::sync::OnceLock;

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use wmall_chain_api::Hex;
use wmall_chain_runtime::mall::{Query, WholeOrder};
use wmall_client::AddressFile;
use wmall_ledger::AccountId;
use wmall_mail::{MailService, challenge, check_response};
use wmall_runtime::clock::now_ms;

use self::relay::Relay;
use crate::error::{PageError, Result, denied, invalid_input, not_found, unavailable};
use crate::http::Request;
use crate::pages::mall::storefront;
use crate::pages::path::parse_path_segment;
use crate::sign_in::{CookieSigner, random_token};
use crate::site::Site;

const CHALLENGE_LIFETIME_MS: u64 = 60_000;
/// Compressing a smaller response saves nothing, and a larger one would delay other requests.
const COMPRESSED_RESPONSE_BYTES: std::ops::Range<usize> = 512..64 << 10;
/// The lifetime of a session, which limits how long a replaced key keeps read access. The app signs
/// in again automatically.
const SESSION_LIFETIME_MS: u64 = 5 * 60_000;
const MAX_BODY_BYTES: usize = 128 << 10;

pub(crate) struct App {
    /// The explorer's URLs. A sign-in challenge includes the URL that the client used, and is
    /// accepted for any of these.
    origins: Vec<String>,
    seal: CookieSigner,
    relay: Relay,
    pub(crate) mail: OnceLock<MailService>,
    pub(crate) shop_bucket: OnceLock<wmall_proto::BucketName>,
}

impl App {
    pub(crate) fn new(site: &Site, url: &str) -> Self {
        // Build the origins as a browser reports them, without a default port. For a loopback
        // address, also accept `localhost`, because passkeys do not work with an IP address.
        let url = url
            .strip_suffix(if url.starts_with("https") {
                ":443"
            } else {
                ":80"
            })
            .unwrap_or(url);
        let local = url.split_once("://").and_then(|(scheme, host)| {
            let address = host
                .parse::<std::net::SocketAddr>()
                .ok()
                .filter(|address| address.ip().is_loopback())?;
            Some(format!("{scheme}://localhost:{}", address.port()))
        });

        Self {
            origins: [url.into()].into_iter().chain(local).collect(),
            seal: CookieSigner::new(),
            relay: Relay::new(&site.chain),
            mail: OnceLock::new(),
            shop_bucket: OnceLock::new(),
        }
    }

    /// Returns the account of the request's session token, or `None` if there is no token.
    fn session_account(&self, request: &Request) -> Result<Option<AccountId>> {
        let Some(token) = request
            .header(header::AUTHORIZATION)
            .strip_prefix("Bearer ")
        else {
            return Ok(None);
        };

        let expired = || PageError {
            status: StatusCode::UNAUTHORIZED,
            ..denied("the session has ended", "Sign in again.")
        };
        self.seal
            .verify("session", token, now_ms())
            .and_then(|account| account.parse().ok())
            .map(Some)
            .ok_or_else(expired)
    }

    async fn sign_in(&self, site: &Site, request: &Request) -> Result<Value> {
        let form = request.read_form().await?;
        let nonce = self
            .seal
            .verify("challenge", form.text("ticket"), now_ms())
            .ok_or_else(|| invalid_input("the challenge has expired"))?;

        let signer = self
            .origins
            .iter()
            .find_map(|origin| check_response(&challenge(origin, nonce), form.text("response")));
        let (account, key) = signer.ok_or_else(|| PageError {
            code: "bad_config",
            ..invalid_input(format!(
                "this is not a response to a challenge of {}",
                self.origins[0]
            ))
            .with_hint("Open that URL, or correct the explorer's --url.")
        })?;

        if !site.chain.signs_for(&key, &account).await? {
            return Err(PageError {
                code: "wrong_key",
                ..denied(
                    "this key may not sign for the account",
                    "Use its current key.",
                )
            });
        }

        Ok(
            json!({ "token": self.seal.sign("session", &account.to_string(), now_ms() + SESSION_LIFETIME_MS) }),
        )
    }

    /// Stores an order's encrypted delivery address, or deletes it if the body is empty. Only the
    /// ciphertext that the order cites is accepted, so that callers cannot store arbitrary data.
    async fn put_or_delete_address(
        &self,
        site: &Site,
        request: &Request,
        id: u64,
    ) -> Result<Value> {
        let buyer = self.signed_in_account(request)?;
        let bytes = request.read_body(MAX_BODY_BYTES).await?;

        let found: Option<WholeOrder> = site
            .chain
            .mall(Query::Order {
                id,
                party: Some(buyer),
            })
            .await?;
        let order = found
            .map(|found| found.order)
            .filter(|order| order.buyer == buyer)
            .ok_or_else(|| not_found("there is no such order"))?;
        let delivery = order
            .delivery
            .as_ref()
            .ok_or_else(|| invalid_input("this order has no address"))?;

        match (bytes.is_empty(), order.awaits_shipping()) {
            (true, true) => {
                return Err(invalid_input(
                    "the order is not shipped, so the shop still needs its address",
                ));
            }
            (true, false) => drop(
                site.required_store()?
                    .delete_address(&buyer, delivery)
                    .await?,
            ),
            (false, true) => {
                site.required_store()?
                    .put_address(&AddressFile::cited(buyer, delivery, bytes.into())?)
                    .await?
            }
            // A late retry must not bring back an address that the shop has deleted.
            (false, false) => {}
        }

        Ok(Value::Null)
    }

    fn signed_in_account(&self, request: &Request) -> Result<AccountId> {
        self.session_account(request)?
            .ok_or_else(|| denied("this page is not public", "Sign in again."))
    }

    pub(crate) fn required_mail(&self) -> Result<&MailService> {
        self.mail.get().ok_or_else(|| {
            unavailable("no_mailbox", "this explorer runs no mailbox service")
                .with_hint("Its operator adds --mailbox-bucket.")
        })
    }

    /// Serves a call of the owner's pages, for a manager of `merchant`.
    async fn serve_owner(
        &self,
        site: &Site,
        request: &Request,
        merchant: AccountId,
        call: &str,
    ) -> Result<Value> {
        if !site
            .chain
            .is_manager_of(self.signed_in_account(request)?, merchant)
            .await?
        {
            return Err(denied(
                "this page is not public",
                "Use the key of one of the shop's managers.",
            ));
        }

        match call {
            "sales" => owner::read_sales_file(request, merchant).await,
            "entries" => owner::plan_sales(site, request, merchant).await,
            "files" => {
                let bucket = self.shop_bucket.get().ok_or_else(|| {
                    unavailable("no_shop_bucket", "this explorer stores no photos")
                        .with_hint("Its operator adds --shop-bucket.")
                })?;

                self.required_mail()?.count_upload(merchant).await?;
                owner::store_product_file(site, request, bucket).await
            }
            _ => Err(not_found("there is no such page")),
        }
    }

    async fn serve_mail(&self, request: &Request) -> Result<(StatusCode, Value)> {
        let service = self.required_mail()?;

        let result = if request.is_post {
            let caller = self.signed_in_account(request)?;
            let call = serde_json::from_slice(&request.read_body(MAX_BODY_BYTES).await?)
                .map_err(invalid_input)?;
            service.serve(caller, call).await
        } else {
            service.check().await.map(|()| Value::Null)
        };

        Ok(match result {
            Ok(body) => (StatusCode::OK, body),
            Err(error) if error.is_temporary() => {
                (StatusCode::SERVICE_UNAVAILABLE, json!({ "error": error }))
            }
            Err(error) => (StatusCode::BAD_REQUEST, json!({ "error": error })),
        })
    }

    async fn serve_api(&self, site: &Site, request: &Request, path: &[&str]) -> Result<Value> {
        match (request.is_post, path) {
            (false, ["config"]) => {
                let nonce = format!("{:.32}", random_token());
                Ok(json!({
                    "chain": Hex::from(site.chain.genesis().id().0),
                    "validators": site.chain.addresses().len(),
                    "has_store": site.store.is_some(),
                    "has_mail": self.mail.get().is_some(),
                    "shop_bucket": self.shop_bucket.get(),
                    "time_ms": now_ms(),
                    "ticket": self.seal.sign("challenge", &nonce, now_ms() + CHALLENGE_LIFETIME_MS),
                    "nonce": nonce,
                }))
            }
            (false, ["descriptions", id]) => {
                let visit = site.start_visit(None, false).await?;
                let file = storefront::fetch_offer(&visit, parse_path_segment(id)?)
                    .await?
                    .product
                    .details
                    .description;
                Ok(json!(
                    storefront::description_text(
                        &visit,
                        file.ok_or_else(|| not_found("there is no such page"))?
                    )
                    .await
                ))
            }
            (false, ["together", id]) => {
                let offer = storefront::fetch_offer(
                    &site.start_visit(None, false).await?,
                    parse_path_segment(id)?,
                )
                .await?;
                Ok(json!(site.bought_together(&offer.product).await))
            }
            (true, ["applications"]) => {
                let account = self.signed_in_account(request)?;
                let form = request.read_form().await?;

                self.required_mail()?
                    .apply(account, form.text("name"), form.text("contact"))
                    .await?;
                Ok(Value::Null)
            }
            (true, ["shops", merchant, call]) => {
                Box::pin(self.serve_owner(
                    site,
                    request,
                    merchant.parse().map_err(invalid_input)?,
                    call,
                ))
                .await
            }
            (true, ["session"]) => self.sign_in(site, request).await,
            (true, ["addresses", order]) => {
                self.put_or_delete_address(site, request, parse_path_segment(order)?)
                    .await
            }
            (true, ["rpc", index]) => {
                let call = request.read_body(MAX_BODY_BYTES).await?;
                self.relay
                    .call(
                        &site.chain,
                        parse_path_segment(index)?,
                        self.session_account(request)?,
                        &call,
                    )
                    .await
            }
            _ => Err(not_found("there is no such page")),
        }
    }

    /// Serves the path that follows `/app`.
    pub(crate) async fn respond(&self, site: &Site, request: &Request, path: &[&str]) -> Response {
        if let Some(file) = files::serve_static_file(request, &path.join("/")) {
            return file;
        }

        let result = match path {
            ["mail"] => Box::pin(self.serve_mail(request)).await,
            _ => Box::pin(self.serve_api(site, request, path))
                .await
                .map(|body| (StatusCode::OK, body)),
        };

        let (status, body) = result.unwrap_or_else(|error| (error.status, error.to_json()));
        let body = body.to_string();
        let headers = [(header::CONTENT_TYPE, "application/json")];

        // Only the ledger's responses are compressed, because they hold no token.
        if let ["rpc", _] = path
            && COMPRESSED_RESPONSE_BYTES.contains(&body.len())
            && files::accepts_gzip(request)
            && let Some(gzip) = files::compress(body.as_bytes())
        {
            return (status, headers, [(header::CONTENT_ENCODING, "gzip")], gzip).into_response();
        }
        (status, headers, body).into_response()
    }
}
