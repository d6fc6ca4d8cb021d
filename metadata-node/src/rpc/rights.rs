//! Checks the per-bucket access rights of a caller that comes through a gateway. Such a right can
//! allow a request even if the caller lacks the required scope.

use wmall_proto::rpc::{CommitRequest, MetadataRequest, NameCommand, Query};
use wmall_proto::sharing::Permission;
use wmall_proto::versions::{ObjectLock, VersionChange, VersionRef};
use wmall_proto::{BucketName, RpcError};

use super::caller::{Caller, Credential};
use super::{Service, query_error_to_rpc, state_database_error};

/// The permission that a bucket right must grant to allow a request.
enum RequiredRight<'a> {
    /// Any permission. The request reads only the settings needed to use the bucket.
    Anything,
    /// This permission on at least one object name or prefix in the bucket.
    Somewhere(Permission),
    /// A permission on this name or prefix.
    On(Permission, &'a str),
}

/// Returns the bucket of `version` and the right that a request for it needs. That is the
/// permission `by_id` if the request names a specific version, and the permission `latest`
/// otherwise.
fn right_for_version(
    version: &VersionRef,
    latest: Permission,
    by_id: Permission,
) -> (&BucketName, RequiredRight<'_>) {
    (
        &version.bucket,
        RequiredRight::On(
            if version.version.is_some() {
                by_id
            } else {
                latest
            },
            version.name.as_str(),
        ),
    )
}

fn right_for_query(query: &Query) -> Option<(&BucketName, RequiredRight<'_>)> {
    Some(match query {
        Query::Public(bucket) | Query::Keyring(bucket) | Query::Versioning(bucket) => {
            (bucket, RequiredRight::Anything)
        }
        Query::Described(bucket, name) => {
            (bucket, RequiredRight::On(Permission::Read, name.as_str()))
        }
        Query::Inspect { versions, .. } => right_for_version(
            versions.first()?,
            Permission::Read,
            Permission::ReadVersions,
        ),
        Query::Tagged { bucket, prefix, .. } => {
            (bucket, RequiredRight::On(Permission::List, prefix))
        }
        Query::Versions(listing) => {
            let permission = if listing.with_history {
                Permission::ListVersions
            } else {
                Permission::List
            };
            (
                &listing.bucket,
                RequiredRight::On(permission, &listing.prefix),
            )
        }
        Query::Permits(bucket, name, permission) => {
            (bucket, RequiredRight::On(*permission, name.as_str()))
        }
        Query::Quota(check) => (
            &check.bucket,
            RequiredRight::On(Permission::Write, check.name.as_str()),
        ),
        Query::Multiparts { bucket, prefix, .. } => {
            (bucket, RequiredRight::On(Permission::ListUploads, prefix))
        }
        Query::Parts { bucket, upload, .. } | Query::PartFile(bucket, upload, _) => (
            bucket,
            RequiredRight::On(Permission::Write, upload.name.as_str()),
        ),
        _ => return None,
    })
}

/// Returns the request's bucket and the right that it needs, or `None` if no right can allow the
/// request.
fn right_for_request(request: &MetadataRequest) -> Option<(&BucketName, RequiredRight<'_>)> {
    match request {
        MetadataRequest::Read { query, .. } => right_for_query(query),
        // Locking an object makes it undeletable, so it requires a scope. No bucket right can allow
        // it.
        MetadataRequest::StoreVersion { properties, .. }
            if properties.lock != ObjectLock::default() =>
        {
            None
        }
        MetadataRequest::Commit { commit, .. }
        | MetadataRequest::Store { commit, .. }
        | MetadataRequest::StoreVersion { commit, .. } => match commit {
            CommitRequest::Part { bucket, .. } => Some((
                bucket.as_ref()?,
                RequiredRight::Somewhere(Permission::Write),
            )),
            CommitRequest::File { object, .. } => object.as_ref().map(|(bucket, name)| {
                (bucket, RequiredRight::On(Permission::Write, name.as_str()))
            }),
        },
        MetadataRequest::ChangeLease(_, bucket, _) => Some((
            bucket.as_ref()?,
            RequiredRight::Somewhere(Permission::Write),
        )),
        MetadataRequest::Name { command, .. } => match command {
            NameCommand::BeginMultipart(bucket, name, ..)
            | NameCommand::AbortMultipart(bucket, name, _) => {
                Some((bucket, RequiredRight::On(Permission::Write, name.as_str())))
            }
            NameCommand::Version(version, VersionChange::Delete { bypass: false, .. }) => Some(
                right_for_version(version, Permission::Delete, Permission::DeleteVersions),
            ),
            // Changing tags can make a lifecycle rule delete the version, so tagging a version by
            // its id requires `DeleteVersions`.
            NameCommand::Version(version, VersionChange::Tags(_)) => Some(right_for_version(
                version,
                Permission::Write,
                Permission::DeleteVersions,
            )),
            _ => None,
        },
        _ => None,
    }
}

impl Service {
    /// Returns whether the bucket's rights allow the request. Fails with `NotFound` if the bucket
    /// does not exist, as S3 does.
    pub(super) fn is_allowed_by_bucket_right(
        &self,
        caller: &Caller,
        request: &MetadataRequest,
    ) -> Result<bool, RpcError> {
        let Some((bucket, wanted)) = right_for_request(request) else {
            return Ok(false);
        };

        // Called only to fail if the bucket does not exist.
        self.state.is_public(bucket).map_err(query_error_to_rpc)?;
        let mut rights = self
            .state
            .rights(bucket, caller.access_key_user())
            .map_err(|e| state_database_error(&e))?;

        // An access key's limits also restrict the rights that were granted to its user.
        if let Credential::Key(id, _) = &caller.via {
            let limits = self
                .state
                .key_limits(id)
                .map_err(|e| state_database_error(&e))?;
            for right in rights
                .iter_mut()
                .filter(|right| right.user.is_some() && !limits.is_empty())
            {
                right.permissions.retain(|permission| {
                    limits
                        .iter()
                        .any(|limit| limit.allows(Some(bucket), permission.access()))
                });
            }
        }

        Ok(rights.iter().any(|right| match wanted {
            RequiredRight::Anything => !right.permissions.is_empty(),
            RequiredRight::Somewhere(permission) => right.permissions.contains(&permission),
            RequiredRight::On(permission, name) => right.allows(permission, name),
        }))
    }
}
