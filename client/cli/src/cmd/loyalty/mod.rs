//! The commands of the points protocol: `member`, `points`, `reserve`, `currency`, `exchange` and `settlement`.

pub(crate) mod backing;
mod bill;
pub(crate) mod connector;
pub(crate) mod currency;
pub(crate) mod customers;
pub(crate) mod exchange;
mod funds;
pub(crate) mod member;
mod member_list;
pub(crate) mod merchant;
pub(crate) mod program;
pub(crate) mod reserve;
mod secret;
pub(crate) mod settlement;
mod staff;
pub(crate) mod statement;
pub(crate) mod till;
