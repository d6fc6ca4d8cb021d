//! Encrypts content deterministically, in segments that can be read alone.
//!
//! A segment consists of a key id and the AES-256-GCM-SIV ciphertext of one part of the content.
//! The nonce is the segment's number. The cipher tolerates repeated nonces: it reveals only whether
//! two segments with the same number are equal, which deduplication needs. The last segment is
//! always shorter than a full one, so a file that is truncated at a segment boundary has an invalid
//! size.

use std::io::{self, Read};
use std::ops::Range;

use aws_lc_rs::aead::{AES_256_GCM_SIV, Aad, LessSafeKey, Nonce, UnboundKey};
use bytes::Bytes;
use wmall_manifest::guard::{extend_checksum, memory_error};
use wmall_proto::{ErrorCode, RpcError};

use super::keys::{DECRYPTION_ERROR_PREFIX, KEY_ID_BYTES, KeyId, SealKey, SealKeys};

/// Stored size of every segment but the last, in bytes. It divides the usual chunk sizes.
pub const SEGMENT: usize = 64 << 10;
/// Bytes that sealing adds to each segment: the key id and the authentication tag.
const SEGMENT_OVERHEAD_BYTES: usize = KEY_ID_BYTES + 16;
/// Bytes of content in a full segment.
const SEGMENT_PAYLOAD_BYTES: usize = SEGMENT - SEGMENT_OVERHEAD_BYTES;

/// Returns the bytes of content in `stored` bytes of full segments. Internal and unstable.
#[doc(hidden)]
pub const fn content_of_segments(stored: u64) -> u64 {
    stored / SEGMENT as u64 * SEGMENT_PAYLOAD_BYTES as u64
}

/// Returns the stored size of a sealed file with `content` bytes of plaintext.
pub fn sealed_size(content: u64) -> u64 {
    content.saturating_add(
        (content / SEGMENT_PAYLOAD_BYTES as u64 + 1) * SEGMENT_OVERHEAD_BYTES as u64,
    )
}

/// Returns the size of the content of a sealed file.
///
/// # Errors
///
/// `Corrupt` if no sealed file has this size.
pub fn content_size(stored: u64) -> Result<u64, RpcError> {
    let last = (stored % SEGMENT as u64)
        .checked_sub(SEGMENT_OVERHEAD_BYTES as u64)
        .ok_or_else(damaged_content_error)?;
    Ok(content_of_segments(stored) + last)
}

fn damaged_content_error() -> RpcError {
    RpcError::new(
        ErrorCode::Corrupt,
        format!("{DECRYPTION_ERROR_PREFIX}: it was altered, or was stored without encryption"),
    )
    .hint("`wmall get CID` downloads the stored bytes")
}

fn segment_nonce(number: u64) -> Nonce {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&number.to_le_bytes());
    Nonce::assume_unique_for_key(bytes)
}

fn cipher(secret: &[u8; 32]) -> Result<LessSafeKey, RpcError> {
    UnboundKey::new(&AES_256_GCM_SIV, secret)
        .map(LessSafeKey::new)
        .map_err(RpcError::internal)
}

impl SealKeys {
    /// Starts encrypting a file.
    ///
    /// # Errors
    ///
    /// `Internal` if there is no key.
    pub fn sealer(&self) -> Result<Sealer, RpcError> {
        let SealKey { id, secret, .. } = self.current()?;
        Ok(Sealer {
            id: *id,
            cipher: cipher(secret)?,
            number: 0,
            buffer: Vec::new(),
            sealed_len: 0,
        })
    }

    /// Encrypts a small file.
    ///
    /// # Errors
    ///
    /// As [`Self::sealer`].
    pub fn seal(&self, content: &[u8]) -> Result<Vec<u8>, RpcError> {
        let mut sealer = self.sealer()?;
        let full = sealer.push(content)?.to_vec();
        Ok([&full, sealer.finish()?].concat())
    }

    /// Decrypts a small file.
    ///
    /// # Errors
    ///
    /// As [`Opener::push`].
    pub fn open(&self, stored: &[u8]) -> Result<Bytes, RpcError> {
        let size = content_size(stored.len() as u64)?;
        self.opener(size, 0..size).push(stored)
    }

