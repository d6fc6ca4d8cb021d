//! Translates between S3 bucket policies and the store's own access rights (`Right`). A policy that
//! cannot be expressed as such rights is rejected, with the reason.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::{Value, json};
use wmall_proto::NodeName;
use wmall_proto::sharing::{MAX_RIGHTS, Permission, Right};

const MAX_POLICY_BYTES: usize = 20 << 10;
const S3_ARN_PREFIX: &str = "arn:aws:s3:::";

/// Returns the main S3 action of a permission, followed by the other actions that the permission
/// includes.
fn s3_actions_of(permission: Permission) -> &'static [&'static str] {
    match permission {
        Permission::Read => &[
            "GetObject",
            "GetObjectAcl",
            "GetObjectAttributes",
            "GetObjectLegalHold",
            "GetObjectRetention",
            "GetObjectTagging",
        ],
        Permission::Write => &[
            "PutObject",
            "AbortMultipartUpload",
            "DeleteObjectTagging",
            "ListMultipartUploadParts",
            "PutObjectAcl",
            "PutObjectTagging",
        ],
        Permission::Delete => &["DeleteObject"],
        Permission::ReadVersions => &[
            "GetObjectVersion",
            "GetObjectVersionAttributes",
            "GetObjectVersionTagging",
        ],
        Permission::DeleteVersions => &[
            "DeleteObjectVersion",
            "DeleteObjectVersionTagging",
            "PutObjectVersionTagging",
        ],
        Permission::List => &["ListBucket"],
        Permission::ListVersions => &["ListBucketVersions"],
        Permission::ListUploads => &["ListBucketMultipartUploads"],
    }
}

/// S3 actions that anyone with any right on the bucket may perform, so a policy need not grant
/// them.
const IMPLICITLY_ALLOWED_S3_ACTIONS: [&str; 3] = [
    "GetBucketLocation",
    "GetBucketObjectLockConfiguration",
    "GetBucketVersioning",
];

