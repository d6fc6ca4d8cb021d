//! Bucket policies, ACLs and the block on public access. An ACL only says whether a bucket or an object is public.

use s3s::{S3ErrorCode, S3Request, S3Result, dto, s3_error};
use wmall_proto::sharing::{Document, Permission, PublicBlock, Setting};

use super::policy;
use super::reply::{Reply, apply_bucket_setting, check_bucket, reply};
use super::write::{self, is_public_acl};
use crate::context::{RequestContext, bucket_name, version_ref};
use crate::error::{IntoS3, not_configured, replace_code};

const ALL_USERS_GROUP_URI: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

pub(super) async fn put_bucket_policy(
    call: &RequestContext,
    request: S3Request<dto::PutBucketPolicyInput>,
) -> Reply<dto::PutBucketPolicyOutput> {
    let input = request.input;
    let rights = policy::parse(&input.bucket, &input.policy)
        .map_err(|why| s3_error!(MalformedPolicy, "{why}"))?;
    apply_bucket_setting(
        call,
        &input.bucket,
        Setting::Policy(rights, Some(input.policy)),
    )
    .await
}

pub(super) async fn get_bucket_policy(
    call: &RequestContext,
    request: S3Request<dto::GetBucketPolicyInput>,
) -> Reply<dto::GetBucketPolicyOutput> {
    let bucket = bucket_name(&request.input.bucket)?;
    let rights = call.client().sharing(bucket.clone()).await.s3()?.rights;
    if rights.is_empty() {
        return Err(not_configured("NoSuchBucketPolicy"));
    }

    let stored = call
        .client()
        .document(bucket, Document::Policy)
        .await
        .s3()?;
    reply(dto::GetBucketPolicyOutput {
        policy: Some(stored.unwrap_or_else(|| policy::render(&request.input.bucket, &rights))),
    })
}

pub(super) async fn delete_bucket_policy(
    call: &RequestContext,
    request: S3Request<dto::DeleteBucketPolicyInput>,
) -> Reply<dto::DeleteBucketPolicyOutput> {
    apply_bucket_setting(
        call,
        &request.input.bucket,
        Setting::Policy(Vec::new(), None),
    )
    .await
}

pub(super) async fn get_bucket_policy_status(
    call: &RequestContext,
    request: S3Request<dto::GetBucketPolicyStatusInput>,
) -> Reply<dto::GetBucketPolicyStatusOutput> {
    let rights = call
        .client()
        .sharing(bucket_name(&request.input.bucket)?)
        .await
        .s3()?
        .rights;
    let is_public = rights.iter().any(|right| right.user.is_none())
        || check_bucket(call, &request.input.bucket).await?;
    reply(dto::GetBucketPolicyStatusOutput {
        policy_status: Some(dto::PolicyStatus {
            is_public: Some(is_public),
        }),
    })
}

pub(super) async fn put_public_access_block(
    call: &RequestContext,
    request: S3Request<dto::PutPublicAccessBlockInput>,
) -> Reply<dto::PutPublicAccessBlockOutput> {
    let wanted = request.input.public_access_block_configuration;
    let block = PublicBlock {
        rejects_public: wanted.block_public_acls == Some(true),
        ignores_public: wanted.ignore_public_acls == Some(true),
        rejects_rights: wanted.block_public_policy == Some(true),
        ignores_rights: wanted.restrict_public_buckets == Some(true),
    };
    apply_bucket_setting(
        call,
        &request.input.bucket,
        Setting::PublicBlock(Some(block)),
    )
    .await
}

pub(super) async fn get_public_access_block(
    call: &RequestContext,
    request: S3Request<dto::GetPublicAccessBlockInput>,
) -> Reply<dto::GetPublicAccessBlockOutput> {
    let block = call
        .client()
        .sharing(bucket_name(&request.input.bucket)?)
        .await
        .s3()?
        .block;
    let block = block.ok_or_else(|| not_configured("NoSuchPublicAccessBlockConfiguration"))?;

    let configuration = dto::PublicAccessBlockConfiguration {
        block_public_acls: Some(block.rejects_public),
        ignore_public_acls: Some(block.ignores_public),
        block_public_policy: Some(block.rejects_rights),
        restrict_public_buckets: Some(block.ignores_rights),
    };
    reply(dto::GetPublicAccessBlockOutput {
        public_access_block_configuration: Some(configuration),
    })
}

pub(super) async fn delete_public_access_block(
    call: &RequestContext,
    request: S3Request<dto::DeletePublicAccessBlockInput>,
) -> Reply<dto::DeletePublicAccessBlockOutput> {
    apply_bucket_setting(call, &request.input.bucket, Setting::PublicBlock(None)).await
}

