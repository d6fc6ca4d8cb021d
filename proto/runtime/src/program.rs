//! Which build of the program this process runs, for `/version` and `wmall_build_info`. Internal and unstable.

use std::sync::OnceLock;

/// A library cannot know these values, so the program [announces](Program::announce) them.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The Git commit.
    pub commit: &'static str,
    /// `default`, `ledger` or `store`.
    pub build: &'static str,
}

static CURRENT: OnceLock<Program> = OnceLock::new();

impl Program {
    /// Records and logs the values. Call it before starting a node.
    pub fn announce(self) {
        let Self { commit, build } = *CURRENT.get_or_init(|| self);
        let version = env!("CARGO_PKG_VERSION");
        tracing::info!(version, commit, build, "starting");
    }

    pub(crate) fn current() -> Self {
        CURRENT.get().copied().unwrap_or(Self {
            commit: "unknown",
            build: "unknown",
        })
    }
}
