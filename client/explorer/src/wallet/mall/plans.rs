//! Reads the submitted forms of orders and shops.

use axum::body::Bytes;
use wmall_chain_api::{AddressSecret, KeyFile, parse_amount};
use wmall_chain_runtime::mall::{Act, Query, Report, Shop, Step, StockChange, Target, Terms, Units};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_dashboard::Cell;
use wmall_ledger::AccountId;
use wmall_proto::BucketName;
use wmall_till::{Catalogue, DecimalMark, Updated, spreadsheet};

use crate::cells::{self, count};
use crate::error::{Result, invalid, invalid_file, mistyped, unavailable};
use crate::http::Params;
use crate::pages::mall::orders::find;
use crate::site::{Site, Visit};

type Facts = Vec<(&'static str, Cell)>;

fn amount(form: &Params, name: &str, decimals: u8) -> Result<u64> {
    parse_amount(form.text(name).trim_end_matches('%'), decimals).map_err(invalid)
}

fn goods(text: &str) -> Result<Vec<Units>> {
    let units = |line: &str| {
        let (sku, quantity) = line.rsplit_once('=')?;
        Some(Units { sku: sku.trim().into(), quantity: quantity.trim().parse().ok()? })
    };
    let all = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .map(|line| units(line).ok_or_else(|| invalid(format!("{line:?} is not SKU = QUANTITY"))));
    let all = Vec::from_iter(all.collect::<Result<Vec<_>>>()?.into_iter().filter(|units| units.quantity > 0));
    // The ledger takes an empty list for everything.
    if all.is_empty() { Err(invalid("name at least one unit to return")) } else { Ok(all) }
}

fn step(name: &str, form: &Params) -> Result<Option<Step>> {
    let reason = form.text("reason").to_string();
    Ok(Some(match name {
        "accept_order" => Step::Accept,
        "ship_order" => Step::Ship { tracking: form.text("tracking").into() },
        "reject_order" => Step::Reject { reason },
        "withdraw_order" => Step::Cancel,
        "confirm_receipt" => Step::Receive,
        "return_goods" => Step::Return { lines: goods(form.text("goods"))?, reason },
        "refund_return" => Step::Refund { restock: form.get("restock")? },
        "release_payment" => Step::Close,
        "dispute_order" => Step::Dispute { reason },
        "rule_on_order" => Step::Rule {
            refund: amount(form, "refund", POINT_DECIMALS)?,
            penalty: amount(form, "penalty", POINT_DECIMALS)?,
            reason,
        },
        "rate_product" => Step::Rate { sku: form.get("sku")?, stars: form.get("stars")? },
        _ => return Ok(None),
    }))
}

async fn terms(visit: &Visit<'_>, key: &KeyFile, form: &Params, facts: &mut Facts) -> Result<Terms> {
    let (chain, merchant) = (&visit.site.chain, key.account());
    let earn = match amount(form, "earn", 8)? {
        0 => 0,
        _ => amount(form, "earn", chain.points(&merchant).await.map_err(mistyped)?.decimals)?,
    };
    let referral_bps = amount(form, "referral", 2)?.try_into().unwrap_or(u16::MAX);
    let address_bucket =
        form.optional::<BucketName>("address_bucket")?.map(|bucket| bucket.to_string()).unwrap_or_default();
    let required = chain
        .module_parameters()
        .await?
        .into_iter()
        .find(|found| found.name == "mall.stake")
        .map_or(0, |found| found.value);
    let staked = visit.mall::<Option<Shop>>(Query::Shop(merchant)).await?.map_or(0, |shop| shop.stake);
    facts.extend([
        ("stake_to_pay", cells::point(required.saturating_sub(staked))),
        ("referral_commission", Cell::text(crate::words::percent(referral_bps.into()))),
        ("earned_per_point", Cell::text(visit.names.points(&merchant, earn))),
        ("address_bucket", cells::words(&address_bucket)),
    ]);
    Ok(Terms { address_key: AddressSecret::of(key).public(), address_bucket, referral_bps, earn })
}

/// Returns the action of a submitted form, or `None` if it is not one of these forms.
pub(crate) async fn action(
    (visit, key): (&Visit<'_>, &KeyFile),
    (name, form): (&str, &Params),
    reference: String,
    facts: &mut Facts,
) -> Result<Option<Act>> {
    if let Some(step) = step(name, form)? {
        let found = find(visit, form.get("order")?).await?;
        let returning =
            found.lines.iter().map(|line| line.value(line.returning)).fold(0, u64::saturating_add);
        facts.extend(
            (found.order.deadline_ms.is_some()).then(|| ("in_escrow", cells::point(found.order.kept()))),
        );
        facts.extend((returning > 0).then(|| ("pending_return", cells::point(returning))));
        facts.extend((!step.note().is_empty()).then(|| ("note", cells::words(step.note()))));
        return Ok(Some(Act::Update { order: found.order.id, step }));
    }
    let merchant = || form.get::<AccountId>("merchant");
    Ok(Some(match name {
        "open_shop" | "change_terms" => Act::Open(terms(visit, key, form, facts).await?),
        "close_shop" => Act::Close,
        "withdraw_stake" => Act::Unstake,
        "change_stock" => {
            let change = match form.text("change") {
                "add" => StockChange::Add,
                "remove" => StockChange::Remove,
                "set" => StockChange::Set,
                _ => return Err(invalid("choose a change")),
            };
            Act::Stock {
                merchant: merchant()?,
                sku: form.get("sku")?,
                change: change(form.get("units")?),
                reference,
            }
        }
        "delist" => Act::Delist { merchant: merchant()?, skus: vec![form.get("sku")?] },
        "bid" => {
            let target = form.optional("keyword")?.map_or(Target::Banner, Target::Keyword);
            Act::Bid {
                merchant: merchant()?,
                target,
                product: form.get("product")?,
                units: amount(form, "amount", WMALL_DECIMALS)?,
            }
        }
        "buy_report" => {
            let (merchant, until_ms) = (merchant()?, form.get("report")?);
            let offered: Vec<Report> = visit.mall(Query::Reports { merchant, at_ms: until_ms }).await?;
            Act::BuyReport { merchant, until_ms, limit: offered.first().map_or(0, |report| report.price) }
        }
        _ => return Ok(None),
    }))
}

/// A checked catalogue that waits for its confirmation.
pub(crate) struct Import {
    catalogue: Catalogue,
    merchant: AccountId,
    bucket: Option<BucketName>,
}

/// Writes the fields of one product as a catalogue file, so that the importer's rules apply to the form too.
fn as_file(form: &Params) -> Result<Bytes> {
    let fields =
        Vec::from_iter(form.0.iter().filter(|(name, _)| !["merchant", "bucket"].contains(&name.as_str())));
    let mut out = spreadsheet();
    let written = out
        .write_record(fields.iter().map(|field| field.0))
        .and(out.write_record(fields.iter().map(|field| field.1)));
    written.map_err(|why| unavailable("internal", why))?;
    out.into_inner().map(Bytes::from).map_err(|why| unavailable("internal", why))
}

impl Import {
    /// Reads an uploaded catalogue, or without a `file` the form of one product. Returns it with its description.
    pub(crate) async fn prepare(
        visit: &Visit<'_>,
        form: &Params,
        file: Option<Bytes>,
    ) -> Result<(Self, String, Facts)> {
        let merchant = visit.site.chain.shop(&form.get("merchant")?).await.map_err(mistyped)?.merchant;
        let (columns, bucket) = (form.optional("columns")?.unwrap_or_default(), form.optional("bucket")?);
        let (file, mark) = match file {
            Some(file) => (file, form.optional("decimal")?),
            None => (as_file(form)?, Some(DecimalMark::Point)),
        };
        let read = tokio::task::spawn_blocking(move || Catalogue::read(&file[..], &columns, mark, None));
        let catalogue = read.await.map_err(|why| unavailable("internal", why))?.map_err(invalid_file)?;
        catalogue.check(&visit.site.chain.catalogue(merchant).await?).map_err(invalid_file)?;
        if catalogue.needs_store && visit.site.required_store().map(|_| bucket.is_none())? {
            return Err(invalid("name a bucket for the descriptions"));
        }
        let totals = &catalogue.totals;
        let summary = format!(
            "List or update {} {} of {}",
            totals.variants,
            if totals.variants == 1 { "variant" } else { "variants" },
            visit.names.who(&merchant)
        );
        let fees = visit.site.chain.parameters().await?.fees;
        let fee = if [fees.base, fees.per_byte, fees.per_leaf] == [0; 3] {
            "none"
        } else {
            "The chain's fee, for up to 64 products at a time"
        };
        let mut facts = vec![
            ("units_on_hand", count(totals.stock)),
            ("their_value", cells::point(totals.stock_value)),
            ("fee", Cell::text(fee)),
        ];
        facts.extend(
            (!totals.ignored_columns.is_empty())
                .then(|| ("ignored_columns", cells::words(totals.ignored_columns.join(", ")))),
        );
        Ok((Self { catalogue, merchant, bucket }, summary, facts))
    }

    pub(crate) async fn run(self, site: &Site, key: &KeyFile) -> Result<Updated> {
        let (current, store) =
            (site.chain.catalogue(self.merchant).await?, site.store.clone().zip(self.bucket));
        let sent = self.catalogue.send((&site.chain, store.as_ref()), (key, self.merchant), &current).await;
        sent.map_err(|why| crate::error::PageError {
            code: "no_effect",
            ..invalid(why).hint("Remove the cause, and send it again.")
        })
    }
}
