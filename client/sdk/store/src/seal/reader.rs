//! Readers' keys, and files that are encrypted to several readers, both in the age format.

#![expect(
    deprecated,
    reason = "X25519 recipients are short, and can be derived from validators' keys; see docs/threat-model.md"
)]

use std::fmt;
use std::io::{Read, Write};
use std::str::FromStr;

use age::secrecy::ExposeSecret;
use age::x25519::{Identity, Recipient};
use aws_lc_rs::digest::{SHA512, digest};
use bech32::{Bech32, Hrp};
use curve25519_dalek::MontgomeryPoint;
use curve25519_dalek::edwards::CompressedEdwardsY;
use wmall_chain_base::KeyFile;
use wmall_proto::RpcError;

use super::hpke;

const PUBLIC_KEY_PREFIX: Hrp = Hrp::parse_unchecked("age");
const SECRET_KEY_PREFIX: Hrp = Hrp::parse_unchecked("age-secret-key-");

fn decode_bech32_key(text: &str, prefix: Hrp) -> Option<[u8; 32]> {
    bech32::decode(text.trim())
        .ok()
        .filter(|(found, _)| *found == prefix)?
        .1
        .try_into()
        .ok()
}

/// A reader's public key, written as `age1…`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct ReaderId([u8; 32]);

impl ReaderId {
    /// Returns `None` for an X25519 key of small order, to which nothing can be encrypted.
    pub fn new(bytes: [u8; 32]) -> Option<Self> {
        wmall_proofs::is_encryption_key(&bytes).then_some(Self(bytes))
    }

    /// Returns the id of [`ReaderKey::of_validator`].
    pub fn of_validator(key: &wmall_rbft::PublicKey) -> Option<Self> {
        Self::new(CompressedEdwardsY(*key).decompress()?.to_montgomery().0)
    }

    /// Returns the X25519 public key.
    pub fn bytes(&self) -> [u8; 32] {
        self.0
    }

    /// Encrypts a short message to this reader with HPKE. Returns `None` if the key is invalid.
    pub fn seal_message(&self, info: &[u8], message: &[u8]) -> Option<Vec<u8>> {
        hpke::seal(self.0, info, message)
    }

    /// Returns an age file that each of `readers` can decrypt.
    ///
    /// # Errors
    ///
    /// `Internal` if there is no reader, or a reader is invalid.
    pub fn encrypt(readers: &[Self], content: &[u8]) -> Result<Vec<u8>, RpcError> {
        Self::encrypt_with_extra_recipient(readers, None, content)
    }

    pub(super) fn encrypt_with_extra_recipient(
        readers: &[Self],
        extra: Option<&dyn age::Recipient>,
        content: &[u8],
    ) -> Result<Vec<u8>, RpcError> {
        // A decoded id has not been checked, and the library panics on a key of small order.
        let parse = |reader: &Self| Recipient::from_str(&Self::new(reader.0)?.to_string()).ok();
        let recipients: Option<Vec<Recipient>> = readers.iter().map(parse).collect();
        let recipients =
            recipients.ok_or_else(|| RpcError::internal("a reader's key is invalid"))?;

        let encryptor = age::Encryptor::with_recipients(
            recipients
                .iter()
                .map(|one| one as &dyn age::Recipient)
                .chain(extra),
        );
        let mut file = encryptor
            .map_err(RpcError::internal)?
            .wrap_output(Vec::new())
            .map_err(RpcError::internal)?;
        file.write_all(content)
            .and_then(|()| file.finish())
            .map_err(RpcError::internal)
    }
}

impl fmt::Display for ReaderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        bech32::encode_lower_to_fmt::<Bech32, _>(f, PUBLIC_KEY_PREFIX, &self.0)
            .map_err(|_| fmt::Error)
    }
}

impl FromStr for ReaderId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        decode_bech32_key(text, PUBLIC_KEY_PREFIX)
            .and_then(Self::new)
            .ok_or("not a reader's public key; `wmall seal key` prints one, as age1…")
    }
}

