//! Reads the modules' state: proven table entries, assets, references and holds, and unverified queries.

use bincode::{Decode, Encode};
use futures_util::future::join_all;
use jsonrpsee::core::client::Error as CallError;
use serde::de::DeserializeOwned;
use serde_json::Value;
use wmall_chain_api::{ChainApiClient, Hex, ModuleParameterView, is_unknown_query};
use wmall_chain_runtime::issuers::AssetInfo;
use wmall_chain_runtime::payments::{REFERENCES, Referenced};
use wmall_chain_runtime::queries::TypedQuery;
use wmall_client_light::{ChainError, Connection, QUICK_CALL_TIMEOUT, failed};
use wmall_ledger::{
    ASSET_TERMS, AccountId, AssetId, CertifiedCheckpoint, HOLDS, HoldTerms, Key, KeyProof,
    Position, SYMBOLS, Table, TableKey, asset_key, decode,
};
use wmall_proto::Address;

use crate::ChainClient;

/// The proof of a state key, and the value that it proves.
pub(crate) type ProvenEntry = ((CertifiedCheckpoint, KeyProof), Option<Vec<u8>>);

impl ChainClient {
    /// Returns an entry of a module's table at a recent checkpoint, or `None` if the entry is
    /// absent. Either result is verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the validators' release has no `chain_stateProof`.
    pub async fn table_entry<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> Result<Option<V>, ChainError> {
        self.proven_value(&table.key(key), true).await
    }

    /// Reads a proven value. With `recheck`, an absent value is read again from the validator that
    /// is furthest ahead, because it may just have been written through another validator.
    pub(crate) async fn proven_value<V: Decode<()>>(
        &self,
        key: &Key,
        recheck: bool,
    ) -> Result<Option<V>, ChainError> {
        let request = |client: Connection| async move {
            let view = client.state_proof(Hex(*key)).await.map_err(failed)?;
            self.verify_entry_proof(&client, &view, key).await
        };
        let (mut value, state) = match self
            .network
            .inquire(self.connect_nearest().await?, request)
            .await
        {
            Err(why) if self.has_no_checkpoint(&why).await => self.entry_at_genesis(key)?,
            found => found?,
        };

        if value.is_none()
            && recheck
            && let Some(newest) = self
                .newest_final_height()
                .await
                .filter(|newest| *newest > state.height)
        {
            value = self
                .network
                .inquire(self.network.final_up_to(newest).await?, request)
                .await?
                .0;
        }

        Ok(value.map(|value| decode(&value)).transpose()?)
    }

    /// Returns the highest final block that any validator reports.
    pub(crate) async fn newest_final_height(&self) -> Option<u64> {
        self.statuses()
            .await
            .into_iter()
            .filter_map(|(_, status)| Some(status.ok()?.final_height))
            .max()
    }

    pub(crate) async fn proven_entry(
        &self,
        client: &Connection,
        key: &Key,
    ) -> Result<ProvenEntry, ChainError> {
        let view = client.state_proof(Hex(*key)).await.map_err(failed)?;
        let (value, _) = self.verify_entry_proof(client, &view, key).await?;
        Ok(((decode(&view.checkpoint.0)?, decode(&view.proof.0)?), value))
    }

    /// Asks every validator to prove a state key, and returns the proof with the newest certified
    /// checkpoint.
    pub(crate) async fn newest_proven_entry(&self, key: &Key) -> Result<ProvenEntry, ChainError> {
        let request = |client: Connection| async move { self.proven_entry(&client, key).await };
        let ask_validator = async |validator: &Address| -> Option<ProvenEntry> {
            let (client, _) = self
                .network
                .dial_witness(validator, QUICK_CALL_TIMEOUT)
                .await
                .ok()?;
            tokio::time::timeout(QUICK_CALL_TIMEOUT, request(client))
                .await
                .ok()?
                .ok()
        };

        let addresses = self.network.current_addresses().await;
        let all = join_all(addresses.iter().map(ask_validator))
            .await
            .into_iter()
            .flatten();
        match all.max_by_key(|((certified, _), _)| certified.checkpoint.sequence) {
            Some(newest) => Ok(newest),
            None => {
                self.network
                    .inquire(self.connect_nearest().await?, request)
                    .await
            }
        }
    }

