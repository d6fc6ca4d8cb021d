//! The chain's privacy commands. docs/business/guides/privacy.md describes them.

pub(crate) mod bridge;
pub(crate) mod channel;
pub(crate) mod credential;
pub(crate) mod hidden;
pub(crate) mod private;
