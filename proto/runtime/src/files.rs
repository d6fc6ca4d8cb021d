//! Raises and checks the limit on open files. The soft limit is a relic of `select`, and often 1,024; the
//! hard limit is the one that the operator or the distribution intends.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::metrics::{self, Metrics, MetricsError};

/// Raises the soft limit on open files to the hard limit. Returns the limit now in effect, or `u64::MAX` if
/// unlimited.
pub fn raise_limit() -> u64 {
    let before = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: before.maximum,
        maximum: before.maximum,
    };
    if before.current != before.maximum
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        tracing::warn!(
            name: "the_limit_of_open_files_can_t_be_raised",
            %error,
            "cannot raise the limit on open files"
        );
    }

    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// File descriptors reserved for everything other than disks: sockets, connections to the operations
/// endpoint, logs and directories.
const RESERVED_FDS: u64 = 512;

/// The limit on open files is too low for the configured disks.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the process may need {needed} open files, but the limit is {limit}")]
pub struct TooFewFiles {
    /// File descriptors required: those for the disks plus `RESERVED_FDS`.
    pub needed: u64,
    /// The hard limit on open files.
    pub limit: u64,
}

/// Checks that the open-file `limit` allows for the `of_disks` descriptors that the disks need,
/// plus `RESERVED_FDS`. Reaching the limit later would be serious: a disk's index that fails to
/// open a file is unusable until the next start.
pub fn check_limit(limit: u64, of_disks: u64) -> Result<(), TooFewFiles> {
    let needed = of_disks.saturating_add(RESERVED_FDS);
    if limit < needed {
        Err(TooFewFiles { needed, limit })
    } else {
        Ok(())
    }
}

/// Exports the limit as the `wmall_open_files_limit` metric.
pub fn show_limit(metrics: &Metrics, limit: u64) -> Result<(), MetricsError> {
    let gauge = metrics.gauge(
        "wmall_open_files_limit",
        "Maximum number of files that the process may have open.",
    )?;
    metrics::set(&gauge, limit);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_hard_limit() {
        let limit = raise_limit();
        let now = getrlimit(Resource::Nofile);
        assert_eq!(
            (now.current, limit),
            (now.maximum, now.maximum.unwrap_or(u64::MAX))
        );
    }

    #[test]
    fn limit_must_cover_disk_and_reserved_descriptors() {
        assert_eq!(check_limit(1024, 512), Ok(()));
        assert_eq!(
            check_limit(1024, 513),
            Err(TooFewFiles {
                needed: 1025,
                limit: 1024
            })
        );
    }
}
