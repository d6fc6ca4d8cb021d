//! Verifies a block's zero-knowledge proofs on all cores.

use std::panic::resume_unwind;
use std::thread;

use wmall_chain_runtime::Modules;
use wmall_ledger::{Runtime, Unsigned};

/// Runs [`Runtime::verify_proofs`] on all cores. A proof's result does not depend on how the proofs
/// are split, so it is the same for any number of cores.
pub(crate) fn verify_proofs_in_parallel(all: &[&Unsigned]) -> Vec<bool> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let mut shares = all.chunks(all.len().div_ceil(cores).max(1));
    let own = shares.next().unwrap_or_default();

    thread::scope(|scope| {
        let spawn = |share| {
            (
                share,
                thread::Builder::new().spawn_scoped(scope, move || Modules.verify_proofs(share)),
            )
        };
        let others: Vec<_> = shares.map(spawn).collect();

        let mut results = Modules.verify_proofs(own);
        for (share, spawned) in others {
            results.extend(match spawned {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                Err(_) => Modules.verify_proofs(share),
            });
        }
        results
    })
}
