//! The HTTP server that the explorer and the wallet share: reads a bounded request, and renders a reply.

use std::collections::BTreeMap;
use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;
use wmall_pages::{Block, Document, Field, Form, Frame, SCRIPT, SCRIPT_PATH, STYLE, STYLE_PATH};
use wmall_runtime::Bounded;

use crate::error::{PageError, Result, invalid_input, unavailable};
use crate::language::{self, tr};

/// The maximum number of connections, and the lifetime of each.
pub(crate) const CONNECTION_LIMITS: (usize, Duration) = (2048, Duration::from_secs(600));
/// Number of requests that are served concurrently. Others wait, within [`REQUEST_TIMEOUT`].
const MAX_CONCURRENT_REQUESTS: usize = 16;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);
const MAX_FORM_BYTES: usize = 256 << 10;
const MAX_UPLOAD_BYTES: usize = 64 << 20;
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      manifest-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'self'";

/// The parameters of a query string or of a form.
#[derive(Debug, Clone, Default)]
pub(crate) struct Params(pub(crate) BTreeMap<String, String>);

impl Params {
    pub(crate) fn parse(text: &[u8]) -> Self {
        Self(form_urlencoded::parse(text).into_owned().collect())
    }

    /// Returns a parameter's trimmed value, or an empty string if the parameter is absent.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", |value| value.trim())
    }

    pub(crate) fn parse_optional<T: FromStr<Err: ToString>>(
        &self,
        name: &str,
    ) -> Result<Option<T>> {
        let text = Some(self.text(name)).filter(|text| !text.is_empty());
        text.map(T::from_str)
            .transpose()
            .map_err(|why| invalid_input(tr!("the field \"{}\" is invalid: {}", name, why)))
    }

    pub(crate) fn parse_required<T: FromStr<Err: ToString>>(&self, name: &str) -> Result<T> {
        self.parse_optional(name)?
            .ok_or_else(|| invalid_input(tr!("the field \"{}\" is empty", name)))
    }

    /// Returns a form that filters a page, with these values in its fields.
    pub(crate) fn filter_form(
        &self,
        path: impl Into<String>,
        fields: impl IntoIterator<Item = Field>,
        button: &'static str,
    ) -> Block {
        let fill = |field: Field| Field {
            value: self.text(field.name).into(),
            is_optional: true,
            ..field
        };
        Block::Form(Form {
            action: path.into(),
            is_post: false,
            fields: fields.into_iter().map(fill).collect(),
            button,
        })
    }

    /// Returns the URL of `path` with these parameters, overridden by `changes`. Empty values are
    /// left out.
    pub(crate) fn url(&self, path: &str, changes: &[(&str, &str)]) -> String {
        let mut all = self.0.clone();
        all.extend(
            changes
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string())),
        );
        all.retain(|_, value| !value.is_empty());

        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(all)
            .finish();
        if query.is_empty() {
            path.into()
        } else {
            format!("{path}?{query}")
        }
    }
}

/// A request whose body has not been read yet.
pub(crate) struct Request {
    pub(crate) is_post: bool,
    pub(crate) path: String,
    pub(crate) query: Params,
    headers: HeaderMap,
    body: std::sync::Mutex<Option<Body>>,
}

impl Request {
    pub(crate) fn header(&self, name: HeaderName) -> &str {
        self.headers
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default()
    }

    pub(crate) fn cookie(&self, name: &str) -> &str {
        let mut pairs = self
            .header(header::COOKIE)
            .split(';')
            .filter_map(|pair| pair.trim().split_once('='));
        pairs
            .find(|(found, _)| *found == name)
            .map_or("", |(_, value)| value)
    }

    pub(crate) fn path_segments(&self) -> Vec<&str> {
        self.path
            .split('/')
            .filter(|segment| !segment.is_empty())
            .collect()
    }

    /// Reads a body of at most `max` bytes. The first call consumes the body.
    pub(crate) async fn read_body(&self, max: usize) -> Result<Bytes> {
        let body = self
            .body
            .lock()
            .ok()
            .and_then(|mut body| body.take())
            .unwrap_or_default();

        let too_large = || {
            let reason = format!(
                "the request is incomplete, or larger than {}",
                wmall_runtime::human::show_bytes(max as u64)
            );
            PageError {
                status: StatusCode::PAYLOAD_TOO_LARGE,
                ..invalid_input(reason)
            }
        };
        if self
            .header(header::CONTENT_LENGTH)
            .parse()
            .is_ok_and(|length: usize| length > max)
        {
            return Err(too_large());
        }

        axum::body::to_bytes(body, max)
            .await
            .map_err(|_| too_large())
    }

    pub(crate) async fn read_form(&self) -> Result<Params> {
        Ok(Params::parse(&self.read_body(MAX_FORM_BYTES).await?))
    }

    /// Reads a form that may have one file.
    pub(crate) async fn read_form_with_file(&self) -> Result<(Params, Bytes)> {
        let Ok(boundary) = multer::parse_boundary(self.header(header::CONTENT_TYPE)) else {
            return Ok((self.read_form().await?, Bytes::new()));
        };

        let body =
            futures_util::stream::iter([io::Result::Ok(self.read_body(MAX_UPLOAD_BYTES).await?)]);
        let mut parts = multer::Multipart::new(body, boundary);
        let mut form = Params::default();
        let mut file = Bytes::new();

        while let Some(part) = parts.next_field().await.map_err(invalid_input)? {
            let name = part.name().unwrap_or_default().to_string();
            let is_file = part.file_name().is_some();
            match part.bytes().await.map_err(invalid_input)? {
                bytes if is_file => file = bytes,
                bytes => drop(form.0.insert(name, String::from_utf8_lossy(&bytes).into())),
            }
        }

        Ok((form, file))
    }

