//! Metrics for the number and duration of RPC calls, by method.

use std::collections::BTreeSet;
use std::time::Instant;

use jsonrpsee::server::Methods;
use wmall_runtime::metrics::{CallMetrics, Metrics, MetricsError};

/// Label for all unknown methods. Clients can send any name, and the number of labels must stay bounded.
const UNKNOWN_METHOD_LABEL: &str = "other";

/// Call metrics, shared by all connections.
pub(super) struct RpcCallMetrics {
    metrics: CallMetrics,
    methods: BTreeSet<&'static str>,
}

impl RpcCallMetrics {
    /// Registers the metrics of every method, starting at zero.
    pub(super) fn new(metrics: &Metrics, methods: &Methods) -> Result<Self, MetricsError> {
        let methods: BTreeSet<&'static str> = methods.method_names().collect();
        let kinds: Vec<&str> = methods
            .iter()
            .copied()
            .chain([UNKNOWN_METHOD_LABEL])
            .collect();
        Ok(Self {
            metrics: metrics.calls(&kinds)?,
            methods,
        })
    }

    /// Records a completed call that started at `began`.
    pub(super) fn record(&self, method: &str, is_ok: bool, began: Instant) {
        self.metrics.record(
            self.methods.get(method).unwrap_or(&UNKNOWN_METHOD_LABEL),
            is_ok,
            began,
        );
    }
}
