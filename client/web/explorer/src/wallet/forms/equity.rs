//! Forms for WMALL, its market and the association.

use std::collections::BTreeSet;

use wmall_chain_runtime::exchange::PRICE_DECIMALS;
use wmall_chain_runtime::gov::{self, Motion};
use wmall_chain_runtime::market::{self, Side, Terms};
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_chain_runtime::{equity, rewards};
use wmall_client::Trade;
use wmall_ledger::{Transaction, decode};
use wmall_pages::Field;

use super::fields::{file_field, number_field, text_field};
use crate::error::{Result, invalid_input};
use crate::wallet::dialog::{Dialog, FormResult, Input, Intent};

/// The names of the election form's fields. Each field selects one candidate, and there is one for
/// each possible seat.
const CANDIDATE_FIELD_NAMES: [&str; gov::MAX_SEATS] = [
    "c1", "c2", "c3", "c4", "c5", "c6", "c7", "c8", "c9", "c10", "c11", "c12", "c13", "c14", "c15",
    "c16", "c17", "c18", "c19", "c20", "c21",
];

async fn place_order(
    form: &mut Dialog<'_>,
    side: Side,
    title: &'static str,
    about: &'static str,
) -> FormResult {
    let names = &form.visit.names;
    let traded = names
        .wmall_asset_id()
        .into_iter()
        .chain(form.loyalty_points_asset_ids());
    let fields = [
        Field::select(
            "asset",
            "Asset",
            traded.map(|asset| (names.symbol_or_id(asset), names.symbol_or_id(asset))),
        ),
        number_field("amount", "Amount"),
        number_field("price", "Limit price in POINT")
            .hint("For one WMALL or one point. The auction's price may be better."),
        number_field("days", "Valid for days").value(1),
    ];
    let [asset, amount, price, days] = form.ask(title, about, fields)?;

    let info = form.chain.asset_by_symbol(asset.text()).await?;
    let units = amount.parse_units(info.asset.decimals)?;
    let terms = Terms {
        asset: info.id,
        side,
        units,
        price: price.parse_units(PRICE_DECIMALS)?,
        commission: None,
    };
    Ok(Intent::Act(
        market::Act::Place {
            terms,
            valid_for_ms: days.days_as_ms()?,
            reference: form.reference_or_random(),
        }
        .body(),
    ))
}

pub(super) async fn claim_dividends(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Claim dividends",
        "They are paid to your account in POINT.",
        [],
    )?;
    Ok(Intent::Act(equity::Act::Claim.body()))
}

pub(super) async fn claim_rewards(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Claim rewards",
        "Rewards for trade and storage are paid in POINT.",
        [],
    )?;
    Ok(Intent::Act(rewards::Act::Claim.body()))
}

pub(super) async fn buy(form: &mut Dialog<'_>) -> FormResult {
    place_order(
        form,
        Side::Buy,
        "Buy",
        "The POINT is held until the order trades or expires.",
    )
    .await
}

pub(super) async fn sell(form: &mut Dialog<'_>) -> FormResult {
    let about =
        "The amount is held until the order trades or expires, and earns no dividends meanwhile.";
    place_order(form, Side::Sell, "Sell", about).await
}

pub(super) async fn cancel_order(form: &mut Dialog<'_>) -> FormResult {
    let [order] = form.ask(
        "Cancel an order",
        "What has not traded returns to you.",
        [number_field("order", "Order")],
    )?;

    Ok(Intent::Act(
        market::Act::Cancel {
            order: order.parse_required()?,
        }
        .body(),
    ))
}

pub(super) async fn trade_with_treasury(form: &mut Dialog<'_>) -> FormResult {
    let side = Field::select(
        "side",
        "Trade",
        [("buy", "Buy WMALL"), ("sell", "Sell WMALL")],
    );
    let [side, amount] = form.ask(
        "Trade with the treasury",
        "",
        [side, number_field("amount", "Amount in WMALL")],
    )?;

    let trade = Trade::Treasury(side.parse_choice()?);
    let units = amount.parse_units(WMALL_DECIMALS)?;
    Ok(Intent::Act(trade.body(
        units,
        form.chain.price(trade, units).await?,
        form.reference_or_random(),
    )))
}

