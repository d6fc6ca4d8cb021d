//! Builds and signs transactions so that two calls never produce the same one.
//!
//! A transaction's id is derived from its sender, lane, nonce, expiry time, fee limit and body. Two
//! equal payments would share an id if all of these matched, and only one would be paid. Each call
//! therefore gets its own expiry time, whose remainder modulo [`EXPIRY_OFFSET_COUNT`] comes from a counter
//! instead of the clock.
//!
//! The counter is scrambled by a secret permutation. Otherwise consecutive values would show
//! observers which accounts send from the same process.

mod drafting;

use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, LazyLock};

use jsonrpsee_ws_client::WsClient;
use wmall_base::{clock, random};
use wmall_chain_api::{Bytes, ChainApiClient, KeyFile};
use wmall_client_light::{ChainError, Connection, failed};
use wmall_ledger::{
    Account, AccountId, Body, CertifiedCheckpoint, MAX_VALID_MS, Signed, Transaction, Unsigned,
    council, decode, encode,
};
use wmall_proofs::{Binding, ProofError};
use wmall_rbft::PublicKey;

use crate::ChainClient;

/// Minimum validity period of a transaction, in milliseconds.
pub(crate) const MIN_VALIDITY_MS: u64 = 120_000;
/// Number of distinct offsets, in milliseconds, that can be added to an expiry time to make it
/// unique.
const EXPIRY_OFFSET_COUNT: u64 = 1 << 16;

/// Permutes the 16-bit numbers, with a Feistel network.
fn feistel_permute_u16(key: &[u8; 32], number: u16) -> u16 {
    let round = |[left, right]: [u8; 2], round| {
        [
            right,
            left ^ blake3::keyed_hash(key, &[round, right]).as_bytes()[0],
        ]
    };
    u16::from_le_bytes((0..10).fold(number.to_le_bytes(), round))
}

/// Returns an expiry time at or after `earliest` that differs from those of this process's recent
/// calls. Its remainder modulo [`EXPIRY_OFFSET_COUNT`] is the next value of a scrambled counter.
fn unique_expiry_time(earliest: u64) -> u64 {
    static KEY: LazyLock<[u8; 32]> = LazyLock::new(random::bytes);
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let slot = u64::from(feistel_permute_u16(
        &KEY,
        NEXT.fetch_add(1, Ordering::Relaxed),
    ));
    earliest + (slot + EXPIRY_OFFSET_COUNT - earliest % EXPIRY_OFFSET_COUNT) % EXPIRY_OFFSET_COUNT
}

/// Estimates the time of the next block. Block time never goes back, so it can be ahead of a corrected clock.
pub(crate) async fn estimate_next_block_time(client: &WsClient) -> Result<u64, ChainError> {
    let block_time = client.status().await.map_err(failed)?.block_time_ms;
    let now = clock::now_ms();
    Ok(block_time.clamp(now, now + MAX_VALID_MS))
}

/// Fails only for a key in a token.
pub(crate) fn add_signature_of(
    key: &KeyFile,
    transaction: &mut Transaction,
) -> Result<(), ChainError> {
    key.try_add_to(transaction)
        .map_err(|why| ChainError::Access {
            path: format!("the key of {}", key.account().address()),
            why: why.to_string(),
        })
}

type Prover = dyn Fn(&Binding) -> Result<Vec<u8>, ProofError> + Send + Sync;

/// An action that may need a zero-knowledge proof. The proof is bound to the whole transaction, so
/// it is made only once all other fields are set.
#[derive(Clone)]
pub struct Provable {
    /// The action. Its proof is a placeholder of the right length.
    pub body: Body,
    /// An account that must sign besides the sender, such as an auditor.
    pub cosigner: Option<AccountId>,
    pub(crate) prover: Option<Arc<Prover>>,
}

impl From<Body> for Provable {
    fn from(body: Body) -> Self {
        Self {
            body,
            cosigner: None,
            prover: None,
        }
    }
}

impl Provable {
    fn attach_proof(&self, unsigned: &mut Unsigned) -> Result<(), ChainError> {
        let proven = self.prover.as_ref().map_or(Ok(()), |prover| {
            wmall_chain_runtime::add_proof(unsigned, &**prover)
        });
        proven.map_err(|why| ChainError::Refused(why.to_string()))
    }
}

/// A newly signed transaction.
pub(crate) struct PreparedTransaction {
    pub(crate) transaction: Transaction,
    /// A checkpoint from before the transaction was signed, so only later blocks can contain the
    /// transaction. Its certificate has not been verified.
    pub(crate) anchor: Option<CertifiedCheckpoint>,
}

