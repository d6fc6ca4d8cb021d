//! Relays transfers between two chains. A relay is not trusted: it only carries proofs, which each chain verifies.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_base::clock::now_ms;
use wmall_chain_api::{Hex, KeyFile};
use wmall_chain_runtime::channels::{
    Act, BOUND_OUTBOX, CLAIMED, LINKS, Link, OUTBOX, PEERS, Peer, Side, Transfer,
};
use wmall_chain_runtime::explain;
use wmall_chain_runtime::queries;
use wmall_client_light::ChainError;
use wmall_ledger::{Body, CertifiedCheckpoint, Key, Position, encode};

use crate::ChainClient;
use crate::tables::ProvenEntry;

/// Maximum number of unsettled transfers that are listed.
const MAX_LISTED_TRANSFERS: usize = 65_536;

/// What a relay did with a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Relayed {
    /// The recipient has been paid.
    Delivered,
    /// The deadline passed, and the sender has been paid back.
    Refunded,
}

impl ChainClient {
    /// Returns the chains that this one is connected to, as one validator reports them.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn peers(&self) -> Result<Vec<Peer>, ChainError> {
        self.run_query(queries::ChannelPeers {}).await
    }

    /// Returns this chain's connection to the chain `peer`, verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chains are not connected.
    pub async fn peer(&self, peer: &[u8; 32]) -> Result<Peer, ChainError> {
        let not_found = || {
            let [own, peer] = [self.network.genesis.id().0.0, *peer].map(|id| Hex(id).to_string());
            ChainError::NotFound(format!(
                "the council of chain {own:.16} has not connected chain {peer:.16}; see `wmall bridge connect`"
            ))
        };
        self.latest_entry(&PEERS, &self.link(peer).await?.peer)
            .await?
            .ok_or_else(not_found)
    }

    /// Returns the first 65,536 transfers that this chain has sent and not settled, as one validator reports them.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn outbox(&self) -> Result<Vec<Transfer>, ChainError> {
        let mut all = Vec::new();
        let mut from = 0u64;
        while all.len() < MAX_LISTED_TRANSFERS {
            let page: Vec<Transfer> = self.run_query(queries::ChannelOutbox { from }).await?;
            let Some(last) = page.last() else { break };
            from = last.id.saturating_add(1);
            all.extend(page);
        }
        Ok(all)
    }

    /// Builds the action that another chain's council must approve to open a bridge to this chain.
    /// The action lists this chain's initial validators, so each council member can check the list
    /// against this chain's genesis.
    pub fn connection(&self, side: Side) -> Body {
        let validators = self
            .network
            .genesis
            .validators
            .iter()
            .map(|validator| validator.key)
            .collect();
        Act::Connect {
            peer: self.network.genesis.id().0.0,
            epoch: 0,
            validators,
            side,
        }
        .body()
    }

    /// Updates this chain's record of `peer`'s validators, so that retired validators are no longer
    /// trusted.
    ///
    /// # Errors
    ///
    /// As [`Self::act`]. [`ChainError::NotFound`] if the chains are not connected.
    pub async fn follow_peer(&self, peer: &Self, key: &KeyFile) -> Result<(), ChainError> {
        if peer
            .newest_final_height()
            .await
            .is_none_or(|height| height == 0)
        {
            return Ok(());
        }

        let ((certified, _), _) = peer.newest_proven_entry(&PEERS.key(&[0; 32])).await?;
        // If the peer's newest checkpoint ends an epoch, the peer has changed validators but made
        // no block since. Submit that checkpoint too, so that this chain learns of the new
        // validators.
        if self.follow_peer_to_epoch(peer, key, &certified).await?
            && certified.is_last_of_its_epoch()
        {
            let follow = Act::Follow {
                peer: peer.network.genesis.id().0.0,
                checkpoint: encode(&certified),
            };
            self.act(key, follow.body()).await?;
        }
        Ok(())
    }

    /// Advances this chain's record of `peer`'s validators to the epoch of `certified`. Returns
    /// false if the record is already beyond that epoch.
    async fn follow_peer_to_epoch(
        &self,
        peer: &Self,
        key: &KeyFile,
        certified: &CertifiedCheckpoint,
    ) -> Result<bool, ChainError> {
        let id = peer.network.genesis.id().0.0;
        let epoch = certified.checkpoint.epoch.0;
        let known_epoch = self.peer(&id).await?.epoch;
        let (_, epoch_ends) = peer
            .network
            .light_at(&*peer.connect_nearest().await?, epoch)
            .await?;

        for end in epoch_ends
            .iter()
            .filter(|end| (known_epoch..epoch).contains(&end.checkpoint.epoch.0))
        {
            // Ignore the result code: the action fails harmlessly if another relay has already
            // submitted this checkpoint. Any other failure shows later, when a proof from the new
            // epoch is rejected.
            self.act(
                key,
                Act::Follow {
                    peer: id,
                    checkpoint: encode(end),
                }
                .body(),
            )
            .await?;
        }

        Ok(known_epoch <= epoch)
    }

    /// Makes this chain certify a new block, with a transaction that has no effect.
    async fn force_new_block(&self, key: &KeyFile) -> Result<(), ChainError> {
        self.act(
            key,
            Act::Follow {
                peer: [0; 32],
                checkpoint: Vec::new(),
            }
            .body(),
        )
        .await
        .map(drop)
    }

    /// Returns a proof of one of this chain's state entries, for use on the other chain,
    /// `verifier`. The proof is based on a checkpoint signed by validators that `verifier` trusts.
    async fn prove_entry_for_peer(
        &self,
        verifier: &Self,
        key: &KeyFile,
        entry: &Key,
    ) -> Result<ProvenEntry, ChainError> {
        let proven = self.newest_proven_entry(entry).await?;
        if verifier
            .follow_peer_to_epoch(self, key, &proven.0.0)
            .await?
        {
            return Ok(proven);
        }

        // `verifier` already trusts only this chain's next validator set, which has not signed a
        // block yet. Force a block, and prove the entry against it.
        self.force_new_block(key).await?;
        self.newest_proven_entry(entry).await
    }

    /// Completes a transfer that was sent from this chain to the chain `peer`: has `peer` pay the
    /// recipient, and then records the outcome on this chain. `key` pays the fees on both chains.
    /// This is safe to repeat, also while other relays run.
    ///
    /// # Errors
    ///
    /// As [`Self::act`]. [`ChainError::Refused`] if the transfer can be neither claimed nor refunded yet.
    pub async fn relay(
        &self,
        peer: &Self,
        key: &KeyFile,
        transfer: &Transfer,
    ) -> Result<Relayed, ChainError> {
        let own = self.network.genesis.id().0.0;
        let id = transfer.id;
        let at = Position(id.into());
        let outbox_key = OUTBOX.key(&at);
        let link = peer.link(&own).await?;
        let key_to_prove = if link.bound.is_some() {
            BOUND_OUTBOX.key(&at)
        } else {
            outbox_key
        };
        let claim_key = CLAIMED.key(&(link.peer, id));
        let is_settleable = |((certified, _), claimed): &ProvenEntry| {
            claimed.is_some() || certified.checkpoint.time.0 > transfer.deadline_ms
        };

        let mut claim_failure = "no certified block has it yet".into();
        if !peer
            .newest_proven_entry(&claim_key)
            .await
            .is_ok_and(|entry| is_settleable(&entry))
        {
            if now_ms() > transfer.deadline_ms {
                // Only a block after the deadline proves that the transfer has expired.
                peer.force_new_block(key).await?;
            } else if let (proof, Some(_)) =
                self.prove_entry_for_peer(peer, key, &key_to_prove).await?
            {
                let claimed = peer
                    .act(
                        key,
                        Act::Claim {
                            peer: own,
                            id,
                            proof: encode(&proof),
                        }
                        .body(),
                    )
                    .await?;
                claim_failure = explain(claimed.receipt.code);
            }
        }

        let failed =
            |step: &str, why| ChainError::Refused(format!("cannot {step} transfer {id}: {why}"));
        let outcome =
            Some(peer.prove_entry_for_peer(self, key, &claim_key).await?).filter(is_settleable);
        let (proof, claimed) = outcome.ok_or_else(|| failed("claim", claim_failure))?;

        let mut proof = encode(&proof);
        if self.link(&transfer.peer).await?.own != own {
            let mut all = Vec::new();
            for earlier in self.lineage().await?.into_iter().rev() {
                all.push(encode(
                    &peer
                        .prove_entry_for_peer(self, key, &CLAIMED.key(&(earlier, id)))
                        .await?
                        .0,
                ));
            }
            proof = encode(&all);
        }

        let code = self
            .act(key, Act::Settle { id, proof }.body())
            .await?
            .receipt
            .code;
        if code != 0 && self.newest_proven_entry(&outbox_key).await?.1.is_some() {
            return Err(failed("settle", explain(code)));
        }

        Ok(if claimed.is_some() {
            Relayed::Delivered
        } else {
            Relayed::Refunded
        })
    }

    /// Returns the state of the bridge to the chain `peer`: the chain ids that it uses for both
    /// ends, and whether it is paused.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the access token does not permit the read.
    pub async fn link(&self, peer: &[u8; 32]) -> Result<Link, ChainError> {
        let stored = if self.protocol().await? >= 4 {
            self.latest_entry(&LINKS, peer).await?
        } else {
            None
        };
        Ok(stored.unwrap_or(Link::new(self.genesis().id().0.0, *peer)))
    }

    /// Builds the council decision that switches this chain's bridge over to `peer`, after `peer`
    /// has replaced an earlier chain. Returns `None` unless the bridge still trusts such a
    /// predecessor of `peer`.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the access token does not permit the read.
    pub async fn repointing(&self, peer: &Self) -> Result<Option<Body>, ChainError> {
        let successor = peer.genesis().id().0.0;
        for id in peer.lineage().await? {
            match self.peer(&id).await {
                Err(ChainError::NotFound(_)) => continue,
                found => drop(found?),
            }

            if id != successor && peer.link(&self.link(&id).await?.own).await?.own == successor {
                return Ok(None);
            }

            let validators = peer
                .genesis()
                .validators
                .iter()
                .map(|validator| validator.key)
                .collect();
            return Ok((id != successor).then(|| {
                Act::Repoint {
                    peer: id,
                    successor,
                    validators,
                }
                .body()
            }));
        }
        Ok(None)
    }
}
