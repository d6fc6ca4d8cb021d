//! Forms for payments, signing in, and decisions of the council.

use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::recovery::{self, Guardians};
use wmall_chain_runtime::{Audience, council, members, payments};
use wmall_ledger::{AssetId, decode};
use wmall_pages::Field;

use super::fields::{address, file, number, reference, text};
use crate::error::{Result, invalid, not_found_as_invalid};
use crate::http::Params;
use crate::language::tr;
use crate::wallet::dialog::{Dialog, FormResult, Input, Intent};
use crate::wallet::{home, request};

fn payment_fields(assets: Vec<(String, String)>) -> [Field; 4] {
    let memo = text("memo", "Memo")
        .optional()
        .hint("Validators and auditors can read it.");
    [
        Field::select("asset", "Asset", assets),
        number("amount", "Amount"),
        memo,
        reference(),
    ]
}

/// Checks that the caller may start a decision, and explains what happens to it.
pub(super) async fn about_decision(form: &Dialog<'_>) -> Result<&'static str> {
    if form.chain.association().await?.since_ms.is_some() {
        return Ok(
            "This becomes a proposal, which costs a deposit and needs two thirds of the seats.",
        );
    }
    form.visit.require(Audience::Governance)?;
    Ok("This drafts a decision, which takes effect once enough council members have signed it.")
}

pub(super) async fn send(form: &mut Dialog<'_>) -> FormResult {
    let recipient = form.field(address("to", "Recipient's address"));
    let assets = form
        .asset_options_with_balances(form.visit.names.assets.keys().copied().collect())
        .await?;
    let [asset, amount, memo, reference] = form.ask("Send", "", payment_fields(assets))?;

    let info = match asset.text().parse() {
        Ok(id) => form.chain.asset(AssetId(id)).await,
        Err(_) => form.chain.asset_by_symbol(asset.text()).await,
    };
    let info = info.map_err(not_found_as_invalid)?;

    let to = recipient.get()?;
    if !recipient.text().to_lowercase().starts_with("wmall1") {
        return Err(invalid(
            "the recipient must be an address, whose checksum catches typing mistakes",
        )
        .into());
    }

    let units = amount.units(info.asset.decimals)?;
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
            names.program_of(*asset).is_none(),
            names.point() != Some(*asset),
        )
    });
    form.form.button = "Continue";

    // A merchant's staff ask on its behalf, unless they choose their own account.
    let own = form.key.account();
    let mut payees = Vec::from_iter(form.visit.merchants().copied());
    payees.extend((!payees.contains(&own)).then_some(own));
    let options = payees.iter().map(|payee| {
        (
            payee.address(),
            crate::language::verbatim(&names.name_or_address(payee)),
        )
    });
    let payee = form.field(Field::select("merchant", "Pay to", options));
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
    Ok(Intent::Show(request::create(
        form.visit,
        payee.optional()?.unwrap_or(payees[0]),
        &values,
    )?))
}

pub(super) async fn pay_request(form: &mut Dialog<'_>) -> FormResult {
    form.form.button = "Continue";
    let field = Field::new("textarea", "request", "Payment request").hint("It starts with wmall:");
    let [request] = form.ask("Pay a request", "", [field])?;
    Ok(Intent::Show(request::read(form.visit, request.text())?))
}

pub(super) async fn sign_in_to_explorer(form: &mut Dialog<'_>) -> FormResult {
    form.form.button = "Continue";
    let about = "Paste the challenge from an explorer's sign-in page. Signing it spends nothing.";
    let [challenge] = form.ask(
        "Sign in to explorer",
        about,
        [Field::new("textarea", "challenge", "Challenge")],
    )?;
    Ok(Intent::Show(home::sign_in(form.key, challenge.text())?))
}

pub(super) async fn admit_member(form: &mut Dialog<'_>) -> FormResult {
    let roles = [
        ("merchant", "Merchant"),
        ("gateway", "Gateway"),
        ("arbiter", "Arbiter"),
        ("market_maker", "Market maker"),
        ("broker", "Broker"),
        ("holder", "Holder of WMALL"),
        ("community", "Community"),
    ];
    let deposit = number("amount", "Required deposit in POINT").optional();
    let fields = [
        address("account", "Address"),
        text("name", "Name"),
        Field::select("role", "Role", roles),
        deposit,
    ];
    let [account, name, role, deposit] =
        form.ask("Admit a member", about_decision(form).await?, fields)?;

    let deposit = deposit.filled().map_or(Ok(0), Input::point)?;
    let roles = vec![role.choice()?];
    Ok(Intent::Decide(
        members::Act::Admit {
            account: account.get()?,
            name: name.get()?,
            roles,
            deposit,
        }
        .body(),
    ))
}

