//! Access to the local machine that both clients and servers need: the clock, random bytes, configuration
//! files and atomic file output.
//!
//! The SDK depends on this crate. Anything that only a server needs belongs in `wmall-runtime`.

#![warn(missing_docs)]

pub mod clock;
pub mod config;
#[doc(hidden)]
pub mod flips;
pub mod human;
pub mod key_material;
pub mod out_file;
pub mod random;
pub mod text;

pub use config::ConfigError;
pub use out_file::{OutFile, ScratchFolder};
