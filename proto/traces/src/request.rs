//! Request ids. One id covers a command and all the calls that it causes, in every process.
//!
//! The id appears in the command's errors and in the nodes' log lines about its calls. If the request is
//! traced, the trace id is the request id. The id is stored in the call's span, which is the ancestor of all
//! work done for the call.

use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use opentelemetry_sdk::trace::{IdGenerator, RandomIdGenerator};
use tracing::{Span, Subscriber};
use tracing_subscriber::Registry;
use tracing_subscriber::registry::{LookupSpan, Scope};

/// The id of a request, which is also the id of its trace.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RequestTag(pub(crate) [u8; 16]);

/// The request id of this process, if it is a CLI command.
static PROCESS_REQUEST_ID: OnceLock<RequestTag> = OnceLock::new();

/// Whether a call to a node has carried a request id.
static HAS_SENT_REQUEST_ID: AtomicBool = AtomicBool::new(false);

impl fmt::Display for RequestTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for RequestTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl RequestTag {
    pub(crate) fn new() -> Self {
        Self(RandomIdGenerator::default().new_trace_id().to_bytes())
    }

    /// Returns the request id of this process, if it is a CLI command.
    pub fn own() -> Option<Self> {
        PROCESS_REQUEST_ID.get().copied()
    }

    /// Returns this process's request id ([`Self::own`]) if it has been sent to a node. Before that
    /// it returns `None`, because the id cannot appear in any node's log.
    pub fn sent() -> Option<Self> {
        Self::own().filter(|_| HAS_SENT_REQUEST_ID.load(Ordering::Relaxed))
    }

    pub(crate) fn mark_sent() {
        // Store only if the flag is not set yet. A store on every call would make the threads
        // contend for the cache line.
        if !HAS_SENT_REQUEST_ID.load(Ordering::Relaxed) {
            HAS_SENT_REQUEST_ID.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn set_as_process_request_id(self) {
        // A process runs only one command, so the id is set only once.
        let _ = PROCESS_REQUEST_ID.set(self);
    }

    /// Returns the id of the request that the current span belongs to, or else the process's own id.
    pub(crate) fn current() -> Option<Self> {
        let find = |(id, dispatch): (&tracing::Id, &tracing::Dispatch)| {
            let registry = dispatch.downcast_ref::<Registry>()?;
            Self::in_scope(registry.span(id)?.scope())
        };

        Span::current()
            .with_subscriber(find)
            .flatten()
            .or_else(Self::own)
    }

    /// Returns the request id of the innermost span in `scope` that has one.
    pub fn in_scope<S>(scope: Scope<'_, S>) -> Option<Self>
    where
        S: Subscriber + for<'span> LookupSpan<'span>,
    {
        scope
            .into_iter()
            .find_map(|span| span.extensions().get::<Self>().copied())
    }

    /// Attaches this id to `span`, so that all work within the span belongs to the request.
    pub(crate) fn attach_to(self, span: &Span) {
        attach_to_span(span, self);
    }
}

/// Stores `value` in the span's extensions, where nested spans can find it.
pub(crate) fn attach_to_span<T: Send + Sync + 'static>(span: &Span, value: T) {
    span.with_subscriber(|(id, dispatch)| {
        let registry = dispatch.downcast_ref::<Registry>();
        if let Some(span) = registry.and_then(|registry| registry.span(id)) {
            span.extensions_mut().replace(value);
        }
    });
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[test]
    fn nested_span_inherits_request_id() {
        let subscriber = tracing_subscriber::registry().with(tracing_subscriber::fmt::layer());
        tracing::subscriber::with_default(subscriber, || {
            assert_eq!(RequestTag::current(), None);

            let id = RequestTag::new();
            let span = tracing::error_span!("call");
            id.attach_to(&span);
            let _within = span.entered();
            let _deeper = tracing::error_span!("step").entered();
            assert_eq!(RequestTag::current(), Some(id));
        });

        assert_eq!(RequestTag([1; 16]).to_string(), "01".repeat(16));
    }
}
