//! Versioning and Object Lock of buckets, and the tags, locks and attributes of versions.

use s3s::dto::ETag;
use s3s::{S3ErrorCode, S3Request, S3Result, dto, s3_error};
use wmall_proto::sharing::Setting;
use wmall_proto::versions::{
    DefaultRetention, LockMode, MAX_TAGS, ObjectLock, Retention, Tags, VersionChange, VersionRef,
    Versioning,
};

use super::multipart::{CHECKSUM_TYPE_HEADER, with_checksum};
use super::reply::{Reply, apply_bucket_setting, reply};
use super::write::{bypasses_governance, require_object_lock_enabled};
use crate::attributes::{self, etag_of, system_time_from_ms};
use crate::context::{RequestContext, bucket_name, version_ref};
use crate::error::{IntoS3, custom_s3_error, not_configured, refine_not_found, replace_code};
use crate::parts;
use crate::properties::{self, DAY_MS, mode_name, parse_mode};

/// A year of 365¼ days, plus one millisecond. The extra millisecond distinguishes a period in years
/// from a period in days, so that each is read back in its original unit.
const YEAR_MS: u64 = 31_557_600_001;
const MAX_RETENTION_YEARS: u64 = 100;

/// Builds a `VersionRef` from the bucket, key and version id of an S3 request.
macro_rules! target {
    ($input:expr) => {
        version_ref(&$input.bucket, &$input.key, $input.version_id.as_deref())?
    };
}

async fn set_versioning<T: Default>(
    call: &RequestContext,
    bucket: &str,
    versioning: Versioning,
) -> Reply<T> {
    let changed = apply_bucket_setting(call, bucket, Setting::Versioning(versioning)).await;
    changed.map_err(|error| {
        replace_code(
            error,
            S3ErrorCode::PreconditionFailed,
            S3ErrorCode::InvalidBucketState,
        )
    })
}

pub(super) async fn put_bucket_versioning(
    call: &RequestContext,
    request: S3Request<dto::PutBucketVersioningInput>,
) -> Reply<dto::PutBucketVersioningOutput> {
    let wanted = request.input.versioning_configuration;
    if wanted
        .mfa_delete
        .is_some_and(|mfa| mfa.as_str() != "Disabled")
    {
        return Err(s3_error!(
            NotImplemented,
            "this gateway does not support MFA delete; use Object Lock"
        ));
    }

    let versioning = match wanted.status.as_ref().map(|status| status.as_str()) {
        Some("Enabled") => Versioning::Enabled,
        Some("Suspended") => Versioning::Suspended,
        _ => {
            return Err(s3_error!(
                MalformedXML,
                "the status must be Enabled or Suspended"
            ));
        }
    };

    set_versioning(call, &request.input.bucket, versioning).await
}

pub(super) async fn get_bucket_versioning(
    call: &RequestContext,
    request: S3Request<dto::GetBucketVersioningInput>,
) -> Reply<dto::GetBucketVersioningOutput> {
    let status = match call
        .client()
        .versioning(bucket_name(&request.input.bucket)?)
        .await
        .s3()?
    {
        Versioning::Off => None,
        Versioning::Suspended => Some("Suspended"),
        Versioning::Enabled | Versioning::Locking(_) => Some("Enabled"),
    };
    reply(dto::GetBucketVersioningOutput {
        status: status.map(dto::BucketVersioningStatus::from_static),
        mfa_delete: None,
    })
}

fn parse_required_retention_mode(
    given: Option<dto::ObjectLockRetentionMode>,
) -> S3Result<LockMode> {
    given
        .and_then(|mode| parse_mode(mode.as_str()))
        .ok_or_else(|| s3_error!(MalformedXML, "the mode must be GOVERNANCE or COMPLIANCE"))
}

fn default_retention(given: dto::DefaultRetention) -> S3Result<DefaultRetention> {
    let (count, unit_ms) = match (given.days, given.years) {
        (Some(days), None) => (days, DAY_MS),
        (None, Some(years)) => (years, YEAR_MS),
        _ => {
            return Err(s3_error!(
                MalformedXML,
                "a default retention has either days or years"
            ));
        }
    };

    let period_ms = u64::try_from(count).unwrap_or(0).saturating_mul(unit_ms);
    if !(1..=MAX_RETENTION_YEARS * YEAR_MS).contains(&period_ms) {
        return Err(custom_s3_error(
            "InvalidRetentionPeriod",
            http::StatusCode::BAD_REQUEST,
            format!("the period must be between a day and {MAX_RETENTION_YEARS} years"),
        ));
    }

    Ok(DefaultRetention {
        mode: parse_required_retention_mode(given.mode)?,
        period_ms,
    })
}

