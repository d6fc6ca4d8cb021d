//! The members' contracts. A contract's storage is shown only to its owner and to auditors.

use wmall_chain_api::Hex;
use wmall_chain_runtime::Audience;
use wmall_chain_runtime::contracts::{Contract, Slot, account_of};
use wmall_chain_runtime::queries;
use wmall_pages::{Block, Cell, Document};

use crate::cells::{self, badge};
use crate::error::{Result, not_found};
use crate::http::Params;
use crate::language::tr;
use crate::site::Visit;

const ROWS_PER_PAGE: usize = 50;

fn state_badge(contract: &Contract) -> Cell {
    badge(
        contract.state(),
        if contract.is_enabled {
            "stable"
        } else {
            "danger"
        },
    )
}

async fn list_contracts_from_id(visit: &Visit<'_>, id: u32) -> Result<Vec<Contract>> {
    visit.query(queries::Contracts { from: id }).await
}

pub(super) async fn contract_list_page(visit: &Visit<'_>, query: &Params) -> Result<Document> {
    let all = list_contracts_from_id(visit, query.parse_optional("from")?.unwrap_or(0)).await?;
    let rows = all.iter().take(ROWS_PER_PAGE).map(|one| {
        [
            Cell::new(one.id, one.id),
            cells::user_text_cell(&one.name).link(format!("/contracts/{}", one.id)),
            visit.account_link(&one.owner),
            state_badge(one),
        ]
    });

    let table = Block::table(
        ("contracts", "No member has deployed a contract."),
        ["id", "name", "owner", "state"],
        rows,
    );
    let next = all
        .get(ROWS_PER_PAGE)
        .map(|one| ("next", format!("/contracts?from={}", one.id)));
    Ok(Document::new("Contracts").section("", [table, Block::Links(Vec::from_iter(next))]))
}

pub(super) async fn contract_page(visit: &Visit<'_>, id: u32, query: &Params) -> Result<Document> {
    let contract = list_contracts_from_id(visit, id)
        .await?
        .into_iter()
        .find(|one| one.id == id)
        .ok_or_else(|| not_found("there is no such contract"))?;

    let facts = Block::Facts(vec![
        ("state", state_badge(&contract)),
        ("owner", visit.account_link(&contract.owner)),
        ("account", cells::id_cell(account_of(id).address())),
        ("code_hash", cells::id_cell(Hex(contract.code))),
        (
            "methods",
            Cell::new(contract.methods.join(", "), contract.methods.clone()).class("words"),
        ),
    ]);
    let call = visit.form_links(
        if contract.is_enabled {
            &["call_contract"]
        } else {
            &[]
        },
        &format!("?contract={id}"),
    );
    let page = Document::new(tr!("Contract {}: {}", id, contract.name)).section("", [facts, call]);

    if !visit.viewer.may_see(Audience::Account(contract.owner)) {
        return Ok(page);
    }

    // The cursor is hex-encoded, because parameters are trimmed and a key may start or end with a
    // space.
    let after = data_encoding::HEXLOWER
        .decode(query.text("after").as_bytes())
        .ok()
        .and_then(|key| String::from_utf8(key).ok());
    let after = after.filter(|key| !key.is_empty());
    let slots: Vec<Slot> = visit
        .query(queries::ContractSlots {
            contract: id,
            owner: contract.owner,
            after,
        })
        .await?;

    let rows = slots.iter().take(ROWS_PER_PAGE).map(|slot| {
        [
            cells::user_text_cell(&slot.key),
            cells::user_text_cell(&slot.value),
        ]
    });
    let next = (slots.len() > ROWS_PER_PAGE).then(|| {
        (
            "next",
            format!(
                "/contracts/{id}?after={}",
                data_encoding::HEXLOWER.encode(slots[ROWS_PER_PAGE - 1].key.as_bytes())
            ),
        )
    });
    let table = Block::table(
        ("slots", "The contract has stored nothing."),
        ["stored_key", "stored_value"],
        rows,
    );
    Ok(page.section("Storage", [table, Block::Links(Vec::from_iter(next))]))
}
