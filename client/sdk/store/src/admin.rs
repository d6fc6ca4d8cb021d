//! Calls that inspect and administer the cluster: status, grades, jobs, members and snapshots.

mod membership;
mod snapshots;

use std::time::Duration;

use tokio::task::JoinSet;
use wmall_proto::capacity::{CapacityPlan, PlannedCapacity};
use wmall_proto::chunk::{ChunkView, MAX_CHUNKS_PER_COMMIT, MIN_CHUNK_SIZE};
use wmall_proto::event::Event;
use wmall_proto::grade::{GradeCounts, GradesOf, GradesView};
use wmall_proto::job::{JobView, Operation};
use wmall_proto::layout::LayoutView;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response, UserCommand};
use wmall_proto::status::{ClusterStatus, DrainView, ProcessReport, StopView};
use wmall_proto::{BucketName, ChunkId, FileId, NodeName, PoolId, RpcError};
use wmall_transport::Target;

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

/// Timeout for a node to return its diagnostic report or change a setting.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

impl Client {
    pub(crate) async fn run_admin_command(&self, command: UserCommand) -> Result<(), ClientError> {
        self.inner
            .send_command(|request| MetadataRequest::Administer { request, command })
            .await?;
        Ok(())
    }

    /// Runs an admin operation, such as draining a disk. Returns the number of the job that it started, if
    /// any.
    ///
    /// # Errors
    ///
    /// `Unsafe` if it would put data at risk, `NotFound` for an unknown node, disk or job, `AlreadyExists` or
    /// `PreconditionFailed` if the current state rules it out, `BadRequest` or `OutOfBounds` for a bad
    /// argument.
    pub async fn operate(&self, operation: Operation) -> Result<Option<u64>, ClientError> {
        let command = UserCommand::Operate(operation);
        match self
            .inner
            .send_command(|request| MetadataRequest::Administer { request, command })
            .await?
        {
            Response::Job(number) => Ok(Some(number)),
            _ => Ok(None),
        }
    }

    /// Runs all checks of [`Client::operate`] without changing the cluster.
    ///
    /// # Errors
    ///
    /// Returns the error that the operation would fail with now.
    pub async fn dry_run(&self, operation: Operation) -> Result<(), ClientError> {
        self.inner.read(Query::DryRun(operation)).await?;
        Ok(())
    }

