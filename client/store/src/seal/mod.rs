//! The formats of sealed data: encrypted content, readers' keys, and keyrings. docs/formats.md specifies them.

mod content;
pub(crate) mod hpke;
mod keyring;
mod reader;

pub(crate) use self::content::UNDECRYPTABLE;
pub use self::content::{Opener, SEGMENT, SealKeys, Sealer, content_size, sealed_size};
pub use self::keyring::Keyring;
pub use self::reader::{ReaderId, ReaderKey};
