//! Reed-Solomon coding of a chunk as one stripe: `data` shards of equal length (zero-padded at the end), plus
//! `parity` shards computed from them. Shard `i` belongs to slot `i`, and the data shards contain the chunk
//! itself.
//!
//! The code cannot detect a corrupt shard, so the caller must verify each shard against its digest before
//! decoding.

use bytes::Bytes;
use wmall_proto::chunk::PieceDigest;
use wmall_proto::{ChunkId, Scheme};

use crate::buffer_pool;
use crate::erasure::{ErasureCode, fastest_erasure_code};
use crate::error::StripeError;
use crate::part_hasher::PartHasher;

/// Encoder and decoder for the chunks of one Reed-Solomon scheme.
pub struct Stripe {
    data: usize,
    parity: usize,
    code: Box<dyn ErasureCode>,
}

impl Stripe {
    /// Creates a coder for a Reed-Solomon scheme.
    ///
    /// # Errors
    ///
    /// Fails with [`StripeError::NoStripe`] for a replicated scheme, and with [`StripeError::Code`] if the
    /// shard counts are invalid.
    pub fn new(scheme: Scheme) -> Result<Self, StripeError> {
        let Scheme::ReedSolomon { data, parity } = scheme else {
            return Err(StripeError::NoStripe(scheme));
        };
        let data = usize::from(data);
        let parity = usize::from(parity);
        Ok(Self {
            data,
            parity,
            code: fastest_erasure_code(data, parity)?,
        })
    }

    /// Encodes the chunk formed by concatenating `parts`. Returns one shard per slot, each with the length
    /// given by `Scheme::piece_length`.
    ///
    /// # Errors
    ///
    /// Fails with [`StripeError::Code`] if the chunk is empty.
    pub fn cut(&self, parts: &[Bytes]) -> Result<Vec<Bytes>, StripeError> {
        let length: usize = parts.iter().map(Bytes::len).sum();
        let shard_length = length.div_ceil(self.data);
        let mut pieces: Vec<Bytes> = (0..self.data)
            .map(|i| padded_range(parts, i * shard_length, shard_length))
            .collect();

        let mut parity: Vec<Vec<u8>> = (0..self.parity)
            .map(|_| buffer_pool::take_or_allocate(shard_length))
            .collect();
        let data: Vec<&[u8]> = pieces.iter().map(|piece| &piece[..]).collect();
        self.code.encode(&data, &mut parity)?;
        pieces.extend(parity.into_iter().map(buffer_pool::into_pooled_bytes));
        Ok(pieces)
    }

    /// Like [`Stripe::cut`], and also returns the digest of each shard.
    ///
    /// # Errors
    ///
    /// Fails with [`StripeError::Code`] if the chunk is empty.
    pub fn cut_and_hash(&self, parts: &[Bytes]) -> Result<Vec<(Bytes, PieceDigest)>, StripeError> {
        let hashed = |piece: Bytes| {
            let digest = *blake3::hash(&piece).as_bytes();
            (piece, digest)
        };
        Ok(self.cut(parts)?.into_iter().map(hashed).collect())
    }

    /// Checks a whole stripe for accidental errors, at a fraction of the cost of encoding it. Internal and unstable.
    #[doc(hidden)]
    pub fn parity_matches(&self, shards: &[Bytes]) -> bool {
        // Shrink each shard by XORing its blocks together. Reed-Solomon coding is linear, so if the
        // stripe is correct, encoding the shrunken data shards yields the shrunken parity shards.
        let folded = Vec::from_iter(shards.iter().map(|shard| xor_blocks(shard)));
        folded
            .get(..self.data)
            .is_some_and(|data| self.cut(data).is_ok_and(|again| again == folded))
    }

