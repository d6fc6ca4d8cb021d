//! The public queries: products with their variants, search, banners and categories.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::action::Target;
use super::currency::HasPrices;
use super::index::{CATEGORIES, CATEGORIES_BY_SIZE, Category};
use super::inventory::StockBin;
use super::matching::{MAX_QUERY_CHARS, SearchIndex, keywords, query_clauses};
use super::policy::{POLICIES, Policy};
use super::promotions::{Pricing, VARIANT_EXTRAS, VariantExtras};
use super::rules::PAGE_SIZE;
use super::state::{PRODUCT_VARIANTS, PRODUCTS, Product, Ratings, Stock, StoredVariant};
use super::words::search_key_for_category;
use super::{ads, shops};
use crate::currencies::CurrencyRate;
use crate::modules::prelude::*;

/// Maximum number of lookups in the search index for one response. Each lookup yields about a page
/// of candidates, of which those not for sale are skipped.
const MAX_INDEX_READS: usize = 40;
/// Maximum number of categories in a response.
const MAX_CATEGORIES_SHOWN: usize = 100;

/// A variant that is for sale.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OfferedVariant {
    /// The merchant's id for the variant.
    pub sku: String,
    /// The id of its product.
    pub product: u32,
    /// What distinguishes the variant. May be empty.
    pub name: String,
    /// The price of one item, in units of POINT. The queries `variants` and `catalogue` return the
    /// list price even while a sale price applies.
    #[serde(with = "Decimal")]
    pub price: u64,
    /// The most units that one buyer can order and keep.
    pub limit: Option<u32>,
    /// The product's return period.
    pub return_days: u16,
    /// How many items a buyer can order. Delivery methods can use different stock locations, and
    /// this is the largest quantity among them. In a catalogue, it is the available quantity of the
    /// main stock.
    pub available: u64,
    /// All counts of the main stock. Only the merchant's own catalogue has them.
    pub stock: Option<Stock>,
}

/// A product with its variants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallOffer")]
pub struct Offer {
    /// The product.
    pub product: Product,
    /// Its listed variants.
    pub variants: Vec<OfferedVariant>,
    /// Whether it has a variant, and its shop takes orders.
    pub is_for_sale: bool,
    /// If the product is shown as an advertisement in search results or a banner, the WMALL that
    /// was bid for the slot. Otherwise null.
    #[serde(with = "MaybeDecimal")]
    pub bid: Option<u64>,
}

impl HasPrices for OfferedVariant {
    fn convert(&mut self, rate: &CurrencyRate) {
        self.price = rate.cost(self.price);
    }
}

/// Converts the prices of the offers whose shops have a foreign currency.
pub(super) fn convert_offers(state: Reader<'_>, offers: &mut [Offer]) -> StateReadResult<()> {
    offers.iter_mut().try_for_each(|offer| {
        offer
            .variants
            .convert_for_shop(&state, &offer.product.merchant)
    })
}

/// The published ranking function. Search shows the highest score first, and the older product
/// first on a tie.
pub fn score(ratings: Ratings, bid: u64) -> u128 {
    u128::from(ratings.score()).saturating_mul(u128::from(bid).saturating_add(1))
}

/// A search. A product must match all of its parts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "MallSearch")]
pub struct Search {
    /// Words of the name, the code, the category or the attributes' values.
    pub text: String,
    /// The category.
    pub category: Option<String>,
    /// The shop.
    pub merchant: Option<AccountId>,
    /// The paging cursor: the value of `next` in the previous response.
    pub from: Option<u64>,
    /// The current time, at which the shops must be able to take orders.
    pub at_ms: u64,
}

/// One page of search results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MallResults")]
pub struct Results {
    /// The products. Paid places come first, and only on the first page.
    pub offers: Vec<Offer>,
    /// The cursor for the next page, or null after the last page. A page that is not full is not
    /// necessarily the last.
    pub next: Option<u64>,
}

/// Returns a listed variant, priced at `at_ms`, or at its list price if `at_ms` is `None`.
pub(super) fn offered_variant(
    state: Reader<'_>,
    key: (AccountId, String),
    policy: &Policy,
    at_ms: Option<u64>,
    with_stock: bool,
) -> Result<Option<OfferedVariant>, StateError> {
    let Some(item) = state
        .get(&PRODUCT_VARIANTS, &key)?
        .filter(|item| item.is_listed)
    else {
        return Ok(None);
    };

    let VariantExtras { sale, is_service } = state.get(&VARIANT_EXTRAS, &key)?.unwrap_or_default();
    let mut available = 0;
    for location in if is_service {
        [""].into()
    } else {
        policy.orderable_locations()
    } {
        available = StockBin {
            variant: &key,
            location,
        }
        .get(&state, &item)?
        .available
        .max(available);
    }

    let StoredVariant {
        product,
        name,
        price: list_price,
        limit,
        return_days,
        stock,
        ..
    } = item;
    let price = at_ms.map_or(list_price, |at_ms| {
        Pricing {
            list_price,
            sale,
            is_service,
        }
        .price_at(at_ms)
    });
    let stock = with_stock.then_some(stock);

    Ok(Some(OfferedVariant {
        sku: key.1,
        product,
        name,
        price,
        limit,
        return_days,
        available,
        stock,
    }))
}

/// Reads products as offers, and caches whether each shop is trading.
pub(super) struct OfferReader<'a> {
    state: Reader<'a>,
    at_ms: u64,
    is_trading: BTreeMap<AccountId, bool>,
}

