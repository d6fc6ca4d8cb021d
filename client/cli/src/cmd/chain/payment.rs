//! `wmall chain transfer` and `wmall chain reference`, and the handling of memos and references.

use wmall_chain_runtime::assets;
use wmall_chain_runtime::payments::{Act, Note, REFERENCE_USED};

use super::account::Recipient;
use super::amount::{AmountArgs, AssetArg};
use super::transaction::{self, ExecuteArgs};
use crate::cmd::prelude::*;

/// The text that accompanies a payment. It needs protocol 2.
#[derive(Debug, Args)]
pub(crate) struct PaymentNoteArgs {
    /// Text of up to 256 bytes to publish with the payment.
    #[arg(long, value_name = "TEXT")]
    memo: Option<String>,
    /// Your own id for the payment, of up to 128 bytes. It counts once per sender, so running the command again
    /// prints the first result and pays nothing.
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    reference: Option<String>,
}

impl PaymentNoteArgs {
    pub(crate) fn into_payment_note(self) -> Note {
        Note {
            memo: self.memo.unwrap_or_default(),
            reference: self.reference.unwrap_or_default(),
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// Address or id of the receiving account.
    to: Recipient,
    #[command(flatten)]
    amount: AmountArgs,
    /// Symbol or id of the asset to transfer.
    #[arg(long, default_value = "0")]
    asset: AssetArg,
    /// Schedule the transfer: debit the sender now, and credit the recipient after this delay, such as 14days.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with_all = ["memo", "reference"])]
    after: Option<Duration>,
    #[command(flatten)]
    note: PaymentNoteArgs,
    #[command(flatten)]
    execute: ExecuteArgs,
}

pub(crate) async fn transfer(
    context: &Context,
    chain: &ChainClient,
    args: TransferArgs,
) -> Outcome {
    let (asset, units) = args
        .amount
        .resolve_asset_and_units(chain, &args.asset)
        .await?;
    let to = args.to.checked_account_id(chain).await?;

    let plain = match args.after {
        Some(after) => {
            let at_ms = wmall_runtime::clock::now_ms() + after.as_millis() as u64;
            assets::Act::Schedule {
                asset,
                to,
                units,
                at_ms,
            }
        }
        None => assets::Act::Transfer {
            asset,
            outputs: vec![(to, units)],
        },
    };
    let act = Act::Transfer {
        asset,
        to,
        units,
        note: args.note.into_payment_note(),
    };

    send_payment(context, chain, &act, Some(plain.body()), &args.execute).await
}

/// Sends the payment `act`, unless the sender has already used its reference, the id that prevents
/// paying twice.
///
/// `plain` is the same payment in a form that has no note (memo and reference). If it is given and
/// the note is empty, it is sent instead, because that form also works under protocol 1.
pub(crate) async fn send_payment(
    context: &Context,
    chain: &ChainClient,
    act: &Act,
    plain: Option<Body>,
    args: &ExecuteArgs,
) -> Outcome {
    let note = act.note().cloned().unwrap_or_default();
    if !note.reference.is_empty()
        && !args.is_draft()
        && let Some(first) = chain
            .reference(&args.load_signing_key()?.account(), &note.reference)
            .await?
    {
        if first.content == act.content() {
            return transaction::print_original_of_duplicate(context, chain, &first).await;
        }

        let why = format!(
            "the reference {:?} was used for a different payment; nothing was sent",
            note.reference
        );
        return Err(Failure::from_result_code(REFERENCE_USED, why));
    }

    let body = plain
        .filter(|_| note == Note::default())
        .unwrap_or_else(|| act.body());
    transaction::sign_and_send_transaction(context, chain, body, args)
        .await
        .map_err(|failure| match failure.code() {
            "timeout" if !note.reference.is_empty() => {
                failure.hint("run the same command again; the reference prevents a second payment")
            }
            _ => failure,
        })
}

/// Prints the transaction that used the payment reference `reference`. Looks first for a payment by
/// `sender`. If `sender` is a merchant, also looks for an award, reversal or redemption of its
/// loyalty points.
pub(crate) async fn show_transaction_by_reference(
    context: &Context,
    chain: &ChainClient,
    sender: AccountId,
    reference: &str,
) -> Outcome {
    let unused = || {
        Failure::with_error_code(
            "not_found",
            format!("no final transaction of this sender has the reference {reference:?}"),
        )
        .hint(
            "it is safe to send the payment with this reference, also if an earlier attempt is still pending",
        )
    };
    let find_till_entry = async || match chain.points(&sender).await {
        Err(wmall_client::ChainError::NotFound(_)) => Ok(None),
        _ => chain.till_entry(&sender, reference).await,
    };

    let (id, height) = match chain.reference(&sender, reference).await? {
        Some(first) => (first.transaction, first.height),
        None => find_till_entry()
            .await?
            .map(|first| (first.transaction, first.height))
            .ok_or_else(unused)?,
    };
    transaction::print_first_use_of_reference(context, chain, id.into(), height, false).await
}

/// Runs `chain cancel`.
pub(crate) async fn cancel_scheduled_transfer(
    context: &Context,
    chain: &ChainClient,
    id: Hex,
    args: &ExecuteArgs,
) -> Outcome {
    use wmall_chain_runtime::assets::Act::{self, Cancel, Schedule};

    let sent = chain.transaction_status(id).await?.transaction;
    let due_ms = match sent.and_then(|sent| Act::of(&sent.unsigned.body)) {
        Some(Schedule { at_ms, .. }) => Some(at_ms),
        Some(_) => None,
        // The transaction may be on a predecessor chain or no longer indexed, so look for the
        // transfer among the account's positions.
        None => super::positions::fetch_position_closing_actions(chain, args)
            .await
            .into_iter()
            .flatten()
            .find_map(|action| match Act::of(&action.body()) {
                Some(Cancel { transaction, at_ms }) if transaction.0 == id.0 => Some(at_ms),
                _ => None,
            }),
    };

    let Some(at_ms) = due_ms else {
        return Err(Failure::with_error_code(
            "not_found",
            format!("transaction {id} is not a final scheduled transfer"),
        )
        .hint("`wmall chain positions` lists your scheduled transfers"));
    };
    transaction::sign_and_send_transaction(
        context,
        chain,
        Cancel {
            transaction: wmall_ledger::TransactionId(id.0),
            at_ms,
        }
        .body(),
        args,
    )
    .await
}
