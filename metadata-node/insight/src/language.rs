//! Selects the language of reports. `zh.tsv` maps each English text to Simplified Chinese.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use wmall_pages::translation::{fill_placeholders, prefers_chinese};

static CHINESE: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    include_str!("../zh.tsv")
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .collect()
});

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Language {
    English,
    Chinese,
}

thread_local! {
    static CURRENT: Cell<Language> = const { Cell::new(Language::English) };
}

impl Language {
    /// Runs `render` with this language selected on the current thread.
    pub fn apply<T>(self, render: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(self);
        let result = render();
        CURRENT.set(before);
        result
    }
}

pub fn is_chinese() -> bool {
    CURRENT.get() == Language::Chinese
}

/// Returns the translation of a text or a finding's code, unless the language is English.
pub fn translation(key: &str) -> Option<&'static str> {
    is_chinese().then(|| CHINESE.get(key).copied()).flatten()
}

/// Translates a built-in text into the current language. Never pass text that a user supplied.
pub fn word(english: &str) -> &str {
    translation(english).unwrap_or(english)
}

/// Like `format!` with plain `{}`, in the current language.
#[macro_export]
macro_rules! tr {
    ($template:literal $(, $value:expr)* $(,)?) => {
        $crate::language::fill_placeholders($crate::language::word($template), &[$(ToString::to_string(&$value)),*])
    };
}
