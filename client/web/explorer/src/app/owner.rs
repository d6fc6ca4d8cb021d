//! The calls of the owner's pages that need the server: storing a product's files, and reading a
//! sales file. The device hashes the member numbers and signs the entries.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde_json::{Value, json};
use wmall_chain_api::Hex;
use wmall_ledger::AccountId;
use wmall_proto::BucketName;
use wmall_till::{
    Export, ExportOptions, MAX_DESCRIPTION_BYTES, MAX_IMAGE_BYTES, Profile, SalePlanner, image_type,
};

use crate::error::{Result, invalid_file, invalid_input, name_form_fields, unavailable};
use crate::http::{Params, Request};
use crate::language::{run_importer, tr};
use crate::site::Site;

const MAX_SALES_FILE_BYTES: usize = 16 << 20;
const MAX_SALES_FILE_ROWS: u64 = 50_000;
const MAX_BATCH_BYTES: usize = 256 << 10;
const MAX_LISTED_BAD_ROWS: usize = 20;

/// Limits the memory and the processor time that uploads take from payments.
const MAX_CONCURRENT_UPLOADS: usize = 4;

static UPLOADING_SHOPS: Mutex<BTreeSet<AccountId>> = Mutex::new(BTreeSet::new());

/// The right to read one sales file. A shop holds at most one.
struct UploadPermit(AccountId);

impl UploadPermit {
    fn try_acquire(merchant: AccountId) -> Result<Self> {
        let mut shops = UPLOADING_SHOPS
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if shops.len() < MAX_CONCURRENT_UPLOADS && shops.insert(merchant) {
            return Ok(Self(merchant));
        }

        Err(unavailable("uploads_busy", "other files are being read"))
    }
}

impl Drop for UploadPermit {
    fn drop(&mut self) {
        UPLOADING_SHOPS
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&self.0);
    }
}

/// Stores a product's photo or description, and returns its id.
pub(super) async fn store_product_file(
    site: &Site,
    request: &Request,
    bucket: &BucketName,
) -> Result<Value> {
    let bytes = request.read_body(MAX_IMAGE_BYTES as usize).await?;
    let is_text =
        bytes.len() as u64 <= MAX_DESCRIPTION_BYTES && std::str::from_utf8(&bytes).is_ok();
    if !is_text && image_type(&bytes).is_none() {
        return Err(invalid_input(tr!(
            "this is neither an image nor a text of at most 64 KiB"
        )));
    }

    let id = wmall_till::store_product_file(site.required_store()?, bucket, &bytes).await?;
    Ok(json!(Hex(id.0)))
}

fn export_options(params: &Params) -> Result<ExportOptions> {
    let profile = Profile::built_in(params.text("profile"))
        .ok_or_else(|| invalid_input(tr!("there is no such kind of till")))?;

    let mut options = ExportOptions::default();
    options.profile = profile.parse().map_err(invalid_input)?;
    options.columns = params.parse_optional("columns")?.unwrap_or_default();
    options.max_rows = Some(MAX_SALES_FILE_ROWS);
    options.lines = params.parse_optional("lines")?;
    options.file.decimal = params.parse_optional("decimal")?;
    options.file.encoding = params.parse_optional("encoding")?;
    options.file.sheet = params.parse_optional("sheet")?;
    Ok(options)
}

/// Reads a sales file. Returns its totals, its problems, and its sales in the batches to send.
pub(super) async fn read_sales_file(request: &Request, merchant: AccountId) -> Result<Value> {
    let options = export_options(&request.query)?;
    let per = request.query.parse_required("per")?;
    let permit = UploadPermit::try_acquire(merchant)?;
    let file = request.read_body(MAX_SALES_FILE_BYTES).await?;

    let read = move || {
        let _permit = permit;
        let mut export = Export::inspect(&file[..], &options, per).map_err(invalid_file)?;
        let batches = export.batches_as_json().map_err(invalid_file)?;
        let findings = export.findings;
        let problems = findings.bad_rows.rows.iter().take(MAX_LISTED_BAD_ROWS);
        let problems = problems
            .map(|row| name_form_fields(&tr!("line {}: {}; {}", row.line, row.reason, row.hint)));
        let warnings = findings.warnings.iter().map(|text| name_form_fields(text));

        Ok(json!({
            "totals": export.totals,
            "not_paid": export.not_paid,
            "problems": Vec::from_iter(problems),
            "warnings": Vec::from_iter(warnings),
            "batches": batches,
        }))
    };
    run_importer(read)
        .await
        .map_err(|why| unavailable("internal", why))?
}

/// Returns the ledger entries for a batch of sales whose member numbers are hashed, or what they would do.
pub(super) async fn plan_sales(
    site: &Site,
    request: &Request,
    merchant: AccountId,
) -> Result<Value> {
    let batch = serde_json::from_slice(&request.read_body(MAX_BATCH_BYTES).await?)
        .map_err(invalid_input)?;
    let planner = SalePlanner::new(&site.chain, site.chain.points(&merchant).await?);

    Ok(planner.plan_for_device(&batch).await?)
}