fn is_listing(permission: Permission) -> bool {
    matches!(
        permission,
        Permission::List | Permission::ListVersions | Permission::ListUploads
    )
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Policy {
    #[serde(rename = "Version")]
    _version: Option<String>,
    #[serde(rename = "Id")]
    _id: Option<String>,
    statement: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Statement {
    #[serde(rename = "Sid")]
    _sid: Option<String>,
    effect: String,
    principal: Value,
    action: Value,
    resource: Value,
    #[serde(default)]
    condition: BTreeMap<String, BTreeMap<String, Value>>,
}

fn one_or_many(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn parse_string_or_list(value: &Value) -> Result<Vec<&str>, String> {
    one_or_many(value)
        .iter()
        .map(|item| {
            item.as_str()
                .ok_or_else(|| format!("{item} must be a string"))
        })
        .collect()
}

/// A pattern for object names. If the flag is true, a name must equal the string. Otherwise it must
/// start with the string.
type NamePattern = (String, bool);

fn parse_pattern(pattern: &str) -> Result<NamePattern, String> {
    let prefix = pattern.trim_end_matches('*');
    if prefix.contains(['*', '?']) || prefix.contains("${") {
        return Err(format!(
            "rights are given by prefix, so {pattern:?} can have a wildcard only at its end, and no variable"
        ));
    }
    Ok((prefix.into(), prefix == pattern))
}

impl Statement {
    /// Returns the users that the principal names. `None` stands for anyone.
    fn users(&self) -> Result<Vec<Option<NodeName>>, String> {
        let given = self
            .principal
            .as_object()
            .filter(|kinds| kinds.len() == 1)
            .and_then(|kinds| kinds.get("AWS"));
        let user = |text: &str| {
            let name = text.strip_prefix("arn:aws:iam:::user/").unwrap_or(text);
            (text != "*")
                .then(|| name.parse())
                .transpose()
                .map_err(|_| format!("the principal {text:?} must be * or arn:aws:iam:::user/NAME"))
        };
        parse_string_or_list(given.unwrap_or(&self.principal))?
            .into_iter()
            .map(user)
            .collect()
    }

    /// Returns the S3 actions that this policy statement names, in lower case. A name that ends in
    /// `*`, such as `s3:Get*`, is expanded to the matching actions that the store can grant.
    fn actions(&self) -> Result<BTreeSet<String>, String> {
        let mut all = BTreeSet::new();
        for given in parse_string_or_list(&self.action)? {
            let given = given.to_ascii_lowercase();
            let Some(prefix) = given.strip_suffix('*') else {
                all.insert(given);
                continue;
            };

            // The only supported condition, on `s3:prefix`, applies only to listings. In a
            // statement with a condition, a wildcard therefore expands to no action on an object.
            let possible = Permission::EVERY
                .iter()
                .filter(|permission| self.condition.is_empty() || is_listing(**permission));
            let names = possible
                .map(|permission| s3_actions_of(*permission)[0])
                .chain(IMPLICITLY_ALLOWED_S3_ACTIONS);
            let matching = Vec::from_iter(
                names
                    .map(|name| format!("s3:{name}").to_ascii_lowercase())
                    .filter(|name| name.starts_with(prefix)),
            );
            if matching.is_empty() {
                all.insert(given);
            }
            all.extend(matching);
        }
        Ok(all)
    }

    /// Returns the name patterns for which the statement would grant `permission`.
    fn covered_names(
        &self,
        bucket: &str,
        permission: Permission,
    ) -> Result<Vec<NamePattern>, String> {
        let mut has_bucket = false;
        let mut objects = Vec::new();
        for resource in parse_string_or_list(&self.resource)? {
            let path = resource.strip_prefix(S3_ARN_PREFIX).unwrap_or_default();
            match path.split_once('/') {
                None if path == bucket => has_bucket = true,
                None if path == "*" => {
                    has_bucket = true;
                    objects.push(parse_pattern("*")?);
                }
                Some((named, pattern)) if named == bucket || (named, pattern) == ("*", "*") => {
                    objects.push(parse_pattern(pattern)?)
                }
                _ => {
                    return Err(format!(
                        "the resource {resource:?} must be {S3_ARN_PREFIX}{bucket}, or lie below it"
                    ));
                }
            }
        }

        let conditions = Vec::from_iter(self.condition.iter().flat_map(|(test, keys)| {
            keys.iter()
                .map(move |(key, values)| (test.as_str(), key.as_str(), values))
        }));
        let listed = match (is_listing(permission), &conditions[..]) {
            (false, []) => return Ok(objects),
            (true, []) => vec![parse_pattern("*")?],
            (true, [("StringLike", "s3:prefix", values)]) => {
                parse_string_or_list(values)?.into_iter().map(parse_pattern).collect::<Result<_, _>>()?
            }
            (true, [("StringEquals", "s3:prefix", values)]) if !values.to_string().contains("${") => {
                parse_string_or_list(values)?.into_iter().map(|prefix| (prefix.into(), true)).collect()
            }
            _ => return Err(
                "the only supported condition is one StringLike or StringEquals on s3:prefix, for listings"
                    .into(),
            ),
        };
        Ok(if has_bucket { listed } else { Vec::new() })
    }
}

pub(super) fn parse(bucket: &str, text: &str) -> Result<Vec<Right>, String> {
    if text.len() > MAX_POLICY_BYTES {
        return Err(format!("a policy is limited to {MAX_POLICY_BYTES} bytes"));
    }
    let policy: Policy = serde_json::from_str(text.trim_start_matches('\u{feff}'))
        .map_err(|error| error.to_string())?;

    let mut granted = BTreeMap::<(Option<NodeName>, NamePattern), BTreeSet<Permission>>::new();
    // A secondary action, such as `GetObjectAcl`, can be allowed only together with its main
    // action, here `GetObject`. Collect the secondary actions separately, to check this at the end.
    let mut included = BTreeMap::new();
    for statement in one_or_many(&policy.statement) {
        let statement = Statement::deserialize(statement).map_err(|error| error.to_string())?;
        if statement.effect != "Allow" {
            return Err("rights only add to scopes, so the effect must be Allow".into());
        }

        let users = BTreeSet::from_iter(statement.users()?);
        for action in statement.actions()? {
            let is_action = |name: &&str| {
                action
                    .strip_prefix("s3:")
                    .is_some_and(|given| given.eq_ignore_ascii_case(name))
            };
            if IMPLICITLY_ALLOWED_S3_ACTIONS.iter().any(is_action) {
                continue;
            }

            let permission = Permission::EVERY
                .iter()
                .copied()
                .find(|permission| s3_actions_of(*permission).iter().any(is_action));
            let permission = permission.ok_or_else(|| format!("no right allows {action:?}; settings and locks can be changed only with a scope (`wmall user set`)"))?;
            let target = if is_action(&s3_actions_of(permission)[0]) {
                &mut granted
            } else {
                &mut included
            };

            for names in statement.covered_names(bucket, permission)? {
                users.iter().for_each(|user| {
                    _ = target
                        .entry((user.clone(), names.clone()))
                        .or_default()
                        .insert(permission)
                });
                if target.len() > MAX_RIGHTS {
                    return Err(format!(
                        "a bucket can have {MAX_RIGHTS} combinations of a principal and a prefix"
                    ));
                }
            }
        }
    }

    for (key, permissions) in &included {
        if let Some(alone) = permissions
            .iter()
            .find(|permission| !granted.get(key).is_some_and(|all| all.contains(permission)))
        {
            let all = s3_actions_of(*alone);
            return Err(format!(
                "{} can be allowed only together with {} on the same resource",
                all[1..].join(", "),
                all[0]
            ));
        }
    }

    if granted.is_empty() {
        return Err(format!(
            "no action applies to its resources; listings need {S3_ARN_PREFIX}{bucket}, and objects {S3_ARN_PREFIX}{bucket}/PREFIX*"
        ));
    }

    Ok(granted
        .into_iter()
        .map(|((user, (prefix, is_exact)), permissions)| Right {
            user,
            prefix,
            is_exact,
            permissions,
        })
        .collect())
}

/// Formats a bucket's access rights as the JSON of an S3 bucket policy.
pub(super) fn render(bucket: &str, rights: &[Right]) -> String {
    let mut statements = Vec::new();
    for right in rights {
        let principal = right
            .user
            .as_ref()
            .map_or("*".into(), |user| format!("arn:aws:iam:::user/{user}"));
        // Amazon S3 escapes literal wildcards as `${*}` and `${?}`.
        let escape = |c| {
            if matches!(c, '*' | '?') {
                format!("${{{c}}}")
            } else {
                String::from(c)
            }
        };
        let pattern = String::from_iter(right.prefix.chars().map(escape))
            + if right.is_exact { "" } else { "*" };

        for lists in [false, true] {
            let permissions = right
                .permissions
                .iter()
                .filter(|permission| is_listing(**permission) == lists);
            let allowed = Vec::from_iter(
                permissions.map(|permission| format!("s3:{}", s3_actions_of(*permission)[0])),
            );
            let mut statement =
                json!({"Effect": "Allow", "Principal": {"AWS": principal}, "Action": allowed});
            statement["Resource"] = if lists {
                format!("{S3_ARN_PREFIX}{bucket}")
            } else {
                format!("{S3_ARN_PREFIX}{bucket}/{pattern}")
            }
            .into();
            if lists && pattern != "*" {
                statement["Condition"] = json!({"StringLike": {"s3:prefix": pattern}});
            }
            statements.extend((!allowed.is_empty()).then_some(statement));
        }
    }

    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rendered_rights_parse_to_the_same_rights() {
        let right = |user: &str, prefix: &str, is_exact| Right {
            user: user.parse().ok(),
            prefix: prefix.into(),
            is_exact,
            permissions: Permission::EVERY.iter().copied().collect(),
        };
        let rights = [
            right("", "", false),
            right("a", "", true),
            right("a", "门店/\"", false),
        ];

        assert_eq!(parse("b", &render("b", &rights)).unwrap(), rights);
    }

    #[test]
    fn wildcards_grant_the_matching_permissions() {
        let granted = |action: Value| {
            let statement = json!({"Effect": "Allow", "Principal": "a", "Action": action, "Resource": "arn:aws:s3:::*"});
            let rights = parse("b", &json!({"Statement": statement}).to_string()).unwrap();
            Vec::from_iter(rights[0].permissions.clone())
        };

        assert_eq!(granted(json!("s3:*")), Permission::EVERY);
        assert_eq!(
            granted(json!([
                "s3:Get*",
                "s3:GetObjectRetention",
                "s3:GetBucketObjectLockConfiguration"
            ])),
            [Permission::Read, Permission::ReadVersions]
        );
    }

    #[test]
    fn unsupported_restriction_rejects_policy() {
        let with = |field: &str, value: Value| {
            let mut statement = json!({"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::b/*"});
            statement[field] = value;
            parse("b", &json!({"Statement": statement}).to_string())
        };

        with("Sid", json!("public")).unwrap();
        for (field, value) in [
            ("Effect", json!("Deny")),
            ("NotResource", json!("arn:aws:s3:::b/secret")),
            ("Resource", json!("arn:aws:s3:::b/*.jpg")),
            ("Resource", json!("arn:aws:s3:::b/${aws:username}/*")),
            ("Resource", json!("arn:aws:s3:::other/*")),
            ("Resource", json!("arn:aws:s3:::b")),
            ("Action", json!("s3:PutBucket*")),
            ("Action", json!(["s3:GetObject", "s3:PutObjectTagging"])),
            ("Principal", json!({"Service": "*"})),
            (
                "Condition",
                json!({"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}),
            ),
            ("Condition", json!({"StringLike": {"s3:prefix": "a*"}})),
        ] {
            assert!(with(field, value.clone()).is_err(), "{field}: {value}");
        }
    }
}
