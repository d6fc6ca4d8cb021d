//! The formats of sealed data: encrypted content, readers' keys, and keyrings. client/FORMAT.md specifies them.

mod binding;
mod content;
mod file_key;
pub(crate) mod hpke;
mod keyring;
mod keys;
mod reader;

pub(crate) use self::binding::BindingSubject;
pub use self::content::{Opener, SEGMENT, Sealer, content_of_segments, content_size, sealed_size};
pub use self::file_key::FileKey;
pub use self::keyring::Keyring;
pub use self::keys::SealKeys;
pub(crate) use self::keys::{
    DECRYPTION_ERROR_PREFIX, KEY_ID_BYTES, derive_bound_twin_key, derive_strict_keyring_marker,
};
pub use self::reader::{ReaderId, ReaderKey};
