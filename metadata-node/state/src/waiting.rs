//! Limits the staged parts of unfinished uploads: their bytes, and the number of uploads per principal. Every
//! metadata node has to keep such parts until their upload is fenced, by default after a day.
//!
//! Each part has an owner record in the database, from which the totals are rebuilt at startup.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};
use wmall_kv::{Store, StoreError};
use wmall_proto::exact::lower;
use wmall_proto::identity::Actor;
use wmall_proto::share::{Bounds, Refusal, ShareKind, Standing};
use wmall_proto::{ErrorCode, PoolId, RpcError, UploadId};

use crate::keys;
use crate::txn::{decode, for_each_pair};

const MIB: u64 = 1 << 20;

/// Limits on the metadata bytes of staged parts, in total and per principal. A file of four million chunks
/// needs about 135 MB, whatever its scheme.
const STAGED_PART_LIMITS: Bounds = Bounds {
    room: 2048 * MIB,
    most: 512 * MIB,
    kept: 768 * MIB,
    first: 64 * MIB,
    reserve: 512 * MIB,
};
/// Maximum number of uploads with staged parts per principal.
const MAX_UPLOADS_PER_PRINCIPAL: usize = 256;

/// Owner of a staged part, and the bytes that the part takes in the database.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PartOwner {
    pub(crate) owner: Actor,
    pub(crate) bytes: u64,
    /// Whether the part's bytes count against the share of the budget that is reserved for nodes
    /// and operators, instead of the shared budget.
    reserved: bool,
}

/// Totals of one principal's staged parts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct PrincipalTotals {
    bytes: u64,
    /// Number of staged parts, by upload.
    uploads: BTreeMap<(UploadId, PoolId), u32>,
}

/// Totals of all staged parts, overall and by principal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct StagedPartUsage {
    /// Bytes charged to the shared budget.
    room: u64,
    /// Bytes charged to the reserve for nodes and operators.
    reserve: u64,
    holders: BTreeMap<Actor, PrincipalTotals>,
}

impl StagedPartUsage {
    pub(crate) fn load(store: &dyn Store) -> Result<Self, StoreError> {
        let mut waiting = Self::default();
        for_each_pair(store, keys::PART_OWNERS_PREFIX, |key, value| {
            let damaged =
                || StoreError("the key of a staged part's owner record is corrupt".into());
            let (upload, pool, _) = keys::parse_upload_part_key(key).ok_or_else(damaged)?;
            waiting.add((upload, pool), &decode(value)?);
            Ok(())
        })?;
        Ok(waiting)
    }

    /// Returns the uploads that have staged parts.
    pub(crate) fn uploads(&self) -> impl Iterator<Item = UploadId> {
        let all = self.holders.values().flat_map(|own| own.uploads.keys());
        all.map(|(upload, _)| *upload)
    }

    /// Returns one principal's uploads that have staged parts.
    pub(crate) fn uploads_of(&self, owner: &Actor) -> impl Iterator<Item = UploadId> {
        let own = self.holders.get(owner).into_iter();
        own.flat_map(|own| own.uploads.keys().map(|(upload, _)| *upload))
    }

    fn budget_usage_of(&self, owner: &Actor) -> Standing {
        let own = self.holders.get(owner).map_or(0, |own| own.bytes);
        Standing {
            own,
            room: self.room,
            reserve: self.reserve,
        }
    }

    /// Checks a new part against the limits. Returns its owner record, which says whether it is charged to
    /// the shared budget or the reserve.
    pub(crate) fn check_part_within_limits(
        &self,
        owner: &Actor,
        upload: (UploadId, PoolId),
        bytes: u64,
    ) -> Result<PartOwner, RpcError> {
        let uploads = self.holders.get(owner).map(|own| &own.uploads);
        if uploads.is_some_and(|u| u.len() >= MAX_UPLOADS_PER_PRINCIPAL && !u.contains_key(&upload))
        {
            let reason = format!(
                "{owner} has reached the limit of {MAX_UPLOADS_PER_PRINCIPAL} unfinished multi-part uploads"
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint(STAGED_LIMIT_HINT));
        }

        let part = STAGED_PART_LIMITS.admit(
            self.budget_usage_of(owner),
            owner.role.is_privileged(),
            bytes,
        );
        match part {
            Ok(part) => {
                let reserved = part == ShareKind::Reserve;
                Ok(PartOwner {
                    owner: owner.clone(),
                    bytes,
                    reserved,
                })
            }
            Err(Refusal::Own) => {
                let reason = format!(
                    "the unfinished uploads of {owner} would exceed the per-user limit of {} bytes of \
                         metadata",
                    STAGED_PART_LIMITS.most
                );
                Err(RpcError::new(ErrorCode::OutOfBounds, reason).hint(STAGED_LIMIT_HINT))
            }
            Err(Refusal::All) => {
                let reason = format!(
                    "too many unfinished uploads: the cluster's budget of {} bytes for their metadata \
                         is nearly used up",
                    STAGED_PART_LIMITS.room
                );
                Err(RpcError::new(ErrorCode::Busy, reason).hint("try again later"))
            }
        }
    }

