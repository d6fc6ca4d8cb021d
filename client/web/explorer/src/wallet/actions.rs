//! Actions between their review and their outcome, at `/actions/ID`.
//!
//! Confirming takes the plan out of its action, so the plan runs once however often the button is
//! pressed. The plan runs in its own task, so closing the page does not interrupt it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use wmall_chain_api::{Hex, KeyFile, MemberSecret, Stage, TransactionState};
use wmall_chain_runtime::council::Act;
use wmall_chain_runtime::points::Program;
use wmall_client::{Acknowledged, CheckedDraft, PlanError};
use wmall_ledger::{FinalReceipt, encode};
use wmall_pages::{Block, Cell, Document, Form};
use wmall_runtime::clock::now_ms;
use wmall_till::{Export, Till};

use super::mall::checkout::Checkout;
use super::mall::import::{CatalogueImport, check_rows};
use crate::cells::{self, count_cell};
use crate::error::{PageError, Result, invalid_input, not_found, unavailable};
use crate::http::Reply;
use crate::language::{IS_CHINESE, is_chinese};
use crate::sign_in::random_token;
use crate::site::Site;

const MAX_STORED_ACTIONS: usize = 64;
/// How long the user has to confirm an action after the wallet has prepared it for review.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the request that confirms an action waits for its outcome. After that, the browser is
/// sent to a status page that updates itself.
const MAX_OUTCOME_WAIT: Duration = Duration::from_secs(10);

/// The work that runs when the user confirms an action.
pub(super) enum ActionPlan {
    /// Sends a transaction of the wallet's account, unless its fee has risen since the review.
    Own(Box<wmall_client::Plan>, Option<Box<Checkout>>),
    /// Signs a council decision, and sends it if it has enough signatures then.
    Decision(Box<CheckedDraft>),
    /// Records the rows of a till export.
    Import(Box<(Export, Program, MemberSecret)>),
    /// Updates a shop's catalogue.
    Catalogue(Box<CatalogueImport>),
}