pub(super) async fn put_object_lock_configuration(
    call: &RequestContext,
    request: S3Request<dto::PutObjectLockConfigurationInput>,
) -> Reply<dto::PutObjectLockConfigurationOutput> {
    let wanted = request.input.object_lock_configuration.unwrap_or_default();
    if wanted
        .object_lock_enabled
        .is_none_or(|status| status.as_str() != "Enabled")
    {
        return Err(s3_error!(MalformedXML, "ObjectLockEnabled must be Enabled"));
    }

    let default = wanted
        .rule
        .and_then(|rule| rule.default_retention)
        .map(default_retention)
        .transpose()?;
    set_versioning(call, &request.input.bucket, Versioning::Locking(default)).await
}

pub(super) async fn get_object_lock_configuration(
    call: &RequestContext,
    request: S3Request<dto::GetObjectLockConfigurationInput>,
) -> Reply<dto::GetObjectLockConfigurationOutput> {
    let Versioning::Locking(default) = call
        .client()
        .versioning(bucket_name(&request.input.bucket)?)
        .await
        .s3()?
    else {
        return Err(not_configured("ObjectLockConfigurationNotFoundError"));
    };

    let rule = default.map(|DefaultRetention { mode, period_ms }| {
        let years = period_ms
            .is_multiple_of(YEAR_MS)
            .then_some((period_ms / YEAR_MS) as i32);
        let days = years.is_none().then_some(period_ms.div_ceil(DAY_MS) as i32);
        dto::ObjectLockRule {
            default_retention: Some(dto::DefaultRetention {
                days,
                years,
                mode: Some(mode_name(mode).to_string().into()),
            }),
        }
    });

    let configuration = dto::ObjectLockConfiguration {
        object_lock_enabled: Some(dto::ObjectLockEnabled::from_static("Enabled")),
        rule,
    };
    reply(dto::GetObjectLockConfigurationOutput {
        object_lock_configuration: Some(configuration),
    })
}

async fn apply_version_change<T: Default>(
    call: &RequestContext,
    version: VersionRef,
    change: VersionChange,
) -> Reply<T> {
    let outcome = call
        .client()
        .change_version(version.clone(), change)
        .await
        .s3()
        .map_err(|error| refine_not_found(error, &version))?;

    let mut response = reply(T::default())?;
    properties::add_version_headers(&mut response.headers, outcome.id, None);
    Ok(response)
}

/// Returns the lock of a version. Fails if the version has no lock and the bucket has no Object
/// Lock configuration.
async fn read_lock(call: &RequestContext, version: VersionRef) -> S3Result<ObjectLock> {
    let lock = call
        .look_up_version(&version, false)
        .await?
        .1
        .properties
        .lock;
    if lock == ObjectLock::default() {
        require_object_lock_enabled(call, &version.bucket).await?;
    }
    Ok(lock)
}

pub(super) async fn put_object_retention(
    call: &RequestContext,
    request: S3Request<dto::PutObjectRetentionInput>,
) -> Reply<dto::PutObjectRetentionOutput> {
    let version = target!(request.input);
    let retention = match request.input.retention.unwrap_or_default() {
        dto::ObjectLockRetention {
            mode: None,
            retain_until_date: None,
        } => None,
        dto::ObjectLockRetention {
            retain_until_date: None,
            ..
        } => {
            return Err(s3_error!(MalformedXML, "a retention needs a date"));
        }
        dto::ObjectLockRetention {
            mode: given,
            retain_until_date: Some(until),
        } => Some(Retention {
            mode: parse_required_retention_mode(given)?,
            until_ms: properties::timestamp_to_unix_ms(until),
        }),
    };

    require_object_lock_enabled(call, &version.bucket).await?;
    let bypass = bypasses_governance(
        call,
        &version.bucket,
        request.input.bypass_governance_retention,
    );
    apply_version_change(call, version, VersionChange::Retain { retention, bypass }).await
}

pub(super) async fn get_object_retention(
    call: &RequestContext,
    request: S3Request<dto::GetObjectRetentionInput>,
) -> Reply<dto::GetObjectRetentionOutput> {
    let found = read_lock(call, target!(request.input))
        .await?
        .retention
        .ok_or_else(|| not_configured("NoSuchObjectLockConfiguration"))?;
    let retention = dto::ObjectLockRetention {
        mode: Some(mode_name(found.mode).to_string().into()),
        retain_until_date: Some(system_time_from_ms(found.until_ms).into()),
    };
    reply(dto::GetObjectRetentionOutput {
        retention: Some(retention),
    })
}

