//! Labels for the background work of a process.

use std::fmt::{self, Display};

use tracing::Subscriber;
use tracing_subscriber::registry::{LookupSpan, Scope};

/// The name of a background task, with the disk and placement group that it works on, if any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task(Vec<(&'static str, String)>);

impl Task {
    pub(crate) fn new(
        name: &'static str,
        disk: Option<&dyn Display>,
        group: Option<&dyn Display>,
    ) -> Self {
        let labels = [
            ("task", Some(&name as &dyn Display)),
            ("disk", disk),
            ("group", group),
        ];
        Self(
            labels
                .into_iter()
                .filter_map(|(key, value)| Some((key, value?.to_string())))
                .collect(),
        )
    }

    /// Returns the labels as key-value pairs for log lines.
    pub fn values(&self) -> &[(&'static str, String)] {
        &self.0
    }

    /// Returns the task of the innermost span in `scope` that has one.
    pub fn in_scope<S>(scope: Scope<'_, S>) -> Option<Self>
    where
        S: Subscriber + for<'span> LookupSpan<'span>,
    {
        scope
            .into_iter()
            .find_map(|span| span.extensions().get::<Self>().cloned())
    }
}

impl Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values: Vec<&str> = self.0.iter().map(|(_, value)| value.as_str()).collect();
        f.write_str(&values.join(" "))
    }
}
