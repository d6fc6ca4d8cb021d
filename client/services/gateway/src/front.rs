//! Runs the gateway's own checks on each request, passes it to the S3 protocol library `s3s`, and
//! records the response in the metrics and the access log.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response};
use hyper::body::{Frame, Incoming, SizeHint};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, S3Result, StdError, s3_error};
use tokio_util::sync::CancellationToken;

use crate::attributes::append_header;
use crate::context::{Gateway, RequestContext};
use crate::guard::{self, SignatureKind};
use crate::hosts::CID_PSEUDO_BUCKET_NAME;
use crate::observe::AccessLogEntry;
use crate::query::Query;
use crate::read::{ReadRequest, ReadRoute};
use crate::request_body::BodyKind;
use crate::{cors, keep_alive, request_body, s3, signature_v2};

/// The state that a connection shares with its requests and with the server.
#[derive(Default)]
pub(crate) struct ConnectionActivity {
    pub(crate) busy: AtomicBool,
    pub(crate) evicted: CancellationToken,
}

struct BucketNameValidation;

impl s3s::validation::NameValidation for BucketNameValidation {
    fn validate_bucket_name(&self, name: &str) -> bool {
        name == CID_PSEUDO_BUCKET_NAME || wmall_proto::BucketName::new(name).is_ok()
    }
}

/// Configures `s3s`. `copied_headers` are those that a request's signed query supplied, so its signature does not list them.
fn build_service(gateway: &Arc<Gateway>, copied_headers: Vec<String>) -> S3Service {
    let mut config = S3Config::default();
    config.xml_max_body_size = s3::MAX_XML_BYTES as usize;
    config.unsigned_amz_header_allowlist = copied_headers;
    // The gateway limits sizes itself, and checks each request by its method, query and headers as they arrived.
    config.put_object_max_size = None;
    config.operation_id_routing = false;
    config.normalize_content_length = false;

    let mut service = S3ServiceBuilder::new(s3::Operations);
    service.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    service.set_auth(s3::SecretLookup(gateway.clone()));
    service.set_access(s3::Operations);
    service.set_route(ReadRoute);
    service.set_host(gateway.hosts.clone());
    service.set_validation(BucketNameValidation);
    service.build()
}

/// The entry point of every HTTP request.
pub(crate) struct Frontend {
    gateway: Arc<Gateway>,
    service: S3Service,
    /// The next request id. It starts at a random number, so that gateways do not share ids.
    next_id: AtomicU64,
}

impl Frontend {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Self {
        Self {
            service: build_service(&gateway, Vec::new()),
            gateway,
            next_id: u64::from_le_bytes(wmall_runtime::random::bytes()).into(),
        }
    }

