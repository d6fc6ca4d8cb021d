//! Payment requests: `wmall:ADDRESS?amount=…&asset=…&memo=…&reference=…&chain=…`, as text and as a QR code.
//!
//! `chain` comes last and has a fixed length, so a request that is cut short, or followed by other text, is recognised.

use qrcodegen::{QrCode, QrCodeEcc};
use wmall_chain_api::{ActivityFilter, ChainApiClient, Direction, Feed, parse_amount, show_amount};
use wmall_chain_runtime::payments::{Act, MAX_MEMO, MAX_REFERENCE};
use wmall_ledger::{AccountId, Transaction, decode};
use wmall_pages::{Block, Cell, Document};

use crate::cells;
use crate::error::{Result, invalid_input};
use crate::http::{Params, Reply};
use crate::language::tr;
use crate::sign_in::random_token;
use crate::site::Visit;

const PAYMENT_REQUEST_FIELDS: [&str; 4] = ["asset", "amount", "memo", "reference"];

/// The start of the chain id, which keeps a request from being paid on another chain.
fn chain_id_prefix(visit: &Visit<'_>) -> String {
    format!("{:.16}", visit.status.chain.to_string())
}

/// Validates a request's fields, and returns them in canonical form.
fn validated_fields(visit: &Visit<'_>, given: &Params) -> Result<Params> {
    let asset = visit
        .names
        .find_asset(given.text("asset"))
        .ok_or_else(|| invalid_input("the request names no asset of this chain"))?;
    let units = parse_amount(given.text("amount"), asset.decimals).map_err(invalid_input)?;
    if units == 0
        || given.text("memo").len() > MAX_MEMO
        || given.text("reference").len() > MAX_REFERENCE
    {
        return Err(invalid_input(tr!(
            "a request needs an amount above 0, and at most {} bytes of memo and {} of reference",
            MAX_MEMO,
            MAX_REFERENCE
        )));
    }

    let values = [
        &visit.names.symbol_or_id(asset.id),
        &show_amount(units, asset.decimals),
        given.text("memo"),
        given.text("reference"),
    ];
    Ok(Params(
        PAYMENT_REQUEST_FIELDS
            .iter()
            .zip(values)
            .map(|(name, value)| (name.to_string(), value.into()))
            .collect(),
    ))
}

/// Gives a request a reference, so that paying it twice counts once, and redirects to the request's
/// page.
///
/// References are unique per payer, and two payees may use the same invoice number. A reference
/// that the payee chose therefore gets the end of the payee's address as a suffix.
pub(super) fn create_payment_request(
    visit: &Visit<'_>,
    payee: AccountId,
    form: &Params,
) -> Result<Reply> {
    let address = payee.address();
    let reference = match form.text("reference") {
        "" => format!("request-{:.12}", random_token()),
        own => format!("{own}@{}", &address[address.len() - 6..]),
    };
    Ok(Reply::Redirect(validated_fields(visit, form)?.url(
        "/request",
        &[
            ("reference", &reference),
            ("to", &address),
            ("since", &visit.status.final_height.to_string()),
        ],
    )))
}

/// Returns a badge that shows whether a payment request has been paid. It counts as paid once a
/// transfer with the same asset, amount and reference is found and its proof verified.
async fn payment_status_badge(
    visit: &Visit<'_>,
    payee: AccountId,
    fields: &Params,
    from_height: u64,
) -> Result<Cell> {
    const MAX_SEARCHED_HISTORY_PAGES: usize = 10;
    let unknown = cells::badge("unknown", "warning");
    let Some(wanted) = visit
        .names
        .find_asset(fields.text("asset"))
        .filter(|_| visit.status.first_indexed.is_some())
    else {
        return Ok(unknown);
    };

    let amount = parse_amount(fields.text("amount"), wanted.decimals).map_err(invalid_input)?;
    let pays = |found: &Transaction| match Act::of(&found.unsigned.body) {
        Some(Act::Transfer {
            asset,
            to,
            units,
            note,
        }) => {
            (asset, to, units) == (wanted.id, payee, amount)
                && note.reference == fields.text("reference")
        }
        _ => false,
    };

    let mut filter = ActivityFilter {
        before: None,
        from_height,
        asset: Some(wanted.id.0),
        direction: Some(Direction::In),
    };
    for _ in 0..MAX_SEARCHED_HISTORY_PAGES {
        let page = visit
            .rpc
            .activity(Feed::Account(payee.into()), filter, 100)
            .await?;
        let found = page
            .entries
            .iter()
            .filter_map(|entry| decode::<Transaction>(&entry.transaction.as_ref()?.0).ok())
            .find(pays);
        if let Some(id) = found.map(|found| found.unsigned.id())
            && let Some(proof) = visit.site.chain.receipt(id.into()).await?
            && proof.receipt.code == 0
            && wmall_chain_runtime::first_use(&proof.receipt).is_none()
        {
            return Ok(cells::badge("paid", "stable").link(format!("/transactions/{id}")));
        }

        filter.before = page.next;
        if page.next.is_none() {
            return Ok(cells::badge("waiting", "warning"));
        }
    }

    Ok(unknown)
}

