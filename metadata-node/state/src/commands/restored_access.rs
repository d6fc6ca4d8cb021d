//! Keeps a restore from reviving access that was withdrawn after the backup.
//!
//! Revocations are in the cluster map, so the data nodes still know them. Nothing records which
//! access keys were removed or which buckets became private, so all keys and public buckets are on
//! hold until an operator has reviewed them.

use wmall_kv::StoreError;
use wmall_proto::identity::{LONGEST_LIFE_MS, Revocation};
use wmall_proto::release::GUARDED_RESTORES;
use wmall_proto::rpc::Response;
use wmall_proto::topology::{MAX_DISKS, MAX_REVOKED};
use wmall_proto::{NodeName, Role, Topology};

use crate::context::{CommandError, CommandResult, Context};
use crate::recent::ChangedPart;
use crate::{State, keys};

/// Returns whether `map` has neither this revocation nor a later revocation of the same actor.
fn lacks_revocation(map: &Topology, revocation: &Revocation) -> bool {
    let found = map
        .revoked
        .binary_search_by(|known| known.actor.cmp(&revocation.actor));
    !found.is_ok_and(|at| map.revoked[at].before >= revocation.before)
}

impl State {
    /// Returns whether access keys and public buckets are on hold after a restore.
    pub fn is_access_held(&self) -> Result<bool, StoreError> {
        Ok(self.store.get(keys::ACCESS_SUSPENDED_KEY)?.is_some())
    }

    /// Takes back the hold that `begin_again` has put on access. Internal and unstable.
    #[doc(hidden)]
    pub fn release_access(&self) -> Result<(), StoreError> {
        let _guard = self.lock_changes();
        let removal = (keys::ACCESS_SUSPENDED_KEY.to_vec(), None);
        self.store.apply_owned(wmall_kv::Changes::from([removal]))
    }

    /// Returns whether a restore must suspend access until an operator's review: feature level
    /// `level` supports that, and the metadata has access keys, public buckets or sharing settings.
    pub(crate) fn needs_access_review_after_restore(&self, level: u32) -> Result<bool, StoreError> {
        let has = |prefix| {
            self.store
                .scan(prefix, None, 1)
                .map(|found| !found.is_empty())
        };
        Ok(level >= GUARDED_RESTORES
            && (has(keys::ACCESS_KEYS_PREFIX)?
                || has(keys::PUBLIC_BUCKETS_PREFIX)?
                || has(keys::SHARING_SETTINGS_PREFIX)?))
    }

    /// Filters a data node's revocations down to the ones that the metadata lacks.
    pub fn missing_revocations(&self, revoked: Vec<Revocation>) -> Vec<Revocation> {
        let map = self.topology();
        revoked
            .into_iter()
            .filter(|revocation| lacks_revocation(&map, revocation))
            .take(MAX_REVOKED)
            .collect()
    }
}

impl Context<'_> {
    pub(crate) fn resume_access_after_restore(&mut self) -> CommandResult {
        self.txn.remove(keys::ACCESS_SUSPENDED_KEY.to_vec());
        Ok(Response::Done)
    }

    /// Records the revocations that a data node reports after a restore. A single node may lie, so
    /// a revocation is applied only once a second node has reported it, unless the cluster has just
    /// one data node.
    pub(crate) fn merge_revocations(
        &mut self,
        node: &NodeName,
        revoked: &Vec<Revocation>,
    ) -> CommandResult {
        if !self.derived.counters.deletion_held {
            return Ok(Response::Done);
        }

        let own_key = keys::reported_revocations_key(node);
        let mut confirmed = std::collections::BTreeSet::new();
        for other in self
            .txn
            .keys_with_prefix(keys::REPORTED_REVOCATIONS_PREFIX, MAX_DISKS)?
            .iter()
            .filter(|key| **key != own_key)
        {
            let reported: Vec<Revocation> = self.txn.get(other)?.unwrap_or_default();
            confirmed.extend(reported.into_iter().map(|one| (one.actor, one.before)));
        }

        let is_alone = self.derived.topology.nodes.len() < 2;
        for revocation in revoked
            .iter()
            .filter(|one| is_alone || confirmed.contains(&(one.actor.clone(), one.before)))
        {
            self.adopt_revocation(revocation)?;
        }

        self.txn.put(own_key, revoked);
        Ok(Response::Done)
    }

    /// Applies a revocation from an earlier incarnation of the metadata.
    pub(crate) fn adopt_revocation(&mut self, revocation: &Revocation) -> Result<(), CommandError> {
        let actor = &revocation.actor;
        let map = &self.derived.topology;
        let is_void = match actor.role {
            Role::Metadata => map.members.iter().any(|member| member.name == actor.name),
            _ => {
                !self.has_feature_level(wmall_proto::release::TRUST_LEVEL)
                    && revocation.at_ms.saturating_add(LONGEST_LIFE_MS) < self.now_ms
            }
        };
        if is_void || !lacks_revocation(map, revocation) || map.revoked.len() >= MAX_REVOKED {
            return Ok(());
        }

        if matches!(actor.role, Role::Client | Role::Validator) {
            self.remove_user_keys_and_rights(&actor.name)?;
        }
        self.invalidate_read_grants()?;
        self.append_audit_record(
            None,
            format!("node revoke {actor}, as the data nodes recorded"),
            None,
        );

        let revoked = &mut self.change_topology(ChangedPart::Rest).revoked;
        revoked.retain(|known| known.actor != *actor);
        revoked.insert(
            revoked.partition_point(|known| known.actor < *actor),
            revocation.clone(),
        );
        self.txn.put(keys::revocation_key(actor), revocation);
        Ok(())
    }

    /// Removes every key with this prefix.
    pub(crate) fn remove_keys_with_prefix(&mut self, prefix: &[u8]) -> Result<(), StoreError> {
        self.txn
            .keys_with_prefix(prefix, usize::MAX)?
            .into_iter()
            .for_each(|key| self.txn.remove(key));
        Ok(())
    }
}
