//! Decides from the pieces that the disks returned whether a chunk is readable, and which pieces are bad.

use std::collections::BTreeSet;

use wmall_manifest::Stripe;
use wmall_proto::chunk::{PieceDigest, UNKNOWN_DIGEST};
use wmall_proto::damage::Verdict;
use wmall_proto::{ChunkId, Scheme};

/// What the metadata says about a chunk.
pub(super) struct Committed {
    pub(super) scheme: Scheme,
    pub(super) id: ChunkId,
    pub(super) length: u32,
    /// Empty in a replicated pool.
    pub(super) digests: Vec<PieceDigest>,
    /// The slots whose pieces count towards the chunk's grade.
    pub(super) counting_slots: BTreeSet<u8>,
}

/// One disk's response.
#[derive(Clone)]
pub(super) enum Reading {
    Piece(Vec<u8>),
    /// The disk does not have the piece, or cannot read it.
    Absent,
    Silent,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Judgement {
    pub(super) verdict: Verdict,
    /// The committed digests that are not those of the chunk's shards, with their slots.
    pub(super) wrong_digests: Vec<(u8, PieceDigest)>,
    /// The slots that count, but should not.
    pub(super) bad_slots: Vec<u8>,
}

/// The responses of one slot's disk and of the slot's sources.
#[derive(Clone, Default)]
struct SlotReadings {
    pieces: Vec<(PieceDigest, Vec<u8>)>,
    has_silent_disk: bool,
}

impl SlotReadings {
    /// Returns a piece with this digest. Any piece matches the unknown digest.
    fn piece(&self, wanted: PieceDigest) -> Option<&Vec<u8>> {
        let mut matching = self
            .pieces
            .iter()
            .filter(|(digest, _)| [UNKNOWN_DIGEST, *digest].contains(&wanted));
        matching.next().map(|(_, bytes)| bytes)
    }