pub(super) async fn put_object_legal_hold(
    call: &RequestContext,
    request: S3Request<dto::PutObjectLegalHoldInput>,
) -> Reply<dto::PutObjectLegalHoldOutput> {
    let version = target!(request.input);
    let is_held = request
        .input
        .legal_hold
        .and_then(|hold| properties::parse_legal_hold_status(hold.status?.as_str()));
    let is_held = is_held.ok_or_else(|| s3_error!(MalformedXML, "the status must be ON or OFF"))?;
    require_object_lock_enabled(call, &version.bucket).await?;
    apply_version_change(call, version, VersionChange::Hold(is_held)).await
}

pub(super) async fn get_object_legal_hold(
    call: &RequestContext,
    request: S3Request<dto::GetObjectLegalHoldInput>,
) -> Reply<dto::GetObjectLegalHoldOutput> {
    let status = if read_lock(call, target!(request.input)).await?.legal_hold {
        "ON"
    } else {
        "OFF"
    };
    reply(dto::GetObjectLegalHoldOutput {
        legal_hold: Some(dto::ObjectLockLegalHold {
            status: Some(status.to_string().into()),
        }),
    })
}

pub(super) async fn put_object_tagging(
    call: &RequestContext,
    request: S3Request<dto::PutObjectTaggingInput>,
) -> Reply<dto::PutObjectTaggingOutput> {
    apply_version_change(
        call,
        target!(request.input),
        VersionChange::Tags(properties::parse_tags(
            request.input.tagging.tag_set,
            MAX_TAGS,
        )?),
    )
    .await
}

pub(super) async fn delete_object_tagging(
    call: &RequestContext,
    request: S3Request<dto::DeleteObjectTaggingInput>,
) -> Reply<dto::DeleteObjectTaggingOutput> {
    apply_version_change(
        call,
        target!(request.input),
        VersionChange::Tags(Tags::new()),
    )
    .await
}

pub(super) async fn get_object_tagging(
    call: &RequestContext,
    request: S3Request<dto::GetObjectTaggingInput>,
) -> Reply<dto::GetObjectTaggingOutput> {
    let (_, info) = call.look_up_version(&target!(request.input), false).await?;
    reply(dto::GetObjectTaggingOutput {
        tag_set: properties::tag_list(info.properties.tags),
        version_id: info.id.map(|id| id.to_string()),
    })
}

pub(super) async fn get_object_attributes(
    call: &RequestContext,
    request: S3Request<dto::GetObjectAttributesInput>,
) -> Reply<dto::GetObjectAttributesOutput> {
    let input = request.input;
    let wants = |name| {
        input
            .object_attributes
            .iter()
            .flat_map(|list| list.as_str().split(','))
            .any(|given| given.trim() == name)
    };
    let (object, info) = call
        .look_up_version(&target!(input), wants("ObjectParts"))
        .await?;

    let etag = etag_of(object.attributes.as_ref(), object.record.file);
    let stored = object.attributes.unwrap_or_default();
    let sum = attributes::checksum(&stored);

    let all = parts::decode(&info.properties.parts, object.record.size);
    let count = all.len() as i32;
    let after = input.part_number_marker.unwrap_or(0).clamp(0, count);
    let limit = input.max_parts.unwrap_or(1000).clamp(1, 1000);
    let listed = (1..)
        .zip(all)
        .skip(after as usize)
        .take(limit as usize)
        .map(|(number, part)| {
            let entry = dto::ObjectPart {
                part_number: Some(number),
                size: Some((part.range.end - part.range.start) as i64),
                ..Default::default()
            };
            with_checksum!(
                sum.as_ref()
                    .map(|(algorithm, _)| *algorithm)
                    .zip(part.checksum),
                entry
            )
        });
    let object_parts = (count > 0).then(|| dto::GetObjectAttributesParts {
        is_truncated: Some(after + limit < count),
        max_parts: Some(limit),
        next_part_number_marker: Some(count.min(after + limit)),
        part_number_marker: Some(after),
        parts: Some(listed.collect()),
        total_parts_count: Some(count),
    });

    let checksum = dto::Checksum {
        checksum_type: attributes::stored_header(&stored, CHECKSUM_TYPE_HEADER).map(Into::into),
        ..Default::default()
    };

    reply(dto::GetObjectAttributesOutput {
        checksum: (wants("Checksum") && sum.is_some()).then(|| with_checksum!(sum, checksum)),
        e_tag: wants("ETag").then_some(ETag::Strong(etag)),
        last_modified: Some(system_time_from_ms(object.record.modified_ms).into()),
        object_parts,
        object_size: wants("ObjectSize").then_some(object.record.size as i64),
        storage_class: wants("StorageClass")
            .then(|| properties::storage_class(info.moved_to.as_ref()).into()),
        version_id: info.id.map(|id| id.to_string()),
        ..Default::default()
    })
}
