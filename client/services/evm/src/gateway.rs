//! A payment gateway for a stablecoin. It mints POINT for finalized deposits. For a withdrawal it
//! first burns the POINT, which puts the payout into the ledger's queue, and then retries the
//! payment until a finalized EVM block contains it.

use wmall_chain_api::KeyFile;
use wmall_chain_runtime::evm::{Vault, payee_in};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::{Act, WITHDRAWALS, Withdrawal};
use wmall_client::ChainClient;
use wmall_ledger::is_reserved;

use crate::backing::{
    VaultBooks, deposit_reference, payout_numbers, proven_payout, proven_withdrawal,
};
use crate::currency::{VaultCurrency, attested_units, units_to_pay};
use crate::error::{EvmError, NonFatalProblems, Result, Revert, invalid_error};
use crate::ledger::{execute_ledger_action, query_varying_validator, vault_of};
use crate::node::{At, Block};
use crate::pass::PassOutcome;
use crate::queue::{Cursor, GatewayQueueCursors};
use crate::vault::{VaultContract, VaultStatus, encode_pay_call, payout_id};
use crate::wallet::Wallet;

/// Maximum number of withdrawals that one pass pays, so that deposits are not starved.
const MAX_WITHDRAWALS_PER_PASS: usize = 16;
const MAX_LISTED_WITHDRAWALS: usize = 2048;
/// Maximum number of unfinalized deposits that are subtracted from the vault's balance in the
/// solvency check.
const MAX_UNFINALIZED_DEPOSITS_CHECKED: usize = 64;

pub(crate) struct Gateway<'a> {
    chain: &'a ChainClient,
    key: &'a KeyFile,
    wallet: &'a Wallet,
    vault: Vault,
    contract: VaultContract<'a>,
    finalized: Block,
}

/// What the gateway does with an open withdrawal.
enum PayoutDecision {
    /// Burn the POINT, and then send this call to the vault.
    Pay { calldata: Vec<u8> },
    /// Return the POINT to its holder, because the address or the amount cannot be paid.
    Decline,
}

/// Whether an error concerns one payment, and not the node or the key.
fn is_payment_specific(error: &EvmError) -> bool {
    matches!(
        error,
        EvmError::Reverted(_) | EvmError::Failed(_) | EvmError::Rejected(_)
    )
}

/// Returns the gateway's open withdrawals, as one validator lists them.
///
/// Frozen members are left out. The ledger would reject their payments, which would block the other
/// withdrawals.
pub(crate) async fn payable_withdrawals(
    chain: &ChainClient,
    gateway: wmall_ledger::AccountId,
) -> Result<Vec<Withdrawal>> {
    let mut all = Vec::<Withdrawal>::new();
    while all.len() < MAX_LISTED_WITHDRAWALS {
        let query = queries::Withdrawals {
            gateway,
            from: all.last().map_or(0, |last| last.id.saturating_add(1)),
            holder: None,
        };
        let page: Vec<Withdrawal> = query_varying_validator(chain, query).await?;
        if page.is_empty() {
            break;
        }
        all.extend(page);
    }

    if !all.is_empty() {
        let frozen: Option<Vec<wmall_ledger::AccountId>> = chain
            .run_query_if_supported(queries::FrozenMembers {})
            .await?;
        all.retain(|listed| !frozen.iter().flatten().any(|id| *id == listed.holder));
    }
    Ok(all)
}

impl<'a> Gateway<'a> {
    pub(crate) async fn open(
        chain: &'a ChainClient,
        key: &'a KeyFile,
        wallet: &'a Wallet,
    ) -> Result<Self> {
        let vault = vault_of(chain, &key.account()).await?;
        let contract = VaultContract::open(&wallet.node, &vault).await?;
        Ok(Self {
            chain,
            key,
            wallet,
            vault,
            contract,
            finalized: wallet.node.block("finalized").await?,
        })
    }