    pub(crate) async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        from: IpAddr,
        activity: Arc<ConnectionActivity>,
    ) -> Result<Response<ResponseBody>, Infallible> {
        activity.busy.store(true, Relaxed);
        let call = RequestContext::new(
            self.gateway.clone(),
            self.gateway.callers.origin(from, request.headers()),
        );
        let id = format!("{:016X}", self.next_id.fetch_add(1, Relaxed));
        let mut sending = ResponseBody {
            body: Body::empty(),
            call: call.clone(),
            activity,
            id: id.clone(),
            method: request.method().clone(),
            path: request.uri().path().chars().take(4096).collect(),
            started: Instant::now(),
            sent: 0,
            length: None,
            aborted: false,
        };

        let expects_continue = request.headers().contains_key("expect");
        let is_empty = hyper::body::Body::is_end_stream(request.body());
        let (bucket, _) = self
            .gateway
            .hosts
            .bucket_and_key(request.headers(), request.uri().path());

        let admitted = if sending.method == Method::OPTIONS {
            call.identify_and_admit_caller(None).await
        } else {
            Ok(())
        };
        let Gateway { cors, sessions, .. } = &*self.gateway;
        let allowed = match admitted {
            Ok(()) => {
                cors.headers(
                    &sessions.anonymous,
                    &bucket,
                    &sending.method,
                    request.headers(),
                )
                .await
            }
            Err(error) => Err(error),
        };

        let mut response = match allowed {
            Err(error) => build_response(&call, &id, Err(error)),
            Ok(allowed) if sending.method == Method::OPTIONS => {
                build_response(&call, &id, preflight(request.headers(), allowed))
            }
            Ok(allowed) => {
                let responding = Box::pin(self.clone().serve(request, call.clone(), id.clone()));
                let mut response = keep_alive::respond(
                    responding,
                    call.long_operation_started.notified(),
                    keep_alive::KEEP_ALIVE_INTERVAL,
                )
                .await;
                response.headers_mut().extend(allowed.unwrap_or_default());
                response
            }
        };

        let status = response.status().as_u16();
        let headers = response.headers_mut();
        append_header(
            headers,
            "vary",
            "Origin, Access-Control-Request-Method, Access-Control-Request-Headers",
        );
        append_header(
            headers,
            "content-security-policy",
            "sandbox; default-src 'none'",
        );
        append_header(headers, "x-content-type-options", "nosniff");
        append_header(headers, "x-amz-request-id", &id);
        append_header(headers, "x-amz-bucket-region", &self.gateway.region);

        // After a response without `100 Continue`, botocore misreads the next response on the same
        // connection.
        if expects_continue && (is_empty || status >= 300) {
            append_header(headers, "connection", "close");
        }

        let declared = crate::conditions::header(headers, "content-length")
            .and_then(|length| length.parse().ok());
        sending.length = if sending.method == Method::HEAD {
            Some(0)
        } else {
            hyper::body::Body::size_hint(response.body())
                .exact()
                .or(declared)
        };
        sending.body = std::mem::take(response.body_mut());
        Ok(response.map(|_| sending))
    }

    async fn serve(
        self: Arc<Self>,
        request: Request<Incoming>,
        call: Arc<RequestContext>,
        id: String,
    ) -> Response<Body> {
        build_response(&call, &id, self.dispatch(request, &call).await)
    }

    async fn dispatch(
        &self,
        request: Request<Incoming>,
        call: &Arc<RequestContext>,
    ) -> S3Result<Response<Body>> {
        let (mut head, body) = request.into_parts();
        let query = Query::parse(head.uri.query().unwrap_or_default());
        let (bucket, key) = self
            .gateway
            .hosts
            .bucket_and_key(&head.headers, head.uri.path());
        let is_form = s3::form::is_form(&head);
        let content = match (&head.method, key.as_deref()) {
            _ if is_form => BodyKind::Object,
            (&Method::POST, _) if query.get("uploadId").is_some() => BodyKind::Completion,
            (&Method::PUT, Some(key))
                if !key.is_empty() && !crate::read::is_about_metadata(&query) =>
            {
                BodyKind::Object
            }
            (&Method::PUT, _) if query.get("policy").is_some() => BodyKind::Policy,
            _ => BodyKind::Xml,
        };

        // `guard::check_request` must run first, because it adds headers against which the body is
        // checked. Its error is returned only after the body has been wrapped, because the wrapper
        // reads and discards the body of a rejected request.
        let signed = guard::check_request(&mut head.headers, &query, &self.gateway.region);
        let body = request_body::wrap_with_checks(body, &head.headers, &content, call.clone())?;
        if self.gateway.is_rejected.load(Relaxed) {
            return Err(crate::error::gateway_certificate_rejected_error());
        }
        let signed = signed?;

        if is_form {
            call.operation.get_or_init(|| "PostObject".into());
            return Box::pin(s3::form::upload(call, &head, body)).await;
        }
        // Check again for an HTML form upload. `guard::check_request` copies some query parameters
        // into the headers, which may have given the request a form's content type.
        if s3::form::is_form(&head) {
            return Err(s3_error!(
                InvalidRequest,
                "a form's type must be sent as a header"
            ));
        }

        if signed == SignatureKind::V2 {
            Box::pin(signature_v2::verify(call, &mut head, &query)).await?;
        }

        let service = match guard::copied_headers(&head.headers, &query) {
            copied if copied.is_empty() => self.service.clone(),
            copied => build_service(&self.gateway, copied),
        };

        let wants_attributes = query.get("attributes").is_some();
        if matches!(head.method, Method::GET | Method::HEAD)
            && let Some(read) = key.and_then(|key| {
                ReadRequest::match_object_or_index_request(
                    bucket,
                    key,
                    query,
                    signed != SignatureKind::Not,
                )
            })
        {
            head.extensions.insert(read);
        }
        head.extensions.insert(call.clone());

        let response = service.call(Request::from_parts(head, body)).await;
        let mut response =
            response.map_err(|_| s3_error!(InternalError, "cannot build the response"))?;

        crate::xml::append_extra_children(&mut response);
        // `s3s` quotes every ETag, but `GetObjectAttributes` must return the ETag without quotes.
        if let Some(xml) = response.body().bytes().filter(|_| wants_attributes) {
            *response.body_mut() = String::from_utf8_lossy(&xml)
                .replace("<ETag>\"", "<ETag>")
                .replace("\"</ETag>", "</ETag>")
                .into();
        }
        Ok(response)
    }
}

