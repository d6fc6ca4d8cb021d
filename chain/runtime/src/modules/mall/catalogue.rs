//! Lists and delists products, and changes their stock.

use std::collections::BTreeSet;

use wmall_ledger::NEWEST_PROTOCOL;

use super::action::{Listing, Movement, Variant};
use super::error::Error;
use super::inventory::{RecordedUnits, StockRecord};
use super::rules::{
    MAX_ATTRIBUTES, MAX_CODE, MAX_IMAGES, MAX_LISTINGS, MAX_RETURN_DAYS, MAX_TITLE, MAX_VARIANTS,
};
use super::state::{
    Attribute, CATALOGUES, Details, LAST_PRODUCT_ID, PRODUCT_IDS_BY_CODE, PRODUCT_VARIANTS,
    PRODUCTS, Product, Ratings, Stock, StoredVariant, load_listed_variant,
};
use super::words::{normalised_words, search_key_for_category};
use super::{index, shops};
use crate::members::Member;
use crate::modules::prelude::*;
use crate::point::MAX_AMOUNT;

const INVALID_VARIANTS_MESSAGE: &str = "a product has 1 to 32 variants, each with its own SKU";

fn check_rules<const N: usize>(rules: [(bool, &'static str); N]) -> Result<(), &'static str> {
    rules
        .into_iter()
        .find(|(holds, _)| !holds)
        .map_or(Ok(()), |(_, rule)| Err(rule))
}

impl Variant {
    /// Checks the variant against the ledger's limits.
    ///
    /// # Errors
    ///
    /// Returns the rule that it breaks.
    pub fn check(&self) -> Result<(), &'static str> {
        self.check_under(NEWEST_PROTOCOL)
    }

    fn check_under(&self, protocol: u16) -> Result<(), &'static str> {
        check_rules([
            (
                is_valid_text(&self.sku, MAX_CODE),
                "a SKU has 1 to 32 bytes, on one line",
            ),
            (
                self.name.is_empty() || is_valid_name(&self.name, MAX_CODE, protocol),
                "a variant's name has at most 32 characters, on one line",
            ),
            (
                self.price
                    .is_none_or(|price| (1..=MAX_AMOUNT).contains(&price)),
                "a price is between 0.0001 and 100000000000 POINT",
            ),
            (self.limit != Some(0), "a limit per buyer is at least 1"),
        ])
    }
}

impl Listing {
    /// Checks the product and its variants against the ledger's limits.
    ///
    /// # Errors
    ///
    /// Returns the rule that they break.
    pub fn check(&self) -> Result<(), &'static str> {
        self.check_under(NEWEST_PROTOCOL)
    }

    fn check_under(&self, protocol: u16) -> Result<(), &'static str> {
        let Details {
            code,
            name,
            category,
            attributes,
            return_days,
            images,
            ..
        } = &self.details;
        let count = self.variants.len();
        let is_attribute = |Attribute { name, value }: &Attribute| {
            is_valid_name(name, MAX_CODE, protocol) && is_valid_name(value, MAX_TITLE, protocol)
        };
        let skus = BTreeSet::from_iter(self.variants.iter().map(|variant| &variant.sku));

        self.variants
            .iter()
            .try_for_each(|variant| variant.check_under(protocol))?;
        check_rules([
            (
                is_valid_text(code, MAX_CODE),
                "a product code has 1 to 32 bytes, on one line",
            ),
            (
                is_valid_name(name, MAX_TITLE, protocol),
                "a product's name has 1 to 128 characters, on one line",
            ),
            (
                is_valid_name(category, MAX_CODE, protocol)
                    && !normalised_words(category).is_empty(),
                "a category has a word, and at most 32 characters",
            ),
            (
                attributes.len() <= MAX_ATTRIBUTES && attributes.iter().all(is_attribute),
                "a product has at most 16 attributes, with names of 1 to 32 characters and values of 1 to 128",
            ),
            (
                *return_days <= MAX_RETURN_DAYS,
                "a return period is at most 365 days",
            ),
            (images.len() <= MAX_IMAGES, "a product has at most 4 images"),
            (
                (1..=MAX_VARIANTS).contains(&count) && skus.len() == count,
                INVALID_VARIANTS_MESSAGE,
            ),
        ])
    }
}

pub(super) fn load_product(context: &Context<'_, '_>, id: u32) -> Outcome<Product> {
    context
        .get(&PRODUCTS, &Position(id.into()))
        .ok_or(Error::NotForSale.into())
}

