//! Sends transactions and reports their outcome.

use std::io::Write;

use wmall_chain_api::{Stage, TransactionState};
use wmall_chain_runtime::payments::Referenced;
use wmall_chain_runtime::records::Record;
use wmall_client::{Acknowledged, Plan, PlanError, Provable};
use wmall_ledger::{Transaction, Unsigned};

use super::account::{SignArgs, load_key_file, load_key_for_account};
use super::amount::planner_error_to_failure;
use super::{draft, receipt};
use crate::cmd::prelude::*;

/// Options shared by the commands that send a transaction.
#[derive(Debug, Args)]
pub(crate) struct SendArgs {
    /// Stage to wait for. `ordered`: the transaction is in a committed block, but its result is not known
    /// yet. `final`: its result is proven.
    #[arg(long, value_enum, default_value = "final")]
    pub(crate) until: WaitUntilStage,
    /// Send the transaction without simulating it first. If it fails, its fee is still paid.
    #[arg(long)]
    pub(crate) skip_simulation: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum WaitUntilStage {
    Ordered,
    Final,
}

/// The block and stage of a transaction that is shown without its receipt.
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
    /// Act for an account that has this key as a replacement, or among several keys: its address, or `foundation`.
    /// If more keys must sign, add --draft.
    #[arg(long, value_name = "ACCOUNT", value_parser = draft::parse_shared_account)]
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
    /// Loads the key, as a signer of the sending account.
    pub(crate) fn load_signing_key(&self) -> Outcome<KeyFile> {
        load_key_for_account(&self.sign.key, self.as_account)
    }

    fn sponsor(&self) -> Outcome<Option<KeyFile>> {
        self.sponsor.as_deref().map(load_key_file).transpose()
    }

    /// Returns the accounts that the transaction shows as its sender and its fee payer.
    pub(crate) fn sender_and_fee_payer_accounts(&self) -> Outcome<Vec<AccountId>> {
        let keys = [&self.sign.key]
            .into_iter()
            .chain(&self.sponsor)
            .map(|file| Ok(super::protected_key::open_public_key(file)?.account()));
        keys.chain(self.as_account.into_iter().chain(self.fee_payer).map(Ok))
            .collect()
    }

    /// Whether `--draft` was given, so that the transaction is written to a file instead of being
    /// sent.
    pub(crate) fn is_draft(&self) -> bool {
        self.draft.is_some()
    }