    /// Runs one iteration of the gateway's work. Mints POINT for finalized deposits, and pays
    /// withdrawals. Also checks that the vault can pay out the POINT that the gateway has attested.
    pub(crate) async fn process_deposits_and_withdrawals(
        &self,
        queue: &mut GatewayQueueCursors,
        lost_payouts: u64,
        problems: &mut NonFatalProblems,
    ) -> Result<PassOutcome> {
        problems.ok_or_record("finalized EVM blocks", self.finalized.check_recent());

        let head = self.wallet.node.pin_latest().await?;
        let books = VaultBooks::read(&self.contract, head).await?;
        let final_deposits = self.final_deposit_count(queue, &books.status).await?;
        if books.status.operator != self.wallet.key.address() {
            problems.add("the vault's owner has stopped this daemon's key, so it cannot pay out");
        }

        // Coins that cannot be paid out back nothing, so no POINT is minted or burnt for them.
        match self.contract.check_can_pay_out(&books.status, head).await {
            Err(frozen @ EvmError::VaultFrozen) => {
                problems.add(format!("deposits and withdrawals are stopped: {frozen}"));
                return Ok(PassOutcome::idle(self.finalized.number));
            }
            checked => checked?,
        }

        // Read the attested amount before anything below changes it, so that it matches `books`.
        let attested = attested_units(self.chain, &self.vault).await?;
        let has_deposits = queue.deposits.has_items_before(books.status.deposits);
        for number in queue.deposits.advance(final_deposits) {
            let credited = self.credit_deposit(number).await;
            if problems
                .ok_or_record(format!("deposit {number}"), credited)
                .is_some()
            {
                queue.deposits.open.remove(&number);
            }
        }

        let burnt = payout_numbers(self.chain, &self.vault).await?.end;
        let owed = self
            .pay_queued_withdrawals(&mut queue.payouts, burnt, problems)
            .await?;

        let unexplained = books
            .payouts
            .saturating_sub(burnt.saturating_sub(self.vault.first_payout));
        // The setting `lost_payouts` says how many vault payouts are allowed to have no record on
        // the ledger. Warn if it is higher than the real number, because a payout made with a
        // stolen key could then go unnoticed.
        if unexplained < lost_payouts
            && queue.payouts.open.is_empty()
            && queue.payouts.next >= burnt
        {
            problems.add(format!(
                "`lost_payouts` is too high; set it to {unexplained}"
            ));
        }

        let mut has_withdrawals = false;
        if unexplained > lost_payouts {
            problems.add(format!("withdrawals are stopped: the ledger lacks {unexplained} of the vault's payouts; see `lost_payouts`"));
        } else if queue.payouts.has_room() && queue.payouts.next >= burnt {
            has_withdrawals = self.process_withdrawals(owed, problems).await?;
        }

        let balance = self
            .balance_without_unfinalized_deposits(&books.status, final_deposits, head)
            .await?;
        if attested.saturating_add(owed) > balance {
            problems.add("the vault is worth less than the POINT that this gateway has attested");
        }

        let has_work = has_withdrawals || has_deposits || queue.payouts.has_items_before(burnt);
        Ok(PassOutcome {
            finalized_block: self.finalized.number,
            has_work,
            // Without new or unfinished items, the vault owes nothing but the attested amount.
            surplus: (!has_work).then(|| balance.saturating_sub(attested)),
        })
    }

    /// Returns the number of finalized deposits, without a call if there is no new deposit.
    async fn final_deposit_count(
        &self,
        queue: &GatewayQueueCursors,
        latest: &VaultStatus,
    ) -> Result<u64> {
        if latest.deposits == queue.deposits.next {
            return Ok(latest.deposits);
        }

        // A lagging replica can report an older finalized block than before.
        let finalized = self.contract.status(self.finalized.at).await?;
        Ok(finalized.deposits.max(queue.deposits.next))
    }

    /// Returns the vault's balance minus the deposits that are not final, whose POINT has not been
    /// minted yet.
    async fn balance_without_unfinalized_deposits(
        &self,
        status: &VaultStatus,
        final_deposits: u64,
        at: At,
    ) -> Result<u64> {
        let mut balance = status.balance;
        for number in (final_deposits..status.deposits).take(MAX_UNFINALIZED_DEPOSITS_CHECKED) {
            let (_, units) = self.contract.deposited(number, at).await?;
            balance = balance.saturating_sub(units);
        }
        Ok(balance)
    }

    /// Mints the POINT for a finalized deposit. The mint carries a reference that names the
    /// deposit, so a repeated call mints nothing more.
    async fn credit_deposit(&self, number: u64) -> Result<()> {
        let (to, units) = self.contract.deposited(number, self.finalized.at).await?;
        if is_reserved(&to) {
            tracing::warn!(number, "a deposit names no account, and stays in the vault");
            return Ok(());
        }

        let reference = deposit_reference(&self.vault, number);
        if self
            .chain
            .reference(&self.key.account(), &reference)
            .await?
            .is_none()
        {
            let currency = VaultCurrency::read(self.chain, &self.vault).await?;
            let attestation = currency.attestation(to, units, reference);
            execute_ledger_action(self.chain, self.key, attestation.body()).await?;
            tracing::info!(number, units, "credited a deposit");
        }
        Ok(())
    }

    async fn send_payout(&self, withdrawal: u64, call: Vec<u8>) -> Result<()> {
        let mined = match self.wallet.send(Some(self.vault.address), call).await {
            Err(EvmError::Reverted(Revert::AlreadyDone)) => return Ok(()),
            sent => sent?,
        };
        tracing::info!(withdrawal, transaction = %mined.hash, "paid a withdrawal");
        Ok(())
    }

