//! A minimal ledger for simulated replicas: numbered requests that execute once each, validator set changes
//! and rejoins.

use std::collections::{BTreeMap, BTreeSet};

use wmall_rbft::{Batch, Committed, Config, Digest, Nonce, PublicKey, Sequence, SetChange};

/// A request in a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Request {
    /// An ordinary request with a unique number.
    Plain(u64),
    /// Replaces the key at a validator index.
    Swap(u16, PublicKey),
    /// Rejoins a validator that lost its vote log.
    Rejoin(PublicKey, Nonce),
}

/// Encodes requests as a batch payload.
pub fn encode_requests(requests: &[Request]) -> Vec<u8> {
    let mut out = Vec::new();
    for request in requests {
        match request {
            Request::Plain(n) => {
                out.push(0);
                out.extend(n.to_le_bytes());
            }
            Request::Swap(seat, key) => {
                out.push(1);
                out.extend(seat.to_le_bytes());
                out.extend(key);
            }
            Request::Rejoin(key, nonce) => {
                out.push(2);
                out.extend(key);
                out.extend(nonce.0.to_le_bytes());
            }
        }
    }
    out
}

/// Decodes a batch payload, stopping at the first malformed request.
pub fn decode_requests(mut bytes: &[u8]) -> Vec<Request> {
    fn take_bytes<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        let (head, rest) = bytes.split_first_chunk::<N>()?;
        *bytes = rest;
        Some(*head)
    }

    let mut requests = Vec::new();
    while let Some(tag) = take_bytes::<1>(&mut bytes) {
        let request = match tag[0] {
            0 => take_bytes(&mut bytes).map(|n| Request::Plain(u64::from_le_bytes(n))),
            1 => take_bytes(&mut bytes).and_then(|seat| {
                Some(Request::Swap(
                    u16::from_le_bytes(seat),
                    take_bytes(&mut bytes)?,
                ))
            }),
            2 => take_bytes(&mut bytes).and_then(|key| {
                Some(Request::Rejoin(
                    key,
                    Nonce(u64::from_le_bytes(take_bytes(&mut bytes)?)),
                ))
            }),
            _ => None,
        };
        match request {
            Some(request) => requests.push(request),
            None => break,
        }
    }
    requests
}

/// The state of the simulated ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ledger {
    /// Last executed sequence.
    pub sequence: Sequence,
    /// Digest of the state.
    pub digest: Digest,
    /// Validator keys of the current epoch.
    pub keys: Vec<PublicKey>,
    /// The pending validator set change, if any.
    pub change: Option<SetChange>,
    /// Numbers of the executed requests.
    pub done: BTreeSet<u64>,
    config: Config,
}

impl Ledger {
    /// Returns the genesis state.
    pub fn new(keys: Vec<PublicKey>, config: Config) -> Self {
        let sequence = Sequence(0);
        let digest = Digest([0; 32]);
        Self {
            sequence,
            digest,
            keys,
            change: None,
            done: BTreeSet::new(),
            config,
        }
    }

    /// Returns the last sequence of the epoch, if a change is pending.
    fn epoch_end(&self) -> Option<u64> {
        Some(self.config.epoch_end(self.change.as_ref()?.asked()).0)
    }

    /// Whether all plain requests in a batch have been executed. Every batch has at least one.
    pub fn has_executed_batch(&self, batch: &Batch) -> bool {
        let done = |request| {
            if let Request::Plain(n) = request {
                self.done.contains(&n)
            } else {
                true
            }
        };
        decode_requests(&batch.payload).into_iter().all(done)
    }

    /// Executes the next block. `batches` must contain all its batches.
    pub fn execute(
        &mut self,
        block: &Committed,
        batches: &BTreeMap<Digest, Batch>,
        digest: &Digest,
    ) {
        let sequence = block.proposal.sequence;
        assert_eq!(
            sequence,
            self.sequence.next(),
            "blocks must be executed in order"
        );

        if self.epoch_end().is_some_and(|end| sequence.0 > end)
            && let Some(change) = self.change.take()
        {
            self.keys = change.keys().to_vec();
        }
        self.sequence = sequence;

        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.digest.0);
        hasher.update(&digest.0);
        for batch in &block.proposal.batches {
            for request in decode_requests(&batches[batch].payload) {
                self.apply_request(sequence, request);
            }
        }

        hasher.update(&(self.done.len() as u64).to_le_bytes());
        hasher.update(&[u8::from(self.change.is_some())]);
        self.digest = Digest(*hasher.finalize().as_bytes());
    }

    fn apply_request(&mut self, sequence: Sequence, request: Request) {
        let keys = self.keys.clone();
        match request {
            Request::Plain(n) => drop(self.done.insert(n)),
            // Only one change per epoch. A later request has to be resubmitted.
            _ if self.change.is_some() => {}
            Request::Swap(seat, key) => {
                let mut keys = keys;
                if !keys.contains(&key)
                    && let Some(place) = keys.get_mut(usize::from(seat))
                {
                    *place = key;
                    self.change = Some(SetChange::new(sequence, keys, Vec::new()).unwrap());
                }
            }
            Request::Rejoin(key, nonce) => {
                if keys.contains(&key) {
                    self.change = Some(SetChange::new(sequence, keys, vec![(key, nonce)]).unwrap());
                }
            }
        }
    }
}
