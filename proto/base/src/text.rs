//! Reads text files in the encodings that common editors and shells produce.

use std::io;
use std::path::Path;

pub use wmall_proto::text::{decode, hex_digits};

/// Reads a file in UTF-8, or in UTF-16 with a byte order mark. The mark is dropped.
pub fn read(path: &Path) -> io::Result<String> {
    let not_text = || {
        io::Error::new(
            io::ErrorKind::InvalidData,
            "not a text file; save it as UTF-8",
        )
    };
    decode(&std::fs::read(path)?).ok_or_else(not_text)
}

/// Like [`read`], and trims every line. For keys, certificates and tokens.
pub fn read_trimmed(path: &Path) -> io::Result<String> {
    Ok(wmall_proto::text::trim_lines(&read(path)?))
}
