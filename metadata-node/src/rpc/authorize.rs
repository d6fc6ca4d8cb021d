//! Authorisation beyond the role table. Users are limited by their scopes, viewers to cluster information,
//! and operators are unrestricted.
//!
//! Reading by name, listing and modifying need a scope on the bucket concerned. Reading by id needs some scope here,
//! and `grants.rs` then checks the file's buckets if read grants are enforced.

use wmall_proto::grade::GradesOf;
use wmall_proto::identity::{Access, Scope};
use wmall_proto::insight::InsightQuery;
use wmall_proto::rpc::{
    CommitRequest, MetadataRequest, NameCommand, Query, UpkeepCommand, UserCommand,
};
use wmall_proto::sharing::Document;
use wmall_proto::{BucketName, ErrorCode, Role, RpcError};

/// The permission that a request requires.
enum RequiredPermission<'a> {
    /// Nothing beyond the caller's role.
    Role,
    /// A scope with at least this access, on any bucket.
    Some(Access),
    /// This access to the given bucket, or to all buckets if `None`.
    Bucket(Option<&'a BucketName>, Access),
    /// The operator or viewer role.
    Viewer,
    /// The operator role.
    Operator,
}

/// Checks that the caller may make this request. The role table has already allowed it.
pub(crate) fn authorize(
    role: Role,
    request: &MetadataRequest,
    scopes: impl FnOnce() -> Result<Vec<Scope>, RpcError>,
) -> Result<(), RpcError> {
    if matches!(role, Role::Admin | Role::Data | Role::Metadata) {
        return Ok(());
    }

    let need = permission_for_request(request);
    let hint = match need {
        RequiredPermission::Viewer | RequiredPermission::Operator => {
            "ask an operator, or use such a configuration with --config"
        }
        _ => "an operator can grant scopes: `wmall user set NAME SCOPE…`",
    };

    let (allowed, what) = match need {
        RequiredPermission::Role => return Ok(()),
        RequiredPermission::Viewer if role == Role::Viewer => return Ok(()),
        RequiredPermission::Viewer => {
            (false, "an operator's or a viewer's certificate".to_string())
        }
        _ if role == Role::Viewer => {
            let reason = "a viewer can see the cluster's status, but not its files or users";
            return Err(RpcError::new(ErrorCode::Denied, reason).hint("ask an operator"));
        }
        RequiredPermission::Operator => (false, "an operator's certificate".to_string()),
        RequiredPermission::Some(access) => (
            scopes()?.iter().any(|s| s.access >= access),
            format!("a scope such as BUCKET:{}", access.as_str()),
        ),
        RequiredPermission::Bucket(bucket, access) => {
            let wanted = Scope {
                bucket: bucket.cloned(),
                access,
            };
            (
                scopes()?.iter().any(|s| s.allows(bucket, access)),
                format!("the scope {wanted}"),
            )
        }
    };

    if allowed {
        return Ok(());
    }
    Err(RpcError::new(ErrorCode::Denied, format!("this request requires {what}")).hint(hint))
}

