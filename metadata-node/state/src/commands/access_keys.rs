//! Creates, removes and validates access keys.

use wmall_kv::StoreError;
use wmall_proto::access_key::{AccessKey, ImportedKey, KeyGrant, KeyId, Secret};
use wmall_proto::identity::{MAX_SCOPES, Scope, User};
use wmall_proto::rpc::Response;
use wmall_proto::{ErrorCode, NodeName, RpcError};

use crate::context::{CommandError, CommandResult, Context, already_exists_error};
use crate::txn::decode;
use crate::{State, keys};

/// Maximum number of keys per user, so that revoking the user can remove them in one step.
const MAX_KEYS_PER_USER: usize = 256;

pub(crate) type AccessKeyWithSecret = (AccessKey, Secret);

impl Context<'_> {
    pub(crate) fn create_access_key(&mut self, key: AccessKey, secret: Secret) -> CommandResult {
        if key.scopes.len() > MAX_SCOPES {
            let reason = format!("a key can have at most {MAX_SCOPES} scopes");
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason).into());
        }

        let has_scopes = self.txn.get::<User>(&keys::user_key(&key.user))?.is_some();
        if !has_scopes
            && self
                .txn
                .keys_with_prefix(&keys::user_rights_prefix(&key.user), 1)?
                .is_empty()
        {
            let hint = format!(
                "give the user scopes first: `wmall user set {} BUCKET:write`",
                key.user
            );
            return Err(RpcError::not_found(format!("user named {}", key.user))
                .hint(hint)
                .into());
        }

        if self
            .txn
            .get::<AccessKeyWithSecret>(&keys::access_key_record_key(&key.id))?
            .is_some()
        {
            return Err(already_exists_error(format!("access key {}", key.id)).into());
        }

        if self
            .txn
            .keys_with_prefix(&keys::user_access_keys_prefix(&key.user), MAX_KEYS_PER_USER)?
            .len()
            == MAX_KEYS_PER_USER
        {
            let reason = format!(
                "{} already has {MAX_KEYS_PER_USER} access keys, counting expired ones",
                key.user
            );
            return Err(RpcError::new(ErrorCode::OutOfBounds, reason)
                .hint("remove one with `wmall key rm`")
                .into());
        }

        if !has_scopes {
            // Record the user as a client, so that it can be revoked by name.
            self.record_known_principal(wmall_proto::Role::Client, &key.user)?;
        }
        self.txn
            .put(keys::user_access_key_index_key(&key.user, &key.id), &key.id);
        self.txn
            .put(keys::access_key_record_key(&key.id), &(key, secret));
        Ok(Response::Done)
    }

    pub(crate) fn remove_access_key(&mut self, id: &KeyId) -> CommandResult {
        let missing = || {
            RpcError::not_found(format!("access key {id}")).hint("`wmall key ls` lists the keys")
        };
        let (key, _): AccessKeyWithSecret = self
            .txn
            .get(&keys::access_key_record_key(id))?
            .ok_or_else(missing)?;

        self.txn
            .remove(keys::user_access_key_index_key(&key.user, id));
        self.txn.remove(keys::access_key_record_key(id));
        self.txn.remove(keys::imported_key_record_key(id));
        Ok(Response::Done)
    }

    /// Removes a user's access keys and bucket rights.
    pub(crate) fn remove_user_keys_and_rights(
        &mut self,
        user: &NodeName,
    ) -> Result<(), CommandError> {
        for entry in self
            .txn
            .keys_with_prefix(&keys::user_access_keys_prefix(user), MAX_KEYS_PER_USER)?
        {
            if let Some(id) = self.txn.get(&entry)? {
                self.remove_access_key(&id)?;
            }
        }

        self.remove_user_bucket_rights(user)
    }
}

impl State {
    /// Returns what a key grants at `now_ms`, or `None` if it is unknown, expired or on hold.
    pub fn key_grant(&self, id: &KeyId, now_ms: u64) -> Result<Option<KeyGrant>, StoreError> {
        let Some(stored) = self.store.get(&keys::access_key_record_key(id))? else {
            return Ok(None);
        };
        let (key, secret): AccessKeyWithSecret = decode(&stored)?;
        if key.expires_ms.is_some_and(|at| at <= now_ms) || self.is_access_held()? {
            return Ok(None);
        }

        Ok(Some(KeyGrant {
            scopes: key.effective_scopes(&self.scopes(&key.user)?),
            user: key.user,
            secret,
        }))
    }

    /// Returns the scopes that a key is limited to. An empty list means no limit.
    pub fn key_limits(&self, id: &KeyId) -> Result<Vec<Scope>, StoreError> {
        let stored = self
            .store
            .get(&keys::access_key_record_key(id))?
            .as_deref()
            .map(decode::<AccessKeyWithSecret>)
            .transpose()?;
        Ok(stored.map(|(key, _)| key.scopes).unwrap_or_default())
    }

    /// Returns the id and the secret of a key, if it was imported.
    pub fn imported_key(&self, id: &KeyId) -> Result<Option<ImportedKey>, StoreError> {
        self.store
            .get(&keys::imported_key_record_key(id))?
            .as_deref()
            .map(decode)
            .transpose()
    }
}