    /// Returns the stored form of `content` as a stream.
    ///
    /// # Errors
    ///
    /// As [`Self::sealer`].
    pub fn reader<R: Read>(&self, content: R) -> io::Result<impl Read + use<R>> {
        let sealer = self.sealer().map_err(io::Error::other)?;
        Ok(SealingReader {
            content: Some(content),
            sealer,
            input: Vec::new(),
            ready: 0..0,
        })
    }

    /// Starts decrypting a range of a file whose content has `size` bytes.
    pub fn opener(&self, size: u64, range: Range<u64>) -> Opener {
        let first = range.start / SEGMENT_PAYLOAD_BYTES as u64;
        let stored = sealed_size(size);

        // Reading to the end includes the last segment even if it is empty, so that the size is authenticated.
        let end = if range.end < size {
            range.end.div_ceil(SEGMENT_PAYLOAD_BYTES as u64) * SEGMENT as u64
        } else {
            stored
        };
        let stored = first * SEGMENT as u64..end.min(stored);

        Opener {
            keys: self.clone(),
            cipher: None,
            range,
            stored,
            first_segment: 0,
            segment: Vec::new(),
        }
    }
}

/// Encrypts a file piece by piece.
pub struct Sealer {
    id: KeyId,
    cipher: LessSafeKey,
    /// Number of the segment that is being filled.
    number: u64,
    /// Encrypted segments, followed by the segment that is being filled.
    buffer: Vec<u8>,
    /// Length in bytes of the encrypted segments at the start of `buffer`.
    sealed_len: usize,
}

impl Sealer {
    /// Moves to the offset `stored` in the encrypted file, which must be a multiple of [`SEGMENT`].
    /// Returns the matching plaintext offset, from which the caller must supply content next.
    pub fn seek(&mut self, stored: u64) -> u64 {
        self.number = stored / SEGMENT as u64;
        self.sealed_len = self.buffer.len();
        self.number * SEGMENT_PAYLOAD_BYTES as u64
    }

    /// Leaves out `stored` bytes of full segments. No content may be waiting for its segment to fill up.
    pub(crate) fn skip(&mut self, stored: u64) {
        self.seek(self.number * SEGMENT as u64 + stored);
    }

    pub(crate) fn key_id(&self) -> KeyId {
        self.id
    }

    /// Returns how many bytes of content have been added.
    pub(crate) fn content_size(&self) -> u64 {
        self.number * SEGMENT_PAYLOAD_BYTES as u64
            + (self.buffer.len() - self.sealed_len).saturating_sub(KEY_ID_BYTES) as u64
    }

    /// Adds content, and returns the segments that it completes.
    ///
    /// # Errors
    ///
    /// `Internal` if the cipher fails.
    pub fn push(&mut self, mut content: &[u8]) -> Result<&[u8], RpcError> {
        self.buffer.drain(..std::mem::take(&mut self.sealed_len));
        loop {
            if self.buffer.len() == self.sealed_len {
                self.buffer.extend_from_slice(&self.id);
            }

            let room = KEY_ID_BYTES + SEGMENT_PAYLOAD_BYTES - (self.buffer.len() - self.sealed_len);
            let Some((head, rest)) = content.split_at_checked(room) else {
                break;
            };
            self.buffer.extend_from_slice(head);
            self.seal_segment()?;
            content = rest;
        }

        self.buffer.extend_from_slice(content);
        Ok(&self.buffer[..self.sealed_len])
    }

    /// Returns the last segment.
    ///
    /// # Errors
    ///
    /// As [`Self::push`].
    pub fn finish(&mut self) -> Result<&[u8], RpcError> {
        self.push(&[])?;
        self.seal_segment().map(|()| &self.buffer[..])
    }

    /// Returns the content that waits for its segment to fill up.
    pub(crate) fn unsealed(&self) -> &[u8] {
        let start = self.sealed_len + KEY_ID_BYTES;
        self.buffer.get(start..).unwrap_or_default()
    }

    /// Decrypts in place the segments that the last call returned, and extends `checksum` by their content.
    pub(crate) fn checksum_of_output(&mut self, mut checksum: u32) -> Result<u32, RpcError> {
        let segments = self.buffer[..self.sealed_len].chunks_mut(SEGMENT);
        let first = self.number - segments.len() as u64;
        for (segment, number) in segments.zip(first..) {
            let (id, sealed) = segment.split_at_mut(KEY_ID_BYTES);
            let opened = self
                .cipher
                .open_in_place(segment_nonce(number), Aad::empty(), sealed);
            let content = opened.ok().filter(|_| *id == self.id);
            checksum = extend_checksum(checksum, content.ok_or_else(memory_error)?);
        }
        Ok(checksum)
    }

