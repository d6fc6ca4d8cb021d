//! The explorer's server: authenticates the caller, and serves the pages that the caller may see.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::serve::Listener;
use futures_util::future::BoxFuture;
use wmall_chain_api::Hex;
use wmall_client::{ChainClient, Client};
use wmall_ledger::AccountId;
use wmall_mail::{MailService, check_response};
use wmall_pages::{Block, Document, Field, Form, Frame};
use wmall_rbft::PublicKey;
use wmall_runtime::Bounded;
use wmall_runtime::clock::now_ms;
use wmall_runtime::tls::TlsFiles;

use crate::app::App;
use crate::cells::account_path;
use crate::error::{Result, denied, not_found};
use crate::http::{self, CONNECTION_LIMITS, Handler, Reply, Request};
use crate::pages;
use crate::sign_in::{CookieSigner, new_challenge};
use crate::site::{Site, Visit};

/// The name of the sign-in challenge's cookie, and its lifetime in seconds.
const CHALLENGE_COOKIE: (&str, u64) = ("challenge", 600);
/// The name of the session cookie, and its lifetime in seconds.
const SESSION_COOKIE: (&str, u64) = ("session", 12 * 3600);

/// The settings of an [`Explorer`].
pub struct ExplorerOptions {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The certificate for HTTPS, if any.
    pub tls: Option<TlsFiles>,
    /// The URL at which browsers reach the explorer. By default it follows from `listen`.
    pub url: Option<String>,
    /// The accounts that see everything.
    pub auditors: Vec<AccountId>,
}

/// An explorer that is bound to its address and ready to run.
pub struct Explorer {
    server: Arc<Server>,
    listener: Bounded,
}

struct Server {
    site: Site,
    url: String,
    port: u16,
    auditors: Vec<AccountId>,
    seal: CookieSigner,
    app: App,
}

impl Explorer {
    /// Binds the address. With `store`, a block's page shows its place in the archive.
    ///
    /// # Errors
    ///
    /// Fails if the address is in use, or the certificate cannot be loaded.
    pub async fn bind(
        chain: ChainClient,
        store: Option<Client>,
        options: ExplorerOptions,
    ) -> io::Result<Self> {
        let ExplorerOptions {
            listen,
            tls,
            url,
            auditors,
        } = options;
        wmall_runtime::files::raise_limit();
        let listener = Bounded::bind(listen, tls.as_ref(), CONNECTION_LIMITS).await?;
        let address = listener.local_addr()?.address;

        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = url.map_or_else(
            || format!("{scheme}://{address}"),
            |url| url.trim_end_matches('/').into(),
        );

        let site = Site::new(chain, store);
        let server = Server {
            app: App::new(&site, &url),
            site,
            url,
            port: address.port(),
            auditors,
            seal: CookieSigner::new(),
        };
        Ok(Self {
            server: Arc::new(server),
            listener,
        })
    }

    /// Runs the mailbox service, which keeps its objects in `bucket`. Only the first call has an effect.
    pub fn serve_mail(&self, store: Client, bucket: wmall_proto::BucketName) {
        self.server
            .app
            .mail
            .get_or_init(|| MailService::new(self.server.site.chain.clone(), store, bucket));
    }

    /// Lets shop owners store photos and descriptions in `bucket`, and offers it to new shops for
    /// delivery addresses. Needs [`Self::serve_mail`]. Only the first call has an effect.
    pub fn serve_shops(&self, bucket: wmall_proto::BucketName) {
        self.server.app.shop_bucket.get_or_init(|| bucket);
    }

    /// Returns the explorer's URL.
    pub fn url(&self) -> &str {
        &self.server.url
    }

    /// Serves until the future is dropped.
    ///
    /// # Errors
    ///
    /// Fails if the server stops.
    pub async fn run(self) -> io::Result<()> {
        tokio::select! {
            served = http::serve(self.listener, self.server.clone()) => served,
            never = self.server.site.poll_validators() => match never {},
        }
    }
}

impl Server {
    /// Returns a cookie's name. It includes the port, because browsers share cookies among the
    /// ports of a host.
    fn cookie_name(&self, purpose: &str) -> String {
        format!("wmall-{purpose}-{}", self.port)
    }

    /// Adds a signed cookie to a reply. A lifetime of zero deletes the cookie.
    fn with_cookie(&self, (purpose, seconds): (&str, u64), text: &str, reply: Reply) -> Reply {
        let value = self.seal.sign(purpose, text, now_ms() + seconds * 1000);
        let name = self.cookie_name(purpose);
        let secure = if self.url.starts_with("https:") {
            "; Secure"
        } else {
            ""
        };
        Reply::WithCookie(
            format!("{name}={value}; Path=/; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}"),
            reply.into(),
        )
    }

