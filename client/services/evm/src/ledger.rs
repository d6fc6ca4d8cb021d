//! Reads from and writes to the ledger. Unverified queries are used only to find work: everything
//! that is signed or paid comes from a proof.

use std::time::Duration;

use wmall_chain_api::{ChainApiClient, KeyFile, Stage};
use wmall_chain_runtime::evm::{
    BRIDGE, Bridge, MAX_ATTESTATIONS, Matter, OpenTransfer, Overview, VAULTS, Vault, Vote,
};
use wmall_chain_runtime::queries::{self, TypedQuery};
use wmall_client::{Acknowledged, ChainClient, ChainError, PlanError, Rejection};
use wmall_ledger::{AccountId, Body, Position};
use wmall_runtime::clock::now_ms;

use crate::error::{EvmError, Result};

/// The most pages of open transfers that one pass reads.
const MAX_TRANSFER_PAGES_PER_PASS: usize = 512;

pub(crate) fn not_found(why: &str) -> EvmError {
    ChainError::NotFound(why.into()).into()
}

/// Returns the ledger's record of the EVM bridge, including its token contract and its committee of
/// signers. The result is verified by a proof.
pub async fn bridge(chain: &ChainClient) -> Result<Bridge> {
    chain
        .latest_entry(&BRIDGE, &())
        .await?
        .ok_or_else(|| not_found("the council has not appointed a committee for an EVM bridge"))
}

/// Returns the bridge, the vaults and their problems, as one validator reports them.
pub async fn overview(chain: &ChainClient) -> Result<Overview> {
    Ok(chain
        .run_query(queries::EvmOverview { at_ms: now_ms() })
        .await?)
}

/// Returns a gateway's vault, verified by a proof.
pub async fn vault_of(chain: &ChainClient, gateway: &AccountId) -> Result<Vault> {
    let at = Position(chain.member(gateway).await?.id.into());
    chain
        .table_entry(&VAULTS, &at)
        .await?
        .ok_or_else(|| not_found("the gateway has no stablecoin vault"))
}

/// Runs an unverified query, such as one for open transfers. One call in four goes to a random
/// validator, so that the nearest validator cannot stall the daemon for long by omitting items.
pub(crate) async fn query_varying_validator<Q: TypedQuery>(
    chain: &ChainClient,
    query: Q,
) -> Result<Q::Response> {
    let query = query.into_json();
    let [index] = wmall_runtime::random::bytes().map(usize::from);
    let at_random = async {
        let validator = chain
            .addresses()
            .get(index.checked_rem(4 * chain.addresses().len())?)?;
        serde_json::from_value(
            chain
                .dial(validator)
                .await
                .ok()?
                .query(Q::MODULE.into(), query.clone())
                .await
                .ok()?,
        )
        .ok()
    };

    match tokio::time::timeout(Duration::from_secs(3), at_random).await {
        Ok(Some(found)) => Ok(found),
        _ => Ok(chain.query_as(Q::MODULE, query).await?),
    }
}

pub(crate) async fn fetch_committee_votes(
    chain: &ChainClient,
    matter: Matter,
) -> Result<Vec<Vote>> {
    query_varying_validator(chain, queries::EvmVotes { matter }).await
}

pub(crate) async fn open_transfers(chain: &ChainClient) -> Result<Vec<OpenTransfer>> {
    let mut all = Vec::<OpenTransfer>::new();
    for pages in 1..=MAX_TRANSFER_PAGES_PER_PASS {
        let from = all
            .last()
            .map_or(0, |last| last.transfer.number.saturating_add(1));
        all.extend(query_varying_validator(chain, queries::EvmTransfers { from }).await?);
        if all.len() != pages * MAX_ATTESTATIONS {
            break;
        }
    }
    Ok(all)
}

/// Sends an action, and waits for the proof that it succeeded.
pub(crate) async fn execute_ledger_action(
    chain: &ChainClient,
    key: &KeyFile,
    body: Body,
) -> Result<()> {
    let planner = chain.planner(key);
    match planner
        .send(planner.plan(body).await?, Stage::Final)
        .await?
        .acknowledged
    {
        Acknowledged::Final(proof) if proof.receipt.code == 0 => Ok(()),
        Acknowledged::Final(proof) => {
            Err(PlanError::Failed(Rejection::of(proof.receipt.code)).into())
        }
        Acknowledged::Ordered(_) => Err(not_found("the transaction has no receipt yet")),
    }
}