pub(super) async fn set_status(form: &mut Dialog<'_>) -> FormResult {
    let statuses = [
        ("suspended", "Suspended"),
        ("active", "Active"),
        ("revoked", "Revoked"),
    ];
    let fields = [
        Field::select("account", "Member", form.member_options(None)),
        Field::select("status", "Status", statuses),
    ];
    let [account, status] =
        form.ask("Set a member's status", about_decision(form).await?, fields)?;

    Ok(Intent::Decide(
        members::Act::SetStatus {
            account: account.get()?,
            status: status.choice()?,
        }
        .body(),
    ))
}

pub(super) async fn set_parameter(form: &mut Dialog<'_>) -> FormResult {
    let all = form.visit.rpc.module_parameters().await?;
    let all = all
        .iter()
        .map(|found| (&found.name, tr!("{} (now {})", found.name, found.value)));
    let value = number("value", "Value").hint("It applies from the next epoch.");
    let fields = [Field::select("name", "Parameter", all), value];
    let [name, value] = form.ask("Set a parameter", about_decision(form).await?, fields)?;

    Ok(Intent::Decide(
        council::Act::ModuleParameters(vec![(name.get()?, value.get()?)]).body(),
    ))
}

pub(super) async fn review_decision(form: &mut Dialog<'_>) -> FormResult {
    form.visit.require(Audience::Governance)?;
    let about = "Open the file that another council member has sent you.";
    let [decision] = form.ask("Review a decision", about, [file("Decision file")])?;
    Ok(Intent::Cosign(
        decode(&decision.file()).map_err(|_| invalid("this file is not a decision"))?,
    ))
}

pub(super) async fn name_guardians(form: &mut Dialog<'_>) -> FormResult {
    let about =
        "If you lose your key, your guardians can replace it. You can object during the delay.";
    let fields = [
        address("accounts", "Addresses").hint("Separate them with spaces."),
        number("threshold", "How many must agree").value(1),
        number("days", "Delay in days").value(7),
    ];
    let [accounts, threshold, days] = form.ask("Name guardians", about, fields)?;

    let accounts = accounts
        .get::<String>()?
        .split_whitespace()
        .map(|address| address.parse().map_err(invalid))
        .collect::<crate::error::Result<_>>()?;
    let guardians = Guardians {
        accounts,
        threshold: threshold.get()?,
        delay_s: days.get::<u32>()?.saturating_mul(86_400),
    };
    Ok(Intent::Act(recovery::Act::SetGuardians(guardians).body()))
}

pub(super) async fn recover_account(form: &mut Dialog<'_>) -> FormResult {
    let about = "As a guardian, confirm in person that the owner asks for this. The new key gets the whole account.";
    let [account, key] = form.ask(
        "Recover an account",
        about,
        [
            address("account", "Address"),
            address("key", "New public key").hint("It starts with wmallpk1."),
        ],
    )?;

    let key = wmall_chain_api::parse_public_key(&key.get::<String>()?).map_err(invalid)?;
    Ok(Intent::Act(
        recovery::Act::Recover {
            account: account.get()?,
            key,
        }
        .body(),
    ))
}

pub(super) async fn keep_my_key(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Keep my key",
        "This cancels all requests to replace your key.",
        [],
    )?;
    Ok(Intent::Act(recovery::Act::Object.body()))
}

pub(super) async fn grant_allowance(form: &mut Dialog<'_>) -> FormResult {
    let fields = [
        address("account", "Address"),
        number("units", "Units").value(256),
    ];
    let [account, units] = form.ask(
        "Grant an allowance",
        "A payment takes about 1 unit, and an order about 8.",
        fields,
    )?;

    Ok(Intent::Act(
        members::Act::Sponsor {
            account: account.get()?,
            units: units.get()?,
        }
        .body(),
    ))
}
