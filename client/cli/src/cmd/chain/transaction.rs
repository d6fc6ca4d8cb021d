//! Sends transactions and reports their outcome.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{Hex, KeyFile, SimulationView, Stage, TransactionState};
use wmall_chain_runtime::payments::Referenced;
use wmall_chain_runtime::records::Record;
use wmall_client::{Acknowledged, ChainClient, Provable};
use wmall_ledger::{AccountId, Body, Transaction, Unsigned};
use wmall_rbft::PublicKey;

use super::account::{SignArgs, load};
use super::amount::with_amounts;
use super::{draft, receipt};
use crate::cmd::context::Context;
use crate::cmd::files::{read, replace};
use crate::exit::Failure;
use crate::output::time;

/// Options shared by the commands that send a transaction.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Stage to wait for. `ordered`: the transaction is in a committed block, but its result is not known
    /// yet. `final`: its result is proven.
    #[arg(long, value_enum, default_value = "final")]
    pub(crate) until: Until,
    /// Send the transaction without simulating it first. If it fails, its fee is still paid.
    #[arg(long)]
    pub(crate) skip_simulation: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Until {
    Ordered,
    Final,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Ordered {
    id: Hex,
    height: u64,
    stage: Stage,
    state: TransactionState,
}

/// Options of the commands that sign and send a transaction.
#[derive(Debug, Args)]
pub(crate) struct ExecuteArgs {
    #[command(flatten)]
    pub(crate) sign: SignArgs,
    /// Key file of an account that pays the fee, and lends its permit on a restricted chain.
    #[arg(long, value_name = "FILE")]
    sponsor: Option<PathBuf>,
    /// Sign for an account that has several keys: its address, or `foundation`. Needs --draft.
    #[arg(long, value_name = "ACCOUNT", value_parser = draft::parse_shared, requires = "draft")]
    as_account: Option<AccountId>,
    /// Write the signed transaction to this file instead of sending it, for `chain draft sign` and `chain submit`.
    #[arg(long, value_name = "FILE", conflicts_with = "sponsor")]
    draft: Option<PathBuf>,
    /// Account that pays the fee, and signs the draft later: its address. Needs --draft.
    #[arg(long, value_name = "ACCOUNT", requires = "draft")]
    fee_payer: Option<AccountId>,
    #[command(flatten)]
    send: SendArgs,
}

impl ExecuteArgs {
    /// Returns the accounts that the transaction shows as its sender and its fee payer.
    pub(crate) fn payers(&self) -> Result<Vec<AccountId>, Failure> {
        let keys = [&self.sign.key].into_iter().chain(&self.sponsor).map(|file| Ok(load(file)?.account()));
        keys.chain(self.as_account.into_iter().chain(self.fee_payer).map(Ok)).collect()
    }

    /// Whether the transaction goes to a file.
    pub(crate) fn is_draft(&self) -> bool {
        self.draft.is_some()
    }

    /// Returns the account that a draft is signed for, if it is not the key's own.
    pub(crate) fn shared_account(&self) -> Option<AccountId> {
        self.as_account
    }

    /// Returns the key and the sponsor's key, and a transaction with this body.
    fn prepare(
        &self,
        chain: &ChainClient,
        body: Body,
    ) -> Result<(KeyFile, Option<KeyFile>, Unsigned), Failure> {
        let (key, sponsor) = (load(&self.sign.key)?, self.sponsor.as_deref().map(load).transpose()?);
        let sponsor = sponsor.filter(|sponsor| sponsor.public() != key.public());
        let unsigned = Unsigned::new(&chain.genesis().id(), key.account(), 0, 0, body);
        let fee_payer = sponsor.as_ref().map(KeyFile::account);
        Ok((key, sponsor, Unsigned { fee_payer, ..unsigned }))
    }
}

/// A transaction that is not in any block.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Unexecuted {
    id: Hex,
    /// `pending`, `dropped`, `expired` or `unknown`.
    state: TransactionState,
    /// Why the transaction was dropped.
    reason: Option<String>,
    /// Latest block time at which the transaction can execute, in milliseconds since the Unix epoch, if
    /// known.
    valid_until_ms: Option<u64>,
    /// Validators that did not respond, and may still have the transaction in their mempool.
    unreachable: Vec<String>,
}

fn stage(args: &SendArgs) -> Stage {
    if args.until == Until::Ordered { Stage::Ordered } else { Stage::Final }
}

