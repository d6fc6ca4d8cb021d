//! `wmall reserve`: creates POINT, mints and withdraws it, and shows its backing.

use clap::builder::NonEmptyStringValueParser;
use wmall_chain_runtime::currencies::Money;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::reserve::Act;
use wmall_client::Trade;

use super::backing::{format_money, list_withdrawals, show_reserve_backing};
use super::currency::{only_if_foreign, parse_currency_code};
use super::exchange::TradeArgs;
use super::funds::{CorrectionArgs, FundsArgs, RestatementArgs, TransferArgs};
use super::merchant::{MerchantArg, parse_percent_as_bps, parse_point_amount};
use crate::cmd::chain::amount::parse_symbol;
use crate::cmd::chain::prelude::*;

/// A withdrawal in a foreign currency may cost a hundredth more than the rate that the command has read.
const WITHDRAWAL_SLIPPAGE_DIVISOR: u64 = 100;

/// The options of a deposit or a withdrawal of money.
#[derive(Debug, Args)]
pub(crate) struct DepositOrWithdrawalArgs {
    /// Amount of POINT, such as 12.50, or of the --currency.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// The gateway's foreign currency, if the amount is in that currency.
    #[arg(long, value_name = "CODE", value_parser = parse_currency_code)]
    currency: Option<String>,
    /// Your own id for the payment. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reference: String,
    #[command(flatten)]
    execute: ExecuteArgs,
}

impl DepositOrWithdrawalArgs {
    fn attestation(&self, to: AccountId) -> Act {
        let units = self.amount;
        let reference = self.reference.clone();

        match self.currency.clone() {
            Some(currency) => Act::AttestForeign {
                to,
                money: Money { currency, units },
                reference,
            },
            None => Act::Attest {
                to,
                units,
                reference,
            },
        }
    }
}

/// The options of a withdrawal.
#[derive(Debug, Args)]
pub(crate) struct WithdrawalArgs {
    /// Address of the gateway; `wmall reserve show` lists them.
    #[arg(value_parser = parse_account)]
    gateway: AccountArg,
    #[command(flatten)]
    money: DepositOrWithdrawalArgs,
}

/// Burns the POINT of a withdrawal. A gateway with a foreign currency also learns what to send.
async fn pay_withdrawal(
    context: &Context,
    chain: &ChainClient,
    withdrawal: u64,
    execute: &ExecuteArgs,
) -> Outcome {
    let query = queries::WithdrawalAmounts {
        gateway: execute.load_signing_key()?.account(),
        withdrawals: vec![withdrawal],
        holder: None,
    };
    let paid =
        sign_and_send_transaction(context, chain, Act::Pay { withdrawal }.body(), execute).await;

    // The ledger keeps the amount after the payment, so a repeated command shows it too.
    let amounts = chain.run_query(query).await.unwrap_or_default();
    for money in amounts.iter().flatten() {
        let amount = format_money(money.units, &money.currency);
        context.print_notice(format!("note: withdrawal {withdrawal} is for {amount}"));
    }
    paid
}