    fn seal_segment(&mut self) -> Result<(), RpcError> {
        let content = &mut self.buffer[self.sealed_len + KEY_ID_BYTES..];
        let tag = self.cipher.seal_in_place_separate_tag(
            segment_nonce(self.number),
            Aad::empty(),
            content,
        );
        self.buffer
            .extend_from_slice(tag.map_err(RpcError::internal)?.as_ref());

        self.number += 1;
        self.sealed_len = self.buffer.len();
        Ok(())
    }
}

/// A reader that encrypts the bytes of another reader.
struct SealingReader<R> {
    /// The plaintext source, or `None` once it is exhausted.
    content: Option<R>,
    sealer: Sealer,
    input: Vec<u8>,
    /// The bytes of the sealer's buffer that have not been read.
    ready: Range<usize>,
}

impl<R: Read> Read for SealingReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() {
            let Some(content) = &mut self.content else {
                return Ok(0);
            };

            self.input.resize(SEGMENT_PAYLOAD_BYTES, 0);
            let sealed = match content.read(&mut self.input)? {
                0 => {
                    self.content = None;
                    self.sealer.finish()
                }
                read => self.sealer.push(&self.input[..read]),
            };
            self.ready = 0..sealed.map_err(io::Error::other)?.len();
        }

        let read = (&self.sealer.buffer[self.ready.clone()]).read(into)?;
        self.ready.start += read;
        Ok(read)
    }
}

/// Decrypts a range of a file from the stored bytes that cover it.
pub struct Opener {
    keys: SealKeys,
    cipher: Option<(KeyId, LessSafeKey)>,
    range: Range<u64>,
    /// The range of stored bytes that remains to be decrypted. It starts at a segment boundary.
    stored: Range<u64>,
    /// The number with which the file's first segment was sealed.
    first_segment: u64,
    segment: Vec<u8>,
}

impl Opener {
    /// Decrypts a file whose [`Sealer`] began at the offset `stored`. Internal and unstable.
    #[doc(hidden)]
    #[must_use]
    pub fn sealed_from(self, stored: u64) -> Self {
        Self {
            first_segment: stored / SEGMENT as u64,
            ..self
        }
    }

    /// Returns the byte range of the encrypted file that the caller must read and pass to
    /// [`Self::push`], in order.
    pub fn stored_range(&self) -> Range<u64> {
        self.stored.clone()
    }

    /// Adds stored bytes, and returns the authenticated content that they complete. It may be empty.
    ///
    /// # Errors
    ///
    /// `Denied` if a segment was sealed with an unknown key, `Corrupt` if it was altered or moved.
    pub fn push(&mut self, mut stored: &[u8]) -> Result<Bytes, RpcError> {
        let mut content = Vec::new();
        while !self.stored.is_empty() {
            let length = (self.stored.end - self.stored.start).min(SEGMENT as u64) as usize;
            let Some((head, rest)) = stored.split_at_checked(length - self.segment.len()) else {
                self.segment.extend_from_slice(stored);
                break;
            };

            content.reserve(length + rest.len() / SEGMENT * SEGMENT);
            if self.segment.is_empty() {
                self.open_segment(head, &mut content)?;
            } else {
                let mut segment = std::mem::take(&mut self.segment);
                segment.extend_from_slice(head);
                self.open_segment(&segment, &mut content)?;
                segment.clear();
                self.segment = segment;
            }
            stored = rest;
        }
        Ok(content.into())
    }

