//! Forms for payments, signing in, and decisions of the council.

mod council;
mod recovery;

use wmall_chain_runtime::{members, payments};
use wmall_ledger::AssetId;
use wmall_pages::Field;

pub(super) use self::council::{
    admit_member, authorise_and_explain_decision, review_decision, set_parameter, set_status,
};
pub(super) use self::recovery::{keep_my_key, name_guardians, recover_account};
use super::fields::{address_field, number_field, reference_field, text_field};
use crate::error::{invalid_input, not_found_as_invalid};
use crate::http::Params;
use crate::wallet::dialog::{Dialog, FormResult, Intent};
use crate::wallet::{home, request};

fn payment_fields(assets: Vec<(String, String)>) -> [Field; 4] {
    let memo = text_field("memo", "Memo")
        .optional()
        .hint("Validators and auditors can read it.");
    [
        Field::select("asset", "Asset", assets),
        number_field("amount", "Amount"),
        memo,
        reference_field(),
    ]
}

pub(super) async fn send(form: &mut Dialog<'_>) -> FormResult {
    let recipient = form.add_field(address_field("to", "Recipient's address"));
    let assets = form
        .asset_options_with_balances(form.visit.names.assets.keys().copied().collect())
        .await?;
    let [asset, amount, memo, reference] = form.ask("Send", "", payment_fields(assets))?;

    let info = match asset.text().parse() {
        Ok(id) => form.chain.asset(AssetId(id)).await,
        Err(_) => form.chain.asset_by_symbol(asset.text()).await,
    };
    let info = info.map_err(not_found_as_invalid)?;

    let to = recipient.parse_required()?;
    if !recipient.text().to_lowercase().starts_with("wmall1") {
        return Err(invalid_input(
            "the recipient must be an address, whose checksum catches typing mistakes",
        )
        .into());
    }

    let units = amount.parse_units(info.asset.decimals)?;
    let note = payments::Note {
        memo: memo.text().into(),
        reference: reference.or_new_reference(),
    };
    Ok(Intent::Act(
        payments::Act::Transfer {
            asset: info.id,
            to,
            units,
            note,
        }
        .body(),
    ))
}

pub(super) async fn request_payment(form: &mut Dialog<'_>) -> FormResult {
    let names = &form.visit.names;
    let mut assets = Vec::from_iter(names.assets.keys().copied());
    assets.sort_by_cached_key(|asset| {
        (
            names.points_program_of(*asset).is_none(),
            names.point_asset_id() != Some(*asset),
        )
    });
    form.form.button = "Continue";

    // The first payee is the default. Merchants come first, so that a staff member requests payment
    // to the merchant unless they select their own account.
    let own = form.key.account();
    let mut payees = Vec::from_iter(form.visit.viewer_merchants().copied());
    payees.extend((!payees.contains(&own)).then_some(own));
    let options = payees.iter().map(|payee| {
        (
            payee.address(),
            crate::language::protect_from_translation(&names.name_or_address(payee)),
        )
    });
    let payee = form.add_field(Field::select("merchant", "Pay to", options));
    let inputs = form.ask(
        "Request a payment",
        "",
        payment_fields(form.asset_options(assets)),
    )?;

    let values = Params(
        inputs
            .map(|input| (input.name.into(), input.text().into()))
            .into(),
    );
    Ok(Intent::Show(request::create_payment_request(
        form.visit,
        payee.parse_optional()?.unwrap_or(payees[0]),
        &values,
    )?))
}

pub(super) async fn pay_request(form: &mut Dialog<'_>) -> FormResult {
    form.form.button = "Continue";
    let field = Field::new("textarea", "request", "Payment request").hint("It starts with wmall:");
    let [request] = form.ask("Pay a request", "", [field])?;
    Ok(Intent::Show(request::redirect_to_payment_form(
        form.visit,
        request.text(),
    )?))
}

pub(super) async fn sign_in_to_explorer(form: &mut Dialog<'_>) -> FormResult {
    form.form.button = "Continue";
    let about = "Paste the challenge from an explorer's sign-in page. Signing it spends nothing.";
    let [challenge] = form.ask(
        "Sign in to explorer",
        about,
        [Field::new("textarea", "challenge", "Challenge")],
    )?;
    Ok(Intent::Show(home::challenge_response_page(
        form.key,
        challenge.text(),
    )?))
}

pub(super) async fn grant_allowance(form: &mut Dialog<'_>) -> FormResult {
    let fields = [
        address_field("account", "Address"),
        number_field("units", "Units").value(256),
    ];
    let [account, units] = form.ask(
        "Grant an allowance",
        "A payment takes about 1 unit, and an order about 8.",
        fields,
    )?;

    Ok(Intent::Act(
        members::Act::Sponsor {
            account: account.parse_required()?,
            units: units.parse_required()?,
        }
        .body(),
    ))
}
