//! The wallet's key: an encrypted file that is created, restored, unlocked and locked through pages.
//!
//! The file has the format of `wmall chain key export`. The seed phrase is the key's 32 bytes as 24 words of BIP 39.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bip39::Mnemonic;
use wmall_chain_api::{KeyFile, SealError};
use wmall_pages::{Block, Document, Field, Form};

use crate::error::{Result, denied, invalid_input, unavailable};
use crate::http::{Params, Reply, Request};
use crate::language::tr;

const MIN_PASSPHRASE_CHARS: usize = 8;

/// Where a wallet's key is.
pub enum KeySource {
    /// In an encrypted file, which the wallet creates if it does not exist.
    Keystore(PathBuf),
    /// In memory: the caller has already loaded the key.
    Plain(Box<KeyFile>),
}

pub(super) struct Keystore {
    file: Option<Arc<Mutex<PathBuf>>>,
    key: Mutex<Option<KeyFile>>,
}

fn seed_phrase_of(key: &KeyFile) -> String {
    Mnemonic::from_entropy(&key.seed())
        .map(|words| words.to_string())
        .unwrap_or_default()
}

/// Reads an English or Chinese seed phrase in any case, with any separators and numbering between its words.
fn key_from_seed_phrase(phrase: &str) -> Result<KeyFile> {
    let is_chinese = |letter: char| ('\u{4e00}'..='\u{9fff}').contains(&letter);
    let phrase = phrase.to_lowercase();
    let words = Vec::from_iter(
        phrase
            .split(|letter: char| !letter.is_alphabetic())
            .flat_map(|run| run.split_inclusive(is_chinese)),
    );
    if words.len() != 24 {
        return Err(invalid_input(tr!(
            "a seed phrase has 24 words, but this has {}",
            words.len()
        )));
    }

    let seed = Mnemonic::parse_normalized(&words.join(" ")).map_err(|why| match why {
        bip39::Error::UnknownWord(at) => {
            invalid_input(tr!("word {} is not a word of seed phrases", at + 1))
        }
        _ => invalid_input("a word is wrong, or the words are in another order"),
    })?;
    seed.to_entropy()
        .try_into()
        .map(KeyFile::of_seed)
        .map_err(|_| invalid_input("the phrase is too short"))
}

/// Writes a new keystore. An existing file is never replaced.
fn create_keystore(file: &Path, key: &KeyFile, form: &Params) -> Result<()> {
    let passphrase = form.0.get("passphrase").map_or("", String::as_str);
    if passphrase.chars().count() < MIN_PASSPHRASE_CHARS {
        return Err(invalid_input(tr!(
            "the passphrase needs at least {} characters",
            MIN_PASSPHRASE_CHARS
        )));
    }
    if form.0.get("again").map(String::as_str) != Some(passphrase) {
        return Err(invalid_input("the two passphrases differ"));
    }

    // A crash or a full disk leaves only the temporary file, never a damaged keystore.
    let part = file.with_extension(format!("part-{:.8}", crate::sign_in::random_token()));
    let sync =
        || std::fs::File::open(std::path::absolute(file)?.parent().unwrap_or(file))?.sync_all();
    let sealed = key.seal(&part, passphrase).map_err(|why| why.to_string());
    let linked = sealed.and_then(|()| {
        std::fs::hard_link(&part, file)
            .and_then(|()| sync())
            .map_err(|why| why.to_string())
    });
    let _ = std::fs::remove_file(&part);

    let hint = "Free some space, or choose another file with wmall wallet open --keystore FILE.";
    linked.map_err(|why| {
        unavailable("local", tr!("cannot write {}: {}", file.display(), why)).with_hint(hint)
    })
}

/// Creates or restores the keystore if there is none, and then opens it, so submitting a form twice
/// is harmless.
fn open_or_create_keystore(file: &Path, action: &str, form: &Params) -> Result<KeyFile> {
    let restored = (action == "restore")
        .then(|| key_from_seed_phrase(form.text("phrase")))
        .transpose()?;
    if !file.exists() && ["create", "restore"].contains(&action) {
        let key = restored
            .clone()
            .map_or_else(KeyFile::generate, Ok)
            .map_err(|why| unavailable("local", why))?;
        create_keystore(file, &key, form)?;
    }

    let hint = "If you have forgotten it, run wmall wallet open --keystore NEW-FILE and restore the wallet from its seed phrase.";
    let key = KeyFile::unseal(file, form.0.get("passphrase").map_or("", String::as_str)).map_err(
        |why| match why {
            SealError::Passphrase(_) => denied("the passphrase is wrong", hint),
            SealError::File(why) => unavailable("local", why).with_hint(hint),
        },
    )?;

    match restored {
        Some(other) if other.public() != key.public() => {
            Err(invalid_input("the keystore already has another key").with_hint(hint))
        }
        _ => Ok(key),
    }
}

