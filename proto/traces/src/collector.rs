//! The collector that spans are sent to, which may be another one while the process runs.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{ExporterBuildError, RetryPolicy, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as Exporter};

/// How long the collector has for an answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Where it takes spans: see <https://opentelemetry.io/docs/specs/otlp/#otlphttp-request>.
const PATH: &str = "/v1/traces";

/// That of this process; none while spans are not collected.
static PRESENT: Mutex<Option<Arc<SpanExporter>>> = Mutex::new(None);
/// The words by which collectors know this process.
pub(crate) static PROCESS: OnceLock<Resource> = OnceLock::new();

/// Requests to the collector, from the exporter's own thread.
#[derive(Debug)]
struct Http(ureq::Agent);

#[async_trait]
impl HttpClient for Http {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let answer = self.0.run(request.map(|body| body.to_vec()))?;
        let (head, mut body) = answer.into_parts();
        Ok(Response::from_parts(head, Bytes::from(body.read_to_vec()?)))
    }
}

/// The collector at an address, `http://HOST:PORT`, or at that of the environment.
pub(crate) fn collector(address: Option<&str>) -> Result<SpanExporter, ExporterBuildError> {
    let config = ureq::Agent::config_builder().timeout_global(Some(TIMEOUT)).http_status_as_error(false);
    // A collector that is named is meant, and no proxy for other things.
    let http = Http(config.proxy(None).build().new_agent());
    let mut builder =
        SpanExporter::builder().with_http().with_http_client(http).with_retry_policy(RetryPolicy::disabled());
    if let Some(address) = address {
        builder = builder.with_endpoint(format!("{}{PATH}", address.trim_end_matches('/')));
    }
    builder.build()
}

/// Has spans go to this one from now on, or to none.
pub(crate) fn send_to(collector: Option<SpanExporter>) {
    let collector = collector.map(|mut collector| {
        if let Some(process) = PROCESS.get() {
            collector.set_resource(process);
        }
        Arc::new(collector)
    });
    *PRESENT.lock().unwrap_or_else(PoisonError::into_inner) = collector;
}

/// Sends spans to the present collector.
#[derive(Debug)]
pub(crate) struct ToPresent;

impl Exporter for ToPresent {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let present = PRESENT.lock().unwrap_or_else(PoisonError::into_inner).clone();
        match present {
            Some(collector) => collector.export(batch).await,
            None => Ok(()),
        }
    }
}
