//! Calls for moves between pools, lifecycle rules and mirror reports. They require feature level 7,
//! and can fail with the [common errors](Client#errors).

use wmall_proto::copies::mirror_name;
use wmall_proto::health::{MirrorReport, Upkeep};
use wmall_proto::lifecycle::{Cursor, LifecycleRule, MovePlan, MoveRequest, RulePlan};
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response, UpkeepCommand, UserCommand};
use wmall_proto::{BucketName, ErrorCode, FileId, PoolName};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

impl Client {
    /// Performs a linearizable read. Returns `None` if the metadata nodes run a release that cannot
    /// decode the query.
    pub(crate) async fn read_if_query_known(
        &self,
        query: Query,
    ) -> Result<Option<QueryReply>, ClientError> {
        match self.inner.read(query).await {
            Err(error) if error.code == ErrorCode::BadRequest => Ok(None),
            reply => Ok(Some(reply?)),
        }
    }

    /// Returns a report for operators as JSON, or `None` if the cluster runs an earlier release.
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn operator_report_json(
        &self,
        query: wmall_proto::insight::InsightQuery,
    ) -> Result<Option<String>, ClientError> {
        match self.read_if_query_known(Query::Insight(query)).await? {
            Some(QueryReply::Insight(json)) => Ok(Some(json)),
            Some(_) => Err(unexpected_response().into()),
            None => Ok(None),
        }
    }

    /// Returns the status of pool moves and mirrors. A cluster of an earlier release reports none.
    pub async fn upkeep(&self) -> Result<Upkeep, ClientError> {
        match self.read_if_query_known(Query::Upkeep).await? {
            Some(QueryReply::Upkeep(upkeep)) => Ok(upkeep),
            Some(_) => Err(unexpected_response().into()),
            None => Ok(Upkeep::default()),
        }
    }

    /// Previews moving objects to another pool, without moving anything. This scans the selected
    /// objects.
    pub async fn plan_move(&self, request: &MoveRequest) -> Result<MovePlan, ClientError> {
        let mut plan = MovePlan::default();
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next {
            let QueryReply::MovePlan(page, after) = self
                .inner
                .read(Query::MovePlan(request.clone(), cursor))
                .await?
            else {
                return Err(unexpected_response().into());
            };
            plan += page;
            next = after;
        }
        Ok(plan)
    }

    /// Starts a job that moves objects to another pool, and returns its number for [`Client::job`].
    pub async fn start_move(&self, request: MoveRequest) -> Result<u64, ClientError> {
        let plan = self.plan_move(&request).await?;
        let command = UserCommand::Upkeep(UpkeepCommand::StartMove(request, plan));
        match self
            .inner
            .send_command(|request| MetadataRequest::Administer { request, command })
            .await?
        {
            Response::Job(number) => Ok(number),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns a bucket's lifecycle rules.
    pub async fn lifecycle(&self, bucket: BucketName) -> Result<Vec<LifecycleRule>, ClientError> {
        match self.inner.read(Query::Lifecycle(bucket)).await? {
            QueryReply::Lifecycle(rules) => Ok(rules),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Returns what a rule would do to a bucket's objects, or `None` if the metadata nodes run an
    /// earlier release. This scans the objects with the rule's prefix, and needs the scope `admin`.
    pub async fn plan_rule(
        &self,
        bucket: &BucketName,
        rule: &LifecycleRule,
    ) -> Result<Option<RulePlan>, ClientError> {
        let mut plan = RulePlan::default();
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next {
            let query = Query::RulePlan(bucket.clone(), rule.clone().into(), cursor);
            let Some(QueryReply::RulePlan(page, after)) = self.read_if_query_known(query).await?
            else {
                return Ok(None);
            };

            plan.objects += page.objects;
            plan.bytes += page.bytes;
            plan.later += page.later;
            next = after;
        }
        Ok(Some(plan))
    }

    /// Returns the unnamed files that are in their undelete period, each with the time at which
    /// that period ends. Metadata nodes of an earlier release list none.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn removed_files(&self) -> Result<Vec<(FileId, u64)>, ClientError> {
        let mut files = Vec::new();
        let mut next = Some(Cursor::default());
        while let Some(cursor) = next
            && let Some(QueryReply::RemovedFiles(page, after)) = self
                .read_if_query_known(Query::RemovedFiles(cursor))
                .await?
        {
            files.extend(page);
            next = after;
        }
        Ok(files)
    }

    /// Returns a time before which the bucket may have lost writes, for example in a metadata
    /// restore. Returns 0 instead if the calling user's mirror named `mirror` has completed a run
    /// over the bucket since that time.
    ///
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn writes_may_be_missing_before_ms(
        &self,
        bucket: BucketName,
        mirror: Option<&str>,
    ) -> Result<u64, ClientError> {
        let Some(QueryReply::MirrorCoverage(coverage)) = self
            .read_if_query_known(Query::MirrorCoverage(bucket))
            .await?
        else {
            return Ok(0);
        };

        let user = self.inner.endpoint.peer().actor().name;
        let complete_ms = mirror
            .and_then(|mirror| coverage.passes.get(&mirror_name(&user, mirror)))
            .map_or(0, |times| times.complete_ms);
        Ok(if complete_ms < coverage.continuous_since_ms {
            coverage.continuous_since_ms
        } else {
            0
        })
    }

    /// Fails with `Unsafe` if the metadata was restored and no operator has reviewed the restore
    /// yet. Call this before you replace or remove data elsewhere based on the cluster's listings.
    pub async fn ensure_metadata_restore_reviewed(&self) -> Result<(), ClientError> {
        if !self.status().await?.deletion_held {
            return Ok(());
        }

        let error = wmall_proto::RpcError::new(
            ErrorCode::Unsafe,
            "the source's metadata was restored, so the destination may have newer data; nothing was changed",
        );
        Err(error.hint("an operator runs `wmall meta review`, copies the newer data back, and allows deletion").into())
    }

    /// Adds a lifecycle rule, or replaces the one with the same id.
    pub async fn set_rule(
        &self,
        bucket: BucketName,
        rule: LifecycleRule,
    ) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::Upkeep(UpkeepCommand::SetRule(bucket, rule)))
            .await
    }

    /// Removes a lifecycle rule.
    pub async fn remove_rule(&self, bucket: BucketName, id: String) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::Upkeep(UpkeepCommand::RemoveRule(bucket, id)))
            .await
    }

    /// Removes a pool. Fails with `NotEmpty` while it has chunks, or a bucket, a rule or a job names it.
    pub async fn remove_pool(&self, name: PoolName) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::Upkeep(UpkeepCommand::RemovePool(name)))
            .await
    }

    /// Tells the metadata nodes the progress of the mirror `name`, a process that keeps a copy of
    /// `bucket`. If `report` is `None`, tells them to stop monitoring that mirror.
    pub async fn report_mirror(
        &self,
        bucket: BucketName,
        name: String,
        report: Option<MirrorReport>,
    ) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::Upkeep(UpkeepCommand::ReportMirror(
            bucket, name, report,
        )))
        .await
    }
}
