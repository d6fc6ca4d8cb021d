//! Translates between S3's lifecycle configuration and the store's rules. Each action of an S3 rule is one rule of the store.

use s3s::xml::Serialize;
use s3s::{S3ErrorCode, S3Request, S3Result, dto, s3_error};
use wmall_proto::lifecycle::{
    Action, Destination, LifecycleRule, RuleFilter, RuleVersions, Selection,
};
use wmall_proto::sharing::{Document, Setting};
use wmall_proto::versions::{KEPT_MS, MAX_TAGS};

use super::reply::{Reply, apply_bucket_setting, reply};
use crate::attributes::system_time_from_ms;
use crate::context::{RequestContext, bucket_name};
use crate::error::{IntoS3, not_configured, replace_code};
use crate::properties::{self, DAY_MS, pool_for_storage_class, storage_class};
use crate::xml;

/// The only supported value of `x-amz-transition-default-minimum-object-size`. With it, a
/// transition rule without a size filter skips objects below 128 KiB.
const TRANSITION_MINIMUM_128K: &str = "all_storage_classes_128K";
/// The `larger_than` value that enforces `TRANSITION_MINIMUM_128K`.
const LARGEST_SIZE_NOT_TRANSITIONED: u64 = (128 << 10) - 1;

fn is_transition_without_size_filter(rule: &LifecycleRule) -> bool {
    rule.destination().is_some()
        && rule
            .filter
            .larger_than
            .or(rule.filter.smaller_than)
            .is_none()
}

fn transition_minimum_size(
    rules: &[LifecycleRule],
) -> Option<dto::TransitionDefaultMinimumObjectSize> {
    (!rules.iter().any(is_transition_without_size_filter))
        .then(|| TRANSITION_MINIMUM_128K.to_string().into())
}

fn require_non_negative(number: impl Into<i64>) -> S3Result<u64> {
    u64::try_from(number.into()).map_err(|_| {
        s3_error!(
            InvalidArgument,
            "days, sizes and counts must not be negative"
        )
    })
}

/// Returns the prefix and the other conditions of a rule.
fn parse_filter(rule: &dto::LifecycleRule) -> S3Result<(String, RuleFilter)> {
    let filter = rule.filter.clone().unwrap_or_default();
    let single = dto::LifecycleRuleAndOperator {
        object_size_greater_than: filter.object_size_greater_than,
        object_size_less_than: filter.object_size_less_than,
        prefix: filter.prefix,
        tags: filter.tag.map(|tag| vec![tag]),
    };

    if filter.and.is_some() && single != Default::default()
        || rule.prefix.is_some() && rule.filter.is_some()
    {
        return Err(s3_error!(
            MalformedXML,
            "a rule has either a Prefix or a Filter, and a Filter has nothing beside And"
        ));
    }
    if !matches!(rule.status.as_str(), "Enabled" | "Disabled") {
        return Err(s3_error!(
            MalformedXML,
            "the status must be Enabled or Disabled"
        ));
    }

    let all = filter.and.unwrap_or(single);
    let filter = RuleFilter {
        is_disabled: rule.status.as_str() == "Disabled",
        tags: properties::parse_tags(all.tags.unwrap_or_default(), MAX_TAGS)?,
        larger_than: all
            .object_size_greater_than
            .map(require_non_negative)
            .transpose()?,
        smaller_than: all
            .object_size_less_than
            .map(require_non_negative)
            .transpose()?,
        has_bare_prefix: rule.prefix.is_some(),
        ..RuleFilter::default()
    };
    Ok((
        rule.prefix.clone().or(all.prefix).unwrap_or_default(),
        filter,
    ))
}

