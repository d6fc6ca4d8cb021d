//! Turns a submitted form into what will be signed, simulates that, and describes it for the user's review.
//!
//! Symbols, decimals and merchants are read with proofs here, so a validator cannot redirect a payment.

use std::sync::Arc;

use axum::body::Bytes;
use serde::de::DeserializeOwned;
use serde_json::json;
use wmall_chain_api::{Hex, KeyFile, MemberSecret, SimulationView, parse_amount};
use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::gov::MAX_TITLE;
use wmall_chain_runtime::mall::Act as Mall;
use wmall_chain_runtime::members::Right;
use wmall_chain_runtime::payments::Note;
use wmall_chain_runtime::point::{BPS, POINT, POINT_DECIMALS};
use wmall_chain_runtime::points::{Change, Customer, Entry, MemberId, Program};
use wmall_chain_runtime::{
    accounts, council, decode_act, error_code, exchange, members, payments, points, reserve, settlement,
};
use wmall_client::{ChainClient, CheckedDraft};
use wmall_dashboard::Cell;
use wmall_ledger::{AccountId, AssetId, Body, MAX_LANES, Transaction, Unsigned, decode, show_key};
use wmall_till::{Export, member_number};

use super::actions::{Plan, Review};
use super::mall::cart::Carts;
use super::mall::plans::Import;
use super::{mall, wmall};
use crate::cells::{self, count};
use crate::error::{PageError, Result, denied, invalid, invalid_file, mistyped, unavailable};
use crate::http::Params;
use crate::names::point;
use crate::pages::history::note;
use crate::pages::transaction::notes;
use crate::sign_in::secret;
use crate::site::Visit;
use crate::words;

/// How much worse than its quote a trade may turn out, in basis points.
const SLIPPAGE_BPS: u128 = 50;

type Facts = Vec<(&'static str, Cell)>;

pub(super) struct Planner<'a> {
    pub(super) visit: &'a Visit<'a>,
    pub(super) key: &'a KeyFile,
    pub(super) member_secret: Option<&'a MemberSecret>,
    pub(super) carts: &'a Arc<Carts>,
}

fn amount(form: &Params, decimals: u8) -> Result<u64> {
    parse_amount(form.text("amount"), decimals).map_err(invalid)
}

/// Reads a variant by its name in JSON.
fn choice<T: DeserializeOwned>(form: &Params, name: &str) -> Result<T> {
    serde_json::from_value(json!(form.text(name))).map_err(invalid)
}

/// Every payment gets a reference, with which the ledger counts it once.
fn reference(form: &Params) -> Result<String> {
    Ok(form.optional("reference")?.unwrap_or_else(|| format!("wallet-{:.16}", secret())))
}

