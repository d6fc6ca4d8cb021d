//! Relays a follower's transactions to a validator, because only validators' batches are proposed.
//!
//! The validator may fail and lose a transaction, so the mempool keeps relaying each transaction
//! until it executes or is dropped.

use std::sync::Arc;
use std::time::Duration;

use wmall_ledger::{Transaction, encode};
use wmall_transport::progress;

use crate::network::{Peers, Request, Response};

/// Timeout for one relay attempt, across all peers.
pub(crate) const RELAY_TIMEOUT: Duration = Duration::from_secs(20);

/// Sends transactions to the first peer that accepts any of them, starting with the one that `turn`
/// selects. Returns the transactions that must be retried.
pub(crate) async fn relay_transactions(
    peers: Arc<Peers>,
    turn: usize,
    transactions: Vec<Transaction>,
) -> Vec<Transaction> {
    let request = Request::Submit(transactions.iter().map(encode).collect());
    let mut connected = peers.connected_validators();
    let first = turn.checked_rem(connected.len()).unwrap_or(0);
    connected.rotate_left(first);

    let asked = async {
        for peer in connected {
            match peers.send_request(&peer, &request).await {
                Ok(Response::Submitted(again)) if again.iter().all(|waits| *waits) => {
                    tracing::debug!(
                        name: "a_validator_has_no_room_for_transactions",
                        "a validator cannot accept relayed transactions now"
                    )
                }
                Ok(Response::Submitted(again)) if again.len() == transactions.len() => {
                    return Some(again);
                }
                Ok(_) => tracing::debug!(
                    name: "a_validator_has_not_said_which_transactions_it_takes",
                    "a validator sent an invalid response to relayed transactions"
                ),
                Err(why) => tracing::debug!(
                    name: "a_validator_does_not_take_transactions",
                    why,
                    "failed to relay transactions to a validator"
                ),
            }
        }
        None
    };

    match progress::timeout(RELAY_TIMEOUT, asked).await {
        Ok(Some(again)) => {
            let wait = transactions
                .into_iter()
                .zip(again)
                .filter(|(_, again)| *again);
            wait.map(|(transaction, _)| transaction).collect()
        }
        _ => transactions,
    }
}
