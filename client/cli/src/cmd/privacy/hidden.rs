//! `wmall hidden`: moves funds from a public balance into a hidden one, makes payments whose
//! amounts are hidden, and audits such payments.

use wmall_chain_runtime::payments::REFERENCE_USED;
use wmall_chain_runtime::point::POINT;
use wmall_chain_runtime::shielded::{Act, Pool};
use wmall_client::{AuditedNote, OwnNote, Payment, SigningAs};
use wmall_ledger::encode;

use super::private::ensure_reader_key_registered;
use crate::cmd::chain::amount::AmountArgs;
use crate::cmd::chain::draft::read_draft;
use crate::cmd::chain::prelude::*;
use crate::cmd::chain::transaction::{print_original_of_duplicate, sign_and_send_provable_action};

#[derive(Debug, clap::Args)]
pub(crate) struct AssetPaymentArgs {
    #[command(flatten)]
    pub(super) amount: AmountArgs,
    /// Symbol or id of the asset.
    #[arg(long, default_value = "0")]
    pub(super) asset: AssetArg,
    /// Your own id for the payment, which is public. Sending it again has no effect.
    #[arg(long, value_name = "TEXT")]
    pub(super) reference: Option<String>,
    #[command(flatten)]
    pub(super) execute: ExecuteArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum HiddenCommand {
    /// As an asset's issuer, allow hidden amounts, or change the auditor.
    #[command(mut_arg("key", |key| key.required(false).default_value_if("out", clap::builder::ArgPredicate::IsPresent, "-")))]
    #[command(after_help = "wmall hidden enable --asset TEA --key shop.key")]
    Enable {
        /// Symbol or id of the asset.
        #[arg(long, default_value = "0")]
        asset: AssetArg,
        /// Account that must co-sign every payment, and can read its amounts.
        #[arg(long, value_name = "ACCOUNT")]
        auditor: Option<Recipient>,
        /// For POINT: write a draft of the council's decision to this file.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Move an amount from your public balance to your hidden one. This amount is public.
    #[command(after_help = "wmall hidden shield --amount 100 --asset TEA --key alice.key")]
    Shield(AssetPaymentArgs),
    /// Pay a hidden amount. The two accounts stay visible.
    #[command(
        after_help = "wmall hidden transfer $ACCOUNT --amount 12.50 --asset TEA --key alice.key"
    )]
    Transfer {
        /// Address or id of the recipient, who must have run `wmall private register`.
        to: Recipient,
        #[command(flatten)]
        args: AssetPaymentArgs,
    },
    /// Move an amount from your hidden balance to your public one. This amount is public.
    #[command(after_help = "wmall hidden unshield --amount 10 --asset TEA --key bob.key")]
    Unshield(AssetPaymentArgs),
    /// Recover your notes from the chain, and show their sum.
    #[command(after_help = "wmall hidden balance --asset TEA --key bob.key")]
    Balance {
        /// Symbol or id of the asset.
        #[arg(long, default_value = "0")]
        asset: AssetArg,
        #[command(flatten)]
        sign: SignArgs,
    },
    /// As an asset's auditor, read the amounts of a draft.
    #[command(after_help = "wmall hidden audit payment.draft --sign --key auditor.key")]
    Audit {
        /// File that a payment with --draft has written.
        file: PathBuf,
        /// Also add your signature to the file.
        #[arg(long = "sign")]
        approve: bool,
        #[command(flatten)]
        key: SignArgs,
    },
}

/// An account's hidden balance.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HiddenBalance")]
pub(crate) struct HiddenBalance {
    #[serde(with = "Decimal")]
    units: u64,
    notes: Vec<OwnNote>,
    pool: Pool,
}

/// The amounts in the draft of a hidden payment, as decrypted by the asset's auditor.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HiddenAudit")]
pub(crate) struct HiddenPaymentAudit {
    sender: AccountId,
    asset: AssetId,
    #[serde(with = "Decimal")]
    shield: u64,
    #[serde(with = "Decimal")]
    unshield: u64,
    notes: Vec<AuditedNote>,
    signed: bool,
}

async fn send_hidden_payment(
    context: &Context,
    chain: &ChainClient,
    payment: Payment,
    args: AssetPaymentArgs,
) -> Outcome {
    let key = args.execute.load_signing_key()?;
    let (asset, units) = args
        .amount
        .resolve_asset_and_units(chain, &args.asset)
        .await?;
    if units == 0 || args.execute.shared_account().is_some() {
        return Err(Failure::usage(
            "a hidden payment moves at least 1 unit, for the key's own account",
        ));
    }

    if chain
        .pool(asset)
        .await?
        .auditor
        .is_some_and(|auditor| auditor != key.account())
        && !args.execute.is_draft()
    {
        return Err(Failure::usage("the asset's auditor must sign too")
            .hint("add --draft FILE; the auditor runs `wmall hidden audit FILE --sign`, and then anyone `wmall chain submit FILE`"));
    }

    let reference = args.reference.unwrap_or_default();
    // Before building the payment, check whether one with this reference was already made. If this
    // is a retry, the first attempt may have spent the hidden funds (notes), so building the
    // payment again could fail.
    if !reference.is_empty()
        && let Some(first) = chain.reference(&key.account(), &reference).await?
    {
        let is_same = chain
            .is_same_hidden(&key, &first, payment, asset, units)
            .await;
        if is_same == Some(false) {
            return Err(Failure::from_result_code(
                REFERENCE_USED,
                "the reference was used for a different payment; nothing was sent",
            ));
        }
        if is_same.is_none() {
            eprintln!(
                "warning: the first payment's hidden amount cannot be compared with this one"
            );
        }
        return print_original_of_duplicate(context, chain, &first).await;
    }

    if payment == Payment::Shield && args.execute.sender_and_fee_payer_accounts()?.len() == 1 {
        ensure_reader_key_registered(context, chain, &key).await?;
    }

    sign_and_send_provable_action(
        context,
        chain,
        chain
            .hidden_payment(&key, payment, (asset, units), reference)
            .await?,
        &args.execute,
    )
    .await
}

