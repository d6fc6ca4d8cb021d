//! Creates drafts of transactions that several keys sign.

use wmall_chain_api::ChainApiClient;
use wmall_client_light::{ChainError, failed};
use wmall_ledger::{AccountId, Body, MAX_VALID_MS, Signed, Transaction, Unsigned, council, encode};

use super::{
    EXPIRY_OFFSET_COUNT, MIN_VALIDITY_MS, Provable, estimate_next_block_time, unique_expiry_time,
};
use crate::ChainClient;

impl ChainClient {
    /// Drafts an unsigned transaction for the council's account in nonce lane 0, stating how many signatures
    /// it needs. It stays valid for almost a day.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain has no council.
    pub async fn draft(&self, body: Body) -> Result<Transaction, ChainError> {
        self.draft_in_lane(body, 0).await
    }

    /// Like [`Self::draft`], in a given nonce lane (one of the account's 16 independent nonce sequences).
    /// Drafts in different lanes can all execute, in any order. Of two open drafts in one lane, only the
    /// first to be submitted can.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain has no council, [`ChainError::Refused`] if `lane` is 16 or
    /// higher.
    pub async fn draft_in_lane(&self, body: Body, lane: u8) -> Result<Transaction, ChainError> {
        let (_, signatures) = self.council().await?;
        let client = self.connect_nearest().await?;
        let view = client
            .account(council().into(), None)
            .await
            .map_err(failed)?;
        let nonce = view.nonces.get(usize::from(lane)).copied();
        let nonce =
            nonce.ok_or_else(|| ChainError::Refused(format!("lane {lane} does not exist")))?;

        let until = unique_expiry_time(
            estimate_next_block_time(&client).await? + MAX_VALID_MS
                - MIN_VALIDITY_MS
                - EXPIRY_OFFSET_COUNT,
        );
        let unsigned = Unsigned::new(&self.network.genesis.id(), council(), nonce, until, body);
        Ok(Transaction {
            unsigned: Unsigned {
                signatures,
                lane,
                ..unsigned
            },
            signatures: Vec::new(),
        })
    }

    /// Drafts an unsigned transaction of `sender` that needs several signatures: from the sender's
    /// keys and, for a swap, from the keys of `other`. The draft stays valid for almost a day. All
    /// such drafts share the nonce lane that [`Self::execute`] does not use, so only the first of
    /// an account's open drafts to be submitted can execute.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn draft_shared(
        &self,
        sender: AccountId,
        other: Option<AccountId>,
        body: Body,
    ) -> Result<Transaction, ChainError> {
        self.draft_proven(
            sender,
            None,
            &Provable {
                cosigner: other,
                ..body.into()
            },
        )
        .await
    }

    /// Like [`Self::draft_shared`], for an action that may need a proof. A `fee_payer` must sign too.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn draft_proven(
        &self,
        sender: AccountId,
        fee_payer: Option<AccountId>,
        action: &Provable,
    ) -> Result<Transaction, ChainError> {
        const DRAFT_NONCE_LANE: u8 = 15;
        const ASSUMED_NEW_STATE_KEYS: u64 = 8;
        const WORK_UNITS_FOR_FEE_ESTIMATE: u32 = 2;

        let mut signatures = 0u8;
        for account in std::collections::BTreeSet::from_iter(
            [sender]
                .into_iter()
                .chain(
                    action
                        .cosigner
                        .or(wmall_chain_runtime::cosigner_of(&action.body)),
                )
                .chain(fee_payer),
        ) {
            signatures += self
                .account_signers(&account)
                .await?
                .map_or(1, |known| known.threshold);
        }

        let client = self.connect_nearest().await?;
        let fees = wmall_ledger::Parameters::from(&self.parameters().await?).fees;
        let nonces = client
            .account(sender.into(), None)
            .await
            .map_err(failed)?
            .nonces;

        let until = unique_expiry_time(
            estimate_next_block_time(&client).await? + MAX_VALID_MS
                - MIN_VALIDITY_MS
                - EXPIRY_OFFSET_COUNT,
        );
        let unsigned = Unsigned::new(
            &self.network.genesis.id(),
            sender,
            nonces
                .get(usize::from(DRAFT_NONCE_LANE))
                .copied()
                .unwrap_or(0),
            until,
            action.body.clone(),
        );
        let unsigned = Unsigned {
            fee_payer,
            ..unsigned
        };

        // The other signers' keys may be unknown, so the fee cannot be simulated.
        let bytes = encode(&unsigned).len() + size_of::<Signed>() * usize::from(signatures);
        let fees = fees.with_proof(wmall_chain_runtime::surcharge(&action.body));
        let mut unsigned = Unsigned {
            signatures,
            lane: DRAFT_NONCE_LANE,
            max_fee: fees
                .with_proof(WORK_UNITS_FOR_FEE_ESTIMATE)
                .fee(bytes, ASSUMED_NEW_STATE_KEYS)
                .saturating_mul(2),
            ..unsigned
        };

        action.attach_proof(&mut unsigned)?;
        Ok(Transaction {
            unsigned,
            signatures: Vec::new(),
        })
    }
}
