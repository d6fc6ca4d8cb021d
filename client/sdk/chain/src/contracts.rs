//! Reads contracts and simulates their calls. Calls are sent through the planner.

use wmall_base::clock::now_ms;
use wmall_chain_runtime::contracts::{
    Act, CONTRACTS, Call, Contract, MAX_LIMIT, SLOTS, Trial, slot_position,
};
use wmall_chain_runtime::gov::{POLLS, Poll};
use wmall_chain_runtime::queries;
use wmall_client_light::ChainError;
use wmall_ledger::{AccountId, Body, Position};

use crate::ChainClient;
use crate::planner::error::{PlanError, Rejection};

impl ChainClient {
    /// Returns a contract, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::NotFound`] if it does not exist.
    pub async fn contract(&self, id: u32) -> Result<Contract, ChainError> {
        let none = || {
            ChainError::NotFound(format!(
                "there is no contract {id}; `wmall contract ls` lists them"
            ))
        };
        self.latest_entry(&CONTRACTS, &Position(id.into()))
            .await?
            .ok_or_else(none)
    }

    /// Returns the value of a contract's key, proven.
    ///
    /// # Errors
    ///
    /// [`ChainError::Refused`] if the token may not read the key. Only an auditor's token can prove
    /// that a key is absent.
    pub async fn contract_value(&self, id: u32, key: &str) -> Result<Option<String>, ChainError> {
        let slot = self.latest_entry(&SLOTS, &slot_position(id, key)).await?;
        Ok(slot.filter(|slot| slot.key == key).map(|slot| slot.value))
    }

    /// Simulates a call at the validator that is furthest ahead. The call has no effect, and the
    /// result has no proof.
    ///
    /// # Errors
    ///
    /// [`PlanError::Rejected`] if the call fails.
    pub async fn try_contract(
        &self,
        call: &Call,
        caller: Option<AccountId>,
    ) -> Result<Trial, PlanError> {
        let query = queries::TryCall {
            call: call.clone(),
            caller,
            at_ms: now_ms(),
        };

        match self
            .run_query_at_min_height(self.newest_final_height().await.unwrap_or(0), query)
            .await?
        {
            Trial {
                code: code @ 1..,
                reason,
                ..
            } => Err(PlanError::Rejected(Rejection {
                reason: reason.unwrap_or_default(),
                ..Rejection::of(code)
            })),
            trial => Ok(trial),
        }
    }

    /// Builds the action that calls a contract. The call is simulated first, to choose the limit on
    /// how much metered execution it may use. A non-empty `reference` makes the action idempotent.
    ///
    /// # Errors
    ///
    /// As [`Self::try_contract`].
    pub async fn contract_call(
        &self,
        call: Call,
        caller: AccountId,
        reference: String,
    ) -> Result<Body, PlanError> {
        let is_retry =
            !reference.is_empty() && self.reference(&caller, &reference).await?.is_some();
        // The ledger does not run the contract again for a reference that was already used, so an
        // execution limit of 0 is enough.
        let limit = if is_retry {
            0
        } else {
            self.try_contract(&call, Some(caller))
                .await?
                .limit
                .min(MAX_LIMIT)
        };

        Ok(Act::Call {
            call,
            limit,
            reference,
        }
        .body())
    }

    /// Returns the ballot options and the result of a governance proposal that is decided by a
    /// voting script. The response is verified by a proof.
    ///
    /// # Errors
    ///
    /// Only the [common errors](ChainClient#errors).
    pub async fn poll(&self, proposal: u64) -> Result<Option<Poll>, ChainError> {
        if self.protocol().await? < 4 {
            Ok(None)
        } else {
            self.latest_entry(&POLLS, &Position(proposal.into())).await
        }
    }
}
