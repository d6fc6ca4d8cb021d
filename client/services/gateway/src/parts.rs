//! The stored layout of a multipart object: for each part its size as eight big-endian bytes, and its checksum if any. The
//! first byte is the length of a checksum.

use std::ops::Range;

use data_encoding::BASE64;
use wmall_proto::attributes::Part;

pub(crate) struct StoredPart {
    pub(crate) range: Range<u64>,
    /// In base64.
    pub(crate) checksum: Option<String>,
}

/// `sums` has the checksum of every part, or of none.
pub(crate) fn encode(parts: &[Part], sums: &[(Vec<u8>, u64)]) -> Vec<u8> {
    let mut layout = vec![sums.first().map_or(0, |(sum, _)| sum.len() as u8)];
    for (at, part) in parts.iter().enumerate() {
        layout.extend(part.size.to_be_bytes());
        layout.extend(sums.get(at).into_iter().flat_map(|(sum, _)| sum));
    }
    layout
}

/// Returns no parts unless they add up to the object's `size`.
pub(crate) fn decode(layout: &[u8], size: u64) -> Vec<StoredPart> {
    let Some((width, rest)) = layout.split_first() else {
        return Vec::new();
    };
    let mut end = 0u64;
    let parts = rest
        .chunks_exact(8 + usize::from(*width))
        .filter_map(<[u8]>::split_first_chunk)
        .map(|(size, sum)| {
            let start = end;
            end = end.saturating_add(u64::from_be_bytes(*size));
            StoredPart {
                range: start..end,
                checksum: (!sum.is_empty()).then(|| BASE64.encode(sum)),
            }
        });
    let parts = parts.collect();
    if end == size { parts } else { Vec::new() }
}
