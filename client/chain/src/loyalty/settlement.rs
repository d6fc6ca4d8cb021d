//! Reads a merchant's deposit and statements, and proves a statement to a third party.

use bincode::{Decode, Encode};
use wmall_chain_api::{ChainApiClient, Hex};
use wmall_chain_runtime::members::Member;
use wmall_chain_runtime::settlement::{DEPOSITS, Deposit, STATEMENTS, Statement, statement_position};
use wmall_client_light::{ChainError, Connection, failed};
use wmall_ledger::{CertifiedCheckpoint, Genesis, KeyProof, LightClient, Position, decode};
use wmall_rbft::Zip215;

use crate::ChainClient;

/// A closed statement with its proof, which can be stored and verified offline.
#[derive(Debug, Clone, Encode, Decode)]
pub struct StatementProof {
    member: u32,
    period: u32,
    /// The checkpoints that end the epochs before that of `checkpoint`.
    ends: Vec<CertifiedCheckpoint>,
    checkpoint: CertifiedCheckpoint,
    proof: KeyProof,
}

impl StatementProof {
    /// Returns the statement as it was at a final block, and the height of that block.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotProven`] if the proof is invalid for this genesis, [`ChainError::NotFound`] if it proves
    /// that the statement was not closed.
    pub fn verify(&self, genesis: &Genesis) -> Result<(Statement, u64), ChainError> {
        let mut light = LightClient::new(genesis)?;
        self.ends.iter().try_for_each(|end| light.follow(end, &Zip215))?;
        light.check(&self.checkpoint, &Zip215)?;
        let key = STATEMENTS.key(&statement_position(self.member, self.period));
        let checkpoint = &self.checkpoint.checkpoint;
        let value = self
            .proof
            .verify(&checkpoint.state, &key)
            .map_err(|why| ChainError::NotProven(why.to_string()))?;
        let value = value
            .ok_or_else(|| ChainError::NotFound(format!("statement {} is not closed yet", self.period)))?;
        Ok((decode(value)?, checkpoint.sequence.0))
    }
}

impl ChainClient {
    /// Returns a merchant's deposit with its open statement, proven, or `None` if the merchant has not joined.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn deposit(&self, merchant: &Member) -> Result<Option<Deposit>, ChainError> {
        self.table_entry(&DEPOSITS, &Position(merchant.id.into())).await
    }

    /// Returns the proof of a merchant's statement at a recent checkpoint. [`StatementProof::verify`] gives the
    /// statement.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn statement_proof(
        &self,
        merchant: &Member,
        period: u32,
    ) -> Result<StatementProof, ChainError> {
        let key = &STATEMENTS.key(&statement_position(merchant.id, period));
        let request = |client: Connection| async move {
            let view = client.state_proof(Hex(*key)).await.map_err(failed)?;
            self.entry_of(&client, &view, key).await?;
            let checkpoint: CertifiedCheckpoint = decode(&view.checkpoint.0)?;
            let (_, ends) = self.network.light_at(&client, checkpoint.checkpoint.epoch.0).await?;
            Ok(StatementProof {
                member: merchant.id,
                period,
                ends,
                checkpoint,
                proof: decode(&view.proof.0)?,
            })
        };
        self.network.inquire(self.nearest().await?, request).await
    }
}
