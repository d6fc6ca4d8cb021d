//! One step that an operator can take against a finding.

use schemars::JsonSchema;
use serde::Serialize;

/// A remedy such as "restart NODE" is listed once per affected node, disk or job, for at most this
/// many of them.
pub(crate) const MAX_SUBJECTS_PER_REMEDY: usize = 3;

/// One step towards removing a cause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Remedy {
    /// What the step does, and when to take it.
    pub purpose: String,
    /// The command to run, if the step has one.
    pub command: Option<String>,
}

impl std::fmt::Display for Remedy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.command {
            Some(command) => write!(f, "{}: `{command}`", self.purpose),
            None => f.write_str(&self.purpose),
        }
    }
}

pub(crate) fn command_remedy(purpose: String, command: impl Into<String>) -> Remedy {
    Remedy {
        purpose,
        command: Some(command.into()),
    }
}

pub(crate) fn advice_remedy(purpose: String) -> Remedy {
    Remedy {
        purpose,
        command: None,
    }
}
