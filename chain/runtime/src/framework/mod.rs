//! The interface that modules implement, and the generic code built on it. Nothing here imports a
//! module.

pub(crate) mod access;
pub(crate) mod audience;
pub(crate) mod description;
pub(crate) mod erased;
pub(crate) mod error;
pub(crate) mod helpers;
pub(crate) mod module;
pub(crate) mod positions;
pub(crate) mod prelude;
pub(crate) mod proof;
pub(crate) mod registry;
pub(crate) mod source;
pub(crate) mod views;
