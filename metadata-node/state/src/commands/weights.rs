//! Derives the weights of disks from their sizes, unless a configuration or an operator sets them.

use std::collections::{BTreeMap, BTreeSet};

use wmall_placement::weights::WeightScale;
use wmall_proto::DiskId;
use wmall_proto::rpc::{DiskRegistration, Response};
use wmall_proto::sizing::{DEFAULT_WEIGHT, DiskSizing};
use wmall_proto::topology::DiskInfo;

use crate::context::{CommandResult, Context};
use crate::origins::{DiskOrigin, WeightSource};
use crate::{State, keys};

/// The weight that a registering disk asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WeightRequest {
    pub(crate) weight: u32,
    pub(crate) source: WeightSource,
}

impl Context<'_> {
    /// Returns the weight that a disk asks for. `known` is the disk's present entry in the cluster map.
    pub(crate) fn weight_request(
        &self,
        disk: &DiskRegistration,
        sizing: Option<DiskSizing>,
        known: Option<&DiskInfo>,
    ) -> WeightRequest {
        let request = |weight, source| WeightRequest { weight, source };
        if sizing.is_none_or(|sizing| sizing.has_weight) {
            return request(disk.weight, WeightSource::Configuration);
        }

        let origin = known.and_then(|known| self.derived.disk_origins.get(&known.id));
        match (known, origin.map(|origin| origin.weight)) {
            (Some(known), Some(WeightSource::Size)) => {
                let scale = WeightScale::of_disk(known.configured_weight, known.max_bytes);
                request(scale.weight_for(disk.max_bytes), WeightSource::Size)
            }
            (Some(known), Some(WeightSource::Operator)) => {
                request(known.configured_weight, WeightSource::Operator)
            }
            // The disk predates feature level 9. It keeps its weight, so that the upgrade moves no data.
            (Some(known), None) if known.configured_weight == DEFAULT_WEIGHT => {
                match known.weight == DEFAULT_WEIGHT || known.weight_waits {
                    true => request(DEFAULT_WEIGHT, WeightSource::Size),
                    false => request(DEFAULT_WEIGHT, WeightSource::Operator),
                }
            }
            _ => {
                let all = self.derived.topology.disks.values();
                let others = all.filter(|other| known.is_none_or(|known| known.id != other.id));
                let scale = WeightScale::typical(others.map(|one| (one.weight, one.max_bytes)));
                let weight = scale.map_or(DEFAULT_WEIGHT, |scale| scale.weight_for(disk.max_bytes));
                request(weight, WeightSource::Size)
            }
        }
    }

    pub(crate) fn set_disk_origin(&mut self, disk: DiskId, origin: Option<DiskOrigin>) {
        if self.derived.disk_origins.get(&disk) == origin.as_ref() {
            return;
        }

        match origin {
            Some(origin) => {
                self.txn.put(keys::disk_origin_key(disk), &(disk, origin));
                self.derived.disk_origins.insert(disk, origin);
            }
            None => {
                self.txn.remove(keys::disk_origin_key(disk));
                self.derived.disk_origins.remove(&disk);
            }
        }
    }

    /// Sets the source of a weight that the disk's configuration leaves open. Returns false if the
    /// configuration sets the weight.
    fn set_weight_source(&mut self, disk: DiskId, weight: WeightSource) -> bool {
        let origin = self.derived.disk_origins.get(&disk).copied();
        let origin = origin.filter(|origin| origin.weight != WeightSource::Configuration);
        if let Some(origin) = origin {
            self.set_disk_origin(disk, Some(DiskOrigin { weight, ..origin }));
        }
        origin.is_some()
    }

    /// Stops a weight from following its disk's size, unless the operator only approved the weight
    /// that the disk asked for.
    pub(crate) fn record_operator_weight(&mut self, disk: DiskId, weight: u32) {
        let known = self.derived.topology.disks.get(&disk);
        if known.is_some_and(|known| !known.weight_waits || known.configured_weight != weight) {
            self.set_weight_source(disk, WeightSource::Operator);
        }
    }

    /// Applies the weights of `wmall layout fit`, which follow the disks' sizes from then on.
    pub(crate) fn fit_weights(&mut self, weights: &[(DiskId, u32)]) -> CommandResult {
        for &(disk, weight) in weights {
            let follows_size = self.set_weight_source(disk, WeightSource::Size);
            self.change_disk(disk, |info| {
                info.weight = weight;
                if follows_size {
                    info.configured_weight = weight;
                }
            });
        }
        Ok(Response::Done)
    }
}

impl State {
    /// Returns the origins of the disks that have registered at feature level 9. Internal and unstable.
    #[doc(hidden)]
    pub fn disk_origins(&self) -> BTreeMap<DiskId, DiskOrigin> {
        self.read().disk_origins.clone()
    }

    /// Returns the number of data nodes that offer the free space of the disk's file system. Internal and
    /// unstable.
    #[doc(hidden)]
    pub fn nodes_on_file_system_of(&self, disk: DiskId) -> usize {
        let derived = self.read();
        let own = derived.disk_origins.get(&disk);
        let Some(own) = own.and_then(|origin| origin.file_system) else {
            return 1;
        };

        let all = derived.disk_origins.iter();
        let sharing = all.filter(|(_, origin)| origin.file_system == Some(own));
        let infos = sharing.filter_map(|(id, _)| derived.topology.disks.get(id));
        let in_service = infos.filter(|info| {
            info.id == disk || info.down_since_ms.is_none() && !info.draining && info.weight > 0
        });
        BTreeSet::from_iter(in_service.map(|info| &info.node))
            .len()
            .max(1)
    }
}
