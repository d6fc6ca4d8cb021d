//! The search index: for each term, the products that have it, best rated first.
//!
//! All lists have the same order, so a search intersects them by seeking, and stops once it has a page. Only a
//! search with less than a page of results reads a list to its end.

use std::collections::{BTreeSet, VecDeque};

use super::state::{PRODUCTS, Product};
use super::words::{category_term, term, word_term, words};
use crate::modules::prelude::*;

/// A term, followed by the [`rank`] of a product.
const INDEX: Table<Position, ()> = Table::new(MALL_MODULE, "index");
/// The categories that have ever had a product, by term.
pub(super) const CATEGORIES: Table<Position, Category> = Table::new(MALL_MODULE, "categories");
/// The terms of the categories that have a product, largest first.
pub(super) const BY_SIZE: Table<Position, u64> = Table::new(MALL_MODULE, "category-sizes");

/// Maximum number of a product's words that are indexed.
const MAX_WORDS: usize = 24;
/// Number of entries per read of the index. Neighbouring entries share a page of the state, so they cost little.
const READ_AHEAD: usize = 64;

/// A category of the storefront.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallCategory")]
pub struct Category {
    /// Its name, as the first of its current products spelled it.
    pub name: String,
    /// Number of listed products.
    pub products: u32,
}

/// Returns the term that all products of a shop have, or without a shop the term that every product has.
pub(super) fn shop_term(merchant: Option<&AccountId>) -> u64 {
    term("shop", merchant.map_or(&[], |merchant| &merchant.0))
}

/// Sorts by rating, and then by age. The lower half is the product's id.
fn rank(product: &Product) -> u64 {
    500u64.saturating_sub(product.ratings.score()) << 32 | u64::from(product.id)
}

fn key(term: u64, rank: u64) -> u128 {
    u128::from(term) << 64 | u128::from(rank)
}

fn keys(product: &Product) -> BTreeSet<u128> {
    let details = &product.details;
    let mut terms = BTreeSet::new();
    let values = details.attributes.iter().map(|attribute| &attribute.value);
    for word in [&details.name, &details.code, &details.category]
        .into_iter()
        .chain(values)
        .flat_map(|text| words(text))
    {
        if terms.len() < MAX_WORDS {
            terms.insert(word_term(&word));
        }
    }
    terms.extend([category_term(&details.category), shop_term(Some(&product.merchant)), shop_term(None)]);
    terms.into_iter().map(|term| key(term, rank(product))).collect()
}

fn count(context: &mut Context<'_, '_>, name: &str, change: i32) {
    let term = category_term(name);
    let at = Position(term.into());
    let by_size = |products: u32| Position(key((!products).into(), term));
    let known = context.get(&CATEGORIES, &at).filter(|known| known.products > 0);
    known.iter().for_each(|known| context.delete(&BY_SIZE, &by_size(known.products)));
    let Category { name, products } = known.unwrap_or(Category { name: name.into(), products: 0 });
    let products = products.saturating_add_signed(change);
    if products > 0 {
        context.put(&BY_SIZE, &by_size(products), &term);
    }
    context.put(&CATEGORIES, &at, &Category { name, products });
}

/// Stores a product, and updates the index and the categories.
pub(super) fn save(context: &mut Context<'_, '_>, product: &Product) {
    let at = Position(product.id.into());
    let before = context.get(&PRODUCTS, &at);
    let listed = [before.as_ref(), Some(product)].map(|product| product.filter(|one| !one.skus.is_empty()));
    let [old, new] = listed.map(|product| product.map(keys).unwrap_or_default());
    old.difference(&new).for_each(|key| context.delete(&INDEX, &Position(*key)));
    new.difference(&old).for_each(|key| context.put(&INDEX, &Position(*key), &()));
    for (product, change) in listed.into_iter().zip([-1, 1]) {
        product.inspect(|product| count(context, &product.details.category, change));
    }
    context.put(&PRODUCTS, &at, product);
}

/// The part of one term's list that a search has read ahead.
pub(super) struct Postings {
    term: u64,
    ranks: VecDeque<u64>,
    /// Whether the list ends with `ranks`.
    is_complete: bool,
}

impl Postings {
    pub(super) fn of(term: u64) -> Self {
        Self { term, ranks: VecDeque::new(), is_complete: false }
    }
}

/// Finds the products that have all of some terms, in order of rank.
pub(super) struct Matches<'a> {
    pub(super) state: Reader<'a>,
    pub(super) lists: Vec<Postings>,
    /// The rank at which the search continues, or `None` at the end.
    pub(super) from: Option<u64>,
    /// The number of reads that the search may still make.
    pub(super) reads: usize,
}

impl Matches<'_> {
    /// Returns the id of the next product, or `None` at the end and when the reads are used up.
    pub(super) fn next_product(&mut self) -> Result<Option<u32>, StateError> {
        let mut agreeing = 0usize;
        let count = self.lists.len();
        for at in (0..count).cycle() {
            let Some((from, list)) = self.from.zip(self.lists.get_mut(at)).filter(|_| self.reads > 0) else {
                break;
            };
            list.ranks.drain(..list.ranks.partition_point(|rank| *rank < from));
            if list.ranks.is_empty() && !list.is_complete {
                let found =
                    self.state.scan(&INDEX, key(list.term, from)..=key(list.term, u64::MAX), READ_AHEAD)?;
                (list.is_complete, self.reads) = (found.len() < READ_AHEAD, self.reads.saturating_sub(1));
                list.ranks.extend(found.into_iter().map(|(Position(key), ())| key as u64));
            }
            self.from = list.ranks.front().copied();
            agreeing = if self.from == Some(from) { agreeing.saturating_add(1) } else { 1 };
            if let Some(rank) = self.from.filter(|_| agreeing == count) {
                self.from = rank.checked_add(1);
                return Ok(Some(rank as u32));
            }
        }
        Ok(None)
    }
}

/// Whether the index has exactly the keys of these products.
pub(super) fn is_consistent(state: Reader<'_>, products: &[Product]) -> Result<bool, StateError> {
    let expected = BTreeSet::from_iter(products.iter().filter(|one| !one.skus.is_empty()).flat_map(keys));
    Ok(state.scan(&INDEX, 0..=u128::MAX, usize::MAX)?.into_iter().map(|(key, ())| key.0).eq(expected))
}