async fn show_hidden_balance(
    context: &Context,
    chain: &ChainClient,
    asset: AssetId,
    key: &KeyFile,
) -> Outcome {
    let pool = chain.pool(asset).await?;
    let mut notes = chain.notes(key).await?;
    let labels = AssetLabels::fetch(chain, [asset]).await;
    notes.retain(|note| note.asset == asset);
    let units = notes
        .iter()
        .fold(0u64, |sum, note| sum.saturating_add(note.units));

    context.format.print(
        &HiddenBalance { units, notes, pool },
        |HiddenBalance { notes, .. }| {
            let row = |note: &OwnNote| {
                vec![
                    note.id.to_string(),
                    labels.format_amount(asset, note.units),
                    note.from.address(),
                ]
            };
            let notes = format_table(&["note", "amount", "from"], notes.iter().map(row));
            format!(
                "{notes}\nhidden balance: {}, of {} in the pool",
                labels.format_amount(asset, units),
                labels.format_amount(asset, pool.total)
            )
        },
    )
}

async fn audit_payment_draft(
    context: &Context,
    chain: &ChainClient,
    file: &Path,
    key: &KeyFile,
    approve: bool,
) -> Outcome {
    let draft = read_draft(chain, file)?;
    let sender = draft.unsigned.sender;
    let planner = chain.planner(key);
    let (action, notes) = planner.audit(&draft).await?;

    let signed = if approve {
        Some(
            planner
                .check_draft(draft, SigningAs::Auditor)
                .await?
                .sign(key)?,
        )
    } else {
        None
    };

    let asset = action.asset;
    let labels = AssetLabels::fetch(chain, [action.asset]).await;
    let shown = HiddenPaymentAudit {
        sender,
        asset,
        shield: action.shield,
        unshield: action.unshield,
        notes,
        signed: approve,
    };

    context.format.print(
        &shown,
        |HiddenPaymentAudit {
             shield,
             unshield,
             notes,
             ..
         }| {
            let public = [("shields  ", shield), ("unshields", unshield)]
                .into_iter()
                .filter(|(_, units)| **units > 0);
            let public = public
                .map(|(verb, units)| format!("{verb}  {}\n", labels.format_amount(asset, *units)));
            let notes = notes.iter().map(|note| {
                format!(
                    "pays       {} to {}\n",
                    labels.format_amount(asset, note.units),
                    note.owner.address()
                )
            });

            let next = if approve {
                "signed; send it with `wmall chain submit`"
            } else {
                "add --sign to approve it"
            };
            format!(
                "sender     {}\n{}{next}",
                sender.address(),
                String::from_iter(public.chain(notes))
            )
        },
    )?;

    signed.map_or(Ok(()), |signed| {
        replace_file_atomically(file, &encode(&signed))
    })
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: HiddenCommand) -> Outcome {
    match command {
        HiddenCommand::Enable {
            asset,
            auditor,
            out,
            execute: args,
        } => {
            let auditor = match auditor {
                Some(auditor) => Some(auditor.checked_account_id(chain).await?),
                None => None,
            };
            if let Some(auditor) = &auditor {
                // Fails if the auditor has not registered a reader key.
                chain.reader_of(auditor).await?;
            }

            let asset = asset.resolve_id(chain).await?;
            let body = Act::Enable { asset, auditor }.body();
            match out {
                Some(out) => draft_and_save_decision(context, chain, body, &out).await,
                None if chain.table_entry(&POINT, &()).await? == Some(asset) => Err(
                    Failure::usage("only the council can allow hidden amounts of POINT")
                        .hint("draft its decision with --out FILE"),
                ),
                None => sign_and_send_transaction(context, chain, body, &args).await,
            }
        }
        HiddenCommand::Shield(args) => {
            send_hidden_payment(context, chain, Payment::Shield, args).await
        }
        HiddenCommand::Transfer { to, args } => {
            send_hidden_payment(
                context,
                chain,
                Payment::Transfer(to.checked_account_id(chain).await?),
                args,
            )
            .await
        }
        HiddenCommand::Unshield(args) => {
            send_hidden_payment(context, chain, Payment::Unshield, args).await
        }
        HiddenCommand::Balance { asset, sign } => {
            show_hidden_balance(
                context,
                chain,
                asset.resolve_id(chain).await?,
                &load_key_file(&sign.key)?,
            )
            .await
        }
        HiddenCommand::Audit { file, approve, key } => {
            audit_payment_draft(context, chain, &file, &load_key_file(&key.key)?, approve).await
        }
    }
}