    /// Pays the withdrawals whose POINT has been burnt, and returns the units that are still owed.
    async fn pay_queued_withdrawals(
        &self,
        cursor: &mut Cursor,
        burnt: u64,
        problems: &mut NonFatalProblems,
    ) -> Result<u64> {
        let mut owed = 0;
        cursor.next = cursor.next.max(self.vault.first_payout);
        for number in cursor.advance(burnt) {
            let payout = proven_payout(self.chain, &self.vault, number).await?;
            let id = payout_id(&payout.holder, payout.units, &payout.reference);
            let is_final = self.contract.is_paid(id, self.finalized.at).await?;
            // Nothing is left to do if the payout is final, or if the withdrawal's reference has no
            // EVM address. The latter means that the gateway's staff has paid by other means.
            let Some(to) = payee_in(&payout.reference).filter(|_| !is_final) else {
                cursor.open.remove(&number);
                continue;
            };

            let units = units_to_pay(self.chain, &self.vault, &payout, Some(number)).await?;
            match self
                .send_payout(payout.id, encode_pay_call(id, to, units))
                .await
            {
                Ok(()) => {}
                Err(why) if is_payment_specific(&why) => {
                    owed += units;
                    problems.add(format!(
                        "payout 0x{id} of {units} units to {to} is burnt but unpaid: {why}"
                    ));
                }
                Err(why) => return Err(why),
            }
        }
        Ok(owed)
    }

    /// Pays or declines open withdrawals. Returns whether there were any.
    async fn process_withdrawals(
        &self,
        owed: u64,
        problems: &mut NonFatalProblems,
    ) -> Result<bool> {
        let open = payable_withdrawals(self.chain, self.vault.gateway).await?;

        let mut paid = 0;
        for listed in &open {
            // The list and the proof may come from different block heights, so a listed withdrawal
            // may have no proof. Skip it for now. If it stays open, the ledger's health report
            // shows it.
            let Ok(Some(withdrawal)) =
                proven_withdrawal(self.chain, &self.vault, &WITHDRAWALS, listed.id).await
            else {
                continue;
            };
            let id = withdrawal.id;
            let decision = self.decide_payout(&withdrawal, owed).await;
            let Some(decision) = problems.ok_or_record(format!("withdrawal {id} waits"), decision)
            else {
                continue;
            };

            match decision {
                PayoutDecision::Decline => {
                    tracing::info!(
                        withdrawal = id,
                        "declining a withdrawal: its address or amount cannot be paid"
                    );
                    execute_ledger_action(
                        self.chain,
                        self.key,
                        Act::Decline { withdrawal: id }.body(),
                    )
                    .await?;
                }
                PayoutDecision::Pay { calldata } => {
                    execute_ledger_action(self.chain, self.key, Act::Pay { withdrawal: id }.body())
                        .await?;
                    self.send_payout(id, calldata).await?;
                    paid += 1;
                }
            }
            if paid == MAX_WITHDRAWALS_PER_PASS {
                break;
            }
        }
        Ok(!open.is_empty())
    }

    /// Decides to pay only if the call would succeed now. An error postpones the withdrawal.
    async fn decide_payout(&self, withdrawal: &Withdrawal, owed: u64) -> Result<PayoutDecision> {
        let units = units_to_pay(self.chain, &self.vault, withdrawal, None).await?;
        let head = self.wallet.node.pin_latest().await?;
        let status = self.contract.status(head).await?;
        let Some(to) = payee_in(&withdrawal.reference).filter(|_| status.check(units).is_ok())
        else {
            return Ok(PayoutDecision::Decline);
        };

        let id = payout_id(&withdrawal.holder, withdrawal.units, &withdrawal.reference);
        let call = encode_pay_call(id, to, units);
        match self
            .wallet
            .prepare_transaction(Some(self.vault.address), call.clone())
            .await
        {
            Ok(_) if status.balance < owed.saturating_add(units) => {
                Err(invalid_error("earlier payouts need the vault's coins"))
            }
            // `AlreadyDone` means that the vault has already paid this withdrawal. The ledger was
            // then restarted as a successor chain without the block that burnt the withdrawn POINT,
            // so that POINT must be burnt again.
            Ok(_) | Err(EvmError::Reverted(Revert::AlreadyDone)) => {
                Ok(PayoutDecision::Pay { calldata: call })
            }
            Err(EvmError::Reverted(Revert::BadRecipient | Revert::Other)) => {
                // The recipient is not at fault if the coin has just frozen the vault.
                self.contract.check_can_pay_out(&status, head).await?;
                Ok(PayoutDecision::Decline)
            }
            Err(why) => Err(why),
        }
    }
}
