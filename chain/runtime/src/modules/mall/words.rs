//! Splits texts into the words that search matches.
//!
//! The words are part of the state, so these rules are part of the protocol. They use fixed ranges of characters,
//! because the standard library's Unicode tables change between compiler versions.

/// The letters from U+00E0 to U+00FF without their accents.
const UNACCENTED_LATIN: &str = "aaaaaaæceeeeiiiiðnooooo÷ouuuuyþy";

/// Lowercases Latin, Greek and Cyrillic letters, and strips Latin-1 accents.
fn fold_case_and_accents(letter: char) -> char {
    let shifted = |by: u32| char::from_u32(u32::from(letter).saturating_add(by)).unwrap_or(letter);
    let lower = match letter {
        'A'..='Z' | 'À'..='Þ' | 'Α'..='Ω' | 'А'..='Я' => shifted(0x20),
        'Ѐ'..='Џ' => shifted(0x50),
        _ => letter,
    };
    u32::from(lower)
        .checked_sub(0xe0)
        .and_then(|at| UNACCENTED_LATIN.chars().nth(at as usize))
        .unwrap_or(lower)
}

fn is_separator(letter: char) -> bool {
    letter.is_ascii() && !letter.is_ascii_alphanumeric()
        || matches!(letter, '\u{80}'..='¿' | '×' | '÷' | '\u{2000}'..='\u{206f}' | '\u{3000}'..='\u{303f}')
        || matches!(letter, '\u{ff01}'..='\u{ff0f}' | '\u{ff1a}'..='\u{ff20}')
}

/// Whether a character ends a word. An apostrophe does not.
pub(super) fn ends_word(letter: char) -> bool {
    is_separator(letter) && !matches!(letter, '\'' | '’')
}

/// Returns the words of a text, in lower case and without accents or a plural `s`. Chinese and Japanese are written
/// without spaces, so each of their characters is a word.
pub fn normalised_words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    for letter in text.chars() {
        match letter {
            '\'' | '’' | '\u{300}'..='\u{36f}' => {}
            '\u{3040}'..='\u{9fff}' => spaced.extend([' ', letter, ' ']),
            _ if is_separator(letter) => spaced.push(' '),
            _ => spaced.push(fold_case_and_accents(letter)),
        }
    }

    let is_stem = |stem: &&str| stem.len() > 2 && !stem.ends_with('s');
    let singular = |word: &str| {
        word.strip_suffix('s')
            .filter(is_stem)
            .unwrap_or(word)
            .into()
    };
    spaced
        .split(' ')
        .filter(|word| !word.is_empty())
        .map(singular)
        .collect()
}

/// Normalises a keyword for the advertising auctions of protocol 4 and later. A keyword is one
/// word, or a sequence of Chinese or Japanese characters without spaces.
pub(super) fn normalise_keyword(text: &str) -> Option<String> {
    let narrow = |letter| match letter {
        '\u{ff01}'..='\u{ff5e}' => char::from(u32::from(letter).saturating_sub(0xfee0) as u8),
        _ => letter,
    };
    let text = String::from_iter(text.chars().map(narrow));
    let words = normalised_words(&text);
    let is_joined = text
        .split(ends_word)
        .filter(|part| !self::normalised_words(part).is_empty())
        .count()
        == 1;
    is_joined.then(|| words.concat())
}

/// Returns the key in the search index of a word, or of another `kind` of term.
pub(super) fn term_hash(kind: &str, text: &[u8]) -> u64 {
    let hash = blake3::derive_key(
        "wmall 2026 search term v1",
        &[kind.as_bytes(), b":", text].concat(),
    );
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

pub(super) fn search_key_for_word(word: &str) -> u64 {
    term_hash("word", word.as_bytes())
}

pub(super) fn search_key_for_category(category: &str) -> u64 {
    term_hash("category", normalised_words(category).join(" ").as_bytes())
}

#[cfg(test)]
mod tests {
    #[test]
    fn spelling_does_not_change_the_words() {
        for (text, expected) in [
            (
                "Children's MUGS, 2×250ml (gas, glass)",
                "children mug 2 250ml gas glass",
            ),
            ("THÉ—Crème the\u{301}", "the creme the"),
            ("ЧАЙ Ёлка ΤΣΑΙ", "чай ёлка τσαι"),
            ("绿茶，tea", "绿 茶 tea"),
            (" - ", ""),
        ] {
            assert_eq!(super::normalised_words(text).join(" "), expected);
        }
    }
}
