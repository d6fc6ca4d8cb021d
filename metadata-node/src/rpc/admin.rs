//! Handlers for administrative requests: members, tokens, users and buckets.

use wmall_proto::access_key::{AccessKey, KeyId, Secret};
use wmall_proto::identity::{Actor, MAX_SCOPES, TokenRecord};
use wmall_proto::rpc::batch::check_limit;
use wmall_proto::rpc::{MemberCommand, Response, UpkeepCommand, UserCommand};
use wmall_proto::sharing::MAX_SETTING_BYTES;
use wmall_proto::{ErrorCode, RequestId, Role, RpcError};
use wmall_state::command::Command;

use super::Service;

impl Service {
    pub(super) async fn change_member(
        &self,
        by: Actor,
        command: MemberCommand,
    ) -> Result<Response, RpcError> {
        let act = match &command {
            MemberCommand::Add { id, name, address } => {
                format!("meta member add {name}={address} --id {id}")
            }
            MemberCommand::Remove { id } => format!("meta member rm {id}"),
            MemberCommand::SetAddress(member) => format!("meta member set-address {member}"),
        };

        // A metadata node may add itself, and set its own address. Every other change requires an operator.
        let is_member = by.role == Role::Metadata;
        let own =
            is_member && matches!(&command, MemberCommand::SetAddress(m) if m.name == by.name);
        let adds_itself =
            is_member && matches!(&command, MemberCommand::Add { name, .. } if *name == by.name);
        if is_member && !own && !adds_itself {
            return Err(RpcError::new(
                ErrorCode::Denied,
                "a metadata node may only add itself, or change its own address",
            ));
        }

        if let MemberCommand::SetAddress(member) = &command {
            self.reads.wait().await?;
            if self.members.has_member_at_address(member) {
                return Ok(Response::Done);
            }
            match own {
                true => self.members.check_member_responds_at(member).await?,
                false => self.members.check_address_is_free(member)?,
            }
        }

        let mut predecessor = None;
        if adds_itself {
            self.reads.wait().await?;
            predecessor = self.members.find_predecessor(&command).await?;
        }

        // Write the audit entry first, because the change may remove the leader. A member's own announcement
        // is retried until it succeeds, so it is only logged, not audited.
        if !own {
            self.proposer
                .propose_audited(None, by, Command::Note { act })
                .await?;
        }
        if let Some(id) = predecessor {
            self.members
                .apply_membership_command(MemberCommand::Remove { id })
                .await?;
        }
        self.members.apply_membership_command(command).await
    }