/// Fails if the simulation predicts that the transaction would fail. Succeeds if no simulation is possible,
/// because sending the transaction then reports the cause.
async fn simulate(chain: &ChainClient, unsigned: &Unsigned, signers: &[PublicKey]) -> Result<(), Failure> {
    let Ok(SimulationView { code, reason: Some(reason), .. }) = chain.simulate(unsigned, signers).await
    else {
        return Ok(());
    };
    let (code, reason) = (wmall_chain_runtime::error_code(code), with_amounts(chain, reason).await);
    let hint = match code {
        "reference_used" => "`wmall chain reference` shows its first use; choose another reference",
        "daily_limit" => "`wmall member staff ls` shows the limit and today's use",
        "out_of_stock" | "terms_changed" => "`wmall mall product` shows the current stock and prices",
        "wrong_state" => "`wmall order show` shows the order's state and deadline",
        "slippage" => "`wmall exchange quote` shows the current result",
        "stale_rate" | "empty_deposit" | "deposit_overdue" => {
            "`wmall points show` shows the merchant's rate and deposit"
        }
        _ => "correct the transaction, or use --skip-simulation if it depends on one that is still pending",
    };
    Err(Failure::check(code, format!("{reason}; nothing was sent or charged")).hint(hint))
}

async fn is_known(chain: &ChainClient, id: Hex) -> bool {
    use TransactionState::{Final, Ordered, Pending};
    chain.transaction_status(id).await.is_ok_and(|status| matches!(status.state, Pending | Ordered | Final))
}

/// Simulates a new transaction, unless it is a draft or the user has turned that off.
pub(crate) async fn check(chain: &ChainClient, body: Body, args: &ExecuteArgs) -> Result<(), Failure> {
    if args.is_draft() || args.send.skip_simulation {
        return Ok(());
    }
    let (key, sponsor, unsigned) = args.prepare(chain, body)?;
    simulate(chain, &unsigned, &Vec::from_iter([&key].into_iter().chain(&sponsor).map(KeyFile::public))).await
}

/// Signs and sends a new transaction.
pub(crate) async fn execute(
    context: &Context,
    chain: &ChainClient,
    body: Body,
    args: &ExecuteArgs,
) -> Result<(), Failure> {
    execute_proven(context, chain, body.into(), args).await
}

/// Like [`execute`], for an action that may need a proof.
pub(crate) async fn execute_proven(
    context: &Context,
    chain: &ChainClient,
    action: Provable,
    args: &ExecuteArgs,
) -> Result<(), Failure> {
    let (key, sponsor, unsigned) = args.prepare(chain, action.body.clone())?;
    if let Some(file) = &args.draft {
        return draft::create(context, chain, (&key, args.as_account, args.fee_payer), action, file).await;
    }
    check(chain, action.body.clone(), args).await?;
    let executed = chain.execute_proven(&key, sponsor.as_ref(), &action, stage(&args.send)).await?;
    acknowledged(context, chain, (executed.id, &unsigned), &executed.acknowledged, &args.send).await
}

/// Simulates an action of the key's own account.
pub(crate) async fn rehearse(chain: &ChainClient, key: &KeyFile, body: Body) -> Result<(), Failure> {
    simulate(chain, &Unsigned::new(&chain.genesis().id(), key.account(), 0, 0, body), &[key.public()]).await
}

/// Executes one step of a command, and fails unless it has succeeded finally. Prints nothing.
pub(crate) async fn step(chain: &ChainClient, key: &KeyFile, body: Body) -> Result<(), Failure> {
    rehearse(chain, key, body.clone()).await?;
    match chain.execute(key, body, Stage::Final).await?.acknowledged {
        Acknowledged::Final(proof) if proof.receipt.code != 0 => {
            let code = proof.receipt.code;
            Err(Failure::check(wmall_chain_runtime::error_code(code), wmall_chain_runtime::explain(code)))
        }
        _ => Ok(()),
    }
}

/// Sends a transaction that is already signed.
pub(crate) async fn submit(
    context: &Context,
    chain: &ChainClient,
    transaction: &Transaction,
    args: &SendArgs,
) -> Result<(), Failure> {
    let (id, expiry) = (transaction.unsigned.id().into(), transaction.unsigned.valid_until_ms);
    if !args.skip_simulation {
        let signers: Vec<_> = transaction.signatures.iter().map(|signed| signed.key).collect();
        let simulated = simulate(chain, &transaction.unsigned, &signers).await;
        // A transaction that is sent again may fail the simulation because it has already executed.
        if simulated.is_err() && !is_known(chain, id).await {
            return simulated;
        }
    }
    let sent = chain.send_until(transaction, stage(args)).await.map_err(|error| {
        let is_open = error.is_in_doubt();
        let is_stale =
            transaction.unsigned.sender == wmall_ledger::council() && error.to_string().contains("nonce");
        let failure = Failure::from(error).in_doubt(is_open.then_some((id, expiry)));
        if is_stale && !is_open {
            failure.hint("another decision has used this draft's nonce; create and sign a new draft")
        } else {
            failure
        }
    })?;
    acknowledged(context, chain, (id, &transaction.unsigned), &sent, args).await
}

async fn acknowledged(
    context: &Context,
    chain: &ChainClient,
    (id, unsigned): (Hex, &Unsigned),
    acknowledged: &Acknowledged,
    args: &SendArgs,
) -> Result<(), Failure> {
    match acknowledged {
        Acknowledged::Ordered(height) => print_ordered(context, id, *height),
        // The output has the requested form, even if the transaction has become final meanwhile.
        Acknowledged::Final(proof) if args.until == Until::Ordered && proof.receipt.code == 0 => {
            print_ordered(context, id, proof.header.sequence.0)
        }
        Acknowledged::Final(proof) => match Referenced::repeated_by(&proof.receipt) {
            Some(first) => repeated(context, chain, &first).await,
            None => receipt::print(context, chain, (proof, Some(unsigned)), false).await,
        },
    }
}