fn permission_for_request(request: &MetadataRequest) -> RequiredPermission<'_> {
    match request {
        MetadataRequest::Read { query, .. } => permission_for_query(query),
        MetadataRequest::Commit { commit, .. }
        | MetadataRequest::Store { commit, .. }
        | MetadataRequest::StoreVersion { commit, .. } => match commit {
            CommitRequest::Part { bucket, .. } => {
                RequiredPermission::Bucket(bucket.as_ref(), Access::Write)
            }
            CommitRequest::File { object, .. } => {
                RequiredPermission::Bucket(object.as_ref().map(|(bucket, _)| bucket), Access::Write)
            }
        },
        MetadataRequest::ChangeLease(_, bucket, _) => {
            RequiredPermission::Bucket(bucket.as_ref(), Access::Write)
        }
        MetadataRequest::Name { command, .. } => permission_for_name_command(command),
        MetadataRequest::Administer { command, .. } => permission_for_user_command(command),
        // Each item of a batch is authorised as the equivalent single call.
        MetadataRequest::WriteBatch(_) | MetadataRequest::Resolve(_) => RequiredPermission::Role,
        // These requests need no scope. The earlier check of the caller's role is sufficient.
        MetadataRequest::Raft(_)
        | MetadataRequest::ActFor { .. }
        | MetadataRequest::LookUpKey(_)
        | MetadataRequest::GatewayBeat(_)
        | MetadataRequest::ReportTraffic(_)
        | MetadataRequest::ReportRelease(_)
        | MetadataRequest::Gateways
        | MetadataRequest::GatewayReleases
        | MetadataRequest::Network
        | MetadataRequest::Probe(_)
        | MetadataRequest::Activity
        | MetadataRequest::Backup(_)
        | MetadataRequest::GrantKey { .. }
        | MetadataRequest::GetTopology { .. }
        | MetadataRequest::Status
        | MetadataRequest::Renew { .. }
        | MetadataRequest::Reissue(_)
        | MetadataRequest::Trust(_)
        | MetadataRequest::Issuer
        | MetadataRequest::JoinAddress
        | MetadataRequest::Member(_)
        | MetadataRequest::Snapshot { .. }
        | MetadataRequest::ListSnapshots
        | MetadataRequest::Register(_)
        | MetadataRequest::RegisterSized(..)
        | MetadataRequest::ChangeDisk(_)
        | MetadataRequest::OpenLeases
        | MetadataRequest::Heartbeat(_)
        | MetadataRequest::CloseTickets { .. }
        | MetadataRequest::ListMissing { .. }
        | MetadataRequest::CheckCommitted { .. }
        | MetadataRequest::ReportBad { .. }
        | MetadataRequest::Examine(_)
        | MetadataRequest::ReportStalls(_)
        | MetadataRequest::TcpStalled(_)
        | MetadataRequest::ReportLoss { .. }
        | MetadataRequest::CheckRange(_)
        | MetadataRequest::OpenDashboard
        | MetadataRequest::Report
        | MetadataRequest::ChangeSetting { .. } => RequiredPermission::Role,
    }
}

fn permission_for_query(query: &Query) -> RequiredPermission<'_> {
    match query {
        Query::File { .. } | Query::Chunk(_) | Query::Grades(GradesOf::File { .. }) => {
            RequiredPermission::Some(Access::Read)
        }
        Query::Grant { .. } | Query::Salvage { .. } | Query::Examine(_) | Query::PageRoots(_) => {
            RequiredPermission::Some(Access::Read)
        }
        Query::Known { .. } => RequiredPermission::Some(Access::Write),
        Query::Drain(_)
        | Query::Jobs
        | Query::Holdings
        | Query::Enforcement
        | Query::Layout
        | Query::FittedLayout { .. }
        | Query::Grades(_)
        | Query::Groups { .. }
        | Query::Stop(_)
        | Query::CapacityPlan(_)
        | Query::Insight(InsightQuery::Plan(_) | InsightQuery::History)
        | Query::Events { .. }
        | Query::AllEvents { .. } => RequiredPermission::Viewer,
        Query::AccessHeld
        | Query::Upkeep
        | Query::Traffic
        | Query::Insight(InsightQuery::Work | InsightQuery::Usage) => RequiredPermission::Role,
        Query::Inspect { versions, .. } => match &versions[..] {
            [only] => RequiredPermission::Bucket(Some(&only.bucket), Access::Read),
            // The handler authorises each version separately.
            _ => RequiredPermission::Role,
        },
        Query::Versions(listing) | Query::VersionRecords(listing) => {
            RequiredPermission::Bucket(Some(&listing.bucket), Access::Read)
        }
        Query::Quota(check) => RequiredPermission::Bucket(Some(&check.bucket), Access::Write),
        Query::Permits(bucket, _, permission) => {
            RequiredPermission::Bucket(Some(bucket), permission.access())
        }
        Query::Sharing(bucket)
        | Query::RulePlan(bucket, ..)
        | Query::Document(bucket, Document::Policy) => {
            RequiredPermission::Bucket(Some(bucket), Access::Admin)
        }
        Query::DryRun(_)
        | Query::MovePlan(..)
        | Query::ImportedKeys(_)
        | Query::Insight(InsightQuery::Endangered(..))
        | Query::RemovedFiles(_) => RequiredPermission::Operator,
        Query::Object { bucket, .. }
        | Query::Objects { bucket, .. }
        | Query::Delimited { bucket, .. }
        | Query::Described(bucket, _)
        | Query::Tagged { bucket, .. }
        | Query::Public(bucket)
        | Query::Multiparts { bucket, .. }
        | Query::Parts { bucket, .. }
        | Query::Trash { bucket, .. }
        | Query::Lifecycle(bucket)
        | Query::MirrorCoverage(bucket)
        | Query::Versioning(bucket)
        | Query::Document(bucket, _)
        | Query::PartFile(bucket, ..)
        | Query::Keyring(bucket)
        | Query::Bucket(bucket) => RequiredPermission::Bucket(Some(bucket), Access::Read),
        Query::Buckets { .. } => RequiredPermission::Bucket(None, Access::Read),
        Query::Tokens
        | Query::GatewayTokens
        | Query::Keys(_)
        | Query::Users { .. }
        | Query::Audit { .. } => RequiredPermission::Operator,
    }
}

