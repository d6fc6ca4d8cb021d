//! Releases and feature levels, which allow rolling upgrades.
//!
//! The cluster's feature level is a number in its replicated state. New commands, roles and formats stay
//! disabled until the cluster reaches the level that introduces them. Two releases can therefore run side by
//! side, and a process can be rolled back. An operator raises the level once every process supports the next
//! one. The level never decreases.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ErrorCode, RpcError};

/// Each feature level with a description of what it enables. Add new levels here.
pub const LEVELS: &[(u32, &str)] = &[
    (1, "all features that predate feature levels"),
    (
        2,
        "the `viewer` role: read-only operators who can see the cluster but not its files or users",
    ),
    (
        3,
        "importing objects with their original times (`wmall migrate`), and purging removed objects",
    ),
    (
        4,
        "batches, which store and read many small files in one call",
    ),
    (
        5,
        "gateways: access keys, public buckets, object attributes and multipart uploads",
    ),
    (6, "read grants, which `wmall user grants on` then enforces"),
    (
        7,
        "safer restores, sealed objects that are bound to their names, and quotas that count shared chunks once",
    ),
    (
        8,
        "mirrors with versions, repair from any good copy, expiry events, usage history, and joining through any metadata node",
    ),
    (
        9,
        "weights that follow the sizes of disks, upload leases, the history of the load, grades that follow failed \
         reads, accepting a loss, `wmall repair resume`, replacing the CA, backups on the data nodes, \
         multipart uploads that complete at once with any part size, and snapshots of directories",
    ),
];

/// Error hint for data that was written by the first release.
pub const MIGRATE_HINT: &str = "run that cluster with its old binary, and copy its content into a new cluster with \
                                `wmall migrate` (docs/guides/migrate.md)";

/// First feature level with the `viewer` role.
pub const VIEWERS: u32 = 2;

/// The first level with [`NameCommand::Import`] and [`NameCommand::Purge`].
///
/// [`NameCommand::Import`]: crate::rpc::NameCommand::Import
/// [`NameCommand::Purge`]: crate::rpc::NameCommand::Purge
pub const IMPORTS: u32 = 3;
/// The first level at which the length of an error message has no effect on the replicated state.
pub const FIXED_ERROR_COST: u32 = 3;
/// The first level with [batches](crate::rpc::batch).
pub const BATCHES: u32 = 4;
/// The first level with gateways, [access keys](crate::access_key) and [attributes](crate::attributes).
pub const GATEWAYS: u32 = 5;
/// The first level with [read grants](crate::grant).
pub const GRANTS: u32 = 6;
/// The first level with sealed buckets.
pub const SEALED_BUCKETS: u32 = 6;
/// The first feature level at which clients, and not only gateways, may store attributes with an
/// object. Clients use attributes to bind a sealed object to its name, and to hold the keys of
/// private records.
pub const CLIENT_ATTRIBUTES: u32 = 7;
/// The first feature level at which chunks that a replaced object version shares with the next
/// version count only once towards the bucket's quota.
pub const SHARED_VERSIONS: u32 = 7;
/// The first level at which a metadata restore suspends access keys and public buckets, and merges
/// the revocations known to the data nodes.
pub const GUARDED_RESTORES: u32 = 7;
/// The first level at which followers forward calls, and the leader measures the links between nodes.
pub const WIDE_AREA: u32 = 7;
/// The first level with moves between pools, lifecycle rules, mirror reports and imported access
/// keys.
pub const LIFECYCLE: u32 = 7;
/// The first level with versioning, locks, tags, CORS and rights by prefix.
pub const VERSIONS: u32 = 7;
/// The first level at which followers forward join requests. Internal and unstable.
#[doc(hidden)]
pub const FORWARDED_JOINS_LEVEL: u32 = 8;
/// The first feature level at which a mirror's copy of an object records when the original was
/// written, and a copy can be used to repair a lost file. Internal and unstable.
#[doc(hidden)]
pub const COPY_ORIGINS_LEVEL: u32 = 8;
/// The first feature level at which the periods that users set start at wall-clock time if the
/// cluster clock lags behind it. Internal and unstable.
#[doc(hidden)]
pub const WALL_CLOCK_PERIODS_LEVEL: u32 = 8;
/// The first level at which lifecycle expiry waits for mirrors and records an event. Internal and
/// unstable.
#[doc(hidden)]
pub const MIRROR_AWARE_EXPIRY_LEVEL: u32 = 8;
/// The first feature level at which undeleting an object removes its delete markers, and succeeds
/// even if the bucket's quota is used up. Internal and unstable.
#[doc(hidden)]
pub const DELETE_MARKER_UNDO_LEVEL: u32 = 8;
/// The first level that stores a lifecycle configuration as it was written.
/// Internal and unstable.
#[doc(hidden)]
pub const LIFECYCLE_TEXT_LEVEL: u32 = 8;
/// The first level with usage history and the activity counters of data nodes. Internal and
/// unstable.
#[doc(hidden)]
pub const USAGE_HISTORY_LEVEL: u32 = 8;
/// The first level at which a disk's weight follows its size. Internal and unstable.
#[doc(hidden)]
pub const SIZED_WEIGHTS_LEVEL: u32 = 9;
/// The first level with upload leases. Internal and unstable.
#[doc(hidden)]
pub const LEASES_LEVEL: u32 = 9;
/// The first level at which the history of the load is replicated. Internal and unstable.
#[doc(hidden)]
pub const LOAD_HISTORY_LEVEL: u32 = 9;
/// The first level at which the leader examines chunks, and operators accept losses and resume repairs. Internal and
/// unstable.
#[doc(hidden)]
pub const DAMAGE_LEVEL: u32 = 9;
/// The first level at which the CA can be replaced, and revocations are kept until their list is full. Internal and
/// unstable.
#[doc(hidden)]
pub const TRUST_LEVEL: u32 = 9;
/// The first level at which the data nodes keep backups of the metadata. Internal and unstable.
#[doc(hidden)]
pub const BACKUP_LEVEL: u32 = 9;
/// The first level at which gateways cut the parts of a multipart upload on the object's grid, and large uploads count
/// once towards a quota. Internal and unstable.
#[doc(hidden)]
pub const LARGE_UPLOADS_LEVEL: u32 = 9;
/// The first level at which data nodes are sent archived items of the commit feed. Internal and unstable.
#[doc(hidden)]
pub const FEED_ARCHIVE_LEVEL: u32 = 9;
/// The first level at which the response cache evicts before it is full. Internal and unstable.
#[doc(hidden)]
pub const CACHE_HEADROOM_LEVEL: u32 = 9;
/// The first level with guarded removals, which snapshots of directories need. Internal and unstable.
#[doc(hidden)]
pub const GUARDED_REMOVALS_LEVEL: u32 = 9;