    /// Returns a cookie's text if the cookie is authentic and has not expired.
    fn verified_cookie<'a>(
        &self,
        request: &'a Request,
        (purpose, _): (&str, u64),
    ) -> Option<&'a str> {
        self.seal.verify(
            purpose,
            request.cookie(&self.cookie_name(purpose)),
            now_ms(),
        )
    }

    /// Whether the key may sign for the account now.
    async fn key_signs_for_account(&self, account: &AccountId, key: &PublicKey) -> Result<bool> {
        Ok(self.site.chain.signs_for(key, account).await?)
    }

    /// Starts a visit as the session's account, or anonymously if there is no valid session. A
    /// session ends when its key is removed from the account.
    async fn start_visit_from_session(&self, request: &Request) -> Result<Visit<'_>> {
        let session = self
            .verified_cookie(request, SESSION_COOKIE)
            .and_then(|session| session.split_once('.'));
        match session.and_then(|(account, key)| account.parse().ok().zip(key.parse().ok())) {
            Some((account, Hex(key))) if self.key_signs_for_account(&account, &key).await? => {
                self.site
                    .start_visit(Some(account), self.auditors.contains(&account))
                    .await
            }
            _ => self.site.start_visit(None, false).await,
        }
    }

    fn sign_in_page(&self, request: &Request) -> Reply {
        let existing = self.verified_cookie(request, CHALLENGE_COOKIE);
        let challenge = existing.map_or_else(|| new_challenge(&self.url), Into::into);
        let steps = "Sign this challenge with your key: choose \"Sign in to explorer\" in your wallet, or run \
                     wmall explorer sign --key FILE CHALLENGE. Your key stays on your machine.";
        let form = Form::post(
            "/login",
            [Field::new("textarea", "response", "Response")],
            "Sign in",
        );

        let page = Document::new("Sign in")
            .section(
                "1. Copy the challenge",
                [
                    Block::text(steps),
                    Block::Code("challenge", challenge.clone()),
                ],
            )
            .section("2. Paste the response", [Block::Form(form)]);

        // If the browser already has a challenge, do not set the cookie again. That would postpone
        // the challenge's expiry.
        if existing.is_some() {
            page.into()
        } else {
            self.with_cookie(CHALLENGE_COOKIE, &challenge, page.into())
        }
    }

    async fn sign_in(&self, request: &Request) -> Result<Reply> {
        let failed = |why| {
            denied(
                why,
                "Open the sign-in page again, and sign the challenge that it shows.",
            )
        };
        let challenge = self
            .verified_cookie(request, CHALLENGE_COOKIE)
            .ok_or_else(|| failed("this browser has no challenge, or it has expired"))?;

        let signer = check_response(challenge, request.read_form().await?.text("response"));
        let (account, key) =
            signer.ok_or_else(|| failed("this is not a response to this browser's challenge"))?;
        if !self.key_signs_for_account(&account, &key).await? {
            return Err(failed("this key may not sign for the account"));
        }

        let reply = self.with_cookie(
            (CHALLENGE_COOKIE.0, 0),
            "",
            Reply::Redirect(account_path(&account)),
        );
        Ok(self.with_cookie(SESSION_COOKIE, &format!("{account}.{}", Hex(key)), reply))
    }

    async fn route(&self, request: &Request, visit: &Visit<'_>) -> Result<Reply> {
        let origin = request.header(header::ORIGIN);
        let is_same_origin = origin.is_empty()
            || origin == self.url
            || origin.split("://").nth(1) == Some(request.header(header::HOST));

        match (request.is_post, &request.path_segments()[..]) {
            (true, _) if !is_same_origin => Err(denied(
                "the form was sent from another site",
                "Open the explorer itself.",
            )),
            (true, ["login"]) => self.sign_in(request).await,
            (true, ["logout"]) => {
                Ok(self.with_cookie((SESSION_COOKIE.0, 0), "", Reply::Redirect("/".into())))
            }
            (true, _) => Err(not_found("the explorer changes nothing")
                .with_hint("Use a wallet: wmall wallet open.")),
            (false, ["login"]) => Ok(self.sign_in_page(request)),
            (false, ["applications"]) => Ok(crate::applications::applications_page(
                visit,
                self.app.required_mail()?,
            )
            .await?
            .into()),
            (false, path) => pages::route(visit, path, &request.query).await,
        }
    }

    async fn respond(&self, request: &Request) -> Response {
        if let ["app", path @ ..] = &request.path_segments()[..] {
            return self.app.respond(&self.site, request, path).await;
        }

        // The mailbox has its own health endpoint. It needs the store, but payments do not, so a
        // store outage must not fail `/healthz`.
        if let Some(mail) = self
            .app
            .mail
            .get()
            .filter(|_| request.path == "/healthz/mail")
        {
            let status = axum::http::StatusCode::SERVICE_UNAVAILABLE;
            return mail
                .check()
                .await
                .map(|()| "ok\n")
                .map_err(|why| (status, format!("{why}; {}\n", why.hint)))
                .into_response();
        }

        let brand = "Wmall Explorer";
        let visit = match self.start_visit_from_session(request).await {
            Ok(visit) => visit,
            Err(error) => {
                return request.respond(
                    Err(error),
                    Frame {
                        brand,
                        ..Frame::default()
                    },
                );
            }
        };
        let mut frame = Frame {
            brand,
            ..visit.page_frame()
        };

        if request.path == "/healthz" {
            let status = axum::http::StatusCode::SERVICE_UNAVAILABLE;
            return frame.banner.map_or_else(
                || "ok\n".into_response(),
                |why| (status, why).into_response(),
            );
        }

        frame.pages.extend(
            visit
                .supports_phone_wallet()
                .then(|| ("Wallet", "/app/".into())),
        );
        if self.app.mail.get().is_some()
            && visit
                .viewer
                .may_see(wmall_chain_runtime::Audience::Governance)
        {
            frame.pages.push(("Applications", "/applications".into()));
        }
        frame.leave = frame.user.is_some().then_some(("Sign out", "/logout"));
        frame
            .user
            .get_or_insert(("Sign in".into(), "/login".into()));

        request.respond(Box::pin(self.route(request, &visit)).await, frame)
    }
}

impl Handler for Server {
    fn handle<'a>(self: &'a Arc<Self>, request: &'a Request) -> BoxFuture<'a, Response> {
        Box::pin(self.respond(request))
    }
}
