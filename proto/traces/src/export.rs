//! The way of spans to a collector: which are collected, and how many traces begin here.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{LazyLock, OnceLock};
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::{SpanKind, TraceId, TracerProvider};
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Config, Sampler, SamplingDecision, SdkTracerProvider, ShouldSample};
use tracing::Subscriber;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::registry::LookupSpan;

use crate::collector::{PROCESS, ToPresent, collector, send_to};
use crate::request::RequestTag;
use crate::{TARGET, TracesConfig};

/// Any of these names a collector. What the environment says lies over the settings.
const ENDPOINTS: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"];
/// Says how traces are sampled.
const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
/// With `true`, a process runs without the layer of traces, and can be given no collector later.
const DISABLED: &str = "OTEL_SDK_DISABLED";
/// The value `none` turns traces off, like [`DISABLED`].
const EXPORTER: &str = "OTEL_TRACES_EXPORTER";
/// Replaces the service name `wmall`.
const SERVICE_NAME: &str = "OTEL_SERVICE_NAME";
/// How long a process waits for the collector when it ends.
const LAST: Duration = Duration::from_secs(1);

static PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();
/// The sampler that the environment names. It lies over the share of the settings.
static NAMED_SAMPLER: LazyLock<Option<Box<dyn ShouldSample>>> =
    LazyLock::new(|| is_set(SAMPLER).then(|| Config::default().sampler));
/// The collector of the settings at the start. That of the environment lies over it.
static FIRST_COLLECTOR: OnceLock<String> = OnceLock::new();
static COLLECTED: AtomicBool = AtomicBool::new(false);
/// The bits of the share of traces that are collected.
static SHARE: AtomicU64 = AtomicU64::new(0);

/// Draws whether a request that begins here is traced. The draw comes before its first span, so the others
/// cost no span at all.
pub(crate) fn is_drawn(name: &str, request: RequestTag) -> bool {
    if !is_collected() {
        return false;
    }
    let by_share = Sampler::TraceIdRatioBased(f64::from_bits(SHARE.load(Ordering::Relaxed)));
    let sampler = NAMED_SAMPLER.as_deref().unwrap_or(&by_share);
    let drawn =
        sampler.should_sample(None, TraceId::from_bytes(request.0), name, &SpanKind::Internal, &[], &[]);
    drawn.decision == SamplingDecision::RecordAndSample
}

fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

fn has_value(name: &str, expected: &str) -> bool {
    std::env::var(name).is_ok_and(|value| value.trim().eq_ignore_ascii_case(expected))
}

/// Returns the variable that names the collector, and its value.
fn endpoint() -> Option<(&'static str, String)> {
    ENDPOINTS.iter().find_map(|name| Some((*name, std::env::var(name).ok().filter(|url| !url.is_empty())?)))
}

/// The exporter is built without TLS.
fn needs_tls(url: &str) -> bool {
    url.trim().to_ascii_lowercase().starts_with("https://")
}

/// Whether the environment names a collector that spans can be sent to.
fn is_set_by_environment() -> bool {
    endpoint().is_some_and(|(_, url)| !needs_tls(&url))
}

/// Whether spans of this process are collected.
pub(crate) fn is_collected() -> bool {
    COLLECTED.load(Ordering::Relaxed)
}

/// Collects the spans of this process, which goes by this name, where its settings or its environment name a
/// collector. A process without settings of its own, as a command, has none but the latter.
pub fn layer<S>(name: &str, config: Option<&TracesConfig>) -> Option<impl Layer<S> + use<S>>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    if has_value(DISABLED, "true") || has_value(EXPORTER, "none") {
        return None;
    }
    if let Some((variable, _)) = endpoint().filter(|(_, url)| needs_tls(url)) {
        eprintln!(
            "warning: {variable} is ignored, because traces cannot be sent over https://; use the http:// address \
             of a local collector that forwards them"
        );
    }
    if !is_set_by_environment() && config.is_none() {
        return None;
    }
    let service = std::env::var(SERVICE_NAME).ok().filter(|name| !name.is_empty());
    let instance = KeyValue::new("service.instance.id", name.to_string());
    let resource = Resource::builder()
        .with_service_name(service.unwrap_or_else(|| "wmall".into()))
        .with_attribute(instance)
        .build();
    // A process has one name.
    let _ = PROCESS.set(resource.clone());
    let provider = SdkTracerProvider::builder().with_batch_exporter(ToPresent).with_resource(resource);
    // Only requests that were drawn have spans.
    let provider = provider.with_sampler(Sampler::AlwaysOn);
    let tracer = PROVIDER.get_or_init(|| provider.build()).tracer("wmall");
    let config = config.cloned().unwrap_or_default();
    let _ = FIRST_COLLECTOR.set(config.collector.clone());
    if let Err(error) = collect(&config) {
        // There is no log yet.
        eprintln!("traces are disabled: {error}");
    }
    let layer = tracing_opentelemetry::layer().with_tracer(tracer).with_location(false).with_threads(false);
    Some(layer.with_filter(Targets::new().with_target(TARGET, tracing::Level::DEBUG)))
}

fn reason(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Has spans go to this collector from now on, or to none.
fn take(to: Option<SpanExporter>, share: f64) -> Result<(), String> {
    PROVIDER.get().ok_or("tracing was disabled when this process started")?;
    SHARE.store(share.to_bits(), Ordering::Relaxed);
    COLLECTED.store(to.is_some(), Ordering::Relaxed);
    send_to(to);
    Ok(())
}

/// Has these settings count from now on. The environment's collector stays, unless they name a new one. The
/// error says why they can't count.
pub fn collect(config: &TracesConfig) -> Result<(), String> {
    let is_new = !config.collector.is_empty() && FIRST_COLLECTOR.get() != Some(&config.collector);
    let to = match config.collector.as_str() {
        _ if is_set_by_environment() && !is_new => Some(collector(None).map_err(reason)?),
        "" => None,
        address => Some(collector(Some(address)).map_err(reason)?),
    };
    take(to, config.share)
}

/// Sends what is left. A collector that does not answer is waited for no longer than a second.
pub fn finish() {
    if let Some(provider) = PROVIDER.get() {
        // Spans are no reason for a command to fail.
        let _ = provider.shutdown_with_timeout(LAST);
    }
}
