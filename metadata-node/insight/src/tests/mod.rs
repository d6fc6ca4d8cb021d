//! Tests of the reports, on clusters that exist only as values.

mod findings;
mod planning;
