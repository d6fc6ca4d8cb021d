//! Session proofs, which tell apart callers that share one visitor access token. Each caller sends
//! a signature to prove that it holds its own session key.

use wmall_rbft::{Checker, PublicKey, Signature, Zip215};

use crate::encoded::Hex;
use crate::key_file::KeyFile;

/// The HTTP header that carries the proof.
pub const SESSION_HEADER: &str = "wmall-session";

fn session_signing_digest(chain: Hex) -> [u8; 32] {
    blake3::derive_key("wmall 2026 session v1", &chain.0)
}

/// Returns the header's value: the public key and its signature, in hexadecimal.
pub fn prove_session(key: &KeyFile, chain: Hex) -> Result<String, crate::SigningError> {
    let signature = key.sign_bytes(&session_signing_digest(chain))?;
    let proof = [&key.public()[..], &signature[..]].concat();
    Ok(proof.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// Returns the key that has signed a proof for this chain, or `None` if the proof is invalid.
pub fn verify_session(proof: &str, chain: Hex) -> Option<PublicKey> {
    let part = |index: usize| {
        Some(
            proof
                .get(64 * index..64 * (index + 1))?
                .parse::<Hex>()
                .ok()?
                .0,
        )
    };
    let key = part(0)?;
    let signature = Signature::try_from([part(1)?, part(2)?].concat()).ok()?;

    Zip215
        .check(&key, &session_signing_digest(chain), &signature)
        .then_some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_holds_for_one_key_and_one_chain() {
        let key = KeyFile::generate().unwrap();
        let proof = prove_session(&key, Hex([7; 32])).unwrap();
        assert_eq!(verify_session(&proof, Hex([7; 32])), Some(key.public()));
        assert_eq!(verify_session(&proof, Hex([8; 32])), None);
        assert_eq!(verify_session(&proof[..191], Hex([7; 32])), None);

        let other = Hex(KeyFile::generate().unwrap().public());
        assert_eq!(
            verify_session(&format!("{other}{}", &proof[64..]), Hex([7; 32])),
            None
        );
    }
}