fn parse_rule(id: &str, rule: dto::LifecycleRule) -> S3Result<Vec<LifecycleRule>> {
    let (prefix, filter) = parse_filter(&rule)?;

    let mut rules = Vec::new();
    let mut add = |action, versions, days: Option<i32>, date: Option<dto::Timestamp>| {
        let from_ms = date.map(properties::timestamp_to_unix_ms);
        if days.is_some() == from_ms.is_some()
            || from_ms.is_some_and(|ms| !ms.is_multiple_of(DAY_MS))
        {
            return Err(s3_error!(
                InvalidArgument,
                "an action needs either a number of days, or a date at midnight UTC"
            ));
        }
        if matches!(action, Action::PruneMarkers | Action::AbortUploads)
            && (!filter.tags.is_empty() || filter.larger_than.or(filter.smaller_than).is_some())
        {
            return Err(s3_error!(
                InvalidRequest,
                "delete markers and uploads cannot be selected by tags or size"
            ));
        }

        let objects = Selection {
            prefix: prefix.clone(),
            older_than_ms: require_non_negative(days.unwrap_or(0))? * DAY_MS,
        };
        rules.push(LifecycleRule {
            id: id.into(),
            objects,
            action,
            filter: RuleFilter {
                versions,
                from_ms,
                ..filter.clone()
            },
        });
        Ok(())
    };

    let move_to = |class: Option<dto::TransitionStorageClass>| {
        pool_for_storage_class(class.as_ref().map_or("", |class| class.as_str())).map(|pool| {
            Action::Move(Destination {
                pool,
                bytes_per_second: None,
            })
        })
    };
    let noncurrent = |keep: Option<i32>| {
        require_non_negative(keep.unwrap_or(0))
            .map(|keep| RuleVersions::Noncurrent { keep: keep as u32 })
    };

    let expiration = rule.expiration.unwrap_or_default();
    if expiration.expired_object_delete_marker == Some(true) {
        add(Action::PruneMarkers, RuleVersions::Current, Some(0), None)?;
    }
    if expiration.days.is_some() || expiration.date.is_some() {
        add(
            Action::Expire,
            RuleVersions::Current,
            expiration.days,
            expiration.date,
        )?;
    }

    for step in rule.transitions.unwrap_or_default() {
        add(
            move_to(step.storage_class)?,
            RuleVersions::Current,
            step.days,
            step.date,
        )?;
    }
    for step in rule.noncurrent_version_transitions.unwrap_or_default() {
        add(
            move_to(step.storage_class)?,
            noncurrent(step.newer_noncurrent_versions)?,
            step.noncurrent_days,
            None,
        )?;
    }

    if let Some(end) = rule.noncurrent_version_expiration {
        add(
            Action::Expire,
            noncurrent(end.newer_noncurrent_versions)?,
            end.noncurrent_days,
            None,
        )?;
    }
    if let Some(abort) = rule.abort_incomplete_multipart_upload {
        add(
            Action::AbortUploads,
            RuleVersions::All,
            abort.days_after_initiation,
            None,
        )?;
    }

    if rules.is_empty() {
        Err(s3_error!(InvalidRequest, "the rule {id:?} has no action"))
    } else {
        Ok(rules)
    }
}

fn render_filter(
    LifecycleRule {
        objects, filter, ..
    }: &LifecycleRule,
) -> dto::LifecycleRuleFilter {
    let mut tags = properties::tag_list(filter.tags.clone());
    let object_size_greater_than = filter.larger_than.map(|size| size as i64);
    let object_size_less_than = filter.smaller_than.map(|size| size as i64);
    let others = tags.len()
        + filter
            .larger_than
            .iter()
            .chain(&filter.smaller_than)
            .count();
    let prefix = Some(objects.prefix.clone()).filter(|prefix| !prefix.is_empty() || others == 0);

    if others + usize::from(prefix.is_some()) == 1 {
        return dto::LifecycleRuleFilter {
            and: None,
            object_size_greater_than,
            object_size_less_than,
            prefix,
            tag: tags.pop(),
        };
    }

    let and = dto::LifecycleRuleAndOperator {
        object_size_greater_than,
        object_size_less_than,
        prefix,
        tags: Some(tags),
    };
    dto::LifecycleRuleFilter {
        and: Some(and),
        ..Default::default()
    }
}

