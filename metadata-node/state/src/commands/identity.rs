//! Join tokens, user scopes and certificate revocation.
//!
//! Tokens are few and short-lived, so they are also held in memory. Users are read from the database.

use wmall_kv::StoreError;
use wmall_proto::identity::{
    Actor, LONGEST_LIFE_MS, MAX_SCOPES, Revocation, Scope, TokenId, TokenRecord, User,
};
use wmall_proto::release::TRUST_LEVEL;
use wmall_proto::rpc::Response;
use wmall_proto::topology::MAX_REVOKED;
use wmall_proto::{ErrorCode, NodeName, Role, RpcError};

use crate::context::{CommandError, CommandResult, Context};
use crate::recent::ChangedPart;
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of unexpired join tokens.
const MAX_JOIN_TOKENS: usize = 1024;

impl Context<'_> {
    pub(crate) fn create_token(&mut self, token: TokenRecord) -> CommandResult {
        if self.derived.join_tokens.contains_key(&token.id) {
            return Err(RpcError::new(
                ErrorCode::AlreadyExists,
                "a join token with this ID already exists",
            )
            .into());
        }

        let now = self.now_ms;
        let expired = self
            .derived
            .join_tokens
            .values()
            .filter(|t| t.expires_ms <= now)
            .map(|t| t.id);
        let expired: Vec<TokenId> = expired.collect();
        if self.derived.join_tokens.len() - expired.len() >= MAX_JOIN_TOKENS {
            let reason =
                format!("the limit of {MAX_JOIN_TOKENS} unexpired join tokens has been reached");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint("remove one with `wmall node token rm`")
                .into());
        }

        for id in expired {
            self.remove_token(id);
        }

        self.txn.put(keys::token_key(&token.id), &token);
        self.derived.join_tokens.insert(token.id, token);
        Ok(Response::Done)
    }

    fn remove_token(&mut self, id: TokenId) {
        self.txn.remove(keys::token_key(&id));
        self.derived.join_tokens.remove(&id);
    }

    pub(crate) fn drop_token(&mut self, id: TokenId) -> CommandResult {
        if !self.derived.join_tokens.contains_key(&id) {
            return Err(RpcError::not_found(format!("token {id}"))
                .hint("`wmall node token ls` lists the tokens")
                .into());
        }
        self.remove_token(id);
        Ok(Response::Done)
    }

    /// Redeems a single-use join token. A retry with the same name and key succeeds, since the response may
    /// have been lost.
    pub(crate) fn redeem_join_token(
        &mut self,
        id: TokenId,
        name: NodeName,
        key: [u8; 32],
    ) -> CommandResult {
        let bad = |why: String| {
            RpcError::new(ErrorCode::BadToken, why)
                .hint("ask an operator to create a new token with `wmall node token create`")
        };

        let token = self
            .derived
            .join_tokens
            .get(&id)
            .filter(|t| t.expires_ms > self.now_ms);
        let Some(token) = token.cloned() else {
            return Err(bad("the token is unknown or has expired".into()).into());
        };

        match &token.used {
            Some(used) if *used == (name.clone(), key) => return Ok(Response::Done),
            Some((by, _)) => return Err(bad(format!("the token was already used by {by}")).into()),
            None => {}
        }

        match &token.name {
            Some(bound) if *bound != name => {
                return Err(
                    bad(format!("the token was issued for {bound}, not for {name}")).into(),
                );
            }
            None if self.is_node_name_taken(&name) => {
                let reason = format!("the name {name} is already in use");
                return Err(RpcError::new(ErrorCode::AlreadyExists, reason)
                    .hint(
                        "choose another name; to rejoin under the same name, use a token created for that \
                         name",
                    )
                    .into());
            }
            _ => {}
        }

        if matches!(token.role, Role::Client | Role::Validator) {
            let known: Option<User> = self.txn.get(&keys::user_key(&name))?;
            if known.is_none() || !token.scopes.is_empty() {
                let scopes = token.scopes.clone();
                self.txn.put(
                    keys::user_key(&name),
                    &User {
                        name: name.clone(),
                        scopes,
                    },
                );
                if known.is_some() {
                    self.invalidate_read_grants()?;
                }
            }
        }

        self.record_known_principal(token.role, &name)?;
        if token.role == Role::Data && token.wait_for_layout {
            self.require_weight_approval(&name);
        }

        self.append_audit_record(
            None,
            format!("join as {} {name} with token {id}", token.role),
            None,
        );

        let used = TokenRecord {
            used: Some((name, key)),
            ..token
        };
        self.txn.put(keys::token_key(&id), &used);
        self.derived.join_tokens.insert(id, used);
        Ok(Response::Done)
    }

    /// Returns whether a data node or metadata node has this name, or an unexpired token is bound to it or
    /// was used for it.
    fn is_node_name_taken(&self, name: &NodeName) -> bool {
        let reserves_name = |t: &TokenRecord| {
            let used = t.used.as_ref().map(|(name, _)| name);
            t.expires_ms > self.now_ms && (t.name.as_ref() == Some(name) || used == Some(name))
        };
        self.derived.topology.nodes.contains_key(name)
            || self.is_member(name)
            || self.derived.join_tokens.values().any(reserves_name)
    }

    fn is_member(&self, name: &NodeName) -> bool {
        self.derived
            .applied
            .members()
            .iter()
            .any(|member| member.name == *name)
    }

    /// Records that a principal has used this name and role. The cluster keeps no list of issued
    /// certificates.
    pub(crate) fn record_known_principal(
        &mut self,
        role: Role,
        name: &NodeName,
    ) -> Result<(), StoreError> {
        let key = keys::known_principal_key(&Actor {
            role,
            name: name.clone(),
        });
        if self.txn.get::<()>(&key)?.is_none() {
            self.txn.put(key, &());
        }
        Ok(())
    }

    /// Returns the roles in which a name is known, from registrations, joins, tokens, scopes, audited actions
    /// and revocations.
    fn known_roles_of_name(&self, name: &NodeName) -> Result<Vec<Role>, StoreError> {
        let mut roles = Vec::new();
        for &role in Role::EVERY {
            let actor = Actor {
                role,
                name: name.clone(),
            };
            let revoked = self
                .derived
                .topology
                .revoked
                .iter()
                .any(|r| r.actor == actor);
            let token = self
                .derived
                .join_tokens
                .values()
                .any(|t| token_belongs_to(t, &actor));
            if revoked
                || token
                || self
                    .txn
                    .get::<()>(&keys::known_principal_key(&actor))?
                    .is_some()
            {
                roles.push(role);
            }
        }

        // A user who has scopes but never joined could be a client or a validator, unless it has an access key.
        let users = [Role::Validator, Role::Client];
        if !roles.iter().any(|r| users.contains(r))
            && self.txn.get::<User>(&keys::user_key(name))?.is_some()
        {
            let has_key = !self
                .txn
                .keys_with_prefix(&keys::user_access_keys_prefix(name), 1)?
                .is_empty();
            roles.extend(
                users
                    .into_iter()
                    .filter(|role| !has_key || *role == Role::Client),
            );
        }

        Ok(roles)
    }

    /// Returns the only role in which `name` is known. Fails if there is none or more than one.
    fn only_role_of(&self, name: &NodeName) -> Result<Role, CommandError> {
        match self.known_roles_of_name(name)?.as_slice() {
            [role] => Ok(*role),
            [] => Err(RpcError::not_found(format!("known node, user or operator named {name}"))
                .hint(
                    "look up the name with `wmall node ls`, `wmall user ls`, `wmall meta member ls` or \
                     `wmall audit`; for a certificate issued offline, specify --role",
                )
                .into()),
            several => {
                let roles: Vec<&str> = several.iter().map(|r| r.as_str()).collect();
                let reason =
                    format!("{name} is ambiguous; it may have any of these roles: {}", roles.join(", "));
                Err(RpcError::new(ErrorCode::BadRequest, reason).hint("specify the role with --role").into())
            }
        }
    }

    /// Revokes a principal's certificates that were issued before this entry, going by the cluster map
    /// version in their serial numbers.
    ///
    /// A metadata node can issue itself a new certificate, so its name is revoked permanently. With an
    /// explicit `role`, the principal need not be known, since certificates can be issued offline.
    pub(crate) fn revoke_certificates(
        &mut self,
        name: NodeName,
        role: Option<Role>,
        by: Option<Actor>,
    ) -> CommandResult {
        let role = match role {
            Some(role) => role,
            None => self.only_role_of(&name)?,
        };
        let actor = Actor { role, name };

        if by.as_ref() == Some(&actor) {
            let reason = "you cannot revoke your own certificate";
            return Err(RpcError::new(ErrorCode::BadRequest, reason)
                .hint("ask another operator to revoke it")
                .into());
        }
        if actor.role == Role::Metadata && self.is_member(&actor.name) {
            let reason = format!(
                "{} is still a metadata member; revoking it would cut it off from the other members",
                actor.name
            );
            return Err(RpcError::new(ErrorCode::Locked, reason)
                .hint(
                    "remove it first: find its ID with `wmall meta member ls`, then run `wmall meta member \
                     rm ID`",
                )
                .into());
        }

        let listed = Actor {
            role: role.recorded_as(),
            name: actor.name.clone(),
        };
        let known = self
            .derived
            .topology
            .revoked
            .iter()
            .any(|r| r.actor == listed);

        // A certificate from a node whose clock was ahead outlasts the longest validity period, so prune only for room.
        let is_full = !known && self.derived.topology.revoked.len() >= MAX_REVOKED;
        let may_prune = is_full || !self.has_feature_level(TRUST_LEVEL);
        let is_expired = |r: &Revocation| {
            may_prune
                && r.before != Revocation::FOR_GOOD
                && r.at_ms.saturating_add(LONGEST_LIFE_MS) < self.now_ms
        };
        let revoked = &self.derived.topology.revoked;
        let expired: Vec<Actor> = revoked
            .iter()
            .filter(|r| is_expired(r))
            .map(|r| r.actor.clone())
            .collect();
        if !known && revoked.len() - expired.len() >= MAX_REVOKED {
            let reason = format!("the revocation list is full ({MAX_REVOKED} entries)");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint(
                    "entries expire 400 days after the revocation; if you cannot wait, replace the cluster \
                     CA, which invalidates all certificates",
                )
                .into());
        }

        expired
            .iter()
            .for_each(|actor| self.txn.remove(keys::revocation_key(actor)));

        // Remove the principal's tokens, used or not, so that it cannot join again with one of them.
        let tokens = self
            .derived
            .join_tokens
            .values()
            .filter(|t| token_belongs_to(t, &actor))
            .map(|t| t.id);
        let tokens: Vec<TokenId> = tokens.collect();
        tokens.into_iter().for_each(|id| self.remove_token(id));

        match role {
            Role::Client | Role::Validator => self.remove_user_keys_and_rights(&actor.name)?,
            Role::Gateway => _ = self.set_gateway_expected_running(&actor.name, false)?,
            Role::Metadata | Role::Data | Role::Admin | Role::Viewer => {}
        }

        let at_ms = match self.has_feature_level(TRUST_LEVEL) {
            true => self.new_record_timestamp_ms(),
            false => self.now_ms,
        };
        let topology = self.change_topology(ChangedPart::Rest);
        let before = if role == Role::Metadata {
            Revocation::FOR_GOOD
        } else {
            topology.version
        };
        let revocation = Revocation {
            actor: listed.clone(),
            before,
            at_ms,
        };

        let revoked = &mut topology.revoked;
        revoked.retain(|r| r.actor != listed && !expired.contains(&r.actor));
        let at = revoked.partition_point(|r| r.actor < listed);
        revoked.insert(at, revocation.clone());
        self.txn.put(keys::revocation_key(&listed), &revocation);
        Ok(Response::Revoked(actor))
    }

    pub(crate) fn set_scopes(&mut self, user: User) -> CommandResult {
        match user.scopes.len() {
            0 => {
                self.txn.remove(keys::user_key(&user.name));
                self.remove_user_bucket_rights(&user.name)?;
            }
            1..=MAX_SCOPES => self.txn.put(keys::user_key(&user.name), &user),
            many => {
                let reason = format!("{many} scopes exceed the limit of {MAX_SCOPES} per user");
                return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
            }
        }
        Ok(Response::Done)
    }
}

/// Returns whether the token is bound to `actor` or was used by it.
fn token_belongs_to(token: &TokenRecord, actor: &Actor) -> bool {
    let used = token.used.as_ref().map(|(name, _)| name);
    token.role == actor.role
        && (token.name.as_ref() == Some(&actor.name) || used == Some(&actor.name))
}

impl State {
    /// Returns a join token, even a used or expired one, unless it has been removed.
    pub fn token(&self, id: &TokenId) -> Option<TokenRecord> {
        self.read().join_tokens.get(id).cloned()
    }

    /// Returns a user's scopes. The list is empty if none were set.
    pub fn scopes(&self, name: &NodeName) -> Result<Vec<Scope>, StoreError> {
        let _read_guard = self.read();
        let stored = self.store.get(&keys::user_key(name))?;
        Ok(stored
            .map(|bytes| decode::<User>(&bytes))
            .transpose()?
            .map(|u| u.scopes)
            .unwrap_or_default())
    }
}
