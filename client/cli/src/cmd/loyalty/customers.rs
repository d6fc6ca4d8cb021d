//! The subcommands of `wmall points` that concern one customer.

use clap::ArgGroup;
use clap::builder::NonEmptyStringValueParser;
use wmall_chain_runtime::points::{Act, Change, Customer, Entry, MemberId, Program};

use super::merchant::{
    MemberSecretArgs, MerchantActionArgs, MerchantArg, parse_member_number, resolve_points_program,
};
use crate::cmd::chain::prelude::*;

/// The options of an award, a reversal or a redemption.
#[derive(Debug, Args)]
pub(crate) struct PointsChangeArgs {
    /// The customer's number in the merchant's own system.
    #[arg(long, value_name = "NUMBER", value_parser = parse_member_number)]
    member: Option<String>,
    /// Your own id for this, such as the receipt number. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reference: String,
    #[command(flatten)]
    secret: MemberSecretArgs,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

impl PointsChangeArgs {
    /// Returns the merchant's points program, and the hashed id of `--member` if it is given.
    async fn program_and_member_id(
        &self,
        chain: &ChainClient,
    ) -> Outcome<(Program, Option<MemberId>)> {
        let program = self.acting.fetch_points_program(chain).await?;
        let Some(number) = &self.member else {
            return Ok((program, None));
        };

        let secret = self
            .secret
            .load_verified(&program, Some(&self.acting.load_signing_key()?))?;
        let member = chain
            .card_id_for_entry(&program, secret.member_ids(number), &self.reference)
            .await?;
        Ok((program, Some(member)))
    }

    async fn record_points_change(
        self,
        context: &Context,
        chain: &ChainClient,
        program: &Program,
        change: Change,
    ) -> Outcome {
        let act = Act::Record {
            merchant: program.merchant,
            entries: vec![Entry {
                reference: self.reference,
                change,
            }],
        };
        sign_and_send_transaction(context, chain, act.body(), &self.acting.execute).await
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum CustomerCommand {
    /// Award points for a sale, to a wallet or a member number.
    #[command(group = ArgGroup::new("customer").args(["to", "member"]).required(true))]
    #[command(
        after_help = "wmall points award --key shop.key --to $ACCOUNT --points 120 --reference receipt-17"
    )]
    Award {
        /// Address or id of the customer's account.
        #[arg(long, value_name = "ACCOUNT")]
        to: Option<Recipient>,
        /// Number of points.
        #[arg(long)]
        points: String,
        #[command(flatten)]
        entry: PointsChangeArgs,
    },
    /// Take points back for a refund. Missing points become a debt that later awards pay first.
    #[command(group = ArgGroup::new("customer").args(["sale", "member"]).required(true))]
    #[command(
        after_help = "wmall points reverse --key shop.key --sale receipt-17 --points 20 --reference refund-3"
    )]
    Reverse {
        /// Reference of the award to reverse.
        #[arg(long, value_name = "REFERENCE")]
        sale: Option<String>,
        /// Number of points. [default: all that remain of --sale]
        #[arg(long, required_unless_present = "sale")]
        points: Option<String>,
        #[command(flatten)]
        entry: PointsChangeArgs,
    },
    /// Spend points on goods: your own at --merchant, or as a till those of --member.
    #[command(
        after_help = "wmall points redeem --key alice.key --merchant TEA --points 100 --reference lunch-1"
    )]
    Redeem {
        /// Number of points.
        #[arg(long)]
        points: String,
        #[command(flatten)]
        entry: PointsChangeArgs,
    },
    /// Show the balance and debt of a member number or a wallet, verified by proofs.
    #[command(after_help = "wmall points balance --key shop.key --member 1001")]
    Balance(BalanceArgs),
    /// Link a member number to a wallet, and move points between them.
    #[command(subcommand)]
    Link(WalletLinkCommand),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("customer").args(["account", "member"]).required(true))]
