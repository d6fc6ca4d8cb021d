//! Decides which traces are sampled.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use opentelemetry::trace::{SpanKind, TraceId};
use opentelemetry_sdk::trace::{Config, Sampler, SamplingDecision, ShouldSample};

use crate::request::RequestTag;

/// Environment variable that selects the sampler.
const SAMPLER_VAR: &str = "OTEL_TRACES_SAMPLER";

/// The sampler selected in the environment, if any. It overrides `share` in the settings.
static ENV_SAMPLER: LazyLock<Option<Box<dyn ShouldSample>>> =
    LazyLock::new(|| is_env_var_set(SAMPLER_VAR).then(|| Config::default().sampler));
/// Whether this process currently exports spans to a collector.
pub(crate) static IS_EXPORTING: AtomicBool = AtomicBool::new(false);
/// The sampling fraction, stored as the bits of an `f64`.
pub(crate) static SAMPLING_FRACTION: AtomicU64 = AtomicU64::new(0);

/// Decides whether a request that starts in this process is sampled. This happens before the first span is
/// created, so unsampled requests create no trace spans.
pub(crate) fn is_sampled_request(name: &str, request: RequestTag) -> bool {
    if !is_exporting() {
        return false;
    }

    let by_share =
        Sampler::TraceIdRatioBased(f64::from_bits(SAMPLING_FRACTION.load(Ordering::Relaxed)));
    let sampler = ENV_SAMPLER.as_deref().unwrap_or(&by_share);
    let result = sampler.should_sample(
        None,
        TraceId::from_bytes(request.0),
        name,
        &SpanKind::Internal,
        &[],
        &[],
    );
    result.decision == SamplingDecision::RecordAndSample
}

fn is_env_var_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

/// Returns whether this process currently exports spans.
pub(crate) fn is_exporting() -> bool {
    IS_EXPORTING.load(Ordering::Relaxed)
}
