//! Registers the node, and registers it again when its disks or their sizes change.

use std::sync::Arc;
use std::time::{Duration, Instant};

use wmall_proto::rpc::{DiskRegistration, MetadataRequest, RegisteredDisk, Registration, Response};
use wmall_proto::sizing::{DEFAULT_WEIGHT, DiskSizing};
use wmall_proto::{ErrorCode, Release, RpcError};

use super::{HeartbeatLoop, Registered, UNKNOWN_EPOCH};
use crate::capacity::file_system_id;
use crate::config::DiskConfig;
use crate::disk::DiskStore;
use crate::gauge::FileSystemGauge;

/// Interval at which a node repeats its registration while the cluster's feature level is too low for sizes.
const SIZING_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// A disk registers again if its size changes by more than the size divided by this. The size of a ZFS
/// dataset changes a little with every write to its pool.
const SIZE_TOLERANCE_DIVISOR: u64 = 50;

impl HeartbeatLoop {
    /// Starts using the disks that an operator has attached, and stops using the detached ones.
    pub(super) fn adopt_changed_disks(&mut self) {
        let open = self.all_disks.now();
        if Arc::ptr_eq(&open, &self.disks) {
            return;
        }

        // A disk that returns with pieces has missed a part of the commit feed, as after a restart.
        for disk in open
            .iter()
            .filter(|disk| disk.id().is_none() && disk.usage().pieces > 0)
        {
            disk.set_reconciling(true);
            self.feed_epoch = UNKNOWN_EPOCH;
        }
        if let Some(scan) = &mut self.scan {
            scan.disk = 0;
            scan.after = None;
        }

        self.gauges = open.iter().map(|_| FileSystemGauge::default()).collect();
        self.disks = open;
        self.registered = None;
    }

    pub(super) fn is_registration_due(&self) -> bool {
        let Some(registered) = &self.registered else {
            return true;
        };

        let has_changed =
            |(now, before): (u64, &u64)| now.abs_diff(*before) > before / SIZE_TOLERANCE_DIVISOR;
        let mut sizes = self.offered_sizes().into_iter().zip(&registered.sizes);
        sizes.any(has_changed)
            || !registered.has_sizing && registered.at.elapsed() >= SIZING_RETRY_INTERVAL
    }

    pub(super) async fn register(&mut self) -> Result<(), RpcError> {
        self.measure_file_systems().await;
        let sizes = self.offered_sizes();
        let disk = |(d, max_bytes): (&Arc<DiskStore>, &u64)| DiskRegistration {
            name: d.config.name.clone(),
            weight: d.config.explicit_weight().unwrap_or(DEFAULT_WEIGHT),
            max_bytes: *max_bytes,
            incarnation: d.superblock.incarnation,
            public_key: ed25519_zebra::VerificationKey::from(&d.superblock.key).into(),
            starts: d.start_count(),
            end: d.usage().end,
        };
        let registration = Registration {
            node: self.config.name.clone(),
            zone: self.config.zone.clone(),
            address: self.config.address(),
            process: self.process,
            release: Release::own(),
            disks: self.disks.iter().zip(&sizes).map(disk).collect(),
        };

        let sizing = self.disks.iter().map(|disk| DiskSizing {
            has_weight: disk.config.explicit_weight().is_some(),
            file_system: file_system_id(disk.device)
                .filter(|_| disk.config.max_bytes == DiskConfig::WHOLE_FILE_SYSTEM),
        });
        let sized = MetadataRequest::RegisterSized(registration.clone(), sizing.collect());
        let (response, has_sizing) = match self.metadata.call(&sized.into()).await {
            // A leader of an earlier release cannot decode the request.
            Err(error) if matches!(error.code, ErrorCode::Unsupported | ErrorCode::BadRequest) => {
                let plain = MetadataRequest::Register(registration);
                (self.metadata.call(&plain.into()).await?, false)
            }
            response => (response?, true),
        };

        self.apply_registration(response).await?;
        if self.registered.is_none() {
            tracing::info!(node = %self.config.name, "registered");
        }
        self.registered = Some(Registered {
            at: Instant::now(),
            sizes,
            has_sizing,
        });
        Ok(())
    }

    async fn apply_registration(&self, response: Response) -> Result<(), RpcError> {
        let registered = match response {
            Response::Registered(registered) if registered.len() == self.disks.len() => registered,
            _ => {
                return Err(RpcError::internal(
                    "unexpected response to the registration",
                ));
            }
        };

        for (disk, RegisteredDisk { id, starts }) in self.disks.iter().zip(registered) {
            let store = disk.clone();
            let raised = wmall_tasks::blocking(move || store.raise_start_count(starts)).await;
            raised
                .map_err(RpcError::internal)?
                .map_err(RpcError::internal)?;
            disk.set_id(id);
        }
        Ok(())
    }

    /// Returns whether the cluster is known to have feature level 9.
    pub(super) fn is_registered_with_sizing(&self) -> bool {
        self.registered.as_ref().is_some_and(|one| one.has_sizing)
    }
}
