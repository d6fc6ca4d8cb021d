//! Traces: where a request spends its time, in all processes that it passes through; and the id by which
//! errors and log lines name it, whether it is traced or not ([`RequestTag`]).
//!
//! A trace begins with a command of the CLI. Its calls carry it to the nodes ([`Carried`]), which continue it
//! in their own calls and down to their disks. What a node does by itself begins a trace too ([`task`]). Each
//! process sends its spans to the collector that its settings name ([`TracesConfig`]), or the variables of
//! OpenTelemetry (<https://opentelemetry.io/docs/specs/otel/protocol/exporter/>), over HTTP and as JSON.
//! Without one there are no spans, and they cost nothing.
//!
//! A queue of bounded length stands between requests and the collector, and what does not fit in is dropped:
//! no request waits for a collector.

#![warn(missing_docs)]

mod carried;
mod collector;
mod config;
mod export;
mod frame;
mod request;
mod task;

use std::fmt::Display;

use tracing::Span;

pub use carried::Carried;
pub use config::TracesConfig;
pub use export::{collect, finish, layer};
pub use frame::{Frame, stacks};
pub use request::RequestTag;
pub use task::Task;

/// The target of all spans here.
const TARGET: &str = "wmall::traces";
/// The target of those that are no part of a trace, and tell the log whose request it speaks of.
const REQUESTS: &str = "wmall::requests";

/// The beginning of the one request that this process makes, and of its trace.
pub fn begin(name: &str) -> Span {
    let request = tracing::error_span!(target: REQUESTS, "command", name);
    let traced = || tracing::debug_span!(target: TARGET, parent: &request, "request", otel.name = name);
    let (id, span) = draw(name, traced);
    id.set_own();
    id.mark(&request);
    span.unwrap_or(request)
}

/// The id of a new request, and the first span of its trace if it is drawn for one.
fn draw(name: &str, traced: impl FnOnce() -> Span) -> (RequestTag, Option<Span>) {
    let id = RequestTag::new();
    let span = export::is_drawn(name, id).then(traced);
    (span.as_ref().and_then(carried::trace_of).unwrap_or(id), span)
}

fn is_in_trace() -> bool {
    export::is_collected() && carried::trace_of(&Span::current()).is_some()
}

/// Something that a process does by itself, as `backfill`, at a disk or for a group. What the log says
/// meanwhile names it ([`Task`]), and it begins a trace.
pub fn task(name: &'static str, disk: Option<&dyn Display>, group: Option<&dyn Display>) -> Span {
    let task = Task::new(name, disk, group);
    let request = tracing::error_span!(target: REQUESTS, parent: None, "task", %task);
    let traced = || tracing::debug_span!(target: TARGET, parent: &request, "task", otel.name = name, %task);
    let (id, span) = draw(name, traced);
    id.mark(&request);
    request::mark(&request, task);
    span.unwrap_or(request)
}

/// A step of the present trace; none outside of one.
pub fn step(name: &str) -> Span {
    if !is_in_trace() {
        return Span::none();
    }
    tracing::debug_span!(target: TARGET, "step", otel.name = name)
}

/// A call to another process, as a step of the present trace; none outside of one.
pub fn call(name: &str, peer: &dyn Display) -> Span {
    if !is_in_trace() {
        return Span::none();
    }
    tracing::debug_span!(target: TARGET, "call", otel.name = name, otel.kind = "client", %peer)
}

/// The answer to a call: what the log says meanwhile is about its request, and the second span is its part of
/// the trace, within the first. None where there is no request, or no trace.
pub fn answer(name: &str, peer: &dyn Display, carried: Option<Carried>) -> (Span, Span) {
    let Some(carried) = carried else { return (Span::none(), Span::none()) };
    let id = carried.request();
    let request = tracing::error_span!(target: REQUESTS, "call", call = name, %peer, request = %id);
    id.mark(&request);
    if !(carried.is_traced() && export::is_collected()) {
        return (request, Span::none());
    }
    let span = tracing::debug_span!(
        target: TARGET, parent: &request, "answer", otel.name = name, otel.kind = "server", %peer
    );
    carried.continue_in(&span);
    (request, span)
}
