//! Tracks the owner of each staged part, and enforces the limits on staged parts.

use wmall_proto::identity::Actor;
use wmall_proto::{PoolId, UploadId};

use crate::context::{CommandError as Refused, Context};
use crate::keys;
use crate::waiting::PartOwner;

impl Context<'_> {
    /// Rejects a part that would exceed the limits on staged parts. A resent part is not counted twice.
    pub(crate) fn check_staged_part_limits(
        &self,
        owner: &Actor,
        upload: UploadId,
        pool: PoolId,
        part: u32,
        bytes: u64,
    ) -> Result<PartOwner, Refused> {
        let mut waiting = None;
        if let Some(before) = self
            .txn
            .get::<PartOwner>(&keys::part_owner_key(&upload, pool, part))?
        {
            let mut without = self.derived.waiting.clone();
            without.remove((upload, pool), &before);
            waiting = Some(without);
        }

        let waiting = waiting.as_ref().unwrap_or(&self.derived.waiting);
        Ok(waiting.check_part_within_limits(owner, (upload, pool), bytes)?)
    }

    /// Charges a staged part to its owner, replacing any earlier charge for the same part.
    pub(crate) fn charge_part_to_owner(
        &mut self,
        upload: UploadId,
        pool: PoolId,
        part: u32,
        owner: &PartOwner,
    ) -> Result<(), Refused> {
        self.release_owner_charge(&upload, pool, part)?;
        self.txn
            .put(keys::part_owner_key(&upload, pool, part), owner);
        self.derived.waiting.add((upload, pool), owner);
        Ok(())
    }

    /// Stops counting a staged part towards the limits of the user who uploaded it.
    pub(crate) fn release_owner_charge(
        &mut self,
        upload: &UploadId,
        pool: PoolId,
        part: u32,
    ) -> Result<(), Refused> {
        let key = keys::part_owner_key(upload, pool, part);
        if let Some(owner) = self.txn.get::<PartOwner>(&key)? {
            self.derived.waiting.remove((*upload, pool), &owner);
            self.txn.remove(key);
        }
        Ok(())
    }
}
