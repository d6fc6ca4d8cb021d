//! Predicts the outcome of a transaction before it is sent, so that a failure costs no fee.

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee::types::error::METHOD_NOT_FOUND_CODE;
use jsonrpsee_ws_client::WsClient;
use wmall_chain_api::{Bytes, ChainApiClient, EstimateView, PreviewView, SimulationView};
use wmall_chain_runtime::explain;
use wmall_client_light::{ChainError, QUICK_CALL_TIMEOUT, failed};
use wmall_ledger::{Signed, Transaction, Unsigned, encode};
use wmall_rbft::PublicKey;

use super::error::{PlanError, Rejection};
use crate::ChainClient;

/// Calls `chain_preview`. Falls back to `simulate` and then `estimate` on validators of older
/// releases.
async fn simulate_on_validator(
    client: &WsClient,
    transaction: &Bytes,
) -> Result<PreviewView, ChainError> {
    let is_missing = |error: &CallError| matches!(error, CallError::Call(error) if error.code() == METHOD_NOT_FOUND_CODE);
    match client.preview(transaction.clone()).await {
        Err(error) if is_missing(&error) => {}
        response => return response.map_err(failed),
    }

    let simulation = match client.simulate(transaction.clone()).await {
        Err(error) if is_missing(&error) => {
            let EstimateView {
                fee,
                fee_text,
                code,
            } = client.estimate(transaction.clone()).await.map_err(failed)?;
            SimulationView {
                fee,
                fee_text,
                code,
                reason: (code != 0).then(|| explain(code)),
            }
        }
        response => response.map_err(failed)?,
    };
    Ok(PreviewView::new(simulation, None))
}

impl ChainClient {
    /// Simulates a transaction as if `signers` had signed it. Its nonce, expiry time and fee limit are
    /// ignored.
    ///
    /// The result has no proof, and the state can change before the transaction executes. One validator may
    /// lag or lie, so a non-zero result code is returned only after F + 1 validators, or all that respond,
    /// have reported one.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the transaction is malformed or `signers` may not sign for the account. A
    /// transaction that would execute and fail returns `Ok` with a non-zero `code`.
    pub async fn simulate(
        &self,
        unsigned: &Unsigned,
        signers: &[PublicKey],
    ) -> Result<SimulationView, ChainError> {
        Ok(self
            .simulate_with_details(unsigned, signers)
            .await?
            .simulation)
    }

    /// Like [`Self::simulate`], but returns the fee of a transaction that would succeed.
    ///
    /// # Errors
    ///
    /// [`PlanError::Rejected`] if it would fail.
    pub async fn check(
        &self,
        unsigned: &Unsigned,
        signers: &[PublicKey],
    ) -> Result<u64, PlanError> {
        let PreviewView {
            simulation: SimulationView {
                fee, code, reason, ..
            },
            details,
            ..
        } = self.simulate_with_details(unsigned, signers).await?;

        if code == 0 {
            return Ok(fee);
        }
        Err(PlanError::Rejected(Rejection {
            code,
            reason: reason.unwrap_or_else(|| explain(code)),
            details,
        }))
    }

    /// Like [`Self::check`], as if enough members of the council had signed.
    ///
    /// # Errors
    ///
    /// As [`Self::check`].
    pub async fn check_decision(&self, unsigned: &Unsigned) -> Result<u64, PlanError> {
        let (mut members, needed) = self.council().await?;
        members.truncate(needed.into());
        self.check(unsigned, &members).await
    }

    async fn simulate_with_details(
        &self,
        unsigned: &Unsigned,
        signers: &[PublicKey],
    ) -> Result<PreviewView, ChainError> {
        let mut signatures: Vec<_> = signers
            .iter()
            .map(|key| Signed {
                key: *key,
                signature: [0; 64],
            })
            .collect();
        signatures.sort_by_key(|signed| signed.key);
        signatures.dedup();
        let unsigned = Unsigned {
            signatures: signatures.len() as u8,
            ..unsigned.clone()
        };
        let home = self.home_validator_index(&unsigned.sender).await;
        let bytes = Bytes(encode(&Transaction {
            unsigned,
            signatures,
        }));

        let mut outcome = Err(ChainError::Unreachable(
            "the configuration lists no validators".into(),
        ));
        let mut witnesses = self.network.witnesses();
        let addresses = self.network.addresses();
        for validator in addresses.iter().cycle().skip(home).take(addresses.len()) {
            let response = async {
                let (client, status) = self
                    .network
                    .dial_witness(validator, QUICK_CALL_TIMEOUT)
                    .await?;
                let timed_out = |_| ChainError::Unreachable(format!("{validator}: timed out"));
                let simulated = tokio::time::timeout(
                    QUICK_CALL_TIMEOUT,
                    simulate_on_validator(&client, &bytes),
                )
                .await
                .map_err(timed_out)??;
                Ok::<_, ChainError>((status, simulated))
            };

            match response.await {
                Ok((_, simulated)) if simulated.simulation.code == 0 => return Ok(simulated),
                Ok((status, _)) if status.is_behind() => {
                    outcome = outcome.or(Err(ChainError::Unreachable(format!(
                        "{validator} is lagging behind the other validators"
                    ))));
                }
                Ok((status, simulated)) => {
                    witnesses.add(validator, &status);
                    outcome = Ok(simulated);
                }
                Err(error) => outcome = outcome.or(Err(error)),
            }

            if witnesses.suffice() {
                break;
            }
        }
        outcome
    }
}
