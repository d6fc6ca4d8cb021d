//! The categories, and the search index that protocol 3 keeps in the state.
//!
//! No query reads that index. Blocks of protocol 3 must still write it, and the upgrade to protocol 4 deletes it.

use std::collections::BTreeSet;

use super::action::Due;
use super::state::{PRODUCTS, Product};
use super::words::{normalised_words, search_key_for_category, search_key_for_word, term_hash};
use crate::modules::prelude::*;

/// The search index. Each key is a term, followed by the [`product_sort_key`] of a product.
const LEGACY_SEARCH_INDEX: Table<Position, ()> = Table::new(MALL_MODULE, "index");
/// The categories that have ever had a product, by term.
pub(super) const CATEGORIES: Table<Position, Category> = Table::new(MALL_MODULE, "categories");
/// An index of the non-empty categories, with the most products first. Each value is the hash of a
/// category's name.
pub(super) const CATEGORIES_BY_SIZE: Table<Position, u64> =
    Table::new(MALL_MODULE, "category-sizes");

/// Maximum number of a product's words that are indexed.
const MAX_INDEXED_WORDS_PER_PRODUCT: usize = 24;
/// Number of entries that one scheduled action deletes.
const INDEX_ENTRIES_PER_DELETION_BATCH: usize = 1024;

/// A category of the storefront.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallCategory")]
pub struct Category {
    /// Its name, as the first of its current products spelled it.
    pub name: String,
    /// Number of listed products.
    pub products: u32,
}

/// Returns the search index term under which all products of `merchant` are filed. For `None`,
/// returns the term under which every product of the mall is filed.
fn search_term_for_shop(merchant: Option<&AccountId>) -> u64 {
    term_hash("shop", merchant.map_or(&[], |merchant| &merchant.0))
}

/// Returns a product's sort key: best rating first, then oldest first. The lower 32 bits are the
/// product's id.
pub(super) fn product_sort_key(product: &Product) -> u64 {
    500u64.saturating_sub(product.ratings.score()) << 32 | u64::from(product.id)
}

fn index_key(term: u64, rank: u64) -> u128 {
    u128::from(term) << 64 | u128::from(rank)
}

fn index_keys_of(product: &Product) -> BTreeSet<u128> {
    let details = &product.details;
    let mut terms = BTreeSet::new();
    let values = details.attributes.iter().map(|attribute| &attribute.value);
    for word in [&details.name, &details.code, &details.category]
        .into_iter()
        .chain(values)
        .flat_map(|text| normalised_words(text))
    {
        if terms.len() < MAX_INDEXED_WORDS_PER_PRODUCT {
            terms.insert(search_key_for_word(&word));
        }
    }

    terms.extend([
        search_key_for_category(&details.category),
        search_term_for_shop(Some(&product.merchant)),
        search_term_for_shop(None),
    ]);
    terms
        .into_iter()
        .map(|term| index_key(term, product_sort_key(product)))
        .collect()
}

/// Adds `change` to the number of products in a category.
fn adjust_category_size(context: &mut Context<'_, '_>, name: &str, change: i32) {
    let term = search_key_for_category(name);
    let at = Position(term.into());
    let by_size = |products: u32| Position(index_key((!products).into(), term));

    let known = context
        .get(&CATEGORIES, &at)
        .filter(|known| known.products > 0);
    known
        .iter()
        .for_each(|known| context.delete(&CATEGORIES_BY_SIZE, &by_size(known.products)));

    let Category { name, products } = known.unwrap_or(Category {
        name: name.into(),
        products: 0,
    });
    let products = products.saturating_add_signed(change);
    if products > 0 {
        context.put(&CATEGORIES_BY_SIZE, &by_size(products), &term);
    }
    context.put(&CATEGORIES, &at, &Category { name, products });
}

/// Stores a product, and updates the index and the categories.
pub(super) fn save_product(context: &mut Context<'_, '_>, product: &Product) {
    let at = Position(product.id.into());
    let before = context.get(&PRODUCTS, &at);
    let listed =
        [before.as_ref(), Some(product)].map(|product| product.filter(|one| !one.skus.is_empty()));

    let [old, new] = listed.map(|product| {
        product
            .filter(|_| !context.is_rule_active(Rule::SearchOutsideState))
            .map(index_keys_of)
            .unwrap_or_default()
    });
    old.difference(&new)
        .for_each(|key| context.delete(&LEGACY_SEARCH_INDEX, &Position(*key)));
    new.difference(&old)
        .for_each(|key| context.put(&LEGACY_SEARCH_INDEX, &Position(*key), &()));

    for (product, change) in listed.into_iter().zip([-1, 1]) {
        product.inspect(|product| adjust_category_size(context, &product.details.category, change));
    }
    context.put(&PRODUCTS, &at, product);
}

/// Deletes one batch of index entries, and schedules another batch if more may remain.
pub(super) fn delete_legacy_index_batch(context: &mut Context<'_, '_>) {
    let part = context.scan(
        &LEGACY_SEARCH_INDEX,
        0..=u128::MAX,
        INDEX_ENTRIES_PER_DELETION_BATCH,
    );
    part.iter()
        .for_each(|(at, ())| context.delete(&LEGACY_SEARCH_INDEX, at));
    if part.len() == INDEX_ENTRIES_PER_DELETION_BATCH {
        context.schedule(context.time, encode(&Due::DropIndex));
    }
}

/// Whether the index has exactly the keys of these products.
pub(super) fn index_matches_products(
    state: Reader<'_>,
    products: &[Product],
) -> Result<bool, StateError> {
    if state.is_active(Rule::SearchOutsideState)? {
        return Ok(true);
    }

    let expected = BTreeSet::from_iter(
        products
            .iter()
            .filter(|one| !one.skus.is_empty())
            .flat_map(index_keys_of),
    );
    Ok(state
        .scan(&LEGACY_SEARCH_INDEX, 0..=u128::MAX, usize::MAX)?
        .into_iter()
        .map(|(key, ())| key.0)
        .eq(expected))
}
