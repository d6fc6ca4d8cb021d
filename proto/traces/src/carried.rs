//! Propagates the request id and trace context between processes.

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

use crate::request::RequestTag;
use crate::{EXPORTED_SPANS_TARGET, sampling};

/// The trace context that is sent with a call: the request id and the id of the calling span. The span id is
/// zero if the trace is not sampled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Carried {
    trace: [u8; 16],
    span: [u8; 8],
}

impl Carried {
    /// Encoded size in bytes: the trace id followed by the span id.
    pub const BYTES: usize = 24;

    /// Returns the context to send with a call made in `span`, or `None` if the call belongs to no request.
    pub fn by(span: &Span) -> Option<Self> {
        RequestTag::mark_sent();

        let span_context = sampled_context(span);
        let traced = span_context.map(|f| Self {
            trace: f.trace_id().to_bytes(),
            span: f.span_id().to_bytes(),
        });
        traced.or_else(|| {
            RequestTag::current().map(|id| Self {
                trace: id.0,
                span: [0; 8],
            })
        })
    }

    pub(crate) fn request_tag(self) -> RequestTag {
        RequestTag(self.trace)
    }

    pub(crate) fn is_sampled(self) -> bool {
        self.span != [0; 8]
    }

    /// Decodes a trace context.
    pub fn from_bytes(bytes: [u8; Self::BYTES]) -> Self {
        let mut trace = [0; 16];
        let mut span = [0; 8];
        let (first, second) = bytes.split_at(trace.len());
        trace.copy_from_slice(first);
        span.copy_from_slice(second);
        Self { trace, span }
    }

    /// Encodes the trace context.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        let (first, second) = bytes.split_at_mut(self.trace.len());
        first.copy_from_slice(&self.trace);
        second.copy_from_slice(&self.span);
        bytes
    }

    /// Makes `span` a child of the remote caller's span.
    pub(crate) fn set_as_parent_of(self, span: &Span) {
        let trace = TraceId::from_bytes(self.trace);
        let parent = SpanId::from_bytes(self.span);
        let remote = SpanContext::new(
            trace,
            parent,
            TraceFlags::SAMPLED,
            true,
            TraceState::default(),
        );

        // Fails only if this process does not collect spans.
        let _ = span.set_parent(Context::new().with_remote_span_context(remote));
    }
}

/// Returns the span's OpenTelemetry context if its trace is sampled.
fn sampled_context(span: &Span) -> Option<SpanContext> {
    if !sampling::is_exporting()
        || span
            .metadata()
            .is_none_or(|of| of.target() != EXPORTED_SPANS_TARGET)
    {
        return None;
    }

    let context = span.context();
    let span_context = context.span().span_context().clone();
    (span_context.is_valid() && span_context.is_sampled()).then_some(span_context)
}

/// Returns the id of the span's trace if the trace is sampled.
pub(crate) fn sampled_trace_id(span: &Span) -> Option<RequestTag> {
    sampled_context(span).map(|found| RequestTag(found.trace_id().to_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_context_round_trips() {
        let bytes = std::array::from_fn(|n| n as u8);
        assert_eq!(Carried::from_bytes(bytes).to_bytes(), bytes);
        assert_eq!(Carried::by(&Span::none()), None);
    }
}
