//! The audit log: one record per operator action, whether it succeeded or was rejected.
//!
//! Each record contains the hash of the previous one. It is written by the Raft entry that carries the
//! action, and is never changed or removed.

use wmall_proto::ErrorCode;
use wmall_proto::identity::{Actor, AuditRecord};
use wmall_proto::job::JobKind;
use wmall_proto::lifecycle::Selection;
use wmall_proto::rpc::NameCommand;
use wmall_proto::rpc::UpkeepCommand;
use wmall_proto::sharing::Setting;
use wmall_proto::versions::{VersionChange, Versioning};

use crate::command::{Command, Operate};
use crate::context::Context;
use crate::keys;

impl Context<'_> {
    /// Appends a record to the audit log. `refused` is the error code if the action was rejected.
    pub(crate) fn append_audit_record(
        &mut self,
        by: Option<Actor>,
        act: String,
        refused: Option<ErrorCode>,
    ) {
        let at_ms = self.new_record_timestamp_ms();
        let counters = &mut self.derived.counters;
        counters.acts += 1;
        let record = AuditRecord {
            number: counters.acts,
            at_ms,
            by,
            act,
            refused,
            before: counters.last_act,
        };

        counters.last_act = record.hash();
        self.txn.put(keys::audit_record_key(record.number), &record);
    }
}

/// Formats bucket rules as command-line options. The text is hashed into the audit log, so it is spelled out
/// here and must be identical across releases.
fn format_bucket_rules(
    retention_ms: Option<u64>,
    undelete_ms: Option<u64>,
    (max_objects, max_bytes): (Option<Option<u64>>, Option<Option<u64>>),
) -> String {
    let mut words = String::new();
    let quota = |limit: Option<u64>| limit.map_or_else(|| "none".to_string(), |n| n.to_string());
    let mut add = |option: &str, value: Option<String>| {
        words.extend(value.map(|value| format!(" --{option} {value}")));
    };

    add("retain", retention_ms.map(|ms| format!("{ms}ms")));
    add("undelete", undelete_ms.map(|ms| format!("{ms}ms")));
    add("max-objects", max_objects.map(quota));
    add("max-bytes", max_bytes.map(quota));
    words
}

fn format_operation(operate: &Operate) -> Option<String> {
    Some(match operate {
        Operate::StartJob {
            kind: JobKind::Replace,
            what,
            ..
        } => format!("disk replace {what}"),
        Operate::StartJob { kind, what, .. } => format!("{} {what}", kind.as_str()),
        Operate::Undrain { what, .. } => format!("undrain {what}"),
        Operate::ChangeJob { number, change } => format!("job {} {number}", change.as_str()),
        Operate::SetMaintenance {
            node,
            until_ms: Some(until),
        } => {
            format!("node maintenance {node} until {until}")
        }
        Operate::SetMaintenance {
            node,
            until_ms: None,
        } => format!("node maintenance {node} --end"),
        Operate::StageWeight { disk, weight } => format!("layout stage {disk} --weight {weight}"),
        Operate::StageWaiting { node } => format!("layout accept {node}"),
        Operate::ApplyLayout { version } => format!("layout apply --draft {version}"),
        Operate::RevertLayout => "layout revert".into(),
        Operate::Mute {
            code,
            until_ms: Some(until),
        } => format!("health mute {code} until {until}"),
        Operate::Mute {
            code,
            until_ms: None,
        } => format!("health unmute {code}"),
        Operate::Forget { what, .. } => format!("disk rm {what}"),
        Operate::Release { what, .. } => format!("disk release {what}"),
        Operate::RaiseFeatureLevel(level) => format!("upgrade finalize {level}"),
        Operate::FitWeights(weights) => format!("layout fit ({} disks)", weights.len()),
        Operate::AcceptLoss {
            target, is_certain, ..
        } => {
            let flag = if *is_certain { "" } else { " --force" };
            format!("lost accept {:?}{flag}", target.to_string())
        }
        Operate::ResumeRepairs(Some(_)) => "repair resume".into(),
        Operate::ResumeRepairs(None) => "repair resume --end".into(),
        Operate::EndJobs(_) => return None,
    })
}

