//! What operators need to know about a cluster: the causes of its findings, where its bytes are, the work in progress,
//! and the effect of planned changes. The CLI, the dashboard and the metrics all show these values.
//!
//! The crate is pure, internal and unstable. The JSON of its reports is public, and may only gain fields.

pub mod accounts;
pub mod backup_checks;
mod causes;
pub mod diagnosis;
pub mod exposure;
pub mod inventory;
pub mod language;
pub mod plan;
pub mod progress;
pub mod purchase;
mod remedies;
mod remedy;
pub mod scenario;
pub mod space_checks;
pub mod stall_checks;
pub mod survey;
pub mod tables;
#[cfg(test)]
mod tests;
pub mod trust_checks;
pub mod usage;
pub mod words;
pub mod work;
