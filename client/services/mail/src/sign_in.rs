//! Signs in to an explorer by proving possession of an account's key. The challenge starts with the
//! explorer's URL, so a response is useless at another site.

use wmall_chain_api::{Hex, KeyFile};
use wmall_ledger::{AccountId, encode};
use wmall_rbft::{Checker, PublicKey, Zip215};

const NONCE_SEPARATOR: &str = "/login#";

/// Returns the challenge of the explorer at `url`.
pub fn challenge(url: &str, nonce: &str) -> String {
    format!("{url}{NONCE_SEPARATOR}{nonce:.32}")
}

fn sign_in_digest(challenge: &str, account: &AccountId) -> [u8; 32] {
    blake3::derive_key("wmall 2026 sign-in v1", &encode(&(challenge, account)))
}

/// Signs an explorer's challenge for `account`. Returns the explorer's URL and the response, or `None` if the text is
/// not a challenge. The signature cannot authorise a transaction.
pub fn sign_challenge<'a>(
    challenge: &'a str,
    key: &KeyFile,
    account: &AccountId,
) -> Option<(&'a str, String)> {
    let challenge = challenge.trim();
    let (url, nonce) = challenge.split_once(NONCE_SEPARATOR)?;
    let is_valid = url.starts_with("http")
        && nonce.len() == 32
        && challenge.bytes().all(|byte| byte.is_ascii_graphic());

    let signature = key.sign_bytes(&sign_in_digest(challenge, account)).ok()?;
    let [first, second] =
        [signature.first_chunk()?, signature.last_chunk()?].map(|half| Hex(*half));
    is_valid.then(|| {
        (
            url,
            format!(
                "{}.{}.{first}.{second}",
                account.address(),
                Hex(key.public())
            ),
        )
    })
}

/// Returns the account and the key of a valid response. The caller must check that the key belongs to the account.
pub fn check_response(challenge: &str, response: &str) -> Option<(AccountId, PublicKey)> {
    let response: String = response.split_whitespace().collect();
    let parts = response
        .split('.')
        .map(|part| part.parse::<Hex>().ok().map(|part| part.0))
        .collect::<Option<Vec<_>>>()?;
    let [account, key, first, second] = parts[..] else {
        return None;
    };

    let account = AccountId(account);
    let signature = [first, second].concat().try_into().ok()?;
    Zip215
        .check(&key, &sign_in_digest(challenge, &account), &signature)
        .then_some((account, key))
}