/// Builds one S3 lifecycle rule from `actions`. The store keeps each action of an S3 rule as a
/// separate rule, all with the same id. Object ages are rounded up to whole days.
fn render_rule(actions: &[LifecycleRule]) -> dto::LifecycleRule {
    let first = actions
        .iter()
        .find(|one| one.destination().is_none())
        .unwrap_or(&actions[0]);
    let mut rule = dto::LifecycleRule {
        id: Some(first.id.clone()),
        status: dto::ExpirationStatus::from_static(if first.filter.is_disabled {
            "Disabled"
        } else {
            "Enabled"
        }),
        prefix: first
            .filter
            .has_bare_prefix
            .then(|| first.objects.prefix.clone()),
        filter: (!first.filter.has_bare_prefix).then(|| render_filter(first)),
        abort_incomplete_multipart_upload: None,
        expiration: None,
        noncurrent_version_expiration: None,
        noncurrent_version_transitions: None,
        transitions: None,
    };

    for one in actions {
        let date = one
            .filter
            .from_ms
            .map(|ms| system_time_from_ms(ms.min(KEPT_MS)).into());
        let days = date.is_none().then(|| {
            one.objects
                .older_than_ms
                .div_ceil(DAY_MS)
                .try_into()
                .unwrap_or(i32::MAX)
        });
        let storage_class = one
            .destination()
            .map(|to| storage_class(Some(&to.pool)).into());
        let kept = |keep: u32| (keep > 0).then_some(keep as i32);

        match (&one.action, one.filter.versions) {
            (Action::Move(_), RuleVersions::Noncurrent { keep }) => rule
                .noncurrent_version_transitions
                .get_or_insert_default()
                .push(dto::NoncurrentVersionTransition {
                    newer_noncurrent_versions: kept(keep),
                    noncurrent_days: days,
                    storage_class,
                }),
            (Action::Move(_), _) => {
                rule.transitions
                    .get_or_insert_default()
                    .push(dto::Transition {
                        date,
                        days,
                        storage_class,
                    })
            }
            (Action::Expire, RuleVersions::Noncurrent { keep }) => {
                rule.noncurrent_version_expiration = Some(dto::NoncurrentVersionExpiration {
                    newer_noncurrent_versions: kept(keep),
                    noncurrent_days: days,
                })
            }
            (Action::Expire, _) => {
                rule.expiration = Some(dto::LifecycleExpiration {
                    date,
                    days,
                    ..rule.expiration.unwrap_or_default()
                })
            }
            (Action::PruneMarkers, _) => {
                rule.expiration
                    .get_or_insert_default()
                    .expired_object_delete_marker = Some(true)
            }
            (Action::AbortUploads, _) => {
                rule.abort_incomplete_multipart_upload = Some(dto::AbortIncompleteMultipartUpload {
                    days_after_initiation: days,
                })
            }
        }
    }

    rule
}

/// Returns the S3 form of the stored lifecycle rules in `actions`. Prefers the rule exactly as the
/// client uploaded it, from `written`, if that is still equivalent. Otherwise builds the S3 rule
/// from `actions`.
fn original_or_rendered_rule(
    actions: &[LifecycleRule],
    written: &[dto::LifecycleRule],
) -> dto::LifecycleRule {
    let id = &actions[0].id;
    let is_current = |rule: &&dto::LifecycleRule| {
        rule.id.as_ref() == Some(id)
            && parse_rule(id, (*rule).clone()).is_ok_and(|parsed| parsed == actions)
    };
    written
        .iter()
        .find(is_current)
        .cloned()
        .unwrap_or_else(|| render_rule(actions))
}

/// Returns the `stored` rule if the client has sent it back unchanged, and otherwise `sent`. S3
/// cannot express every detail of a rule made on the command line, and an S3 client adds one rule
/// by writing back all of them.
fn keep_stored_if_unchanged(
    sent: Vec<LifecycleRule>,
    stored: &[LifecycleRule],
) -> Vec<LifecycleRule> {
    let mut by_id = stored.chunk_by(|a, b| a.id == b.id);
    let is_same = |actions: &&[LifecycleRule]| {
        parse_rule(&actions[0].id, render_rule(actions)).is_ok_and(|shown| shown == sent)
    };

    let Some(unchanged) = by_id.find(is_same) else {
        return sent;
    };

    match unchanged {
        [one] if one.destination().is_some() || one.objects == sent[0].objects => vec![one.clone()],
        // S3 counts in whole days, so the client saw the rule's minimum object age rounded up, and
        // has sent that value back. It may really want the longer age, so use it. Keeping the
        // stored age would delete objects earlier than requested.
        [one] => {
            tracing::warn!(
                rule = one.id,
                before_ms = one.objects.older_than_ms,
                after_ms = sent[0].objects.older_than_ms,
                "an S3 client has rounded the age of a lifecycle rule up to days"
            );
            sent
        }
        _ => sent,
    }
}