fn welcome_page(notice: Vec<Block>) -> Document {
    let passphrases = || {
        let hint = "At least 8 characters. It encrypts your key on this machine.";
        [
            Field::new("password", "passphrase", "New passphrase").hint(hint),
            Field::new("password", "again", "Passphrase again"),
        ]
    };
    let phrase = Field::new("textarea", "phrase", "Seed phrase").hint("The 24 words, in order.");
    let restore = Form::post(
        "/keystore/restore",
        [&[phrase][..], &passphrases()].concat(),
        "Restore wallet",
    );

    let page = Document::new("Welcome");
    (if notice.is_empty() {
        page
    } else {
        page.section("", notice)
    })
    .half(
        "Create a wallet",
        [Block::Form(Form::post(
            "/keystore/create",
            passphrases(),
            "Create wallet",
        ))],
    )
    .half("Restore a wallet", [Block::Form(restore)])
}

fn seed_phrase_page(key: &KeyFile) -> Document {
    let text = "Write these 24 words down in order, and keep them away from this machine. They restore your wallet if \
                the machine or the passphrase is lost. Anyone who has them can spend your points.";
    let blocks = [
        Block::text(text),
        Block::Code("seed_phrase", seed_phrase_of(key)),
        Block::Links(vec![("continue", "/".into())]),
    ];
    Document::new("Your seed phrase").section("", blocks)
}

impl Keystore {
    pub(super) fn new(source: KeySource) -> Self {
        match source {
            KeySource::Keystore(file) => Self {
                file: Some(Arc::new(file.into())),
                key: None.into(),
            },
            KeySource::Plain(key) => Self {
                file: None,
                key: Some(*key).into(),
            },
        }
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the key, unless the wallet is locked.
    pub(super) fn unlocked_key(&self) -> Option<KeyFile> {
        self.key
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    fn set_key(&self, key: Option<KeyFile>) {
        *self.key.lock().unwrap_or_else(PoisonError::into_inner) = key;
    }

    /// Serves the paths under `/keystore`, and every path while the wallet is locked.
    pub(super) async fn respond(&self, request: &Request) -> Result<Reply> {
        let home = || Reply::Redirect("/".into());
        let Some(file) = self.file.clone() else {
            return Ok(home());
        };

        let action = request
            .path
            .strip_prefix("/keystore/")
            .unwrap_or_default()
            .to_string();
        let form = if request.is_post && !action.is_empty() {
            Some(request.read_form().await?)
        } else {
            None
        };

        if form.is_some() && action == "lock" {
            self.set_key(None);
            return Ok(home());
        }

        let wanted = action.clone();
        let (opened, exists) = wmall_tasks::blocking(move || {
            let file = file.lock().unwrap_or_else(PoisonError::into_inner);
            (
                form.map(|form| open_or_create_keystore(&file, &wanted, &form)),
                file.exists(),
            )
        })
        .await
        .map_err(|why| unavailable("internal", why))?;

        let notice = match opened {
            Some(Ok(key)) => {
                self.set_key(Some(key.clone()));
                return Ok(if ["create", "phrase"].contains(&action.as_str()) {
                    seed_phrase_page(&key).into()
                } else {
                    home()
                });
            }
            Some(Err(error)) => error.to_page_blocks().into(),
            None => Vec::new(),
        };

        let (title, path, button) = match action.as_str() {
            _ if !exists => return Ok(welcome_page(notice).into()),
            "phrase" => ("Show your seed phrase", "/keystore/phrase", "Show"),
            _ => ("Unlock your wallet", "/keystore/unlock", "Unlock"),
        };
        let form = Form::post(
            path,
            [Field::new("password", "passphrase", "Passphrase")],
            button,
        );
        Ok(Document::new(title)
            .section("", notice.into_iter().chain([Block::Form(form)]))
            .into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_phrase_ignores_case_and_separators() {
        // A test vector of BIP 39.
        let key = KeyFile::of_seed([0x7f; 32]);
        let phrase = seed_phrase_of(&key);
        assert!(
            phrase.starts_with("legal winner thank year wave") && phrase.ends_with("worth title"),
            "{phrase}"
        );

        let numbered: String = phrase
            .split(' ')
            .enumerate()
            .map(|(at, word)| format!("{}. {word},\r\n", at + 1))
            .collect();
        let chinese = Mnemonic::from_entropy_in(bip39::Language::SimplifiedChinese, &key.seed());
        let chinese = chinese.unwrap().to_string();
        for written in [
            &chinese,
            &chinese.replace(' ', ""),
            &phrase,
            &numbered,
            &format!("\u{feff} {}\u{a0}", phrase.to_uppercase()),
        ] {
            assert_eq!(
                key_from_seed_phrase(written).unwrap().public(),
                key.public()
            );
        }

        for (wrong, reason) in [("winer", "word 2 "), ("", "has 23"), ("zoo", "is wrong")] {
            assert!(
                key_from_seed_phrase(&phrase.replacen("winner", wrong, 1))
                    .err()
                    .unwrap()
                    .reason
                    .contains(reason)
            );
        }
    }
}
