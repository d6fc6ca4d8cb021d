//! A signer is a member of the EVM bridge's committee. It repeatedly compares the ledger with the
//! latest finalized EVM block, and submits the attestations that the ledger still lacks, such as
//! that tokens were minted or burnt.

use wmall_chain_api::{Hex, KeyFile};
use wmall_chain_runtime::evm::{
    Act, Attestation, BURNS, Bridge, MAX_ATTESTATIONS, Mandate, OpenTransfer, Progress, Signatory,
    TRANSFERS, Token, Vote,
};
use wmall_chain_runtime::show_trimmed;
use wmall_chain_runtime::wmall::WMALL_DECIMALS;
use wmall_client::ChainClient;

use crate::error::{EvmError, NonFatalProblems, Result, invalid_error};
use crate::ledger::{bridge, execute_ledger_action, fetch_committee_votes, open_transfers};
use crate::messages::{Message, mandate_hash};
use crate::node::{At, Block};
use crate::pass::PassOutcome;
use crate::token::{TokenContract, TokenStatus};
use crate::wallet::Wallet;

/// A generous upper bound on the gas needed to pause the token.
const MAX_GAS_TO_PAUSE_TOKEN: u128 = 200_000;
const MAX_TOKEN_PAUSE_ATTEMPTS: u32 = 10;

/// A signer's keys and clients.
pub struct Signer<'a> {
    pub(crate) chain: &'a ChainClient,
    pub(crate) key: &'a KeyFile,
    pub(crate) wallet: &'a Wallet,
}

/// The state of the bridge on the ledger and on the EVM chain, as read at the start of one
/// iteration of the signer's loop.
struct BridgeSnapshot<'a> {
    bridge: Bridge,
    token: TokenContract<'a>,
    block: Block,
    status: TokenStatus,
}

