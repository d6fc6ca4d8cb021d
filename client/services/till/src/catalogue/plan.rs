//! Merges a file's rows with the shop's catalogue, and finds the listings that change something.

use std::collections::BTreeMap;

use wmall_chain_runtime::mall::{
    DEFAULT_RETURN_DAYS, Details, FileHash, Listing, MAX_VARIANTS, Offer, OfferedVariant, Variant,
};

use super::file::{BAD_ROW_HINT, CatalogueRow};
use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::language::tr;

/// The ids of descriptions and images, by the text of their cells.
#[derive(Default)]
pub(super) struct MediaIds {
    pub(super) descriptions: BTreeMap<String, FileHash>,
    pub(super) images: BTreeMap<String, FileHash>,
}

/// Returns a product's value in one column. Any of the product's rows may set the value, but all
/// that do must agree.
fn common_column_value<T: PartialEq + Clone>(
    rows: &[&(u64, CatalogueRow)],
    what: &str,
    cell: fn(&CatalogueRow) -> &Option<T>,
) -> Result<Option<T>, TillError> {
    let mut given = rows
        .iter()
        .filter_map(|(line, row)| Some((*line, cell(row).as_ref()?)));
    let Some((first, value)) = given.next() else {
        return Ok(None);
    };
    match given.find(|(_, other)| *other != value) {
        Some((line, _)) => {
            let hint =
                "give it in one row of the product, and put what differs in the column `variant`";
            Err(invalid_line_error(
                line,
                tr!(
                    "line {} gives the same product another {}",
                    first,
                    crate::language::translate(what)
                ),
                hint,
            ))
        }
        None => Ok(Some(value.clone())),
    }
}

fn merge_details(
    code: &str,
    rows: &[&(u64, CatalogueRow)],
    known: Option<&Details>,
    files: &MediaIds,
) -> Result<Details, TillError> {
    let unnamed = || {
        invalid_line_error(
            rows[0].0,
            tr!(
                "the product {} is new, and has no name",
                quoted_excerpt(code)
            ),
            BAD_ROW_HINT,
        )
    };
    let description = common_column_value(rows, "description", |row| &row.description)?
        .map(|text| files.descriptions.get(&text).copied());
    let images = common_column_value(rows, "image", |row| &row.images)?;
    let images = images.map(|all| {
        all.iter()
            .map(|name| files.images.get(name).copied().unwrap_or(FileHash([0; 32])))
            .collect()
    });

    Ok(Details {
        code: code.into(),
        name: common_column_value(rows, "name", |row| &row.name)?
            .or(known.map(|known| known.name.clone()))
            .ok_or_else(unnamed)?,
        category: common_column_value(rows, "category", |row| &row.category)?
            .unwrap_or_else(|| known.map_or("Other", |known| &known.category).into()),
        attributes: common_column_value(rows, "attribute", |row| &row.attributes)?
            .or(known.map(|known| known.attributes.clone()))
            .unwrap_or_default(),
        return_days: common_column_value(rows, "return period", |row| &row.return_days)?
            .unwrap_or(known.map_or(DEFAULT_RETURN_DAYS, |known| known.return_days)),
        description: description.unwrap_or(known.and_then(|known| known.description)),
        images: images
            .or(known.map(|known| known.images.clone()))
            .unwrap_or_default(),
    })
}

/// Builds a product variant from a file row and from `known`, the variant that the shop already
/// lists, if any. Also returns whether the row changes anything.
fn merge_variant(
    (line, row): &(u64, CatalogueRow),
    known: Option<&OfferedVariant>,
) -> Result<(Variant, bool), TillError> {
    if known.is_none() && row.price.is_none() {
        return Err(invalid_line_error(
            *line,
            tr!(
                "the SKU {} is new, and has no price",
                quoted_excerpt(&row.sku)
            ),
            BAD_ROW_HINT,
        ));
    }

    let variant = Variant {
        sku: row.sku.clone(),
        name: row
            .variant
            .clone()
            .or(known.map(|known| known.name.clone()))
            .unwrap_or_default(),
        // Do not fall back to the price in `known`. It was read without a proof, so a lying
        // validator could get the merchant to sign a wrong price.
        price: row.price,
        limit: row.limit.unwrap_or(known.and_then(|known| known.limit)),
        stock: row.stock,
    };

    let is_same = known.is_some_and(|known| {
        let has_stock = |units| {
            known
                .stock
                .is_some_and(|stock| stock.on_hand() == u64::from(units).max(stock.reserved))
        };
        (&known.name, known.limit) == (&variant.name, variant.limit)
            && row.price.is_none_or(|price| price == known.price)
            && row.stock.is_none_or(has_stock)
    });
    Ok((variant, !is_same))
}

/// Returns the listings of new or changed products, and the number of unchanged products. The
/// listings are in file order, each with its first line number.
pub(super) fn plan_listings(
    rows: &[(u64, CatalogueRow)],
    current: &[Offer],
    files: &MediaIds,
) -> Result<(Vec<(u64, Listing)>, u64), TillError> {
    let by_code = BTreeMap::from_iter(
        current
            .iter()
            .map(|offer| (&offer.product.details.code, offer)),
    );
    let by_sku = BTreeMap::from_iter(current.iter().flat_map(|offer| {
        offer
            .variants
            .iter()
            .map(|one| (&one.sku, (&offer.product.details.code, one)))
    }));

    let mut products = BTreeMap::<&String, Vec<&(u64, CatalogueRow)>>::new();
    for entry @ (line, row) in rows {
        let listed = by_sku.get(&row.sku).map(|(code, _)| *code);
        let code = row.product.as_ref().or(listed).unwrap_or(&row.sku);
        if let Some(other) = listed.filter(|other| *other != code) {
            let why = tr!(
                "the SKU {} is listed under the product {}",
                quoted_excerpt(&row.sku),
                quoted_excerpt(other)
            );
            return Err(invalid_line_error(
                *line,
                why,
                "to move it, first run `wmall mall delist`",
            ));
        }
        products.entry(code).or_default().push(entry);
    }

    let mut listings = Vec::new();
    let mut unchanged = 0;
    for (code, rows) in products {
        let known = by_code.get(code).map(|offer| &offer.product);
        let line = rows[0].0;
        let details = merge_details(code, &rows, known.map(|known| &known.details), files)?;
        let variants = rows
            .iter()
            .map(|entry| merge_variant(entry, by_sku.get(&entry.1.sku).map(|(_, known)| *known)));
        let (variants, changes): (Vec<_>, Vec<_>) = variants.collect::<Result<_, _>>()?;

        let new = variants
            .iter()
            .filter(|variant| !by_sku.contains_key(&variant.sku))
            .count();
        if known.map_or(0, |known| known.skus.len()) + new > MAX_VARIANTS {
            let why = tr!(
                "the product {} would have more than {} variants",
                quoted_excerpt(code),
                MAX_VARIANTS
            );
            return Err(invalid_line_error(
                line,
                why,
                "split it into several products",
            ));
        }

        let listing = Listing { details, variants };
        listing
            .check()
            .map_err(|rule| invalid_line_error(line, rule, BAD_ROW_HINT))?;
        if changes.contains(&true) || known.is_none_or(|known| known.details != listing.details) {
            listings.push((line, listing));
        } else {
            unchanged += 1;
        }
    }

    listings.sort_by_key(|(line, _)| *line);
    Ok((listings, unchanged))
}