fn print_ordered(context: &Context, id: Hex, height: u64) -> Result<(), Failure> {
    let ordered = Ordered { id, height, stage: Stage::Ordered, state: TransactionState::Ordered };
    context.format.print(&ordered, |o| format!("{} is ordered in block {}", o.id, o.height))
}

/// Prints the result of the transaction that first used a reference.
pub(crate) async fn repeated(
    context: &Context,
    chain: &ChainClient,
    first: &Referenced,
) -> Result<(), Failure> {
    context.confirm(
        "note: the reference was used before; this is the first result, and the amount was not paid again",
    );
    let (proof, transaction) = chain.receipt_in_block(first.transaction.into(), first.height).await?;
    receipt::print(context, chain, (&proof, transaction.as_ref().map(|found| &found.unsigned)), true).await
}

/// Runs `chain tx`. Fails if the transaction failed, was dropped, has expired or is unknown. With `save`, also
/// writes a record's data to that file.
pub(crate) async fn show(
    context: &Context,
    chain: &ChainClient,
    id: Hex,
    save: Option<&Path>,
) -> Result<(), Failure> {
    let status = chain.transaction_status(id).await?;
    let unsigned = status.transaction.as_ref().map(|transaction| &transaction.unsigned);
    if let Some(file) = save {
        let is_stored = status.receipt.as_ref().is_some_and(|proof| proof.receipt.code == 0);
        let record = unsigned.and_then(|unsigned| Record::of(&unsigned.body)).filter(|_| is_stored);
        let none = || {
            Failure::check("not_found", format!("transaction {id} is not a final record; nothing was saved"))
                .hint("`wmall chain history --topic TOPIC` lists the records of a topic")
        };
        let data = record.ok_or_else(none)?.data;
        if file == Path::new("-") {
            let mut out = std::io::stdout();
            return out.write_all(&data).and_then(|()| out.flush()).map_err(|e| Failure::stdout(&e));
        }
        if file.is_file()
            && (file.metadata().is_ok_and(|old| old.len() != data.len() as u64) || read(file)? != data)
        {
            let why = format!("{} exists with other content, so it was not overwritten", file.display());
            return Err(Failure::usage(why).hint("choose another file for -O"));
        }
        replace(file, &data)?;
        context.confirm(format!("saved {}", file.display()));
    }
    match (&status.receipt, status.height) {
        (Some(proof), _) => return receipt::print(context, chain, (proof, unsigned), false).await,
        (None, Some(height)) => return print_ordered(context, id, height),
        (None, None) => {}
    }
    let unreachable = status.unreachable.iter().map(ToString::to_string).collect();
    let (state, reason, valid_until_ms) = (status.state, status.reason, status.valid_until_ms);
    let shown = Unexecuted { id, state, reason, valid_until_ms, unreachable };
    context.format.print(&shown, describe)?;
    let (code, why) = match state {
        TransactionState::Dropped => ("dropped", "was dropped"),
        TransactionState::Expired => ("expired", "has expired"),
        TransactionState::Unknown => ("not_found", "is unknown"),
        _ => return Ok(()),
    };
    // These states cannot be proven, so the hint points to `chain statement`, whose result is.
    let hint = "pay again only after the transaction's expiry time, and only if `wmall chain statement` does not \
         show the payment";
    Err(Failure::check(code, format!("transaction {id} {why}")).hint(hint))
}

fn describe(shown: &Unexecuted) -> String {
    let until = |verb: &str| {
        shown
            .valid_until_ms
            .map_or_else(String::new, |ms| format!("; {verb} {}", time(ms.saturating_add(999))))
    };
    let state = match shown.state {
        TransactionState::Dropped => {
            format!(
                "was dropped: {}{}",
                shown.reason.as_deref().unwrap_or("no reason given"),
                until("its expiry time is")
            )
        }
        TransactionState::Expired => format!("has expired{}", until("it was valid until")),
        TransactionState::Unknown => "is unknown".into(),
        // Expiry is based on block time, which does not advance on a halted chain.
        _ if shown.valid_until_ms.is_some_and(|until| until < wmall_runtime::clock::now_ms()) => {
            format!(
                "is pending{}, but no later block has confirmed its expiry yet; see `wmall chain status`",
                until("it was valid until")
            )
        }
        _ => format!("is pending and not final yet{}", until("it can execute until")),
    };
    match shown.unreachable.is_empty() || shown.state == TransactionState::Pending {
        true => format!("{} {state}", shown.id),
        false => format!(
            "{} {state}; no response from {}, which may still have it",
            shown.id,
            shown.unreachable.join(", ")
        ),
    }
}