impl ChainClient {
    /// Signs a transaction for the key's account, with the next nonce of lane 0 and a fee limit of twice
    /// the current fee. It stays valid for two to three minutes.
    ///
    /// Transactions signed concurrently get the same nonce, so only one of them can execute. Use
    /// [`Self::execute`] or [`Self::act`] for concurrent payments from one key.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the fee estimate fails, for example because the account cannot pay the fee
    /// or the key may not sign for it.
    pub async fn sign(&self, key: &KeyFile, body: Body) -> Result<Transaction, ChainError> {
        Ok(self
            .prepare_transaction(key, None, &body.into(), 0)
            .await?
            .transaction)
    }

    /// Fetches the nonce and a fee estimate, adds the action's proof if it needs one, and signs the
    /// transaction.
    pub(crate) async fn prepare_transaction(
        &self,
        key: &KeyFile,
        sponsor: Option<&KeyFile>,
        action: &Provable,
        lane: u8,
    ) -> Result<PreparedTransaction, ChainError> {
        let request = |client: Connection| async move {
            let until = clock::now_ms() + MIN_VALIDITY_MS;
            let unsigned = Unsigned::new(
                &self.network.genesis.id(),
                key.account(),
                0,
                until,
                action.body.clone(),
            );
            let sponsor = sponsor.filter(|sponsor| sponsor.account() != key.account());
            let signers = || {
                [key]
                    .into_iter()
                    .chain(sponsor.filter(|sponsor| sponsor.public() != key.public()))
            };
            let fee_payer = sponsor.map(KeyFile::account);
            let signatures = signers().count() as u8;
            let unsigned = Unsigned {
                lane,
                fee_payer,
                signatures,
                ..unsigned
            };

            // Estimate the fee with placeholder signatures. With real ones, the validator that is
            // asked could execute this preliminary transaction.
            let mut signatures: Vec<_> = signers()
                .map(|key| Signed {
                    key: key.public(),
                    signature: [0; 64],
                })
                .collect();
            signatures.sort_by_key(|signed| signed.key);
            let mut transaction = Transaction {
                unsigned,
                signatures,
            };

            // The fee estimate does not depend on the nonce or the expiry time, so it need not wait
            // for them. All four requests are sent concurrently.
            let (anchor, time, account, estimate) = tokio::join!(
                client.checkpoint(None),
                estimate_next_block_time(&client),
                client.account(key.account().into(), None),
                client.estimate(Bytes(encode(&transaction))),
            );
            let anchor = anchor.ok().and_then(|bytes| decode(&bytes.0).ok());
            transaction.unsigned.valid_until_ms = unique_expiry_time(time? + MIN_VALIDITY_MS);
            transaction.unsigned.nonce = account
                .map_err(failed)?
                .nonces
                .get(usize::from(lane))
                .copied()
                .unwrap_or(0);
            transaction.unsigned.max_fee = estimate.map_err(failed)?.fee.saturating_mul(2);

            action.attach_proof(&mut transaction.unsigned)?;
            signers().try_for_each(|key| add_signature_of(key, &mut transaction))?;
            Ok(PreparedTransaction {
                transaction,
                anchor,
            })
        };

        self.network
            .inquire(
                self.connect(self.home_validator_index(&key.account()).await)
                    .await?,
                request,
            )
            .await
    }

    /// Returns the keys that may sign for an account, verified by a proof, or `None` if the account
    /// has never sent a transaction.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn keys_of(&self, account: &AccountId) -> Result<Option<Vec<PublicKey>>, ChainError> {
        Ok(self.account_signers(account).await?.map(|known| known.keys))
    }

    /// Returns the council's current keys and how many of them must sign, verified by a proof.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if the chain has no council.
    pub async fn council(&self) -> Result<(Vec<PublicKey>, u8), ChainError> {
        let (account, _) = self
            .proven_account_entry(self.connect_nearest().await?, &council(), None)
            .await?;
        let account =
            account.ok_or_else(|| ChainError::NotFound("the chain has no council".into()))?;
        let account: Account = decode(&account)?;
        let (keys, threshold) = account.keys();
        Ok((keys.to_vec(), threshold))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn consecutive_expiry_times_are_unrelated() {
        let steps = (0..200).map(|_| unique_expiry_time(0).wrapping_sub(unique_expiry_time(0)));
        assert!(BTreeSet::from_iter(steps).len() > 180);
    }

    #[test]
    fn expiry_times_differ_if_clock_stalls_or_goes_back() {
        let earliest = (0..20_000).map(|call: u64| 1_000_000 - call / 2);
        let times: Vec<(u64, u64)> = earliest
            .map(|earliest| (earliest, unique_expiry_time(earliest)))
            .collect();

        assert!(
            times
                .iter()
                .all(|(earliest, time)| (*earliest..earliest + EXPIRY_OFFSET_COUNT).contains(time))
        );
        assert_eq!(
            times
                .iter()
                .map(|(_, time)| time)
                .collect::<BTreeSet<_>>()
                .len(),
            times.len()
        );
    }
}
