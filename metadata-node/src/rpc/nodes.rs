//! Handlers for data nodes: registration, heartbeats and reports of bad pieces.

use std::time::{Duration, Instant};

use wmall_proto::address::Host;
use wmall_proto::feed::PoolChunk;
use wmall_proto::identity::Actor;
use wmall_proto::layout::{MAX_WEIGHT, is_weight};
use wmall_proto::release::SIZED_WEIGHTS_LEVEL;
use wmall_proto::rpc::{
    DoubtedPiece, Heartbeat, HeartbeatReply, MetadataRequest, Registration, Response, TopologyReply,
};
use wmall_proto::sizing::DiskSizing;
use wmall_proto::status::NodeState;
use wmall_proto::topology::{DiskInfo, MAX_DISKS_PER_NODE};
use wmall_proto::{Address, ChunkId, DiskId, ErrorCode, NodeName, PoolId, RpcError};
use wmall_state::NO_EPOCH;
use wmall_state::command::Command;
use wmall_transport::Target;

use super::limits::{MAX_LIST_LENGTH, check_list_length};
use super::{Service, state_database_error};
use crate::leader::share_file_systems;

/// Timeout for reading a data node's cluster map.
const CLUSTER_MAP_FETCH_TIMEOUT: Duration = Duration::from_secs(20);

impl Service {
    /// Registers a data node and its disks. `sizing` is set from feature level 9 on. Without it, a
    /// registration that changes nothing is answered without a Raft entry.
    pub(super) async fn register_data_node(
        &self,
        by: Actor,
        registration: Registration,
        sizing: Option<Vec<DiskSizing>>,
    ) -> Result<Response, RpcError> {
        if let Some(disk) = registration.disks.iter().find(|d| !is_weight(d.weight)) {
            let reason = format!(
                "disk {} has weight {}, but the weight must be between 1 and {MAX_WEIGHT}",
                disk.name, disk.weight
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason));
        }

        self.reads.wait().await?;
        self.confirmation.set_if_without_nodes(&self.state);

        // Check early to avoid a useless Raft entry. The state machine checks again.
        self.state.check_disks(&registration)?;
        match &sizing {
            Some(sizing) => self.check_sizing(&registration, sizing)?,
            None => {
                if let Some(registered) = self.state.registered(&registration) {
                    return Ok(Response::Registered(registered));
                }
            }
        }

        let replaces = match self.reject_duplicate_process(&registration) {
            Err(refused) if refused.code == ErrorCode::AlreadyExists => {
                if self
                    .liveness
                    .record_rejection(&registration.node, Instant::now())
                {
                    self.record_duplicate_process(
                        by,
                        &registration.node,
                        Some(registration.address),
                    )
                    .await;
                }
                return Err(refused);
            }
            result => result?,
        };

