//! Distributed tracing, which shows where a request spends its time across processes. Also provides the id
//! that identifies a request in errors and log lines, whether or not it is traced ([`RequestTag`]).
//!
//! A trace starts with a CLI command. Calls propagate it to the nodes ([`Carried`]), which continue it
//! through their own calls and disk operations. A node's background work starts traces too ([`task`]). Each
//! process exports its spans as JSON over HTTP to the collector named in its settings ([`TracesConfig`]) or
//! in the OpenTelemetry environment variables
//! (<https://opentelemetry.io/docs/specs/otel/protocol/exporter/>). Without a collector, no trace spans are
//! created and they cost nothing.
//!
//! Spans pass through a bounded queue and are dropped when it is full, so a request never waits for the
//! collector.

#![warn(missing_docs)]

mod carried;
#[cfg(feature = "export")]
mod collector;
mod config;
#[cfg(feature = "export")]
mod export;
mod frame;
mod request;
mod sampling;
mod task;

use std::fmt::Display;

use tracing::Span;

pub use carried::Carried;
pub use config::TracesConfig;
#[cfg(feature = "export")]
pub use export::{collect, finish, layer};
pub use frame::{Frame, stacks};
pub use request::RequestTag;
pub use task::Task;

/// The `tracing` target of the spans that are exported.
const EXPORTED_SPANS_TARGET: &str = "wmall::traces";
/// The `tracing` target of the spans that are not exported and only attach a request id to log lines.
const REQUEST_ID_SPANS_TARGET: &str = "wmall::requests";

/// Gives a CLI process its request id, which covers the whole command, and returns the command's
/// span. Also starts a trace if the request is sampled.
pub fn begin(name: &str) -> Span {
    let request = tracing::error_span!(target: REQUEST_ID_SPANS_TARGET, "command", name);
    let traced = || tracing::debug_span!(target: EXPORTED_SPANS_TARGET, parent: &request, "request", otel.name = name);
    let (id, span) = start_request(name, traced);

    id.set_as_process_request_id();
    id.attach_to(&request);
    span.unwrap_or(request)
}

/// Generates a request id, and creates the root span of its trace if the request is sampled.
fn start_request(name: &str, traced: impl FnOnce() -> Span) -> (RequestTag, Option<Span>) {
    let id = RequestTag::new();
    let span = sampling::is_sampled_request(name, id).then(traced);
    (
        span.as_ref()
            .and_then(carried::sampled_trace_id)
            .unwrap_or(id),
        span,
    )
}

fn is_in_trace() -> bool {
    sampling::is_exporting() && carried::sampled_trace_id(&Span::current()).is_some()
}

/// Starts a background task such as `backfill`, optionally for a disk or a placement group. Log lines within
/// the span name the task ([`Task`]), and the span starts a new trace if it is sampled.
pub fn task(name: &'static str, disk: Option<&dyn Display>, group: Option<&dyn Display>) -> Span {
    let task = Task::new(name, disk, group);
    let request =
        tracing::error_span!(target: REQUEST_ID_SPANS_TARGET, parent: None, "task", %task);
    let traced = || tracing::debug_span!(target: EXPORTED_SPANS_TARGET, parent: &request, "task", otel.name = name, %task);
    let (id, span) = start_request(name, traced);

    id.attach_to(&request);
    request::attach_to_span(&request, task);
    span.unwrap_or(request)
}

/// Returns a span for one step of the current trace, or a disabled span outside a trace.
pub fn step(name: &str) -> Span {
    if !is_in_trace() {
        return Span::none();
    }
    tracing::debug_span!(target: EXPORTED_SPANS_TARGET, "step", otel.name = name)
}

/// Returns a span for an outgoing call in the current trace, or a disabled span outside a trace.
pub fn call(name: &str, peer: &dyn Display) -> Span {
    if !is_in_trace() {
        return Span::none();
    }
    tracing::debug_span!(target: EXPORTED_SPANS_TARGET, "call", otel.name = name, otel.kind = "client", %peer)
}

/// Returns two spans for serving a call. The first attaches the request id to log lines. The second is nested
/// in the first and continues the caller's trace. Each is disabled if there is no request id or no trace,
/// respectively.
pub fn answer(name: &str, peer: &dyn Display, carried: Option<Carried>) -> (Span, Span) {
    let Some(carried) = carried else {
        return (Span::none(), Span::none());
    };

    let id = carried.request_tag();
    let request = tracing::error_span!(target: REQUEST_ID_SPANS_TARGET, "call", call = name, %peer, request = %id);
    id.attach_to(&request);

    if !(carried.is_sampled() && sampling::is_exporting()) {
        return (request, Span::none());
    }

    let span = tracing::debug_span!(
        target: EXPORTED_SPANS_TARGET, parent: &request, "answer", otel.name = name, otel.kind = "server", %peer
    );
    carried.set_as_parent_of(&span);
    (request, span)
}
