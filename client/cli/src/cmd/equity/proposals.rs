//! Builds a proposal from decision files, and shows proposals.

use serde_json::Value;
use wmall_chain_runtime::decode_act;
use wmall_chain_runtime::gov::{InvalidMotion, Measure, Motion, Proposal};
use wmall_chain_runtime::wmall::Electorate;
use wmall_ledger::{Transaction, Unsigned, council};

use super::units::wmall;
use crate::cmd::chain::council::examine;
use crate::cmd::chain::draft::read_draft;
use crate::cmd::chain::prelude::*;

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
    /// Why the proposal was not executed although it passed.
    failure: Option<String>,
}

impl MotionArgs {
    pub(super) fn motion(self, chain: &ChainClient) -> Outcome<Motion> {
        let decisions =
            self.decisions.iter().map(|file| read_draft(chain, file).map(|draft| draft.unsigned.body));
        match Motion::new(&self.title, &self.text, decisions.collect::<Result<_, _>>()?) {
            Ok(motion) if self.seats => Ok(Motion { electorate: Electorate::Seats, ..motion }),
            Ok(motion) => Ok(motion),
            Err(why @ InvalidMotion::NotProposable(index)) => {
                Err(Failure::usage(format!("{}: {why}", self.decisions[index].display()))
                    .hint("docs/guides/association.md lists what can be; validators change only by election"))
            }
            Err(why) => Err(Failure::usage(why).hint("make two proposals")),
        }
    }
}

fn votes(proposal: &Proposal) -> String {
    let Proposal { yes, no, needed, .. } = proposal;
    match proposal.motion.electorate {
        Electorate::Seats => format!("{yes} seats for, {no} against, {needed} needed"),
        Electorate::Weight => format!("weight {yes} for, {no} against, quorum {needed}"),
    }
}

pub(super) async fn list(context: &Context, chain: &ChainClient) -> Outcome {
    let row = |one: &Proposal| {
        let title = printable(&one.motion.title);
        vec![one.id.to_string(), name_of(one.stage), time(one.until_ms), votes(one), title]
    };
    let listing = Listing::new(context.format, &["id", "stage", "vote ends", "votes", "title"]);
    listing.by_id(async |from| Ok(chain.proposals(from).await?), |one| one.id, row).await
}

pub(super) async fn show(context: &Context, chain: &ChainClient, id: u64) -> Outcome {
    let proposal = chain.proposal(id).await?;
    let mut actions = Vec::new();
    for body in proposal.motion.measures.iter().map(Measure::body) {
        let (module, action) = decode_act(&body).unzip();
        let unsigned = Unsigned::new(&chain.genesis().id(), council(), 0, 0, body);
        let (_, summary) = examine(chain, &Transaction { unsigned, signatures: Vec::new() }).await?;
        actions.push(json!({ "module": module, "action": action, "summary": summary }));
    }
    let failure = chain.proposal_failure(id).await?.map(wmall_chain_runtime::explain);
    context.format.print(&Shown { actions, proposal, failure }, |Shown { proposal, actions, failure }| {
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
        format!(
            "{}\n{measures}\n\n{text}",
            fields(head.into_iter().chain(failure.clone().map(|why| ("reason", why))))
        )
        .trim_end()
        .into()
    })
}
