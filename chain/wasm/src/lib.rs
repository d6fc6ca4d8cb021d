//! Runs contracts: validates WebAssembly, injects counters for work, stack and memory, and interprets the result.
//!
//! The counters are instructions in the module, so every engine counts alike. The interpreter's own fuel is not used,
//! because it changes between releases. docs/business/design/contracts.md lists the charges, which are part of the
//! protocol.

#![warn(missing_docs)]

mod counters;
mod diagnosis;
mod host;
mod instrument;
mod limits;
mod program;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use diagnosis::explain_rejection;
pub use host::{Function, Host, Stop};
#[doc(hidden)]
pub use instrument::{Encodings, instrument_with};
pub use instrument::{Instrumented, instrument};
pub use limits::{InvalidCode, MAX_CODE, is_method};
pub use program::{Program, Run};