/// A reader's secret key.
#[derive(Clone)]
pub struct ReaderKey([u8; 32]);

impl ReaderKey {
    /// Generates a random key.
    pub fn generate() -> Self {
        Self(wmall_base::random::bytes())
    }

    /// Derives the key with which an account reads private records and hidden amounts.
    pub fn of_account(key: &KeyFile) -> Self {
        Self(blake3::derive_key("wmall 2026 reader key v1", &key.seed()))
    }

    /// Returns the key that decrypts messages sealed to a shop's address key.
    pub fn of_shop(secret: &wmall_chain_base::AddressSecret) -> Self {
        Self(secret.bytes())
    }

    /// Derives a reader key from a validator's ed25519 key. Anyone who knows the validator's public
    /// key can encrypt to this reader.
    pub fn of_validator(key: &KeyFile) -> Self {
        let hash = digest(&SHA512, &key.seed());
        Self(std::array::from_fn(|at| hash.as_ref()[at]))
    }

    /// Reads an age identity file, which must have exactly one key.
    pub fn parse(text: &str) -> Option<Self> {
        let lines = text
            .trim_start_matches('\u{feff}')
            .split(['\n', '\r'])
            .map(str::trim);
        match Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#')))[..] {
            [line] => decode_bech32_key(line, SECRET_KEY_PREFIX).map(Self),
            _ => None,
        }
    }

    pub(super) fn age_identity(&self) -> Option<Identity> {
        bech32::encode_upper::<Bech32>(SECRET_KEY_PREFIX, &self.0)
            .ok()?
            .parse()
            .ok()
    }

    /// Returns the text of an age identity file.
    pub fn to_text(&self) -> String {
        let secret = self
            .age_identity()
            .map(|identity| identity.to_string().expose_secret().to_owned());
        format!(
            "# public key: {}\n{}\n",
            self.id(),
            secret.unwrap_or_default()
        )
    }

    /// Returns the public key.
    pub fn id(&self) -> ReaderId {
        ReaderId(MontgomeryPoint::mul_base_clamped(self.0).0)
    }

    pub(crate) fn secret(&self) -> [u8; 32] {
        self.0
    }

    /// Decrypts a short message that was encrypted to this reader with HPKE and the same `info`.
    pub fn open_message(&self, info: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        hpke::open(self.0, info, sealed)
    }

    /// Decrypts an age file. Returns `None` if it is for other readers, or is damaged.
    pub fn decrypt(&self, file: &[u8]) -> Option<Vec<u8>> {
        decrypt(&self.age_identity()?, file)
    }
}

pub(super) fn decrypt(identity: &dyn age::Identity, file: &[u8]) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    let mut stream = age::Decryptor::new_buffered(file)
        .ok()?
        .decrypt([identity].into_iter())
        .ok()?;
    stream.read_to_end(&mut content).ok().map(|_| content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_readers_decrypt() {
        let validator = KeyFile::of_seed([1; 32]);
        let one = ReaderKey::generate();
        let other = ReaderKey::of_validator(&validator);
        let readers = [
            one.id().to_string().parse().unwrap(),
            ReaderId::of_validator(&validator.public()).unwrap(),
        ];

        let file = ReaderId::encrypt(&readers, b"secret").unwrap();
        assert!(
            [&one, &other]
                .iter()
                .all(|key| key.decrypt(&file).unwrap() == b"secret")
        );
        assert_eq!(ReaderKey::of_account(&validator).decrypt(&file), None);
        assert_eq!(one.decrypt(&file[..file.len() - 1]), None);

        assert!(
            ReaderId::new([0; 32]).is_none()
                && ReaderId::encrypt(&[ReaderId([0; 32])], b"").is_err()
        );

        let edited = format!("\u{feff}\r\n{}  \r\n", one.to_text().replace('\n', "\r\n"));
        assert_eq!(ReaderKey::parse(&edited).unwrap().id(), one.id());
        assert!(ReaderKey::parse(&(one.to_text() + &other.to_text())).is_none());
    }
}
