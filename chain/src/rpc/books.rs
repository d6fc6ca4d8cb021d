//! Reports on the ledger's state: overdue work for health checks, and broken invariants for audits.

use std::sync::Arc;

use jsonrpsee::core::RpcResult;
use wmall_chain_api::{ApiCode, BacklogView};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::{check_invariants, explain, is_audited, late_disputes};
use wmall_chain_runtime::{currencies, equity, reserve, show_trimmed};
use wmall_ledger::DAY_MS;
use wmall_ledger::{FAILED_ACTIONS, Reader, StateError};

use super::audit_copy::AuditCopy;
use super::{rpc_error, state_unavailable_error};
use crate::storage::ledger::Ledger;

/// Reports what is overdue or stuck on the ledger:
///
/// - how late scheduled actions are running, and which of them failed in the last day;
/// - how many disputes are late;
/// - problems of the EVM bridge;
/// - the gateways at which money that backs the reserve cannot be reached, or has lost value;
/// - exchange rates and the committee's term, if they are about to expire.
pub(super) fn report_overdue_work(ledger: &Ledger) -> Result<BacklogView, StateError> {
    let state = ledger.view();
    let block_ms = state.head.time.0;
    let now_ms = block_ms.max(wmall_runtime::clock::now_ms());

    let mut failed = Reader(&state)
        .get(&FAILED_ACTIONS, &())?
        .unwrap_or_default();
    failed.retain(|action| now_ms < action.time.0 + DAY_MS);

    let mut view = BacklogView::default();
    view.lag_ms = Reader(&state)
        .wake_at()?
        .map_or(0, |due| block_ms.saturating_sub(due.0));
    view.failed = failed
        .iter()
        .map(|action| format!("block {}: {}", action.height, explain(action.code)))
        .collect();
    view.late_disputes = late_disputes(&state, now_ms)? as u64;
    view.evm = wmall_chain_runtime::evm::problems(Reader(&state), now_ms)?;
    view.unreachable_backing = reserve::gateways_unable_to_pay_out(Reader(&state), Some(now_ms))?
        .iter()
        .map(|gateway| gateway.account.address())
        .collect();

    view.expiring_rates = currencies::expiring_rates(Reader(&state), now_ms)?;
    view.short_backing = reserve::foreign_gateways(Reader(&state))?
        .iter()
        .filter(|gateway| gateway.gap > 0)
        .map(describe_gap)
        .collect();
    view.ending_term = equity::ending_term(Reader(&state), now_ms)?;
    Ok(view)
}

fn describe_gap(gateway: &reserve::ForeignGateway) -> String {
    format!(
        "the {} of the gateway {} is worth {} POINT too little",
        gateway.funds.currency,
        gateway.account.address(),
        show_trimmed(gateway.gap, POINT_DECIMALS)
    )
}

/// Audits the final state, and returns a broken invariant if there is one. The audit reads a copy,
/// so that blocks keep executing. Only one audit runs at a time.
pub(super) async fn find_broken_invariant(ledger: Arc<Ledger>) -> RpcResult<Option<String>> {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let turn = TURN.try_lock().map_err(|_| {
        rpc_error(
            ApiCode::Unavailable,
            "another audit is running; try again later",
        )
    })?;

    let check = move || {
        let _turn = turn;
        // `freeze` flushes the state database to disk, so it must also run on this blocking thread.
        let Some(frozen) = ledger
            .state()
            .freeze_stable_state()
            .map_err(state_unavailable_error)?
        else {
            return Err(rpc_error(
                ApiCode::Unavailable,
                "no block is final yet, or this validator is catching up",
            ));
        };

        let pages = frozen.leaves.map(|page| {
            Ok(Vec::from_iter(
                page?.into_iter().filter(|(key, _)| is_audited(key)),
            ))
        });
        let mut copy =
            AuditCopy::write(&ledger.directory, pages).map_err(state_unavailable_error)?;

        let broken = check_invariants(&copy).err().map(|broken| broken.0);
        copy.failure
            .take()
            .map(state_unavailable_error)
            .map_or(Ok(broken), Err)
    };
    wmall_tasks::blocking(check)
        .await
        .map_err(|why| rpc_error(ApiCode::Unavailable, why.to_string()))?
}