    /// Returns the right shard and digest for each slot, if `pieces` yield `chunk` although one of them may be wrong.
    /// Internal and unstable.
    #[doc(hidden)]
    pub fn right_shards(
        &self,
        pieces: &[Option<Vec<u8>>],
        chunk: ChunkId,
        length: u32,
    ) -> Option<Vec<(Bytes, PieceDigest)>> {
        let parts = self.join_verified(pieces, chunk, length)?;

        // Check the result after its digests are taken, and encode again if a bit has flipped meanwhile.
        (0..2).find_map(|_| {
            let hashed = self.cut_and_hash(&parts).ok()?;
            let shards = Vec::from_iter(hashed.iter().map(|(shard, _)| shard.clone()));
            self.is_encoding_of(&shards, chunk, length)
                .then_some(hashed)
        })
    }

    /// Returns whether `shards`, one for each slot, are the encoding of `chunk`.
    fn is_encoding_of(&self, shards: &[Bytes], chunk: ChunkId, length: u32) -> bool {
        let mut left = length as usize;
        let mut hasher = PartHasher::default();
        for shard in shards.iter().take(self.data) {
            let (content, padding) = shard.split_at(left.min(shard.len()));
            if padding.iter().any(|byte| *byte != 0) {
                return false;
            }
            hasher.update(content);
            left -= content.len();
        }
        hasher.finish() == chunk.0 && self.parity_matches(shards)
    }

    /// Decodes a chunk of `length` bytes from its shards, which are indexed by slot. Any shards
    /// will do, as long as there are at least `data` of them, the scheme's number of data shards.
    ///
    /// # Errors
    ///
    /// Fails with [`StripeError::TooFew`] if fewer than `data` shards have the expected length.
    pub fn join(
        &self,
        pieces: Vec<Option<Vec<u8>>>,
        length: u32,
    ) -> Result<Vec<Bytes>, StripeError> {
        let mut pieces = self.usable_shards(pieces, length)?;
        if pieces[..self.data].iter().any(Option::is_none) {
            self.code.restore_data(&mut pieces)?;
        }

        let data = pieces
            .into_iter()
            .take(self.data)
            .flatten()
            .map(Bytes::from)
            .collect();
        Ok(truncate_parts(data, length as usize))
    }

    /// Decodes a chunk even if one shard is corrupt, by omitting each shard in turn until the
    /// result hashes to `chunk`. Internal and unstable.
    #[doc(hidden)]
    pub fn join_verified(
        &self,
        pieces: &[Option<Vec<u8>>],
        chunk: ChunkId,
        length: u32,
    ) -> Option<Vec<Bytes>> {
        // The first index is past the end, so the first attempt omits no shard.
        (0..=pieces.len()).rev().find_map(|left_out| {
            let mut pieces = pieces.to_vec();
            pieces.get_mut(left_out).map(Option::take);
            let parts = self.join(pieces, length).ok()?;
            (ChunkId::of(&parts.concat()) == chunk).then_some(parts)
        })
    }

    /// Reconstructs the shard of `slot` from the other shards. At least `data` of them are needed,
    /// the scheme's number of data shards.
    ///
    /// # Errors
    ///
    /// Fails with [`StripeError::TooFew`] if fewer than `data` shards have the expected length, and with
    /// [`StripeError::Code`] if `slot` is out of range.
    pub fn rebuild(
        &self,
        pieces: Vec<Option<Vec<u8>>>,
        length: u32,
        slot: usize,
    ) -> Result<Bytes, StripeError> {
        let mut pieces = self.usable_shards(pieces, length)?;
        if slot < self.data {
            self.code.restore_data(&mut pieces)
        } else {
            self.code.restore_all(&mut pieces)
        }?;

        let out_of_range = || StripeError::Code(format!("slot {slot} is out of range"));
        pieces
            .into_iter()
            .nth(slot)
            .flatten()
            .map(Bytes::from)
            .ok_or_else(out_of_range)
    }

    /// Returns one entry per slot, dropping shards of the wrong length. Fails if too few remain.
    fn usable_shards(
        &self,
        mut pieces: Vec<Option<Vec<u8>>>,
        length: u32,
    ) -> Result<Vec<Option<Vec<u8>>>, StripeError> {
        let shard_length = (length as usize).div_ceil(self.data);
        pieces.resize(self.data + self.parity, None);
        pieces
            .iter_mut()
            .for_each(|piece| *piece = piece.take().filter(|p| p.len() == shard_length));

        let good = pieces.iter().flatten().count();
        let needed = self.data;
        if good < needed {
            Err(StripeError::TooFew { good, needed })
        } else {
            Ok(pieces)
        }
    }
}