impl<'a> OfferReader<'a> {
    pub(super) fn new(state: Reader<'a>, at_ms: u64) -> Self {
        Self {
            state,
            at_ms,
            is_trading: BTreeMap::new(),
        }
    }

    pub(super) fn offer(&mut self, id: u32, with_stock: bool) -> Result<Option<Offer>, StateError> {
        let Some(product) = self.state.get(&PRODUCTS, &Position(id.into()))? else {
            return Ok(None);
        };

        let keys = product
            .skus
            .iter()
            .map(|sku| (product.merchant, sku.clone()));
        let policy = self
            .state
            .get(&POLICIES, &product.merchant)?
            .filter(|_| !with_stock)
            .unwrap_or_default();
        let at_ms = (!with_stock).then_some(self.at_ms);
        let variants = keys.filter_map(|key| {
            offered_variant(self.state, key, &policy, at_ms, with_stock).transpose()
        });
        let variants = variants.collect::<Result<Vec<_>, _>>()?;

        let is_trading = match self.is_trading.entry(product.merchant) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(new) => *new.insert(shops::is_shop_taking_orders(
                self.state,
                &product.merchant,
                self.at_ms,
            )?),
        };

        Ok(Some(Offer {
            is_for_sale: is_trading && !variants.is_empty(),
            product,
            variants,
            bid: None,
        }))
    }
}

/// Returns the products for sale that advertise on these targets, each with its highest bid, highest bid first.
pub(super) fn advertised_offers(
    state: Reader<'_>,
    targets: &[Target],
    at_ms: u64,
) -> Result<Vec<Offer>, StateError> {
    let mut bids = targets
        .iter()
        .map(|target| ads::winning_bids(state, target))
        .collect::<Result<Vec<_>, _>>()?
        .concat();
    bids.sort_by_key(|bid| Reverse(bid.units));

    let mut offers = Vec::<Offer>::new();
    let mut shelf = OfferReader::new(state, at_ms);
    for bid in bids {
        let is_new = offers.iter().all(|known| known.product.id != bid.product);
        let found = shelf
            .offer(bid.product, false)?
            .filter(|offer| is_new && offer.is_for_sale);
        offers.extend(found.map(|offer| Offer {
            bid: Some(bid.units),
            ..offer
        }));
    }
    Ok(offers)
}

impl Search {
    /// Returns a page of the products that `index` finds.
    ///
    /// # Errors
    ///
    /// Returns [`StateError`] if the state or the index cannot be read.
    pub fn run(&self, state: Reader<'_>, index: &dyn SearchIndex) -> Result<Results, StateError> {
        let mut results = self.find(state, index)?;
        convert_offers(state, &mut results.offers)?;
        Ok(results)
    }

    fn find(&self, state: Reader<'_>, index: &dyn SearchIndex) -> Result<Results, StateError> {
        let category = self.category.as_ref().map(|name| {
            search_key_for_category(&String::from_iter(name.chars().take(MAX_QUERY_CHARS)))
        });

        let targets = Vec::from_iter(keywords(&self.text).into_iter().map(Target::Keyword));
        let mut offers = advertised_offers(state, &targets, self.at_ms)?;
        offers.retain(|Offer { product, .. }| {
            self.merchant
                .is_none_or(|merchant| merchant == product.merchant)
                && category.is_none_or(|category| {
                    category == search_key_for_category(&product.details.category)
                })
        });
        offers.sort_by_key(|offer| {
            (
                Reverse(score(offer.product.ratings, offer.bid.unwrap_or(0))),
                offer.product.id,
            )
        });
        offers.truncate(PAGE_SIZE / 2);
        // Advertised products are shown only at the top of the first page. Remember their ids, to
        // leave them out of the ordinary results on every page.
        let paid = Vec::from_iter(offers.iter().map(|offer| offer.product.id));
        offers.retain(|_| self.from.is_none());

        let clauses = query_clauses(&self.text, category, self.merchant);
        let mut shelf = OfferReader::new(state, self.at_ms);
        let mut next = self.from.or(Some(0));
        for _ in 0..MAX_INDEX_READS {
            let Some(from) = next else { break };
            let ranks = index.find(&clauses, from, PAGE_SIZE + 1)?;
            next = ranks.get(PAGE_SIZE).map(|last| last.saturating_add(1));

            for rank in ranks
                .into_iter()
                .filter(|rank| !paid.contains(&(*rank as u32)))
            {
                let Some(found) = shelf
                    .offer(rank as u32, false)?
                    .filter(|offer| offer.is_for_sale)
                else {
                    continue;
                };
                if offers.len() == PAGE_SIZE {
                    return Ok(Results {
                        offers,
                        next: Some(rank),
                    });
                }
                offers.push(found);
            }
        }
        Ok(Results { offers, next })
    }
}

/// Returns the largest categories, by name.
pub(super) fn largest_categories(state: Reader<'_>) -> Result<Vec<Category>, StateError> {
    let mut all = Vec::new();
    for term in read_page(
        state,
        &CATEGORIES_BY_SIZE,
        0..=u128::MAX,
        MAX_CATEGORIES_SHOWN,
    )? {
        all.extend(state.get(&CATEGORIES, &Position(term.into()))?);
    }
    all.sort_by_key(|category| category.name.to_lowercase());
    Ok(all)
}