    pub(crate) fn add(&mut self, upload: (UploadId, PoolId), part: &PartOwner) {
        let own = self.holders.entry(part.owner.clone()).or_default();
        own.bytes += part.bytes;
        *own.uploads.entry(upload).or_insert(0) += 1;
        *if part.reserved {
            &mut self.reserve
        } else {
            &mut self.room
        } += part.bytes;
    }

    pub(crate) fn remove(&mut self, upload: (UploadId, PoolId), part: &PartOwner) {
        let Some(own) = self.holders.get_mut(&part.owner) else {
            return;
        };

        lower(&mut own.bytes, part.bytes);
        if let Some(parts) = own.uploads.get_mut(&upload) {
            lower(parts, 1);
            if *parts == 0 {
                own.uploads.remove(&upload);
            }
        }
        if own.uploads.is_empty() {
            self.holders.remove(&part.owner);
        }

        let sum = if part.reserved {
            &mut self.reserve
        } else {
            &mut self.room
        };
        lower(sum, part.bytes);
    }
}

/// Hint for a principal that has reached a limit on staged parts.
const STAGED_LIMIT_HINT: &str =
    "finish the pending uploads, use a larger chunk size, or wait until abandoned uploads expire";

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::Role;

    fn actor(role: Role, name: &str) -> Actor {
        Actor {
            role,
            name: name.parse().unwrap(),
        }
    }

    fn test_upload_key(n: u64) -> (UploadId, PoolId) {
        (UploadId::new(n, [1; 10]), PoolId(1))
    }

    #[test]
    fn staged_bytes_have_per_user_and_total_limits() {
        let mut waiting = StagedPartUsage::default();
        let hoarder = actor(Role::Client, "hoarder");
        let mut add = |who: &Actor, n: u64, mib: u64| {
            let part = waiting
                .check_part_within_limits(who, test_upload_key(n), mib * MIB)
                .map_err(|e| e.code)?;
            waiting.add(test_upload_key(n), &part);
            Ok(part)
        };

        let first = add(&hoarder, 1, 300).unwrap();
        assert_eq!(add(&hoarder, 1, 213), Err(ErrorCode::OutOfBounds));
        add(&hoarder, 1, 212).unwrap();

        // Other principals use up the budget for staged parts, except for the share that is kept
        // for principals who have used little of it.
        for (n, mib) in [500, 500, 100, 100, 100, 65, 65].into_iter().enumerate() {
            let _ = add(&actor(Role::Client, &format!("other-{n}")), 2, mib);
        }
        let late = actor(Role::Client, "late");
        assert_eq!(add(&late, 3, 65), Err(ErrorCode::Busy));
        add(&late, 3, 64).unwrap();

        let operator = add(&actor(Role::Admin, "op"), 4, 65).unwrap();
        assert!(operator.reserved && !first.reserved);

        waiting.remove(test_upload_key(1), &first);
        assert_eq!(waiting.budget_usage_of(&hoarder).own, 212 * MIB);
        waiting.remove(test_upload_key(4), &operator);
        assert_eq!(waiting.reserve, 0);
    }

    #[test]
    fn finished_upload_frees_room_under_the_limit() {
        let mut waiting = StagedPartUsage::default();
        let who = actor(Role::Client, "many");
        let mut parts = Vec::new();
        for n in 0..MAX_UPLOADS_PER_PRINCIPAL as u64 {
            let part = waiting
                .check_part_within_limits(&who, test_upload_key(n), 10)
                .unwrap();
            waiting.add(test_upload_key(n), &part);
            parts.push(part);
        }

        let more = waiting
            .check_part_within_limits(&who, test_upload_key(999), 10)
            .unwrap_err();
        assert_eq!(more.code, ErrorCode::OutOfBounds);
        assert!(
            waiting
                .check_part_within_limits(&who, test_upload_key(5), 10)
                .is_ok(),
            "one that has begun goes on"
        );

        waiting.remove(test_upload_key(5), &parts[5]);
        assert!(
            waiting
                .check_part_within_limits(&who, test_upload_key(999), 10)
                .is_ok()
        );

        for (n, part) in parts.iter().enumerate().filter(|(n, _)| *n != 5) {
            waiting.remove(test_upload_key(n as u64), part);
        }
        assert_eq!(waiting, StagedPartUsage::default());
    }
}
