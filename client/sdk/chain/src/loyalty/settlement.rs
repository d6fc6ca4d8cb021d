//! Reads a merchant's deposit and statements, and proves a statement to a third party.

use bincode::{Decode, Encode};
use wmall_chain_runtime::members::Member;
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_chain_runtime::settlement::{
    DEPOSITS, Deposit, LIABILITIES, Liability, STATEMENTS, Statement, statement_position,
};
use wmall_client_light::{ChainError, Connection};
use wmall_ledger::{
    CertifiedCheckpoint, Genesis, Key, KeyProof, LightClient, Position, Table, decode,
};
use wmall_rbft::Zip215;

use crate::ChainClient;

/// Proof of a merchant's settlement statement for a period that has ended. It can be stored and
/// verified offline.
#[derive(Debug, Clone, Encode, Decode)]
pub struct StatementProof {
    member: u32,
    period: u32,
    /// The last checkpoint of each epoch before the epoch of `checkpoint`.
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
        self.verify_entry(genesis, &STATEMENTS)
    }

    /// Verifies the result of [`ChainClient::liability_proof`] for the same period as this statement.
    ///
    /// # Errors
    ///
    /// As [`Self::verify`]. A statement from before protocol 4 has no liability.
    pub fn verify_liability(
        &self,
        genesis: &Genesis,
        proof: &Self,
    ) -> Result<Liability, ChainError> {
        if (self.member, self.period) != (proof.member, proof.period) {
            return Err(ChainError::NotProven(
                "the liability is of another statement".into(),
            ));
        }
        Ok(proof.verify_entry(genesis, &LIABILITIES)?.0)
    }

    fn verify_entry<V: Encode + Decode<()>>(
        &self,
        genesis: &Genesis,
        table: &Table<Position, V>,
    ) -> Result<(V, u64), ChainError> {
        let mut light = LightClient::new(genesis)?;
        self.ends
            .iter()
            .try_for_each(|end| light.follow(end, &Zip215))?;
        light.check(&self.checkpoint, &Zip215)?;

        let key = table.key(&statement_position(self.member, self.period));
        let checkpoint = &self.checkpoint.checkpoint;
        let value = self
            .proof
            .verify(&checkpoint.state, &key)
            .map_err(|why| ChainError::NotProven(why.to_string()))?;
        let value = value.ok_or_else(|| {
            ChainError::NotFound(format!("statement {} is not closed yet", self.period))
        })?;
        Ok((decode(value)?, checkpoint.sequence.0))
    }
}

impl ChainClient {
    /// Returns a merchant's settlement deposit and its statement for the current period, proven.
    /// Returns `None` if the merchant has not joined settlement.
    ///
    /// # Errors
    ///
    /// As [`Self::table_entry`].
    pub async fn deposit(&self, merchant: &Member) -> Result<Option<Deposit>, ChainError> {
        self.table_entry(&DEPOSITS, &Position(merchant.id.into()))
            .await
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
        self.prove_statement_entry(
            merchant,
            period,
            &STATEMENTS.key(&statement_position(merchant.id, period)),
        )
        .await
    }

    /// Returns the proof of a merchant's liability for its outstanding points, as recorded in the
    /// statement of a past settlement period. Returns `None` unless that statement closed under
    /// protocol 4 or later.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see this.
    pub async fn liability_proof(
        &self,
        merchant: &Member,
        period: u32,
    ) -> Result<Option<StatementProof>, ChainError> {
        let at = statement_position(merchant.id, period);
        if self.protocol().await? < 4 || self.table_entry(&LIABILITIES, &at).await?.is_none() {
            return Ok(None);
        }

        self.prove_statement_entry(merchant, period, &LIABILITIES.key(&at))
            .await
            .map(Some)
    }

    /// Returns a merchant's liability for its outstanding points in the current settlement period,
    /// unverified. Always `None` before protocol 4.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds, or the token may not see this.
    pub async fn liability(&self, merchant: &Member) -> Result<Option<Liability>, ChainError> {
        let query = queries::Liability {
            merchant: merchant.account,
            at_ms: wmall_base::clock::now_ms(),
        };
        self.query_current_liability(query).await
    }

    /// Like [`Self::liability`], but works with any access token. The fields that show how the
    /// liability changed during the settlement period are withheld, and reported as 0.
    ///
    /// # Errors
    ///
    /// Fails if no validator responds.
    pub async fn cover(&self, merchant: &Member) -> Result<Option<Liability>, ChainError> {
        let query = queries::Cover {
            merchant: merchant.account,
            at_ms: wmall_base::clock::now_ms(),
        };
        self.query_current_liability(query).await
    }

    async fn query_current_liability(
        &self,
        query: impl TypedQuery<Response = Option<Liability>>,
    ) -> Result<Option<Liability>, ChainError> {
        if self.protocol().await? < 4 {
            return Ok(None);
        }
        self.run_query(query).await
    }

    async fn prove_statement_entry(
        &self,
        merchant: &Member,
        period: u32,
        key: &Key,
    ) -> Result<StatementProof, ChainError> {
        let request = |client: Connection| async move {
            let ((checkpoint, proof), _) = self.proven_entry(&client, key).await?;
            let (_, ends) = self
                .network
                .light_at(&client, checkpoint.checkpoint.epoch.0)
                .await?;
            Ok(StatementProof {
                member: merchant.id,
                period,
                ends,
                checkpoint,
                proof,
            })
        };

        self.network
            .inquire(self.connect_nearest().await?, request)
            .await
    }
}
