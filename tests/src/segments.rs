//! Reads a data node's disk as `proto/FORMAT.md` and `data-node/FORMAT.md` specify, without using the product's
//! code. Tests use it to check reported figures against what is really on disk, and to corrupt pieces.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The record kinds that this reader handles.
const PIECE_RECORD_KIND: u8 = 1;
const COPY_RECORD_KIND: u8 = 4;
const TOMBSTONE_RECORD_KIND: u8 = 3;
/// Size in bytes of a segment header, and of the record header that precedes a record's metadata.
const SEGMENT_HEADER_BYTES: usize = 64;
const RECORD_HEADER_BYTES: usize = 32;
static ZEROS: [u8; 4096] = [0; 4096];

/// A pool ID and a chunk ID.
pub type PieceKey = (u16, [u8; 32]);

/// A piece stored on a disk.
#[derive(Debug, Clone)]
pub struct Piece {
    /// Slot of the piece in its replica set.
    pub slot: u8,
    /// Length of the piece in bytes.
    pub length: u64,
    /// Segment file that contains the piece.
    pub file: PathBuf,
    /// Offset of the piece's data in that file.
    pub at: usize,
}

impl Piece {
    /// Corrupts the piece by flipping a bit in its middle byte.
    pub fn corrupt(&self) {
        let file = std::fs::File::options()
            .read(true)
            .write(true)
            .open(&self.file)
            .unwrap();

        let middle = self.at as u64 + self.length / 2;
        let mut byte = [0];
        file.read_exact_at(&mut byte, middle).unwrap();
        file.write_all_at(&[byte[0] ^ 0x10], middle).unwrap();
    }
}

/// Returns the live pieces on a disk: for each pool and chunk, the latest record, unless a tombstone covers
/// it.
pub fn read_live_pieces(disk: &Path) -> BTreeMap<PieceKey, Piece> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(disk.join("segments"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|e| e == "seg"))
        .collect();
    files.sort();

    let mut pieces: BTreeMap<PieceKey, ((u64, u64), Piece)> = BTreeMap::new();
    let mut tombstones: BTreeMap<PieceKey, (u64, u64)> = BTreeMap::new();
    for file in files {
        let number: u64 = file.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        let content = std::fs::read(&file).unwrap();
        let mut at = SEGMENT_HEADER_BYTES;
        while at + RECORD_HEADER_BYTES <= content.len() {
            let Some((kind, meta, payload)) = parse_record_header(&content, at, number) else {
                // Most of a segment is preallocated space.
                at += if content[at..].starts_with(&ZEROS) {
                    ZEROS.len()
                } else {
                    8
                };
                continue;
            };

            let body = at + RECORD_HEADER_BYTES + meta + 4;
            if body + payload > content.len() {
                break;
            }

            let fields = &content[at + RECORD_HEADER_BYTES..at + RECORD_HEADER_BYTES + meta];
            let key = || {
                (
                    u16::from_le_bytes([fields[0], fields[1]]),
                    fields[2..34].try_into().unwrap(),
                )
            };
            let position = (number, at as u64);
            match kind {
                PIECE_RECORD_KIND | COPY_RECORD_KIND => {
                    let piece = Piece {
                        slot: fields[34],
                        length: payload as u64,
                        file: file.clone(),
                        at: body,
                    };
                    pieces.insert(key(), (position, piece));
                }
                TOMBSTONE_RECORD_KIND => {
                    let word = |i: usize| u64::from_le_bytes(fields[i..i + 8].try_into().unwrap());
                    let up_to = (word(34), word(42));
                    let last = tombstones.entry(key()).or_default();
                    *last = up_to.max(*last);
                }
                _ => {}
            }

            at = (body + payload + 4).next_multiple_of(8);
        }
    }

    let ends = |key: &PieceKey| tombstones.get(key).copied().unwrap_or_default();
    let held = pieces
        .into_iter()
        .filter(|(key, (position, _))| *position > ends(key));
    held.map(|(key, (_, piece))| (key, piece)).collect()
}

/// Returns the kind, metadata length and payload length of the record at offset `at`, if one starts there.
fn parse_record_header(content: &[u8], at: usize, segment: u64) -> Option<(u8, usize, usize)> {
    let head = content.get(at..at + RECORD_HEADER_BYTES)?;
    let word = |i: usize| u32::from_le_bytes(head[i..i + 4].try_into().unwrap());
    let recorded_offset = u64::from_le_bytes(head[16..24].try_into().unwrap());
    let is_record =
        &head[..4] == b"WREC" && word(12) == segment as u32 && recorded_offset == at as u64;
    is_record.then(|| {
        (
            head[5],
            u16::from_le_bytes([head[6], head[7]]) as usize,
            word(8) as usize,
        )
    })
}
