//! Issues read grants, and restricts reads by file id to the callers who would get one.

use wmall_proto::file::FilePage;
use wmall_proto::grant::{GRANT_CHUNKS, Grant, GrantKey, needs_grant};
use wmall_proto::identity::Actor;
use wmall_proto::rpc::batch::check_limit;
use wmall_proto::rpc::{Query, QueryReply, Response};
use wmall_proto::versions::FoundVersion;
use wmall_proto::{ChunkId, ErrorCode, FileId, Role, RpcError, codec};

use super::caller::{Caller, Credential};
use super::{Service, query_error_to_rpc, state_database_error};

fn file_pages_in_response(response: &Response) -> Vec<&FilePage> {
    match response {
        Response::Read(QueryReply::File(file) | QueryReply::Object { file, .. }) => vec![file],
        Response::Read(QueryReply::Described(found)) => vec![&found.file],
        Response::Read(QueryReply::Inspected(all)) => all
            .iter()
            .flatten()
            .filter_map(FoundVersion::object)
            .map(|found| &found.file)
            .collect(),
        Response::Resolved(all) => all.iter().flatten().map(|found| &found.file).collect(),
        _ => Vec::new(),
    }
}

impl Service {
    pub(super) fn key_for_read_grants(&self) -> Result<Option<GrantKey>, RpcError> {
        self.state.grant_key().map_err(|e| state_database_error(&e))
    }

    pub(super) async fn current_key_for_read_grants(
        &self,
        linearizable: bool,
    ) -> Result<Response, RpcError> {
        if linearizable {
            self.reads.wait().await?;
        }
        self.key_for_read_grants().map(Response::GrantKey)
    }

    fn issue_read_grant(
        &self,
        (key, to): (&GrantKey, &Actor),
        file: FileId,
        chunks: &[ChunkId],
    ) -> Grant {
        // Use the later of the two clocks. The cluster clock lags on a member that restarted
        // without a leader, so grants dated by it would already have expired.
        key.grant(
            to,
            file,
            chunks,
            self.clock.now_ms().max(wmall_runtime::clock::now_ms()),
        )
    }

    /// Adds a read grant for the first page of each file in `response`. The request must already be
    /// authorised.
    pub(super) fn attach_read_grants(
        &self,
        grant_context: (&GrantKey, &Actor),
        response: Response,
    ) -> Response {
        let starts = file_pages_in_response(&response)
            .into_iter()
            .filter(|page| page.first == 0);
        let grants = starts
            .map(|page| self.issue_read_grant(grant_context, page.id, &page.chunks))
            .collect();
        Response::Granted(codec::encode(&response), grants)
    }

    /// Returns whether the caller may read every file.
    fn may_read_all_files(&self, caller: &Caller) -> Result<bool, RpcError> {
        Ok(!needs_grant(caller.peer.role)
            || self.key_for_read_grants()?.is_none()
            || self
                .scopes_of_caller(caller)?
                .iter()
                .any(|scope| scope.bucket.is_none()))
    }

    /// Returns whether the caller may commit already stored chunks by id alone, without receipts.
    ///
    /// This would let a user read someone else's chunk by listing its id in a new file, so it is
    /// limited to callers that may read every file anyway. Access keys are allowed too, because
    /// their gateway lists only chunks that the user has uploaded or may read.
    pub(super) fn may_reuse_chunks(&self, caller: &Caller) -> Result<bool, RpcError> {
        Ok(matches!(caller.via, Credential::Key(..)) || self.may_read_all_files(caller)?)
    }

    /// Checks that the caller may read `file` by its id.
    ///
    /// A caller that comes through a gateway may read some files without a scope. Its first request
    /// for a file (`is_lookup`) succeeds only if the file is a current object of a public bucket.
    /// Later requests are checked less strictly, so that a download can finish after the object is
    /// overwritten.
    fn check_file_access(
        &self,
        caller: &Caller,
        file: &FileId,
        is_lookup: bool,
    ) -> Result<(), RpcError> {
        let is_via_gateway = !matches!(caller.via, Credential::Certificate);
        let is_open = || {
            if is_lookup {
                self.state.is_published(file, true)
            } else {
                self.state.is_shared(file, caller.access_key_user())
            }
        };

        if self.may_read_all_files(caller)?
            || self
                .state
                .is_readable(file, &self.scopes_of_caller(caller)?)
                .map_err(|e| state_database_error(&e))?
            || is_via_gateway && is_open().map_err(|e| state_database_error(&e))?
        {
            return Ok(());
        }

        let reason = format!(
            "reading file {file} requires a scope on a bucket that contains it, or on all buckets"
        );
        Err(self.deny_read(caller, RpcError::new(ErrorCode::Denied, reason)))
    }

