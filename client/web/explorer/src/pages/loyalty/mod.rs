//! The pages on which a merchant manages its loyalty points.

mod charts;
pub(super) mod merchant;
