//! The relay reads the bridge committee's signatures from the ledger, and submits them to the token
//! contract on the EVM chain. It need not be trusted, and only pays for gas.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_runtime::evm::{Bridge, Matter, OpenTransfer, Outbound};
use wmall_client::ChainClient;
use wmall_ledger::TransactionId;

use crate::error::{EvmError, NonFatalProblems, Result, Revert};
use crate::ledger::{bridge, fetch_committee_votes, open_transfers};
use crate::messages::{Message, quorum_signatures, valid_signatures};
use crate::token::TokenContract;
use crate::wallet::Wallet;

/// The result of one pass of a relay.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[schemars(rename = "EvmRelayed")]
#[non_exhaustive]
pub struct Relayed {
    /// The number of mints, handovers and resumptions that the relay sent.
    pub sent: u64,
    /// The number of transfers that lack signatures, or are waiting for a pause to end or the daily
    /// limit to reset.
    pub waiting: u64,
    /// The first transfers that the token rejected, each with the cause.
    pub problems: Vec<String>,
}

/// Returns how many signers have validly approved a transfer.
pub async fn approvals(chain: &ChainClient, bridge: &Bridge, transfer: &Outbound) -> Result<usize> {
    let votes = fetch_committee_votes(chain, Matter::Approval(transfer.id)).await?;
    Ok(bridge.mandate.as_ref().map_or(0, |mandate| {
        let digest = Message::Mint {
            committee: mandate.number,
            transfer,
        }
        .digest(bridge.ledger, &bridge.token);
        valid_signatures(&digest, mandate, &votes).len()
    }))
}

/// Submits to the token contract every message that a quorum of the committee has signed. If `only`
/// is given, mints only that transfer, and skips any handover to a new committee. If a
/// reorganisation of the EVM chain undoes a submission, a later call sends it again.
pub async fn relay(
    chain: &ChainClient,
    wallet: &Wallet,
    only: Option<TransactionId>,
) -> Result<Relayed> {
    let bridge = bridge(chain).await?;
    let token = TokenContract::open(&wallet.node, &bridge.token).await?;
    let mut status = token.status(wallet.node.pin_latest().await?).await?;
    let mut done = Relayed::default();

    let Some(mandate) = bridge
        .mandate
        .as_ref()
        .filter(|mandate| mandate.number == status.committee)
    else {
        return Ok(done);
    };

    let committee = mandate.number;
    let digest = |message: Message<'_>| message.digest(bridge.ledger, &bridge.token);
    let deadline_s = bridge.handover_deadline_s();
    if let Some(next) = bridge
        .next
        .as_ref()
        .filter(|_| only.is_none() && wmall_runtime::clock::now_ms() / 1000 < deadline_s)
    {
        let votes = fetch_committee_votes(chain, Matter::Handover).await?;
        if let [Some(old), Some(new)] = [mandate, next].map(|signing_mandate| {
            quorum_signatures(
                &digest(Message::Handover {
                    mandate: next,
                    deadline_s,
                }),
                signing_mandate,
                &votes,
            )
        }) {
            // Stop after a handover, because the new committee must sign everything else again.
            return token
                .hand_over(wallet, next, deadline_s, old, new)
                .await
                .map(|_| Relayed { sent: 1, ..done });
        }
    }

    if status.is_paused {
        let message = digest(Message::Resume {
            committee,
            pause: status.pauses,
        });
        if let Some(signatures) = quorum_signatures(
            &message,
            mandate,
            &fetch_committee_votes(chain, Matter::Resumption).await?,
        ) {
            token.resume(wallet, signatures).await?;
            status.is_paused = false;
            done.sent += 1;
        }
    }

    let is_open = !status.is_paused && bridge.open_mandate().is_some();
    let mut problems = NonFatalProblems::default();
    let transfers = open_transfers(chain).await?;
    let mut head = None;
    for OpenTransfer {
        transfer, votes, ..
    } in &transfers
    {
        if only.is_some_and(|id| id != transfer.id) {
            continue;
        }

        // Each mint takes a block, and a provider keeps only the state of its newest blocks.
        let at = match head {
            Some(at) => at,
            None => *head.insert(wallet.node.pin_latest().await?),
        };
        if token.is_minted(transfer.id, at).await? {
            continue;
        }

        let message = digest(Message::Mint {
            committee,
            transfer,
        });
        let Some(signatures) = is_open
            .then(|| quorum_signatures(&message, mandate, votes))
            .flatten()
        else {
            done.waiting += 1;
            continue;
        };

        head = None;
        match token.mint(wallet, transfer, signatures).await {
            Ok(_) => done.sent += 1,
            Err(EvmError::Reverted(Revert::Expired)) => {}
            Err(EvmError::Reverted(Revert::OutsideLimits | Revert::Paused)) => done.waiting += 1,
            // The failure is harmless, because another relay has already minted this transfer.
            Err(_)
                if token
                    .is_minted(transfer.id, wallet.node.pin_latest().await?)
                    .await? => {}
            Err(why @ (EvmError::Reverted(_) | EvmError::Failed(_))) => {
                problems.add(format!("transfer {}: {why}", transfer.id))
            }
            Err(why) => return Err(why),
        }
    }

    Ok(Relayed {
        problems: problems.0,
        ..done
    })
}
