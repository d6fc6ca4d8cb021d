//! Raises the cluster's feature level, and checks that releases and commands are compatible with it.

use wmall_proto::release::{
    BATCHES, GATEWAYS, GRANTS, IMPORTS, LEASES_LEVEL, Release, SEALED_BUCKETS, VIEWERS,
};
use wmall_proto::rpc::{NameCommand, Registration, Response};
use wmall_proto::versions::{MAX_TAGS, VersionChange, check_tags};
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};

use crate::context::{CommandResult, Context};
use crate::{Derived, State};

impl Context<'_> {
    /// Rejects a data node whose release does not support the cluster's feature level.
    pub(crate) fn check_release(&self, registration: &Registration) -> Result<(), RpcError> {
        let Registration { node, release, .. } = registration;
        if release.version.len() > Release::MAX_VERSION {
            return Err(RpcError::new(
                ErrorCode::OutOfBounds,
                "the release version is longer than 32 bytes",
            ));
        }

        match self.derived.counters.feature_level {
            0 => Ok(()),
            level => release
                .check(node, level)
                .map_err(|refused| add_release_hint(refused, self.derived, level)),
        }
    }

    /// Raises the feature level if every data node supports it. A node that is down is checked by its last
    /// registration, since it must be able to rejoin.
    pub(crate) fn raise_feature_level(&mut self, level: u32) -> CommandResult {
        let present = self.derived.counters.feature_level;
        if level == present {
            return Ok(Response::Done);
        }
        if level < present {
            let reason =
                format!("the cluster is at feature level {present}, which cannot be lowered");
            return Err(RpcError::new(ErrorCode::PreconditionFailed, reason).into());
        }

        for node in self.derived.topology.nodes.keys() {
            let release = self
                .derived
                .starts
                .get(node)
                .and_then(|starts| starts.release.as_ref());
            let reason = match release.map(|release| release.lacks(node, level)) {
                Some(None) => continue,
                Some(Some(reason)) => reason,
                None => {
                    format!("{node} has not reported its release since the metadata was restored")
                }
            };
            return Err(RpcError::new(ErrorCode::Unsafe, reason)
                .hint("upgrade the node first; `wmall upgrade status` lists each node's release")
                .into());
        }

        if present == 0 && level >= GRANTS {
            // Enforce read grants from the start in a new cluster, since it has no clients of
            // earlier releases that lack support for them.
            self.set_grant_enforcement(true)?;
        }
        if present < LEASES_LEVEL && level >= LEASES_LEVEL {
            self.enable_leases();
        }
        self.derived.counters.feature_level = level;
        Ok(Response::Done)
    }
}

/// Adds a hint that names a release to install, if any data node runs one that supports `level`.
fn add_release_hint(refused: RpcError, known: &Derived, level: u32) -> RpcError {
    let releases = known
        .starts
        .values()
        .filter_map(|starts| starts.release.as_ref());
    let fits = |release: &&Release| (release.oldest_level..=release.newest_level).contains(&level);
    match releases.filter(fits).map(|release| &release.version).min() {
        Some(version) => refused.hint(format!(
            "install release {version}, which other nodes run at this feature level"
        )),
        None => refused,
    }
}

impl State {
    /// Fails if this process's release does not support the cluster's feature level. `what` names the process
    /// in the error.
    pub fn check_release(&self, what: &NodeName) -> Result<(), RpcError> {
        match self.feature_level() {
            // No leader has set the level yet.
            0 => Ok(()),
            level => {
                let refused = Release::own().check(what, level);
                refused.map_err(|refused| add_release_hint(refused, &self.read(), level))
            }
        }
    }

    /// Returns the cluster's feature level, or 0 if no leader has set it yet.
    pub fn feature_level(&self) -> u32 {
        self.read().counters.feature_level
    }

    /// Rejects a role that the current feature level does not allow. Call it before proposing a command that
    /// names the role, since members on older releases could not decode that entry.
    pub fn check_role(&self, role: Role) -> Result<(), RpcError> {
        match role {
            Role::Viewer => self.require_level(VIEWERS, "viewers"),
            Role::Gateway => self.check_gateways(),
            _ => Ok(()),
        }
    }

    /// Fails unless the cluster's feature level supports gateways, access keys and public buckets.
    /// See [`Self::check_role`] for when to call it.
    pub fn check_gateways(&self) -> Result<(), RpcError> {
        self.check_level_is_set()?;
        self.require_level(GATEWAYS, "gateways, access keys and public buckets")
    }

    /// Fails unless the cluster's feature level supports turning read grants on or off. See
    /// [`Self::check_role`] for when to call it.
    pub fn check_grants(&self) -> Result<(), RpcError> {
        self.check_level_is_set()?;
        self.require_level(GRANTS, "read grants")
    }

