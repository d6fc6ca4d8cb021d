//! The wallet's forms, at `/do/NAME`. Parameters of the URL fill in their fields; `plans.rs` reads them.

use wmall_chain_api::ChainApiClient;
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::members::{Role, Status};
use wmall_dashboard::{Block, Document, Field, Form};
use wmall_ledger::AssetId;

use super::{mall, wmall};
use crate::error::{PageError, Result, not_found};
use crate::http::Params;
use crate::site::Visit;

/// A form's title, its explanation and its fields.
type Parts = (&'static str, &'static str, Vec<Field>);

fn text(name: &'static str, label: &'static str) -> Field {
    Field::new("text", name, label)
}

fn number(name: &'static str, label: &'static str) -> Field {
    Field::new("decimal", name, label)
}

fn address(name: &'static str, label: &'static str) -> Field {
    text(name, label).hint("It starts with wmall1.")
}

fn assets(
    visit: &Visit<'_>,
    (name, label): (&'static str, &'static str),
    all: impl Iterator<Item = AssetId>,
) -> Field {
    let names = &visit.names;
    let option = |id| match (names.key(id), names.assets.get(&id)) {
        (key, Some(asset)) if asset.name != key => (key.clone(), format!("{key} ({})", asset.name)),
        (key, _) => (key.clone(), key),
    };
    Field::select(name, label, all.map(option))
}

/// The points of all merchants.
fn points(visit: &Visit<'_>) -> impl Iterator<Item = AssetId> {
    let mut all = Vec::from_iter(visit.names.programs.values().map(|program| program.asset));
    all.sort();
    all.into_iter()
}

fn members(visit: &Visit<'_>, (name, label): (&'static str, &'static str), role: Option<Role>) -> Field {
    let all = visit.names.members.values();
    let all = all.filter(|member| {
        role.is_none_or(|role| member.roles.contains(&role) && member.status == Status::Active)
    });
    Field::select(name, label, all.map(|member| (member.account.address(), &member.name)))
}

async fn for_consumers(visit: &Visit<'_>, name: &str) -> Result<Option<Parts>> {
    let names = &visit.names;
    let holdings = match visit.viewer.accounts.first() {
        Some(own) => visit.rpc.account((*own).into(), None).await?.holdings,
        None => Vec::new(),
    };
    // What the caller has comes first, with its balance.
    let owned = |(name, label), all: Vec<AssetId>| {
        let balance = |asset: &AssetId| {
            holdings.iter().find(|held| held.asset == asset.0).map_or(0, |held| held.balance)
        };
        let (some, none): (Vec<_>, Vec<_>) = all.into_iter().partition(|asset| balance(asset) > 0);
        let option = |asset| {
            (
                names.key(asset),
                format!("{} (you have {})", names.key(asset), names.amount(asset, balance(&asset))),
            )
        };
        Field::select(name, label, some.into_iter().chain(none).map(option))
    };
    let (tradable, all) = (|| points(visit).chain(names.point()), || names.assets.keys().copied());
    let others = || all().filter(|asset| names.program_of(*asset).is_none() && names.point() != Some(*asset));
    let memo = || text("memo", "Memo").optional().hint("Validators and auditors can read it.");
    let reference =
        || text("reference", "Reference").optional().hint("An order or receipt number. Each counts once.");
    let amount = || number("amount", "Amount");
    Ok(Some(match name {
        "send" => (
            "Send",
            "",
            vec![
                address("to", "Recipient's address"),
                owned(("asset", "Asset"), all().collect()),
                amount(),
                memo(),
                reference(),
            ],
        ),
        "convert" => {
            let amount =
                number("amount", "Points").hint("The points to give. If you give POINT, the points to get.");
            let fields = vec![
                owned(("from", "From"), tradable().collect()),
                assets(visit, ("to", "To"), tradable().collect::<Vec<_>>().into_iter().rev()),
                amount,
            ];
            (
                "Convert",
                "Trade points at their merchants' rates. The result may be up to 0.5% worse than the quote.",
                fields,
            )
        }
        "redeem" => (
            "Redeem",
            "Spend points on goods at their merchant.",
            vec![owned(("asset", "Points"), points(visit).collect()), amount(), reference()],
        ),
        "withdraw" => {
            let reference = reference().hint(
                "The code that the gateway gave you for this withdrawal. Each withdrawal needs a new one.",
            );
            let fields = vec![
                members(visit, ("gateway", "Gateway"), Some(Role::Gateway)),
                number("amount", "Amount in POINT"),
                reference,
            ];
            (
                "Withdraw",
                "Ask a gateway to pay out POINT as money. If it does not pay in time, the POINT returns to you.",
                fields,
            )
        }
        "link_membership" => {
            let about = "First give your address to the merchant, who offers you the link. Then the points under your member \
                         number, and all later ones, come to this wallet.";
            ("Link a membership", about, vec![assets(visit, ("asset", "Merchant"), points(visit))])
        }
        "request_payment" => (
            "Request a payment",
            "",
            vec![
                assets(visit, ("asset", "Asset"), tradable().chain(others())),
                amount(),
                memo(),
                reference(),
            ],
        ),
        "pay_request" => (
            "Pay a request",
            "",
            vec![Field::new("textarea", "request", "Payment request").hint("It starts with wmall:")],
        ),
        "sign_in_to_explorer" => {
            let about = "Paste the challenge from an explorer's sign-in page. Signing it spends nothing.";
            ("Sign in to explorer", about, vec![Field::new("textarea", "challenge", "Challenge")])
        }
        _ => return Ok(None),
    }))
}

