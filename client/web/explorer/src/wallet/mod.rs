//! The wallet's server: the explorer's pages on loopback, with forms whose actions a local key signs.
//!
//! Other web pages and other users of the machine can reach its port, so three checks guard every request:
//!
//! - The host name is random, under `.localhost`. This defeats DNS rebinding, and keeps the cookie from servers on
//!   other loopback ports, with which browsers would otherwise share it.
//! - The session cookie comes only from a link that works once.
//! - A form must come from the wallet's own origin.

mod actions;
mod dialog;
mod forms;
mod home;
mod keystore;
mod mall;
mod request;
mod review;

use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Bytes;
use axum::http::header;
use axum::response::Response;
use axum::serve::Listener;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use wmall_chain_api::{AddressSecret, KeyFile, MemberSecret};
use wmall_client::{ChainClient, Client};
use wmall_pages::{Form, Frame};
use wmall_runtime::Bounded;

use self::actions::RecentActions;
use self::dialog::Dialog;
pub use self::keystore::KeySource;
use self::keystore::Keystore;
use self::mall::cart::CartFiles;
use crate::error::{Result, denied};
use crate::http::{self, CONNECTION_LIMITS, Handler, Params, Reply, Request};
use crate::pages;
use crate::pages::path::parse_path_segment;
use crate::sign_in::{random_token, secrets_match};
use crate::site::{Site, Visit};

const SESSION_COOKIE_NAME: &str = "wmall-wallet";
const REOPEN_HINT: &str = "Run wmall wallet open again, and follow the link that it prints.";

/// The settings of a [`Wallet`].
pub struct WalletOptions {
    /// The loopback port to listen on, or 0 for any.
    pub port: u16,
    /// Where the key is.
    pub key: KeySource,
    /// The secret that hashes a merchant's member numbers, if the key is not that merchant's own.
    pub member_secret: Option<MemberSecret>,
    /// The secret that decrypts a shop's delivery addresses. It is needed if the wallet's key is
    /// not the merchant's own.
    pub address_secret: Option<AddressSecret>,
    /// The directory for the file with the cart and the wish list.
    pub cart_directory: PathBuf,
}

/// A wallet that is bound to its port and ready to run.
pub struct Wallet {
    server: Arc<Server>,
    listener: Bounded,
}

struct Server {
    site: Arc<Site>,
    /// The host name with the port.
    host: String,
    /// The secret in the one-time link.
    link_key: String,
    is_link_used: AtomicBool,
    session: String,
    keystore: Keystore,
    member_secret: Option<MemberSecret>,
    address_secret: Option<AddressSecret>,
    carts: Arc<CartFiles>,
    actions: RecentActions,
}

impl Wallet {
    /// Binds a loopback port. With `store`, a block's page shows its place in the archive.
    ///
    /// # Errors
    ///
    /// Fails if the port is in use.
    pub async fn bind(
        chain: ChainClient,
        store: Option<Client>,
        options: WalletOptions,
    ) -> io::Result<Self> {
        let listener = Bounded::bind(
            (Ipv4Addr::LOCALHOST, options.port).into(),
            None,
            CONNECTION_LIMITS,
        )
        .await?;

        let server = Server {
            carts: Arc::new(CartFiles::new(
                options.cart_directory,
                chain.genesis().id().0.into(),
            )),
            address_secret: options.address_secret,
            site: Arc::new(Site::new(chain, store)),
            host: format!(
                "wallet-{:.20}.localhost:{}",
                random_token(),
                listener.local_addr()?.address.port()
            ),
            link_key: random_token(),
            is_link_used: AtomicBool::new(false),
            session: random_token(),
            keystore: Keystore::new(options.key),
            member_secret: options.member_secret,
            actions: RecentActions::default(),
        };
        Ok(Self {
            server: Arc::new(server),
            listener,
        })
    }

    /// Sets the explorer whose mailbox service carries the wallet's messages and delivery
    /// addresses. Only the first call has an effect.
    pub fn use_mailbox(&self, service: wmall_mail::ServiceUrl) {
        self.server.site.service.get_or_init(|| service);
    }

