//! `wmall chain hold`: reserves an amount for a payee, and settles it.

use serde::Deserialize;
use wmall_chain_runtime::payments::{Act, OpenHold};
use wmall_chain_runtime::queries::{self, TypedQuery};

use super::account::{AccountArg, Recipient, account_id_of, format_account, parse_account};
use super::amount::{AmountArgs, AssetArg, AssetLabels};
use super::payment::{PaymentNoteArgs, send_payment};
use super::transaction::{ExecuteArgs, sign_and_send_transaction};
use crate::cmd::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum HoldCommand {
    /// Reserve an amount for a payee, and print the hold's id.
    #[command(
        after_help = "wmall chain hold place --key alice.key $ACCOUNT --asset TEA --amount 10 --ttl 2h"
    )]
    Place {
        /// Address or id of the payee.
        to: Recipient,
        #[command(flatten)]
        amount: AmountArgs,
        /// Symbol or id of the asset to reserve.
        #[arg(long, default_value = "0")]
        asset: AssetArg,
        /// Time after which the hold expires, and the payer gets the amount back.
        #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "1day")]
        ttl: Duration,
        #[command(flatten)]
        note: PaymentNoteArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As the payee, take all or part of a hold. The payer gets the rest back.
    #[command(mut_group("AmountArgs", |group| group.required(false)))]
    #[command(after_help = "wmall chain hold capture --key shop.key 1")]
    Capture {
        /// Id of the hold. Without a quantity, all of it is captured.
        hold: u64,
        #[command(flatten)]
        amount: AmountArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As the payee, give a hold back to the payer.
    #[command(after_help = "wmall chain hold void --key shop.key 1")]
    Void {
        /// Id of the hold.
        hold: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show an open hold, verified by a proof.
    #[command(after_help = "wmall chain hold show 1")]
    Show {
        /// Id of the hold.
        hold: u64,
    },
    /// List the open holds, as one validator reports them.
    #[command(after_help = "wmall chain hold ls alice.key")]
    Ls {
        /// List only the holds that this account pays or receives: an address, id or key file.
        #[arg(value_parser = parse_account)]
        account: Option<AccountArg>,
    },
}

/// An entry in a list of open holds. A hold is an amount that a payer has reserved for a payee.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ListedHold")]
pub(crate) struct ListedHold {
    #[serde(with = "Decimal")]
    id: u64,
    payer: Hex,
    payee: Hex,
    asset: u32,
    #[serde(with = "Decimal")]
    units: u64,
    until_ms: u64,
}

async fn list_open_holds(context: &Context, chain: &ChainClient, account: Option<Hex>) -> Outcome {
    let mut listing = PagedListing::new(
        context.format,
        &["hold", "amount", "payer", "payee", "expires"],
    );
    let mut from = 0u64;
    loop {
        let HoldsPage {
            holds: mut page,
            next,
        } = match chain
            .run_query(queries::Holds { from }.decoded_as::<Vec<ListedHold>>())
            .await
        {
            // Only an auditor's token may list all holds. If that query is refused, ask for the
            // given account's holds instead.
            Err(wmall_client::ChainError::Refused(_)) if let Some(account) = account => {
                chain
                    .run_query(
                        queries::HoldsOf {
                            account: AccountId(account.0),
                            from,
                        }
                        .decoded_as(),
                    )
                    .await?
            }
            all => all.map(|holds| HoldsPage {
                next: holds.last().and_then(|last| last.id.checked_add(1)),
                holds,
            })?,
        };

        page.retain(|hold| {
            account.is_none_or(|account| [hold.payer, hold.payee].contains(&account))
        });
        let labels = AssetLabels::fetch(
            chain,
            Vec::from_iter(page.iter().map(|hold| AssetId(hold.asset))),
        )
        .await;
        listing.print_page(&page, |hold| {
            let amount = labels.format_amount(AssetId(hold.asset), hold.units);
            vec![
                hold.id.to_string(),
                amount,
                format_account(hold.payer),
                format_account(hold.payee),
                format_timestamp(hold.until_ms),
            ]
        })?;

        match next {
            Some(next) if next > from => from = next,
            _ => return listing.end(),
        }
    }
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: HoldCommand) -> Outcome {
    match command {
        HoldCommand::Place {
            to,
            amount,
            asset,
            ttl,
            note,
            execute,
        } => {
            let (asset, units) = amount.resolve_asset_and_units(chain, &asset).await?;
            let to = to.checked_account_id(chain).await?;
            let duration_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
            send_payment(
                context,
                chain,
                &Act::Hold {
                    asset,
                    to,
                    units,
                    duration_ms,
                    note: note.into_payment_note(),
                },
                None,
                &execute,
            )
            .await
        }
        HoldCommand::Capture {
            hold,
            amount,
            execute: args,
        } => {
            let terms = chain.hold(hold).await?;
            let units = match amount {
                AmountArgs {
                    units: None,
                    amount: None,
                } => terms.units,
                amount => {
                    amount
                        .resolve_asset_and_units(chain, &AssetArg::Id(terms.asset))
                        .await?
                        .1
                }
            };

            if units > terms.units {
                let held = AssetLabels::fetch(chain, [terms.asset])
                    .await
                    .format_amount(terms.asset, terms.units);
                return Err(Failure::with_error_code(
                    "no_effect",
                    format!("hold {hold} has only {held}; nothing was sent"),
                )
                .hint("leave out the amount to capture all of it"));
            }

            sign_and_send_transaction(context, chain, Act::Capture { hold, units }.body(), &args)
                .await
        }
        HoldCommand::Void {
            hold,
            execute: args,
        } => sign_and_send_transaction(context, chain, Act::Void { hold }.body(), &args).await,
        HoldCommand::Ls { account } => {
            list_open_holds(
                context,
                chain,
                account.map(account_id_of).transpose()?.map(Into::into),
            )
            .await
        }
        HoldCommand::Show { hold: id } => {
            let terms = chain.hold(id).await?;
            let amount = AssetLabels::fetch(chain, [terms.asset])
                .await
                .format_amount(terms.asset, terms.units);
            context.format.print(&OpenHold { id, terms }, |_| {
                let payer = terms.payer.address();
                let payee = terms.payee.address();
                let until = format_timestamp(terms.until_ms);
                format!(
                    "hold     {id}\namount   {amount}\npayer    {payer}\npayee    {payee}\nexpires  {until}"
                )
            })
        }
    }
}

#[derive(serde::Deserialize)]
struct HoldsPage {
    holds: Vec<ListedHold>,
    next: Option<u64>,
}
