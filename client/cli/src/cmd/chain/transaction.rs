//! Sends transactions and reports their outcome.

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{Hex, KeyFile, Stage, TransactionState};
use wmall_client::{Acknowledged, ChainClient, ChainError};
use wmall_ledger::{Body, FinalReceipt, Transaction, Unsigned};
use wmall_rbft::PublicKey;

use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::time;

/// Options shared by the commands that send a transaction.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Stage to wait for. `ordered`: the transaction is in a committed block, which takes a fraction of a
    /// second, but its result is not known yet. `final`: its result is proven.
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

#[derive(Serialize, JsonSchema)]
pub(crate) struct Done {
    id: Hex,
    height: u64,
    code: u16,
    fee: u64,
    state: TransactionState,
    /// Explanation of the result code, if it is not zero.
    reason: Option<String>,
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
    let Some(reason) = chain.simulate(unsigned, signers).await.ok().and_then(|simulated| simulated.reason)
    else {
        return Ok(());
    };
    Err(Failure::check("no_effect", format!("{reason}; nothing was sent or charged"))
        .hint("correct the transaction, or use --skip-simulation if it depends on one that is still pending"))
}

async fn is_known(chain: &ChainClient, id: Hex) -> bool {
    use TransactionState::{Final, Ordered, Pending};
    chain.transaction_status(id).await.is_ok_and(|status| matches!(status.state, Pending | Ordered | Final))
}

/// Signs and sends a new transaction.
pub(crate) async fn execute(
    context: &Context,
    chain: &ChainClient,
    (key, body): (&KeyFile, Body),
    args: &SendArgs,
) -> Result<(), Failure> {
    if !args.skip_simulation {
        let unsigned = Unsigned::new(&chain.genesis().id(), key.account(), 0, 0, body.clone());
        simulate(chain, &unsigned, &[key.public()]).await?;
    }
    let executed = chain.execute(key, body, stage(args)).await?;
    acknowledged(context, executed.id, &executed.acknowledged)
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
        let is_open = matches!(error, ChainError::Timeout { .. }) || error.is_unconfirmed();
        let is_stale =
            transaction.unsigned.sender == wmall_ledger::council() && error.to_string().contains("nonce");
        let failure = Failure::from(error).in_doubt(is_open.then_some((id, expiry)));
        if is_stale && !is_open {
            failure.hint("another decision has used this draft's nonce; create and sign a new draft")
        } else {
            failure
        }
    })?;
    acknowledged(context, id, &sent)
}

fn acknowledged(context: &Context, id: Hex, acknowledged: &Acknowledged) -> Result<(), Failure> {
    match *acknowledged {
        Acknowledged::Final(ref receipt) => done(context, receipt),
        Acknowledged::Ordered(height) => {
            let ordered = Ordered { id, height, stage: Stage::Ordered, state: TransactionState::Ordered };
            context.format.print(&ordered, |o| format!("{} is ordered in block {}", o.id, o.height))
        }
    }
}

/// Prints a final receipt. Returns an error if the transaction failed, in which case only its fee was paid.
fn done(context: &Context, proof: &FinalReceipt) -> Result<(), Failure> {
    let receipt = &proof.receipt;
    let (id, height) = (receipt.id.into(), proof.header.sequence.0);
    let (code, fee) = (receipt.code, receipt.fee);
    let reason = (code != 0).then(|| wmall_chain_runtime::explain(code));
    let done = Done { id, height, code, fee, state: TransactionState::Final, reason };
    context.format.print(&done, |done| format!("{} is final in block {}", done.id, done.height))?;
    let Some(reason) = done.reason else { return Ok(()) };
    Err(Failure::check("no_effect", format!("the transaction failed: {reason}"))
        .hint(format!("only its fee of {fee} was paid; correct it and send a new one")))
}

/// Runs `chain tx`. Fails if the transaction failed, was dropped, has expired or is unknown.
pub(crate) async fn show(context: &Context, chain: &ChainClient, id: Hex) -> Result<(), Failure> {
    let status = chain.transaction_status(id).await?;
    match (status.receipt, status.height) {
        (Some(receipt), _) => return done(context, &receipt),
        (None, Some(height)) => return acknowledged(context, id, &Acknowledged::Ordered(height)),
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
