//! The overview's table of validators, and the page that shows a block with its proof.

use askama::Template;

use crate::{Head, render, tr, words};

/// A validator and its most recent status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validator {
    /// Name of the validator, or its address while it is not responding.
    pub name: String,
    /// Status of the validator, or `None` if it is not responding.
    pub answer: Option<ValidatorAnswer>,
}

/// Status that a validator reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorAnswer {
    /// Validator index in the current epoch, or `None` for a non-voting validator.
    pub seat: Option<u16>,
    /// State of the validator, such as `active`.
    pub state: String,
    /// Height of the last executed block.
    pub height: u64,
    /// Height of the last final block.
    pub final_height: u64,
    /// Height up to which the chain is archived.
    pub persisted_height: u64,
    /// Number of connected validators including this one, and the size of the validator set.
    pub connected: (u64, u64),
}

/// A final block with its proof, verified from the genesis.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockFacts {
    /// Height of the block.
    pub height: u64,
    /// Hash of the block. All hashes in this struct are in hex.
    pub hash: String,
    /// Hash of the previous block.
    pub parent: String,
    /// Epoch of the block.
    pub epoch: u64,
    /// Timestamp of the block, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Id and result code of each transaction in the block.
    pub transactions: Vec<(String, u16)>,
    /// Merkle path from the block's hash to the history root.
    pub path: Vec<String>,
    /// Merkle root of the chain's history.
    pub history: String,
    /// Height of the checkpoint that contains the history root.
    pub checkpoint: u64,
    /// Number of validators that signed the checkpoint, and the size of the validator set.
    pub signed: (usize, usize),
    /// Number of epoch transitions verified between the genesis and the signing validator set.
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

/// The overview's chain section: the highest reported heights, and one row per validator.
pub(crate) struct ChainSection {
    pub(crate) height: u64,
    pub(crate) final_height: u64,
    pub(crate) persisted_height: u64,
    pub(crate) rows: Vec<ValidatorRow>,
}

impl ChainSection {
    pub(crate) fn of(validators: &[Validator]) -> Self {
        let answers = || {
            validators
                .iter()
                .filter_map(|validator| validator.answer.as_ref())
        };
        let highest =
            |height: fn(&ValidatorAnswer) -> u64| answers().map(height).max().unwrap_or(0);

        Self {
            height: highest(|answer| answer.height),
            final_height: highest(|answer| answer.final_height),
            persisted_height: highest(|answer| answer.persisted_height),
            rows: validators.iter().map(validator_row).collect(),
        }
    }
}

fn validator_row(validator: &Validator) -> ValidatorRow {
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
        seat: answer
            .seat
            .map_or_else(|| "-".into(), |seat| seat.to_string()),
        state: answer.state.clone(),
        icon,
        class,
        heights: [answer.height, answer.final_height, answer.persisted_height]
            .map(|h| h.to_string()),
        connected: tr!("{} of {}", answer.connected.0, answer.connected.1),
    }
}

#[derive(Template)]
#[template(path = "block.html")]
struct BlockPageTemplate<'a> {
    title: String,
    head: Head<'a>,
    block: &'a BlockFacts,
    at: String,
}

/// Renders the page of a block.
pub fn block_page(head: Head<'_>, block: &BlockFacts) -> String {
    render(&BlockPageTemplate {
        title: tr!("Block {}", block.height),
        head,
        block,
        at: words::at(block.at_ms),
    })
}
