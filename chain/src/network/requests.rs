//! Reads the requests of peers, schedules them on worker threads, and paces the responses.

use std::net::IpAddr;
use std::time::Duration;

use quinn::{RecvStream, SendStream};
use tokio::sync::Mutex;
use wmall_chain_api::Hex;
use wmall_ledger::encode;
use wmall_rbft::{PublicKey, Sequence};

use super::followers::PeerAccessLevel;
use super::followers::candidate_and_next_validator_keys;
use super::wire::{
    MAX_BLOCKS_PER_RESPONSE, MIN_BYTES_PER_REQUEST_TIMEOUT, Request, Response, StreamClass,
    TARGET_RESPONSE_BYTES, read_request, write_frame,
};
use super::{Peers, REQUEST_TIMEOUT};
use crate::mempool::TransactionSource;

/// How long a response collects pruned blocks, which may come from the archive one by one.
const PRUNED_BLOCKS_TIME: Duration = Duration::from_secs(5);

/// Stream priority of responses, lower than that of every message class.
const RESPONSE_PRIORITY: i32 = -(StreamClass::ALL.len() as i32);

impl Peers {
    /// Reads one request from the stream and writes the response.
    pub(super) async fn serve_request(
        &self,
        from: &PublicKey,
        address: IpAddr,
        (mut send, mut receive): (SendStream, RecvStream),
        turn: &Mutex<()>,
    ) {
        // Keep only one request and its response in memory per connection.
        let _turn = turn.lock().await;

        let making = async {
            let request = read_request(&mut receive).await.ok()?;
            if matches!(request, Request::Submit(_))
                && self.followers.access_level_of(from, &self.handles)
                    < PeerAccessLevel::ReadAndRelay
            {
                tracing::warn!(key = %Hex(*from), "rejected transactions from a peer that is not in `followers.allow`");
                return None;
            }

            // Votes and batches have priority over blocks and snapshots.
            let _ = send.set_priority(RESPONSE_PRIORITY);
            self.make_response(
                request,
                from,
                (!self.is_dialled_validator(from)).then_some(address),
            )
            .await
        };
        let Ok(Some(bytes)) = tokio::time::timeout(REQUEST_TIMEOUT, making).await else {
            return;
        };

        // quinn does not show how much of a stream the peer has acknowledged, so a stall cannot be
        // detected. Instead, set one timeout for the whole response, at the slowest accepted rate:
        // `MIN_BYTES_PER_REQUEST_TIMEOUT` per `REQUEST_TIMEOUT`.
        let limit = REQUEST_TIMEOUT * bytes.len().div_ceil(MIN_BYTES_PER_REQUEST_TIMEOUT) as u32;
        let sending = async {
            if write_frame(&mut send, bytes).await.is_ok() {
                let _ = send.finish();
                let _ = send.stopped().await;
            }
        };
        let _ = tokio::time::timeout(limit, sending).await;
    }

    /// Responds to a request for blocks that the block log no longer has.
    async fn read_pruned_blocks(&self, from: u64, checkpoint: Sequence) -> Option<Response> {
        let reader = self.reader.get()?;
        if self.handles.consensus.is_diverged(&reader.ledger) {
            return None;
        }

        let deadline = tokio::time::Instant::now() + PRUNED_BLOCKS_TIME;
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for height in (from..=checkpoint.0).take(MAX_BLOCKS_PER_RESPONSE as usize) {
            let reading = reader.read_in_background(Sequence(height));
            let Ok(Ok(Some(block))) = tokio::time::timeout_at(deadline, reading).await else {
                break;
            };

            bytes += block.payload_bytes();
            blocks.push(block);
            if bytes >= TARGET_RESPONSE_BYTES {
                break;
            }
        }

        let last = blocks.last()?.header.sequence.0;
        let path = reader.ledger.blocks.prove_block_inclusion(last, checkpoint);
        Some(Response::Blocks(blocks, path.ok()?))
    }

    /// Builds and encodes the response to a request. `follower` is the peer's source address if it is a
    /// follower.
    async fn make_response(
        &self,
        request: Request,
        from: &PublicKey,
        follower: Option<IpAddr>,
    ) -> Option<Vec<u8>> {
        if request == Request::Profile {
            self.probe_own_key().await;
        }

        let has_transactions = matches!(request, Request::Submit(_));
        let is_long = matches!(
            request,
            Request::Blocks { .. } | Request::File { .. } | Request::Revocations(_)
        );

        // Followers share one mempool quota, except that each candidate in the validator election
        // has its own. Otherwise other followers could fill the quota and keep out the transaction
        // with which the candidate answers a roll call.
        let source = TransactionSource(follower.filter(|_| has_transactions).map(|_| {
            match candidate_and_next_validator_keys(&self.handles).contains(from) {
                true => Hex(*from).to_string().into(),
                false => "validators without a seat".into(),
            }
        }));

        let respond = self.handles.respond.clone();
        #[cfg(any(test, feature = "testing"))]
        let directory = self.handles.ledger.directory.clone();
        let reach = self.reach_for_followers();
        let first_logged = self.handles.ledger.blocks.first_retained_height();
        let pruned = match request {
            Request::Blocks { from, checkpoint } if from < first_logged.0 => {
                Some((from, checkpoint))
            }
            _ => None,
        };
        let make = move || {
            let mut response = respond(request, &source);
            if let Response::Tip(tip) = &mut response {
                tip.reach = reach;
            }
            #[cfg(any(test, feature = "testing"))]
            let response = super::lying::corrupt_response(&directory, response);
            encode(&response)
        };

        let workers = &self.handles.workers;
        let pool = if follower.is_some() && !is_long {
            &workers.followers
        } else {
            &workers.reads
        };
        let response = async {
            let Some((from, checkpoint)) = pruned else {
                return pool.run(make).await.ok();
            };
            let found = self.read_pruned_blocks(from, checkpoint).await;
            Some(encode(&found.unwrap_or(Response::Nothing)))
        };

        match follower {
            Some(_) if has_transactions => {
                self.follower_limits.run_with_submit_permit(response).await
            }
            Some(address) if is_long => {
                self.follower_limits
                    .run_rate_limited_read(address, REQUEST_TIMEOUT, response)
                    .await
            }
            _ => response.await,
        }
    }
}
