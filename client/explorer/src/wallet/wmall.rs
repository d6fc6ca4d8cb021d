//! The forms for dividends, the market and the association, and the actions that they stand for.

use serde_json::json;
use wmall_chain_api::parse_amount;
use wmall_chain_runtime::exchange::{PRICE_DECIMALS, Price};
use wmall_chain_runtime::gov::{self, Association, Motion};
use wmall_chain_runtime::market::{self, Side, Terms};
use wmall_chain_runtime::point::BPS;
use wmall_chain_runtime::wmall::{Electorate, WMALL_DECIMALS};
use wmall_chain_runtime::{electorate_of, equity, rewards};
use wmall_dashboard::Field;
use wmall_ledger::{Body, Transaction, decode};

use crate::error::{Result, invalid};
use crate::http::Params;
use crate::site::Visit;

/// The names of a ballot's fields, one for each candidate that a member can approve in the wallet.
const CHOICES: [&str; gov::MAX_SEATS] = [
    "c1", "c2", "c3", "c4", "c5", "c6", "c7", "c8", "c9", "c10", "c11", "c12", "c13", "c14", "c15", "c16",
    "c17", "c18", "c19", "c20", "c21",
];

pub(super) async fn association(visit: &Visit<'_>) -> Result<Association> {
    visit.query("gov", json!("association")).await
}

async fn ballot(visit: &Visit<'_>) -> Result<Vec<Field>> {
    let all = association(visit).await?.contenders.into_iter().filter_map(|one| one.candidate);
    let all = Vec::from_iter(
        all.filter(|one| !one.is_retiring).map(|one| (one.member.address(), visit.names.who(&one.member))),
    );
    let options = || [(String::new(), "None".into())].into_iter().chain(all.iter().cloned());
    Ok(CHOICES
        .into_iter()
        .take(all.len())
        .map(|name| Field::select(name, "Candidate", options()).optional())
        .collect())
}

/// Returns a form's title, explanation and fields, or `None` if it is not one of these forms.
pub(super) async fn form(
    visit: &Visit<'_>,
    name: &str,
) -> Result<Option<(&'static str, &'static str, Vec<Field>)>> {
    let (names, number) = (&visit.names, |name, label| Field::new("decimal", name, label));
    let order = || {
        let traded = names.wmall().into_iter().chain(names.programs.values().map(|program| program.asset));
        vec![
            Field::select("asset", "Asset", traded.map(|asset| (names.key(asset), names.key(asset)))),
            number("amount", "Amount"),
            number("price", "Limit price in POINT")
                .hint("For one WMALL or one point. The auction's price may be better."),
            number("days", "Valid for days").value(1),
        ]
    };
    Ok(Some(match name {
        "claim_dividends" => ("Claim dividends", "They are paid to your account in POINT.", Vec::new()),
        "claim_rewards" => ("Claim rewards", "Rewards for trade and storage are paid in POINT.", Vec::new()),
        "buy" => ("Buy", "The POINT is held until the order trades or expires.", order()),
        "sell" => (
            "Sell",
            "The amount is held until the order trades or expires, and earns no dividends meanwhile.",
            order(),
        ),
        "cancel_order" => {
            ("Cancel an order", "What has not traded returns to you.", vec![number("order", "Order")])
        }
        "trade_with_treasury" => {
            let side = Field::select("side", "Trade", [("buy", "Buy WMALL"), ("sell", "Sell WMALL")]);
            ("Trade with the treasury", "", vec![side, number("amount", "Amount in WMALL")])
        }
        "lock_wmall" => {
            let about = "Locked WMALL gives voting weight, and still earns dividends. If you lower the total, the difference returns after some weeks.";
            ("Lock WMALL", about, vec![number("amount", "Total to keep locked")])
        }
        "elect" => (
            "Vote in the election",
            "Each candidate that you choose gets your whole weight. This replaces your earlier ballot.",
            ballot(visit).await?,
        ),
        "stand_for_election" => {
            let file = Field::new("file", "file", "Node's statement").hint("The file from wmall gov ready.");
            ("Stand for election", "This locks the stake.", vec![file])
        }
        "retire" => ("Retire", "You withdraw as a candidate, and give up your seat.", Vec::new()),
        "propose" => {
            let file = Field::new("file", "file", "Decision file")
                .optional()
                .hint("Without one, the proposal is plain text.");
            let fields = vec![
                Field::new("text", "title", "Title"),
                Field::new("textarea", "text", "Reasons").optional(),
                file,
            ];
            ("Propose", "The deposit returns to you if enough members vote.", fields)
        }
        "vote" => {
            let choice = Field::select("choice", "Your vote", [("true", "For"), ("false", "Against")]);
            ("Vote", "This replaces your earlier vote.", vec![number("proposal", "Proposal"), choice])
        }
        _ => return Ok(None),
    }))
}

