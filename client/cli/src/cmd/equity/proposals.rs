//! Builds a proposal from decision files, and shows proposals.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::Value;
use wmall_chain_runtime::decode_act;
use wmall_chain_runtime::gov::{InvalidMotion, Measure, Motion, Poll, Proposal};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::wmall::Electorate;
use wmall_ledger::{Transaction, Unsigned, council};

use super::units::format_wmall;
use crate::cmd::chain::council::compare_decision_with_chain;
use crate::cmd::chain::draft::read_draft;
use crate::cmd::chain::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct ProposalMotionArgs {
    /// Decision files, as written by commands with --out, such as `member admit`. They need no signatures. Without any,
    /// the proposal is plain text.
    #[arg(value_name = "DECISION")]
    decisions: Vec<PathBuf>,
    /// One line of up to 128 characters.
    #[arg(long)]
    title: String,
    /// The reasons, in up to 4096 bytes.
    #[arg(long, default_value = "", hide_default_value = true)]
    text: String,
    /// Put a plain text to the seats, instead of to a vote by weight.
    #[arg(long, conflicts_with = "decisions")]
    seats: bool,
}

/// A governance proposal, with the actions that it would execute (its measures) in decoded form.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ShownProposal")]
pub(crate) struct ShownProposal {
    #[serde(flatten)]
    proposal: Proposal,
    /// The module, decoded content and summary of each action that the proposal would execute.
    actions: Vec<Value>,
    /// Why the proposal was not executed although it passed.
    failure: Option<String>,
    /// The options that voters choose from, if the proposal is a poll whose ballots are counted by
    /// a script. The vote counts `yes` and `no` are then 0.
    poll: Option<Poll>,
}

impl ProposalMotionArgs {
    pub(super) async fn build_motion(self, chain: &ChainClient) -> Outcome<Motion> {
        let decisions = self
            .decisions
            .iter()
            .map(|file| read_draft(chain, file).map(|draft| draft.unsigned.body));
        let decisions: Vec<_> = decisions.collect::<Result<_, _>>()?;
        for decision in &decisions {
            crate::cmd::chain::council::check_validators_support_upgrade(chain, decision).await?;
        }

        match Motion::new(&self.title, &self.text, decisions) {
            Ok(motion) if self.seats => Ok(Motion {
                electorate: Electorate::Seats,
                ..motion
            }),
            Ok(motion) => Ok(motion),
            Err(why @ InvalidMotion::NotProposable(index)) => Err(Failure::usage(format!(
                "{}: {why}",
                self.decisions[index].display()
            ))
            .hint(
                "docs/business/guides/association.md lists what can be; validators change only by election",
            )),
            Err(why) => Err(Failure::usage(why).hint("make two proposals")),
        }
    }
}

fn describe_votes(proposal: &Proposal, poll: Option<&Poll>) -> String {
    let Proposal {
        yes, no, needed, ..
    } = proposal;
    if let Some(Poll {
        script,
        ballots,
        turnout,
        ..
    }) = poll
    {
        return format!(
            "{ballots} ballots of weight {turnout} for script {script}, quorum {needed}"
        );
    }

    match proposal.motion.electorate {
        Electorate::Seats => format!("{yes} seats for, {no} against, {needed} needed"),
        Electorate::Weight => format!("weight {yes} for, {no} against, quorum {needed}"),
    }
}

pub(super) async fn list_proposals(context: &Context, chain: &ChainClient) -> Outcome {
    let polls = RefCell::new(BTreeMap::new());
    let fetch = async |from| {
        if chain.protocol().await? >= 4 {
            polls.replace(
                chain
                    .run_query(queries::Polls { from })
                    .await?
                    .into_iter()
                    .collect(),
            );
        }
        Ok(chain.proposals(from).await?)
    };

    let row = |one: &Proposal| {
        let title = sanitize_for_terminal(&one.motion.title);
        vec![
            one.id.to_string(),
            variant_name(one.stage),
            format_timestamp(one.until_ms),
            describe_votes(one, polls.borrow().get(&one.id)),
            title,
        ]
    };

    let listing = PagedListing::new(
        context.format,
        &["id", "stage", "vote ends", "votes", "title"],
    );
    listing.print_all_by_id(fetch, |one| one.id, row).await
}

pub(super) async fn show_proposal(context: &Context, chain: &ChainClient, id: u64) -> Outcome {
    let proposal = chain.proposal(id).await?;

    let mut actions = Vec::new();
    for body in proposal.motion.measures.iter().map(Measure::body) {
        let (module, action) = decode_act(&body).unzip();
        let unsigned = Unsigned::new(&chain.genesis().id(), council(), 0, 0, body);
        let (_, summary) = compare_decision_with_chain(
            chain,
            &Transaction {
                unsigned,
                signatures: Vec::new(),
            },
        )
        .await?;
        actions.push(json!({ "module": module, "action": action, "summary": summary }));
    }

    let failure = chain
        .proposal_failure(id)
        .await?
        .map(wmall_chain_runtime::explain);
    let poll = chain.poll(id).await?;

    context.format.print(
        &ShownProposal {
            actions,
            proposal,
            failure,
            poll,
        },
        |ShownProposal {
             proposal,
             actions,
             failure,
             poll,
         }| {
            let options =
                poll.iter()
                    .flat_map(|poll| (1..).zip(&poll.options))
                    .map(|(number, text)| {
                        (
                            "option",
                            format!(
                                "{number}{}: {text}",
                                if number == 1 {
                                    " (passes the proposal)"
                                } else {
                                    ""
                                }
                            ),
                        )
                    });
            let winner = poll
                .as_ref()
                .and_then(|poll| poll.winner)
                .map(|number| ("winner", format!("option {number}")));

            let head = [
                ("title", proposal.motion.title.clone()),
                (
                    "proposer",
                    format!(
                        "{}, with a deposit of {} WMALL",
                        proposal.proposer.address(),
                        format_wmall(proposal.deposit)
                    ),
                ),
                ("stage", variant_name(proposal.stage)),
                ("votes", describe_votes(proposal, poll.as_ref())),
                ("vote ends", format_timestamp(proposal.until_ms)),
                ("due", format_timestamp(proposal.due_ms)),
            ];
            let measures = Vec::from_iter(actions.iter().filter_map(|one| one["summary"].as_str()))
                .join("\n\n");
            let text =
                Vec::from_iter(proposal.motion.text.lines().map(sanitize_for_terminal)).join("\n");

            format!(
                "{}\n{measures}\n\n{text}",
                format_fields(
                    head.into_iter()
                        .chain(options)
                        .chain(winner)
                        .chain(failure.clone().map(|why| ("reason", why)))
                )
            )
            .trim_end()
            .into()
        },
    )
}