fn format_upkeep_command(command: &UpkeepCommand) -> Option<String> {
    let selection = |objects: &Selection| {
        format!(
            "--prefix {:?} --older-than {}ms",
            objects.prefix, objects.older_than_ms
        )
    };

    Some(match command {
        UpkeepCommand::StartMove(request, _) => format!(
            "bucket move {} --pool {} {}",
            request.bucket,
            request.to.pool,
            selection(&request.objects)
        ),
        UpkeepCommand::SetRule(bucket, rule) => {
            let action = rule
                .destination()
                .map_or("--expire".into(), |to| format!("--pool {}", to.pool));
            format!(
                "bucket lifecycle set {bucket} {:?} {action} {}",
                rule.id,
                selection(&rule.objects)
            )
        }
        UpkeepCommand::RemoveRule(bucket, id) => format!("bucket lifecycle rm {bucket} {id:?}"),
        UpkeepCommand::RemovePool(name) => format!("pool rm {name}"),
        UpkeepCommand::ReportMirror(_, name, None) => format!("mirror --forget {name:?}"),
        UpkeepCommand::ReportMirror(..) => return None,
    })
}

fn format_setting(setting: &Setting) -> String {
    const MAX_AUDIT_TEXT_CHARACTERS: usize = 2048;
    let verb = |is_set| if is_set { "set" } else { "remove" };

    let text = match setting {
        Setting::Versioning(Versioning::Locking(Some(default))) => {
            let mode = default.mode.as_str();
            format!(
                "lock new versions for {}ms in {mode} mode",
                default.period_ms
            )
        }
        Setting::Versioning(Versioning::Locking(None)) => {
            "enable Object Lock, without a default".into()
        }
        Setting::Versioning(Versioning::Enabled) => "enable versioning".into(),
        Setting::Versioning(_) => "suspend versioning".into(),
        Setting::Cors(text) => format!("{} CORS rules", verb(text.is_some())),
        Setting::LifecycleText(text) => format!("{} the lifecycle text", verb(text.is_some())),
        Setting::Tags(text) => format!("{} tags", verb(text.is_some())),
        Setting::PublicBlock(block) => format!("{} the public access block", verb(block.is_some())),
        Setting::Policy(rights, _) => format!(
            "replace all rights with [{}]",
            Vec::from_iter(rights.iter().map(ToString::to_string)).join(", ")
        ),
        Setting::Right(right) => format!("{} right {right}", verb(!right.permissions.is_empty())),
        Setting::Lifecycle(rules) => format!(
            "replace all lifecycle rules with {:?}",
            Vec::from_iter(rules.iter().map(|rule| &rule.id))
        ),
    };

    text.chars().take(MAX_AUDIT_TEXT_CHARACTERS).collect()
}

