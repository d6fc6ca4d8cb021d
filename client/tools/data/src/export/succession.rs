//! Continues an export on a successor chain: the gaps in the earlier chains' rows, and the opening balances.

use serde_json::json;
use wmall_chain_api::Hex;
use wmall_client::{ChainClient, ChainError};
use wmall_ledger::{AccountId, decode};
use wmall_proto::rpc::Condition;

use super::cursor::{ExportCursor, Scope};
use super::destination::Destination;
use super::error::ExportError;
use super::gaps::find_export_gaps;
use super::source::ExportSource;
use super::tables::BufferedTables;

/// Writes one part of the gaps or of the opening balances. A repeated call writes the same files.
async fn write_part(
    to: &Destination,
    chain: Hex,
    part: u32,
    tables: &BufferedTables,
) -> Result<u64, ExportError> {
    for (table, (bytes, _)) in &tables.0 {
        let name = format!("{table}/{:.32}-{part:06}.jsonl", chain.to_string());
        to.write(&name, bytes, Condition::None).await?;
    }
    Ok(tables.row_count())
}

/// Moves the cursor of an earlier chain on to the chain `lineage[0]`, and records the gaps.
pub(super) async fn advance_to_current_chain(
    chain: &ChainClient,
    lineage: &[[u8; 32]],
    cursor: &mut ExportCursor,
    sources: &[ExportSource],
) -> Result<(), ExportError> {
    let current = Hex(lineage[0]);
    if cursor.chain == current {
        return Ok(());
    }

    let mut inherited = Some(chain.inherited_checkpoint().await?.sequence.0);
    let mut gaps = Vec::new();
    let skipped = lineage[1..].iter().take_while(|id| **id != cursor.chain.0);
    for id in skipped {
        gaps.extend(find_export_gaps(Hex(*id), (0, 0), inherited.take()));
    }
    gaps.extend(find_export_gaps(
        cursor.chain,
        cursor.complete_and_partial_heights(sources),
        inherited,
    ));

    cursor.gaps.extend(gaps);
    cursor.switch_to_successor(current);
    Ok(())
}

async fn write_all_balances(
    chain: &ChainClient,
    id: Hex,
    to: &Destination,
) -> Result<u64, ExportError> {
    let mut rows = 0;
    let mut from = None;
    for part in 0.. {
        let page = chain.inherited_balances(from).await?;
        let mut tables = BufferedTables::default();
        for balance in page.balances {
            let holding = decode(&balance.holding.0).map_err(ChainError::from)?;
            tables.add_opening_balance(
                chain.genesis().time.0,
                &AccountId(balance.account.0),
                &holding,
            );
        }

        rows += write_part(to, id, part, &tables).await?;
        from = page.next;
        if from.is_none() {
            break;
        }
    }

    Ok(rows)
}

/// When the export continues on a successor chain, writes the table of gaps and the balances
/// inherited from the earlier chain. Does so once per successor, and returns the number of balances
/// written.
pub(super) async fn write_gaps_and_opening_balances(
    chain: &ChainClient,
    cursor: &mut ExportCursor,
    to: &Destination,
) -> Result<u64, ExportError> {
    if cursor.has_opening || chain.genesis().predecessor.is_none() {
        return Ok(0);
    }

    // Write the cursor first: a destination that has files but no cursor is rejected as foreign.
    cursor.write(to).await?;

    for gaps in cursor.gaps.chunk_by(|one, next| one.chain == next.chain) {
        let mut tables = BufferedTables::default();
        gaps.iter()
            .for_each(|gap| tables.add_row("gaps", &json!(gap)));
        write_part(to, gaps[0].chain, 0, &tables).await?;
    }

    let rows = match cursor.scope {
        Scope::Everything => write_all_balances(chain, cursor.chain, to).await?,
        Scope::Account(account) => {
            let mut tables = BufferedTables::default();
            for holding in chain.inherited_holdings(&account).await? {
                tables.add_opening_balance(chain.genesis().time.0, &account, &holding);
            }
            write_part(to, cursor.chain, 0, &tables).await?
        }
    };

    cursor.has_opening = true;
    cursor.write(to).await?;
    Ok(rows)
}
