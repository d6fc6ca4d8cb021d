//! An access token that a node's key has signed, so that no other node needs a copy of its hash. Internal and unstable.

use std::fmt;
use std::str::FromStr;

use data_encoding::BASE64URL_NOPAD;
use wmall_ledger::{decode, encode};
use wmall_rbft::{ChainId, Checker, PublicKey, Signature, Signer, Zip215};

use crate::token::TokenRole;

const PREFIX: &str = "wmallt1";
/// The line of a token file that admits the tokens of all validators.
pub const ACCEPT_SIGNED_LINE: &str = "accept signed";

/// A token, whose signature is its secret.
pub struct SignedToken {
    /// The key that has signed.
    pub issuer: PublicKey,
    /// The name of the program or person that uses the token.
    pub name: String,
    role: String,
    signature: Signature,
}

impl SignedToken {
    /// Signs a token for one chain.
    pub fn sign(
        chain: &ChainId,
        issuer: PublicKey,
        name: &str,
        role: TokenRole,
        signer: &dyn Signer,
    ) -> Self {
        let mut token = Self {
            issuer,
            name: name.into(),
            role: role.to_word(),
            signature: [0; 64],
        };
        token.signature = signer.sign(&token.digest(chain));
        token
    }

    fn digest(&self, chain: &ChainId) -> [u8; 32] {
        let content = encode(&(chain.0.0, self.issuer, &self.name, &self.role));
        blake3::derive_key("wmall 2027 signed token v1", &content)
    }

    /// Returns the role, if the issuer has signed the token for this chain.
    pub fn verify(&self, chain: &ChainId) -> Option<TokenRole> {
        let is_signed = Zip215.check(&self.issuer, &self.digest(chain), &self.signature);
        TokenRole::from_word(&self.role).filter(|_| is_signed)
    }

    /// Returns the line of a token file that rejects the signed tokens with this name.
    pub fn revocation_line(name: &str) -> String {
        format!("revoked {name}")
    }

    /// Returns the names that a token file revokes. Any whitespace separates the words of a line.
    pub fn revoked_names(token_file: &str) -> impl Iterator<Item = &str> {
        let words = token_file
            .lines()
            .map(|line| Vec::from_iter(line.split_whitespace()));
        words.filter_map(|words| match words[..] {
            ["revoked", name] => Some(name),
            _ => None,
        })
    }

    /// Returns whether a token file revokes the signed tokens with this name.
    pub fn is_revoked_in(token_file: &str, name: &str) -> bool {
        Self::revoked_names(token_file).any(|revoked| revoked == name)
    }
}

impl fmt::Display for SignedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = encode(&(self.issuer, &self.name, &self.role, self.signature));
        write!(f, "{PREFIX}{}", BASE64URL_NOPAD.encode(&bytes))
    }
}

impl FromStr for SignedToken {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let encoded = text.trim().strip_prefix(PREFIX).ok_or(())?;
        let bytes = BASE64URL_NOPAD.decode(encoded.as_bytes()).map_err(drop)?;
        let (issuer, name, role, signature) = decode(&bytes).map_err(drop)?;
        Ok(Self {
            issuer,
            name,
            role,
            signature,
        })
    }
}

#[cfg(test)]
mod tests {
    use wmall_rbft::Digest;

    use super::*;
    use crate::KeyFile;

    #[test]
    fn signature_covers_chain_name_and_role() {
        let chain = ChainId(Digest([1; 32]));
        let key = KeyFile::of_seed([7; 32]);
        let role = TokenRole::Holder(key.account());
        let text = SignedToken::sign(&chain, key.public(), "shop", role, &key.signer()).to_string();
        let token = || format!("{text}\r\n").parse::<SignedToken>().unwrap();

        assert_eq!(token().verify(&chain), Some(role));
        assert_eq!(token().verify(&ChainId(Digest([2; 32]))), None);

        let changes: [fn(&mut SignedToken); 2] = [
            |forged| forged.name = "till".into(),
            |forged| forged.role = "operator".into(),
        ];
        for change in changes {
            let mut forged = token();
            change(&mut forged);
            assert_eq!(forged.verify(&chain), None);
        }
    }
}