fn acl_grants(call: &RequestContext, is_public: bool) -> Vec<dto::Grant> {
    let grant = |kind, permission, dto::Owner { display_name, id }, uri| dto::Grant {
        grantee: Some(dto::Grantee {
            display_name,
            email_address: None,
            id,
            type_: dto::Type::from_static(kind),
            uri,
        }),
        permission: Some(dto::Permission::from_static(permission)),
    };

    let public = is_public.then(|| {
        grant(
            "Group",
            "READ",
            dto::Owner::default(),
            Some(ALL_USERS_GROUP_URI.into()),
        )
    });
    public
        .into_iter()
        .chain(
            call.owner()
                .map(|owner| grant("CanonicalUser", "FULL_CONTROL", owner, None)),
        )
        .collect()
}

/// Returns the canned ACL that a request specifies, either by name or as the equivalent grants.
fn canned_acl<'a>(
    call: &RequestContext,
    name: Option<&'a str>,
    policy: Option<dto::AccessControlPolicy>,
) -> S3Result<&'a str> {
    let normalize = |all: Vec<dto::Grant>| {
        std::collections::BTreeSet::from_iter(all.into_iter().map(|grant| {
            (
                grant.grantee.map(|to| (to.id, to.uri)),
                grant.permission.map(|what| what.as_str().to_string()),
            )
        }))
    };

    match (
        name,
        policy.map(|policy| normalize(policy.grants.unwrap_or_default())),
    ) {
        (Some(name), None) => Ok(name),
        (None, Some(given)) if given == normalize(acl_grants(call, false)) => Ok("private"),
        (None, Some(given)) if given == normalize(acl_grants(call, true)) => Ok("public-read"),
        (None, Some(_)) => Err(s3_error!(
            NotImplemented,
            "only the grants of private and public-read are supported; use a bucket policy"
        )),
        _ => Err(s3_error!(
            InvalidRequest,
            "the request needs either a canned ACL or grants"
        )),
    }
}

pub(super) async fn get_bucket_acl(
    call: &RequestContext,
    request: S3Request<dto::GetBucketAclInput>,
) -> Reply<dto::GetBucketAclOutput> {
    reply(dto::GetBucketAclOutput {
        grants: Some(acl_grants(
            call,
            check_bucket(call, &request.input.bucket).await?,
        )),
        owner: call.owner(),
    })
}

pub(super) async fn put_bucket_acl(
    call: &RequestContext,
    request: S3Request<dto::PutBucketAclInput>,
) -> Reply<dto::PutBucketAclOutput> {
    let input = request.input;
    let is_public = is_public_acl(canned_acl(
        call,
        input.acl.as_ref().map(|acl| acl.as_str()),
        input.access_control_policy,
    )?)?;

    call.client()
        .set_public(bucket_name(&input.bucket)?, is_public)
        .await
        .s3()?;
    reply(dto::PutBucketAclOutput {})
}

pub(super) async fn get_object_acl(
    call: &RequestContext,
    request: S3Request<dto::GetObjectAclInput>,
) -> Reply<dto::GetObjectAclOutput> {
    let version = version_ref(
        &request.input.bucket,
        &request.input.key,
        request.input.version_id.as_deref(),
    )?;
    call.look_up_version(&version, false).await?;

    let is_public = call
        .gateway
        .sessions
        .anonymous
        .permits(&version.bucket, &version.name, Permission::Read)
        .await
        .s3()?;

    reply(dto::GetObjectAclOutput {
        grants: Some(acl_grants(call, is_public)),
        owner: call.owner(),
        request_charged: None,
    })
}

pub(super) async fn put_object_acl(
    call: &RequestContext,
    request: S3Request<dto::PutObjectAclInput>,
) -> Reply<dto::PutObjectAclOutput> {
    let input = request.input;
    let version = version_ref(&input.bucket, &input.key, input.version_id.as_deref())?;
    call.look_up_version(&version, false).await?;

    let acl = canned_acl(
        call,
        input.acl.as_ref().map(|acl| acl.as_str()),
        input.access_control_policy,
    )?;
    let place = (version.bucket, version.name);
    write::check_write_access(call, &place, None).await?;

    // s3cmd sets the ACL after copying an object, and fails on any error except 501. A denied ACL
    // is therefore reported as `NotImplemented`.
    let checked = write::check_write_access(call, &place, Some(acl)).await;
    checked.map_err(|error| {
        replace_code(
            error,
            S3ErrorCode::AccessDenied,
            S3ErrorCode::NotImplemented,
        )
    })?;
    reply(dto::PutObjectAclOutput::default())
}
