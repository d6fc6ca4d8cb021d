//! A sealed message: a signed header, and one HPKE ciphertext of the text for each reader.
//!
//! The header has the hash of the salted text. All readers therefore get the same text, and a reader can seal it again for
//! an arbiter without being able to change it.

use serde::{Deserialize, Serialize};
use wmall_base::random;
use wmall_chain_api::{Hex, KeyFile};
use wmall_client::{ReaderId, ReaderKey};
use wmall_ledger::json::Base64;
use wmall_ledger::{AccountId, encode};
use wmall_rbft::{Checker, Zip215};

use crate::error::{MailCode, Result, invalid_input_error, mail_error};

/// Maximum length of a message in bytes.
pub const MAX_TEXT: usize = 4096;
const SALT_BYTES: usize = 16;
const HPKE_OVERHEAD: usize = 48;
pub(crate) const MAX_READERS: usize = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ciphertext(#[serde(with = "Base64")] pub(crate) Vec<u8>);

/// The unencrypted part of a message, which the service can read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) chain: Hex,
    pub(crate) from: AccountId,
    pub(crate) to: AccountId,
    /// The account that wrote the message: `from` itself, or one of its staff.
    pub(crate) author: AccountId,
    /// The order's number, or 0 if the message is not about an order.
    pub(crate) order: u64,
    pub(crate) sent_ms: u64,
}

/// A sealed message. Sending the same envelope again stores it once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    #[serde(flatten)]
    pub(crate) header: Header,
    digest: Hex,
    pub(crate) key: Hex,
    #[serde(with = "Base64")]
    signature: Vec<u8>,
    copies: Vec<Ciphertext>,
}

impl Envelope {
    pub(crate) fn seal(
        header: Header,
        text: &str,
        key: &KeyFile,
        readers: &[ReaderId],
    ) -> Result<Self> {
        let text = text.trim().replace("\r\n", "\n");
        if !(1..=MAX_TEXT).contains(&text.len()) {
            let hint = format!(
                "this one has {}, without the white space around it",
                text.len()
            );
            return Err(mail_error(
                MailCode::Invalid,
                "a message has 1 to 4096 bytes",
                &hint,
            ));
        }

        let salted = [&random::bytes::<SALT_BYTES>(), text.as_bytes()].concat();
        let digest = Hex(blake3::hash(&salted).into());
        let mut this = Self {
            header,
            digest,
            key: Hex(key.public()),
            signature: Vec::new(),
            copies: Vec::new(),
        };
        let signature = key.sign_bytes(&this.id().0);
        let signature = signature.map_err(|why| {
            mail_error(
                MailCode::Unavailable,
                why.to_string(),
                "check the key's token",
            )
        })?;
        this.signature = signature.into();

        this.encrypted_for_readers(&salted, readers)
            .ok_or_else(|| invalid_input_error("the recipient's reader key is invalid"))
    }

    fn encrypted_for_readers(&self, salted: &[u8], readers: &[ReaderId]) -> Option<Self> {
        let copies = readers
            .iter()
            .map(|reader| reader.seal_message(&self.id().0, salted).map(Ciphertext));
        Some(Self {
            copies: copies.collect::<Option<_>>()?,
            ..self.clone()
        })
    }

    /// Returns the message's id, which is what its author signs.
    pub fn id(&self) -> Hex {
        let Header {
            chain,
            from,
            to,
            author,
            order,
            sent_ms,
        } = self.header;
        let fields = (
            chain.0,
            from,
            to,
            author,
            order,
            sent_ms,
            self.digest.0,
            self.key.0,
        );
        Hex(blake3::derive_key(
            "wmall 2026 message v1",
            &encode(&fields),
        ))
    }

    /// Whether the envelope is within the limits, and its key has signed it.
    pub(crate) fn is_valid(&self) -> bool {
        (1..=MAX_READERS).contains(&self.copies.len())
            && self
                .copies
                .iter()
                .all(|copy| copy.0.len() <= HPKE_OVERHEAD + SALT_BYTES + MAX_TEXT)
            && self.signature[..]
                .try_into()
                .is_ok_and(|signature| Zip215.check(&self.key.0, &self.id().0, &signature))
    }

    /// Returns the salt and the text from the first copy that one of `keys` decrypts and that
    /// matches the digest.
    fn decrypt_salted_text(&self, keys: &[ReaderKey]) -> Option<Vec<u8>> {
        let id = self.is_valid().then(|| self.id().0)?;
        let mut opened = keys.iter().flat_map(|key| {
            self.copies
                .iter()
                .filter_map(|copy| key.open_message(&id, &copy.0))
        });
        opened.find(|salted| blake3::hash(salted) == self.digest.0)
    }

    pub(crate) fn open(&self, keys: &[ReaderKey]) -> Option<String> {
        Some(String::from_utf8_lossy(self.decrypt_salted_text(keys)?.get(SALT_BYTES..)?).into())
    }

    /// Decrypts the message with one of `keys`, and returns an envelope in which the same text is
    /// encrypted for `reader`.
    pub(crate) fn reencrypted_for(&self, keys: &[ReaderKey], reader: ReaderId) -> Option<Self> {
        self.encrypted_for_readers(&self.decrypt_salted_text(keys)?, &[reader])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_confidential_and_tamper_proof() {
        let key = KeyFile::of_seed([1; 32]);
        let [shop, arbiter] = [(); 2].map(|()| [ReaderKey::generate()]);
        let from = key.account();
        let header = Header {
            chain: Hex([0; 32]),
            from,
            to: AccountId([2; 32]),
            author: from,
            order: 7,
            sent_ms: 9,
        };
        let seal = |text: &str| Envelope::seal(header.clone(), text, &key, &[shop[0].id()]);

        let sealed = seal(" 杯子\r\n碎了\n").unwrap();
        assert_eq!(
            [sealed.open(&shop), sealed.open(&arbiter)],
            [Some("杯子\n碎了".into()), None]
        );
        assert_eq!(
            sealed
                .reencrypted_for(&shop, arbiter[0].id())
                .unwrap()
                .open(&arbiter),
            sealed.open(&shop)
        );

        let forged = [&[0; SALT_BYTES][..], b"all is well"].concat();
        assert_eq!(
            sealed
                .encrypted_for_readers(&forged, &[arbiter[0].id()])
                .unwrap()
                .open(&arbiter),
            None
        );

        let rehashed = Envelope {
            digest: Hex(blake3::hash(&forged).into()),
            ..sealed.clone()
        };
        assert_eq!(
            rehashed
                .encrypted_for_readers(&forged, &[arbiter[0].id()])
                .unwrap()
                .open(&arbiter),
            None
        );

        assert!(
            !Envelope {
                header: Header {
                    order: 8,
                    ..header.clone()
                },
                ..sealed
            }
            .is_valid()
        );

        assert!(seal(&"x".repeat(MAX_TEXT)).unwrap().is_valid());
        assert!(seal(&"x".repeat(MAX_TEXT + 1)).is_err() && seal(" ").is_err());
    }
}
