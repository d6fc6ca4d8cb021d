//! Shrinks a failing run from thousands of faults to those needed to reproduce it (delta debugging, Zeller
//! and Hildebrandt 2002, using complements only). Several message orders are tried, since a failure may
//! depend on an unlikely one.

use std::collections::BTreeSet;

use wmall_rbft::InjectableBug;

use crate::fault::Fault;
use crate::world::{RunParameters, run_with};

/// How many message orderings the shrinker tries before it concludes that some faults are needed
/// for the failure: first when it removes all faults of one kind, then when it removes a chunk of
/// faults.
const MESSAGE_ORDERS_TO_TRY: [u64; 2] = [12, 3];

/// A shrunk failure.
#[derive(Debug, Clone)]
pub struct ShrunkFailure {
    /// The remaining faults and the message order that reproduce the failure.
    pub run: RunParameters,
    /// Number of faults before shrinking.
    pub original_faults: usize,
    /// Number of runs that shrinking took.
    pub runs: usize,
    /// The violation that the shrunk run produces.
    pub violation: String,
}

impl ShrunkFailure {
    /// Returns the remaining faults.
    pub fn remaining_faults(&self) -> &BTreeSet<Fault> {
        self.run.only.as_ref().unwrap_or(const { &BTreeSet::new() })
    }

    /// Tries up to `orders` message orders with only the faults in `rest`. If one still fails, adopts that
    /// run and returns true.
    fn still_fails_with(&mut self, rest: &BTreeSet<Fault>, orders: u64, most: usize) -> bool {
        let from = self.run.order;
        for order in from..from + orders {
            if self.runs >= most {
                return false;
            }

            self.runs += 1;
            let run = RunParameters {
                order,
                only: Some(rest.clone()),
                ..self.run
            };
            let (report, injected) = run_with(&run);
            if let Some(violation) = report.violation {
                // Also drop the faults that no longer occurred.
                self.run = RunParameters {
                    only: Some(injected.into_iter().collect()),
                    ..run
                };
                self.violation = violation;
                return true;
            }
        }
        false
    }
}

/// Removes faults from a seed's run while it still fails, using at most `most` runs. Returns `None` if the
/// seed does not fail.
pub fn shrink_failing_run(
    seed: u64,
    bug: Option<InjectableBug>,
    most: usize,
) -> Option<ShrunkFailure> {
    let run = RunParameters {
        seed,
        bug,
        ..RunParameters::default()
    };
    let (report, injected) = run_with(&run);
    let violation = report.violation?;

    let kept: BTreeSet<Fault> = injected.into_iter().collect();
    let of = kept.len();
    let mut size = kept.len().div_ceil(2);
    let mut shrunk = ShrunkFailure {
        run: RunParameters {
            only: Some(kept),
            ..run
        },
        original_faults: of,
        runs: 1,
        violation,
    };

    let kinds: BTreeSet<_> = shrunk
        .remaining_faults()
        .iter()
        .map(|fault| fault.kind)
        .collect();
    for kind in kinds {
        let rest = shrunk
            .remaining_faults()
            .iter()
            .filter(|f| f.kind != kind)
            .copied()
            .collect();
        shrunk.still_fails_with(&rest, MESSAGE_ORDERS_TO_TRY[0], most);
    }

    while size > 0 && shrunk.runs < most {
        let mut at = 0;
        let mut has_shrunk = false;
        while at < shrunk.remaining_faults().len() && shrunk.runs < most {
            let gone = at..at + size;
            let left = shrunk
                .remaining_faults()
                .iter()
                .enumerate()
                .filter(|(n, _)| !gone.contains(n));
            let rest = left.map(|(_, fault)| *fault).collect();
            if shrunk.still_fails_with(&rest, MESSAGE_ORDERS_TO_TRY[1], most) {
                has_shrunk = true;
            } else {
                at += size;
            }
        }

        // Repeat the last pass after any removal, since other faults may have become unnecessary.
        size = if size == 1 && has_shrunk {
            1
        } else {
            size.min(shrunk.remaining_faults().len()) / 2
        };
    }
    Some(shrunk)
}
