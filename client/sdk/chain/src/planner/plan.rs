//! Plans a transaction that one key can sign.

use wmall_chain_api::{KeyFile, Stage};
use wmall_chain_runtime::payments::Referenced;
use wmall_chain_runtime::{Description, description};
use wmall_ledger::{Body, Receipt, Unsigned};

use super::error::{InvalidDraft, PlanError, Rejection};
use crate::ChainClient;
use crate::execute::Executed;
use crate::signing::Provable;

/// Checks and prices actions of one account, and signs only what it has checked.
///
/// ```no_run
/// # async fn example(chain: wmall_client::ChainClient, key: wmall_chain_api::KeyFile, body: wmall_ledger::Body)
/// #     -> Result<(), wmall_client::PlanError> {
/// let planner = chain.planner(&key);
/// let plan = planner.plan(body).await?;
/// println!("{}, for a fee of {}", plan.description().render(&mut |_| None), plan.fee());
/// planner.send(plan, wmall_chain_api::Stage::Final).await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub(super) chain: &'a ChainClient,
    pub(super) key: &'a KeyFile,
    sponsor: Option<&'a KeyFile>,
}

/// An action that has passed a simulation. It holds no key.
pub struct Plan {
    unsigned: Unsigned,
    action: Provable,
    fee: u64,
}

impl Plan {
    /// Returns the transaction without its nonce, expiry time and fee limit, which are set when it is signed.
    pub fn unsigned(&self) -> &Unsigned {
        &self.unsigned
    }

    /// Returns the fee, in the smallest unit of the fee asset.
    pub fn fee(&self) -> u64 {
        self.fee
    }

    /// Describes the action.
    pub fn description(&self) -> Description {
        description(&self.unsigned.body, None)
    }
}

impl ChainClient {
    /// Returns a planner for the [account of a key](KeyFile::account).
    pub fn planner<'a>(&'a self, key: &'a KeyFile) -> Planner<'a> {
        Planner {
            chain: self,
            key,
            sponsor: None,
        }
    }
}

impl<'a> Planner<'a> {
    /// Sets the sponsor: a second signer that pays the fee. On a restricted chain, where
    /// transactions need a permit, the sponsor's permit is used.
    #[must_use]
    pub fn sponsor(self, sponsor: Option<&'a KeyFile>) -> Self {
        Self {
            sponsor: sponsor.filter(|sponsor| sponsor.account() != self.key.account()),
            ..self
        }
    }

    /// Builds the unsigned transaction for `body`, with this planner's sender and fee payer. Does
    /// not simulate it.
    pub fn unsigned(&self, body: Body) -> Unsigned {
        let unsigned = Unsigned::new(&self.chain.genesis().id(), self.key.account(), 0, 0, body);
        Unsigned {
            fee_payer: self.sponsor.map(KeyFile::account),
            ..unsigned
        }
    }

    /// Simulates an action.
    ///
    /// # Errors
    ///
    /// [`PlanError::Rejected`] if the action would fail.
    pub async fn plan(&self, action: impl Into<Provable>) -> Result<Plan, PlanError> {
        let action = action.into();
        let unsigned = self.unsigned(action.body.clone());
        let signers = Vec::from_iter(
            [self.key]
                .into_iter()
                .chain(self.sponsor)
                .map(KeyFile::public),
        );
        Ok(Plan {
            fee: self.chain.check(&unsigned, &signers).await?,
            unsigned,
            action,
        })
    }

    /// Simulates a plan again, after a person has taken time to review it.
    ///
    /// # Errors
    ///
    /// As [`Self::plan`], or [`PlanError::FeeRose`].
    pub async fn recheck(&self, plan: &Plan) -> Result<(), PlanError> {
        if self.plan(plan.action.clone()).await?.fee > plan.fee {
            Err(PlanError::FeeRose)
        } else {
            Ok(())
        }
    }

    /// Signs and sends a plan, as [`ChainClient::execute`] does. The receipt can still report that
    /// the action failed.
    ///
    /// # Errors
    ///
    /// [`InvalidDraft::NotParty`] if the plan is for other accounts or another chain, and otherwise [`PlanError::Send`].
    pub async fn send(&self, plan: Plan, until: Stage) -> Result<Executed, PlanError> {
        if plan.unsigned != self.unsigned(plan.action.body.clone()) {
            return Err(InvalidDraft::NotParty.into());
        }

        Ok(self
            .chain
            .execute_proven(self.key, self.sponsor, &plan.action, until)
            .await?)
    }

    /// Plans and sends an action, and returns its proven receipt. A repeated payment returns the first receipt.
    ///
    /// # Errors
    ///
    /// As [`Self::plan`] and [`Self::send`], or [`PlanError::Failed`].
    pub async fn run(&self, action: impl Into<Provable>) -> Result<Receipt, PlanError> {
        let sent = self.send(self.plan(action).await?, Stage::Final).await?;
        let receipt = sent.acknowledged.into_final()?.receipt;

        match (receipt.code, Referenced::repeated_by(&receipt)) {
            (0, None) => Ok(receipt),
            (0, Some(first)) => Ok(self
                .chain
                .receipt_in_block(first.transaction.into(), first.height)
                .await?
                .0
                .receipt),
            (code, _) => Err(PlanError::Failed(Rejection::of(code))),
        }
    }
}
