//! Tests of private records, channels, credentials and hidden amounts.

pub(super) mod channels;
mod credentials;
mod private;
pub(super) mod shielded;