pub(super) async fn payment_request_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let fields = validated_fields(visit, query)?;
    let to = query.parse_required::<AccountId>("to")?;
    if !visit.viewer.accounts.contains(&to) {
        return Err(invalid_input("this request is not for your account"));
    }

    let uri = fields
        .url(&format!("wmall:{}", to.address()), &[])
        .replace('+', "%20");
    let uri = format!("{uri}&chain={}", chain_id_prefix(visit));
    let code = QrCode::encode_text(&uri, QrCodeEcc::Medium)
        .map_err(|_| invalid_input("the request is too long for a QR code"))?;
    let rows = (0..code.size())
        .map(|y| (0..code.size()).map(|x| code.get_module(x, y)).collect())
        .collect();

    let amount = (
        "amount",
        cells::user_text_cell(format!(
            "{} {}",
            fields.text("amount"),
            fields.text("asset")
        )),
    );
    let notes = ["memo", "reference"]
        .into_iter()
        .filter(|name| !fields.text(name).is_empty());
    let status = (
        "status",
        payment_status_badge(
            visit,
            to,
            &fields,
            query.parse_optional("since")?.unwrap_or(0),
        )
        .await?,
    );
    let facts = [amount, ("payee", visit.account_link(&to)), status]
        .into_iter()
        .chain(notes.map(|name| (name, cells::user_text_cell(fields.text(name)))))
        .collect();

    let text = "Give this text to the payer, who pastes it under \"Pay request\". Each payer can pay it once.";
    Ok(Document::new("Payment request")
        .live()
        .half(
            "",
            [
                Block::Facts(facts),
                Block::text(text),
                Block::Code("uri", uri),
            ],
        )
        .half("", [Block::Qr(rows)]))
}

/// Returns the payee, the fields and the chain of a request, which may be wrapped and surrounded by other text.
fn parse_payment_request(text: &str) -> Option<(AccountId, Params, String)> {
    let text = text
        .split_whitespace()
        .collect::<String>()
        .replace("&amp;", "&");
    let (to, query) = text.rsplit_once("wmall:")?.1.split_once('?')?;
    let (fields, chain) = query.split_once("&chain=")?;
    let fields =
        Some(Params::parse(fields.as_bytes())).filter(|all| !all.text("reference").is_empty())?;
    Some((to.parse().ok()?, fields, chain.get(..16)?.into()))
}

/// Parses a pasted request, and redirects to the form that pays it.
pub(super) fn redirect_to_payment_form(visit: &Visit<'_>, text: &str) -> Result<Reply> {
    let (to, given, of_chain) = parse_payment_request(text).ok_or_else(|| {
        invalid_input("this is not a complete and unchanged payment request")
            .with_hint("Copy all of it, starting at wmall:")
    })?;
    if of_chain != chain_id_prefix(visit) {
        return Err(invalid_input("this request is for another chain"));
    }

    Ok(Reply::Redirect(
        validated_fields(visit, &given)?.url("/do/send", &[("to", &to.address())]),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_request_keeps_reference_or_is_rejected() {
        let uri = format!(
            "wmall:{}?amount=1&reference=r1&chain=0123456789abcdef",
            AccountId([1; 32]).address()
        );
        let wrapped = format!(
            "Pay this:\n{}.\nThanks, Bob",
            uri.replace("r1&", "r\n1&amp;")
        );
        let (_, fields, chain) = parse_payment_request(&wrapped).unwrap();
        assert_eq!(
            (fields.text("reference"), &*chain),
            ("r1", "0123456789abcdef")
        );

        assert!((0..uri.len()).all(|cut| parse_payment_request(&uri[..cut]).is_none()));
        assert!(parse_payment_request(&uri.replace("&reference=r1", "")).is_none());
    }
}
