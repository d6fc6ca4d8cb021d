//! Checks and sends an uploaded catalogue, or a single product.

use axum::body::Bytes;
use wmall_chain_api::KeyFile;
use wmall_ledger::AccountId;
use wmall_pages::Cell;
use wmall_proto::BucketName;
use wmall_till::{
    BadRows, Catalogue, CatalogueColumns, FileOptions, Findings, Updated, spreadsheet,
};

use crate::cells::{self, count_cell};
use crate::error::{Result, invalid_file, invalid_input, not_found_as_invalid, unavailable};
use crate::language::tr;
use crate::site::{Site, Visit};

type LabelledCells = Vec<(&'static str, Cell)>;

/// A checked catalogue that waits for its confirmation.
pub(crate) struct CatalogueImport {
    catalogue: Catalogue,
    merchant: AccountId,
    bucket: Option<BucketName>,
}

/// Fails if the file has invalid rows. The error lists up to a hundred of them.
pub(crate) fn check_rows(bad: &BadRows) -> Result<()> {
    bad.check().map_err(invalid_file).map_err(|mut error| {
        error.reason.extend(
            bad.rows
                .iter()
                .skip(1)
                .take(99)
                .map(|row| tr!("; line {}: {}", row.line, row.reason)),
        );
        if bad.count > 1 {
            error.reason = tr!("{} bad rows: {}", bad.count, error.reason);
        }
        error
    })
}

/// Describes how an uploaded file was parsed, as labelled values for the confirmation page. Fails
/// if the file has bad rows.
pub(crate) fn describe_parsed_file(found: &Findings, ignored: &[String]) -> Result<LabelledCells> {
    check_rows(&found.bad_rows)?;
    let lists = [
        ("ignored_columns", ignored.join(", ")),
        ("first_rows", found.preview.join("; ")),
        ("warnings", found.warnings.join("; ")),
    ];
    Ok(lists
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| (name, cells::user_text_cell(text)))
        .collect())
}

/// Writes the fields of one product as a catalogue file, so that the importer's rules apply to the form too.
pub(crate) fn single_product_file(fields: &[(&str, &str)]) -> Result<Bytes> {
    let mut out = spreadsheet();
    let written = out
        .write_record(fields.iter().map(|field| field.0))
        .and(out.write_record(fields.iter().map(|field| field.1)));
    written.map_err(|why| unavailable("internal", why))?;
    out.into_inner()
        .map(Bytes::from)
        .map_err(|why| unavailable("internal", why))
}

impl CatalogueImport {
    /// Parses and checks a catalogue file. Returns the import, with the summary and the facts for
    /// its review.
    pub(crate) async fn prepare(
        visit: &Visit<'_>,
        merchant: &AccountId,
        file: Bytes,
        columns: CatalogueColumns,
        options: FileOptions,
        bucket: Option<BucketName>,
    ) -> Result<(Self, String, LabelledCells)> {
        let merchant = visit
            .site
            .chain
            .shop(merchant)
            .await
            .map_err(not_found_as_invalid)?
            .merchant;

        let read = crate::language::run_importer(move || {
            Catalogue::inspect(&file[..], &columns, &options, None)
        });
        let catalogue = read
            .await
            .map_err(|why| unavailable("internal", why))?
            .map_err(invalid_file)?;

        let found = describe_parsed_file(&catalogue.findings, &catalogue.totals.ignored_columns)?;
        let prices = visit.site.chain.price_list(merchant).await?;
        catalogue.check_currency(&prices).map_err(invalid_file)?;
        catalogue
            .check(&prices.catalogue().await?)
            .map_err(invalid_file)?;
        if catalogue.needs_store && visit.site.required_store().map(|_| bucket.is_none())? {
            return Err(invalid_input("name a bucket for the descriptions"));
        }

        let totals = &catalogue.totals;
        let summary = tr!(
            "List or update {} {} of {}",
            totals.variants,
            if totals.variants == 1 {
                tr!("variant")
            } else {
                tr!("variants")
            },
            visit.names.name_or_address(&merchant)
        );

        let fees = visit.site.chain.parameters().await?.fees;
        let fee = if [fees.base, fees.per_byte, fees.per_leaf] == [0; 3] {
            "none"
        } else {
            "The chain's fee, for up to 64 products at a time"
        };
        let mut facts = vec![
            ("units_on_hand", count_cell(totals.stock)),
            (
                "their_value",
                cells::money_cell(prices.currency(), totals.stock_value),
            ),
            ("fee", Cell::text(crate::language::translate_text(fee))),
        ];
        facts.extend(found);

        Ok((
            Self {
                catalogue,
                merchant,
                bucket,
            },
            summary,
            facts,
        ))
    }

    pub(crate) async fn run(self, site: &Site, key: &KeyFile) -> Result<Updated> {
        let prices = site.chain.price_list(self.merchant).await?;
        let current = prices.catalogue().await?;
        let store = site.store.clone().zip(self.bucket);
        let sent = self
            .catalogue
            .send_in_shop_currency(&prices, store.as_ref(), key, &current)
            .await;
        sent.map_err(|why| crate::error::PageError {
            code: "no_effect",
            ..invalid_input(why).with_hint("Remove the cause, and send it again.")
        })
    }
}
