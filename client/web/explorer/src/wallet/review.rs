//! Passes the intent of a form to the SDK's planner, and renders the plan for review.

use wmall_chain_api::Hex;
use wmall_chain_runtime::gov::{self, MAX_TITLE, Motion};
use wmall_chain_runtime::{accounts, decode_act, description};
use wmall_client::{PlanError, SigningAs};
use wmall_ledger::{AssetId, Body, MAX_LANES, Transaction, Unsigned, show_key};
use wmall_pages::Cell;

use super::actions::{ActionPlan, ActionReview, RecentActions};
use super::dialog::{Dialog, Intent};
use super::mall::checkout::Checkout;
use crate::error::{PageError, Result, invalid_input};
use crate::http::Reply;
use crate::language::{self, tr};
use crate::{cells, words};

impl Dialog<'_> {
    /// Turns an intent into a review, and redirects to the review's page. An intent with nothing to
    /// sign returns its own reply.
    pub(super) async fn reply_to_intent(
        &self,
        intent: Intent,
        actions: &RecentActions,
    ) -> Result<Reply> {
        actions.add_for_review(match intent {
            Intent::Show(reply) => return Ok(reply),
            Intent::Import(review) => review,
            Intent::Act(body) => self.review_own_transaction(body, None).await?,
            Intent::Order(body, checkout) => {
                self.review_own_transaction(body, Some(checkout)).await?
            }
            Intent::Cosign(decision) => self.review_decision(*decision).await?,
            Intent::Decide(body) if self.chain.association().await?.since_ms.is_none() => {
                // Pick a random nonce lane, because of two open drafts in the same lane only one
                // can execute. Lane 0 is reserved for changes to the validator set.
                let lane = 1 + wmall_runtime::random::bytes::<1>()[0] % (MAX_LANES as u8 - 1);
                self.review_decision(self.chain.draft_in_lane(body, lane).await?)
                    .await?
            }
            Intent::Decide(body) => {
                // The title is in English, because members of every language read it.
                let title = language::IS_CHINESE.sync_scope(false, || {
                    words::describe_action(&self.visit.names, &body, None)
                });
                let motion = Motion::new(
                    &title[..title.floor_char_boundary(MAX_TITLE)],
                    "",
                    vec![body],
                );
                self.review_own_transaction(
                    gov::Act::Propose(motion.map_err(invalid_input)?).body(),
                    None,
                )
                .await?
            }
        })
    }

    /// Converts a planner's error, and renders a rejection with names and symbols in the request's
    /// language.
    fn render_plan_error(&self, mut error: PlanError) -> PageError {
        if let PlanError::Rejected(rejection) = &mut error {
            let english = rejection.render(&mut words::message_part_renderer(&self.visit.names));
            rejection.details = rejection.details.as_ref().map(language::translate_message);
            rejection.reason = language::translate_text(
                &rejection.render(&mut words::message_part_renderer(&self.visit.names)),
            )
            .into();
            if language::is_chinese() && rejection.reason == english {
                let meaning = wmall_chain_runtime::explain(rejection.code);
                rejection.reason = format!(
                    "{} ({})",
                    language::translate_text(&meaning),
                    rejection.reason
                );
            }
        }
        error.into()
    }

    async fn review(
        &self,
        unsigned: &Unsigned,
        fee: u64,
        plan: ActionPlan,
    ) -> Result<ActionReview> {
        let names = &self.visit.names;
        let mut facts = self.facts.clone();
        if self
            .chain
            .reference(
                &unsigned.sender,
                description(&unsigned.body, None).text("reference"),
            )
            .await?
            .is_some()
        {
            facts.push((
                "already_done",
                cells::user_text_cell(tr!(
                    "You have used this reference, so signing has no effect."
                )),
            ));
        }

        let mut others = accounts(unsigned);
        others.retain(|other| *other != unsigned.sender && !names.programs.contains_key(other));
        facts.extend(
            others
                .iter()
                .map(|other| ("address", cells::id_cell(other.address()))),
        );
        facts.extend(words::action_details(names, &unsigned.body));

        let fee = match fee {
            0 => Cell::new(tr!("none"), serde_json::Value::Null),
            _ => names.amount_cell(AssetId(self.chain.parameters().await?.fees.asset), fee),
        };
        facts.push(("fee", fee));

        Ok(ActionReview {
            summary: words::describe_action(names, &unsigned.body, None),
            facts,
            plan,
        })
    }

    async fn review_own_transaction(
        &self,
        body: Body,
        checkout: Option<Checkout>,
    ) -> Result<ActionReview> {
        let plan = self
            .chain
            .planner(self.key)
            .plan(body)
            .await
            .map_err(|error| self.render_plan_error(error))?;
        self.review(
            &plan.unsigned().clone(),
            plan.fee(),
            ActionPlan::Own(plan.into(), checkout.map(Box::new)),
        )
        .await
    }

    async fn review_decision(&self, decision: Transaction) -> Result<ActionReview> {
        let checked = self
            .chain
            .planner(self.key)
            .check_draft(decision.clone(), SigningAs::Council)
            .await?;

        let unsigned = &decision.unsigned;
        let signers = Vec::from_iter(
            decision
                .signatures
                .iter()
                .map(|signed| show_key(&signed.key)),
        );
        if signers.len() < unsigned.signatures.into()
            && signers.contains(&show_key(&self.key.public()))
        {
            return Err(
                invalid_input("you have signed this decision; pass it to another member")
                    .with_hint("Nothing was signed."),
            );
        }

        let fee = self
            .chain
            .check_decision(unsigned)
            .await
            .map_err(|error| self.render_plan_error(error))?;
        let mut review = self
            .review(unsigned, fee, ActionPlan::Decision(checked.into()))
            .await?;

        let signed = tr!(
            "{} of {} {}",
            signers.len(),
            unsigned.signatures,
            signers.join(" ")
        );
        let action = decode_act(&unsigned.body).unwrap_or_default().1;
        review.facts.extend([
            ("decision", cells::id_cell(Hex::from(unsigned.id()))),
            ("expires", cells::time_cell(unsigned.valid_until_ms)),
            ("signatures", Cell::new(signed, signers)),
            (
                "as_signed",
                Cell::new(action.to_string(), action).class("id"),
            ),
        ]);
        Ok(review)
    }
}
