//! Decides which products a search matches. None of this is part of the state, so a release can change it.
//!
//! Chinese and Japanese have no spaces, so their search terms are single characters and pairs of
//! adjacent characters. A product matches if it has every character of the query, and at least one
//! of each two overlapping pairs. 绿茶 therefore misses 绿色茶几, while 龙井茶 finds 龙井绿茶.

use std::collections::BTreeSet;

use unicode_normalization::UnicodeNormalization;

use super::rules::MAX_CODE;
use super::state::{PRODUCTS, Product};
use super::words::{normalised_words, search_key_for_category};
use crate::modules::prelude::*;

/// Maximum length of a search in characters.
pub(super) const MAX_QUERY_CHARS: usize = 256;
/// Maximum number of words or Chinese characters that count in a search.
const MAX_QUERY_WORDS: usize = 16;
/// The term that every product has. It cannot collide with a word, because no word contains `§`.
const MATCH_ALL_TERM: &str = "§";

/// Alternative terms, of which a product must have at least one. The only ASCII characters in a
/// term are letters and digits.
pub type Clause = Vec<String>;

/// Finds products by their [terms](Product::search_terms).
pub trait SearchIndex {
    /// Returns the first `max` [ranks](Product::search_rank), from `from` on, of the products that meet all clauses.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the index cannot be read.
    fn find(&self, clauses: &[Clause], from: u64, max: usize) -> Result<Vec<u64>, StateError>;
}

/// Reads every product, for callers without an index.
impl SearchIndex for Reader<'_> {
    fn find(&self, clauses: &[Clause], from: u64, max: usize) -> StateReadResult<Vec<u64>> {
        let matches = |product: &&Product| {
            let terms = product.search_terms();
            clauses
                .iter()
                .all(|clause| clause.iter().any(|term| terms.contains(term)))
        };
        let ranks = BTreeSet::from_iter(
            read_all_values(*self, &PRODUCTS)?
                .iter()
                .filter(matches)
                .map(Product::search_rank),
        );
        Ok(ranks.range(from..).take(max).copied().collect())
    }
}

/// Normalises case and character width, splits the text at separators, and returns the words of
/// each piece. A piece has several words if it contains Chinese or Japanese characters, which count
/// as one word each.
fn split_into_word_runs(text: &str) -> Vec<Vec<String>> {
    let folded = String::from_iter(text.nfkc().flat_map(char::to_lowercase));
    folded
        .split(super::words::ends_word)
        .map(normalised_words)
        .filter(|run| !run.is_empty())
        .collect()
}

/// Like `split_into_word_runs`, but truncated to `MAX_QUERY_CHARS` characters and `MAX_QUERY_WORDS` words.
fn query_word_runs(text: &str) -> Vec<Vec<String>> {
    let mut all = split_into_word_runs(&String::from_iter(text.chars().take(MAX_QUERY_CHARS)));
    let mut left = MAX_QUERY_WORDS;
    for run in &mut all {
        run.truncate(left);
        left = left.saturating_sub(run.len());
    }
    all
}

/// Returns the pairs of neighbours in each sequence of Chinese or Japanese characters.
fn cjk_bigrams(run: &[String]) -> impl Iterator<Item = Vec<String>> {
    run.split(|word| !word.starts_with(|letter| ('\u{3040}'..='\u{9fff}').contains(&letter)))
        .map(|characters| characters.windows(2).map(<[String]>::concat).collect())
}

fn category_and_shop_search_terms(
    category: Option<u64>,
    merchant: Option<AccountId>,
) -> impl Iterator<Item = String> {
    category
        .map(|term| format!("§c{term}"))
        .into_iter()
        .chain(merchant.map(|merchant| format!("§s{merchant}")))
}

impl Product {
    /// Returns the product's place in search results, lowest first. The lower 32 bits are its id.
    pub fn search_rank(&self) -> u64 {
        super::index::product_sort_key(self)
    }

    /// Returns the terms by which a search finds the product. A delisted product has none.
    pub fn search_terms(&self) -> BTreeSet<String> {
        let details = &self.details;
        if self.skus.is_empty() {
            return BTreeSet::new();
        }

        let mut terms = BTreeSet::from([MATCH_ALL_TERM.into()]);
        terms.extend(category_and_shop_search_terms(
            Some(search_key_for_category(&details.category)),
            Some(self.merchant),
        ));

        let values = details.attributes.iter().map(|attribute| &attribute.value);
        for run in [&details.name, &details.code, &details.category]
            .into_iter()
            .chain(values)
            .flat_map(|text| split_into_word_runs(text))
        {
            terms.extend(cjk_bigrams(&run).flatten());
            terms.extend(run);
        }
        terms
    }
}

/// Translates a search into clauses, all of which a product must meet.
pub(super) fn query_clauses(
    text: &str,
    category: Option<u64>,
    merchant: Option<AccountId>,
) -> Vec<Clause> {
    let mut all =
        Vec::from_iter(category_and_shop_search_terms(category, merchant).map(|term| vec![term]));
    for run in query_word_runs(text) {
        for pairs in cjk_bigrams(&run) {
            all.extend(
                pairs
                    .windows(pairs.len().clamp(1, 2))
                    .map(<[String]>::to_vec),
            );
        }
        all.extend(run.into_iter().map(|word| vec![word]));
    }

    if all.is_empty() {
        vec![vec![MATCH_ALL_TERM.into()]]
    } else {
        all
    }
}

/// Returns the keywords that a search contains.
pub(super) fn keywords(text: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from_iter(
        normalised_words(&String::from_iter(text.chars().take(MAX_QUERY_CHARS)))
            .into_iter()
            .take(MAX_QUERY_WORDS),
    );
    for run in query_word_runs(text) {
        all.extend(
            (1..=run.len())
                .flat_map(|length| run.windows(length))
                .map(<[String]>::concat),
        );
    }

    all.retain(|keyword| keyword.len() <= MAX_CODE);
    all
}
