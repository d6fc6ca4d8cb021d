//! Builds a proposal from decision files, and shows proposals.

use std::path::PathBuf;

use clap::Args;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Value, json};
use wmall_chain_runtime::gov::{Measure, Motion, Proposal};
use wmall_chain_runtime::wmall::Electorate;
use wmall_chain_runtime::{decode_act, electorate_of};
use wmall_client::ChainClient;
use wmall_ledger::Transaction;
use wmall_ledger::{Unsigned, council};

use super::units::wmall;
use crate::cmd::chain::council::examine;
use crate::cmd::chain::draft::read_draft;
use crate::cmd::context::Context;
use crate::cmd::points::merchant::{fields, name_of};
use crate::exit::Failure;
use crate::output::{Listing, printable, time};

#[derive(Debug, Args)]
pub(crate) struct MotionArgs {
    /// Decision files, as written by commands with --out, such as `member admit`. They need no signatures. Without any,
    /// the proposal is plain text.
    #[arg(value_name = "DECISION")]
    decisions: Vec<PathBuf>,
    /// One line of up to 128 bytes.
    #[arg(long)]
    title: String,
    /// The reasons, in up to 4096 bytes.
    #[arg(long, default_value = "", hide_default_value = true)]
    text: String,
    /// Put a plain text to the seats, instead of to a vote by weight.
    #[arg(long, conflicts_with = "decisions")]
    seats: bool,
}

/// A proposal, with its measures decoded.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ShownProposal")]
pub(crate) struct Shown {
    #[serde(flatten)]
    proposal: Proposal,
    /// Each measure's module, action and summary.
    actions: Vec<Value>,
}

impl MotionArgs {
    pub(super) fn motion(self, chain: &ChainClient) -> Result<Motion, Failure> {
        let (mut measures, mut electorate) = (Vec::new(), None);
        for file in &self.decisions {
            let body = read_draft(chain, file)?.unsigned.body;
            let own = electorate_of(&body).ok_or_else(|| {
                Failure::usage(format!("{} is not a decision that can be proposed", file.display()))
                    .hint("docs/guides/association.md lists them; validators change only by election")
            })?;
            if *electorate.get_or_insert(own) != own {
                return Err(Failure::usage(
                    "the seats decide on some of these decisions, and the voting weight on others",
                )
                .hint("make two proposals"));
            }
            measures.push(body.into());
        }
        let electorate =
            electorate.unwrap_or(if self.seats { Electorate::Seats } else { Electorate::Weight });
        Ok(Motion {
            title: self.title.trim().into(),
            text: self.text.replace("\r\n", "\n"),
            electorate,
            measures,
        })
    }
}

fn votes(proposal: &Proposal) -> String {
    let Proposal { yes, no, needed, .. } = proposal;
    match proposal.motion.electorate {
        Electorate::Seats => format!("{yes} seats for, {no} against, {needed} needed"),
        Electorate::Weight => format!("weight {yes} for, {no} against, quorum {needed}"),
    }
}

pub(super) async fn list(context: &Context, chain: &ChainClient) -> Result<(), Failure> {
    let (mut listing, mut from) =
        (Listing::new(context.format, &["id", "stage", "vote ends", "votes", "title"]), 1);
    loop {
        let page = chain.proposals(from).await?;
        listing.page(&page, |one| {
            vec![
                one.id.to_string(),
                name_of(one.stage),
                time(one.until_ms),
                votes(one),
                printable(&one.motion.title),
            ]
        })?;
        match page.last().and_then(|last| last.id.checked_add(1)) {
            Some(next) if next > from => from = next,
            _ => return listing.end(),
        }
    }
}

pub(super) async fn show(context: &Context, chain: &ChainClient, id: u64) -> Result<(), Failure> {
    let proposal = chain.proposal(id).await?;
    let mut actions = Vec::new();
    for body in proposal.motion.measures.iter().map(Measure::body) {
        let (module, action) = decode_act(&body).unzip();
        let unsigned = Unsigned::new(&chain.genesis().id(), council(), 0, 0, body);
        let (_, summary) = examine(chain, &Transaction { unsigned, signatures: Vec::new() }).await?;
        actions.push(json!({ "module": module, "action": action, "summary": summary }));
    }
    context.format.print(&Shown { actions, proposal }, |Shown { proposal, actions }| {
        let head = [
            ("title", proposal.motion.title.clone()),
            (
                "proposer",
                format!(
                    "{}, with a deposit of {} WMALL",
                    proposal.proposer.address(),
                    wmall(proposal.deposit)
                ),
            ),
            ("stage", name_of(proposal.stage)),
            ("votes", votes(proposal)),
            ("vote ends", time(proposal.until_ms)),
            ("due", time(proposal.due_ms)),
        ];
        let measures = Vec::from_iter(actions.iter().filter_map(|one| one["summary"].as_str())).join("\n\n");
        let text = Vec::from_iter(proposal.motion.text.lines().map(printable)).join("\n");
        format!("{}\n{measures}\n\n{text}", fields(head)).trim_end().into()
    })
}
