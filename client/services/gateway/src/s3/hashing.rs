//! Computes the digests of a large body on a blocking thread, while the request's task receives the next bytes.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use s3s::{S3Result, s3_error};

use crate::digests::Digests;
use crate::memory::{MemoryLease, MemoryShare};

/// How many bytes of a request body are collected before they are handed to a background thread for
/// hashing.
const BYTES_PER_HASH_JOB: usize = 512 << 10;
/// Each part counts as at least this many bytes, because a small part may keep a much larger
/// receive buffer in memory.
const MIN_BYTES_COUNTED_PER_BUFFER: usize = 16 << 10;
/// Memory for the receive buffers of the running job and of the next job.
const BACKGROUND_HASHING_MEMORY_BYTES: u64 = 8 * BYTES_PER_HASH_JOB as u64;

pub(super) struct BodyHasher {
    /// `None` while the running job owns the digests.
    digests: Option<Digests>,
    job: Option<BoxFuture<'static, Option<Digests>>>,
    waiting: Vec<Bytes>,
    waiting_bytes: usize,
    received: usize,
    /// Memory for background hashing. It is `None` at the start of a body or when no memory is
    /// spare, and each part is then hashed immediately.
    lease: Option<MemoryLease>,
}

fn add_buffers_to_digests(mut digests: Digests, parts: &[Bytes]) -> Digests {
    parts.iter().for_each(|part| digests.update(part));
    digests
}

impl BodyHasher {
    pub(super) fn new(digests: Digests) -> Self {
        Self {
            digests: Some(digests),
            job: None,
            waiting: Vec::new(),
            waiting_bytes: 0,
            received: 0,
            lease: None,
        }
    }

    pub(super) async fn update(&mut self, part: &Bytes, memory: &Arc<MemoryShare>) -> S3Result {
        self.received += part.len();
        self.waiting_bytes += part.len().max(MIN_BYTES_COUNTED_PER_BUFFER);
        self.waiting.push(part.clone());
        if self.lease.is_none() && self.received > BYTES_PER_HASH_JOB {
            self.lease = memory.try_take_spare(BACKGROUND_HASHING_MEMORY_BYTES);
        }

        if self.lease.is_none() {
            self.release_memory().await?;
        } else if self.waiting_bytes >= BYTES_PER_HASH_JOB {
            let (digests, parts) = self.take_digests_and_unhashed_parts().await?;
            let job = wmall_tasks::blocking(move || add_buffers_to_digests(digests, &parts));
            self.job = Some(job.map(Result::ok).boxed());
        }
        Ok(())
    }

    /// Waits for the running job, and takes the digests and the parts that are not hashed yet.
    async fn take_digests_and_unhashed_parts(&mut self) -> S3Result<(Digests, Vec<Bytes>)> {
        let digests = match self.job.take() {
            Some(job) => job.await,
            None => self.digests.take(),
        };

        self.waiting_bytes = 0;
        Ok((
            digests.ok_or_else(|| s3_error!(InternalError))?,
            std::mem::take(&mut self.waiting),
        ))
    }

    /// Hashes all parts so far, and releases the memory lease.
    pub(super) async fn release_memory(&mut self) -> S3Result {
        self.digests = Some(self.finish().await?);
        Ok(())
    }

    pub(super) async fn finish(&mut self) -> S3Result<Digests> {
        let (digests, parts) = self.take_digests_and_unhashed_parts().await?;
        self.lease = None;
        Ok(add_buffers_to_digests(digests, &parts))
    }
}