    /// Returns the single-use URL that starts the wallet's session in a browser.
    pub fn link(&self) -> String {
        format!(
            "http://{}/open?key={}",
            self.server.host, self.server.link_key
        )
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
    /// Checks a request's host, session and origin. Returns a reply if the request is for the
    /// one-time link, `/open`.
    fn authorise_request(&self, request: &Request) -> Result<Option<Reply>> {
        if !secrets_match(request.header(header::HOST), &self.host) {
            return Err(denied("this is not the wallet's address", REOPEN_HINT));
        }

        let has_session = secrets_match(request.cookie(SESSION_COOKIE_NAME), &self.session);
        let home = Reply::Redirect("/".into());
        if request.path == "/open" && !has_session {
            if !secrets_match(request.query.text("key"), &self.link_key)
                || self.is_link_used.swap(true, Ordering::Relaxed)
            {
                return Err(denied(
                    "this link is invalid, or has been used",
                    REOPEN_HINT,
                ));
            }
            return Ok(Some(Reply::WithCookie(
                format!(
                    "{SESSION_COOKIE_NAME}={}; Path=/; HttpOnly; SameSite=Lax",
                    self.session
                ),
                home.into(),
            )));
        }

        if !has_session {
            return Err(denied(
                "this browser has not opened the wallet",
                REOPEN_HINT,
            ));
        }
        if request.is_post
            && request.header(header::ORIGIN).strip_prefix("http://") != Some(&self.host)
        {
            return Err(denied(
                "the form was sent from another site",
                "Nothing was signed.",
            ));
        }

        Ok((request.path == "/open").then_some(home))
    }

    async fn serve_form(
        &self,
        visit: &Visit<'_>,
        key: &KeyFile,
        name: &str,
        values: &Params,
        file: Option<&Bytes>,
    ) -> Result<Reply> {
        let mut dialog = Dialog {
            visit,
            chain: &self.site.chain,
            key,
            member_secret: self.member_secret.as_ref(),
            carts: &self.carts,
            values,
            file,
            form: Form::post(format!("/do/{name}"), [], "Review"),
            heading: None,
            facts: Vec::new(),
        };

        let reply = async {
            let intent = forms::run(name, &mut dialog).await?;
            Ok(dialog.reply_to_intent(intent, &self.actions).await?)
        };
        reply.await.or_else(|stop| dialog.render_form_page(stop))
    }

    async fn route(&self, request: &Request, visit: &Visit<'_>, key: &KeyFile) -> Result<Reply> {
        let query = &request.query;
        match (request.is_post, &request.path_segments()[..]) {
            (false, []) => home::home_page(
                visit,
                key,
                self.keystore.is_encrypted(),
                self.actions.pending_table(),
            )
            .boxed()
            .await
            .map(Reply::Page),
            (false, ["do", name]) => self.serve_form(visit, key, name, query, None).boxed().await,
            (true, ["do", name]) => {
                let (values, file) = request.read_form_with_file().await?;
                self.serve_form(visit, key, name, &values, Some(&file))
                    .boxed()
                    .await
            }
            (false, ["cart"]) => mall::cart_page::cart_page(visit, &self.carts, &key.account())
                .boxed()
                .await
                .map(Reply::Page),
            (true, ["cart", action]) => {
                mall::cart_page::apply_cart_action(
                    visit,
                    &self.carts,
                    &key.account(),
                    action,
                    &request.read_form().await?,
                )
                .boxed()
                .await
            }
            (is_post, ["orders", id, "address"]) => {
                let secrets = Vec::from_iter(
                    self.address_secret
                        .iter()
                        .cloned()
                        .chain(AddressSecret::all_of(key)),
                );
                mall::address::delivery_address_page(
                    visit,
                    key,
                    parse_path_segment(id)?,
                    &secrets,
                    is_post,
                )
                .boxed()
                .await
                .map(Reply::Page)
            }
            (_, ["messages"]) => {
                mall::messages::serve_messages(visit, key, self.address_secret.as_ref(), request)
                    .boxed()
                    .await
            }
            (false, ["request"]) => request::payment_request_page(visit, query)
                .boxed()
                .await
                .map(Reply::Page),
            (false, ["actions", id]) => self.actions.action_page(id).map(Reply::Page),
            (false, ["actions", id, "decision"]) => self.actions.decision_file(id),
            (true, ["actions", id]) => self.actions.confirm(id, &self.site, key).boxed().await,
            (_, path) => pages::route(visit, path, query).boxed().await,
        }
    }

    async fn respond(&self, request: &Request) -> Response {
        let brand = "Wmall Wallet";
        let bare = Frame {
            brand,
            footer: "Your key stays on this machine.".into(),
            ..Frame::default()
        };
        if let Some(reply) = self.authorise_request(request).transpose() {
            return request.respond(reply, bare);
        }

        let key = match self.keystore.unlocked_key() {
            Some(key) if request.path_segments().first() != Some(&"keystore") => key,
            _ => return request.respond(self.keystore.respond(request).boxed().await, bare),
        };

        match self
            .site
            .start_visit(Some(key.account()), false)
            .boxed()
            .await
        {
            Ok(visit) => {
                let visit = Visit {
                    can_sign: true,
                    ..visit
                };
                let leave = self
                    .keystore
                    .is_encrypted()
                    .then_some(("Lock", "/keystore/lock"));
                request.respond(
                    self.route(request, &visit, &key).boxed().await,
                    Frame {
                        brand,
                        leave,
                        ..visit.page_frame()
                    },
                )
            }
            // Keep showing actions while no validator responds, which is when their status matters
            // most.
            Err(error) => match request.path_segments()[..] {
                ["actions", id] if !request.is_post => {
                    request.respond(self.actions.action_page(id).map(Reply::Page), bare)
                }
                [] if let Some(pending) = self.actions.pending_table() => {
                    request.respond(Ok(error.to_document().section("", [pending]).into()), bare)
                }
                _ => request.respond(Err(error), bare),
            },
        }
    }
}

impl Handler for Server {
    fn handle<'a>(self: &'a Arc<Self>, request: &'a Request) -> BoxFuture<'a, Response> {
        self.respond(request).boxed()
    }
}
