//! Reads accounts' current balances, keys and nonces, and verifies the proof of each result.

use std::collections::BTreeMap;

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee_ws_client::WsClient;
use wmall_chain_api::{ApiCode, ChainApiClient, Hex, ProofView};
use wmall_client_light::{ChainError, Connection, failed};
use wmall_ledger::{
    AccountId, AccountPage, AccountProof, AssetId, CertifiedCheckpoint, Checkpoint, Holding, Key,
    KeyProof, account_key, decode, holding_key, prove, prove_key, state_root,
};
use wmall_rbft::{Digest, Time};

use crate::ChainClient;

/// The state root, height and time of a verified checkpoint.
pub(crate) struct ProvenState {
    pub(crate) root: Digest,
    pub(crate) height: u64,
    pub(crate) time: Time,
}

/// The value at a key, or `None` if the key is absent, and the state against which that was proven.
pub(crate) type ProvenEntry = (Option<Vec<u8>>, ProvenState);

fn not_proven_error(why: impl ToString) -> ChainError {
    ChainError::NotProven(why.to_string())
}

impl ChainClient {
    /// Returns all balances of an account, proven, and the height at which they were valid. The list is empty
    /// for an account that was never used.
    ///
    /// An account with more than 10,000 assets is read in pages. Each page is proven against the checkpoint
    /// that is newest when it is read, and the returned height is that of the oldest page.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] on a successor chain that has no stable checkpoint yet.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use wmall_chain_api::KeyFile;
    ///
    /// # async fn example(chain: wmall_client::ChainClient) -> Result<(), Box<dyn std::error::Error>> {
    /// let account = KeyFile::load("alice.key".as_ref())?.account();
    /// let (holdings, height) = chain.holdings(&account).await?;
    /// for holding in holdings {
    ///     println!("asset {}: {} units at block {height}", holding.asset.0, holding.balance);
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn holdings(&self, id: &AccountId) -> Result<(Vec<Holding>, u64), ChainError> {
        match self
            .network
            .inquire(self.connect_nearest().await?, |client| async move {
                self.holdings_from_validator(&client, id).await
            })
            .await
        {
            Err(why) if self.has_no_checkpoint(&why).await => {
                let (proof, state) = self.prove_at_genesis(|state| prove(state, id))?;
                Ok((
                    proof.verify(&state.root, id).map_err(not_proven_error)?.1,
                    state.height,
                ))
            }
            found => found,
        }
    }

    /// Returns one proven page of an account's balances and its height. Pass the page's `next` as `from` to
    /// get the next page.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain has no stable checkpoint yet.
    pub async fn holdings_page(
        &self,
        id: &AccountId,
        from: Option<Key>,
    ) -> Result<(AccountPage, u64), ChainError> {
        self.network
            .inquire(self.connect_nearest().await?, |client| async move {
                self.holdings_page_from_validator(&client, id, from).await
            })
            .await
    }

    async fn holdings_from_validator(
        &self,
        client: &WsClient,
        id: &AccountId,
    ) -> Result<(Vec<Holding>, u64), ChainError> {
        match client.account_proof((*id).into()).await {
            // The account has too many assets for one proof, so read them in pages.
            Err(CallError::Call(error)) if error.code() == ApiCode::OutOfBounds as i32 => {}
            response => {
                let view = response.map_err(failed)?;
                let state = self.verify_proof_checkpoint(client, &view).await?;
                let found = decode::<AccountProof>(&view.proof.0)?.verify(&state.root, id);
                return Ok((found.map_err(not_proven_error)?.1, state.height));
            }
        }

        let (mut page, mut height) = self.holdings_page_from_validator(client, id, None).await?;
        let mut holdings = std::mem::take(&mut page.holdings);
        while let Some(from) = page.next {
            let (next, at) = self
                .holdings_page_from_validator(client, id, Some(from))
                .await?;
            page = next;
            height = height.min(at);
            holdings.append(&mut page.holdings);
        }

        holdings.sort_by_key(|holding| holding.asset);
        Ok((holdings, height))
    }

    async fn holdings_page_from_validator(
        &self,
        client: &WsClient,
        id: &AccountId,
        from: Option<Key>,
    ) -> Result<(AccountPage, u64), ChainError> {
        let view = client
            .account_page((*id).into(), from.map(Hex))
            .await
            .map_err(failed)?;

        let state = self.verify_proof_checkpoint(client, &view).await?;
        let page =
            decode::<AccountProof>(&view.proof.0)?.verify_page(&state.root, id, from.as_ref());
        Ok((page.map_err(not_proven_error)?, state.height))
    }