impl Signer<'_> {
    fn sign(&self, bridge: &Bridge, message: Message<'_>) -> Vec<u8> {
        self.wallet
            .key
            .sign(&message.digest(bridge.ledger, &bridge.token))
    }

    fn signatory(&self) -> Signatory {
        Signatory {
            account: self.key.account(),
            address: self.wallet.key.address(),
        }
    }

    fn has_voted(&self, votes: &[Vote], attestation: &Attestation, mandate: &Mandate) -> bool {
        let is_own =
            |vote: &Vote| vote.signer == self.key.account() && vote.committee == mandate.number;
        votes
            .iter()
            .any(|vote| is_own(vote) && vote.attestation.agrees_with(attestation))
    }

    async fn attestation_if_not_yet_voted(
        &self,
        attestation: Attestation,
        mandate: &Mandate,
    ) -> Result<Option<Attestation>> {
        let votes = fetch_committee_votes(self.chain, attestation.matter()).await?;
        Ok((!self.has_voted(&votes, &attestation, mandate)).then_some(attestation))
    }

    async fn attest(&self, all: Vec<Attestation>) -> Result<()> {
        if all.is_empty() {
            return Ok(());
        }
        tracing::info!(matters = ?Vec::from_iter(all.iter().map(Attestation::matter)), "attesting");
        execute_ledger_action(self.chain, self.key, Act::Attest(all).body()).await
    }

    /// Votes on a pending change of the bridge's committee. Until the token contract has switched
    /// to the new committee, the vote approves the switch. Afterwards, it tells the ledger that the
    /// switch has happened.
    async fn attest_handover(
        &self,
        BridgeSnapshot { bridge, status, .. }: &BridgeSnapshot<'_>,
        own: &Mandate,
    ) -> Result<()> {
        let Some(next) = &bridge.next else {
            return Ok(());
        };

        if bridge.mandate.is_none() {
            let deployed = TokenContract::deployed(
                &self.wallet.node,
                Hex(bridge.token.deployment),
                bridge.ledger,
                next,
            )
            .await?;
            if deployed != bridge.token || status.minted > 0 {
                return Err(invalid_error(
                    "the token is not a new one from this deployment",
                ));
            }
        }

        let attestation = if status.mandate.0 != mandate_hash(bridge.ledger, next) {
            let signature = self.sign(
                bridge,
                Message::Handover {
                    mandate: next,
                    deadline_s: bridge.handover_deadline_s(),
                },
            );
            // Approve the handover only if this signer's EVM key is the one listed in its
            // committee's mandate. An approval signed with another key would be unusable, yet would
            // prevent the council from correcting its appointment of the next committee.
            self.attestation_if_not_yet_voted(Attestation::Endorse { signature }, own)
                .await?
                .filter(|_| own.signers.contains(&self.signatory()))
        } else if next.has(&self.key.account()) {
            self.attestation_if_not_yet_voted(
                Attestation::Installed {
                    token: bridge.token,
                    mandate: next.clone(),
                },
                next,
            )
            .await?
        } else {
            None
        };

        self.attest(Vec::from_iter(attestation)).await
    }

    /// Returns this signer's missing vote on an unfinished transfer to the EVM chain. The vote
    /// reports that its tokens were minted, or that its deadline has passed. If neither is the case,
    /// the vote is an approval to mint them.
    async fn vote_on_transfer(
        &self,
        view: &BridgeSnapshot<'_>,
        mandate: &Mandate,
        open: &OpenTransfer,
    ) -> Result<Option<Attestation>> {
        let transfer = &open.transfer;
        let id = transfer.id;
        let minted = Attestation::Minted { transfer: id };
        if transfer.progress != Progress::Open || self.has_voted(&open.votes, &minted, mandate) {
            return Ok(None);
        }

        let attestation = if view.token.is_minted(id, view.block.at).await? {
            minted
        } else if view.block.time_s > transfer.deadline_s {
            Attestation::Expired {
                transfer: id,
                block: view.block.number,
                time_s: view.block.time_s,
            }
        } else if open.is_frozen {
            // Without approvals the transfer expires, and its sender gets a refund.
            return Ok(None);
        } else {
            let committee = mandate.number;
            Attestation::Approve {
                transfer: id,
                signature: self.sign(
                    &view.bridge,
                    Message::Mint {
                        committee,
                        transfer,
                    },
                ),
            }
        };

        // The list of transfers is unverified, so check the transfer against a proof.
        let is_due = !self.has_voted(&open.votes, &attestation, mandate)
            && self.chain.table_entry(&TRANSFERS, &id).await? == Some(*transfer);
        Ok(is_due.then_some(attestation))
    }

    /// Returns this signer's missing vote on a finalized burn.
    async fn vote_on_burn(
        &self,
        view: &BridgeSnapshot<'_>,
        mandate: &Mandate,
        number: u64,
    ) -> Result<Option<Attestation>> {
        if self.chain.table_entry(&BURNS, &number).await?.is_some() {
            return Ok(None);
        }

        let (to, units) = view.token.burnt(number, view.block.at).await?;
        self.attestation_if_not_yet_voted(Attestation::Burnt { number, to, units }, mandate)
            .await
    }

    /// Submits one transaction with the votes on the first items that lack one. If an item fails, the
    /// votes before it are still submitted, so that the next pass gets further.
    async fn attest_each<T>(
        &self,
        items: impl IntoIterator<Item = T>,
        vote_on: impl AsyncFn(T) -> Result<Option<Attestation>>,
    ) -> Result<()> {
        let mut all = Vec::new();
        let mut outcome = Ok(());
        for item in items {
            outcome = vote_on(item).await.map(|vote| all.extend(vote));
            if outcome.is_err() || all.len() == MAX_ATTESTATIONS {
                break;
            }
        }

        self.attest(all).await.and(outcome)
    }

    async fn attest_transfers(&self, view: &BridgeSnapshot<'_>, mandate: &Mandate) -> Result<()> {
        let transfers = open_transfers(self.chain).await?;
        self.attest_each(transfers, async |open| {
            self.vote_on_transfer(view, mandate, &open).await
        })
        .await
    }

    async fn attest_burns(&self, view: &BridgeSnapshot<'_>, mandate: &Mandate) -> Result<()> {
        let numbers = (view.bridge.next_burn..view.status.burns).take(MAX_ATTESTATIONS);
        self.attest_each(numbers, async |number| {
            self.vote_on_burn(view, mandate, number).await
        })
        .await
    }

    /// Adds the bridge's problems to `problems`, and returns the token's latest state.
    async fn check_bridge_health(
        &self,
        BridgeSnapshot {
            bridge,
            token,
            block,
            ..
        }: &BridgeSnapshot<'_>,
        problems: &mut NonFatalProblems,
    ) -> Result<TokenStatus> {
        problems.ok_or_record("finalized EVM blocks", block.check_recent());
        problems.ok_or_record(
            "this signer cannot pause the token",
            self.wallet
                .check_funds(MAX_GAS_TO_PAUSE_TOKEN * block.base_fee)
                .await,
        );

        let latest = token.status(At::Latest).await?;
        let checks = [
            (
                bridge
                    .mandates()
                    .any(|mandate| mandate.signers.contains(&self.signatory())),
                "the committee has another EVM key for this signer",
            ),
            (
                bridge
                    .mandates()
                    .any(|mandate| mandate_hash(bridge.ledger, mandate) == latest.mandate.0),
                "the token has a committee that the ledger does not know",
            ),
            (
                !latest.is_paused || bridge.paused_by.is_some(),
                "the token is paused",
            ),
        ];
        checks
            .into_iter()
            .filter(|(holds, _)| !holds)
            .for_each(|(_, problem)| problems.add(problem));
        Ok(latest)
    }

    /// Submits the missing attestations and checks the bridge's health.
    pub(crate) async fn attest_and_check_bridge(
        &self,
        problems: &mut NonFatalProblems,
    ) -> Result<PassOutcome> {
        // Read the EVM block before the ledger. Every transfer that was minted up to that block is
        // then already in the ledger's state.
        let block = self.wallet.node.block("finalized").await?;
        let bridge = bridge(self.chain).await?;
        let token = TokenContract::open(&self.wallet.node, &bridge.token).await?;
        let view = BridgeSnapshot {
            status: token.status(block.at).await?,
            bridge,
            token,
            block,
        };

        let own = view
            .bridge
            .mandates()
            .find(|mandate| mandate.has(&self.key.account()));
        let own =
            own.ok_or_else(|| invalid_error("this signer's account is not on the committee"))?;

        problems.ok_or_record("the next committee", self.attest_handover(&view, own).await);
        if let unbacked @ 1.. = view.status.unbacked(&view.bridge) {
            let amount = show_trimmed(unbacked, WMALL_DECIMALS);
            problems.add(format!(
                "the token has minted {amount} WMALL more than the ledger has locked; transfers are stopped"
            ));
        } else if view.bridge.open_mandate() == Some(own) {
            problems.ok_or_record("transfers", self.attest_transfers(&view, own).await);
            problems.ok_or_record("burns", self.attest_burns(&view, own).await);
        }

        let latest = self.check_bridge_health(&view, problems).await?;
        Ok(PassOutcome {
            has_work: latest.burns > view.bridge.next_burn,
            ..PassOutcome::idle(view.block.number)
        })
    }

    /// Stops the ledger's side of the bridge.
    pub async fn pause_ledger(&self) -> Result<()> {
        execute_ledger_action(self.chain, self.key, Act::Pause.body()).await
    }

    /// Stops the token's mints and burns. This does not need the ledger, and ignores the wallet's
    /// limits on fees.
    pub async fn pause_token(&self, token: &Token) -> Result<()> {
        let token = TokenContract::open(&self.wallet.node, token).await?;
        let wallet = &self.wallet.for_emergency();
        for _ in 1..MAX_TOKEN_PAUSE_ATTEMPTS {
            match token.pause(wallet).await {
                // This signer's relay task sends with the same EVM key, and may have used the nonce
                // first. A second pause is harmless.
                Err(EvmError::InDoubt { .. }) => {}
                result => return result.map(drop),
            }
        }
        token.pause(wallet).await.map(drop)
    }

    /// Votes to end the current pause on both chains. Once a quorum has voted, a relay resumes the
    /// token.
    pub async fn resume(&self) -> Result<()> {
        let bridge = bridge(self.chain).await?;
        let status = TokenContract::open(&self.wallet.node, &bridge.token)
            .await?
            .status(self.wallet.node.pin_latest().await?)
            .await?;
        if !status.is_paused && bridge.paused_by.is_none() {
            return Err(invalid_error("no signer has paused the bridge"));
        }

        let signature = self.sign(
            &bridge,
            Message::Resume {
                committee: status.committee,
                pause: status.pauses,
            },
        );
        self.attest(vec![Attestation::Resume {
            pause: bridge.pauses,
            signature,
        }])
        .await
    }
}