fn for_merchants(name: &str) -> Option<Parts> {
    let receipt = |label| text("reference", label).hint("Each number counts once, so it is safe to repeat.");
    let point = || vec![number("amount", "Amount in POINT")];
    Some(match name {
        "award" => {
            let customer = text("customer", "Customer").hint("A member number, or a wallet's address.");
            ("Award points", "", vec![customer, number("amount", "Points"), receipt("Receipt number")])
        }
        "refund" => {
            let amount = number("amount", "Points").optional().hint("If empty, all that remain of the sale.");
            (
                "Refund a sale",
                "Take back the points of a sale.",
                vec![
                    text("sale", "Receipt number of the sale"),
                    amount,
                    receipt("Receipt number of the refund"),
                ],
            )
        }
        "offer_link" => {
            let about =
                "The customer then chooses \"Link membership\" in the wallet, and gets the number's points.";
            (
                "Offer a link",
                about,
                vec![text("customer", "Member number"), address("account", "Customer's address")],
            )
        }
        "upload_till_export" => (
            "Upload a till export",
            "A CSV file of up to 64 MiB with the columns reference, member and amount. Rows that were recorded before do not count again.",
            vec![
                Field::new("file", "file", "Export"),
                number("per", "Amount that earns one point").value("1.00"),
                text("columns", "Other column names")
                    .optional()
                    .hint("Such as reference=invoice,member=customer,amount=total"),
                Field::select(
                    "decimal",
                    "Decimal mark",
                    [("", "Detect"), ("point", "Point: 1,234.50"), ("comma", "Comma: 1.234,50")],
                ),
            ],
        ),
        "set_rate" => (
            "Set the rate",
            "A change takes effect after a delay.",
            vec![number("price", "Price of one point in POINT"), number("days", "Valid for days").value(30)],
        ),
        "add_to_deposit" => ("Add to the deposit", "The POINT comes from this wallet's account.", point()),
        "take_from_deposit" => (
            "Take from the deposit",
            "Only the excess over the requirement can be taken. It goes to the merchant's account.",
            point(),
        ),
        "add_staff" => {
            let rights = [
                ("till", "Till: awards, refunds and links"),
                ("finance", "Finance: rate, deposit and disputes"),
            ];
            let limit = number("amount", "Daily limit").hint("Points for a till, or POINT for finance.");
            (
                "Add or change staff",
                "All staff can see the merchant's whole account.",
                vec![address("account", "Address"), Field::select("right", "Right", rights), limit],
            )
        }
        "remove_staff" => ("Remove staff", "", vec![address("account", "Address")]),
        "dispute" => (
            "Dispute a statement",
            "An arbiter can refund the statement's fee.",
            vec![number("period", "Statement"), text("reason", "Reason")],
        ),
        _ => return None,
    })
}