/// Oldest feature level that this release supports.
const OLDEST_LEVEL: u32 = 1;
const NEWEST_LEVEL: u32 = LEVELS[LEVELS.len() - 1].0;

/// The release that a process runs, and the feature levels that it supports.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Release {
    /// Version, such as `0.1.0`. At most 32 bytes.
    pub version: String,
    /// Oldest feature level that the release supports.
    pub oldest_level: u32,
    /// Newest feature level that the release supports.
    pub newest_level: u32,
}

impl Release {
    /// Maximum length of a version string, in bytes.
    pub const MAX_VERSION: usize = 32;

    /// Returns the release of this process.
    pub fn own() -> Self {
        let version = env!("CARGO_PKG_VERSION").to_string();
        Self {
            version,
            oldest_level: OLDEST_LEVEL,
            newest_level: newest(),
        }
    }

    /// Returns an explanation if `level` is too new for this release, or `None` otherwise. `what` names the
    /// process in the message.
    pub fn lacks(&self, what: &dyn fmt::Display, level: u32) -> Option<String> {
        let known = self.newest_level;
        let reason = || {
            format!("{what} runs release {self}, which supports feature levels only up to {known}")
        };
        (known < level).then(reason)
    }

    /// Checks that this release supports the cluster's feature `level`. `what` names the process in the
    /// message.
    ///
    /// # Errors
    ///
    /// Fails with [`ErrorCode::OtherRelease`] if the level is too old or too new.
    pub fn check(&self, what: &dyn fmt::Display, level: u32) -> Result<(), RpcError> {
        if (self.oldest_level..=self.newest_level).contains(&level) {
            return Ok(());
        }

        let Self {
            version,
            oldest_level,
            newest_level,
        } = self;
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
    NEWEST_LEVEL
}

#[cfg(feature = "testing")]
use pretended::newest;

/// Lets a test process pretend to be an earlier release.
#[cfg(feature = "testing")]
pub mod pretended {
    use std::sync::atomic::{AtomicU32, Ordering};

    static NEWEST: AtomicU32 = AtomicU32::new(super::NEWEST_LEVEL);

    pub(super) fn newest() -> u32 {
        NEWEST.load(Ordering::Relaxed)
    }

    /// Makes this process report `level` as the newest feature level that it supports.
    pub fn know_up_to(level: u32) {
        NEWEST.store(level, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_consecutive_and_range_checked() {
        assert!(
            LEVELS
                .iter()
                .zip(1..)
                .all(|((level, _), number)| *level == number)
        );

        let release = Release {
            version: "0.3.0".into(),
            oldest_level: 2,
            newest_level: 4,
        };
        let check = |level| {
            release
                .check(&"data-1", level)
                .map_err(|error| (error.code, error.hint))
        };

        assert_eq!((check(2), check(4)), (Ok(()), Ok(())));
        assert!(
            check(5).is_err_and(
                |(code, hint)| code == ErrorCode::OtherRelease && hint.contains("later")
            )
        );
        assert!(check(1).is_err_and(|(_, hint)| hint.contains("earlier")));
    }
}
