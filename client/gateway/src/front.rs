//! Passes each request through the gateway's own checks to `s3s`, and accounts for the response.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Instant;

use bytes::Bytes;
use http::{Method, Request, Response};
use hyper::body::{Frame, Incoming, SizeHint};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{Body, S3Result, StdError, s3_error};
use tokio_util::sync::CancellationToken;

use crate::attributes::set;
use crate::context::{Call, Gateway};
use crate::guard::{self, Query};
use crate::hosts::CID_BUCKET;
use crate::observe::Access;
use crate::read::{Read, Reads};
use crate::request_body::Content;
use crate::{request_body, s3};

/// What a connection is doing.
#[derive(Default)]
pub(crate) struct Activity {
    pub(crate) busy: AtomicBool,
    pub(crate) evicted: CancellationToken,
}

struct Names;

impl s3s::validation::NameValidation for Names {
    fn validate_bucket_name(&self, name: &str) -> bool {
        name == CID_BUCKET || wmall_proto::BucketName::new(name).is_ok()
    }
}

pub(crate) struct Front {
    gateway: Arc<Gateway>,
    service: S3Service,
    /// The next request id. It starts at a random number, so that gateways do not share ids.
    next_id: AtomicU64,
}

impl Front {
    pub(crate) fn new(gateway: Arc<Gateway>) -> Self {
        let mut limits = s3s::config::S3Config::default();
        limits.xml_max_body_size = s3::MAX_XML_BYTES as usize;
        let mut service = S3ServiceBuilder::new(s3::Operations);
        service.set_config(Arc::new(s3s::config::StaticConfigProvider::new(Arc::new(limits))));
        service.set_auth(s3::Keys(gateway.clone()));
        service.set_access(s3::Operations);
        service.set_route(Reads);
        service.set_host(gateway.hosts.clone());
        service.set_validation(Names);
        Self {
            gateway,
            service: service.build(),
            next_id: u64::from_le_bytes(wmall_runtime::random::bytes()).into(),
        }
    }

    pub(crate) async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
        from: IpAddr,
        activity: Arc<Activity>,
    ) -> Result<Response<Sending>, Infallible> {
        activity.busy.store(true, Relaxed);
        let (call, started) = (Call::new(self.gateway.clone()), Instant::now());
        let (method, path) =
            (request.method().to_string(), request.uri().path().chars().take(4096).collect());
        let waits_to_send = request.headers().contains_key("expect");
        let is_empty = hyper::body::Body::is_end_stream(request.body());
        let result = self.dispatch(request, &call).await;
        let result =
            call.body_error.lock().unwrap_or_else(PoisonError::into_inner).take().map_or(result, Err);
        let id = format!("{:016X}", self.next_id.fetch_add(1, Relaxed));
        let mut response = result.or_else(s3s::S3Error::to_http_response).unwrap_or_else(|_| {
            let mut response = Response::new(Body::empty());
            *response.status_mut() = http::StatusCode::INTERNAL_SERVER_ERROR;
            response
        });
        if let Some(xml) = response.body().bytes().filter(|_| response.status().as_u16() >= 400) {
            *response.body_mut() = crate::error::annotate(&String::from_utf8_lossy(&xml), &id).into();
        }
        let (status, headers) = (response.status().as_u16(), response.headers_mut());
        set(headers, "content-security-policy", "sandbox; default-src 'none'");
        set(headers, "x-content-type-options", "nosniff");
        set(headers, "x-amz-request-id", &id);
        set(headers, "x-amz-bucket-region", &self.gateway.region);
        // After a response without `100 Continue`, botocore misreads the next one on the same connection.
        if waits_to_send && (is_empty || status >= 300) {
            set(headers, "connection", "close");
        }
        let (at_ms, key) = (wmall_runtime::clock::now_ms(), call.session.get().map(|session| session.id));
        let access =
            Some(Access { at_ms, id, from, method, path, key, status, bytes: 0, took_ms: 0, aborted: false });
        Ok(response.map(|body| Sending { body, call, activity, access, started }))
    }

    async fn dispatch(&self, request: Request<Incoming>, call: &Arc<Call>) -> S3Result<Response<Body>> {
        let (mut head, body) = request.into_parts();
        let query = Query::parse(head.uri.query().unwrap_or_default());
        let (bucket, key) = self.gateway.hosts.place(&head.headers, head.uri.path());
        let content = match (&head.method, key.as_deref()) {
            (&Method::POST, _) if query.get("uploadId").is_some() => Content::Completion,
            (&Method::PUT, Some(key)) if !key.is_empty() => Content::Object,
            _ => Content::Xml,
        };
        let body = request_body::bounded(body, &head.headers, &content, call.clone())?;
        if self.gateway.is_rejected.load(Relaxed) {
            return Err(crate::error::gateway_rejected());
        }
        let is_signed = guard::check(&head.method, &head.headers, &query, &self.gateway.region)?;
        if matches!(head.method, Method::GET | Method::HEAD)
            && let Some(read) = key.and_then(|key| Read::of(bucket, key, query, is_signed))
        {
            head.extensions.insert(read);
        }
        head.extensions.insert(call.clone());
        let response = self.service.call(Request::from_parts(head, body)).await;
        response.map_err(|_| s3_error!(InternalError, "cannot build the response"))
    }
}

/// A response body. It holds the request's memory, and logs the request when it is dropped.
pub(crate) struct Sending {
    body: Body,

    call: Arc<Call>,
    activity: Arc<Activity>,
    access: Option<Access>,
    started: Instant,
}

impl hyper::body::Body for Sending {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let Self { body, access, .. } = self.get_mut();
        let frame = ready!(Pin::new(body).poll_frame(context));
        if let Some(access) = access {
            match &frame {
                Some(Ok(frame)) => access.bytes += frame.data_ref().map_or(0, Bytes::len) as u64,
                // An error makes hyper close the connection.
                end => access.aborted = end.is_some(),
            }
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.activity.busy.store(false, Relaxed);
        if let Some(access) = self.access.take() {
            let took = self.started.elapsed();
            self.call.gateway.observer.record(Access { took_ms: took.as_millis() as u64, ..access }, took);
        }
    }
}