    /// Like [`Self::table_entry`], for an entry that changes: it is read from the validator that is furthest ahead.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn latest_entry<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
    ) -> Result<Option<V>, ChainError> {
        match self.newest_proven_entry(&table.key(key)).await {
            Ok((_, value)) => Ok(value.map(|value| decode(&value)).transpose()?),
            Err(why) if self.has_no_checkpoint(&why).await => self.table_entry(table, key).await,
            Err(why) => Err(why),
        }
    }

    /// Returns an account's reader key, verified by a proof. Private records and hidden amounts are
    /// encrypted to this key.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the account has not registered one.
    pub async fn reader_of(
        &self,
        account: &AccountId,
    ) -> Result<wmall_client_store::ReaderId, ChainError> {
        let key = self
            .table_entry(&wmall_chain_runtime::private::READERS, account)
            .await?;
        key.and_then(wmall_client_store::ReaderId::new)
            .ok_or_else(|| {
                ChainError::NotFound(format!(
                    "{} has no reader key; it must run `wmall private register` first",
                    account.address()
                ))
            })
    }

    /// Returns an asset with its symbol, verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if it does not exist, or as [`Self::table_entry`].
    pub async fn asset(&self, id: AssetId) -> Result<AssetInfo, ChainError> {
        let asset = self.proven_value(&asset_key(id), true).await?;
        let asset = asset.ok_or_else(|| ChainError::NotFound(format!("there is no asset {id}")))?;
        Ok(AssetInfo {
            id,
            asset,
            terms: self.proven_value(&ASSET_TERMS.key(&id), false).await?,
        })
    }

    /// Returns the asset with this symbol, verified by a proof. The symbol is case-insensitive.
    ///
    /// # Errors
    ///
    /// As [`Self::asset`].
    pub async fn asset_by_symbol(&self, symbol: &str) -> Result<AssetInfo, ChainError> {
        let id = self
            .table_entry(&SYMBOLS, &symbol.to_ascii_uppercase())
            .await?;
        self.asset(id.ok_or_else(|| {
            ChainError::NotFound(format!(
                "no asset has the symbol {symbol:?}; `wmall asset ls` lists them"
            ))
        })?)
        .await
    }

    /// Looks up a reference, the sender's own id that makes a payment idempotent. Returns the
    /// transaction that first used it, verified by a proof, or `None` if no final transaction has.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn reference(
        &self,
        sender: &AccountId,
        reference: &str,
    ) -> Result<Option<Referenced>, ChainError> {
        self.table_entry(&REFERENCES, &(*sender, reference.into()))
            .await
    }

    /// Returns an open payment hold: funds that are reserved until they are captured, or the hold
    /// is voided or expires. The result is verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if it is not open, or as [`Self::table_entry`].
    pub async fn hold(&self, id: u64) -> Result<HoldTerms, ChainError> {
        let hold = self.table_entry(&HOLDS, &Position(id.into())).await?;
        let closed = || {
            ChainError::NotFound(format!(
                "hold {id} is not open; it may have been captured or voided, or have expired"
            ))
        };
        hold.map(|hold| hold.terms).ok_or_else(closed)
    }

    /// Runs a module's query at one validator, unverified. The OpenRPC document has the schemas.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the query is invalid.
    pub async fn query(&self, module: &str, query: Value) -> Result<Value, ChainError> {
        self.connect_nearest()
            .await?
            .query(module.into(), query)
            .await
            .map_err(failed)
    }

    /// Like [`Self::query`], and decodes the response.
    ///
    /// # Errors
    ///
    /// Also [`ChainError::NotProven`] if the response is not a `T`.
    pub async fn query_as<T: DeserializeOwned>(
        &self,
        module: &str,
        query: Value,
    ) -> Result<T, ChainError> {
        query_validator(&self.connect_nearest().await?, module, query).await
    }

    /// Like [`Self::query_as`], for a typed query. Internal and unstable.
    #[doc(hidden)]
    pub async fn run_query<Q: TypedQuery>(&self, query: Q) -> Result<Q::Response, ChainError> {
        self.query_as(Q::MODULE, query.into_json()).await
    }

    /// Like [`Self::query_from`], for a typed query. Internal and unstable.
    #[doc(hidden)]
    pub async fn run_query_at_min_height<Q: TypedQuery>(
        &self,
        height: u64,
        query: Q,
    ) -> Result<Q::Response, ChainError> {
        self.query_from(height, Q::MODULE, query.into_json()).await
    }

    /// Like [`Self::run_query`], but returns `None` if the validator's release lacks the query.
    /// Internal and unstable.
    #[doc(hidden)]
    pub async fn run_query_if_supported<Q: TypedQuery>(
        &self,
        query: Q,
    ) -> Result<Option<Q::Response>, ChainError> {
        match self
            .connect_nearest()
            .await?
            .query(Q::MODULE.into(), query.into_json())
            .await
        {
            Err(why) if is_unknown_query(&why) => Ok(None),
            response => parse_response(response).map(Some),
        }
    }

    /// Like [`Self::query_as`], at a validator that has made the block `height` final.
    ///
    /// # Errors
    ///
    /// As [`Self::query_as`].
    pub async fn query_from<T: DeserializeOwned>(
        &self,
        height: u64,
        module: &str,
        query: Value,
    ) -> Result<T, ChainError> {
        query_validator(&self.network.final_up_to(height).await?, module, query).await
    }

    /// Returns the module parameters in force, as one validator reports them.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the validator's release has no module parameters.
    pub async fn module_parameters(&self) -> Result<Vec<ModuleParameterView>, ChainError> {
        self.connect_nearest()
            .await?
            .module_parameters()
            .await
            .map_err(failed)
    }

    /// Reads a table entry with a proof. Falls back to an unverified query if the access token does
    /// not permit the proof.
    pub(crate) async fn proven_entry_or_query<K: TableKey, V: Encode + Decode<()>>(
        &self,
        table: &Table<K, V>,
        key: &K,
        query: impl TypedQuery<Response: Into<Option<V>>>,
    ) -> Result<Option<V>, ChainError> {
        match self.table_entry(table, key).await {
            Err(ChainError::Refused(_)) => self.run_query(query).await.map(Into::into),
            proven => proven,
        }
    }

    /// Returns the ids of this chain and of its known predecessors, newest first.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn lineage(&self) -> Result<Vec<[u8; 32]>, ChainError> {
        let mut all = vec![self.genesis().id().0.0];
        if let Some(predecessor) = &self.genesis().predecessor {
            all.push(predecessor.chain);
            if self.protocol().await? >= 4 {
                all.extend(
                    self.table_entry(&wmall_ledger::PREDECESSORS, &())
                        .await?
                        .into_iter()
                        .flatten()
                        .rev()
                        .skip(1),
                );
            }
        }
        Ok(all)
    }

    /// Returns the protocol version in force, as one validator reports it.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds.
    pub async fn protocol(&self) -> Result<u16, ChainError> {
        Ok(self
            .connect_nearest()
            .await?
            .status()
            .await
            .map_err(failed)?
            .protocol
            .map_or(1, |protocol| protocol.current))
    }
}

pub(crate) async fn query_validator<T: DeserializeOwned>(
    client: &Connection,
    module: &str,
    query: Value,
) -> Result<T, ChainError> {
    parse_response(client.query(module.into(), query).await)
}

fn parse_response<T: DeserializeOwned>(
    response: Result<Value, CallError>,
) -> Result<T, ChainError> {
    serde_json::from_value(response.map_err(failed)?)
        .map_err(|error| ChainError::NotProven(error.to_string()))
}
