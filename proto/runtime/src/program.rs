//! The commit and build that `/version` and `wmall_build_info` report. Internal and unstable.

use std::sync::OnceLock;

/// Identifies the running binary. Only the binary's crate knows its commit and features, so it calls [`Program::announce`].
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The Git commit.
    pub commit: &'static str,
    /// `default`, `ledger` or `store`.
    pub build: &'static str,
}

static CURRENT: OnceLock<Program> = OnceLock::new();

impl Program {
    /// Stores the commit and build for this process, and logs them. Call it before the node creates its metrics.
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