/// Returns the action that proposes a decision, or a text if there is none.
pub(super) fn proposal(title: &str, text: &str, decision: Option<Body>) -> Result<Body> {
    let electorate = decision.as_ref().map_or(Some(Electorate::Weight), electorate_of);
    let electorate = electorate.ok_or_else(|| invalid("this decision cannot be proposed"))?;
    let measures = decision.into_iter().map(Into::into).collect();
    Ok(gov::Act::Propose(Motion {
        title: title.into(),
        text: text.replace("\r\n", "\n"),
        electorate,
        measures,
    })
    .body())
}

/// Returns the action of a submitted form, or `None` if it is not one of these forms.
pub(super) async fn action(
    visit: &Visit<'_>,
    name: &str,
    (form, file): (&Params, &[u8]),
    reference: String,
) -> Result<Option<Body>> {
    let (chain, amount) =
        (&visit.site.chain, |name, decimals| parse_amount(form.text(name), decimals).map_err(invalid));
    let side = if name == "buy" || form.text("side") == "buy" { Side::Buy } else { Side::Sell };
    Ok(Some(match name {
        "claim_dividends" => equity::Act::Claim.body(),
        "claim_rewards" => rewards::Act::Claim.body(),
        "buy" | "sell" => {
            let info = chain.asset_by_symbol(form.text("asset")).await?;
            let (units, price) = (amount("amount", info.asset.decimals)?, amount("price", PRICE_DECIMALS)?);
            let terms = Terms { asset: info.id, side, units, price, commission: None };
            market::Act::Place {
                terms,
                valid_for_ms: u64::from(form.get::<u16>("days")?) * 86_400_000,
                reference,
            }
            .body()
        }
        "cancel_order" => market::Act::Cancel { order: form.get("order")? }.body(),
        "trade_with_treasury" => {
            let (units, quote) = (amount("amount", WMALL_DECIMALS)?, chain.treasury_quote(side).await?);
            let price = Price::new(
                quote.price.ok_or_else(|| invalid("the treasury makes no offer now"))?,
                WMALL_DECIMALS,
                BPS,
            );
            let limit = if side == Side::Buy { price.cost(units) } else { price.proceeds(units) };
            let limit = limit.ok_or_else(|| invalid("the amount is too large"))?;
            market::Act::TradeWithTreasury { side, units, limit, reference }.body()
        }
        "lock_wmall" => gov::Act::Lock { units: amount("amount", WMALL_DECIMALS)? }.body(),
        "elect" => {
            let chosen = CHOICES.into_iter().filter_map(|name| form.optional(name).transpose());
            let candidates = Vec::from_iter(chosen.collect::<Result<std::collections::BTreeSet<_>>>()?);
            if candidates.is_empty() {
                return Err(invalid("choose at least one candidate"));
            }
            gov::Act::Elect { candidates }.body()
        }
        "stand_for_election" => {
            gov::Act::Stand(decode(file).map_err(|_| invalid("this file is not a node's statement"))?).body()
        }
        "retire" => gov::Act::Retire.body(),
        "propose" => {
            let decision = (!file.is_empty()).then(|| decode::<Transaction>(file)).transpose();
            let decision = decision.map_err(|_| invalid("this file is not a decision"))?;
            proposal(form.text("title"), form.text("text"), decision.map(|decision| decision.unsigned.body))?
        }
        "vote" => gov::Act::Vote { proposal: form.get("proposal")?, approves: form.get("choice")? }.body(),
        _ => return Ok(None),
    }))
}