        self.merge_revocations(&by, &registration).await?;
        self.liveness.clear_rejections(&registration.node);
        let older = self.rolled_back_disks(&registration);
        let command = match sizing {
            Some(sizing) => Command::RegisterSized {
                registration,
                replaces,
                older,
                sizing,
            },
            None => Command::Register {
                registration,
                replaces,
                older,
            },
        };
        self.proposer.propose_for(None, by, command).await
    }

    fn check_sizing(
        &self,
        registration: &Registration,
        sizing: &[DiskSizing],
    ) -> Result<(), RpcError> {
        // A new cluster sets its level within a second. Its first disks must not get the default weight.
        if self.state.counters().1.feature_level == 0 && self.state.topology().nodes.is_empty() {
            let reason = "the cluster has not set its feature level yet";
            return Err(RpcError::new(ErrorCode::Busy, reason));
        }
        if sizing.len() != registration.disks.len() {
            let reason = "the registration must describe the size of each disk once";
            return Err(RpcError::new(ErrorCode::BadRequest, reason));
        }

        self.state
            .require_level(SIZED_WEIGHTS_LEVEL, "weights that follow sizes")
    }

    /// After a metadata restore, recovers the certificate revocations that the backup lacks from a
    /// data node's saved cluster map. This must happen at registration, because the response to the
    /// node's first heartbeat replaces that map.
    async fn merge_revocations(
        &self,
        by: &Actor,
        registration: &Registration,
    ) -> Result<(), RpcError> {
        let Registration { node, address, .. } = registration;
        if !self.state.counters().1.deletion_held || self.state.check_guarded_restores().is_err() {
            return Ok(());
        }
        self.require_leader()?;

        let request = MetadataRequest::GetTopology { known: 0 }.into();
        let response = self
            .endpoint
            .call(
                &Target::data(node, address),
                &request,
                CLUSTER_MAP_FETCH_TIMEOUT,
            )
            .await
            .map_err(|error| {
                RpcError::new(
                    ErrorCode::PreconditionFailed,
                    format!("cannot read the revocations that {node} knows: {error}"),
                )
            })?;
        let Response::Topology(TopologyReply {
            topology: Some(map),
            ..
        }) = response
        else {
            return Ok(());
        };

        let missing = self
            .state
            .missing_revocations(map.decode().map_err(RpcError::internal)?.revoked);
        if !missing.is_empty() {
            self.proposer
                .propose_for(
                    None,
                    by.clone(),
                    Command::MergeRevocations(node.clone(), missing),
                )
                .await?;
        }
        Ok(())
    }

    /// Rejects a registration if another process is still running under the same node name. Otherwise returns
    /// the id of the process that it replaces, if any.
    ///
    /// If the new process has the registered IP address and port, the old process cannot still be
    /// running. If the address is a host name, it can, so its heartbeats must also have stopped.
    /// Neither rule applies if the disks' start counters show that the registering process is the
    /// older of the two.
    pub(super) fn reject_duplicate_process(
        &self,
        registration: &Registration,
    ) -> Result<Option<[u8; 16]>, RpcError> {
        let Registration {
            node,
            address,
            process,
            ..
        } = registration;
        let topology = self.state.topology();
        let registered_process = self.state.process_of(node);
        let Some(known) = topology
            .nodes
            .get(node)
            .filter(|_| registered_process.is_some_and(|registered| registered != *process))
        else {
            return Ok(registered_process);
        };

        let now = Instant::now();
        let same_address = known.address == *address;
        let is_ip = matches!(address.host(), Host::Ip(_));
        let unsure = || {
            let reason = format!(
                "cannot tell yet whether {node} is still running at {}",
                known.address
            );
            Err(RpcError::new(ErrorCode::Busy, reason))
        };

        if same_address && self.state.starts_after(registration) {
            let gone = if is_ip {
                Some(true)
            } else {
                self.liveness
                    .has_registered_process_stopped(node, *process, now)
            };
            match gone {
                Some(true) => return Ok(registered_process),
                Some(false) => {}
                None => return unsure(),
            }
        }

        let (state, heard, _) = self.liveness.node_state(node, now);
        if heard.is_none()
            && !same_address
            && !self.liveness.knows_state_of_all_nodes(&topology, now)
        {
            return unsure();
        }
        if state != NodeState::Up || heard.is_none() {
            return Ok(registered_process);
        }

        let reason = format!("{node} is already running at {}", known.address);
        Err(RpcError::new(ErrorCode::AlreadyExists, reason)
            .hint("stop one of the two processes; if one is a cloned node, wipe its disks before it joins"))
    }

    /// Records a duplicate process, so that the cluster status reports it even after it has exited.
    async fn record_duplicate_process(&self, by: Actor, node: &NodeName, address: Option<Address>) {
        if self
            .state
            .is_news(node, address.as_ref(), self.clock.now_ms())
        {
            let command = Command::RecordClone {
                node: node.clone(),
                address,
            };
            if let Err(error) = self.proposer.propose_for(None, by, command).await {
                tracing::warn!(
                    name: "failed_to_record_a_second_process",
                    %error, %node,
                    "cannot record a duplicate data node process"
                );
            }
        }
    }

    /// Returns the disks that were restored from an older copy: their journals end before the position that
    /// the same incarnation last reported to this leader.
    pub(super) fn rolled_back_disks(&self, registration: &Registration) -> Vec<DiskId> {
        let topology = self.state.topology();
        let (_, _, beats) = self.liveness.node_state(&registration.node, Instant::now());
        let of_node = topology
            .disks
            .values()
            .filter(|d| d.node == registration.node);

        let is_older = |disk: &&DiskInfo| {
            let registering = registration
                .disks
                .iter()
                .find(|r| r.name.as_str() == disk.name);
            let heard = beats.get(&disk.id);
            registering.zip(heard).is_some_and(|(registering, heard)| {
                registering.incarnation == heard.incarnation && registering.end < heard.end
            })
        };

        of_node.filter(is_older).map(|disk| disk.id).collect()
    }

    /// Rejects a process other than the one registered under the node's name. Does a linearizable read before
    /// rejecting, since this member may not have applied the latest registration.
    async fn check_registered_process(
        &self,
        by: Actor,
        heartbeat: &Heartbeat,
    ) -> Result<(), RpcError> {
        let node = &heartbeat.node;
        let process = heartbeat.process;
        if self.state.process_of(node) == Some(process) {
            return Ok(());
        }

        self.reads.wait().await?;
        // Otherwise the process may have registered only with a member from before a restore.
        let has_followed = heartbeat.topology_epoch == self.state.counters().1.feed_epoch;
        match self.state.process_of(node) {
            Some(known) if known == process => Ok(()),
            // Another process has since registered under this node's name, but the caller is still
            // running. Reject the caller, because its disks are not the registered disks.
            Some(_) if has_followed => {
                self.record_duplicate_process(by, node, None).await;
                Err(RpcError::new(
                    ErrorCode::Unsafe,
                    format!("another process has registered under the name {node}"),
                )
                .hint(
                    "stop one of the two processes; if one is a cloned node, wipe its disks before it \
                         joins",
                ))
            }
            _ => Err(RpcError::not_found(format!(
                "data node {node}; it must register first"
            ))),
        }
    }

    pub(super) async fn heartbeat(
        &self,
        by: Actor,
        mut heartbeat: Heartbeat,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        check_list_length(heartbeat.disks.len() * (MAX_LIST_LENGTH / MAX_DISKS_PER_NODE))?;
        let topology = self.state.topology();
        if !topology.nodes.contains_key(&heartbeat.node) {
            let what = format!("data node {}; it must register first", heartbeat.node);
            return Err(RpcError::not_found(what));
        }

        self.confirmation
            .check_heartbeat(&self.state, &self.liveness, heartbeat.topology)?;

        self.clock
            .record_report(heartbeat.node.as_str(), heartbeat.now_ms);
        self.check_registered_process(by, &heartbeat).await?;

        let disks: Vec<DiskId> = heartbeat.disks.iter().map(|d| d.disk).collect();
        let (feed_epoch, feed) = self
            .state
            .feed((heartbeat.feed_epoch, heartbeat.feed), &disks);
        if feed_epoch == NO_EPOCH {
            return Err(RpcError::new(
                ErrorCode::Busy,
                "the metadata nodes are still starting up after a restore",
            ));
        }
        let work = self.state.work_of(&disks);

        // Send only the changes to the node's cluster map if its map is from the current feed
        // epoch. Version numbers from before a metadata restore are not comparable.
        let same_epoch = heartbeat.topology_epoch == feed_epoch;
        let known = if same_epoch { heartbeat.topology } else { 0 };
        let heartbeat_feed = heartbeat.feed;
        share_file_systems(&self.state, &mut heartbeat);
        self.liveness.record_heartbeat(heartbeat, Instant::now());
        let changes = if same_epoch {
            self.state.map_changes(known)
        } else {
            None
        };
        let topology = self.topology_reply(if changes.is_some() { u64::MAX } else { known });
        let level = self.repairer.capacity_level();

        // A full map may fill the message, so defer the commit feed to the next heartbeat, which follows
        // immediately.
        let feed = if topology.topology.is_some() {
            feed.put_off(heartbeat_feed)
        } else {
            feed
        };

        let upload_grace_ms = self.upload_grace_ms;
        let reply = HeartbeatReply {
            topology,
            changes,
            feed,
            feed_epoch,
            work,
            level,
            upload_grace_ms,
        };
        Ok(Response::Heartbeat(reply))
    }

    /// Creates repair tickets for pieces reported as corrupt or missing. Handles all such reports from data
    /// nodes, whether from reads, scrubs or range comparisons.
    ///
    /// `doubted` lists pieces that the node only suspects. They count as bad if they contradict the
    /// committed chunk record. Uncommitted chunks and pieces that already have a ticket produce no
    /// Raft entry, so repeated reports cannot grow the log.
    pub(super) async fn report_bad_pieces(
        &self,
        by: Actor,
        disk: DiskId,
        chunks: Vec<(PoolId, ChunkId)>,
        doubted: Vec<DoubtedPiece>,
    ) -> Result<Response, RpcError> {
        self.reads.wait().await?;

        let mut reported: Vec<PoolChunk> = chunks
            .into_iter()
            .map(|(pool, chunk)| PoolChunk { pool, chunk })
            .collect();
        for piece in doubted {
            if self
                .state
                .contradicts(&piece)
                .map_err(|e| state_database_error(&e))?
            {
                reported.push(piece.key);
            }
        }

        let unreported = self
            .state
            .unreported(disk, &reported)
            .map_err(|e| state_database_error(&e))?;
        if unreported.is_empty() {
            return Ok(Response::Done);
        }

        let chunks = unreported.into_iter().map(|c| (c.pool, c.chunk)).collect();
        self.proposer
            .propose_for(None, by, Command::ReportBad { disk, chunks })
            .await
    }
}
