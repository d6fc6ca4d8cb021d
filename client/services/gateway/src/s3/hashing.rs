//! Computes the digests of a body. The MD5 of a large body moves to the background (`md5_lanes.rs`).

use std::sync::Arc;

use s3s::{S3Result, s3_error};

use crate::digests::Digests;
use crate::md5_lanes::{Md5Lanes, Md5Stream};

/// This much of a body is hashed by the request's task, so that a small body needs no other thread. It is a multiple of
/// MD5's block size, which keeps the lanes aligned.
const INLINE_BYTES: usize = 128 << 10;

pub(super) struct BodyHasher {
    /// `None` after `finish`.
    digests: Option<Digests>,
    lanes: Arc<Md5Lanes>,
    background: Option<Md5Stream>,
    inline_bytes_left: usize,
}

impl BodyHasher {
    pub(super) fn new(digests: Digests, lanes: Arc<Md5Lanes>) -> Self {
        Self {
            digests: Some(digests),
            lanes,
            background: None,
            inline_bytes_left: INLINE_BYTES,
        }
    }

    pub(super) async fn update(&mut self, mut bytes: &[u8]) -> S3Result {
        let digests = (self.digests.as_mut()).ok_or_else(|| s3_error!(InternalError))?;
        digests.update_checksum(bytes);

        while self.background.is_none() && !bytes.is_empty() {
            let (head, rest) = bytes.split_at(bytes.len().min(self.inline_bytes_left));
            digests.md5.update(head);
            self.inline_bytes_left -= head.len();
            bytes = rest;

            if self.inline_bytes_left == 0 {
                self.background = self.lanes.open(digests.md5);
                self.inline_bytes_left = INLINE_BYTES;
            }
        }

        if let Some(stream) = &mut self.background {
            stream.update(bytes).await;
        }
        Ok(())
    }

    pub(super) async fn finish(&mut self) -> S3Result<Digests> {
        let mut digests = (self.digests.take()).ok_or_else(|| s3_error!(InternalError))?;
        if let Some(stream) = self.background.take() {
            digests.md5 = stream.finish().await;
        }
        Ok(digests)
    }
}