    /// Returns the account that a draft is signed for, if it is not the key's own.
    pub(crate) fn shared_account(&self) -> Option<AccountId> {
        self.as_account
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

fn stage_to_wait_for(args: &SendArgs) -> Stage {
    if args.until == WaitUntilStage::Ordered {
        Stage::Ordered
    } else {
        Stage::Final
    }
}

async fn is_pending_or_in_block(chain: &ChainClient, id: Hex) -> bool {
    use TransactionState::{Final, Ordered, Pending};
    chain
        .transaction_status(id)
        .await
        .is_ok_and(|status| matches!(status.state, Pending | Ordered | Final))
}

/// Simulates an action, and fails if the chain would reject it. Returns the plan for sending it.
///
/// Returns `None` with `--draft` or `--skip-simulation`, and if the simulation could not be run.
pub(crate) async fn simulate_and_plan(
    chain: &ChainClient,
    action: impl Into<Provable>,
    args: &ExecuteArgs,
) -> Outcome<Option<Plan>> {
    if args.is_draft() || args.send.skip_simulation {
        return Ok(None);
    }

    match chain
        .planner(&args.load_signing_key()?)
        .sponsor(args.sponsor()?.as_ref())
        .plan(action)
        .await
    {
        Err(rejected @ PlanError::Rejected(_)) => {
            Err(planner_error_to_failure(chain, rejected).await)
        }
        // Ignore other errors: the send that follows retries, and reports why no validator accepts
        // the transaction.
        planned => Ok(planned.ok()),
    }
}

/// Signs and sends a new transaction.
pub(crate) async fn sign_and_send_transaction(
    context: &Context,
    chain: &ChainClient,
    body: Body,
    args: &ExecuteArgs,
) -> Outcome {
    sign_and_send_provable_action(context, chain, body.into(), args).await
}

/// Like [`sign_and_send_transaction`], for an action that may need a proof.
pub(crate) async fn sign_and_send_provable_action(
    context: &Context,
    chain: &ChainClient,
    action: Provable,
    args: &ExecuteArgs,
) -> Outcome {
    let key = args.load_signing_key()?;
    if let Some(file) = &args.draft {
        draft::check_safe_to_overwrite::<Transaction>(file)?;
        let draft = chain
            .draft_proven(key.account(), args.fee_payer, &action)
            .await?;
        return draft::sign_draft(context, chain, draft, &key, file).await;
    }

    let sponsor = args.sponsor()?;
    let planner = chain.planner(&key).sponsor(sponsor.as_ref());
    let executed = match simulate_and_plan(chain, action.clone(), args).await? {
        Some(plan) => planner.send(plan, stage_to_wait_for(&args.send)).await?,
        None => {
            chain
                .execute_proven(
                    &key,
                    sponsor.as_ref(),
                    &action,
                    stage_to_wait_for(&args.send),
                )
                .await?
        }
    };

    let unsigned = planner.unsigned(action.body);
    print_acknowledged_transaction(
        context,
        chain,
        executed.id,
        &unsigned,
        &executed.acknowledged,
        &args.send,
    )
    .await
}

/// Sends a transaction that is already signed.
pub(crate) async fn submit_signed_transaction(
    context: &Context,
    chain: &ChainClient,
    transaction: &Transaction,
    args: &SendArgs,
) -> Outcome {
    let id = transaction.unsigned.id().into();
    let signers = Vec::from_iter(transaction.signatures.iter().map(|signed| signed.key));
    // Report a failed simulation only if the chain does not know the transaction. One that was sent
    // before may fail the simulation merely because it has already executed.
    if !args.skip_simulation
        && let Err(rejected @ PlanError::Rejected(_)) =
            chain.check(&transaction.unsigned, &signers).await
        && !is_pending_or_in_block(chain, id).await
    {
        return Err(planner_error_to_failure(chain, rejected).await);
    }

    let sent = chain
        .send_draft(transaction, stage_to_wait_for(args))
        .await?;
    print_acknowledged_transaction(context, chain, id, &transaction.unsigned, &sent, args).await
}

async fn print_acknowledged_transaction(
    context: &Context,
    chain: &ChainClient,
    id: Hex,
    unsigned: &Unsigned,
    acknowledged: &Acknowledged,
    args: &SendArgs,
) -> Outcome {
    match acknowledged {
        Acknowledged::Ordered(height) => print_ordered_transaction(context, id, *height),
        // With `--until ordered`, report a successful transaction as ordered even if it is already
        // final, so that the output has the form that the user asked for.
        Acknowledged::Final(proof)
            if args.until == WaitUntilStage::Ordered && proof.receipt.code == 0 =>
        {
            print_ordered_transaction(context, id, proof.header.sequence.0)
        }
        Acknowledged::Final(proof) => match Referenced::repeated_by(&proof.receipt) {
            Some(first) => print_original_of_duplicate(context, chain, &first).await,
            None => receipt::print_receipt(context, chain, proof, Some(unsigned), false).await,
        },
    }
}

fn print_ordered_transaction(context: &Context, id: Hex, height: u64) -> Outcome {
    let ordered = Ordered {
        id,
        height,
        stage: Stage::Ordered,
        state: TransactionState::Ordered,
    };
    context.format.print(&ordered, |o| {
        format!("{} is ordered in block {}", o.id, o.height)
    })
}

/// Reports a duplicate payment by printing the result of the earlier transaction that used the same
/// payment reference.
pub(crate) async fn print_original_of_duplicate(
    context: &Context,
    chain: &ChainClient,
    first: &Referenced,
) -> Outcome {
    context.print_notice(
        "note: the reference was used before; this is the first result, and nothing was paid or changed again",
    );
    print_first_use_of_reference(context, chain, first.transaction.into(), first.height, true).await
}

/// Prints the receipt of the transaction that first used a reference. A successor chain does not
/// have its predecessor's receipts, so for an inherited transaction only the id and height are
/// printed.
pub(crate) async fn print_first_use_of_reference(
    context: &Context,
    chain: &ChainClient,
    id: Hex,
    height: u64,
    is_repeat: bool,
) -> Outcome {
    let is_inherited = chain.genesis().predecessor.is_some()
        && chain.transaction_status(id).await?.state == TransactionState::Unknown;
    if is_inherited {
        let done = Ordered {
            id,
            height,
            stage: Stage::Final,
            state: TransactionState::Final,
        };
        return context.format.print(&done, |_| {
            format!("{id} succeeded in block {height} of this chain or a predecessor")
        });
    }

    let (proof, transaction) = chain.receipt_in_block(id, height).await?;
    receipt::print_receipt(
        context,
        chain,
        &proof,
        transaction.as_ref().map(|found| &found.unsigned),
        is_repeat,
    )
    .await
}

/// Runs `chain tx`. Fails if the transaction failed, was dropped, has expired or is unknown. With `save`, also
/// writes a record's data to that file.
pub(crate) async fn show_transaction(
    context: &Context,
    chain: &ChainClient,
    id: Hex,
    save: Option<&Path>,
) -> Outcome {
    let status = chain.transaction_status(id).await?;
    let unsigned = status
        .transaction
        .as_ref()
        .map(|transaction| &transaction.unsigned);

    if let Some(file) = save {
        let is_stored = status
            .receipt
            .as_ref()
            .is_some_and(|proof| proof.receipt.code == 0);
        let record = unsigned
            .and_then(|unsigned| Record::of(&unsigned.body))
            .filter(|_| is_stored);
        let not_a_record = || {
            Failure::with_error_code(
                "not_found",
                format!("transaction {id} is not a final record; nothing was saved"),
            )
            .hint("`wmall chain history --topic TOPIC` lists the records of a topic")
        };
        let data = record.ok_or_else(not_a_record)?.data;

        if file == Path::new("-") {
            let mut out = std::io::stdout();
            return out
                .write_all(&data)
                .and_then(|()| out.flush())
                .map_err(|e| Failure::from_stdout_error(&e));
        }

        if file.is_file()
            && (file
                .metadata()
                .is_ok_and(|old| old.len() != data.len() as u64)
                || read(file)? != data)
        {
            let why = format!(
                "{} exists with other content, so it was not overwritten",
                file.display()
            );
            return Err(Failure::usage(why).hint("choose another file for -O"));
        }

        replace_file_atomically(file, &data)?;
        context.print_notice(format!("saved {}", file.display()));
    }

    match (&status.receipt, status.height) {
        (Some(proof), _) => {
            return receipt::print_receipt(context, chain, proof, unsigned, false).await;
        }
        (None, Some(height)) => return print_ordered_transaction(context, id, height),
        (None, None) => {}
    }

    let unreachable = status.unreachable.iter().map(ToString::to_string).collect();
    let state = status.state;
    let reason = status.reason;
    let valid_until_ms = status.valid_until_ms;
    let shown = Unexecuted {
        id,
        state,
        reason,
        valid_until_ms,
        unreachable,
    };
    context.format.print(&shown, describe_unexecuted)?;

    let (code, why) = match state {
        TransactionState::Dropped => ("dropped", "was dropped"),
        TransactionState::Expired => ("expired", "has expired"),
        TransactionState::Unknown => ("not_found", "is unknown"),
        _ => return Ok(()),
    };
    // A validator cannot prove that a transaction was dropped, has expired or is unknown. Before
    // paying again, the user should therefore check `chain statement`, whose result is proven.
    let hint = "pay again only after the transaction's expiry time, and only if `wmall chain statement` does not \
         show the payment";
    Err(Failure::with_error_code(code, format!("transaction {id} {why}")).hint(hint))
}

fn describe_unexecuted(shown: &Unexecuted) -> String {
    let until = |verb: &str| {
        shown.valid_until_ms.map_or_else(String::new, |ms| {
            format!("; {verb} {}", format_timestamp(ms.saturating_add(999)))
        })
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
        _ if shown
            .valid_until_ms
            .is_some_and(|until| until < wmall_runtime::clock::now_ms()) =>
        {
            format!(
                "is pending{}, but no later block has confirmed its expiry yet; see `wmall chain status`",
                until("it was valid until")
            )
        }
        _ => format!(
            "is pending and not final yet{}",
            until("it can execute until")
        ),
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
