//! Handlers for inputs and messages. Each borrows only the parts of the replica that it reads or changes.
//! `replica/` constructs the handlers and calls them in order.

pub(crate) mod answer;
pub(crate) mod archive;
pub(crate) mod batch;
pub(crate) mod checkpoint;
pub(crate) mod propose;
pub(crate) mod recovery;
pub(crate) mod view_change;
pub(crate) mod vote;