/// Withdraws POINT. At a gateway with a foreign currency, also says what that pays.
async fn withdraw(context: &Context, chain: &ChainClient, args: WithdrawalArgs) -> Outcome {
    let WithdrawalArgs { gateway, mut money } = args;
    money.currency = only_if_foreign(chain, money.currency).await?;
    let gateway = account_id_of(gateway)?;
    let listed = match chain.gateway_currency(&gateway).await {
        // The ledger explains best why an account is no gateway.
        Err(wmall_client::ChainError::NotFound(_)) => None,
        listed => listed?,
    };

    let mut units = money.amount;
    if let Some(code) = &money.currency {
        let rate = listed
            .as_ref()
            .filter(|listed| listed.currency.code == *code);
        let rate = rate.and_then(|listed| listed.rate).ok_or_else(|| {
            Failure::usage(format!("this gateway does not pay {code}"))
                .hint("`wmall reserve show` lists the gateways with their currencies")
        })?;
        units = rate.cost(money.amount);
    }
    let payout = listed.as_ref().and_then(|listed| listed.payout(units));
    if let Some((listed, amount)) = listed.as_ref().zip(payout) {
        let pays = sanitize_for_terminal(&listed.currency.show(amount));
        let cost = format_money(units, "POINT");
        context.print_notice(format!(
            "note: at the current rate, the gateway pays {pays} for {cost}"
        ));
    }

    let reference = money.reference;
    let act = match listed.filter(|_| money.currency.is_some()) {
        Some(listed) if chain.protocol().await? >= 6 => Act::WithdrawForeign {
            gateway,
            money: Money {
                units: listed.currency.round_down(money.amount),
                currency: listed.currency.code,
            },
            limit: units.saturating_add(units / WITHDRAWAL_SLIPPAGE_DIVISOR),
            reference,
        },
        _ => Act::Withdraw {
            gateway,
            units,
            reference,
        },
    };
    sign_and_send_transaction(context, chain, act.body(), &money.execute).await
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
    Withdraw(WithdrawalArgs),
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
    /// As a gateway, state that you hold a foreign currency. This cannot be undone.
    #[command(after_help = "wmall reserve currency SGD --held 0 --key gateway.key")]
    Currency {
        /// Code of a listed currency.
        #[arg(value_name = "CODE", value_parser = parse_currency_code)]
        currency: String,
        /// The amount of that currency which already backs your POINT.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        held: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a gateway, record money of your own that you have added to your foreign funds.
    #[command(
        after_help = "wmall reserve top-up --amount 100 --currency SGD --reference own-1 --key gateway.key"
    )]
    TopUp(FundsArgs),
    /// As a gateway, take out foreign funds that exceed the POINT which they back.
    #[command(
        after_help = "wmall reserve take-surplus --amount 100 --currency SGD --reference gain-1 --key gateway.key"
    )]
    TakeSurplus(FundsArgs),
    /// As a gateway, move reserves to another gateway. Both sign, so add --draft.
    #[command(
        after_help = "wmall reserve transfer $ACCOUNT --amount 5000 --reference wire-1 --key gateway.key --draft move.bin"
    )]
    Transfer(TransferArgs),
    /// As a gateway, correct your foreign funds to what you really hold, even if that shows a gap.
    #[command(after_help = "wmall reserve restate --held 1010 --currency SGD --key gateway.key")]
    Restate {
        #[command(flatten)]
        restatement: RestatementArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a council decision that corrects a gateway's foreign funds to what it really holds.
    #[command(
        after_help = "wmall reserve overrule-funds $ACCOUNT --held 1010 --currency SGD --out decision"
    )]
    OverruleFunds {
        /// Address of the gateway.
        gateway: AccountId,
        #[command(flatten)]
        restatement: RestatementArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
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
    /// As its gateway or its recipient, lower a mistaken attestation. A gateway can also correct a top-up or a surplus.
    #[command(
        after_help = "wmall reserve correct $ACCOUNT --reference bank-4711 --amount 500 --key gateway.key"
    )]
    Correct {
        #[command(flatten)]
        correction: CorrectionArgs,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a council decision that lowers a mistaken attestation.
    #[command(
        after_help = "wmall reserve overrule $ACCOUNT --reference bank-4711 --amount 0 --out decision"
    )]
    Overrule {
        #[command(flatten)]
        correction: CorrectionArgs,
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
        ReserveCommand::Attest { account, mut money } => {
            money.currency = only_if_foreign(chain, money.currency).await?;
            let to = account.checked_account_id(chain).await?;
            (money.attestation(to), money.execute)
        }
        ReserveCommand::Withdraw(args) => return withdraw(context, chain, args).await,
        ReserveCommand::Currency {
            currency,
            held: units,
            execute,
        } => {
            let held = Money { currency, units };
            (Act::NameCurrency { held }, execute)
        }
        ReserveCommand::TopUp(args) => {
            args.into_action(|money, reference| Act::TopUp { money, reference })
        }
        ReserveCommand::TakeSurplus(args) => {
            args.into_action(|money, reference| Act::TakeSurplus { money, reference })
        }
        ReserveCommand::Transfer(args) => args.into_action(context, chain).await?,
        ReserveCommand::Restate {
            restatement,
            execute,
        } => {
            let gateway = execute.load_signing_key()?.account();
            (restatement.into_action(chain, gateway).await?, execute)
        }
        ReserveCommand::OverruleFunds {
            gateway,
            restatement,
            out,
        } => {
            let act = restatement.into_action(chain, gateway).await?;
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        ReserveCommand::Correct {
            correction,
            execute,
        } => {
            let sender = execute.load_signing_key()?.account();
            (correction.into_action(chain, Some(sender)).await?, execute)
        }
        ReserveCommand::Overrule { correction, out } => {
            let act = correction.into_action(chain, None).await?;
            return draft_and_save_decision(context, chain, act.body(), &out).await;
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
        } => return pay_withdrawal(context, chain, withdrawal, &execute).await,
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
