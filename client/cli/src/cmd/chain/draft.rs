//! `wmall chain draft`: transactions that need several signatures, such as swaps and those of the foundation.

use serde_json::Value;
use wmall_chain_runtime::{decode_act, shielded, wmall};
use wmall_client::SigningAs;
use wmall_ledger::{Transaction, Unsigned, decode, encode, show_key};

use super::account::{SignArgs, load_key_file};
use super::amount::AssetLabels;
use crate::cmd::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum DraftCommand {
    /// Show what a draft does, and who has signed it.
    #[command(after_help = "wmall chain draft show swap.bin")]
    Show {
        /// File that a command with --draft has written.
        file: PathBuf,
    },
    /// Add your signature to a draft. Read it with `chain draft show` first: it can spend from your account.
    #[command(after_help = "wmall chain draft sign swap.bin --key bob.key")]
    Sign {
        #[command(flatten)]
        sign: SignArgs,
        /// File that a command with --draft has written.
        file: PathBuf,
    },
}

/// A transaction that waits for signatures.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Draft {
    id: Hex,
    sender: AccountId,
    /// The account that pays the fee. If using the chain requires a permit, this account's permit
    /// is the one that counts.
    fee_payer: AccountId,
    summary: String,
    module: Option<&'static str>,
    action: Option<Value>,
    #[serde(with = "Decimal")]
    max_fee: u64,
    /// Latest block time at which the transaction can execute, in milliseconds since the Unix
    /// epoch.
    valid_until_ms: u64,
    /// Number of signatures that the transaction needs.
    needed: u8,
    signed_by: Vec<Hex>,
}

/// Parses the address of a shared account, or the word `foundation`.
pub(super) fn parse_shared_account(text: &str) -> Result<AccountId, String> {
    if text == "foundation" {
        Ok(wmall::foundation())
    } else {
        text.parse().map_err(|why| format!("{why}"))
    }
}

/// Checks that `out` is safe to overwrite. Fails if it is a non-empty file that does not decode as
/// a `T`, so that a mistyped path cannot destroy a key file, for example.
pub(crate) fn check_safe_to_overwrite<T: bincode::Decode<()>>(out: &Path) -> Outcome {
    if !out
        .metadata()
        .is_ok_and(|meta| meta.is_file() && meta.len() > 0)
        || decode::<T>(&read(out)?).is_ok()
    {
        return Ok(());
    }

    Err(Failure::usage(format!(
        "{} is a different kind of file, so it was not overwritten",
        out.display()
    ))
    .hint("choose another file"))
}

/// Reads a transaction of this chain.
pub(crate) fn read_draft(chain: &ChainClient, file: &Path) -> Outcome<Transaction> {
    let found = decode::<Transaction>(&read(file)?)
        .ok()
        .filter(|found| found.unsigned.chain == chain.genesis().id().0.0);
    found.ok_or_else(|| {
        Failure::usage(format!("{} is not a draft for this chain", file.display()))
            .hint("write one with --draft, or for a decision with --out")
    })
}

/// Returns a hint on who must add a draft's missing signatures, and with which command.
pub(crate) fn missing_signatures_hint(unsigned: &Unsigned) -> &'static str {
    match shielded::Act::of(&unsigned.body) {
        Some(shielded::Act::Move(action)) if action.auditor.is_some() => {
            "the auditor signs it with `wmall hidden audit --sign`, and anyone else with `wmall chain draft sign`"
        }
        _ => "sign it with `chain draft sign`",
    }
}

async fn print_draft(context: &Context, chain: &ChainClient, draft: &Transaction) -> Outcome {
    let unsigned = &draft.unsigned;
    let (module, action) = decode_act(&unsigned.body).unzip();
    let shown = Draft {
        id: unsigned.id().into(),
        sender: unsigned.sender,
        fee_payer: unsigned.fee_payer.unwrap_or(unsigned.sender),
        summary: AssetLabels::describe_transaction_body(chain, &unsigned.body).await,
        module,
        action,
        max_fee: unsigned.max_fee,
        valid_until_ms: unsigned.valid_until_ms,
        needed: unsigned.signatures,
        signed_by: draft
            .signatures
            .iter()
            .map(|signed| Hex(signed.key))
            .collect(),
    };

    let fee_asset = chain
        .parameters()
        .await
        .map(|parameters| AssetId(parameters.fees.asset));
    let fee = match fee_asset {
        Ok(asset) => AssetLabels::fetch(chain, [asset])
            .await
            .format_amount(asset, shown.max_fee)
            .to_string(),
        Err(_) => format!("{} units", shown.max_fee),
    };

    context.format.print(&shown, |shown| {
        // The summary may omit fields, so also print the complete action for the signers to review.
        let action = shown
            .action
            .as_ref()
            .map_or("unknown to this release".into(), Value::to_string);
        let facts = [
            ("sender", shown.sender.address()),
            ("action", shown.summary.clone()),
            ("in full", sanitize_for_terminal(&action)),
            (
                "fee",
                format!("at most {fee}, paid by {}", shown.fee_payer.address()),
            ),
            ("expires", format_timestamp(shown.valid_until_ms)),
        ];
        let signers = shown
            .signed_by
            .iter()
            .map(|key| ("signed by", show_key(&key.0)));
        let lines: String = facts
            .into_iter()
            .chain(signers)
            .map(|(name, text)| format!("  {name:<10}{text}\n"))
            .collect();

        let count = shown.signed_by.len();
        let next = if count < shown.needed.into() {
            missing_signatures_hint(unsigned)
        } else {
            "send it with `chain submit`"
        };
        format!(
            "draft {}\n{lines}{count} of {} signatures; {next}",
            shown.id, shown.needed
        )
    })
}

/// Signs a draft as one of its parties, shows it, and saves it.
pub(super) async fn sign_draft(
    context: &Context,
    chain: &ChainClient,
    draft: Transaction,
    key: &KeyFile,
    file: &Path,
) -> Outcome {
    let signed = chain
        .planner(key)
        .check_draft(draft, SigningAs::Party)
        .await?
        .sign(key)?;

    print_draft(context, chain, &signed).await?;
    replace_file_atomically(file, &encode(&signed))
}

pub(super) async fn run(context: &Context, chain: &ChainClient, command: DraftCommand) -> Outcome {
    match command {
        DraftCommand::Show { file } => {
            print_draft(context, chain, &read_draft(chain, &file)?).await
        }
        DraftCommand::Sign { sign: args, file } => {
            sign_draft(
                context,
                chain,
                read_draft(chain, &file)?,
                &load_key_file(&args.key)?,
                &file,
            )
            .await
        }
    }
}