/// Returns `length` bytes from offset `start`, zero-padded past the end. A range within one part is not
/// copied.
fn padded_range(parts: &[Bytes], start: usize, length: usize) -> Bytes {
    let mut at = 0;
    let mut copied = Vec::new();
    for part in parts {
        let begin = at;
        let end = at + part.len();
        at = end;
        let from = start.max(begin);
        let to = (start + length).min(end);
        if from >= to {
            continue;
        }

        if to - from == length {
            return part.slice(from - begin..to - begin);
        }
        if copied.is_empty() {
            copied.reserve_exact(length);
        }
        copied.extend_from_slice(&part[from - begin..to - begin]);
    }

    copied.resize(length, 0);
    copied.into()
}

/// Shrinks a shard by XORing together its blocks of 63 16-byte words. Trailing bytes that do not
/// fill a word are appended unchanged.
fn xor_blocks(shard: &[u8]) -> Bytes {
    // A block has an odd number of words, so equal offsets in two memory pages rarely fall on the
    // same word of the sum. The same error in both pages is then unlikely to cancel out in the XOR.
    let mut sum = [0u128; 63];
    let (words, rest) = shard.as_chunks();
    for block in words.chunks(sum.len()) {
        for (sum, word) in sum.iter_mut().zip(block) {
            *sum ^= u128::from_ne_bytes(*word);
        }
    }

    [sum.map(u128::to_ne_bytes).as_flattened(), rest]
        .concat()
        .into()
}