    pub(super) async fn handle_admin_request(
        &self,
        request: RequestId,
        by: Actor,
        command: UserCommand,
    ) -> Result<Response, RpcError> {
        self.require_leader()?;
        if let UserCommand::CreateToken { role, .. }
        | UserCommand::Revoke {
            role: Some(role), ..
        } = &command
        {
            self.state.check_role(*role)?;
        }
        if matches!(
            command,
            UserCommand::CreateKey { .. } | UserCommand::RemoveKey(_) | UserCommand::SetPublic(..)
        ) {
            self.state.check_gateways()?;
        }

        let new_key = |id, user, scopes, ttl_ms: Option<u64>| {
            let created_ms = self.clock.user_period_start_ms();
            AccessKey {
                id,
                user,
                scopes,
                created_ms,
                expires_ms: ttl_ms.map(|ttl_ms| created_ms.saturating_add(ttl_ms)),
            }
        };

        let command = match command {
            UserCommand::CreatePool {
                name,
                scheme,
                pg_bits,
            } => {
                return self.create_pool(request, by, name, scheme, pg_bits).await;
            }
            UserCommand::CreateToken {
                id,
                role,
                name,
                scopes,
                ttl_ms,
                wait_for_layout,
            } => {
                let expires_ms = self.clock.user_period_start_ms().saturating_add(ttl_ms);
                let created_by = Some(by.clone());
                let used = None;
                let token = TokenRecord {
                    id,
                    role,
                    name,
                    scopes,
                    expires_ms,
                    created_by,
                    wait_for_layout,
                    used,
                };
                check_token(&token, ttl_ms)?;
                Command::CreateToken(token)
            }
            UserCommand::CreateKey {
                id,
                secret,
                user,
                scopes,
                ttl_ms,
            } => Command::CreateKey(new_key(id, user, scopes, ttl_ms), secret),
            UserCommand::ImportKey {
                key,
                user,
                scopes,
                ttl_ms,
            } => {
                self.state.check_lifecycle().and_then(|()| key.check())?;
                let unused = Secret(wmall_runtime::random::bytes());
                Command::ImportKey(
                    new_key(KeyId::of_name(&key.name), user, scopes, ttl_ms),
                    unused,
                    key,
                )
            }
            UserCommand::Upkeep(mut command) => {
                // Combine the mirror's name with the caller's name, so that another user who can
                // read the bucket cannot send reports for this mirror.
                if let UpkeepCommand::ReportMirror(_, name, Some(_)) = &mut command {
                    *name = wmall_proto::copies::mirror_name(&by.name, name);
                }
                check_limit(
                    "bytes per command",
                    wmall_proto::codec::encode(&command).len(),
                    MAX_UPKEEP_COMMAND_BYTES,
                )?;
                self.state
                    .check_lifecycle()
                    .map(|()| Command::Upkeep(command))?
            }
            UserCommand::Configure(bucket, setting) => {
                if matches!(setting, wmall_proto::sharing::Setting::LifecycleText(_)) {
                    self.state.require_level(
                        wmall_proto::release::LIFECYCLE_TEXT_LEVEL,
                        "lifecycle texts",
                    )?;
                }
                if wmall_proto::codec::encode(&setting).len() > MAX_SETTING_BYTES {
                    return Err(RpcError::new(
                        ErrorCode::OutOfBounds,
                        format!("a setting is limited to {MAX_SETTING_BYTES} bytes"),
                    ));
                }
                self.state
                    .check_versions()
                    .map(|()| Command::Configure(bucket, setting))?
            }
            UserCommand::SetGrants(is_enforced) => self
                .state
                .check_grants()
                .map(|()| Command::SetGrants(is_enforced))?,
            UserCommand::AllowAccess => self
                .state
                .check_guarded_restores()
                .map(|()| Command::AllowAccess)?,
            UserCommand::RemoveKey(id) => Command::RemoveKey(id),
            UserCommand::SetKeyring {
                bucket,
                replaces,
                keyring,
            } => self
                .state
                .check_keyring(&keyring)
                .map(|()| Command::SetKeyring {
                    bucket,
                    replaces,
                    keyring,
                })?,
            UserCommand::SetPublic(name, public) => Command::SetPublic(name, public),
            UserCommand::DropToken(id) => Command::DropToken(id),
            UserCommand::Revoke { name, role } => Command::Revoke {
                name,
                role,
                by: Some(by.clone()),
            },
            UserCommand::SetScopes(user) => Command::SetScopes(user),
            UserCommand::CreateBucket { name, pool, rules } => {
                Command::CreateBucket { name, pool, rules }
            }
            UserCommand::RemoveBucket { name, purge } => Command::RemoveBucket { name, purge },
            UserCommand::ChangeBucket { name, change } => Command::ChangeBucket { name, change },
            UserCommand::AllowDeletion { force } => self.allow_deletion(force).await?,
            UserCommand::Operate(operation) => self.command_for_operation(operation).await?,
        };

        self.proposer
            .propose_audited(Some(request), by, command)
            .await
    }
}

/// Maximum encoded size of an `UpkeepCommand`. Even a rejected command is recorded in the audit
/// log, so this bounds the size of that record.
const MAX_UPKEEP_COMMAND_BYTES: usize = 2048;
/// Bounds on a join token's validity period, in milliseconds.
const MIN_TOKEN_TTL_MS: u64 = 1_000;

const MAX_TOKEN_TTL_MS: u64 = 30 * 86_400_000;

/// Validates a new token's validity period, name and scopes.
fn check_token(token: &TokenRecord, ttl_ms: u64) -> Result<(), RpcError> {
    let is_user = matches!(token.role, Role::Client | Role::Validator);
    let refused = |code, why: &str| Err(RpcError::new(code, why));

    if !(MIN_TOKEN_TTL_MS..=MAX_TOKEN_TTL_MS).contains(&ttl_ms) {
        return refused(
            ErrorCode::OutOfBounds,
            "a token's validity period must be between 1 second and 30 days",
        );
    }
    if token.name.is_none() && !matches!(token.role, Role::Data | Role::Metadata) {
        return refused(
            ErrorCode::BadRequest,
            "a token for a user or an operator must specify a name",
        );
    }
    if token.scopes.len() > MAX_SCOPES {
        return refused(ErrorCode::OutOfBounds, "a user can have at most 256 scopes");
    }
    if !is_user && !token.scopes.is_empty() {
        return refused(
            ErrorCode::BadRequest,
            "only client and validator tokens can have scopes",
        );
    }

    Ok(())
}