pub(super) async fn lock_wmall(form: &mut Dialog<'_>) -> FormResult {
    let about = "Locked WMALL gives voting weight, and still earns dividends. If you lower the total, the difference \
                 returns after some weeks.";
    let [amount] = form.ask(
        "Lock WMALL",
        about,
        [number_field("amount", "Total to keep locked")],
    )?;

    Ok(Intent::Act(
        gov::Act::Lock {
            units: amount.parse_units(WMALL_DECIMALS)?,
        }
        .body(),
    ))
}

/// Serves the form on which a member votes for candidates in the association's election.
pub(super) async fn elect(form: &mut Dialog<'_>) -> FormResult {
    let all = form
        .chain
        .association()
        .await?
        .contenders
        .into_iter()
        .filter_map(|one| one.candidate);
    let all = all.filter(|one| !one.is_retiring).map(|one| {
        (
            one.member.address(),
            form.visit.names.name_or_address(&one.member),
        )
    });
    let options = Vec::from_iter([(String::new(), "None".into())].into_iter().chain(all));

    let field = |name| form.add_field(Field::select(name, "Candidate", options.clone()).optional());
    let choices = Vec::from_iter(
        CANDIDATE_FIELD_NAMES
            .into_iter()
            .take(options.len() - 1)
            .map(field),
    );
    let about =
        "Each candidate that you choose gets your whole weight. This replaces your earlier ballot.";
    let [] = form.ask("Vote in the election", about, [])?;

    let chosen: BTreeSet<_> = choices
        .into_iter()
        .filter_map(Input::non_empty)
        .map(Input::parse_required)
        .collect::<Result<_>>()?;
    if chosen.is_empty() {
        return Err(invalid_input("choose at least one candidate").into());
    }

    Ok(Intent::Act(
        gov::Act::Elect {
            candidates: Vec::from_iter(chosen),
        }
        .body(),
    ))
}

pub(super) async fn stand_for_election(form: &mut Dialog<'_>) -> FormResult {
    let fields = [file_field("Node's statement").hint("The file from wmall gov ready.")];
    let [node] = form.ask("Stand for election", "This locks the stake.", fields)?;
    let node =
        decode(&node.file()).map_err(|_| invalid_input("this file is not a node's statement"))?;
    Ok(Intent::Act(gov::Act::Stand(node).body()))
}

/// Serves the form with which a candidate withdraws from the election and gives up its seat.
pub(super) async fn retire(form: &mut Dialog<'_>) -> FormResult {
    let [] = form.ask(
        "Retire",
        "You withdraw as a candidate, and give up your seat.",
        [],
    )?;
    Ok(Intent::Act(gov::Act::Retire.body()))
}

pub(super) async fn propose(form: &mut Dialog<'_>) -> FormResult {
    let decision = file_field("Decision file")
        .optional()
        .hint("Without one, the proposal is plain text.");
    let fields = [
        text_field("title", "Title"),
        Field::new("textarea", "text", "Reasons").optional(),
        decision,
    ];
    let [title, reasons, decision] = form.ask(
        "Propose",
        "The deposit returns to you if enough members vote.",
        fields,
    )?;

    let decisions = match decode::<Transaction>(&decision.file()) {
        Ok(decision) => vec![decision.unsigned.body],
        Err(_) if decision.file().is_empty() => Vec::new(),
        Err(_) => return Err(invalid_input("this file is not a decision").into()),
    };
    let motion = Motion::new(title.text(), reasons.text(), decisions).map_err(invalid_input)?;
    Ok(Intent::Act(gov::Act::Propose(motion).body()))
}

pub(super) async fn vote(form: &mut Dialog<'_>) -> FormResult {
    let choice = Field::select(
        "choice",
        "Your vote",
        [("true", "For"), ("false", "Against")],
    );
    let [proposal, choice] = form.ask(
        "Vote",
        "This replaces your earlier vote.",
        [number_field("proposal", "Proposal"), choice],
    )?;

    Ok(Intent::Act(
        gov::Act::Vote {
            proposal: proposal.parse_required()?,
            approves: choice.parse_required()?,
        }
        .body(),
    ))
}

pub(super) async fn cast_ballot(form: &mut Dialog<'_>) -> FormResult {
    let ballot = text_field("ballot", "Ballot")
        .hint("For ranked choice, list the options' numbers with the best first, such as 2,1.");
    let [proposal, ballot] = form.ask(
        "Vote",
        "This replaces your earlier vote.",
        [number_field("proposal", "Proposal"), ballot],
    )?;

    Ok(Intent::Act(
        gov::Act::Cast {
            proposal: proposal.parse_required()?,
            ballot: ballot.text().into(),
        }
        .body(),
    ))
}