/// Builds the response for a result, and records its status. An error in the request body overrides
/// the result.
fn build_response(
    call: &RequestContext,
    id: &str,
    result: S3Result<Response<Body>>,
) -> Response<Body> {
    let result = call
        .body_error
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .take()
        .map_or(result, Err);
    let mut response = result
        .or_else(s3s::S3Error::to_http_response)
        .unwrap_or_else(|_| {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = http::StatusCode::INTERNAL_SERVER_ERROR;
            response
        });

    let status = *call.status.get_or_init(|| response.status().as_u16());
    if let Some(xml) = response.body().bytes().filter(|_| status >= 400) {
        // `s3s` has already turned the errors of its operations into XML.
        let xml = String::from_utf8_lossy(&xml);
        if let Some(code) = crate::error::code_in_error_xml(&xml) {
            call.error_code.get_or_init(|| code.into());
        }
        *response.body_mut() =
            crate::error::annotate_error_xml(&xml, id, &call.gateway.region).into();
    }
    response
}

fn preflight(request_headers: &HeaderMap, allowed: Option<HeaderMap>) -> S3Result<Response<Body>> {
    if !request_headers.contains_key("origin")
        || !request_headers.contains_key(cors::REQUEST_METHOD_HEADER)
    {
        return Err(s3_error!(
            InvalidRequest,
            "a preflight request needs Origin and Access-Control-Request-Method"
        ));
    }

    let mut response = Response::new(Body::empty());
    *response.headers_mut() = allowed.ok_or_else(|| {
        s3_error!(
            AccessDenied,
            "no CORS rule of the bucket allows this origin, method and headers"
        )
    })?;
    Ok(response)
}

/// A response body. It exists from the start of the request, holds the request's memory, and logs the request when it is dropped.
pub(crate) struct ResponseBody {
    body: Body,
    call: Arc<RequestContext>,
    activity: Arc<ConnectionActivity>,
    id: String,
    method: Method,
    path: String,
    started: Instant,
    sent: u64,
    /// The length of the whole body, once it is known.
    length: Option<u64>,
    aborted: bool,
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let this = self.get_mut();
        let frame = ready!(Pin::new(&mut this.body).poll_frame(context));
        match &frame {
            Some(Ok(frame)) => {
                let bytes = frame.data_ref().map_or(0, Bytes::len) as u64;
                this.sent += bytes;
                this.call.gateway.observer.sent.inc_by(bytes);
            }
            // An error makes hyper close the connection.
            Some(Err(_)) => this.aborted = true,
            None => this.length = Some(this.sent),
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        /// The status that nginx logs for a client that left before the response.
        const STATUS_CLIENT_CLOSED_REQUEST: u16 = 499;

        self.activity.busy.store(false, Relaxed);
        let took = self.started.elapsed();
        let access = AccessLogEntry {
            at_ms: wmall_runtime::clock::now_ms(),
            id: std::mem::take(&mut self.id),
            from: self.call.origin.address,
            method: self.method.to_string(),
            path: std::mem::take(&mut self.path),
            key: self.call.session.get().map(|session| session.id),
            status: self
                .call
                .status
                .get()
                .copied()
                .unwrap_or(STATUS_CLIENT_CLOSED_REQUEST),
            operation: self.call.operation.get().cloned(),
            error: self.call.error_code.get().cloned(),
            bytes: self.sent,
            took_ms: took.as_millis() as u64,
            aborted: self.aborted,
            cancelled: !self.aborted && self.length != Some(self.sent),
            throttled: self.call.is_throttled.load(Relaxed),
        };
        self.call.gateway.observer.record(access, took);
    }
}
