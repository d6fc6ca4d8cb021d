//! The forms that draft and review the council's decisions.

use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::{Audience, council, members};
use wmall_ledger::decode;
use wmall_pages::Field;

use crate::error::{Result, invalid_input};
use crate::language::tr;
use crate::wallet::dialog::{Dialog, FormResult, Input, Intent};
use crate::wallet::forms::fields::{address_field, file_field, number_field, text_field};

/// Checks that the caller may start a council decision. Returns the form's explanatory text, which
/// says whether the decision becomes a proposal or a draft for the council to sign.
pub(in crate::wallet::forms) async fn authorise_and_explain_decision(
    form: &Dialog<'_>,
) -> Result<&'static str> {
    if form.chain.association().await?.since_ms.is_some() {
        return Ok(
            "This becomes a proposal, which costs a deposit and needs two thirds of the seats.",
        );
    }
    form.visit.check_viewer_may_see(Audience::Governance)?;
    Ok("This drafts a decision, which takes effect once enough council members have signed it.")
}

pub(in crate::wallet::forms) async fn admit_member(form: &mut Dialog<'_>) -> FormResult {
    let roles = [
        ("merchant", "Merchant"),
        ("gateway", "Gateway"),
        ("arbiter", "Arbiter"),
        ("market_maker", "Market maker"),
        ("broker", "Broker"),
        ("holder", "Holder of WMALL"),
        ("community", "Community"),
    ];
    let deposit = number_field("amount", "Required deposit in POINT").optional();
    let fields = [
        address_field("account", "Address"),
        text_field("name", "Name"),
        Field::select("role", "Role", roles),
        deposit,
    ];
    let [account, name, role, deposit] = form.ask(
        "Admit a member",
        authorise_and_explain_decision(form).await?,
        fields,
    )?;

    let deposit = deposit
        .non_empty()
        .map_or(Ok(0), Input::parse_point_units)?;
    let roles = vec![role.parse_choice()?];
    Ok(Intent::Decide(
        members::Act::Admit {
            account: account.parse_required()?,
            name: name.parse_required()?,
            roles,
            deposit,
        }
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn set_status(form: &mut Dialog<'_>) -> FormResult {
    let statuses = [
        ("suspended", "Suspended"),
        ("active", "Active"),
        ("revoked", "Revoked"),
    ];
    let fields = [
        Field::select("account", "Member", form.member_options(None)),
        Field::select("status", "Status", statuses),
    ];
    let [account, status] = form.ask(
        "Set a member's status",
        authorise_and_explain_decision(form).await?,
        fields,
    )?;

    Ok(Intent::Decide(
        members::Act::SetStatus {
            account: account.parse_required()?,
            status: status.parse_choice()?,
        }
        .body(),
    ))
}

pub(in crate::wallet::forms) async fn set_parameter(form: &mut Dialog<'_>) -> FormResult {
    let all = form.visit.rpc.module_parameters().await?;
    let all = all
        .iter()
        .map(|found| (&found.name, tr!("{} (now {})", found.name, found.value)));
    let value = number_field("value", "Value").hint("It applies from the next epoch.");
    let fields = [Field::select("name", "Parameter", all), value];
    let [name, value] = form.ask(
        "Set a parameter",
        authorise_and_explain_decision(form).await?,
        fields,
    )?;

    Ok(Intent::Decide(
        council::Act::ModuleParameters(vec![(name.parse_required()?, value.parse_required()?)])
            .body(),
    ))
}

pub(in crate::wallet::forms) async fn review_decision(form: &mut Dialog<'_>) -> FormResult {
    form.visit.check_viewer_may_see(Audience::Governance)?;
    let about = "Open the file that another council member has sent you.";
    let [decision] = form.ask("Review a decision", about, [file_field("Decision file")])?;
    Ok(Intent::Cosign(decode(&decision.file()).map_err(|_| {
        invalid_input("this file is not a decision")
    })?))
}
