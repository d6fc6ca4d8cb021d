//! Payment requests: `wmall:ADDRESS?amount=…&asset=…&memo=…&reference=…&chain=…`, as text and as a QR code.
//!
//! `chain` comes last and has a fixed length, so a request that is cut short, or followed by other text, is recognised.

use qrcodegen::{QrCode, QrCodeEcc};
use wmall_chain_api::{KeyFile, parse_amount, show_amount};
use wmall_chain_runtime::payments::{MAX_MEMO, MAX_REFERENCE};
use wmall_ledger::AccountId;
use wmall_pages::{Block, Document};

use crate::cells;
use crate::error::{Result, invalid};
use crate::http::{Params, Reply};
use crate::sign_in::secret;
use crate::site::Visit;

const FIELDS: [&str; 4] = ["asset", "amount", "memo", "reference"];

/// The start of the chain id, which keeps a request from being paid on another chain.
fn chain(visit: &Visit<'_>) -> String {
    format!("{:.16}", visit.status.chain.to_string())
}

/// Checks a request's fields, and returns them in their usual form.
fn checked(visit: &Visit<'_>, given: &Params) -> Result<Params> {
    let asset = visit
        .names
        .find(given.text("asset"))
        .ok_or_else(|| invalid("the request names no asset of this chain"))?;
    let units = parse_amount(given.text("amount"), asset.decimals).map_err(invalid)?;
    if units == 0 || given.text("memo").len() > MAX_MEMO || given.text("reference").len() > MAX_REFERENCE {
        return Err(invalid(format!(
            "a request needs an amount above 0, and at most {MAX_MEMO} bytes of memo and {MAX_REFERENCE} of reference"
        )));
    }
    let values = [
        &visit.names.key(asset.id),
        &show_amount(units, asset.decimals),
        given.text("memo"),
        given.text("reference"),
    ];
    Ok(Params(FIELDS.iter().zip(values).map(|(name, value)| (name.to_string(), value.into())).collect()))
}

/// Gives a request a reference, so that paying it twice counts once, and leads to its page. References count per payer,
/// so the payee's own one gets the end of its address: another payee may use the same invoice number.
pub(super) fn create(visit: &Visit<'_>, key: &KeyFile, form: &Params) -> Result<Reply> {
    let address = key.account().address();
    let reference = match form.text("reference") {
        "" => format!("request-{:.12}", secret()),
        own => format!("{own}@{}", &address[address.len() - 6..]),
    };
    Ok(Reply::Redirect(checked(visit, form)?.url("/request", &[("reference", &reference), ("to", &address)])))
}

pub(super) fn page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let fields = checked(visit, query)?;
    let to = query.get::<AccountId>("to")?;
    if !visit.viewer.accounts.contains(&to) {
        return Err(invalid("this request is not for your account"));
    }
    let uri = fields.url(&format!("wmall:{}", to.address()), &[]).replace('+', "%20");
    let uri = format!("{uri}&chain={}", chain(visit));
    let code = QrCode::encode_text(&uri, QrCodeEcc::Medium)
        .map_err(|_| invalid("the request is too long for a QR code"))?;
    let rows = (0..code.size()).map(|y| (0..code.size()).map(|x| code.get_module(x, y)).collect()).collect();
    let amount = ("amount", cells::words(format!("{} {}", fields.text("amount"), fields.text("asset"))));
    let notes = ["memo", "reference"].into_iter().filter(|name| !fields.text(name).is_empty());
    let facts =
        [amount].into_iter().chain(notes.map(|name| (name, cells::words(fields.text(name))))).collect();
    let text =
        "Give this text to the payer, who pastes it under \"Pay request\". Each payer can pay it once.";
    Ok(Document::new("Payment request")
        .half("", [Block::Facts(facts), Block::text(text), Block::Code("uri", uri)])
        .half("", [Block::Qr(rows)]))
}

/// Returns the payee, the fields and the chain of a request, which may be wrapped and surrounded by other text.
fn parse(text: &str) -> Option<(AccountId, Params, String)> {
    let text = text.split_whitespace().collect::<String>().replace("&amp;", "&");
    let (to, query) = text.rsplit_once("wmall:")?.1.split_once('?')?;
    let (fields, chain) = query.split_once("&chain=")?;
    let fields = Some(Params::parse(fields.as_bytes())).filter(|all| !all.text("reference").is_empty())?;
    Some((to.parse().ok()?, fields, chain.get(..16)?.into()))
}

/// Leads from a request to the form that pays it.
pub(super) fn read(visit: &Visit<'_>, text: &str) -> Result<Reply> {
    let (to, given, of_chain) = parse(text).ok_or_else(|| {
        invalid("this is not a complete and unchanged payment request")
            .hint("Copy all of it, starting at wmall:")
    })?;
    if of_chain != chain(visit) {
        return Err(invalid("this request is for another chain"));
    }
    Ok(Reply::Redirect(checked(visit, &given)?.url("/do/send", &[("to", &to.address())])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pasted_request_keeps_its_reference_or_is_rejected() {
        let uri =
            format!("wmall:{}?amount=1&reference=r1&chain=0123456789abcdef", AccountId([1; 32]).address());
        let wrapped = format!("Pay this:\n{}.\nThanks, Bob", uri.replace("r1&", "r\n1&amp;"));
        let (_, fields, chain) = parse(&wrapped).unwrap();
        assert_eq!((fields.text("reference"), &*chain), ("r1", "0123456789abcdef"));
        assert!((0..uri.len()).all(|cut| parse(&uri[..cut]).is_none()));
        assert!(parse(&uri.replace("&reference=r1", "")).is_none());
    }
}
