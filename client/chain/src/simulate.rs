//! Predicts the outcome of a transaction before it is sent, so that a failure costs no fee.

use jsonrpsee::core::client::Error as CallError;
use jsonrpsee::types::error::METHOD_NOT_FOUND_CODE;
use jsonrpsee_ws_client::WsClient;
use wmall_chain_api::{Bytes, ChainApiClient, EstimateView, SimulationView};
use wmall_chain_runtime::explain;
use wmall_client_light::{ChainError, QUICK_CALL_TIMEOUT, failed};
use wmall_ledger::{Signed, Transaction, Unsigned, encode};
use wmall_rbft::PublicKey;

use crate::ChainClient;

/// Calls `chain_simulate`, or `chain_estimate` on a validator of an older release.
async fn simulate_at(client: &WsClient, transaction: &Bytes) -> Result<SimulationView, ChainError> {
    match client.simulate(transaction.clone()).await {
        Err(CallError::Call(error)) if error.code() == METHOD_NOT_FOUND_CODE => {}
        response => return response.map_err(failed),
    }
    let EstimateView { fee, fee_text, code } = client.estimate(transaction.clone()).await.map_err(failed)?;
    Ok(SimulationView { fee, fee_text, code, reason: (code != 0).then(|| explain(code)) })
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
        let mut signatures: Vec<_> =
            signers.iter().map(|key| Signed { key: *key, signature: [0; 64] }).collect();
        signatures.sort_by_key(|signed| signed.key);
        let unsigned = Unsigned { signatures: signatures.len() as u8, ..unsigned.clone() };
        let home = self.home(&unsigned.sender).await;
        let bytes = Bytes(encode(&Transaction { unsigned, signatures }));
        let mut outcome = Err(ChainError::Unreachable("the configuration lists no validators".into()));
        let mut witnesses = self.network.witnesses();
        for validator in self.network.validators.iter().cycle().skip(home).take(self.network.validators.len())
        {
            let response = async {
                let (client, status) = self.network.dial_witness(validator, QUICK_CALL_TIMEOUT).await?;
                let late = |_| ChainError::Unreachable(format!("{validator}: timed out"));
                let simulated = tokio::time::timeout(QUICK_CALL_TIMEOUT, simulate_at(&client, &bytes))
                    .await
                    .map_err(late)??;
                Ok::<_, ChainError>((status, simulated))
            };
            match response.await {
                Ok((_, simulated)) if simulated.code == 0 => return Ok(simulated),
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