/// Truncates `parts` to their first `length` bytes.
fn truncate_parts(parts: Vec<Bytes>, length: usize) -> Vec<Bytes> {
    let mut left = length;
    let mut out = Vec::with_capacity(parts.len());
    for mut part in parts {
        part.truncate(left);
        left -= part.len();
        if !part.is_empty() {
            out.push(part);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn coder_for_scheme(scheme: &str) -> Stripe {
        Stripe::new(scheme.parse().unwrap()).unwrap()
    }

    proptest! {
        #[test]
        fn parity_check_finds_a_wrong_byte(
            chunk in prop::collection::vec(any::<u8>(), 1..10_000),
            slot in 0..6usize,
            at: prop::sample::Index,
            error in 1..=u8::MAX,
        ) {
            let stripe = coder_for_scheme("rs:4+2");
            let mut shards = stripe.cut(&[chunk.into()]).unwrap();
            prop_assert!(stripe.parity_matches(&shards));

            let mut wrong = shards[slot].to_vec();
            *at.get_mut(&mut wrong) ^= error;
            shards[slot] = wrong.into();
            prop_assert!(!stripe.parity_matches(&shards));
        }
    }

    fn pseudo_random_bytes(length: usize) -> Vec<u8> {
        (0..length as u32)
            .map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect()
    }

    fn concatenate_parts(parts: Vec<Bytes>) -> Vec<u8> {
        parts.concat()
    }

    #[test]
    fn pieces_are_pinned() {
        let pieces = coder_for_scheme("rs:4+2")
            .cut(&[Bytes::from_static(b"0123456789")])
            .unwrap();
        let hex: Vec<String> = pieces.iter().map(|p| wmall_proto::ids::to_hex(p)).collect();
        assert_eq!(hex[..4], ["303132", "333435", "363738", "390000"]);
        // Computed by an independent implementation in another language.
        assert_eq!(hex[4..], ["ccc21d", "e76b98"]);
    }

    #[test]
    fn rs_4_2_survives_two_losses_but_not_three() {
        let stripe = coder_for_scheme("rs:4+2");
        let chunk = pseudo_random_bytes(100_003);
        let pieces = stripe.cut(&[Bytes::from(chunk.clone())]).unwrap();

        for lost in 0u8..64 {
            let kept = |i: usize| (lost & 1 << i == 0).then(|| pieces[i].to_vec());
            let kept: Vec<Option<Vec<u8>>> = (0..6).map(kept).collect();
            let joined = stripe.join(kept.clone(), 100_003);
            if lost.count_ones() > 2 {
                let good = 6 - lost.count_ones() as usize;
                assert_eq!(joined, Err(StripeError::TooFew { good, needed: 4 }));
                continue;
            }

            assert_eq!(concatenate_parts(joined.unwrap()), chunk);
            for slot in (0..6).filter(|i| lost & 1 << i != 0) {
                assert_eq!(
                    stripe.rebuild(kept.clone(), 100_003, slot).unwrap(),
                    pieces[slot],
                    "{slot}"
                );
            }
        }
    }

    #[test]
    fn reused_buffers_do_not_affect_parity() {
        let stripe = coder_for_scheme("rs:4+2");
        let cut = |n: u8| {
            let chunk: Vec<u8> = pseudo_random_bytes(400_000).iter().map(|b| b ^ n).collect();
            stripe
                .cut(&[chunk.into()])
                .unwrap()
                .iter()
                .map(|piece| piece.to_vec())
                .collect::<Vec<_>>()
        };

        let first = cut(0);
        assert_ne!(cut(1)[4..], first[4..]);
        assert_eq!(cut(0), first);
    }

    #[test]
    fn shards_of_wrong_length_are_ignored() {
        let stripe = coder_for_scheme("rs:2+1");
        let pieces = stripe.cut(&[Bytes::from(pseudo_random_bytes(10))]).unwrap();
        let short = vec![
            Some(pieces[0].to_vec()),
            Some(pieces[1][1..].to_vec()),
            None,
        ];
        assert_eq!(
            stripe.join(short, 10),
            Err(StripeError::TooFew { good: 1, needed: 2 })
        );

        assert!(matches!(
            Stripe::new("3x".parse().unwrap()),
            Err(StripeError::NoStripe(_))
        ));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn any_sufficient_shards_restore_the_chunk(
            (data, parity) in (1u8..9, 1u8..5),
            length in 1usize..5000,
            order: u64,
        ) {
            let scheme = Scheme::ReedSolomon { data, parity };
            let stripe = Stripe::new(scheme).unwrap();
            let chunk = pseudo_random_bytes(length);
            let cut = length / 3;
            let parts = [Bytes::copy_from_slice(&chunk[..cut]), Bytes::copy_from_slice(&chunk[cut..])];
            let pieces = stripe.cut(&parts).unwrap();
            prop_assert!(pieces.iter().all(|p| p.len() as u32 == scheme.piece_length(length as u32)));

            let mut slots: Vec<usize> = (0..scheme.width()).collect();
            slots.sort_by_key(|&s| (order ^ s as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
            let mut kept = vec![None; scheme.width()];
            slots[..usize::from(data)].iter().for_each(|&s| kept[s] = Some(pieces[s].to_vec()));

            prop_assert_eq!(concatenate_parts(stripe.join(kept.clone(), length as u32).unwrap()), chunk);
            let last = slots[scheme.width() - 1];
            prop_assert_eq!(&stripe.rebuild(kept, length as u32, last).unwrap(), &pieces[last]);
        }
    }

    #[test]
    fn stripe_is_joined_despite_one_missing_and_one_wrong_piece() {
        let scheme: Scheme = "rs:4+2".parse().unwrap();
        let bytes: Vec<u8> = (0..=200).collect();
        let cut = Stripe::new(scheme)
            .unwrap()
            .cut(&[Bytes::from(bytes.clone())])
            .unwrap();
        let mut pieces: Vec<_> = cut.iter().map(|piece| Some(piece.to_vec())).collect();
        (pieces[0], pieces[2]) = (None, pieces[3].clone());

        let join = |pieces: &[_]| {
            Stripe::new(scheme)
                .unwrap()
                .join_verified(pieces, ChunkId::of(&bytes), 201)
        };
        assert_eq!(join(&pieces).unwrap().concat(), bytes);

        pieces[5] = None;
        assert_eq!(join(&pieces), None);
    }
}