    /// Fails unless the cluster's feature level supports moves between pools, lifecycle rules,
    /// mirrors and imported keys. See [`Self::check_role`] for when to call it.
    pub fn check_lifecycle(&self) -> Result<(), RpcError> {
        self.check_level_is_set()?;
        self.require_level(
            wmall_proto::release::LIFECYCLE,
            "moves, lifecycle rules, monitored mirrors and imported keys",
        )
    }

    /// Fails unless the cluster's feature level supports object versions and the bucket settings
    /// that S3 clients configure. See [`Self::check_role`] for when to call it.
    pub fn check_versions(&self) -> Result<(), RpcError> {
        self.check_level_is_set()?;
        self.require_level(
            wmall_proto::release::VERSIONS,
            "versions, locks, tags, CORS and rights by prefix",
        )
    }

    /// Fails unless the cluster's feature level supports `AllowAccess` and `MergeRevocations`, the
    /// commands that follow a metadata restore. See [`Self::check_role`] for when to call it.
    pub fn check_guarded_restores(&self) -> Result<(), RpcError> {
        self.require_level(wmall_proto::release::GUARDED_RESTORES, "holds on access")
    }

    /// Fails if the keyring is too large, or the cluster's feature level does not support sealed
    /// buckets. See [`Self::check_role`] for when to call it.
    pub fn check_keyring(&self, keyring: &[u8]) -> Result<(), RpcError> {
        const MAX_KEYRING_BYTES: usize = 64 << 10;
        wmall_proto::rpc::batch::check_limit(
            "bytes per keyring",
            keyring.len(),
            MAX_KEYRING_BYTES,
        )?;
        self.check_level_is_set()?;
        self.require_level(SEALED_BUCKETS, "sealed buckets")
    }

    /// Fails if the cluster's feature level does not support `command`, or if its attributes or
    /// tags are invalid. See [`Self::check_role`] for when to call it.
    pub fn check_name_command(&self, command: &NameCommand) -> Result<(), RpcError> {
        match command {
            NameCommand::Import { .. } | NameCommand::Purge { .. } => {
                self.require_level(IMPORTS, "imports and purges of removed objects")
            }
            NameCommand::BeginMultipart(.., attributes) => {
                self.check_gateways().and_then(|()| attributes.check())
            }
            NameCommand::Version(_, VersionChange::Tags(tags)) => self
                .check_versions()
                .and_then(|()| check_tags(tags, MAX_TAGS)),
            NameCommand::Version(_, VersionChange::CopyMarker(_)) => self.require_level(
                wmall_proto::release::COPY_ORIGINS_LEVEL,
                "copies of versions",
            ),
            NameCommand::Version(..) => self.check_versions(),
            NameCommand::RemoveGuarded { .. } | NameCommand::RenewRetention(..) => self
                .require_level(
                    wmall_proto::release::GUARDED_REMOVALS_LEVEL,
                    "snapshots of directories",
                ),
            NameCommand::AbortMultipart(..) => self.check_gateways(),
            _ => Ok(()),
        }
    }

    /// Rejects batches until every node supports them. Clients also use the result to learn whether
    /// the data nodes accept batches.
    pub fn check_batches(&self) -> Result<(), RpcError> {
        self.check_level_is_set()?;
        self.require_level(BATCHES, "batches")
    }

    /// Fails with the retryable `Busy` while a new cluster has no feature level yet. Callers would
    /// not retry `Unsupported`.
    fn check_level_is_set(&self) -> Result<(), RpcError> {
        match self.feature_level() {
            0 => Err(RpcError::new(
                ErrorCode::Busy,
                "the leader has not set the feature level yet",
            )),
            _ => Ok(()),
        }
    }

    /// Fails if the cluster's feature level is below `needed`. `features` names, for the error
    /// message, what requires that level. Internal and unstable.
    #[doc(hidden)]
    pub fn require_level(&self, needed: u32, features: &str) -> Result<(), RpcError> {
        let level = self.feature_level();
        if level >= needed {
            return Ok(());
        }

        let reason = format!(
            "{features} require feature level {needed}, but the cluster is at level {level}"
        );
        Err(RpcError::new(ErrorCode::Unsupported, reason)
            .hint("upgrade every process to the new release, then run `wmall upgrade finalize`"))
    }

    /// Returns the release that a data node reported when it last registered.
    pub fn release_of(&self, node: &NodeName) -> Option<Release> {
        self.read()
            .starts
            .get(node)
            .and_then(|starts| starts.release.clone())
    }
}