fn new_product(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    details: Details,
) -> Outcome<Product> {
    let id = context
        .get(&LAST_PRODUCT_ID, &())
        .unwrap_or(0)
        .checked_add(1)
        .ok_or(Code::Overflow)?;

    context.put(&LAST_PRODUCT_ID, &(), &id);
    context.put(
        &PRODUCT_IDS_BY_CODE,
        &(merchant.account, details.code.clone()),
        &id,
    );
    context.put(&CATALOGUES, &position_in_group(merchant.id, id.into()), &id);
    Ok(Product {
        id,
        merchant: merchant.account,
        details,
        skus: Vec::new(),
        ratings: Ratings::default(),
    })
}

fn list_product(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    listing: Listing,
    stock_record: &mut StockRecord,
) -> Outcome {
    let validity = listing.check_under(context.protocol());
    let fits_in_characters = validity.is_ok() || listing.check().is_ok();
    let Listing { details, variants } = listing;
    validity.map_err(|rule| {
        let rule = if fits_in_characters {
            name_rule(rule, context.protocol())
        } else {
            rule.into()
        };
        context.reject(
            Code::OutOfBounds,
            format!("product {:?}: {rule}", details.code),
        )
    })?;

    let category = search_key_for_category(&details.category);
    let return_days = details.return_days;
    let mut product = match context.get(
        &PRODUCT_IDS_BY_CODE,
        &(merchant.account, details.code.clone()),
    ) {
        Some(id) => Product {
            details,
            ..load_product(context, id)?
        },
        None => new_product(context, merchant, details)?,
    };

    // Items hold copies of the product's category and return period, so the variants that this
    // listing omits need updating too.
    for sku in product
        .skus
        .iter()
        .filter(|sku| variants.iter().all(|variant| variant.sku != **sku))
    {
        let key = (merchant.account, sku.clone());
        let item = StoredVariant {
            category,
            return_days,
            ..load_listed_variant(context, &key)?
        };
        context.put(&PRODUCT_VARIANTS, &key, &item);
    }

    for Variant {
        sku,
        name,
        price,
        limit,
        stock: on_hand,
    } in variants
    {
        let key = (merchant.account, sku);
        let existing = context.get(&PRODUCT_VARIANTS, &key);
        match &existing {
            Some(StoredVariant {
                is_listed: true,
                product: other,
                ..
            }) if *other != product.id => {
                return Err(Error::SkuTaken { sku: key.1 }.into());
            }
            Some(StoredVariant {
                is_listed: true, ..
            }) => {}
            _ => product.skus.push(key.1.clone()),
        }

        let Some(price) = price.or(existing
            .as_ref()
            .filter(|item| item.is_listed)
            .map(|item| item.price))
        else {
            return Err(context
                .reject(
                    Code::OutOfBounds,
                    format!("the new SKU {:?} needs a price", key.1),
                )
                .into());
        };

        let mut stock = existing.map_or(Stock::default(), |item| item.stock);
        if let Some(quantity) = on_hand {
            stock_record.lines.push(RecordedUnits {
                sku: key.1.clone(),
                quantity,
                before: stock.on_hand(),
            });
            stock.record_count(context, &key, quantity);
        }

        let item = StoredVariant {
            product: product.id,
            name,
            is_listed: true,
            price,
            limit,
            return_days,
            category,
            stock,
        };
        context.put(&PRODUCT_VARIANTS, &key, &item);
    }

    require(
        context,
        product.skus.len() <= MAX_VARIANTS,
        INVALID_VARIANTS_MESSAGE,
    )?;
    index::save_product(context, &product);
    Ok(())
}

pub(super) fn list_products(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    products: Vec<Listing>,
) -> Outcome {
    shops::check_may_list(context, merchant)?;
    require(
        context,
        (1..=MAX_LISTINGS).contains(&products.len()),
        "an action lists 1 to 64 products",
    )?;

    let mut stock_record = StockRecord::new(context, "", Movement::Count, "");
    products
        .into_iter()
        .try_for_each(|listing| list_product(context, merchant, listing, &mut stock_record))?;

    stock_record
        .lines
        .retain(|line| line.before != u64::from(line.quantity));
    stock_record.save(context, merchant.id);
    Ok(())
}

pub(super) fn delist_variants(
    context: &mut Context<'_, '_>,
    merchant: AccountId,
    skus: Vec<String>,
) -> Outcome {
    require(
        context,
        (1..=MAX_LISTINGS).contains(&skus.len()),
        "an action delists 1 to 64 variants",
    )?;

    for key in BTreeSet::from_iter(skus)
        .into_iter()
        .map(|sku| (merchant, sku))
    {
        let item = StoredVariant {
            is_listed: false,
            ..load_listed_variant(context, &key)?
        };
        let mut product = load_product(context, item.product)?;
        product.skus.retain(|sku| *sku != key.1);
        context.put(&PRODUCT_VARIANTS, &key, &item);
        index::save_product(context, &product);
    }
    Ok(())
}
