//! Tests of the reports, on clusters that exist only as values.

mod filling;
mod findings;
mod planning;
mod simulated;