    /// Hides a deleted object from an access key that looks it up by its file id. S3 callers expect it to be gone.
    fn hide_deleted_file_from_access_key(
        &self,
        caller: &Caller,
        file: &FilePage,
    ) -> Result<(), RpcError> {
        let Credential::Key(_, scopes) = &caller.via else {
            return Ok(());
        };

        if file.first > 0
            || self.key_for_read_grants()?.is_none()
            || self
                .state
                .is_current(file, scopes)
                .map_err(|e| state_database_error(&e))?
            || self
                .state
                .is_published(&file.id, true)
                .map_err(|e| state_database_error(&e))?
        {
            return Ok(());
        }

        Err(RpcError::not_found(format!("file {}", file.id)))
    }

    fn deny_read(&self, caller: &Caller, error: RpcError) -> RpcError {
        let error = error.hint("an operator can grant scopes: `wmall user set NAME SCOPE…`");
        match caller.via {
            Credential::Anonymous => error,
            _ => self.record_denial(&caller.peer, wmall_proto::rpc::CallKind::Read, error),
        }
    }

    /// Runs a query whose result may depend on the caller. `grant_context` holds the key for
    /// issuing read grants, as of the request's arrival, and the connection's principal, to which
    /// the grants are issued.
    pub(super) async fn run_query_for_caller(
        &self,
        caller: &Caller,
        grant_context: Option<(&GrantKey, &Actor)>,
        linearizable: bool,
        query: &Query,
    ) -> Result<Response, RpcError> {
        if linearizable
            && matches!(
                query,
                Query::Grant { .. } | Query::Salvage { .. } | Query::Inspect { .. }
            )
        {
            self.reads.wait().await?;
        }

        let grant = match (query, grant_context) {
            (
                Query::Inspect {
                    versions,
                    with_parts,
                },
                _,
            ) => {
                return self.inspect_versions(caller, versions, *with_parts);
            }
            (Query::Traffic, _) => {
                self.require_leader()?;
                return Ok(Response::Read(QueryReply::Traffic(
                    self.status
                        .traffic()
                        .map_err(|e| state_database_error(&e))?,
                )));
            }
            (Query::Insight(query), _) => {
                return self
                    .answer_insight_query(caller.peer.role, query.clone())
                    .await;
            }
            (Query::Examine(chunk), _) => return self.examine_chunk(&caller.peer, *chunk).await,
            (Query::PageRoots(file), _) => {
                if linearizable {
                    self.reads.wait().await?;
                }
                self.check_file_access(caller, file, false)?;
                return self.page_roots.of(&self.state, *file).await;
            }
            (Query::Upkeep, _) => return self.list_moves_and_mirrors(caller).await,
            (Query::Known { .. }, _) if !self.may_reuse_chunks(caller)? => {
                return Ok(Response::Read(QueryReply::Known(false)));
            }
            (Query::Grant { .. } | Query::Salvage { .. }, None) => None,
            (Query::Grant { file, first }, Some(issue)) => {
                let chunks = self
                    .state
                    .chunks_to_grant(file, *first)
                    .map_err(query_error_to_rpc)?;
                self.check_file_access(caller, file, false)?;
                Some(self.issue_read_grant(issue, *file, &chunks))
            }
            (Query::Salvage { file, chunks }, Some(issue)) => {
                check_limit("chunks", chunks.len(), GRANT_CHUNKS as usize)?;
                let is_validator = caller.peer.role == Role::Validator;
                if !(self.may_read_all_files(caller)?
                    || is_validator
                        && self
                            .state
                            .are_lost(chunks)
                            .map_err(|e| state_database_error(&e))?)
                {
                    let reason = "salvaging requires a scope on all buckets, except for a validator after a restore";
                    return Err(self.deny_read(caller, RpcError::new(ErrorCode::Denied, reason)));
                }
                Some(self.issue_read_grant(issue, *file, chunks))
            }
            _ => {
                let response = self.read(linearizable, query).await?;
                if let (Query::File { id, first }, Response::Read(QueryReply::File(page))) =
                    (query, &response)
                {
                    self.check_file_access(caller, id, *first == 0)?;
                    self.hide_deleted_file_from_access_key(caller, page)?;
                }
                return Ok(response);
            }
        };

        Ok(Response::Read(QueryReply::Grant(grant)))
    }
}