impl Planner<'_> {
    fn chain(&self) -> &ChainClient {
        &self.visit.site.chain
    }

    async fn program(&self, symbol: &str) -> Result<Program> {
        let merchant = self.chain().merchant_by_symbol(symbol).await.map_err(mistyped)?;
        Ok(self.chain().points(&merchant).await?)
    }

    async fn send(&self, form: &Params) -> Result<Body> {
        let asset = match form.text("asset").parse() {
            Ok(id) => self.chain().asset(AssetId(id)).await,
            Err(_) => self.chain().asset_by_symbol(form.text("asset")).await,
        };
        let (asset, to) = (asset.map_err(mistyped)?, form.get::<AccountId>("to")?);
        if !form.text("to").to_lowercase().starts_with("wmall1") {
            return Err(invalid("the recipient must be an address, whose checksum catches typing mistakes"));
        }
        let note = Note { memo: form.text("memo").into(), reference: reference(form)? };
        Ok(payments::Act::Transfer { asset: asset.id, to, units: amount(form, asset.asset.decimals)?, note }
            .body())
    }

    async fn convert(&self, form: &Params, facts: &mut Facts) -> Result<Body> {
        let (point, mut sides) = (self.chain().table_entry(&POINT, &()).await?, [None, None]);
        for (side, name) in sides.iter_mut().zip(["from", "to"]) {
            if Some(self.chain().asset_by_symbol(form.text(name)).await.map_err(mistyped)?.id) != point {
                *side = Some(self.program(form.text(name)).await?);
            }
        }
        let [from, to] = sides;
        let first =
            from.or(to).filter(|_| from != to).ok_or_else(|| invalid("choose two different assets"))?;
        let (units, reference, merchant) = (amount(form, first.decimals)?, reference(form)?, first.merchant);
        let quote = self
            .chain()
            .quote(from.map(|side| side.merchant), to.map(|side| side.merchant), units)
            .await
            .map_err(mistyped)?;
        let margin = (u128::from(quote) * SLIPPAGE_BPS / u128::from(BPS)) as u64;
        facts.push((
            "current_quote",
            from.and(to)
                .map_or_else(|| cells::point(quote), |to| self.visit.names.amount_cell(to.asset, quote)),
        ));
        let act = match (from, to) {
            (None, _) => {
                exchange::Act::Buy { merchant, units, limit: quote.saturating_add(margin), reference }
            }
            (_, None) => exchange::Act::Sell { merchant, units, limit: quote - margin, reference },
            (_, Some(to)) => exchange::Act::Convert {
                from: merchant,
                to: to.merchant,
                units,
                limit: quote - margin,
                reference,
            },
        };
        Ok(act.body())
    }

    async fn of_consumer(&self, name: &str, form: &Params, facts: &mut Facts) -> Result<Option<Body>> {
        Ok(Some(match name {
            "send" => self.send(form).await?,
            "convert" => self.convert(form, facts).await?,
            "redeem" => {
                let Program { merchant, decimals, .. } = self.program(form.text("asset")).await?;
                points::Act::Redeem { merchant, units: amount(form, decimals)?, reference: reference(form)? }
                    .body()
            }
            "withdraw" => {
                let (units, all) = (amount(form, POINT_DECIMALS)?, self.chain().module_parameters().await?);
                let bps = all
                    .iter()
                    .find(|found| found.name == "reserve.withdrawal_fee_bps")
                    .map_or(0, |found| found.value);
                facts.push((
                    "withdrawal_fee",
                    cells::point((u128::from(units) * u128::from(bps)).div_ceil(BPS.into()) as i128),
                ));
                reserve::Act::Withdraw { gateway: form.get("gateway")?, units, reference: reference(form)? }
                    .body()
            }
            "link_membership" => {
                points::Act::AcceptLink { merchant: self.program(form.text("asset")).await?.merchant }.body()
            }
            "rule" => {
                let (merchant, period, reason) =
                    (form.get("merchant")?, form.get("period")?, form.get("reason")?);
                settlement::Act::Rule { merchant, period, refund: amount(form, POINT_DECIMALS)?, reason }
                    .body()
            }
            _ => return Ok(None),
        }))
    }

    fn secret_of(&self, program: &Program) -> Result<MemberSecret> {
        let mut known = self.member_secret.cloned().into_iter().chain([MemberSecret::of(self.key)]);
        let hint = "Get the file of wmall points secret from the merchant, and open the wallet with --member-secret FILE.";
        known
            .find(|secret| secret.fingerprint() == program.fingerprint)
            .ok_or_else(|| denied("member numbers need the merchant's secret", hint))
    }

    fn member(&self, program: &Program, form: &Params, facts: &mut Facts) -> Result<MemberId> {
        let number = member_number(form.text("customer"))
            .map_err(invalid)?
            .ok_or_else(|| invalid("the member number is empty"))?;
        facts.push(("member_number", cells::words(number)));
        Ok(self.secret_of(program)?.member(number))
    }

    async fn of_merchant(&self, name: &str, form: &Params, facts: &mut Facts) -> Result<Body> {
        let program = self.chain().points(&form.get("merchant")?).await.map_err(mistyped)?;
        let Program { merchant, decimals, .. } = program;
        let record = |change| {
            Ok(points::Act::Record {
                merchant,
                entries: vec![Entry { reference: form.get("reference")?, change }],
            }
            .body())
        };
        Ok(match name {
            "award" => {
                // A long text is an address too, whose first letters may have been lost.
                let text = form.text("customer").to_lowercase();
                let customer = match text.starts_with("wmall") || text.len() >= 50 {
                    true => Customer::Account(form.get("customer")?),
                    false => Customer::Member(self.member(&program, form, facts)?),
                };
                return record(Change::Award { customer, units: amount(form, decimals)? });
            }
            "refund" => {
                let units = (!form.text("amount").is_empty()).then(|| amount(form, decimals)).transpose()?;
                let sale: String = form.get("sale")?;
                if units.is_none() {
                    let query = json!({ "entry": { "merchant": merchant, "reference": sale } });
                    let award = self.chain().query("points", query).await?;
                    let left = award["reversible"].as_str().and_then(|units| units.parse::<u64>().ok());
                    facts.extend(
                        left.map(|left| ("points", Cell::text(self.visit.names.points(&merchant, left)))),
                    );
                }
                return record(Change::Reverse { sale, units });
            }
            "offer_link" => points::Act::OfferLink {
                merchant,
                member: self.member(&program, form, facts)?,
                account: form.get("account")?,
            }
            .body(),
            "set_rate" => {
                let (price, days) = (
                    parse_amount(form.text("price"), PRICE_DECIMALS).map_err(invalid)?,
                    form.get::<u16>("days")?,
                );
                facts.push(("valid_for_days", count(days.into())));
                exchange::Act::SetRate { merchant, price, valid_for_ms: u64::from(days) * 86_400_000 }.body()
            }
            "add_to_deposit" => settlement::Act::Deposit {
                merchant,
                units: amount(form, POINT_DECIMALS)?,
                reference: reference(form)?,
            }
            .body(),
            "take_from_deposit" => settlement::Act::Withdraw {
                merchant,
                units: amount(form, POINT_DECIMALS)?,
                reference: reference(form)?,
            }
            .body(),
            "dispute" => settlement::Act::Dispute {
                merchant,
                period: form.get("period")?,
                reason: form.get("reason")?,
            }
            .body(),
            "add_staff" | "remove_staff" if merchant != self.key.account() => {
                return Err(denied(
                    "only the merchant's own key manages its staff",
                    "Open the wallet with that key.",
                ));
            }
            "add_staff" => {
                let right = choice(form, "right")?;
                let daily_limit = amount(form, if right == Right::Till { decimals } else { POINT_DECIMALS })?;
                let limit = if right == Right::Till {
                    self.visit.names.amount(program.asset, daily_limit)
                } else {
                    point(daily_limit)
                };
                facts.push(("daily_limit", Cell::text(limit)));
                members::Act::Delegate { account: form.get("account")?, right, daily_limit }.body()
            }
            "remove_staff" => members::Act::Dismiss { account: form.get("account")? }.body(),
            _ => return Err(invalid("there is no such form")),
        })
    }

    async fn of_council(&self, name: &str, form: &Params) -> Result<Option<Body>> {
        Ok(Some(match name {
            "admit_member" => {
                let deposit = if form.text("amount").is_empty() { 0 } else { amount(form, POINT_DECIMALS)? };
                members::Act::Admit {
                    account: form.get("account")?,
                    name: form.get("name")?,
                    roles: vec![choice(form, "role")?],
                    deposit,
                }
                .body()
            }
            "set_status" => {
                members::Act::SetStatus { account: form.get("account")?, status: choice(form, "status")? }
                    .body()
            }
            "list_in_basket" => {
                let haircut = parse_amount(form.text("haircut").trim_end_matches('%'), 2).map_err(invalid)?;
                let (merchant, haircut_bps) = (
                    self.program(form.text("asset")).await?.merchant,
                    haircut.try_into().unwrap_or(u16::MAX),
                );
                reserve::Act::List { merchant, ceiling: amount(form, POINT_DECIMALS)?, haircut_bps }.body()
            }
            "set_parameter" => {
                council::Act::ModuleParameters(vec![(form.get("name")?, form.get("value")?)]).body()
            }
            _ => return Ok(None),
        }))
    }

    /// Fails with the reason if the transaction would fail. Otherwise returns its fee, and its description.
    async fn simulate(&self, unsigned: &Unsigned, signers: &[[u8; 32]]) -> Result<(u64, String, Facts)> {
        let (SimulationView { fee, code, reason, .. }, names) =
            (self.chain().simulate(unsigned, signers).await?, &self.visit.names);
        if let Some(reason) = reason {
            let figures = reason
                .strip_prefix("insufficient balance: has ")
                .unwrap_or_default()
                .split(|c: char| !c.is_ascii_digit());
            let reason = match Vec::from_iter(figures.filter_map(|word| word.parse::<u64>().ok()))[..] {
                [has, needs, asset] => {
                    let asset = AssetId(asset as u32);
                    format!(
                        "this needs {}, but the balance is {}",
                        names.amount(asset, needs),
                        names.amount(asset, has)
                    )
                }
                _ => reason,
            };
            let hint = match error_code(code) {
                "reference_used" => {
                    "Nothing was sent or charged. If this is a new payment, change its reference."
                }
                _ => "Nothing was sent or charged.",
            };
            return Err(PageError { code: error_code(code), ..invalid(reason).hint(hint) });
        }
        let others = accounts(unsigned)
            .into_iter()
            .filter(|other| *other != unsigned.sender && !names.programs.contains_key(other));
        let mut facts = Vec::from_iter(others.map(|other| ("address", cells::id(other.address()))));
        facts.extend(notes(unsigned));
        if self.chain().reference(&unsigned.sender, &note(unsigned, "reference")).await?.is_some() {
            facts.insert(
                0,
                ("already_done", cells::words("You have used this reference, so signing has no effect.")),
            );
        }
        let fee_asset = AssetId(self.chain().parameters().await?.fees.asset);
        facts.push((
            "fee",
            if fee == 0 {
                Cell::new("none", serde_json::Value::Null)
            } else {
                names.amount_cell(fee_asset, fee)
            },
        ));
        Ok((fee, words::action(names, unsigned, None), facts))
    }

    /// Checks a decision that this wallet has drafted, or that came in a file.
    async fn decision(&self, decision: Transaction) -> Result<Review> {
        let decision = CheckedDraft::decision(decision, self.chain().genesis())
            .map_err(|why| invalid(why).hint("Nothing was signed."))?;
        let Transaction { unsigned, signatures } = decision.transaction();
        let (keys, needed) = self.chain().council().await?;
        let action = decode_act(&unsigned.body);
        let is_valid = |signed: &wmall_ledger::Signed| keys.contains(&signed.key);
        let is_complete = signatures.len() >= needed.into();
        let flaws = [
            (!keys.contains(&self.key.public()), "this wallet's key is not on the council"),
            (
                unsigned.signatures != needed || !signatures.iter().all(is_valid),
                "the decision's signatures are not those of the current council",
            ),
            (
                !is_complete && signatures.iter().any(|signed| signed.key == self.key.public()),
                "you have signed this decision; pass it to another member",
            ),
        ];
        if let Some((_, flaw)) = flaws.into_iter().find(|(has, _)| *has) {
            return Err(invalid(flaw).hint("Nothing was signed."));
        }
        let (_, summary, mut facts) =
            self.simulate(unsigned, keys.get(..needed.into()).unwrap_or(&keys)).await?;
        let signers = Vec::from_iter(signatures.iter().map(|signed| show_key(&signed.key)));
        facts.extend([
            ("decision", cells::id(Hex::from(unsigned.id()))),
            ("expires", cells::time(unsigned.valid_until_ms)),
            (
                "signatures",
                Cell::new(format!("{} of {needed} {}", signers.len(), signers.join(" ")), signers),
            ),
        ]);
        facts.extend(
            action.map(|(_, action)| ("as_signed", Cell::new(action.to_string(), action).class("id"))),
        );
        Ok(Review { summary, facts, plan: Plan::Decision(Box::new(decision)) })
    }

    async fn import(&self, form: &Params, file: Bytes) -> Result<Review> {
        let program = self.chain().points(&form.get("merchant")?).await.map_err(mistyped)?;
        let (secret, columns, per) =
            (self.secret_of(&program)?, form.optional("columns")?.unwrap_or_default(), form.get("per")?);
        let mark = form.optional("decimal")?;
        let read = move || Export::read(std::io::Cursor::new(file), &columns, mark, per);
        let export = tokio::task::spawn_blocking(read)
            .await
            .map_err(|why| unavailable("internal", why))?
            .map_err(invalid_file)?;
        let (totals, fees) = (export.totals, self.chain().parameters().await?.fees);
        let fee = match [fees.base, fees.per_byte, fees.per_leaf] {
            [0, 0, 0] => "none".into(),
            [base, per_byte, per_leaf] => {
                // An entry has about 60 bytes, and adds its reference and perhaps its member to the state.
                let entries = totals.awards + totals.reversals;
                let parts = [
                    (base, entries.div_ceil(points::MAX_ENTRIES as u64)),
                    (per_byte, entries * 60),
                    (per_leaf, entries + totals.members),
                ];
                let units = parts
                    .iter()
                    .fold(0u64, |sum, (price, count)| sum.saturating_add(price.saturating_mul(*count)));
                format!("about {}", self.visit.names.amount(AssetId(fees.asset), units))
            }
        };
        let facts = vec![
            ("rows", count(totals.rows)),
            ("members", count(totals.members)),
            ("points_awarded", count(totals.points_awarded)),
            ("points_reversed", count(totals.points_reversed)),
            ("without_a_member", count(totals.without_member)),
            ("too_small", count(totals.without_points)),
            ("duplicates", count(totals.duplicates)),
            ("fee", Cell::text(fee)),
        ];
        let summary = format!(
            "Record {} sales and {} refunds of {}",
            totals.awards,
            totals.reversals,
            self.visit.names.who(&program.merchant)
        );
        Ok(Review { summary, facts, plan: Plan::Import(Box::new((export, program, secret))) })
    }

    /// Prepares the action of the form `name`. Nothing is signed yet.
    pub(super) async fn review(&self, name: &str, form: &Params, file: Bytes) -> Result<Review> {
        match name {
            "upload_till_export" => return Box::pin(self.import(form, file)).await,
            "upload_catalogue" | "list_product" => {
                let file = (name == "upload_catalogue").then_some(file);
                let (import, summary, facts) = Box::pin(Import::prepare(self.visit, form, file)).await?;
                return Ok(Review { summary, facts, plan: Plan::Catalogue(import.into()) });
            }
            "review_decision" => {
                return Box::pin(
                    self.decision(decode(&file).map_err(|_| invalid("this file is not a decision"))?),
                )
                .await;
            }
            _ => {}
        }
        let (mut facts, chain) = (Facts::new(), self.chain().genesis().id());
        let mut checkout = None;
        let body = if name == "checkout" {
            let buyer = (self.carts, self.key.account());
            let (purchase, rest) =
                Box::pin(mall::checkout::prepare(self.visit, buyer, form, &mut facts)).await?;
            checkout = Some(Box::new(rest));
            Mall::Place(purchase.into()).body()
        } else if let Some(act) =
            Box::pin(mall::plans::action((self.visit, self.key), (name, form), reference(form)?, &mut facts))
                .await?
        {
            act.body()
        } else if let Some(body) = Box::pin(self.of_council(name, form)).await? {
            if wmall::association(self.visit).await?.since_ms.is_none() {
                // Lane 0 is for changes of the validators. Two open drafts in one lane exclude each other.
                let lane = 1 + wmall_runtime::random::bytes::<1>()[0] % (MAX_LANES as u8 - 1);
                return Box::pin(self.decision(self.chain().draft_in_lane(body, lane).await?)).await;
            }
            let title = words::action(
                &self.visit.names,
                &Unsigned::new(&chain, wmall_ledger::council(), 0, 0, body.clone()),
                None,
            );
            wmall::proposal(&title[..title.floor_char_boundary(MAX_TITLE)], "", Some(body))?
        } else if let Some(body) =
            Box::pin(wmall::action(self.visit, name, (form, &file), reference(form)?)).await?
        {
            body
        } else if let Some(body) = Box::pin(self.of_consumer(name, form, &mut facts)).await? {
            body
        } else {
            Box::pin(self.of_merchant(name, form, &mut facts)).await?
        };
        let unsigned = Unsigned::new(&chain, self.key.account(), 0, 0, body);
        let (fee, summary, more) = self.simulate(&unsigned, &[self.key.public()]).await?;
        Ok(Review {
            summary,
            facts: [facts, more].concat(),
            plan: Plan::Own(Box::new(unsigned), fee, checkout),
        })
    }
}
