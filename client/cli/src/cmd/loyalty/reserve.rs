//! `wmall reserve`: creates POINT, mints and withdraws it, and shows its backing.

use clap::builder::NonEmptyStringValueParser;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::{Act, Backing, Gateway, Valued, Withdrawal};
use wmall_client::Trade;

use super::exchange::TradeArgs;
use super::merchant::{MerchantArg, format_point_amount, parse_percent_as_bps, parse_point_amount};
use crate::cmd::chain::amount::parse_symbol;
use crate::cmd::chain::prelude::*;

/// The options of a deposit or a withdrawal of money.
#[derive(Debug, Args)]
pub(crate) struct DepositOrWithdrawalArgs {
    /// Amount of POINT, such as 12.50.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// Your own id for the payment. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReserveCommand {
    /// Show the supply of POINT and its backing, as one validator reports them.
    #[command(after_help = "wmall reserve show")]
    Show,
    /// Draft a council decision that creates POINT.
    #[command(after_help = "wmall reserve open --out decision.bin")]
    Open {
        /// Symbol of the asset, in case another asset has taken POINT.
        #[arg(long, default_value = "POINT", value_parser = parse_symbol)]
        symbol: String,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a council decision that accepts a merchant's points in the basket, or changes their terms.
    #[command(
        after_help = "wmall reserve list TEA --ceiling 10000 --haircut 20 --out decision.bin"
    )]
    List {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// The most POINT that can be outstanding against these points.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        ceiling: u64,
        /// The share of their value that a deposit does not mint, in percent.
        #[arg(long, value_name = "PERCENT", value_parser = parse_percent_as_bps)]
        haircut: u16,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// As a gateway, mint POINT for money that you have received.
    #[command(
        after_help = "wmall reserve attest --key gateway.key $ACCOUNT --amount 5000 --reference bank-4711"
    )]
    Attest {
        /// Address or id of the account that has paid.
        account: Recipient,
        #[command(flatten)]
        money: DepositOrWithdrawalArgs,
    },
    /// Ask a gateway for money. The amount and a fee are held until it pays, declines or misses the deadline.
    #[command(
        after_help = "wmall reserve withdraw --key alice.key $ACCOUNT --amount 20 --reference payout-1"
    )]
    Withdraw {
        /// Address of the gateway; `wmall reserve show` lists them.
        #[arg(value_parser = parse_account)]
        gateway: AccountArg,
        #[command(flatten)]
        money: DepositOrWithdrawalArgs,
    },
    /// List a gateway's open withdrawals, as one validator reports them.
    #[command(after_help = "wmall reserve withdrawals gateway.key")]
    Withdrawals {
        /// Address or key file of the gateway.
        #[arg(value_parser = parse_account)]
        gateway: AccountArg,
        /// List only this holder's withdrawals, as its own token may. An address or a key file.
        #[arg(long, value_parser = parse_account)]
        holder: Option<AccountArg>,
    },
    /// As a gateway, burn the POINT of a withdrawal. Send the money once this has succeeded.
    #[command(after_help = "wmall reserve pay --key gateway.key 1")]
    Pay {
        /// Id of the withdrawal.
        withdrawal: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a gateway, return the POINT of a withdrawal to its holder.
    #[command(after_help = "wmall reserve decline --key gateway.key 1")]
    Decline {
        /// Id of the withdrawal.
        withdrawal: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// With the new key of a suspended member, cancel a withdrawal that the old key has asked for.
    #[command(after_help = "wmall reserve cancel gateway.key 1 --key shop.key")]
    Cancel {
        /// Address or key file of the gateway.
        #[arg(value_parser = parse_account)]
        gateway: AccountArg,
        /// Id of the withdrawal.
        withdrawal: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Deposit points in the basket, for new POINT.
    #[command(after_help = "wmall reserve mint --key alice.key TEA --points 1000")]
    Mint {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// Take points out of the basket, for POINT at their full value.
    #[command(after_help = "wmall reserve redeem --key alice.key TEA --points 1000")]
    Redeem {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        trade: TradeArgs,
    },
    /// As its gateway or its recipient, lower a mistaken attestation.
    #[command(
        after_help = "wmall reserve correct $ACCOUNT --reference bank-4711 --amount 500 --key gateway.key"
    )]
    Correct {
        /// Address of the gateway.
        gateway: AccountId,
        /// Reference of the attestation.
        #[arg(long)]
        reference: String,
        /// The amount of POINT that was really paid. It can be 0.
        #[arg(long, value_parser = parse_point_amount)]
        amount: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a council decision that lowers a mistaken attestation.
    #[command(
        after_help = "wmall reserve overrule $ACCOUNT --reference bank-4711 --amount 0 --out decision"
    )]
    Overrule {
        /// Address of the gateway.
        gateway: AccountId,
        /// Reference of the attestation.
        #[arg(long)]
        reference: String,
        /// The amount of POINT that was really paid. It can be 0.
        #[arg(long, value_parser = parse_point_amount)]
        amount: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a council decision that moves a revoked gateway's money to another gateway.
    #[command(after_help = "wmall reserve move $ACCOUNT $ACCOUNT --amount 5000 --out decision")]
    Move {
        /// Address of the revoked gateway.
        from: AccountId,
        /// Address of the gateway that has received the money.
        to: AccountId,
        /// Amount of POINT.
        #[arg(long, value_parser = parse_point_amount)]
        amount: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Sell the basket's points of a revoked or overdue merchant against its deposit.
    #[command(after_help = "wmall reserve liquidate TEA --key shop.key")]
    Liquidate {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Burn your POINT to cover what a liquidation has left unbacked.
    #[command(
        after_help = "wmall reserve write-off TEA --amount 100 --reference loss-1 --key fund.key"
    )]
    WriteOff {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// The most POINT to burn.
        #[arg(long, value_parser = parse_point_amount)]
        amount: u64,
        /// Makes a retry safe.
        #[arg(long)]
        reference: Option<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

fn describe_reserve_backing(backing: &Backing, labels: &AssetLabels) -> String {
    let gateway = |gateway: &Gateway| {
        vec![
            gateway.account.address(),
            format_point_amount(gateway.attested),
            format_point_amount(gateway.pending),
        ]
    };
    let holding = |Valued { listing, value }: &Valued| {
        let haircut = show_amount(listing.haircut_bps.into(), 2);
        let state = if *value < listing.minted {
            "underbacked"
        } else {
            "covered"
        };
        vec![
            labels.format_amount(listing.asset, listing.points),
            format_point_amount(*value),
            format_point_amount(listing.minted),
            format_point_amount(listing.ceiling),
            format!("{haircut}%"),
            state.into(),
        ]
    };

    let totals = [
        ("supply", backing.supply),
        ("money", backing.money),
        ("basket", backing.minted),
    ];
    format!(
        "{}\n{}\n\n{}",
        format_fields(
            totals.map(|(name, units)| (name, format!("{} POINT", format_point_amount(units))))
        ),
        format_table(
            &["gateway", "attested", "being withdrawn"],
            backing.gateways.iter().map(gateway)
        ),
        format_table(
            &[
                "in the basket",
                "value",
                "minted",
                "ceiling",
                "haircut",
                "state"
            ],
            backing.basket.iter().map(holding)
        ),
    )
}

/// The reserves that back the currency POINT. Also lists the gateways whose part of those reserves
/// cannot be withdrawn at present.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ShownBacking {
    #[serde(flatten)]
    backing: Backing,
    /// The payment gateways that hold reserve money but cannot pay it out, because they are
    /// suspended, are revoked or no longer have the gateway role.
    unreachable: Vec<Gateway>,
}

async fn show_reserve_backing(context: &Context, chain: &ChainClient) -> Outcome {
    let backing = chain.backing().await?;
    let unreachable = chain
        .run_query_if_supported(queries::UnreachableGateways {})
        .await?
        .unwrap_or_default();
    let labels =
        AssetLabels::fetch(chain, backing.basket.iter().map(|held| held.listing.asset)).await;

    context.format.print(
        &ShownBacking {
            backing,
            unreachable,
        },
        |shown| {
            let warning = |gateway: &Gateway| {
                format!(
                    "\n\n{} POINT are out of reach: the gateway {} may not pay out",
                    format_point_amount(gateway.attested),
                    gateway.account.address()
                )
            };
            describe_reserve_backing(&shown.backing, &labels)
                + &String::from_iter(shown.unreachable.iter().map(warning))
        },
    )
}

async fn list_withdrawals(
    context: &Context,
    chain: &ChainClient,
    gateway: AccountArg,
    holder: Option<AccountArg>,
) -> Outcome {
    let holder = holder.map(account_id_of).transpose()?;
    let gateway = chain.member(&account_id_of(gateway)?).await?.account;

    let fetch = async |from| {
        Ok(chain
            .run_query(queries::Withdrawals {
                gateway,
                from,
                holder,
            })
            .await?)
    };
    let row = |Withdrawal {
                   id,
                   units,
                   fee,
                   until_ms,
                   reference,
                   holder,
               }: &Withdrawal| {
        let reference = reference.escape_debug().to_string();
        vec![
            id.to_string(),
            format_point_amount(*units),
            format_point_amount(*fee),
            format_timestamp(*until_ms),
            reference,
            holder.address(),
        ]
    };

    let columns = &["id", "amount", "fee", "deadline", "reference", "holder"];
    PagedListing::new(context.format, columns)
        .print_all_by_id(fetch, |open: &Withdrawal| open.id, row)
        .await
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: ReserveCommand,
) -> Outcome {
    let (act, args) = match command {
        ReserveCommand::Show => {
            return show_reserve_backing(context, chain).await;
        }
        ReserveCommand::Open { symbol, out } => {
            return draft_and_save_decision(context, chain, Act::Open { symbol }.body(), &out)
                .await;
        }
        ReserveCommand::List {
            merchant,
            ceiling,
            haircut,
            out,
        } => {
            let act = Act::List {
                merchant: merchant.resolve_account(chain).await?,
                ceiling,
                haircut_bps: haircut,
            };
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        ReserveCommand::Withdrawals { gateway, holder } => {
            return list_withdrawals(context, chain, gateway, holder).await;
        }
        ReserveCommand::Attest {
            account,
            money:
                DepositOrWithdrawalArgs {
                    amount,
                    reference,
                    execute,
                },
        } => (
            Act::Attest {
                to: account.checked_account_id(chain).await?,
                units: amount,
                reference,
            },
            execute,
        ),
        ReserveCommand::Withdraw {
            gateway,
            money:
                DepositOrWithdrawalArgs {
                    amount,
                    reference,
                    execute,
                },
        } => (
            Act::Withdraw {
                gateway: account_id_of(gateway)?,
                units: amount,
                reference,
            },
            execute,
        ),
        ReserveCommand::Correct {
            gateway,
            reference,
            amount,
            execute,
        } => (
            Act::Correct {
                gateway,
                reference,
                units: amount,
            },
            execute,
        ),
        ReserveCommand::Overrule {
            gateway,
            reference,
            amount,
            out,
        } => {
            return draft_and_save_decision(
                context,
                chain,
                Act::Correct {
                    gateway,
                    reference,
                    units: amount,
                }
                .body(),
                &out,
            )
            .await;
        }
        ReserveCommand::Move {
            from,
            to,
            amount,
            out,
        } => {
            return draft_and_save_decision(
                context,
                chain,
                Act::Move {
                    from,
                    to,
                    units: amount,
                }
                .body(),
                &out,
            )
            .await;
        }
        ReserveCommand::Liquidate { merchant, execute } => (
            Act::Liquidate {
                merchant: merchant.resolve_account(chain).await?,
            },
            execute,
        ),
        ReserveCommand::WriteOff {
            merchant,
            amount,
            reference,
            execute,
        } => {
            let merchant = merchant.resolve_account(chain).await?;
            (
                Act::WriteOff {
                    merchant,
                    units: amount,
                    reference: reference.unwrap_or_default(),
                },
                execute,
            )
        }
        ReserveCommand::Pay {
            withdrawal,
            execute,
        } => (Act::Pay { withdrawal }, execute),
        ReserveCommand::Decline {
            withdrawal,
            execute,
        } => (Act::Decline { withdrawal }, execute),
        ReserveCommand::Cancel {
            gateway,
            withdrawal,
            execute,
        } => (
            Act::Cancel {
                gateway: account_id_of(gateway)?,
                withdrawal,
            },
            execute,
        ),
        ReserveCommand::Mint { merchant, trade } => {
            return trade.run(context, chain, merchant, Trade::Mint).await;
        }
        ReserveCommand::Redeem { merchant, trade } => {
            return trade.run(context, chain, merchant, Trade::Redeem).await;
        }
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}