async fn for_the_council(visit: &Visit<'_>, name: &str) -> Result<Option<Parts>> {
    let about = "This drafts a decision, which takes effect once enough council members have signed it.";
    Ok(Some(match name {
        "admit_member" => {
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
            (
                "Admit a member",
                about,
                vec![
                    address("account", "Address"),
                    text("name", "Name"),
                    Field::select("role", "Role", roles),
                    deposit,
                ],
            )
        }
        "set_status" => {
            let status = Field::select(
                "status",
                "Status",
                [("suspended", "Suspended"), ("active", "Active"), ("revoked", "Revoked")],
            );
            ("Set a member's status", about, vec![members(visit, ("account", "Member"), None), status])
        }
        "list_in_basket" => {
            let fields = vec![
                assets(visit, ("asset", "Points"), points(visit)),
                number("amount", "Ceiling in POINT"),
                number("haircut", "Haircut in percent"),
            ];
            ("List points in the basket", about, fields)
        }
        "set_parameter" => {
            let all = visit
                .rpc
                .module_parameters()
                .await?
                .into_iter()
                .map(|found| (found.name.clone(), format!("{} (now {})", found.name, found.value)));
            (
                "Set a parameter",
                about,
                vec![
                    Field::select("name", "Parameter", all),
                    number("value", "Value").hint("It applies from the next epoch."),
                ],
            )
        }
        "review_decision" => (
            "Review a decision",
            "Open the file that another council member has sent you.",
            vec![Field::new("file", "file", "Decision file")],
        ),
        "rule" => {
            let fields = vec![
                Field::new("hidden", "merchant", ""),
                number("period", "Statement"),
                number("amount", "Refund in POINT").value(0),
                text("reason", "Reason"),
            ];
            (
                "Rule on a dispute",
                "Only an arbiter may rule. The refund is at most the statement's fee.",
                fields,
            )
        }
        _ => return Ok(None),
    }))
}

/// Renders a form with these values, and with the error of its last submission.
pub(super) async fn page(
    visit: &Visit<'_>,
    name: &str,
    values: &Params,
    error: Option<PageError>,
) -> Result<Document> {
    let (title, about, fields) = if let Some((title, about, fields)) = for_merchants(name) {
        let merchant = values.optional("merchant")?.or(visit.merchants().next().copied());
        visit.require(merchant.map_or(Audience::Auditors, Audience::Account))?;
        let merchant =
            Field::new("hidden", "merchant", "").value(merchant.map(|id| id.address()).unwrap_or_default());
        (title, about, [vec![merchant], fields].concat())
    } else if let Some(parts) = for_the_council(visit, name).await? {
        let is_proposal = wmall::association(visit).await?.since_ms.is_some()
            && !["rule", "review_decision"].contains(&name);
        if is_proposal {
            (
                parts.0,
                "This becomes a proposal, which costs a deposit and needs two thirds of the seats.",
                parts.2,
            )
        } else {
            visit.require(Audience::Governance).map(|()| parts)?
        }
    } else if let Some(parts) = wmall::form(visit, name).await? {
        parts
    } else if let Some(parts) = mall::forms::form(visit, name, values).await? {
        parts
    } else {
        for_consumers(visit, name).await?.ok_or_else(|| not_found("there is no such form"))?
    };
    let fill =
        |field: Field| Field { value: values.0.get(field.name).cloned().unwrap_or(field.value), ..field };
    let button = if ["request_payment", "pay_request", "sign_in_to_explorer"].contains(&name) {
        "Continue"
    } else {
        "Review"
    };
    let form = Form::post(format!("/do/{name}"), Vec::from_iter(fields.into_iter().map(fill)), button);
    let about = (!about.is_empty()).then(|| Block::text(about));
    Ok(Document::new(title)
        .section("", error.iter().flat_map(PageError::blocks).chain(about).chain([Block::Form(form)])))
}
