//! Decides which traces are sampled.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use opentelemetry::trace::{SpanKind, TraceId};
use opentelemetry_sdk::trace::{Config, Sampler, SamplingDecision, ShouldSample};

use crate::request::RequestTag;

/// Environment variable that selects the sampler.
const SAMPLER: &str = "OTEL_TRACES_SAMPLER";

/// The sampler selected in the environment, if any. It overrides `share` in the settings.
static NAMED_SAMPLER: LazyLock<Option<Box<dyn ShouldSample>>> =
    LazyLock::new(|| is_set(SAMPLER).then(|| Config::default().sampler));
/// Whether this process currently exports spans to a collector.
pub(crate) static COLLECTED: AtomicBool = AtomicBool::new(false);
/// The sampling fraction, stored as the bits of an `f64`.
pub(crate) static SHARE: AtomicU64 = AtomicU64::new(0);

/// Decides whether a request that starts in this process is sampled. This happens before the first span is
/// created, so unsampled requests create no trace spans.
pub(crate) fn is_sampled_request(name: &str, request: RequestTag) -> bool {
    if !is_collected() {
        return false;
    }

    let by_share = Sampler::TraceIdRatioBased(f64::from_bits(SHARE.load(Ordering::Relaxed)));
    let sampler = NAMED_SAMPLER.as_deref().unwrap_or(&by_share);
    let drawn = sampler.should_sample(
        None,
        TraceId::from_bytes(request.0),
        name,
        &SpanKind::Internal,
        &[],
        &[],
    );
    drawn.decision == SamplingDecision::RecordAndSample
}

fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| !value.is_empty())
}

/// Returns whether this process currently exports spans.
pub(crate) fn is_collected() -> bool {
    COLLECTED.load(Ordering::Relaxed)
}
