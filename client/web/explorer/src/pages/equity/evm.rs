//! The ledger's side of the EVM bridge, and the stablecoin vaults.

use wmall_chain_runtime::evm::Overview;
use wmall_chain_runtime::queries;
use wmall_pages::{Block, Cell, Document};

use super::shares::new_equity_page;
use crate::cells::{self, badge};
use crate::error::Result;
use crate::names::format_with_separators;
use crate::site::Visit;

pub(crate) async fn evm_bridge_page(visit: &Visit<'_>) -> Result<Document> {
    let Overview { bridge, vaults, .. } = visit.query(queries::EvmOverview { at_ms: 0 }).await?;
    let mut blocks = vec![Block::text("The contracts on the EVM chain are unaudited.")];
    match bridge.zip(visit.names.wmall_asset_id()) {
        None => blocks.push(Block::text("This chain has no bridge to an EVM chain.")),
        Some((bridge, wmall)) => {
            let is_open = bridge.open_mandate().is_some();
            let limits = bridge
                .mandate
                .iter()
                .flat_map(|one| [("minimum", one.minimum), ("daily_limit", one.daily_limit)]);
            let mut facts = vec![
                (
                    "state",
                    if is_open {
                        badge("running", "stable")
                    } else {
                        badge(bridge.state(), "warning")
                    },
                ),
                ("evm_chain", Cell::text(bridge.token.evm_chain)),
                ("token_contract", cells::id_cell(bridge.token.address)),
            ];
            facts.extend(
                limits
                    .chain([("locked", bridge.locked())])
                    .map(|(name, units)| (name, visit.names.amount_cell(wmall, units))),
            );
            blocks.extend([
                Block::Facts(facts),
                visit.form_links(if is_open { &["send_to_evm"] } else { &[] }, ""),
            ]);
        }
    }

    let rows = vaults.iter().map(|one| {
        [
            visit.account_link(&one.gateway),
            Cell::text(one.evm_chain),
            cells::id_cell(one.address),
            cells::id_cell(one.quote.coin),
            Cell::text(format_with_separators(one.quote.price, one.quote.decimals)),
            cells::point_amount_cell(one.quote.minimum),
        ]
    });
    let table = Block::table(
        ("vaults", "No gateway pays in a stablecoin."),
        [
            "gateway",
            "evm_chain",
            "vault",
            "coin",
            "coins_per_point",
            "minimum",
        ],
        rows,
    );
    let form = visit.form_links(
        if vaults.is_empty() {
            &[]
        } else {
            &["withdraw_stablecoin"]
        },
        "",
    );

    Ok(new_equity_page("ERC-20")
        .section("", blocks)
        .section("Stablecoins", [table, form]))
}