fn permission_for_name_command(command: &NameCommand) -> RequiredPermission<'_> {
    let bucket = match command {
        NameCommand::Import { .. } => return RequiredPermission::Operator,
        NameCommand::Remove { bucket, .. }
        | NameCommand::RemoveGuarded { bucket, .. }
        | NameCommand::RenewRetention(bucket, _)
        | NameCommand::Restore { bucket, .. }
        | NameCommand::BeginMultipart(bucket, ..)
        | NameCommand::AbortMultipart(bucket, ..)
        | NameCommand::Purge { bucket, .. } => Some(bucket),
        NameCommand::Version(version, _) => Some(&version.bucket),
        NameCommand::Unpin { .. } | NameCommand::Repin(_) => None,
    };
    RequiredPermission::Bucket(
        bucket,
        if command.is_for_good() {
            Access::Admin
        } else {
            Access::Write
        },
    )
}

fn permission_for_user_command(command: &UserCommand) -> RequiredPermission<'_> {
    match command {
        UserCommand::ChangeBucket { name, .. }
        | UserCommand::RemoveBucket { name, .. }
        | UserCommand::SetKeyring { bucket: name, .. }
        | UserCommand::Configure(name, _)
        | UserCommand::SetPublic(name, _) => RequiredPermission::Bucket(Some(name), Access::Admin),
        UserCommand::Upkeep(
            UpkeepCommand::SetRule(name, _)
            | UpkeepCommand::RemoveRule(name, _)
            | UpkeepCommand::ReportMirror(name, _, None),
        ) => RequiredPermission::Bucket(Some(name), Access::Admin),
        UserCommand::Upkeep(UpkeepCommand::ReportMirror(name, ..)) => {
            RequiredPermission::Bucket(Some(name), Access::Read)
        }
        UserCommand::CreateBucket { .. } => RequiredPermission::Bucket(None, Access::Admin),
        UserCommand::CreatePool { .. }
        | UserCommand::AllowDeletion { .. }
        | UserCommand::CreateToken { .. }
        | UserCommand::DropToken(_)
        | UserCommand::Revoke { .. }
        | UserCommand::CreateKey { .. }
        | UserCommand::RemoveKey(_)
        | UserCommand::SetScopes(_)
        | UserCommand::AllowAccess
        | UserCommand::ImportKey { .. }
        | UserCommand::Upkeep(UpkeepCommand::StartMove(..) | UpkeepCommand::RemovePool(_))
        | UserCommand::SetGrants(_)
        | UserCommand::Operate(_) => RequiredPermission::Operator,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wmall_proto::rpc::Condition;
    use wmall_proto::{FileId, RequestId};

    fn is_allowed(role: Role, scopes: &[&str], request: &MetadataRequest) -> bool {
        let scopes = scopes.iter().map(|s| s.parse().unwrap()).collect();
        authorize(role, request, || Ok(scopes)).is_ok()
    }

    fn linearizable_read_request(query: Query) -> MetadataRequest {
        MetadataRequest::Read {
            linearizable: true,
            query,
        }
    }

    #[test]
    fn requests_need_a_scope_on_their_bucket() {
        let bucket = "b".parse::<BucketName>().unwrap();
        let name = "n".parse().unwrap();
        let request = RequestId([0; 16]);
        let list = linearizable_read_request(Query::Objects {
            bucket: bucket.clone(),
            prefix: String::new(),
            after: None,
            limit: 1,
        });
        let remove = |purge| MetadataRequest::Name {
            request,
            command: NameCommand::Remove {
                bucket: bucket.clone(),
                name: ObjectName::clone(&name),
                condition: Condition::None,
                purge,
            },
        };
        use wmall_proto::ObjectName;
        let unpin = MetadataRequest::Name {
            request,
            command: NameCommand::Unpin {
                file: FileId([0; 32]),
                purge: false,
            },
        };
        let by_id = linearizable_read_request(Query::File {
            id: FileId([0; 32]),
            first: 0,
        });
        let drop = MetadataRequest::Administer {
            request,
            command: UserCommand::RemoveBucket {
                name: bucket.clone(),
                purge: true,
            },
        };
        let revoke = MetadataRequest::Administer {
            request,
            command: UserCommand::AllowDeletion { force: false },
        };

        let requests = [
            list,
            remove(false),
            remove(true),
            unpin,
            by_id,
            drop,
            revoke,
            linearizable_read_request(Query::Tokens),
        ];

        let table: [(&[&str], [bool; 8]); 7] = [
            (&[], [false; 8]),
            (
                &["b:read"],
                [true, false, false, false, true, false, false, false],
            ),
            (
                &["b:write"],
                [true, true, false, false, true, false, false, false],
            ),
            (
                &["b:admin"],
                [true, true, true, false, true, true, false, false],
            ),
            (
                &["other:admin"],
                [false, false, false, false, true, false, false, false],
            ),
            (
                &["*:write"],
                [true, true, false, true, true, false, false, false],
            ),
            (
                &["*:admin"],
                [true, true, true, true, true, true, false, false],
            ),
        ];

        for (scopes, expected) in table {
            let found = requests
                .each_ref()
                .map(|r| is_allowed(Role::Client, scopes, r));
            assert_eq!(found, expected, "{scopes:?}");
            assert_eq!(
                requests
                    .each_ref()
                    .map(|r| is_allowed(Role::Validator, scopes, r)),
                expected,
                "{scopes:?}"
            );
        }

        assert_eq!(
            requests.each_ref().map(|r| is_allowed(Role::Admin, &[], r)),
            [true; 8]
        );
        assert_eq!(
            requests
                .each_ref()
                .map(|r| is_allowed(Role::Viewer, &["*:admin"], r)),
            [false; 8]
        );

        let viewer_requests = [
            linearizable_read_request(Query::Jobs),
            linearizable_read_request(Query::Layout),
            MetadataRequest::Status,
        ];
        assert_eq!(
            viewer_requests
                .each_ref()
                .map(|r| is_allowed(Role::Viewer, &[], r)),
            [true; 3]
        );
        assert_eq!(
            viewer_requests
                .each_ref()
                .map(|r| is_allowed(Role::Client, &["*:admin"], r)),
            [false, false, true]
        );
    }
}
