//! Counts and times calls by their methods.

use std::collections::BTreeSet;
use std::time::Instant;

use jsonrpsee::server::Methods;
use wmall_runtime::metrics::{CallMetrics, Metrics, MetricsError};

/// Methods that there are not count together: users may ask for any, and labels have to be few.
const OTHER: &str = "other";

/// The calls of all connections.
pub(super) struct CountedCalls {
    metrics: CallMetrics,
    methods: BTreeSet<&'static str>,
}

impl CountedCalls {
    /// All at zero.
    pub(super) fn new(metrics: &Metrics, methods: &Methods) -> Result<Self, MetricsError> {
        let methods: BTreeSet<&'static str> = methods.method_names().collect();
        let kinds: Vec<&str> = methods.iter().copied().chain([OTHER]).collect();
        Ok(Self { metrics: metrics.calls(&kinds)?, methods })
    }

    /// A call that began then has ended.
    pub(super) fn record(&self, method: &str, is_ok: bool, began: Instant) {
        self.metrics.record(self.methods.get(method).unwrap_or(&OTHER), is_ok, began);
    }
}
