//! Channels, private records, anonymous credentials and hidden amounts.

pub mod channels;
pub mod credentials;
pub mod private;
pub mod shielded;