    fn may_have(&self, wanted: PieceDigest) -> bool {
        self.has_silent_disk || self.piece(wanted).is_some()
    }
}

pub(super) fn judge(committed: &Committed, readings: Vec<(u8, Reading)>) -> Judgement {
    let scheme = committed.scheme;
    let mut slots = vec![SlotReadings::default(); scheme.width()];
    for (slot, reading) in readings {
        let slot = &mut slots[usize::from(slot)];
        match reading {
            Reading::Piece(bytes) => slot.pieces.push((ChunkId::of(&bytes).0, bytes)),
            Reading::Absent => {}
            Reading::Silent => slot.has_silent_disk = true,
        }
    }

    let recorded = match scheme.is_striped() {
        true => committed.digests.clone(),
        false => vec![committed.id.0; slots.len()],
    };
    let pairs = || slots.iter().zip(recorded.iter().copied());
    let intact = pairs()
        .filter(|(slot, digest)| slot.piece(*digest).is_some())
        .count();
    let possible = pairs()
        .filter(|(slot, digest)| slot.may_have(*digest))
        .count();

    let right = match Stripe::new(scheme) {
        Ok(stripe) => right_digests(&stripe, committed, &slots),
        Err(_) => (intact > 0).then(|| recorded.clone()),
    };
    // Shards that match their digests but do not yield the chunk were encoded from other bytes. With none to spare,
    // one wrong shard could explain that too, and a silent disk might make up for it.
    let is_misencoded = right.is_none()
        && intact >= scheme.needed()
        && (intact > scheme.needed() || possible == intact);

    let mut wrong_digests = Vec::new();
    let mut bad_slots = Vec::new();
    for (number, (slot, digest)) in (0..).zip(pairs()) {
        let wanted = right
            .as_ref()
            .map_or(digest, |right| right[usize::from(number)]);
        let is_wrong = digest != UNKNOWN_DIGEST && (is_misencoded || digest != wanted);
        wrong_digests.extend(is_wrong.then_some((number, digest)));

        let is_bad = is_misencoded || is_wrong || !slot.may_have(wanted);
        bad_slots.extend((is_bad && committed.counting_slots.contains(&number)).then_some(number));
    }

    let verdict = match right {
        Some(right) if scheme.is_striped() => Verdict::Readable(right),
        Some(_) => Verdict::Readable(Vec::new()),
        None if is_misencoded || possible < scheme.needed() => Verdict::Lost,
        None => Verdict::Inconclusive,
    };
    Judgement {
        verdict,
        wrong_digests,
        bad_slots,
    }
}

/// Returns the digests of the chunk's shards, if the pieces yield the chunk.
fn right_digests(
    stripe: &Stripe,
    committed: &Committed,
    slots: &[SlotReadings],
) -> Option<Vec<PieceDigest>> {
    // The second attempt distrusts the digests, and not the pieces.
    let shards = [false, true].into_iter().find_map(|takes_any_piece| {
        let piece = |(slot, digest): (&SlotReadings, &PieceDigest)| {
            let any = || slot.piece(UNKNOWN_DIGEST).filter(|_| takes_any_piece);
            slot.piece(*digest).or_else(any).cloned()
        };
        let pieces = Vec::from_iter(slots.iter().zip(&committed.digests).map(piece));
        stripe.right_shards(&pieces, committed.id, committed.length)
    })?;
    Some(shards.into_iter().map(|(_, digest)| digest).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTENT: &[u8] = b"the content of one chunk, which is stored in pieces";

    /// Judges a chunk whose pieces were made from `stored`. Each letter of `slots` is a piece: `.` is as it was made,
    /// `r` has rotted, `w` was wrong before its digest was committed, `a` is absent and `s` is on a silent disk.
    fn judge_pieces(
        scheme: &str,
        stored: &'static [u8],
        slots: &str,
    ) -> (&'static str, Vec<u8>, Vec<u8>) {
        let scheme: Scheme = scheme.parse().unwrap();
        let made = match Stripe::new(scheme) {
            Ok(stripe) => stripe.cut(&[stored.into()]).unwrap(),
            Err(_) => vec![stored.into(); scheme.width()],
        };

        let mut digests = Vec::new();
        let mut readings = Vec::new();
        for (slot, (letter, made)) in (0..).zip(slots.chars().zip(made)) {
            let mut piece = made.to_vec();
            piece[0] ^= u8::from(letter == 'w');
            digests.extend(scheme.is_striped().then(|| ChunkId::of(&piece).0));
            piece[1] ^= u8::from(letter == 'r');
            let reading = match letter {
                'a' => Reading::Absent,
                's' => Reading::Silent,
                _ => Reading::Piece(piece),
            };
            readings.push((slot, reading));
        }

        let committed = Committed {
            scheme,
            id: ChunkId::of(CONTENT),
            length: CONTENT.len() as u32,
            digests,
            counting_slots: (0..scheme.width() as u8).collect(),
        };
        let found = judge(&committed, readings);
        let verdict = match found.verdict {
            Verdict::Readable(_) => "readable",
            Verdict::Lost => "lost",
            Verdict::Inconclusive => "inconclusive",
        };
        let wrong = found.wrong_digests.iter().map(|(slot, _)| *slot).collect();
        (verdict, found.bad_slots, wrong)
    }

    #[test]
    fn only_damaged_pieces_are_blamed() {
        for (scheme, slots, verdict, bad, wrong) in [
            ("3x", "...", "readable", vec![], vec![]),
            ("3x", "rs.", "readable", vec![0], vec![]),
            ("3x", "ras", "inconclusive", vec![0, 1], vec![]),
            ("3x", "rar", "lost", vec![0, 1, 2], vec![]),
            ("rs:4+2", "..ss..", "readable", vec![], vec![]),
            ("rs:4+2", "r...a.", "readable", vec![0, 4], vec![]),
            ("rs:4+2", ".w...s", "readable", vec![1], vec![1]),
            ("rs:4+2", ".w..ss", "inconclusive", vec![], vec![]),
            ("rs:4+2", "rr..s.", "inconclusive", vec![0, 1], vec![]),
            ("rs:4+2", "rra.s.", "lost", vec![0, 1, 2], vec![]),
        ] {
            assert_eq!(
                judge_pieces(scheme, CONTENT, slots),
                (verdict, bad, wrong),
                "{slots}"
            );
        }
    }

    #[test]
    fn stripe_of_other_bytes_is_lost() {
        let flipped = b"the content of one chunk, which is stored in pieceS";
        let all = Vec::from_iter(0..6);
        for slots in ["......", "s.....", "a..a.."] {
            assert_eq!(
                judge_pieces("rs:4+2", flipped, slots),
                ("lost", all.clone(), all.clone()),
                "{slots}"
            );
        }
    }
}
