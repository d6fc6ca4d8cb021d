//! The interface through which the ledger calls its modules.

use crate::allowance::Exemption;
use crate::context::Context;
use crate::fault::Fault;
use crate::protocol::{ModuleParameter, RESTRICTED};
use crate::transaction::{Body, Transaction, Unsigned};

/// The modules that interpret transaction bodies.
pub trait Runtime {
    /// Executes the body of a transaction.
    ///
    /// # Errors
    ///
    /// Returns a result code of 16 or more if the transaction fails. The code goes into the receipt, and the
    /// body's changes are rolled back.
    fn run(&self, transaction: &Transaction, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Runs an action that a module scheduled with [`Context::schedule`].
    ///
    /// # Errors
    ///
    /// Returns a result code if the action fails. Its changes are rolled back, and it is not retried.
    fn run_due(&self, act: &Body, context: &mut Context<'_, '_>) -> Result<(), u16>;

    /// Serves a request that the module `caller` has sent with [`Context::call`].
    ///
    /// # Errors
    ///
    /// Returns a result code, with which the whole transaction fails.
    fn serve(
        &self,
        _caller: u16,
        _request: &Body,
        _context: &mut Context<'_, '_>,
    ) -> Result<(), u16> {
        Err(Fault::Forbidden as u16)
    }

    /// Whether this is a system transaction, which the chain needs from its validators or the
    /// council. Each validator and the council may send [`FREE_ACTS`](crate::FREE_ACTS) system
    /// transactions per day for free, so that no fee setting can lock them out.
    fn is_duty(&self, unsigned: &Unsigned) -> bool;

    /// Returns the protocol version that introduced a module. Under earlier versions, no
    /// transaction to that module counts as a free system transaction.
    fn since(&self, _module: u16) -> u16 {
        1
    }

    /// Whether a restricted chain accepts this body only with a fee or a permit, even from an existing account.
    fn needs_permit(&self, _body: &Body) -> bool {
        false
    }

    /// Whether a restricted chain lets an existing account add state with this body, without a fee or a permit.
    fn is_follow_up(&self, _body: &Body) -> bool {
        false
    }

    /// Returns the cost of verifying the body's zero-knowledge proof, in signature checks, or 0 if it has none.
    fn proof_weight(&self, _body: &Body) -> u32 {
        0
    }

    /// Returns the execution cost that the transaction declares and pays for in advance, in units
    /// of work. For a contract call, this is the call's work limit.
    fn declared_work(&self, _body: &Body) -> u64 {
        0
    }

    /// Returns for each transaction whether its proof is valid. A result must not depend on the other transactions.
    fn verify_proofs(&self, all: &[&Unsigned]) -> Vec<bool> {
        vec![false; all.len()]
    }

    /// Returns the parameters of the ledger and of all modules.
    fn parameters(&self) -> &[ModuleParameter] {
        &[RESTRICTED]
    }

    /// Whether an action exists under a protocol version. An action of a later version is never
    /// exempt from needing an allowance. An older release cannot decode that action, and both
    /// releases must reach the same result.
    fn knows(&self, _body: &Body, _protocol: u16) -> bool {
        true
    }

    /// Returns whether the action is exempt from needing an allowance. Applies from protocol 4 on.
    fn exemption(&self, _unsigned: &Unsigned) -> Exemption {
        Exemption::Never
    }

    /// Returns the scheduled actions that bring the state of protocol `from` up to date. The first block after an upgrade
    /// to protocol 4 or later runs them.
    fn migrations(&self, _from: u16) -> Vec<Body> {
        Vec::new()
    }
}
