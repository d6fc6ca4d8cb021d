//! The chain: its validators with their seats, and a block with all that proves it.

use askama::Template;

use crate::{Head, render, words};

/// A validator, as it has answered last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validator {
    /// Its name, or its address while it does not answer.
    pub name: String,
    /// None if it does not answer.
    pub answer: Option<ValidatorAnswer>,
}

/// The state of a validator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorAnswer {
    /// Its seat in the present epoch, if it has one.
    pub seat: Option<u16>,
    /// Its occupation in a word, such as `active`.
    pub state: String,
    /// The last executed block.
    pub height: u64,
    /// The last final one.
    pub final_height: u64,
    /// Up to which block the chain is archived.
    pub persisted_height: u64,
    /// Validators that it is connected to, itself included, and all of the epoch.
    pub connected: (u64, u64),
}

/// A final block, proven from the genesis on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockFacts {
    /// Its place in the chain.
    pub height: u64,
    /// Its hash, in hex as all of them.
    pub hash: String,
    /// The hash of the block before it.
    pub parent: String,
    /// Its epoch.
    pub epoch: u64,
    /// Its time, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Its transactions, with the code of each receipt.
    pub transactions: Vec<(String, u16)>,
    /// Hashes that lead from its own to the history's root.
    pub path: Vec<String>,
    /// That root.
    pub history: String,
    /// The checkpoint that has the root.
    pub checkpoint: u64,
    /// Validators that have signed it, and all of its epoch.
    pub signed: (usize, usize),
    /// Ends of epochs by which these validators are known, from the genesis on.
    pub epochs: usize,
}

pub(crate) struct ValidatorRow {
    pub(crate) name: String,
    pub(crate) seat: String,
    pub(crate) state: String,
    pub(crate) icon: &'static str,
    pub(crate) class: &'static str,
    pub(crate) heights: [String; 3],
    pub(crate) connected: String,
}

/// The chain in a line, and a row for each validator.
pub(crate) struct ChainSection {
    pub(crate) height: u64,
    pub(crate) final_height: u64,
    pub(crate) persisted_height: u64,
    pub(crate) rows: Vec<ValidatorRow>,
}

impl ChainSection {
    pub(crate) fn of(validators: &[Validator]) -> Self {
        let answers = || validators.iter().filter_map(|validator| validator.answer.as_ref());
        let most = |height: fn(&ValidatorAnswer) -> u64| answers().map(height).max().unwrap_or(0);
        Self {
            height: most(|answer| answer.height),
            final_height: most(|answer| answer.final_height),
            persisted_height: most(|answer| answer.persisted_height),
            rows: validators.iter().map(row).collect(),
        }
    }
}

fn row(validator: &Validator) -> ValidatorRow {
    let Some(answer) = &validator.answer else {
        return ValidatorRow {
            name: validator.name.clone(),
            seat: "-".into(),
            state: "not responding".into(),
            icon: "◆",
            class: "danger",
            heights: ["-", "-", "-"].map(String::from),
            connected: "-".into(),
        };
    };
    let (icon, class) = match answer.state.as_str() {
        "active" | "watching" => ("●", "stable"),
        "diverged" | "forked" => ("◆", "danger"),
        _ => ("▲", "warning"),
    };
    ValidatorRow {
        name: validator.name.clone(),
        seat: answer.seat.map_or_else(|| "-".into(), |seat| seat.to_string()),
        state: answer.state.clone(),
        icon,
        class,
        heights: [answer.height, answer.final_height, answer.persisted_height].map(|h| h.to_string()),
        connected: format!("{} of {}", answer.connected.0, answer.connected.1),
    }
}

#[derive(Template)]
#[template(path = "block.html")]
struct Page<'a> {
    title: String,
    head: Head<'a>,
    block: &'a BlockFacts,
    at: String,
}

/// The page of a block.
pub fn block_page(head: Head<'_>, block: &BlockFacts) -> String {
    render(&Page { title: format!("Block {}", block.height), head, block, at: words::at(block.at_ms) })
}
