//! Writes the importer's messages in its caller's language. The explorer has the catalogue.

use std::cell::Cell;

type Translate = fn(&str) -> &str;

thread_local! {
    static TRANSLATE: Cell<Translate> = const { Cell::new(|english| english) };
}

/// Runs `read` on this thread, with its messages translated. Internal and unstable.
#[doc(hidden)]
pub fn with_translation<T>(translate: Translate, read: impl FnOnce() -> T) -> T {
    let previous = TRANSLATE.replace(translate);
    let result = read();
    TRANSLATE.set(previous);
    result
}

/// Returns a text without a translation unchanged.
pub(crate) fn translate(english: &str) -> &str {
    TRANSLATE.get()(english)
}

/// Like `format!` with plain `{}`, in the caller's language.
macro_rules! tr {
    ($template:literal $(, $value:expr)* $(,)?) => {
        wmall_pages::translation::fill_placeholders($crate::language::translate($template), &[$(ToString::to_string(&$value)),*])
    };
}
pub(crate) use tr;
