//! Keys and signatures on secp256k1.

use std::path::Path;

use k256::ecdsa::{RecoveryId, Signature, SigningKey, VerifyingKey};
use wmall_chain_api::Hex;
use wmall_chain_base::{read_secret, write_secret};
use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::abi::to_address;
use crate::error::{EvmError, Result, invalid_error};

const KEY_FILE_HEADER: &str = "wmall evm secret key 1";
/// The number that Ethereum adds to an ECDSA recovery id to form a signature's `v` byte.
pub(crate) const SIGNATURE_RECOVERY_ID_OFFSET: u8 = 27;

/// The secret key of an account on an EVM chain.
#[derive(Clone)]
pub struct EvmKey(SigningKey);

fn address_of(key: &VerifyingKey) -> EvmAddress {
    to_address(keccak(&key.to_sec1_point(false).as_bytes()[1..]))
}

/// Recovers the signer's address. Returns `None` unless the signature has the canonical form that
/// the token contract accepts.
pub(crate) fn recover_signer_address(digest: &[u8; 32], signature: &[u8]) -> Option<EvmAddress> {
    let (id, pair) = signature.split_last()?;
    let id = RecoveryId::from_byte(
        id.checked_sub(SIGNATURE_RECOVERY_ID_OFFSET)
            .filter(|id| *id < 2)?,
    )?;
    let pair = Signature::from_slice(pair)
        .ok()
        .filter(|pair| pair.normalize_s() == *pair)?;
    VerifyingKey::recover_from_prehash(digest, &pair, id)
        .ok()
        .as_ref()
        .map(address_of)
}

impl EvmKey {
    fn from_secret(secret: [u8; 32]) -> Result<Self> {
        SigningKey::from_slice(&secret)
            .map(Self)
            .map_err(|_| invalid_error("these digits are not a secp256k1 key"))
    }

    /// Generates a random key.
    pub fn generate() -> Result<Self> {
        Self::from_secret(wmall_runtime::random::bytes())
    }

    /// Reads a key file. Rejects a file that other users can access.
    pub fn load(file: &Path) -> Result<Self> {
        let why =
            "this is not an EVM key file; `wmall evm key import` creates one from a wallet's key";
        Self::from_secret(read_secret(file, KEY_FILE_HEADER, why).map_err(invalid_error)?)
    }

    /// Writes the key to a new file with mode 0600.
    pub fn save(&self, file: &Path) -> Result<()> {
        write_secret(file, KEY_FILE_HEADER, self.0.to_bytes().into()).map_err(invalid_error)
    }

    /// Returns the key's account.
    pub fn address(&self) -> EvmAddress {
        address_of(self.0.verifying_key())
    }

    /// Signs a digest deterministically, and returns the concatenation of `r`, `s` and `v`.
    pub fn sign(&self, digest: &[u8; 32]) -> Vec<u8> {
        let (pair, id) = self.0.sign_prehash_recoverable(digest);
        [
            &pair.to_bytes()[..],
            &[id.to_byte() + SIGNATURE_RECOVERY_ID_OFFSET],
        ]
        .concat()
    }
}

/// Parses the 64 hexadecimal digits that wallets export.
impl std::str::FromStr for EvmKey {
    type Err = EvmError;

    fn from_str(text: &str) -> Result<Self> {
        let secret = text
            .trim()
            .to_ascii_lowercase()
            .trim_start_matches("0x")
            .parse::<Hex>();
        Self::from_secret(
            secret
                .map_err(|_| invalid_error("an EVM secret key is 64 hexadecimal digits"))?
                .0,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_accepts_only_canonical_signatures() {
        let key: EvmKey = format!("0x{:064x}\r\n", 1).parse().unwrap();
        assert_eq!(
            key.address().to_string(),
            "0x7E5F4552091A69125d5DfCb7b8C2659029395Bdf"
        );

        let signature = key.sign(&[7; 32]);
        assert_eq!(
            recover_signer_address(&[7; 32], &signature),
            Some(key.address())
        );

        let pair = Signature::from_slice(&signature[..64]).unwrap();
        let mirrored = Signature::from_scalars(pair.r(), -pair.s()).unwrap();
        assert_eq!(
            recover_signer_address(
                &[7; 32],
                &[&mirrored.to_bytes()[..], &[55 - signature[64]]].concat()
            ),
            None
        );
    }
}
