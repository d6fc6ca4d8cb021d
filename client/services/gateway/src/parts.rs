//! The stored layout of a multipart object. The first byte is the length of a checksum. Each part
//! follows as its size in eight big-endian bytes, and then its checksum, if any.

use std::ops::Range;

use data_encoding::BASE64;
use wmall_proto::attributes::Part;

pub(crate) struct StoredPart {
    pub(crate) range: Range<u64>,
    /// The part's checksum in base64.
    pub(crate) checksum: Option<String>,
}

/// Encodes the layout of `parts`. `sums` is either empty or holds the checksum of every part.
pub(crate) fn encode(parts: &[Part], sums: &[(Vec<u8>, u64)]) -> Vec<u8> {
    let mut layout = vec![sums.first().map_or(0, |(sum, _)| sum.len() as u8)];
    for (at, part) in parts.iter().enumerate() {
        layout.extend(part.size.to_be_bytes());
        layout.extend(sums.get(at).into_iter().flat_map(|(sum, _)| sum));
    }
    layout
}

/// Decodes a layout. Returns an empty list if the parts do not add up to the object's `size`.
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
