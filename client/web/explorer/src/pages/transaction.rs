//! A transaction in words, with its stage, fee, events and failure reason.

use wmall_chain_api::{ChainApiClient, Hex, Stage, TransactionState};
use wmall_chain_runtime::{
    Audience, Sight, decode_act, error_code, explain, first_use, mall, result_code,
};
use wmall_ledger::{AssetId, FinalReceipt, Receipt, Transaction, TransactionId, Unsigned, decode};
use wmall_pages::{Block, Cell, Document};

use crate::cells::{self, badge, variant_label};
use crate::error::{Result, not_found, translate_as_sentence};
use crate::language::tr;
use crate::site::Visit;
use crate::words;

/// Longest action that is shown in full, in bytes of JSON.
const MAX_SHOWN_ACTION_BYTES: usize = 4096;

/// A final transaction or scheduled action.
pub(super) struct FinalTransaction {
    pub(super) sight: Sight,
    unsigned: Option<Unsigned>,
    proof: FinalReceipt,
}

/// Returns a final transaction that the caller may see at least in part, or `None` if it is not final.
pub(super) async fn find_final_transaction(
    visit: &Visit<'_>,
    id: Hex,
) -> Result<Option<FinalTransaction>> {
    if visit.rpc.lookup(id).await?.state != TransactionState::Final {
        return Ok(None);
    }

    let view = visit.rpc.transaction(id).await?;
    let Some(proof) = view.proof.filter(|_| view.stage == Stage::Final) else {
        return Ok(None);
    };

    let proof: FinalReceipt = decode(&proof.0)?;
    let unsigned = view
        .transaction
        .map(|bytes| decode::<Transaction>(&bytes.0))
        .transpose()?
        .map(|found| found.unsigned);

    let sight = visit.viewer.sight(unsigned.as_ref(), Some(&proof.receipt));
    if sight == Sight::Nothing {
        visit.check_viewer_may_see(Audience::Auditors)?;
    }

    Ok(Some(FinalTransaction {
        sight,
        unsigned,
        proof,
    }))
}

fn result_facts(receipt: &Receipt) -> Vec<(&'static str, Cell)> {
    match (receipt.code, first_use(receipt)) {
        (0, None) => vec![("result", badge("succeeded", "stable"))],
        (0, Some(first)) => {
            vec![
                ("result", badge("repeated", "warning")),
                ("first_use", cells::transaction_cell(first)),
            ]
        }
        (code, _) => vec![
            ("result", badge("failed", "danger")),
            (
                "failure_reason",
                cells::user_text_cell(translate_as_sentence(&explain(code))),
            ),
            ("error_code", cells::id_cell(error_code(code))),
            ("result_name", cells::id_cell(result_code(code).name)),
            ("result_code", cells::count_cell(code.into())),
        ],
    }
}

/// The page of a transaction that is not final. Only the state is known, which reveals nothing of its content.
async fn non_final_transaction_page(visit: &Visit<'_>, id: Hex) -> Result<Document> {
    let state = visit.site.chain.transaction_status(id).await?.state;
    let (grade, text) = match state {
        TransactionState::Unknown => {
            return Err(not_found("no validator knows a transaction with this id"));
        }
        TransactionState::Dropped | TransactionState::Expired => {
            ("danger", "The transaction has not been executed.")
        }
        _ => (
            "warning",
            "The transaction is on its way. This page follows it.",
        ),
    };

    let facts = Block::Facts(vec![
        ("id", cells::id_cell(id)),
        ("stage", badge(&variant_label(state), grade)),
    ]);
    let page = Document::new("Transaction")
        .section("", [Block::text(text), facts])
        .section("Events", []);
    Ok(if grade == "warning" {
        page.live()
    } else {
        page
    })
}

pub(super) async fn transaction_page(visit: &Visit<'_>, id: Hex) -> Result<Document> {
    let Some(FinalTransaction {
        sight,
        unsigned,
        proof,
    }) = find_final_transaction(visit, id).await?
    else {
        return non_final_transaction_page(visit, id).await;
    };

    let names = &visit.names;
    let is_whole = sight == Sight::Whole;
    let (receipt, unsigned) = if is_whole {
        (proof.receipt, unsigned)
    } else {
        (visit.viewer.own_part(&proof.receipt), None)
    };
    let summary = unsigned.as_ref().map_or_else(
        || words::describe_effects(names, &receipt),
        |found| words::describe_action(names, &found.body, Some(&receipt)),
    );

    let mut facts = vec![
        ("id", cells::id_cell(TransactionId(id.0))),
        ("stage", badge("final", "stable")),
    ];
    facts.extend(result_facts(&receipt));
    facts.extend(mall::Event::order_in(&receipt).map(|(id, _)| ("order", cells::order_cell(id))));
    facts.extend([
        ("block", cells::block_cell(proof.header.sequence.0)),
        ("time", cells::time_cell(proof.header.time.0)),
    ]);

    let mut details = Vec::new();
    if let Some(unsigned) = &unsigned {
        let fee_asset = receipt
            .ledger_events()
            .last()
            .and_then(|event| event.asset())
            .unwrap_or(AssetId(0));
        facts.push(("sender", visit.account_link(&unsigned.sender)));
        facts.extend(
            unsigned
                .fee_payer
                .map(|payer| ("fee_payer", visit.account_link(&payer))),
        );
        facts.push((
            "fee",
            if receipt.fee == 0 {
                Cell::new(tr!("none"), serde_json::Value::Null)
            } else {
                names.amount_cell(fee_asset, receipt.fee)
            },
        ));
        facts.extend(words::action_details(names, &unsigned.body));

        if let Some((module, action)) = decode_act(&unsigned.body) {
            let text = Some(action.to_string()).filter(|text| text.len() <= MAX_SHOWN_ACTION_BYTES);
            let action = Cell::new(
                text.as_deref()
                    .unwrap_or("Too long to show; the JSON form has it."),
                action,
            );
            details.push(Block::Facts(vec![
                ("module", Cell::text(module)),
                ("action", action.class("id")),
            ]));
        }
    }

    let proof = match is_whole {
        true => Block::Links(vec![("proof_file", format!("/transactions/{id}/proof"))]),
        false => Block::text(
            "This transaction has other recipients, so only your part is shown. Your account's page offers a proof of your balance.",
        ),
    };
    let events = receipt.events.iter().map(|event| {
        [cells::user_text_cell(words::event_description(
            names, event,
        ))]
    });
    let events = Block::table(
        ("events", "The transaction had no effect on any balance."),
        ["event"],
        events,
    );

    let head = [
        Block::Figures(vec![("summary", cells::user_text_cell(summary))]),
        Block::Facts(facts),
        proof,
    ];
    let page = Document::new("Transaction")
        .section("", head)
        .section("Events", [events]);
    Ok(if details.is_empty() {
        page
    } else {
        page.section("As signed", details)
    })
}