pub(super) async fn put_bucket_lifecycle_configuration(
    call: &RequestContext,
    request: S3Request<dto::PutBucketLifecycleConfigurationInput>,
) -> Reply<dto::PutBucketLifecycleConfigurationOutput> {
    let input = request.input;
    let mut written = input
        .lifecycle_configuration
        .ok_or_else(|| s3_error!(MalformedXML))?;
    let before = call
        .client()
        .lifecycle(bucket_name(&input.bucket)?)
        .await
        .s3()?;

    let mut rules = Vec::<LifecycleRule>::new();
    let mut ids = std::collections::BTreeSet::new();
    for (number, rule) in (1..).zip(&mut written.rules) {
        rule.id.take_if(|id| id.is_empty());
        let id = rule
            .id
            .get_or_insert_with(|| format!("unnamed-{number}"))
            .clone();
        if !ids.insert(id.clone()) {
            return Err(s3_error!(InvalidArgument, "two rules have the id {id:?}"));
        }
        rules.extend(keep_stored_if_unchanged(
            parse_rule(&id, rule.clone())?,
            &before,
        ));
    }

    if let Some(minimum) = input.transition_default_minimum_object_size {
        for rule in rules
            .iter_mut()
            .filter(|rule| is_transition_without_size_filter(rule))
        {
            if minimum.as_str() != TRANSITION_MINIMUM_128K {
                return Err(s3_error!(
                    NotImplemented,
                    "the only default minimum size is {TRANSITION_MINIMUM_128K}"
                ));
            }
            rule.filter.larger_than = Some(LARGEST_SIZE_NOT_TRANSITIONED);
        }
    }

    let transition_default_minimum_object_size = transition_minimum_size(&rules);
    let stored = apply_bucket_setting::<()>(call, &input.bucket, Setting::Lifecycle(rules)).await;
    // A missing bucket has its own error code, so `NoSuchKey` here means that a rule's storage
    // class names no pool.
    stored.map_err(|error| {
        replace_code(
            error,
            S3ErrorCode::NoSuchKey,
            S3ErrorCode::InvalidStorageClass,
        )
    })?;

    // Also store the client's XML, so that it can be returned as written. This fails below feature
    // level 8, which is harmless: equivalent XML is then generated from the rules.
    let text = Setting::LifecycleText(Some(xml::serialize_to_string(|out| {
        written.serialize(out)
    })?));
    let _ = apply_bucket_setting::<()>(call, &input.bucket, text).await;
    reply(dto::PutBucketLifecycleConfigurationOutput {
        transition_default_minimum_object_size,
    })
}

pub(super) async fn get_bucket_lifecycle_configuration(
    call: &RequestContext,
    request: S3Request<dto::GetBucketLifecycleConfigurationInput>,
) -> Reply<dto::GetBucketLifecycleConfigurationOutput> {
    let mut rules = call
        .client()
        .lifecycle(bucket_name(&request.input.bucket)?)
        .await
        .s3()?;
    if rules.is_empty() {
        return Err(not_configured("NoSuchLifecycleConfiguration"));
    }

    let minimum = transition_minimum_size(&rules);
    for rule in rules.iter_mut().filter(|rule| {
        minimum.is_some() && rule.destination().is_some() && rule.filter.smaller_than.is_none()
    }) {
        rule.filter
            .larger_than
            .take_if(|size| *size == LARGEST_SIZE_NOT_TRANSITIONED);
    }

    let text = call
        .client()
        .document(bucket_name(&request.input.bucket)?, Document::Lifecycle)
        .await;
    let written = match text {
        Ok(Some(text)) => xml::parse_document::<dto::BucketLifecycleConfiguration>(&text)?.rules,
        _ => Vec::new(),
    };
    reply(dto::GetBucketLifecycleConfigurationOutput {
        rules: Some(
            rules
                .chunk_by(|a, b| a.id == b.id)
                .map(|actions| original_or_rendered_rule(actions, &written))
                .collect(),
        ),
        transition_default_minimum_object_size: minimum,
    })
}

pub(super) async fn delete_bucket_lifecycle(
    call: &RequestContext,
    request: S3Request<dto::DeleteBucketLifecycleInput>,
) -> Reply<dto::DeleteBucketLifecycleOutput> {
    apply_bucket_setting(call, &request.input.bucket, Setting::Lifecycle(Vec::new())).await
}
