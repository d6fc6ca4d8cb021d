//! `wmall chain history` and `wmall chain statement`.

mod statements;

use wmall_chain_api::{Bytes, EntryView, PlaceView, Subject};
use wmall_chain_runtime::records::Record;
use wmall_chain_runtime::{Description, Part, Style, contracts, description};
use wmall_ledger::{Receipt, Transaction, decode};

pub(crate) use self::statements::{Statement, print_balance_statement};
use super::account::{AccountArg, account_id_of, format_account, parse_account};
use super::amount::AssetLabels;
use super::receipt::describe_duplicate_payment;
use crate::cmd::prelude::*;
use crate::format::Format;

/// Selects the account or topic whose transactions are listed.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct AccountOrTopicArgs {
    /// Address, id or key file of the account.
    #[arg(value_parser = parse_account)]
    pub(crate) account: Option<AccountArg>,
    /// List the records under this topic instead of an account's transactions.
    #[arg(long)]
    pub(crate) topic: Option<String>,
}

/// Arguments of `chain history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    #[command(flatten)]
    pub(crate) subject: AccountOrTopicArgs,
    /// Keep running, and print new transactions as they become final.
    #[arg(short, long, conflicts_with = "limit")]
    pub(crate) follow: bool,
    /// Block height to start listing from.
    #[arg(long, value_name = "HEIGHT", default_value_t = 0)]
    pub(crate) first: u64,
    /// Maximum number of transactions to show.
    #[arg(long, default_value_t = 100, value_name = "N")]
    pub(crate) limit: u32,
}

/// Maximum number of transactions requested from a validator per call.
const PAGE_SIZE: u32 = 100;
const REDACTED_ACTION_TEXT: &str = "a batch that this token's role may not see whole";

/// A final transaction in the history of an account or topic.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "HistoryEntry")]
pub(crate) struct HistoryEntry {
    height: u64,
    time_ms: u64,
    id: Hex,
    code: u16,
    /// The sender's account, or all zeros if the token's role may not see the whole transaction.
    sender: Hex,
    act: String,
    #[serde(skip)]
    description: Option<Description>,
    /// Id of the earlier transaction that used the same reference. If present, this transaction
    /// moved no funds.
    #[serde(skip_serializing_if = "Option::is_none")]
    repeats: Option<Hex>,
    /// Data of the record, if the transaction stores one.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Bytes>,
    /// The payment to one of the caller's contracts. Present if the caller may see only that part
    /// of the transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    contract_payment: Option<ContractPayment>,
}

#[derive(Serialize, JsonSchema)]
struct ContractPayment {
    contract: u32,
    payer: Hex,
    funds: contracts::Funds,
    reference: String,
}

impl ContractPayment {
    fn from_receipt(receipt: &Receipt) -> Option<Self> {
        contracts::Event::of(receipt).find_map(|event| match event {
            contracts::Event::Paid {
                contract,
                payer,
                funds,
                reference,
                ..
            } => Some(Self {
                contract,
                payer: payer.into(),
                funds,
                reference,
            }),
            _ => None,
        })
    }

    fn render(&self, style: &mut Style<'_>) -> String {
        let amount = Part::Amount {
            asset: self.funds.asset,
            units: self.funds.units,
        }
        .render(style);
        let paid = format!("Paid {amount} to contract {}", self.contract);
        match self.reference.as_str() {
            "" => paid,
            reference => format!("{paid}, reference {reference:?}"),
        }
    }
}

