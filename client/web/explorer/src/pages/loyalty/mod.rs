//! A merchant's console.

mod charts;
pub(super) mod merchant;
