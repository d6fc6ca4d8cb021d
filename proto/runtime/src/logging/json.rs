//! JSON log output: one [`LogLine`] object per line. Its schema is in docs/schemas.json.

use std::fmt;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;
use wmall_traces::{RequestTag, Task};

/// One line of the JSON log.
#[derive(Debug, Serialize, JsonSchema)]
pub struct LogLine {
    /// Time of the event: RFC 3339, in UTC, with microsecond precision.
    time: String,
    /// Severity: `ERROR`, `WARN`, `INFO`, `DEBUG` or `TRACE`.
    level: String,
    /// Role of the process: `metadata-node`, `data-node`, `validator`, or `client` for a CLI command.
    role: String,
    /// Name of the node in the cluster.
    node: String,
    /// Module that logged the event.
    source: String,
    /// Event identifier for labels and alerts: lower-case words joined by `_`. It stays the same when `text` is
    /// reworded.
    code: String,
    /// The log message. It is constant for each kind of event; variable data is in `values`.
    text: String,
    /// ID of the request that caused the event, as printed in a command's error message. Also the trace ID.
    request: Option<String>,
    /// Structured fields of the event. Background work adds its name as `task` (such as `backfill`) and,
    /// where applicable, its `disk` and its placement `group`.
    values: Map<String, Value>,
}

/// Returns the event code of a logging statement: its `name:`, or else a code derived from its
/// text.
///
/// Before rewording an unnamed statement, set `name:` to its current code, so that the code stays
/// stable.
fn event_code(name: &str, text: &str) -> String {
    // The names that `tracing` generates contain a space.
    if !name.contains(' ') {
        return name.into();
    }

    let words = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    words
        .map(str::to_ascii_lowercase)
        .collect::<Vec<_>>()
        .join("_")
}

/// Formats one process's log events as JSON lines.
#[derive(Debug, Clone)]
pub(super) struct JsonLines {
    pub(super) role: String,
    pub(super) node: String,
}

impl JsonLines {
    /// Formats one line, stamped with the current time.
    pub(super) fn format_line(
        &self,
        metadata: &Metadata<'_>,
        name: &str,
        request: Option<RequestTag>,
        mut values: Map<String, Value>,
    ) -> String {
        let mut time = String::new();
        // Writing to a `String` cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));

        let text = values
            .remove("message")
            .and_then(|text| text.as_str().map(String::from));
        let text = text.unwrap_or_default();

        let line = LogLine {
            time,
            level: metadata.level().to_string(),
            role: self.role.clone(),
            node: self.node.clone(),
            source: metadata.target().to_string(),
            code: event_code(name, &text),
            text,
            request: request.map(|id| id.to_string()),
            values,
        };
        serde_json::to_string(&line).unwrap_or_default()
    }
}

impl<S, N> FormatEvent<S, N> for JsonLines
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    N: for<'writer> FormatFields<'writer> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut values = FieldCollector(Map::new());
        event.record(&mut values);

        let request = context.event_scope().and_then(RequestTag::in_scope);
        let task = context.event_scope().and_then(Task::in_scope);
        for (name, value) in task.iter().flat_map(Task::values) {
            values
                .0
                .entry(*name)
                .or_insert_with(|| value.as_str().into());
        }

        writeln!(
            writer,
            "{}",
            self.format_line(event.metadata(), event.metadata().name(), request, values.0)
        )
    }
}

/// Collects the fields of an event.
struct FieldCollector(Map<String, Value>);

impl FieldCollector {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_string(), value.into());
    }
}

impl Visit for FieldCollector {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_code_is_the_name_or_snake_case_text() {
        assert_eq!(
            event_code("event a.rs:1", "a segment was compacted away"),
            "a_segment_was_compacted_away"
        );
        assert_eq!(
            event_code("log event", "`metadata` isn't  known; stopped"),
            "metadata_isn_t_known_stopped"
        );
        assert_eq!(
            event_code("an_old_code", "a reworded message"),
            "an_old_code"
        );
    }
}