    /// Decrypts the next segment, and appends the part that lies in the range.
    fn open_segment(&mut self, segment: &[u8], content: &mut Vec<u8>) -> Result<(), RpcError> {
        let (id, sealed) = segment
            .split_at_checked(KEY_ID_BYTES)
            .ok_or_else(damaged_content_error)?;
        let known = match self.cipher.take().filter(|(known, _)| known == id) {
            Some(known) => known,
            None => self
                .keys
                .find_usable_key(id)
                .and_then(|SealKey { id, secret, .. }| Ok((*id, cipher(secret)?)))?,
        };

        let number = self.stored.start / SEGMENT as u64;
        let start = content.len();
        content.extend_from_slice(sealed);
        let opened = self.cipher.insert(known).1.open_in_place(
            segment_nonce(self.first_segment + number),
            Aad::empty(),
            &mut content[start..],
        );
        let length = opened.map_err(|_| damaged_content_error())?.len() as u64;

        let within = |offset: u64| {
            start
                + offset
                    .saturating_sub(number * SEGMENT_PAYLOAD_BYTES as u64)
                    .min(length) as usize
        };
        content.truncate(within(self.range.end));
        content.drain(start..within(self.range.start));
        self.stored.start += segment.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_plaintext(size: usize) -> Vec<u8> {
        (0..size).map(|at| (at % 251) as u8).collect()
    }

    #[test]
    fn every_range_opens_however_the_bytes_arrive() {
        let keys = SealKeys::new([[1; 32]]);
        for size in [
            0,
            1,
            SEGMENT_PAYLOAD_BYTES - 1,
            SEGMENT_PAYLOAD_BYTES,
            SEGMENT_PAYLOAD_BYTES + 1,
            3 * SEGMENT_PAYLOAD_BYTES,
        ] {
            let content = sample_plaintext(size);
            let mut streamed = Vec::new();
            let stored = keys.seal(&content).unwrap();
            keys.reader(&content[..])
                .unwrap()
                .read_to_end(&mut streamed)
                .unwrap();
            assert!(streamed == stored && keys.open(&stored).unwrap() == content);
            assert_eq!(
                (sealed_size(size as u64), content_size(stored.len() as u64)),
                (stored.len() as u64, Ok(size as u64))
            );

            let edges = [
                0,
                1,
                SEGMENT_PAYLOAD_BYTES - 1,
                SEGMENT_PAYLOAD_BYTES,
                SEGMENT_PAYLOAD_BYTES + 1,
                2 * SEGMENT_PAYLOAD_BYTES,
                size,
            ];
            let ranges = edges.iter().flat_map(|start| edges.map(|end| *start..end));
            for (range, piece) in ranges
                .filter(|range| !range.is_empty() && range.end <= size)
                .zip([999, SEGMENT, 1 << 20].iter().cycle())
            {
                let mut opener = keys.opener(size as u64, range.start as u64..range.end as u64);
                let Range { start, end } = opener.stored_range();
                let pieces = stored[start as usize..end as usize].chunks(*piece);
                assert!(
                    pieces
                        .flat_map(|piece| opener.push(piece).unwrap())
                        .eq(content[range].iter().copied())
                );
            }
        }
    }

    #[test]
    fn altered_moved_and_cut_segments_are_rejected() {
        let keys = SealKeys::new([[1; 32]]);
        let stored = keys
            .seal(&sample_plaintext(2 * SEGMENT_PAYLOAD_BYTES + 5))
            .unwrap();
        let swapped = [
            &stored[SEGMENT..2 * SEGMENT],
            &stored[..SEGMENT],
            &stored[2 * SEGMENT..],
        ]
        .concat();
        let mut flipped = stored.clone();
        flipped[SEGMENT + 100] ^= 1;
        let cuts = [
            0,
            SEGMENT,
            2 * SEGMENT,
            SEGMENT + SEGMENT_OVERHEAD_BYTES,
            stored.len() - 1,
        ]
        .map(|end| stored[..end].to_vec());

        for bad in cuts.iter().chain([&swapped, &flipped]) {
            assert_eq!(keys.open(bad).unwrap_err().code, ErrorCode::Corrupt);
        }
    }

    #[test]
    fn new_keys_open_old_files_but_not_vice_versa() {
        let old = SealKeys::new([[1; 32]]);
        let new = SealKeys::new([[1; 32], [2; 32]]);
        assert_eq!(new.open(&old.seal(b"old").unwrap()).unwrap(), &b"old"[..]);
        assert_eq!(
            old.open(&new.seal(b"new").unwrap()).unwrap_err().code,
            ErrorCode::Denied
        );
    }

    /// The expected ciphertext must never change, because files that are already stored use this
    /// format.
    #[test]
    fn format_is_stable() {
        let stored = SealKeys::new([[1; 32]]).seal(b"wmall").unwrap();
        assert_eq!(
            wmall_proto::ids::to_hex(&stored),
            "3802e2763d3ef5f013ae83eabe0db600c02fe08e2fa2248b748cc6f77d"
        );
    }
}
