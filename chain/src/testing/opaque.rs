//! A validator that generates its own load of opaque transactions, to benchmark consensus and its logs.
//!
//! An opaque transaction is 512 bytes that are neither signed nor executed. Many are packed into one
//! *envelope*: a real transaction that holds them as one record. The mempool, the network, consensus and
//! all three logs run as usual, including fsync. The load bypasses the RPC server.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::records::Record;
use wmall_ledger::{TransactionId, Unsigned, encode};
use wmall_runtime::Shutdown;

use super::HarnessResult;
use crate::Config;
use crate::mempool::TransactionSource;
use crate::node::parts::ValidatorParts;
use crate::node::run::run_on_disks;
use crate::node::start::real_disk_opener;

/// Number of dummy ("opaque") benchmark transactions that are packed into one real transaction,
/// called an envelope.
pub const OPAQUE_TRANSACTIONS_PER_ENVELOPE: usize = 126;
const BYTES_PER_OPAQUE_TRANSACTION: usize = 512;
/// Number of envelopes (real transactions that each carry many opaque ones) that fill one batch.
/// They are submitted together.
const ENVELOPES_PER_BATCH: usize = 4;

/// Runs a validator until it fails, keeping up to `max_in_flight` envelopes in flight. The limit is raised to one
/// batch if it is lower.
///
/// Calls `ordered` with each envelope's latency from the mempool to a durable block.
pub async fn run_with_opaque_load(
    config: Config,
    max_in_flight: usize,
    ordered: fn(Duration),
) -> HarnessResult<()> {
    let (parts_sender, parts) = oneshot::channel();
    let disks = real_disk_opener(&config.raw.data_dir);
    let running = run_on_disks(config.into(), disks, Shutdown::new(), parts_sender);
    let loading = wmall_tasks::spawn(async move {
        let parts = parts.await?.upgrade().ok_or("the validator has stopped")?;
        generate_load(&parts, max_in_flight.max(ENVELOPES_PER_BATCH), ordered).await
    });

    tokio::select! {
        ended = running => Ok(ended?),
        ended = loading => ended?,
    }
}

async fn generate_load(
    parts: &ValidatorParts,
    max_in_flight: usize,
    ordered: fn(Duration),
) -> HarnessResult<()> {
    let mut heights = parts.ledger.subscribe_to_heights();
    let mut in_flight = VecDeque::new();
    loop {
        while in_flight.len() + ENVELOPES_PER_BATCH <= max_in_flight {
            let since = Instant::now();
            let envelopes = (0..ENVELOPES_PER_BATCH)
                .map(|_| build_envelope_transaction(parts))
                .collect::<HarnessResult<Vec<_>>>()?;
            for answer in parts
                .mempool
                .submit(&envelopes, &TransactionSource::default())
            {
                match (answer.id, answer.refused) {
                    (Some(id), None) => in_flight.push_back((since, TransactionId(id.0))),
                    (_, why) => return Err(why.unwrap_or_default().into()),
                }
            }
        }

        heights.changed().await?;
        while let Some((since, _)) = in_flight.pop_front_if(|(_, id)| {
            matches!(parts.mempool.find_transaction(id), Some((_, Some(_))))
        }) {
            ordered(since.elapsed());
        }
    }
}

/// Builds an envelope. Each has its own sender, so that none waits for another's nonce.
fn build_envelope_transaction(parts: &ValidatorParts) -> HarnessResult<Vec<u8>> {
    let body = Record {
        topic: "opaque".into(),
        data: vec![7; OPAQUE_TRANSACTIONS_PER_ENVELOPE * BYTES_PER_OPAQUE_TRANSACTION],
    }
    .body();
    let key = KeyFile::generate()?;
    let until = parts.clock.now().0 + 600_000;
    Ok(encode(&key.sign(Unsigned::new(
        &parts.ledger.chain,
        key.account(),
        0,
        until,
        body,
    ))))
}