    /// Reads an account's balance of `asset`, or its keys and nonces if `asset` is `None`.
    pub(crate) async fn proven_account_entry(
        &self,
        first: Connection,
        id: &AccountId,
        asset: Option<AssetId>,
    ) -> Result<ProvenEntry, ChainError> {
        let key = &asset.map_or_else(|| account_key(id), |asset| holding_key(id, asset));
        let request = |client: Connection| async move {
            let view = client
                .entry_proof((*id).into(), asset.map(|asset| asset.0))
                .await
                .map_err(failed)?;
            self.verify_entry_proof(&client, &view, key).await
        };

        match self.network.inquire(first, request).await {
            Err(why) if self.has_no_checkpoint(&why).await => self.entry_at_genesis(key),
            found => found,
        }
    }

    /// Verifies the proof of one entry.
    pub(crate) async fn verify_entry_proof(
        &self,
        client: &WsClient,
        view: &ProofView,
        key: &Key,
    ) -> Result<ProvenEntry, ChainError> {
        let state = self.verify_proof_checkpoint(client, view).await?;
        let proof = decode::<KeyProof>(&view.proof.0)?;
        Ok((
            proof
                .verify(&state.root, key)
                .map_err(not_proven_error)?
                .map(<[u8]>::to_vec),
            state,
        ))
    }

    pub(crate) fn entry_at_genesis(&self, key: &Key) -> Result<ProvenEntry, ChainError> {
        let (proof, state) = self.prove_at_genesis(|state| prove_key(state, key))?;
        Ok((
            proof
                .verify(&state.root, key)
                .map_err(not_proven_error)?
                .map(<[u8]>::to_vec),
            state,
        ))
    }

    /// Verifies the checkpoint of a proof. The caller checks the proof against the returned root.
    async fn verify_proof_checkpoint(
        &self,
        client: &WsClient,
        view: &ProofView,
    ) -> Result<ProvenState, ChainError> {
        let certified: CertifiedCheckpoint = decode(&view.checkpoint.0)?;
        self.network.verify(client, &certified).await?;

        let Checkpoint {
            sequence,
            time,
            state: root,
            ..
        } = certified.checkpoint;
        Ok(ProvenState {
            root,
            height: sequence.0,
            time,
        })
    }

    /// Returns whether a request failed because the chain is too new to have a stable checkpoint.
    ///
    /// A "not found" response normally needs confirmation by F + 1 validators. Here it is also
    /// enough that every responding validator reports height 0. That is safe, because the caller
    /// then reads the trusted genesis state, and labels the result with height 0.
    pub(crate) async fn has_no_checkpoint(&self, failure: &ChainError) -> bool {
        if self.network.epochs().current() > 0 {
            return false;
        }
        if !failure.is_unconfirmed() {
            return matches!(failure, ChainError::NotFound(_));
        }

        let statuses: Vec<_> = self
            .statuses()
            .await
            .into_iter()
            .filter_map(|(_, status)| status.ok())
            .collect();
        !statuses.is_empty() && statuses.iter().all(|status| status.final_height == 0)
    }

    /// Builds a proof from the genesis state, the only proven state before the first stable checkpoint.
    fn prove_at_genesis<P>(
        &self,
        prove: impl FnOnce(&[(Key, Vec<u8>)]) -> P,
    ) -> Result<(P, ProvenState), ChainError> {
        if self.network.genesis.predecessor.is_some() {
            let why = "this chain inherits its accounts from a predecessor; balances cannot be proven before its \
                 first block; any transaction makes one, such as the decision `wmall chain council seats`";
            return Err(ChainError::NotFound(why.into()));
        }

        let writes =
            wmall_chain_runtime::launch(&self.network.genesis, &self.sections, &BTreeMap::new());
        let writes = writes
            .map_err(|e| ChainError::Genesis(e.into()))?
            .into_iter();
        let state: BTreeMap<_, _> = writes
            .filter_map(|(key, value)| Some((key, value?)))
            .collect();

        let root = state_root(&state);
        let state: Vec<_> = state.into_iter().collect();
        Ok((
            prove(&state),
            ProvenState {
                root,
                height: 0,
                time: self.network.genesis.time,
            },
        ))
    }
}
