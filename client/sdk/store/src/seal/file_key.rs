//! Shares the key of an age file with further readers, without changing the file.

use std::cell::Cell;
use std::collections::HashSet;

use age::secrecy::ExposeSecret;
use age::{DecryptError, Decryptor, Identity};
use age_core::format::{self, Stanza};
use wmall_proto::RpcError;

use super::reader::{ReaderId, ReaderKey, decrypt};

type UnwrapStanzaResult = Option<Result<format::FileKey, DecryptError>>;

/// An age identity that unwraps each stanza by calling a closure.
struct ClosureIdentity<F>(F);

impl<F: Fn(&Stanza) -> UnwrapStanzaResult> Identity for ClosureIdentity<F> {
    fn unwrap_stanza(&self, stanza: &Stanza) -> UnwrapStanzaResult {
        (self.0)(stanza)
    }
}

fn for_each_age_stanza(file: &[u8], visit: impl Fn(&Stanza)) {
    let visitor = ClosureIdentity(|stanza: &Stanza| {
        visit(stanza);
        None
    });
    // Attempt a decryption only to make `age` visit every stanza. The visitor never returns a key,
    // so the attempt always fails.
    let _ = Decryptor::new_buffered(file).map(|file| file.decrypt([&visitor as _].into_iter()));
}

/// An age recipient that records the file key and adds no stanza.
#[derive(Default)]
struct FileKeyCapture(Cell<[u8; 16]>);

impl age::Recipient for FileKeyCapture {
    fn wrap_file_key(
        &self,
        key: &format::FileKey,
    ) -> Result<(Vec<Stanza>, HashSet<String>), age::EncryptError> {
        self.0.set(*key.expose_secret());
        Ok(Default::default())
    }
}

/// The key that encrypts the content of one age file.
pub struct FileKey([u8; 16]);

impl FileKey {
    /// Like [`ReaderId::encrypt`], and also returns the file's key.
    ///
    /// # Errors
    ///
    /// As [`ReaderId::encrypt`].
    pub fn encrypt(readers: &[ReaderId], content: &[u8]) -> Result<(Vec<u8>, Self), RpcError> {
        let capture = FileKeyCapture::default();
        Ok((
            ReaderId::encrypt_with_extra_recipient(readers, Some(&capture), content)?,
            Self(capture.0.get()),
        ))
    }

    /// Returns the key of a file that is encrypted to `reader`.
    pub fn of(file: &[u8], reader: &ReaderKey) -> Option<Self> {
        let identity = reader.age_identity()?;
        let found = Cell::new(None);
        for_each_age_stanza(file, |stanza| {
            if let Some(Ok(key)) = identity.unwrap_stanza(stanza) {
                found.set(Some(*key.expose_secret()));
            }
        });
        found.get().map(Self)
    }

    /// Returns how many readers the age file's own header lists as recipients. Readers who were
    /// given the file's key separately are not counted.
    pub fn direct_readers(file: &[u8]) -> usize {
        let count = Cell::new(0);
        for_each_age_stanza(file, |stanza| {
            count.set(count.get() + usize::from(stanza.tag == "X25519"))
        });
        count.get()
    }

    /// Encrypts this key to `readers`.
    ///
    /// # Errors
    ///
    /// As [`ReaderId::encrypt`].
    pub fn wrap(&self, readers: &[ReaderId]) -> Result<Vec<u8>, RpcError> {
        ReaderId::encrypt(readers, &self.0)
    }

    /// Undoes [`Self::wrap`].
    pub fn from_wrapped(wrapped: &[u8], reader: &ReaderKey) -> Option<Self> {
        reader.decrypt(wrapped)?.try_into().ok().map(Self)
    }

    /// Decrypts the file. Returns `None` if it has another key, or is damaged.
    pub fn decrypt(&self, file: &[u8]) -> Option<Vec<u8>> {
        decrypt(
            &ClosureIdentity(|_: &Stanza| Some(Ok(format::FileKey::new(Box::new(self.0))))),
            file,
        )
    }
}
