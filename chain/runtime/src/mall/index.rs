//! The search index: for each term, the products that have it, best rated first.
//!
//! All lists have the same order, so a search intersects them by seeking, and stops once it has a page. Its cost
//! depends on how often the terms occur together, and not on the size of the catalogue.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::{AccountId, Context, Position, Reader, StateError, Table};

use super::state::{PRODUCTS, Product};
use super::words::{category_term, term, word_term, words};
use crate::point::MALL_MODULE;

/// A term, followed by the [`rank`] of a product.
const INDEX: Table<Position, ()> = Table::new(MALL_MODULE, "index");
/// The categories that have ever had a product, by term.
pub(super) const CATEGORIES: Table<Position, Category> = Table::new(MALL_MODULE, "categories");
/// The terms of the categories that have a product, largest first.
pub(super) const BY_SIZE: Table<Position, u64> = Table::new(MALL_MODULE, "category-sizes");

/// Maximum number of a product's words that are indexed.
const MAX_WORDS: usize = 24;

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
    let (details, mut terms) = (&product.details, BTreeSet::new());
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
    let (at, by_size) = (Position(term.into()), |products: u32| Position(key((!products).into(), term)));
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

/// Finds the products that have all of some terms, in order of rank.
pub(super) struct Matches<'a> {
    pub(super) state: Reader<'a>,
    pub(super) terms: Vec<u64>,
    /// The rank at which the search continues, or `None` at the end.
    pub(super) from: Option<u64>,
    /// The number of seeks that the search may still make.
    pub(super) seeks: usize,
}

impl Matches<'_> {
    /// Returns the id of the next product, or `None` at the end and when the seeks are used up.
    pub(super) fn next_product(&mut self) -> Result<Option<u32>, StateError> {
        let mut agreeing = 0usize;
        for term in self.terms.iter().cycle() {
            let Some((from, seeks)) = self.from.zip(self.seeks.checked_sub(1)) else { break };
            let found = self.state.scan(&INDEX, key(*term, from)..=key(*term, u64::MAX), 1)?.pop();
            (self.from, self.seeks) = (found.map(|(Position(key), ())| key as u64), seeks);
            agreeing = if self.from == Some(from) { agreeing.saturating_add(1) } else { 1 };
            if let Some(rank) = self.from.filter(|_| agreeing == self.terms.len()) {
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
