//! Lines of the log for machines: one JSON object each, in the form of [`LogLine`], which docs/schemas.json
//! has.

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

/// A line.
#[derive(Debug, Serialize, JsonSchema)]
pub struct LogLine {
    /// RFC 3339, in UTC, to the microsecond.
    time: String,
    /// `ERROR`, `WARN`, `INFO`, `DEBUG` or `TRACE`.
    level: String,
    /// `metadata-node`, `data-node`, `validator`, or `client` for a command.
    role: String,
    /// The process, as the cluster knows it.
    node: String,
    /// The part of the program that speaks.
    source: String,
    /// The event, for labels and alarms: its words in lower case, joined by `_`.
    code: String,
    /// The event in words. They stay the same whatever the values are.
    text: String,
    /// The request that it happened for, as the command's error names it. It is the trace's id as well.
    request: Option<String>,
    /// Names and values. What a process does by itself has its name in `task`, as `backfill`, and where it
    /// is about one, its `disk` and its `group`.
    values: Map<String, Value>,
}

fn code_of(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.map(str::to_ascii_lowercase).collect::<Vec<_>>().join("_")
}

/// Writes such lines for one process.
#[derive(Debug, Clone)]
pub(super) struct JsonLines {
    pub(super) role: String,
    pub(super) node: String,
}

impl JsonLines {
    /// A line of now.
    pub(super) fn line(
        &self,
        of: &Metadata<'_>,
        request: Option<RequestTag>,
        mut values: Map<String, Value>,
    ) -> String {
        let mut time = String::new();
        // It is written into memory.
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        let text = values.remove("message").and_then(|text| text.as_str().map(String::from));
        let text = text.unwrap_or_default();
        let line = LogLine {
            time,
            level: of.level().to_string(),
            role: self.role.clone(),
            node: self.node.clone(),
            source: of.target().to_string(),
            code: code_of(&text),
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
        let mut values = Values(Map::new());
        event.record(&mut values);
        let request = context.event_scope().and_then(RequestTag::in_scope);
        let task = context.event_scope().and_then(Task::in_scope);
        for (name, value) in task.iter().flat_map(Task::values) {
            values.0.entry(*name).or_insert_with(|| value.as_str().into());
        }
        writeln!(writer, "{}", self.line(event.metadata(), request, values.0))
    }
}

/// Gathers the values of an event.
struct Values(Map<String, Value>);

impl Values {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        self.0.insert(field.name().to_string(), value.into());
    }
}

impl Visit for Values {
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
    fn a_code_is_one_word() {
        assert_eq!(code_of("a segment was compacted away"), "a_segment_was_compacted_away");
        assert_eq!(code_of("`metadata` isn't  known; stopped"), "metadata_isn_t_known_stopped");
    }
}
