//! The client for the trace collector. The collector can be changed at run time.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{
    ExporterBuildError, RetryPolicy, SpanExporter, WithExportConfig, WithHttpConfig,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as Exporter};

/// Timeout for a request to the collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(5);
/// URL path for exporting spans. See <https://opentelemetry.io/docs/specs/otlp/#otlphttp-request>.
const EXPORT_URL_PATH: &str = "/v1/traces";

/// The exporter for the current collector. `None` while spans are not collected.
static CURRENT_EXPORTER: Mutex<Option<Arc<SpanExporter>>> = Mutex::new(None);
/// The OpenTelemetry resource attributes that identify this process.
pub(crate) static PROCESS_RESOURCE: OnceLock<Resource> = OnceLock::new();

/// A blocking HTTP client, used only on the exporter's own thread.
#[derive(Debug)]
struct BlockingHttpClient;

#[async_trait]
impl HttpClient for BlockingHttpClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // Use a separate runtime, because the last export happens after the process's runtime has
        // shut down.
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let response = runtime.block_on(send_to_collector(request));

        // A name lookup that has timed out must not block the next export.
        runtime.shutdown_background();
        response
    }
}

async fn send_to_collector(request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
    // Connect to the collector directly, ignoring any proxy in the environment.
    let client = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .timeout(EXPORT_TIMEOUT)
        .build()?;
    let response = client.execute(request.try_into()?).await?;

    // A failed export is never retried, so only the status matters.
    Ok(Response::builder()
        .status(response.status())
        .body(Bytes::new())?)
}

/// Builds an exporter for the collector at `address` (`http://HOST:PORT`), or for the one in the environment
/// if `address` is `None`.
pub(crate) fn build_exporter(address: Option<&str>) -> Result<SpanExporter, ExporterBuildError> {
    let mut builder = SpanExporter::builder()
        .with_http()
        .with_http_client(BlockingHttpClient)
        .with_retry_policy(RetryPolicy::disabled());
    if let Some(address) = address {
        builder = builder.with_endpoint(format!(
            "{}{EXPORT_URL_PATH}",
            address.trim_end_matches('/')
        ));
    }
    builder.build()
}

/// Replaces the current exporter. With `None`, spans are discarded.
pub(crate) fn set_exporter(collector: Option<SpanExporter>) {
    let collector = collector.map(|mut collector| {
        if let Some(process) = PROCESS_RESOURCE.get() {
            collector.set_resource(process);
        }
        Arc::new(collector)
    });

    *CURRENT_EXPORTER
        .lock()
        .unwrap_or_else(PoisonError::into_inner) = collector;
}

/// An exporter that forwards spans to the current collector.
#[derive(Debug)]
pub(crate) struct ForwardingExporter;

impl Exporter for ForwardingExporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        let current = CURRENT_EXPORTER
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        match current {
            Some(collector) => collector.export(batch).await,
            None => Ok(()),
        }
    }
}
