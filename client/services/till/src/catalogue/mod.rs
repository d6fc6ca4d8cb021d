//! Updates a shop's catalogue from a CSV or xlsx file.
//!
//! The whole file is checked before anything is sent. Only products that differ from the chain are
//! sent, so an interrupted import can be completed by running it again.

mod file;
mod media;
mod plan;
mod platforms;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::mall::{Act, Listing, MAX_LISTINGS, Offer};
use wmall_client::{ChainClient, Client, PriceList};
use wmall_ledger::{AccountId, encode};
use wmall_proto::BucketName;

use self::file::CatalogueRow;
pub use self::file::{CatalogueColumns, CatalogueTotals};
pub use self::media::{MAX_DESCRIPTION_BYTES, MAX_IMAGE_BYTES, image_type, store_product_file};
use self::plan::{MediaIds, plan_listings};
use crate::amount::DecimalMark;
use crate::error::{TillError, invalid_line_error, quoted_excerpt};
use crate::findings::Findings;
use crate::language::tr;
use crate::text::FileOptions;

/// No more products are added to a transaction once it reaches this size.
const TARGET_TRANSACTION_BYTES: usize = 48 << 10;

/// A catalogue file that has been read.
pub struct Catalogue {
    rows: Vec<(u64, CatalogueRow)>,
    directory: Option<PathBuf>,
    /// What the file contains.
    pub totals: CatalogueTotals,
    /// Whether the file has descriptions or images that must be stored.
    pub needs_store: bool,
    /// The file's encoding, preview, warnings and bad rows.
    pub findings: Findings,
}

/// The result of [`Catalogue::send`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "CatalogueUpdate")]
pub struct Updated {
    /// Number of products that were added or changed.
    pub changed: u64,
    /// Number of products that already matched the file.
    pub unchanged: u64,
}

impl Catalogue {
    /// Reads and checks a whole file. The paths of images are relative to `directory`; without it, images must be CIDs.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] with the line of a bad or ambiguous row.
    pub fn read(
        input: impl Read,
        columns: &CatalogueColumns,
        mark: Option<DecimalMark>,
        directory: Option<PathBuf>,
    ) -> Result<Self, TillError> {
        let catalogue = Self::inspect(
            input,
            columns,
            &FileOptions {
                decimal: mark,
                ..Default::default()
            },
            directory,
        )?;
        catalogue.findings.bad_rows.check().map(|()| catalogue)
    }

    /// Like [`Self::read`], but lists the bad rows in `findings`.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if the file as a whole cannot be read.
    pub fn inspect(
        input: impl Read,
        columns: &CatalogueColumns,
        options: &FileOptions,
        directory: Option<PathBuf>,
    ) -> Result<Self, TillError> {
        let mut findings = Findings::default();
        let (rows, totals) = file::read_catalogue_rows(input, columns, options, &mut findings)?;
        let needs_store = findings
            .bad_rows
            .ok_or_record(media::check_and_needs_upload(&rows, directory.as_deref()))?
            .unwrap_or(false);
        Ok(Self {
            rows,
            directory,
            totals,
            needs_store,
            findings,
        })
    }

    /// Checks the rows against the shop's `current` catalogue.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] if a product would be incomplete, or beyond a limit.
    pub fn check(&self, current: &[Offer]) -> Result<(), TillError> {
        self.findings.bad_rows.check()?;

        let mut listed = current.iter().flat_map(|offer| &offer.product.skus);
        if let Some(sku) = listed.find(|sku| self.totals.skipped.contains(sku)) {
            let why = format!(
                "the row of the listed SKU {} looks like a spreadsheet's totals",
                quoted_excerpt(sku)
            );
            return Err(invalid_line_error(
                1,
                why,
                "give its name in the column `name`",
            ));
        }

        plan_listings(&self.rows, current, &MediaIds::default()).map(drop)
    }

    /// Checks that a shop with a foreign currency gets no price that names another currency.
    ///
    /// # Errors
    ///
    /// [`TillError::Invalid`] with the first such line.
    pub fn check_currency(&self, prices: &PriceList<'_>) -> Result<(), TillError> {
        let Some(own) = prices.currency() else {
            return Ok(());
        };

        let mut stated = self
            .rows
            .iter()
            .filter_map(|(line, row)| Some((line, row.unit.as_ref()?)));
        match stated.find(|(_, unit)| **unit != own.code) {
            Some((line, unit)) => Err(invalid_line_error(
                *line,
                tr!(
                    "the price is in {}, but the shop's currency is {}",
                    unit,
                    own.code
                ),
                "convert the prices to the shop's currency",
            )),
            None => Ok(()),
        }
    }

    /// Stores the descriptions and images in `store`, and lists the products that differ from `current`. `key` belongs
    /// to the merchant or its finance staff.
    ///
    /// # Errors
    ///
    /// As [`Self::check`], or [`TillError::Store`] or [`TillError::Listing`]. Earlier batches stay listed.
    pub async fn send(
        &self,
        (chain, store): (&ChainClient, Option<&(Client, BucketName)>),
        (key, merchant): (&KeyFile, AccountId),
        current: &[Offer],
    ) -> Result<Updated, TillError> {
        let list = |products| Act::List { merchant, products };
        self.send_with(chain, store, key, current, list).await
    }

    /// Like [`Self::send`], for a file whose prices are in the shop's own currency. `current` comes from
    /// [`PriceList::catalogue`].
    ///
    /// # Errors
    ///
    /// As [`Self::send`].
    pub async fn send_in_shop_currency(
        &self,
        prices: &PriceList<'_>,
        store: Option<&(Client, BucketName)>,
        key: &KeyFile,
        current: &[Offer],
    ) -> Result<Updated, TillError> {
        self.check_currency(prices)?;

        let merchant = prices.merchant();
        let list = |products| prices.action(Act::List { merchant, products });
        self.send_with(prices.chain(), store, key, current, list)
            .await
    }

    async fn send_with(
        &self,
        chain: &ChainClient,
        store: Option<&(Client, BucketName)>,
        key: &KeyFile,
        current: &[Offer],
        list: impl Fn(Vec<Listing>) -> Act,
    ) -> Result<Updated, TillError> {
        self.check(current)?;
        let files = media::upload_media(&self.rows, store, self.directory.as_deref()).await?;
        let protocol = chain
            .protocol()
            .await
            .map_err(|source| TillError::Listing {
                line: 1,
                source: source.into(),
            })?;

        let mut rows = self.rows.clone();
        for (_, row) in rows.iter_mut().filter(|(_, row)| row.is_from_platform) {
            file::shorten_names(row, protocol);
        }
        let (listings, unchanged) = plan_listings(&rows, current, &files)?;

        let changed = listings.len() as u64;
        let mut listings = listings.into_iter().peekable();
        while let Some(&(line, _)) = listings.peek() {
            let mut products = Vec::new();
            let mut bytes = 0;
            while let Some((_, listing)) = listings
                .next_if(|_| products.len() < MAX_LISTINGS && bytes < TARGET_TRANSACTION_BYTES)
            {
                bytes += encode(&listing).len();
                products.push(listing);
            }
            chain
                .mall_act(key, &list(products))
                .await
                .map_err(|source| TillError::Listing { line, source })?;
        }

        Ok(Updated { changed, unchanged })
    }
}