    fn wants_json(&self) -> bool {
        self.query.text("format") == "json"
            || self.header(header::ACCEPT).starts_with("application/json")
    }

    /// Converts a reply or an error into an HTTP response. For an HTML page, `frame` supplies the
    /// site's header, navigation and footer.
    pub(crate) fn respond(&self, reply: Result<Reply>, frame: Frame<'_>) -> Response {
        let is_json = self.wants_json();
        let json = |value: serde_json::Value| {
            (
                [(header::CONTENT_TYPE, "application/json")],
                format!("{value:#}\n"),
            )
        };
        let has_json = !self.is_post && reply.is_ok();
        let frame = Frame {
            path: &self.path,
            json: has_json.then(|| self.query.url(&self.path, &[("format", "json")])),
            ..frame
        };

        match reply {
            Ok(Reply::Page(page)) if is_json => json(page.json()).into_response(),
            Ok(Reply::Page(page)) => {
                Html(page.html_in(&frame, language::request_language())).into_response()
            }
            Ok(Reply::Redirect(to)) if is_json => {
                let (path, query) = to.split_once('?').unwrap_or((&to, ""));
                Redirect::to(&Params::parse(query.as_bytes()).url(path, &[("format", "json")]))
                    .into_response()
            }
            Ok(Reply::Redirect(to)) => Redirect::to(&to).into_response(),
            Ok(Reply::File(name, bytes)) => {
                let kind = if name.ends_with(".csv") {
                    "text/csv; charset=utf-8"
                } else {
                    "application/octet-stream"
                };
                let disposition = format!("attachment; filename=\"{name}\"");
                (
                    [
                        (header::CONTENT_TYPE, kind),
                        (header::CONTENT_DISPOSITION, &disposition),
                    ],
                    bytes,
                )
                    .into_response()
            }
            Ok(Reply::Image(kind, bytes)) => (
                [
                    (header::CONTENT_TYPE, kind),
                    (header::CACHE_CONTROL, "max-age=300"),
                ],
                bytes,
            )
                .into_response(),
            Ok(Reply::WithCookie(cookie, reply)) => (
                AppendHeaders([(header::SET_COOKIE, cookie)]),
                self.respond(Ok(*reply), frame),
            )
                .into_response(),
            Err(error) if is_json => (error.status, json(error.to_json())).into_response(),
            Err(error) => (
                error.status,
                Html(
                    error
                        .to_document()
                        .html_in(&frame, language::request_language()),
                ),
            )
                .into_response(),
        }
    }
}

pub(crate) enum Reply {
    Page(Document),
    Redirect(String),
    /// A download's file name and content. The name goes into a header unescaped, so it must not
    /// contain user input.
    File(String, Vec<u8>),
    /// An image with its media type.
    Image(&'static str, Vec<u8>),
    WithCookie(String, Box<Reply>),
}

impl From<Document> for Reply {
    fn from(page: Document) -> Self {
        Self::Page(page)
    }
}

/// Responds to every request but those for the style sheet and the script.
pub(crate) trait Handler: Send + Sync + 'static {
    fn handle<'a>(self: &'a Arc<Self>, request: &'a Request) -> BoxFuture<'a, Response>;
}

/// Serves until the future is dropped.
pub(crate) async fn serve(listener: Bounded, handler: Arc<impl Handler>) -> io::Result<()> {
    let permits = Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS));
    let serve = move |request: axum::extract::Request| async move {
        let (head, body) = request.into_parts();
        let path = head.uri.path().into();
        let query = Params::parse(head.uri.query().unwrap_or_default().as_bytes());
        let request = Request {
            is_post: head.method == Method::POST,
            path,
            query,
            headers: head.headers,
            body: Some(body).into(),
        };

        let limited = async {
            // Requests under `/app/` are exempt from `MAX_CONCURRENT_REQUESTS`. They mostly wait
            // for a validator, and the limit on connections already bounds their number.
            let _permit = if request.path.starts_with("/app/") {
                None
            } else {
                permits.acquire().await.ok()
            };
            let is_machine_readable = request.wants_json() || request.path.ends_with(".csv");
            let is_chinese = !is_machine_readable
                && language::prefers_chinese(request.header(header::ACCEPT_LANGUAGE));
            let page = language::IS_CHINESE.scope(is_chinese, handler.handle(&request));
            if is_machine_readable {
                page.await
            } else {
                crate::money::with_currency_symbols(page).await
            }
        };

        let mut response = match request.path.as_str() {
            _ if ![Method::GET, Method::HEAD, Method::POST].contains(&head.method) => {
                StatusCode::METHOD_NOT_ALLOWED.into_response()
            }
            STYLE_PATH => ([(header::CONTENT_TYPE, "text/css")], STYLE).into_response(),
            SCRIPT_PATH => ([(header::CONTENT_TYPE, "text/javascript")], SCRIPT).into_response(),
            _ => tokio::time::timeout(REQUEST_TIMEOUT, limited)
                .await
                .unwrap_or_else(|_| {
                    request.respond(
                        Err(unavailable("timeout", "the page took too long")),
                        Frame {
                            brand: "Wmall",
                            ..Frame::default()
                        },
                    )
                }),
        };

        // The referrer policy is `same-origin`, not `no-referrer`. With the latter, browsers send
        // `Origin: null` with a form, and the check for cross-site forms would reject it.
        for (name, value) in [
            (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "same-origin"),
            (header::CACHE_CONTROL, "no-store"),
        ] {
            response
                .headers_mut()
                .entry(name)
                .or_insert(HeaderValue::from_static(value));
        }

        response
    };
    axum::serve(listener, axum::Router::new().fallback(serve)).await
}
