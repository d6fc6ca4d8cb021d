//! Signing in to an explorer: the browser gets a challenge, and the user's key signs it somewhere else.
//!
//! The challenge starts with the explorer's URL, so a response is useless at another site.
//! Challenges and sessions are cookies, authenticated with a per-process secret, so there is no
//! server-side table that callers could fill.

use wmall_chain_api::Hex;
use wmall_ledger::encode;
use wmall_mail::challenge;
use wmall_runtime::random;

pub(crate) fn random_token() -> String {
    Hex(random::bytes()).to_string()
}

/// Compares two secrets in constant time.
pub(crate) fn secrets_match(one: &str, other: &str) -> bool {
    blake3::hash(one.as_bytes()) == blake3::hash(other.as_bytes())
}

pub(crate) fn new_challenge(url: &str) -> String {
    challenge(url, &random_token())
}

/// Authenticates the values of cookies.
pub(crate) struct CookieSigner([u8; 32]);

impl CookieSigner {
    pub(crate) fn new() -> Self {
        Self(random::bytes())
    }

    /// Returns a signed cookie value that carries `text` and is valid for `purpose` until
    /// `until_ms`.
    pub(crate) fn sign(&self, purpose: &str, text: &str, until_ms: u64) -> String {
        format!(
            "{until_ms}~{}~{text}",
            blake3::keyed_hash(&self.0, &encode(&(purpose, text, until_ms)))
        )
    }

    /// Returns a cookie's text if the cookie was signed for `purpose` and has not expired.
    pub(crate) fn verify<'a>(
        &self,
        purpose: &str,
        cookie: &'a str,
        now_ms: u64,
    ) -> Option<&'a str> {
        let [until, _, text] = Vec::from_iter(cookie.splitn(3, '~'))[..] else {
            return None;
        };
        let until_ms = until.parse().ok().filter(|until| now_ms < *until)?;
        secrets_match(&self.sign(purpose, text, until_ms), cookie).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_api::KeyFile;
    use wmall_ledger::AccountId;
    use wmall_mail::{check_response, sign_challenge};

    use super::*;

    #[test]
    fn response_is_bound_to_challenge_site_and_account() {
        let key = KeyFile::of_seed([1; 32]);
        let challenge = new_challenge("https://a.example");
        let (url, response) = sign_challenge(&challenge, &key, &key.account()).unwrap();
        assert_eq!(url, "https://a.example");
        assert_eq!(
            check_response(&challenge, &format!(" {response}\r\n")),
            Some((key.account(), key.public()))
        );

        assert_eq!(check_response(&new_challenge(url), &response), None);
        assert_eq!(
            check_response(&challenge.replace("//a.", "//b."), &response),
            None
        );
        let other = response.replace(&key.account().address(), &AccountId([2; 32]).address());
        assert_eq!(check_response(&challenge, &other), None);
        assert_eq!(sign_challenge("pay me", &key, &key.account()), None);
    }

    #[test]
    fn cookie_is_bound_to_purpose_process_and_expiry() {
        let seal = CookieSigner::new();
        let cookie = seal.sign("session", "a~b", 10);
        assert_eq!(seal.verify("session", &cookie, 9), Some("a~b"));
        assert_eq!(seal.verify("session", &cookie, 10), None);
        assert_eq!(seal.verify("challenge", &cookie, 9), None);
        assert_eq!(
            seal.verify("session", &cookie.replace("a~b", "a~c"), 9),
            None
        );
        assert_eq!(seal.verify("session", &format!("9{cookie}"), 11), None);
        assert_eq!(CookieSigner::new().verify("session", &cookie, 9), None);
    }
}
