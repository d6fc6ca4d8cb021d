//! Creates, imports, lists and revokes S3 access keys.

use std::collections::BTreeMap;
use std::time::Duration;

use wmall_proto::NodeName;
use wmall_proto::access_key::{AccessKey, ImportedKey, KeyGrant, KeyId, Secret};
use wmall_proto::identity::Scope;
use wmall_proto::rpc::{MetadataRequest, Query, QueryReply, Response, UserCommand};

use crate::error::ClientError;
use crate::store::{Client, unexpected_response};

impl Client {
    /// Creates an access key for `user`, limited to `scopes` unless they are empty. The secret cannot be read later.
    pub async fn create_key(
        &self,
        user: NodeName,
        scopes: Vec<Scope>,
        ttl: Option<Duration>,
    ) -> Result<(KeyId, Secret), ClientError> {
        let id = KeyId(wmall_base::random::bytes());
        let secret = Secret(wmall_base::random::bytes());
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));

        self.run_admin_command(UserCommand::CreateKey {
            id,
            secret: secret.clone(),
            user,
            scopes,
            ttl_ms,
        })
        .await?;
        Ok((id, secret))
    }

    /// Removes an access key.
    pub async fn remove_key(&self, id: KeyId) -> Result<(), ClientError> {
        self.run_admin_command(UserCommand::RemoveKey(id)).await
    }

    /// Lists all access keys, including expired ones.
    pub async fn keys(&self) -> Result<Vec<AccessKey>, ClientError> {
        let mut all: Vec<AccessKey> = Vec::new();
        loop {
            let QueryReply::Keys(page, more) = self
                .inner
                .read(Query::Keys(all.last().map(|key| key.id)))
                .await?
            else {
                return Err(unexpected_response().into());
            };

            all.extend(page);
            if !more {
                return Ok(all);
            }
        }
    }

    /// Returns what a key grants, or `NotFound` if it is not valid. For gateways only.
    pub async fn look_up_key(&self, id: KeyId) -> Result<KeyGrant, ClientError> {
        Ok(self.look_up_secret(id).await?.0)
    }

    /// Like [`Client::look_up_key`], but also returns the signing secret, whether it was generated
    /// or imported.
    pub async fn look_up_secret(&self, id: KeyId) -> Result<(KeyGrant, String), ClientError> {
        match self
            .inner
            .call_leader(MetadataRequest::LookUpKey(id))
            .await?
        {
            Response::Key(grant) => Ok((grant.clone(), grant.secret.expose())),
            Response::ImportedKey(grant, imported) => Ok((grant, imported.secret)),
            _ => Err(unexpected_response().into()),
        }
    }

    /// Like [`Client::create_key`], for a key of another S3 service. Requires feature level 7.
    pub async fn import_key(
        &self,
        key: ImportedKey,
        user: NodeName,
        scopes: Vec<Scope>,
        ttl: Option<Duration>,
    ) -> Result<(), ClientError> {
        let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
        self.run_admin_command(UserCommand::ImportKey {
            key,
            user,
            scopes,
            ttl_ms,
        })
        .await
    }

    /// Returns the original access key id of each imported key, indexed by the id that
    /// [`Client::keys`] lists.
    pub async fn imported_keys(&self) -> Result<BTreeMap<KeyId, String>, ClientError> {
        let mut all = BTreeMap::new();
        loop {
            match self
                .read_if_query_known(Query::ImportedKeys(all.keys().next_back().copied()))
                .await?
            {
                Some(QueryReply::ImportedKeys(names)) if !names.is_empty() => {
                    all.extend(names.into_iter().map(|name| (KeyId::of_name(&name), name)))
                }
                _ => return Ok(all),
            }
        }
    }
}