    /// Lists all jobs, newest first.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn jobs(&self) -> Result<Vec<JobView>, ClientError> {
        match self.inner.read(Query::Jobs).await? {
            QueryReply::Jobs(mut jobs) => {
                let upkeep = self.upkeep().await?;
                jobs.extend(upkeep.moves.into_iter().map(|job| job.view(upkeep.now_ms)));
                jobs.sort_by_key(|view| std::cmp::Reverse(view.job.number));
                Ok(jobs)
            }
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns what each disk holds according to the metadata, and the results of the challenges
    /// that ask the disk to prove it still has that data.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors). Metadata nodes of release 0.1.0 reject the request.
    pub async fn holdings(&self) -> Result<wmall_proto::holdings::Holdings, ClientError> {
        match self.inner.read(Query::Holdings).await? {
            QueryReply::Holdings(holdings) => Ok(holdings),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns the job with this number.
    ///
    /// # Errors
    ///
    /// `NotFound` if there is no such job.
    pub async fn job(&self, number: u64) -> Result<JobView, ClientError> {
        let missing = || {
            RpcError::not_found(format!("job {number}")).hint("list the jobs with `wmall job ls`")
        };
        Ok(self
            .jobs()
            .await?
            .into_iter()
            .find(|j| j.job.number == number)
            .ok_or_else(missing)?)
    }

    /// Returns the disk weights and zones, and the data movement that the staged changes would cause.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn layout(&self) -> Result<LayoutView, ClientError> {
        match self.inner.read(Query::Layout).await? {
            QueryReply::Layout(view) => Ok(view),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Previews `wmall layout fit`. Internal and unstable.
    #[doc(hidden)]
    pub async fn fitted_layout(&self, all: bool) -> Result<LayoutView, ClientError> {
        match self.inner.read(Query::FittedLayout { all }).await? {
            QueryReply::Layout(view) => Ok(view),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Estimates how full the cluster would be after the hardware changes in `plan`.
    ///
    /// # Errors
    ///
    /// `NotFound` if the plan names an unknown data node, `OutOfBounds` if it adds too much hardware.
    pub async fn plan_capacity(&self, plan: CapacityPlan) -> Result<PlannedCapacity, ClientError> {
        match self.inner.read(Query::CapacityPlan(plan)).await? {
            QueryReply::CapacityPlan(planned) => Ok(planned),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Fetches settings, metrics and recent log lines from the metadata and data nodes whose names
    /// `is_wanted` accepts. Returns each node's name with its report or error, sorted by name.
    pub async fn reports(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<(String, Result<ProcessReport, RpcError>)> {
        // If the refresh fails, use the cached cluster map.
        let _ = self.inner.refresh_map().await;
        let topology = self.topology();
        // If the client has never fetched the list of metadata nodes, this returns those in its
        // configuration.
        let members = self.inner.members.targets().into_iter();
        let nodes = topology
            .nodes
            .values()
            .map(|node| Target::data(&node.name, &node.address));

        let mut calls = JoinSet::new();
        for target in members
            .chain(nodes)
            .filter(|target| is_wanted(target.node.as_str()))
        {
            let endpoint = self.inner.endpoint.clone();
            calls.spawn(async move {
                let answer = endpoint
                    .call(&target, &MetadataRequest::Report.into(), REPORT_TIMEOUT)
                    .await;
                let report = match answer {
                    Ok(Response::Report(report)) => Ok(*report),
                    Ok(_) => Err(unexpected_response()),
                    Err(error) => Err(error),
                };
                (target.node.to_string(), report)
            });
        }

        let mut reports = calls.join_all().await;
        reports.sort_by(|one, other| one.0.cmp(&other.0));
        reports
    }

    /// Changes a setting of a metadata or data node until the node restarts or reloads its configuration.
    ///
    /// # Errors
    ///
    /// `NotFound` if the cached cluster map has no such node, `BadRequest` if the setting cannot be changed
    /// at run time or the value is invalid.
    pub async fn change_setting(
        &self,
        node: &NodeName,
        key: &str,
        value: &str,
    ) -> Result<(), ClientError> {
        let topology = self.topology();
        let member = topology.members.iter().find(|member| member.name == *node);
        let target = match (member, topology.nodes.get(node)) {
            (Some(member), _) => Target::metadata(&member.name, &member.address),
            (None, Some(data)) => Target::data(&data.name, &data.address),
            (None, None) => {
                let reason = format!("metadata or data node named {node}");
                return Err(RpcError::not_found(reason)
                    .hint("list the nodes with `wmall status`")
                    .into());
            }
        };

        let request = MetadataRequest::ChangeSetting {
            key: key.into(),
            value: value.into(),
        };
        match self
            .inner
            .endpoint
            .call(&target, &request.into(), REPORT_TIMEOUT)
            .await?
        {
            Response::Done => Ok(()),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Predicts how stopping these metadata or data nodes would affect redundancy and writes.
    ///
    /// # Errors
    ///
    /// `NotFound` for an unknown node, `Unsafe` if the metadata nodes would lose their quorum.
    pub async fn stop_view(&self, nodes: Vec<NodeName>) -> Result<StopView, ClientError> {
        match self.inner.read(Query::Stop(nodes)).await? {
            QueryReply::Stop(view) => Ok(view),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Counts by redundancy grade the chunks of a disk, node, pool, placement group or file.
    ///
    /// # Errors
    ///
    /// `NotFound` if the subject does not exist.
    pub async fn grades(&self, of: GradesOf) -> Result<GradesView, ClientError> {
        match self.inner.read(Query::Grades(of)).await? {
            QueryReply::Grades(view) => Ok(view),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns the redundancy grades of each placement group of a pool, in order. Empty for an unknown pool.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn group_grades(&self, pool: PoolId) -> Result<Vec<GradesView>, ClientError> {
        let mut all: Vec<GradesView> = Vec::new();
        loop {
            match self
                .inner
                .read(Query::Groups {
                    pool,
                    first: all.len() as u32,
                })
                .await?
            {
                QueryReply::Groups(page) if page.is_empty() => return Ok(all),
                QueryReply::Groups(page) => all.extend(page),
                _ => return Err(unexpected_response().into()),
            }
        }
    }

    /// Counts a bucket's objects by the worst redundancy grade of their chunks. Queries every object.
    ///
    /// # Errors
    ///
    /// `NotFound` if the bucket does not exist, or if a file is deleted during the scan.
    pub async fn bucket_grades(&self, bucket: BucketName) -> Result<GradeCounts, ClientError> {
        let mut counts = GradeCounts::default();
        let mut after = None;
        loop {
            let (page, more) = self
                .list(bucket.clone(), String::new(), after, 1000)
                .await?;
            for entry in &page {
                let max_chunks = entry.record.size.div_ceil(u64::from(MIN_CHUNK_SIZE));
                let grades = self.file_grades(entry.record.file, max_chunks).await?;
                counts.add(grades.now.worst(), 1);
            }

            after = page.last().map(|entry| entry.name.clone());
            if !more {
                return Ok(counts);
            }
        }
    }

    /// Counts a file's chunks by redundancy grade. `chunks` is an upper bound on their number.
    ///
    /// The result's `without` field has the grades that would remain after losing the node whose
    /// loss does the most damage. That node is chosen separately for each page of 4,096 chunks, so
    /// for a longer file the counts are an upper bound on the damage from losing any one node.
    ///
    /// # Errors
    ///
    /// `NotFound` if the file does not exist.
    pub async fn file_grades(&self, id: FileId, chunks: u64) -> Result<GradesView, ClientError> {
        let mut all: Option<GradesView> = None;
        let mut first = 0;
        while first < chunks || all.is_none() {
            let page = self.grades(GradesOf::File { id, first }).await?;
            first += MAX_CHUNKS_PER_COMMIT as u64;
            if page.chunks == 0 && all.is_some() {
                break;
            }

            match &mut all {
                None => all = Some(page),
                Some(all) => {
                    all.now += page.now;
                    all.chunks += page.chunks;
                    all.without += page.without;
                    // `lost` names the node whose loss would do the most damage. If the pages
                    // disagree about it, the summed counts describe no single node.
                    if all.lost != page.lost {
                        all.lost = None;
                    }
                }
            }
        }

        all.ok_or_else(|| unexpected_response().into())
    }

    /// Returns up to `limit` (at most 1,000) events, starting at number `first`, and whether more follow.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn events(&self, first: u64, limit: u32) -> Result<(Vec<Event>, bool), ClientError> {
        let reply = match self
            .read_if_query_known(Query::AllEvents { first, limit })
            .await?
        {
            Some(reply) => reply,
            None => self.inner.read(Query::Events { first, limit }).await?,
        };
        match reply {
            QueryReply::Events { events, more } => Ok((events, more)),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Previews draining a data node or disk, or reports the progress of a running drain.
    ///
    /// # Errors
    ///
    /// `NotFound` for an unknown node or disk.
    pub async fn drain_view(&self, place: NodeOrDisk) -> Result<DrainView, ClientError> {
        match self.inner.read(Query::Drain(place)).await? {
            QueryReply::Drain(view) => Ok(view),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Resumes deleting data, which is suspended after a metadata restore.
    ///
    /// # Errors
    ///
    /// `Unsafe` if some chunks are unreadable, unless `force` is set.
    pub async fn allow_deletion(&self, force: bool) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::AllowDeletion { force })
            .await
    }

    /// Returns whether access keys and public access to buckets are suspended because the metadata
    /// was restored. Requires feature level 7.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn is_access_held(&self) -> Result<bool, ClientError> {
        Ok(self.inner.read(Query::AccessHeld).await? == QueryReply::AccessHeld(true))
    }

    /// Lets access keys and public buckets work again after a restore.
    ///
    /// # Errors
    ///
    /// `Unsupported` below feature level 7.
    pub async fn allow_access(&self) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::AllowAccess).await
    }

    /// Returns the location and state of a chunk's pieces in every pool that stores the chunk.
    ///
    /// # Errors
    ///
    /// `NotFound` if no pool stores the chunk.
    pub async fn chunk(&self, id: ChunkId) -> Result<Vec<ChunkView>, ClientError> {
        match self.inner.read(Query::Chunk(id)).await? {
            QueryReply::Chunk(views) => Ok(views),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns the cluster's status, as the metadata leader sees it.
    ///
    /// # Errors
    ///
    /// Only the [common errors](Client#errors).
    pub async fn status(&self) -> Result<ClusterStatus, ClientError> {
        match self.inner.call_leader(MetadataRequest::Status).await? {
            Response::Status(status) => Ok(*status),
            _ => Err(unexpected_response().into()),
        }
    }
}