/// Formats a command as the equivalent command line for the audit log. Returns `None` if it is not an
/// operator action.
pub(crate) fn audit_text(command: &Command) -> Option<String> {
    let act = match command {
        Command::Operate(operate) => return format_operation(operate),
        Command::CreatePool {
            name,
            scheme,
            pg_bits,
            ..
        } => {
            format!(
                "pool create {name} --scheme {scheme} --pgs {}",
                1u64 << pg_bits
            )
        }
        Command::CreateBucket { name, pool, rules } => {
            let retention = Some(rules.retention_ms);
            let undelete = Some(rules.undelete_ms);
            let quotas = (Some(rules.max_objects), Some(rules.max_bytes));
            format!(
                "bucket create {name} --pool {pool}{}",
                format_bucket_rules(retention, undelete, quotas)
            )
        }
        Command::ChangeBucket { name, change } => {
            let quotas = (change.max_objects, change.max_bytes);
            format!(
                "bucket set {name}{}",
                format_bucket_rules(change.retention_ms, change.undelete_ms, quotas)
            )
        }
        Command::Name(NameCommand::Remove { bucket, name, .. }) => {
            format!("rm {bucket}/{name} --purge")
        }
        Command::Name(NameCommand::RemoveGuarded { bucket, names, .. }) => {
            let first = names.first().map_or("", |name| name.as_str());
            format!("purge {} objects, from {bucket}/{first}", names.len())
        }
        Command::Name(NameCommand::Unpin { file, .. }) => format!("rm {file} --purge"),
        Command::Name(NameCommand::Purge { bucket, versions }) => {
            format!("purge {} removed objects of {bucket}", versions.len())
        }
        Command::RemoveBucket { name, purge: false } => format!("bucket rm {name}"),
        Command::RemoveBucket { name, purge: true } => format!("bucket rm {name} --purge"),
        Command::Configure(bucket, change) => {
            format!("bucket {bucket}: {}", format_setting(change))
        }
        Command::Name(NameCommand::Version(version, change)) => match change {
            VersionChange::Delete { .. } => format!("delete {version}, bypassing governance"),
            VersionChange::Retain { retention, .. } => format!(
                "retain {version} until {}, bypassing governance",
                retention.map_or(0, |new| new.until_ms)
            ),
            VersionChange::Hold(_) => format!("lift the legal hold of {version}"),
            VersionChange::Tags(_) | VersionChange::CopyMarker(_) => return None,
        },
        Command::Upkeep(command) => return format_upkeep_command(command),
        Command::ImportKey(key, _, imported) => {
            let scopes: Vec<String> = key.scopes.iter().map(ToString::to_string).collect();
            format!(
                "key import {} --user {} [{}]",
                imported.name,
                key.user,
                scopes.join(" ")
            )
        }
        Command::AllowAccess => "meta allow-access".into(),
        Command::AllowDeletion { .. } => "meta allow-deletion".into(),
        Command::CreateToken(token) => {
            let name = token.name.as_ref().map_or("any", |n| n.as_str());
            let scopes: Vec<String> = token.scopes.iter().map(ToString::to_string).collect();
            format!(
                "node token create {} --role {} --name {name} until {} [{}]{}",
                token.id,
                token.role,
                token.expires_ms,
                scopes.join(" "),
                if token.wait_for_layout {
                    " --wait-for-layout"
                } else {
                    ""
                }
            )
        }
        Command::DropToken(id) => format!("node token rm {id}"),
        Command::Revoke {
            name,
            role: Some(role),
            ..
        } => format!("node revoke {role} {name}"),
        // The command names no role. If it succeeds, `apply_batch` adds the revoked principal's
        // role to this audit text.
        Command::Revoke {
            name, role: None, ..
        } => format!("node revoke {name}"),
        Command::SetScopes(user) => {
            let scopes: Vec<String> = user.scopes.iter().map(ToString::to_string).collect();
            format!("user set {} [{}]", user.name, scopes.join(" "))
        }
        Command::CreateKey(key, _) => {
            let scopes: Vec<String> = key.scopes.iter().map(ToString::to_string).collect();
            format!(
                "key create {} --user {} [{}]",
                key.id,
                key.user,
                scopes.join(" ")
            )
        }
        Command::SetGrants(is_enforced) => {
            format!("user grants {}", if *is_enforced { "on" } else { "off" })
        }
        Command::RemoveKey(id) => format!("key rm {id}"),
        Command::SetKeyring {
            bucket,
            replaces: None,
            ..
        } => format!("seal init {bucket}"),
        Command::SetKeyring { bucket, .. } => format!("seal: replace the keyring of {bucket}"),
        Command::SetPublic(name, public) => format!("bucket set {name} --public={public}"),
        Command::Note { act } => act.clone(),
        _ => return None,
    };
    Some(act)
}
