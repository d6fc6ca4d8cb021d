//! Sets up the export of spans to a collector.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider};
use tracing::Subscriber;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::registry::LookupSpan;

use crate::collector::{ForwardingExporter, PROCESS_RESOURCE, build_exporter, set_exporter};
use crate::sampling::{IS_EXPORTING, SAMPLING_FRACTION};
use crate::{EXPORTED_SPANS_TARGET, TracesConfig};

/// Environment variables that specify the collector. They override the settings.
const ENDPOINT_VARS: [&str; 2] = [
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT",
    "OTEL_EXPORTER_OTLP_ENDPOINT",
];
/// If this variable is `true`, the tracing layer is not installed, and no collector can be set later.
const DISABLED_VAR: &str = "OTEL_SDK_DISABLED";
/// The value `none` turns traces off, like [`DISABLED_VAR`].
const EXPORTER_VAR: &str = "OTEL_TRACES_EXPORTER";
/// Replaces the service name `wmall`.
const SERVICE_NAME_VAR: &str = "OTEL_SERVICE_NAME";
/// Maximum time that an exiting process waits for the collector.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

static TRACER_PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();
/// The collector address that was configured at start-up. A collector from the environment
/// overrides this address, but not a different address that is configured later.
static STARTUP_COLLECTOR: OnceLock<String> = OnceLock::new();

fn env_var_equals(name: &str, expected: &str) -> bool {
    std::env::var(name).is_ok_and(|value| value.trim().eq_ignore_ascii_case(expected))
}

/// Returns the variable that names the collector, and its value.
fn endpoint_from_env() -> Option<(&'static str, String)> {
    ENDPOINT_VARS.iter().find_map(|name| {
        Some((
            *name,
            std::env::var(name).ok().filter(|url| !url.is_empty())?,
        ))
    })
}

/// Returns whether the URL requires TLS, which the exporter does not support.
fn needs_tls(url: &str) -> bool {
    url.trim().to_ascii_lowercase().starts_with("https://")
}

/// Returns whether the environment specifies a usable collector.
fn env_has_usable_collector() -> bool {
    endpoint_from_env().is_some_and(|(_, url)| !needs_tls(&url))
}

/// Builds the layer that exports this process's spans, with `name` as the service instance id. The collector
/// comes from `config` or the environment. A process without settings, such as a CLI command, uses only the
/// environment.
pub fn layer<S>(name: &str, config: Option<&TracesConfig>) -> Option<impl Layer<S> + use<S>>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    if env_var_equals(DISABLED_VAR, "true") || env_var_equals(EXPORTER_VAR, "none") {
        return None;
    }

    if let Some((variable, _)) = endpoint_from_env().filter(|(_, url)| needs_tls(url)) {
        eprintln!(
            "warning: {variable} is ignored, because traces cannot be sent over https://; use the http:// address \
             of a local collector that forwards them"
        );
    }
    if !env_has_usable_collector() && config.is_none() {
        return None;
    }

    let service = std::env::var(SERVICE_NAME_VAR)
        .ok()
        .filter(|name| !name.is_empty());
    let instance = KeyValue::new("service.instance.id", name.to_string());
    let resource = Resource::builder()
        .with_service_name(service.unwrap_or_else(|| "wmall".into()))
        .with_attribute(instance)
        .build();
    // The resource is set only once per process.
    let _ = PROCESS_RESOURCE.set(resource.clone());

    let provider = SdkTracerProvider::builder()
        .with_batch_exporter(ForwardingExporter)
        .with_resource(resource);
    // Sampling has already happened: only sampled requests have spans.
    let provider = provider.with_sampler(Sampler::AlwaysOn);
    let tracer = TRACER_PROVIDER
        .get_or_init(|| provider.build())
        .tracer("wmall");

    let config = config.cloned().unwrap_or_default();
    let _ = STARTUP_COLLECTOR.set(config.collector.clone());
    if let Err(error) = collect(&config) {
        // Logging is not set up yet.
        eprintln!("traces are disabled: {error}");
    }

    let layer = tracing_opentelemetry::layer()
        .with_tracer(tracer)
        .with_location(false)
        .with_threads(false);
    Some(
        layer.with_filter(Targets::new().with_target(EXPORTED_SPANS_TARGET, tracing::Level::DEBUG)),
    )
}

fn error_text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// Switches to the given collector, or to none, and sets the sampling fraction.
fn switch_collector(exporter: Option<SpanExporter>, share: f64) -> Result<(), String> {
    TRACER_PROVIDER
        .get()
        .ok_or("tracing was disabled when this process started")?;

    SAMPLING_FRACTION.store(share.to_bits(), Ordering::Relaxed);
    IS_EXPORTING.store(exporter.is_some(), Ordering::Relaxed);
    set_exporter(exporter);
    Ok(())
}

/// Applies new settings at run time. A collector from the environment stays in use unless `config` names a
/// different one than at start-up. Returns the reason if the settings cannot be applied.
pub fn collect(config: &TracesConfig) -> Result<(), String> {
    let is_new = !config.collector.is_empty() && STARTUP_COLLECTOR.get() != Some(&config.collector);
    let exporter = match config.collector.as_str() {
        _ if env_has_usable_collector() && !is_new => {
            Some(build_exporter(None).map_err(error_text)?)
        }
        "" => None,
        address => Some(build_exporter(Some(address)).map_err(error_text)?),
    };
    switch_collector(exporter, config.share)
}

/// Flushes the remaining spans, waiting at most one second for the collector.
pub fn finish() {
    if let Some(provider) = TRACER_PROVIDER.get() {
        // A failed export must not fail the command.
        let _ = provider.shutdown_with_timeout(SHUTDOWN_TIMEOUT);
    }
}
