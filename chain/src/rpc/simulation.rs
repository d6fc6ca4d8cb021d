//! Estimates and simulates transactions without executing them.

use jsonrpsee::core::RpcResult;
use wmall_chain_api::{EstimateView, PreviewView, SimulationView};
use wmall_chain_runtime::{Modules, explain};
use wmall_ledger::{FEE_TOO_LOW, Reader, Simulated, Skipped, Transaction, simulate};
use wmall_rbft::{Checker, PublicKey, Signature};

use super::{Api, out_of_bounds_error, state_unavailable_error};
use crate::storage::view::NextRules;

/// A checker that accepts any signature, so that simulation works on unsigned transactions.
struct AcceptAnySignature;

impl Checker for AcceptAnySignature {
    fn check(&self, _: &PublicKey, _: &[u8], _: &Signature) -> bool {
        true
    }
}

impl Api {
    fn run_simulation(&self, transaction: &[u8]) -> RpcResult<Simulated> {
        let checked = Transaction::check(transaction, &self.node.ledger.chain, &AcceptAnySignature);
        let transaction = checked.map_err(out_of_bounds_error)?;

        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let state = self.node.ledger.view();
        // Simulate at the time that the next block would have. On an idle chain the last block may
        // be old, so use the wall clock if it is later.
        let time = state
            .head
            .time
            .plus(1)
            .max(wmall_rbft::Time(wmall_runtime::clock::now_ms()));
        let place = (state.head.sequence.next(), time);

        let run = |state: &dyn wmall_ledger::State| {
            let mut simulated = simulate(&Modules, state, &transaction, place)?;
            let unknown =
                wmall_chain_runtime::check(&transaction.unsigned.body, Reader(state).protocol()?.0)
                    .err();
            simulated.reason = unknown.or(simulated.reason);
            Ok(simulated)
        };
        state.with_next_rules(run).map_err(state_unavailable_error)
    }

    pub(super) fn estimate_fee(&self, transaction: &[u8]) -> RpcResult<EstimateView> {
        let receipt = self
            .run_simulation(transaction)?
            .outcome
            .map_err(out_of_bounds_error)?;
        Ok(EstimateView {
            fee: receipt.fee,
            fee_text: Some(receipt.fee.to_string()),
            code: receipt.code,
        })
    }

    pub(super) fn preview_transaction(&self, transaction: &[u8]) -> RpcResult<PreviewView> {
        let simulated = self.run_simulation(transaction)?;
        let details = wmall_chain_runtime::details_of(&simulated);
        let Simulated {
            outcome, reason, ..
        } = simulated;

        let (fee, code) = match outcome {
            Ok(receipt) => (receipt.fee, receipt.code),
            Err(Skipped::CannotPay { fee }) => (fee, FEE_TOO_LOW),
            Err(Skipped::NotPermitted) => (0, wmall_ledger::Fault::NotPermitted as u16),
            Err(why) => return Err(out_of_bounds_error(why)),
        };

        let simulation = SimulationView {
            fee,
            fee_text: Some(fee.to_string()),
            code,
            reason: (code != 0).then(|| reason.unwrap_or_else(|| explain(code))),
        };
        Ok(PreviewView::new(simulation, details))
    }
}
