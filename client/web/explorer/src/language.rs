//! The language of the request that a task serves. `assets/zh.tsv` has each English text with its Simplified Chinese.
//!
//! The page's template translates titles, labels and paragraphs. Code translates the rest: a cell's words with [`translate_text`],
//! and a text that contains values with [`tr`].

use std::collections::BTreeMap;
use std::sync::LazyLock;

use wmall_chain_runtime::Message;
use wmall_pages::Language;
pub(crate) use wmall_pages::translation::prefers_chinese;

static CHINESE_TRANSLATIONS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    include_str!("../assets/zh.tsv")
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .collect()
});

tokio::task_local! {
    pub(crate) static IS_CHINESE: bool;
}

pub(crate) fn is_chinese() -> bool {
    IS_CHINESE.try_with(|is| *is).unwrap_or(false)
}

pub(crate) fn request_language() -> Language {
    Language {
        tag: if is_chinese() { "zh-Hans" } else { "en" },
        translate: translate_text,
    }
}

/// Translates a text into the request's language. A text without a translation is returned
/// unchanged.
pub(crate) fn translate_text(english: &str) -> &str {
    is_chinese()
        .then(|| CHINESE_TRANSLATIONS.get(english).copied())
        .flatten()
        .unwrap_or(english)
}

/// Protects a user's text from translation. The page template translates every title, paragraph and
/// option that matches a known English text, so such a text gets an invisible character (U+2060)
/// appended.
pub(crate) fn protect_from_translation(text: &str) -> String {
    if translate_text(text) == text {
        text.into()
    } else {
        format!("{text}\u{2060}")
    }
}

/// Translates a message's template, and leaves its arguments unchanged.
pub(crate) fn translate_message(english: &Message) -> Message {
    Message {
        template: translate_text(&english.template).to_string().into(),
        arguments: english.arguments.clone(),
    }
}

/// Translates a template and fills it in.
pub(crate) fn translate_and_fill(template: &str, values: &[String]) -> String {
    wmall_pages::translation::fill_placeholders(translate_text(template), values)
}

/// Runs the importer on a blocking thread, with its messages in the request's language.
pub(crate) async fn run_importer<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, impl ToString> {
    let is_chinese = is_chinese();
    wmall_tasks::blocking(move || {
        IS_CHINESE.sync_scope(is_chinese, || {
            wmall_till::with_translation(translate_text, read)
        })
    })
    .await
}

/// Like `format!` with plain `{}`, in the request's language.
macro_rules! tr {
    ($template:literal $(, $value:expr)* $(,)?) => { $crate::language::translate_and_fill($template, &[$(ToString::to_string(&$value)),*]) };
}
pub(crate) use tr;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_weighted_known_language_wins() {
        let headers = [
            "zh-CN,zh;q=0.9,en;q=0.8",
            "fr, ZH-tw;q=0.5",
            "en;q=0.1,zh",
            "en,zh",
            "zh;q=0",
            "de",
            "",
        ];
        assert_eq!(
            headers.map(prefers_chinese),
            [true, true, true, false, false, false, false]
        );
    }

    #[test]
    fn translations_keep_placeholders_and_user_text() {
        let placeholders = |text: &str| {
            let names = text
                .split('{')
                .skip(1)
                .map(|piece| piece.split_once('}').unwrap().0)
                .enumerate();
            std::collections::BTreeSet::from_iter(names.map(|(at, name)| {
                if name.is_empty() {
                    at.to_string()
                } else {
                    name.into()
                }
            }))
        };

        CHINESE_TRANSLATIONS.iter().for_each(|(english, chinese)| {
            assert_eq!(placeholders(english), placeholders(chinese), "{english}")
        });

        IS_CHINESE.sync_scope(true, || {
            assert_eq!(tr!("Order {}", "Orders {}"), "订单 Orders {}");
            assert!(
                translate_text(&protect_from_translation("Orders")).starts_with("Orders")
                    && translate_text("Orders") == "订单"
            );
        });
    }
}