impl HistoryEntry {
    fn new(entry: &EntryView) -> Outcome<Self> {
        let read =
            (!entry.transaction.0.is_empty()).then(|| decode::<Transaction>(&entry.transaction.0));
        let transaction = read
            .transpose()
            .map_err(|e| Failure::local("cannot decode a transaction", &e))?;
        let unsigned = transaction
            .as_ref()
            .map(|transaction| &transaction.unsigned);

        let receipt = entry
            .receipt
            .as_ref()
            .map(|receipt| decode::<Receipt>(&receipt.0))
            .transpose();
        let receipt = receipt.map_err(|e| Failure::local("cannot decode a receipt", &e))?;

        Ok(Self {
            height: entry.place.height,
            time_ms: entry.time_ms,
            id: entry.id,
            code: entry.code,
            sender: unsigned.map_or(Hex([0; 32]), |unsigned| unsigned.sender.into()),
            act: unsigned.map_or(REDACTED_ACTION_TEXT.into(), |unsigned| {
                wmall_chain_runtime::describe(&unsigned.body)
            }),
            description: unsigned.map(|unsigned| description(&unsigned.body, receipt.as_ref())),
            repeats: receipt
                .as_ref()
                .and_then(wmall_chain_runtime::first_use)
                .map(Into::into),
            data: unsigned
                .and_then(|unsigned| Record::of(&unsigned.body))
                .map(|record| Bytes(record.data)),
            contract_payment: receipt
                .as_ref()
                .filter(|_| unsigned.is_none())
                .and_then(ContractPayment::from_receipt),
        })
    }

    fn table_row(&self, style: &mut Style<'_>) -> Vec<String> {
        let (sender, summary) = match (&self.description, &self.contract_payment) {
            (Some(action), _) => (format_account(self.sender), action.render(style)),
            (None, Some(payment)) => (format_account(payment.payer), payment.render(style)),
            (None, None) => ("-".into(), REDACTED_ACTION_TEXT.into()),
        };
        let outcome = match (self.code, self.repeats) {
            (0, None) => summary,
            (0, Some(first)) => format!("{summary}: {}", describe_duplicate_payment(first)),
            (code, _) => format!("{summary}: failed, {}", wmall_chain_runtime::explain(code)),
        };

        vec![
            self.height.to_string(),
            format_timestamp(self.time_ms),
            self.id.to_string(),
            sender,
            outcome,
        ]
    }
}

pub(crate) async fn print_transaction_history(
    context: &Context,
    chain: &ChainClient,
    args: HistoryArgs,
) -> Outcome {
    let subject = match (args.subject.account, args.subject.topic) {
        (Some(account), _) => Subject::Account(account_id_of(account)?.into()),
        (None, topic) => Subject::Topic(topic.unwrap_or_default()),
    };
    let from = PlaceView {
        height: args.first,
        index: 0,
    };
    if args.follow {
        return follow_transaction_history(context, chain, subject, from).await;
    }

    let mut all = Vec::new();
    let mut next = from;
    let mut more = true;
    while more && all.len() < args.limit as usize {
        let wanted = PAGE_SIZE.min(args.limit - all.len() as u32);
        let part = chain.history(subject.clone(), next, wanted).await?;
        more = part.entries.len() == wanted as usize;
        next = part.next;
        for entry in &part.entries {
            all.push(HistoryEntry::new(entry)?);
        }
    }

    let shown = all
        .iter()
        .filter(|_| matches!(context.format, Format::Table));
    let rows = AssetLabels::render(chain, |style| {
        Vec::from_iter(shown.clone().map(|entry| entry.table_row(style)))
    })
    .await;
    context.format.print(&all, |_| {
        format_table(&["block", "time", "transaction", "sender", "act"], rows)
    })?;

    if more {
        eprintln!(
            "there may be more transactions; continue with --first {}, or raise --limit",
            next.height
        );
    }
    Ok(())
}

/// Prints transactions as they become final, one per line.
async fn follow_transaction_history(
    context: &Context,
    chain: &ChainClient,
    subject: Subject,
    from: PlaceView,
) -> Outcome {
    let mut following = chain.follow(subject, from).await?;
    while let Some(entry) = following.next().await {
        let entry = HistoryEntry::new(&entry?)?;
        match context.format {
            Format::Table => line(
                &AssetLabels::render(chain, |style| entry.table_row(style))
                    .await
                    .join("  "),
            )?,
            format => format.print(&entry, |_| String::new())?,
        }
    }

    let last = following.resume_at().height;
    Err(
        Failure::with_error_code("cut_off", "the validator closed the connection").hint(format!(
            "resume from the last block shown with --first {last}"
        )),
    )
}
