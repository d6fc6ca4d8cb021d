//! Releases, and the feature levels by which a cluster is upgraded one process at a time.
//!
//! The level of a cluster is a number in its replicated state. Commands, roles and formats that a release
//! brings are used from the level on that names them, and not before: so processes of two releases run side
//! by side, and the older one can be put back. An operator raises the level once every process knows the next
//! one. It never goes down.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ErrorCode, RpcError};

/// Each level, with the features that it brings. A new one is a line here.
pub const LEVELS: &[(u32, &str)] = &[
    (1, "all features that predate feature levels"),
    (2, "the `viewer` role: read-only operators who can see the cluster but not its files or users"),
    (3, "importing objects with their original times (`wmall migrate`), and purging removed objects"),
];

/// What to do with data of the first release, for error messages.
pub const MIGRATE_HINT: &str = "run that cluster with its old binary, and copy its content into a new cluster with \
                                `wmall migrate` (docs/guides/migrate.md)";

/// The level from which on there are viewers.
pub const VIEWERS: u32 = 2;

/// The first level with [`NameCommand::Import`] and [`NameCommand::Purge`].
///
/// [`NameCommand::Import`]: crate::rpc::NameCommand::Import
/// [`NameCommand::Purge`]: crate::rpc::NameCommand::Purge
pub const IMPORTS: u32 = 3;
/// The oldest level at which this release runs.
const OLDEST: u32 = 1;
const NEWEST: u32 = LEVELS[LEVELS.len() - 1].0;

/// The release of a process.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Release {
    /// Its version, such as `0.1.0`; at most 32 bytes.
    pub version: String,
    /// The oldest feature level at which it runs.
    pub oldest_level: u32,
    /// The newest one that it knows.
    pub newest_level: u32,
}

impl Release {
    /// The most bytes of a version.
    pub const MAX_VERSION: usize = 32;

    /// That of this process.
    pub fn own() -> Self {
        let version = env!("CARGO_PKG_VERSION").to_string();
        Self { version, oldest_level: OLDEST, newest_level: newest() }
    }

    /// Says that a process does not know a level; none if it does. `what` names it.
    pub fn lacks(&self, what: &dyn fmt::Display, level: u32) -> Option<String> {
        let known = self.newest_level;
        let reason =
            || format!("{what} runs release {self}, which supports feature levels only up to {known}");
        (known < level).then(reason)
    }

    /// Refuses a process that does not run at the level of its cluster. `what` names it.
    pub fn check(&self, what: &dyn fmt::Display, level: u32) -> Result<(), RpcError> {
        if (self.oldest_level..=self.newest_level).contains(&level) {
            return Ok(());
        }
        let Self { version, oldest_level, newest_level } = self;
        let reason = format!(
            "{what} runs release {version}, which supports feature levels {oldest_level} to \
             {newest_level}; the cluster is at level {level}"
        );
        let hint = if level > *newest_level {
            "install a later release; a cluster's feature level cannot be lowered"
        } else {
            "install an earlier release first, and raise the feature level with `wmall upgrade finalize`"
        };
        Err(RpcError::new(ErrorCode::OtherRelease, reason).hint(hint))
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.version)
    }
}

#[cfg(not(feature = "testing"))]
fn newest() -> u32 {
    NEWEST
}

#[cfg(feature = "testing")]
use pretended::newest;

/// A process of the tests that passes for one of an earlier release.
#[cfg(feature = "testing")]
pub mod pretended {
    use std::sync::atomic::{AtomicU32, Ordering};

    static NEWEST: AtomicU32 = AtomicU32::new(super::NEWEST);

    pub(super) fn newest() -> u32 {
        NEWEST.load(Ordering::Relaxed)
    }

    /// From now on this process knows no level above this one.
    pub fn know_up_to(level: u32) {
        NEWEST.store(level, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_follow_each_other_and_a_release_runs_at_those_that_it_knows() {
        assert!(LEVELS.iter().zip(1..).all(|((level, _), number)| *level == number));
        let release = Release { version: "0.3.0".into(), oldest_level: 2, newest_level: 4 };
        let judge = |level| release.check(&"data-1", level).map_err(|error| (error.code, error.hint));
        assert_eq!((judge(2), judge(4)), (Ok(()), Ok(())));
        assert!(
            judge(5).is_err_and(|(code, hint)| code == ErrorCode::OtherRelease && hint.contains("later"))
        );
        assert!(judge(1).is_err_and(|(_, hint)| hint.contains("earlier")));
    }
}
