//! Bridges between channels, private records, credentials and hidden amounts.

pub(crate) mod bridge;
pub(crate) mod credentials;
pub(crate) mod hidden;
pub(crate) mod private;