pub(crate) struct BalanceArgs {
    /// The customer's number in the merchant's own system.
    #[arg(long, value_name = "NUMBER", value_parser = parse_member_number)]
    member: Option<String>,
    /// Address, id or key file of the customer's account.
    #[arg(long, value_parser = parse_account)]
    account: Option<AccountArg>,
    /// Symbol of the merchant's points, or its address. [default: the account of --key]
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantArg>,
    /// The merchant's key file. Nothing is signed.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    key: Option<PathBuf>,
    #[command(flatten)]
    secret: MemberSecretArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum WalletLinkCommand {
    /// As a merchant or its till, offer a member number to a customer's wallet.
    #[command(after_help = "wmall points link offer --key shop.key --member 1001 $ACCOUNT")]
    Offer {
        /// Address or id of the customer's account.
        account: Recipient,
        /// The customer's number in the merchant's own system.
        #[arg(long, value_name = "NUMBER", value_parser = parse_member_number)]
        member: String,
        #[command(flatten)]
        secret: MemberSecretArgs,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// As a customer, accept an offer, and move the member number's points to your wallet.
    #[command(after_help = "wmall points link accept --key alice.key TEA")]
    Accept {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a customer, move points from your wallet back to your member number.
    ///
    /// The merchant's till can then spend them without your key, so return only what you are about to redeem.
    #[command(after_help = "wmall points link return --key alice.key TEA --points 10")]
    Return {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// Number of points.
        #[arg(long)]
        points: String,
        /// Your own id for this. It counts once, so running the command again is safe.
        #[arg(long, value_name = "TEXT")]
        reference: Option<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

/// A customer's points, as decimal strings.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PointsBalance")]
pub(crate) struct PointsBalance {
    /// The points that the customer holds: those recorded under the requested member number, or
    /// those in the requested wallet.
    balance: String,
    /// Points that the customer owes. Later awards repay this debt first.
    debt: String,
    /// The wallet that the member number is linked to. Its points are not in `balance`.
    linked: Option<AccountId>,
    /// Points that the merchant has awarded to the customer, but that the ledger has not issued
    /// yet.
    pending: String,
}

async fn show_balance(context: &Context, chain: &ChainClient, args: BalanceArgs) -> Outcome {
    let key = args.key.as_deref().map(load_key_file).transpose()?;
    let program = resolve_points_program(chain, args.merchant.as_ref(), key.as_ref()).await?;

    let (customer, card) = match args.account.map(account_id_of).transpose()? {
        Some(account) => {
            let held = chain
                .holdings(&account)
                .await?
                .0
                .into_iter()
                .find(|held| held.asset == program.asset);
            let mut card = chain
                .card(program.asset, &Customer::Account(account))
                .await?;
            card.balance = held.map_or(0, |held| held.balance);
            (Customer::Account(account), card)
        }
        None => {
            let member = args
                .secret
                .load_verified(&program, key.as_ref())?
                .member_ids(wmall_chain_api::normalise_id(
                    &args.member.unwrap_or_default(),
                ));
            let member = chain.card_id(program.asset, member).await?;
            (
                Customer::Member(member),
                chain.card(program.asset, &Customer::Member(member)).await?,
            )
        }
    };
    let pending = chain.pending_points(program.asset, &customer).await?;

    let [balance, debt, pending] =
        [card.balance, card.debt, pending].map(|units| show_amount(units, program.decimals));
    context.format.print(
        &PointsBalance {
            balance,
            debt,
            pending,
            linked: card.account,
        },
        |shown| {
            let linked = shown.linked.map(|account| ("linked to", account.address()));
            format_fields(
                [
                    ("balance", shown.balance.clone()),
                    ("debt", shown.debt.clone()),
                    ("pending", shown.pending.clone()),
                ]
                .into_iter()
                .chain(linked),
            )
        },
    )
}

async fn run_link_command(
    context: &Context,
    chain: &ChainClient,
    command: WalletLinkCommand,
) -> Outcome {
    let (act, args) = match command {
        WalletLinkCommand::Offer {
            account,
            member,
            secret,
            acting,
        } => {
            let program = acting.fetch_points_program(chain).await?;
            let account = account.checked_account_id(chain).await?;
            let member = secret
                .load_verified(&program, Some(&acting.load_signing_key()?))?
                .member_ids(wmall_chain_api::normalise_id(&member));
            let member = chain.card_id(program.asset, member).await?;
            (
                Act::OfferLink {
                    merchant: program.merchant,
                    member,
                    account,
                },
                acting.execute,
            )
        }
        WalletLinkCommand::Accept { merchant, execute } => (
            Act::AcceptLink {
                merchant: merchant.resolve_account(chain).await?,
            },
            execute,
        ),
        WalletLinkCommand::Return {
            merchant,
            points,
            reference,
            execute,
        } => {
            let Program {
                merchant, decimals, ..
            } = merchant.fetch_points_program(chain).await?;
            (
                Act::Return {
                    merchant,
                    units: parse_amount(&points, decimals)?,
                    reference: reference.unwrap_or_default(),
                },
                execute,
            )
        }
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: CustomerCommand,
) -> Outcome {
    match command {
        CustomerCommand::Award { to, points, entry } => {
            let (program, member) = entry.program_and_member_id(chain).await?;
            let customer = match to {
                Some(to) => Customer::Account(to.checked_account_id(chain).await?),
                None => {
                    Customer::Member(member.ok_or_else(|| Failure::usage("give --to or --member"))?)
                }
            };

            let change = Change::Award {
                customer,
                units: parse_amount(&points, program.decimals)?,
            };
            entry
                .record_points_change(context, chain, &program, change)
                .await
        }
        CustomerCommand::Reverse {
            sale,
            points,
            entry,
        } => {
            let (program, member) = entry.program_and_member_id(chain).await?;
            let units = points
                .map(|points| parse_amount(&points, program.decimals))
                .transpose()?;

            let change = match member.zip(units) {
                Some((member, units)) => Change::Deduct { member, units },
                None => Change::Reverse {
                    sale: sale.unwrap_or_default(),
                    units,
                },
            };
            entry
                .record_points_change(context, chain, &program, change)
                .await
        }
        CustomerCommand::Redeem { points, entry } => {
            let (program, member) = entry.program_and_member_id(chain).await?;
            let units = parse_amount(&points, program.decimals)?;

            if let Some(member) = member {
                return entry
                    .record_points_change(
                        context,
                        chain,
                        &program,
                        Change::Redeem { member, units },
                    )
                    .await;
            }

            let act = Act::Redeem {
                merchant: program.merchant,
                units,
                reference: entry.reference,
            };
            sign_and_send_transaction(context, chain, act.body(), &entry.acting.execute).await
        }
        CustomerCommand::Balance(args) => show_balance(context, chain, args).await,
        CustomerCommand::Link(command) => run_link_command(context, chain, command).await,
    }
}
