//! Work that a process does by itself.

use std::fmt::{self, Display};

use tracing::Subscriber;
use tracing_subscriber::registry::{LookupSpan, Scope};

/// Its name, and the disk and the group that it is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task(Vec<(&'static str, String)>);

impl Task {
    pub(crate) fn new(name: &'static str, disk: Option<&dyn Display>, group: Option<&dyn Display>) -> Self {
        let known = [("task", Some(&name as &dyn Display)), ("disk", disk), ("group", group)];
        Self(known.into_iter().filter_map(|(key, value)| Some((key, value?.to_string()))).collect())
    }

    /// Names and values, for lines of the log.
    pub fn values(&self) -> &[(&'static str, String)] {
        &self.0
    }

    /// That of the innermost span which has one.
    pub fn in_scope<S>(scope: Scope<'_, S>) -> Option<Self>
    where
        S: Subscriber + for<'span> LookupSpan<'span>,
    {
        scope.into_iter().find_map(|span| span.extensions().get::<Self>().cloned())
    }
}

impl Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let values: Vec<&str> = self.0.iter().map(|(_, value)| value.as_str()).collect();
        f.write_str(&values.join(" "))
    }
}