/// An action as it is shown to the user for confirmation.
pub(super) struct ActionReview {
    pub(super) summary: String,
    pub(super) facts: Vec<(&'static str, Cell)>,
    pub(super) plan: ActionPlan,
}

#[derive(Clone)]
enum ActionState {
    InReview,
    /// The action is running. For a till import, holds the number of rows done so far.
    Running(u64),
    Final(Hex),
    /// A signed decision that the user must pass on as a file: the file's bytes, and the
    /// instructions.
    Signed(Vec<u8>, &'static str),
    Imported {
        recorded: u64,
        repeated: u64,
        warnings: Vec<String>,
    },
    /// The action failed. If its transaction may still execute, holds the transaction's id and
    /// expiry time.
    Failed(PageError, Option<(Hex, u64)>),
}

impl ActionState {
    fn is_pending(&self) -> bool {
        matches!(self, Self::Running(_) | Self::Failed(_, Some(_)))
    }
}

struct Action {
    id: String,
    summary: String,
    facts: Vec<(&'static str, Cell)>,
    created: Instant,
    plan: Mutex<Option<ActionPlan>>,
    state: watch::Sender<ActionState>,
}

#[derive(Default)]
pub(super) struct RecentActions(Mutex<VecDeque<Arc<Action>>>);

fn failed_state(error: PlanError) -> ActionState {
    let in_doubt = if let PlanError::Send(failed) = &error {
        failed.in_doubt
    } else {
        None
    };
    ActionState::Failed(error.into(), in_doubt)
}

fn record_final_transaction(site: &Site, proof: &FinalReceipt) -> ActionState {
    site.record_sent_height(proof.header.sequence.0);
    ActionState::Final(proof.receipt.id.into())
}

async fn send_own_transaction(
    site: &Site,
    key: &KeyFile,
    plan: wmall_client::Plan,
    checkout: Option<&Checkout>,
) -> Result<ActionState> {
    let planner = site.chain.planner(key);
    planner.recheck(&plan).await?;
    if let Some(checkout) = checkout {
        checkout.begin(site, key).await?;
    }

    let (state, has_succeeded) = match planner.send(plan, Stage::Final).await {
        Ok(done) => match done.acknowledged {
            Acknowledged::Final(proof) => (
                record_final_transaction(site, &proof),
                Some(proof.receipt.code == 0),
            ),
            Acknowledged::Ordered(_) => (ActionState::Final(done.id), None),
        },
        Err(error) => {
            let state = failed_state(error);
            let has_failed = matches!(state, ActionState::Failed(_, None));
            (state, has_failed.then_some(false))
        }
    };

    if let Some((checkout, is_placed)) = checkout.zip(has_succeeded) {
        checkout.finish(site, is_placed).await;
    }
    Ok(state)
}

/// Waits until a transaction is final, or can no longer execute.
async fn wait_for_outcome(site: &Site, id: Hex, until_ms: u64) -> ActionState {
    loop {
        // An idle chain produces no block after the expiry time. In that case, the transaction
        // counts as expired a minute later, provided that every validator responds and none still
        // holds it.
        let chain = site
            .connection()
            .await
            .ok()
            .map(|(_, status)| status)
            .filter(|status| status.final_height == status.height);
        if let Ok(found) = site.chain.transaction_status(id).await {
            if let Some(proof) = &found.receipt {
                return record_final_transaction(site, proof);
            }

            let is_late = now_ms() > until_ms + 60_000 && found.unreachable.is_empty();
            let is_over = chain.is_some_and(|chain| chain.block_time_ms > until_ms || is_late);
            if is_over
                && !matches!(
                    found.state,
                    TransactionState::Pending | TransactionState::Ordered
                )
            {
                let hint = "Check your history, and then start the action again.";
                return ActionState::Failed(
                    unavailable("timeout", "the transaction has expired without a result")
                        .with_hint(hint),
                    None,
                );
            }
        }

        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// Signs a council decision and sends it. Returns a file instead if the decision needs more
/// signatures, or if it is a membership change or an upgrade.
async fn sign_decision(site: &Site, key: &KeyFile, checked: CheckedDraft) -> ActionState {
    // A decision that has all its signatures is sent as it is.
    let decision = checked
        .clone()
        .sign(key)
        .unwrap_or_else(|_| checked.transaction().clone());

    let needed = usize::from(decision.unsigned.signatures);
    if decision.signatures.len() < needed {
        return ActionState::Signed(
            encode(&decision),
            "Send the file to another council member, who opens it under \"Review decision\".",
        );
    }

    if matches!(
        Act::of(&decision.unsigned.body),
        Some(Act::Membership { .. } | Act::Upgrade { .. })
    ) {
        return ActionState::Signed(
            encode(&decision),
            "Send the file with wmall chain submit, which first checks that the chain would keep running.",
        );
    }

    match site.chain.send(&decision).await {
        Ok(proof) => record_final_transaction(site, &proof),
        Err(error) => {
            let is_in_doubt = error.is_in_doubt();
            ActionState::Failed(
                error.into(),
                is_in_doubt.then(|| {
                    (
                        decision.unsigned.id().into(),
                        decision.unsigned.valid_until_ms,
                    )
                }),
            )
        }
    }
}

impl Action {
    async fn run(&self, plan: ActionPlan, site: &Site, key: KeyFile) -> Result<ActionState> {
        if self.created.elapsed() > CONFIRMATION_TIMEOUT {
            return Err(invalid_input("the review is more than ten minutes old")
                .with_hint("Nothing was sent. Start the action again."));
        }

        match plan {
            ActionPlan::Own(plan, checkout) => {
                Box::pin(send_own_transaction(site, &key, *plan, checkout.as_deref())).await
            }
            ActionPlan::Catalogue(import) => {
                let updated = Box::pin(import.run(site, &key)).await?;
                Ok(ActionState::Imported {
                    recorded: updated.changed,
                    repeated: updated.unchanged,
                    warnings: Vec::new(),
                })
            }
            ActionPlan::Decision(decision) => {
                Ok(Box::pin(sign_decision(site, &key, *decision)).await)
            }
            ActionPlan::Import(parts) => {
                let (mut export, program, secret) = *parts;
                let till = Till {
                    chain: site.chain.clone(),
                    key,
                    program,
                    secret,
                };

                // The review has already shown these warnings. Recording adds new warnings about
                // skipped refunds.
                export.findings.warnings.clear();
                let sent = Box::pin(export.record(&till, |done| {
                    drop(
                        self.state
                            .send_replace(ActionState::Running(done.recorded + done.repeated)),
                    )
                }))
                .await;
                let hint = "Remove the cause, and upload the file again. Rows that are recorded do not count twice.";
                let (sent, rejected) = sent.map_err(|why| PageError {
                    code: "no_effect",
                    ..invalid_input(why).with_hint(hint)
                })?;

                let warnings = export.findings.warnings;
                check_rows(&rejected).map_err(|error| PageError {
                    code: "no_effect",
                    reason: warnings.iter().fold(error.reason.clone(), |all, warning| {
                        format!("{all}; {warning}")
                    }),
                    ..error.with_hint("All other rows are recorded.")
                })?;

                Ok(ActionState::Imported {
                    recorded: sent.recorded,
                    repeated: sent.repeated,
                    warnings,
                })
            }
        }
    }

    fn status_blocks(&self) -> Vec<Block> {
        let path = format!("/actions/{}", self.id);
        let home = ("back_to_wallet", "/".to_string());
        let status = |text, grade| Block::Facts(vec![("status", cells::badge(text, grade))]);

        match self.state.borrow().clone() {
            ActionState::InReview => vec![
                Block::Form(Form::post(path, [], "Sign and send")),
                Block::Links(vec![("cancel", "/".into())]),
            ],
            ActionState::Running(0) => vec![
                status("waiting for the chain", "warning"),
                Block::text("This page follows the action. Keep the wallet running."),
            ],
            ActionState::Running(rows) => {
                vec![
                    status("importing", "warning"),
                    Block::Facts(vec![("rows_done", count_cell(rows))]),
                ]
            }
            ActionState::Final(id) => vec![
                status("final", "stable"),
                Block::Links(vec![("show_result", format!("/transactions/{id}")), home]),
            ],
            ActionState::Signed(_, next) => vec![
                status("signed", "stable"),
                Block::text(next),
                Block::Links(vec![("decision_file", format!("{path}/decision")), home]),
            ],
            ActionState::Imported {
                recorded,
                repeated,
                warnings,
            } => {
                let counts = Block::Facts(vec![
                    ("recorded_now", count_cell(recorded)),
                    ("recorded_before", count_cell(repeated)),
                ]);
                [status("imported", "stable"), counts]
                    .into_iter()
                    .chain(warnings.into_iter().map(Block::Notice))
                    .chain([Block::Links(vec![home])])
                    .collect()
            }
            ActionState::Failed(error, None) => [
                &[status("failed", "danger")][..],
                &error.to_page_blocks(),
                &[Block::Links(vec![home])],
            ]
            .concat(),
            ActionState::Failed(error, Some((id, _))) => {
                let error = error.with_hint(
                    "The transaction may still execute. Do not repeat the action: this page follows it.",
                );
                [
                    &[status("not known yet", "warning")][..],
                    &error.to_page_blocks(),
                    &[Block::Links(vec![(
                        "follow_transaction",
                        format!("/transactions/{id}"),
                    )])],
                ]
                .concat()
            }
        }
    }
}

impl RecentActions {
    /// Stores a review, and redirects to its page. If the list is full, evicts the oldest action
    /// that is not pending.
    pub(super) fn add_for_review(
        &self,
        ActionReview {
            summary,
            facts,
            plan,
        }: ActionReview,
    ) -> Result<Reply> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= MAX_STORED_ACTIONS {
            let idle = all
                .iter()
                .position(|action| !action.state.borrow().is_pending());
            all.remove(idle.ok_or_else(|| unavailable("busy", "too many actions are running"))?);
        }

        let id = format!("{:.32}", random_token());
        let state = watch::Sender::new(ActionState::InReview);
        let reply = Reply::Redirect(format!("/actions/{id}"));
        all.push_back(Arc::new(Action {
            id,
            summary,
            facts,
            created: Instant::now(),
            plan: Some(plan).into(),
            state,
        }));
        Ok(reply)
    }

    /// Lists the actions whose outcome is not known yet, if there are any.
    pub(super) fn pending_table(&self) -> Option<Block> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let row = |action: &Arc<Action>| {
            [
                cells::user_text_cell(&action.summary).link(format!("/actions/{}", action.id)),
                cells::badge("pending", "warning"),
            ]
        };
        let rows = Vec::from_iter(
            all.iter()
                .filter(|action| action.state.borrow().is_pending())
                .map(row),
        );
        (!rows.is_empty())
            .then(|| Block::table(("pending_actions", ""), ["action", "status"], rows))
    }

    fn find(&self, id: &str) -> Result<Arc<Action>> {
        let found = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .iter()
            .find(|action| action.id == id)
            .cloned();
        found.ok_or_else(|| {
            not_found("the wallet no longer knows this action")
                .with_hint("Your history shows whether it took effect.")
        })
    }

    pub(super) fn action_page(&self, id: &str) -> Result<Document> {
        let action = self.find(id)?;
        let (is_review, is_running) = {
            let state = action.state.borrow();
            (matches!(*state, ActionState::InReview), state.is_pending())
        };

        let head = [
            Block::Figures(vec![("summary", cells::user_text_cell(&action.summary))]),
            Block::Facts(action.facts.clone()),
        ];
        let page = Document::new(if is_review { "Review" } else { "Action" })
            .section("", head.into_iter().chain(action.status_blocks()));
        Ok(if is_running { page.live() } else { page })
    }

    pub(super) fn decision_file(&self, id: &str) -> Result<Reply> {
        let state = self.find(id)?.state.borrow().clone();
        let ActionState::Signed(file, _) = state else {
            return Err(not_found("this action has no decision file"));
        };
        Ok(Reply::File(format!("decision-{id:.8}.bin"), file))
    }

    /// Starts an action unless it has already started, waits briefly for the outcome, and redirects
    /// to the result or to the action's page.
    pub(super) async fn confirm(&self, id: &str, site: &Arc<Site>, key: &KeyFile) -> Result<Reply> {
        let action = self.find(id)?;
        let mut state = action.state.subscribe();
        let plan = action
            .plan
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();

        if let Some(plan) = plan {
            let action = action.clone();
            let site = site.clone();
            let key = key.clone();
            action.state.send_replace(ActionState::Running(0));
            wmall_tasks::spawn(IS_CHINESE.scope(is_chinese(), async move {
                let outcome = Box::pin(action.run(plan, &site, key)).await;
                let outcome = outcome.unwrap_or_else(|error| ActionState::Failed(error, None));
                action.state.send_replace(outcome.clone());
                if let ActionState::Failed(_, Some((id, until_ms))) = outcome {
                    action
                        .state
                        .send_replace(Box::pin(wait_for_outcome(&site, id, until_ms)).await);
                }
            }));
        }

        drop(
            tokio::time::timeout(
                MAX_OUTCOME_WAIT,
                state.wait_for(|state| {
                    !matches!(state, ActionState::InReview | ActionState::Running(_))
                }),
            )
            .await,
        );

        Ok(Reply::Redirect(match *action.state.borrow() {
            ActionState::Final(id) => format!("/transactions/{id}"),
            _ => format!("/actions/{id}"),
        }))
    }
}
