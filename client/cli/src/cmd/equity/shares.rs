//! `wmall equity`: creates and lists WMALL, shows and claims what it earns, and drafts the treasury's decisions.

use wmall_chain_runtime::equity::{
    Act, Beneficiaries, Committee, Grant, LAST_MONTH, Overview, months_after,
};
use wmall_chain_runtime::rewards::{self, Attestors, Budget};

use super::committee::{self, ChairArgs, ChairPaymentArgs};
use super::units::format_wmall;
use crate::cmd::chain::account::parse_key;
use crate::cmd::chain::amount::parse_symbol;
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::{format_point_amount, parse_point_amount};

#[derive(Debug, Args)]
pub(crate) struct CommitteeArgs {
    /// Public key of a member of the foundation's committee. Repeatable.
    #[arg(long = "committee", value_name = "KEY", required = true, value_parser = parse_key)]
    keys: Vec<Hex>,
    /// Number of the committee's keys that must sign. [default: a majority]
    #[arg(long, value_name = "N")]
    threshold: Option<u8>,
}

#[derive(Debug, Args)]
pub(crate) struct BeneficiaryArgs {
    /// Address of the account that receives the financing allocation.
    #[arg(long, value_name = "ACCOUNT")]
    financing: Recipient,
    /// Address of the account that receives the community allocation.
    #[arg(long, value_name = "ACCOUNT")]
    community: Recipient,
    /// Address of the account that receives the research allocation.
    #[arg(long, value_name = "ACCOUNT")]
    research: Recipient,
    /// Address of the account that receives the business allocation.
    #[arg(long, value_name = "ACCOUNT")]
    business: Recipient,
    /// Address of the account that receives the marketing allocation.
    #[arg(long, value_name = "ACCOUNT")]
    marketing: Recipient,
    /// Address of the account that receives the team allocation.
    #[arg(long, value_name = "ACCOUNT")]
    team: Recipient,
}

#[derive(Debug, Subcommand)]
pub(crate) enum EquityCommand {
    /// Show the supply of WMALL, its releases, the income and the rewards, as one validator reports them.
    #[command(after_help = "wmall equity show")]
    Show,
    /// Show the dividends and rewards that an account can claim, as one validator reports them.
    #[command(after_help = "wmall equity earnings alice.key")]
    Earnings {
        /// Address, id or key file of the account.
        #[arg(value_parser = parse_account)]
        account: AccountArg,
    },
    /// Claim your dividends, or your rewards.
    #[command(after_help = "wmall equity claim --key alice.key")]
    Claim {
        /// Claim the rewards for trade and storage instead of the dividends.
        #[arg(long)]
        rewards: bool,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a merchant, name the community that shares your rewards.
    #[command(after_help = "wmall equity community $ACCOUNT --key shop.key")]
    Community {
        /// Address of a member with the role `community`. Omit it to name none.
        account: Option<Recipient>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a council decision that creates the one billion WMALL. The accounts cannot be changed later.
    #[command(
        after_help = "wmall equity create --financing $ACCOUNT --community $ACCOUNT --research $ACCOUNT --business $ACCOUNT --marketing $ACCOUNT --team $ACCOUNT --committee $KEY --out decision.bin"
    )]
    Create {
        /// Symbol of the asset, in case another asset has taken WMALL.
        #[arg(long, default_value = "WMALL", value_parser = parse_symbol)]
        symbol: String,
        #[command(flatten)]
        to: Box<BeneficiaryArgs>,
        #[command(flatten)]
        committee: CommitteeArgs,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft the council decision that declares the listing, from which the releases count.
    #[command(after_help = "wmall equity list --out decision.bin")]
    List {
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that pays from the treasury.
    #[command(after_help = "wmall equity spend $ACCOUNT --amount 500 --out decision.bin")]
    Spend {
        /// Address or id of the receiving account.
        to: Recipient,
        /// Quantity with the asset's decimals, such as 2.50.
        #[arg(long)]
        amount: String,
        /// Symbol or id of the asset.
        #[arg(long, default_value = "POINT")]
        asset: AssetArg,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that replaces the keys of the foundation's committee.
    #[command(after_help = "wmall equity committee --committee $KEY --out decision.bin")]
    Committee {
        #[command(flatten)]
        committee: CommitteeArgs,
        /// Give this committee and every later one a term. It then needs an odd size, and a majority to sign.
        #[arg(long)]
        term: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Show the committee's term and its chair, proven.
    #[command(after_help = "wmall equity term")]
    Term,
    /// As the committee, appoint the chair, who pays from the foundation up to a daily limit.
    #[command(
        after_help = "wmall equity chair $ACCOUNT --daily-point 500 --as-account foundation --key member.key --draft chair.bin"
    )]
    Chair(ChairArgs),
    /// As the chair, pay from the foundation.
    #[command(
        after_help = "wmall equity pay $ACCOUNT --amount 120 --reference invoice-7 --key chair.key"
    )]
    Pay(ChairPaymentArgs),
    /// Draft a decision that sets the budgets of the rewards per period.
    #[command(after_help = "wmall equity budget --trade 1000 --storage 500 --out decision.bin")]
    Budget {
        /// POINT for merchants and communities.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        trade: u64,
        /// POINT for data nodes.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        storage: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that replaces the accounts which report on the store.
    #[command(after_help = "wmall equity attestors $ACCOUNT --out decision.bin")]
    Attestors {
        /// Addresses of up to seven attestors.
        #[arg(required = true)]
        accounts: Vec<Recipient>,
        /// Number of attestors that must confirm a figure. [default: a majority]
        #[arg(long, value_name = "N")]
        threshold: Option<u8>,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
}

/// The state of WMALL and of the rewards, as `wmall equity show` prints it.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "ShownEquity")]
pub(crate) struct ShownEquity {
    #[serde(flatten)]
    equity: Overview,
    /// The time of the next quarterly release of WMALL, in milliseconds since the Unix epoch. Null
    /// if none is scheduled.
    next_release_ms: Option<u64>,
    rewards: rewards::Overview,
}

/// The dividends and rewards that an account can claim, in units of POINT.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Claimable {
    #[serde(with = "Decimal")]
    dividends: u64,
    #[serde(with = "Decimal")]
    rewards: u64,
    /// The community that a merchant has named.
    community: Option<AccountId>,
}

fn majority_threshold(count: usize) -> u8 {
    u8::try_from(count / 2 + 1).unwrap_or(u8::MAX)
}

impl From<CommitteeArgs> for Committee {
    fn from(args: CommitteeArgs) -> Self {
        let keys = Vec::from_iter(std::collections::BTreeSet::from_iter(
            args.keys.iter().map(|key| key.0),
        ));
        Self {
            threshold: args.threshold.unwrap_or(majority_threshold(keys.len())),
            keys,
        }
    }
}

fn describe_equity(
    ShownEquity {
        equity,
        next_release_ms,
        rewards,
    }: &ShownEquity,
) -> String {
    let income = equity.income;
    let budget = rewards.budget;
    let head = format_fields([
        (
            "supply",
            format!(
                "{} WMALL, of which {} earn",
                format_wmall(equity.supply),
                format_wmall(equity.earning)
            ),
        ),
        (
            "listed",
            equity.listed_ms.map_or("not yet".into(), format_timestamp),
        ),
        (
            "release",
            next_release_ms.map_or("none is scheduled".into(), format_timestamp),
        ),
        (
            "income",
            format!(
                "{} POINT since the last split",
                format_point_amount(equity.unsplit)
            ),
        ),
        (
            "dividends",
            format!(
                "{} POINT so far, {} claimed",
                format_point_amount(income.dividends),
                format_point_amount(income.claimed)
            ),
        ),
        (
            "buyback",
            format!(
                "{} POINT so far, {} unspent",
                format_point_amount(income.buyback),
                format_point_amount(equity.buyback_funds)
            ),
        ),
        (
            "treasury",
            format!(
                "{} POINT and {} WMALL in {}",
                format_point_amount(equity.treasury_point),
                format_wmall(equity.treasury_wmall),
                wmall_chain_runtime::wmall::treasury().address()
            ),
        ),
        (
            "budgets",
            format!(
                "{} POINT for trade, {} for storage",
                format_point_amount(budget.trade),
                format_point_amount(budget.storage)
            ),
        ),
    ]);

    let grant = |grant: &Grant| {
        vec![
            variant_name(grant.allocation),
            format_wmall(grant.allocation.total()),
            format_wmall(grant.released),
            grant.beneficiary.address(),
        ]
    };

    let attestor = |account: &AccountId| {
        vec![
            account.address(),
            if rewards.reported.contains(account) {
                "yes"
            } else {
                "no"
            }
            .into(),
        ]
    };
    let attestors = &rewards.attestors.accounts;
    let attestors = (!attestors.is_empty()).then(|| {
        format_table(
            &["attestor", "reported on the last period"],
            attestors.iter().map(attestor),
        )
    });

    let grants = format_table(
        &["allocation", "total", "released", "account"],
        equity.grants.iter().map(grant),
    );
    format!("{head}\n{grants}\n\n{}", attestors.unwrap_or_default())
}

async fn show_equity(context: &Context, chain: &ChainClient) -> Outcome {
    let equity = chain.equity().await?;
    let now_ms = wmall_runtime::clock::now_ms();
    let next = |listed_ms| {
        (3..=LAST_MONTH)
            .step_by(3)
            .map(|month| months_after(listed_ms, month))
            .find(|at| *at > now_ms)
    };

    let shown = ShownEquity {
        next_release_ms: equity.listed_ms.and_then(next),
        equity,
        rewards: chain.rewards().await?,
    };
    context.format.print(&shown, describe_equity)
}

async fn show_earnings(context: &Context, chain: &ChainClient, account: &AccountId) -> Outcome {
    let dividends = chain.dividends(account).await?;
    let earnings = chain.earnings(account).await?;
    let shown = Claimable {
        dividends,
        rewards: earnings.claimable,
        community: earnings.community,
    };

    context.format.print(&shown, |shown| {
        let amounts = [("dividends", shown.dividends), ("rewards", shown.rewards)];
        let community = shown
            .community
            .map(|account| ("community", account.address()));
        format_fields(
            amounts
                .map(|(name, units)| (name, format!("{} POINT", format_point_amount(units))))
                .into_iter()
                .chain(community),
        )
    })
}

pub(crate) async fn checked_recipient_account_ids(
    chain: &ChainClient,
    recipients: impl IntoIterator<Item = Recipient>,
) -> Outcome<Vec<AccountId>> {
    futures_util::future::try_join_all(
        recipients
            .into_iter()
            .map(|account| account.checked_account_id(chain)),
    )
    .await
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: EquityCommand) -> Outcome {
    let (decision, out) = match command {
        EquityCommand::Show => return show_equity(context, chain).await,
        EquityCommand::Earnings { account } => {
            return show_earnings(context, chain, &account_id_of(account)?).await;
        }
        EquityCommand::Claim {
            rewards,
            execute: args,
        } => {
            let body = if rewards {
                rewards::Act::Claim.body()
            } else {
                Act::Claim.body()
            };
            return sign_and_send_transaction(context, chain, body, &args).await;
        }
        EquityCommand::Community {
            account,
            execute: args,
        } => {
            let community = checked_recipient_account_ids(chain, account).await?.pop();
            return sign_and_send_transaction(
                context,
                chain,
                rewards::Act::Join { community }.body(),
                &args,
            )
            .await;
        }
        EquityCommand::Create {
            symbol,
            to,
            committee,
            out,
        } => {
            let beneficiaries = Box::new(Beneficiaries {
                financing: to.financing.checked_account_id(chain).await?,
                community: to.community.checked_account_id(chain).await?,
                research: to.research.checked_account_id(chain).await?,
                business: to.business.checked_account_id(chain).await?,
                marketing: to.marketing.checked_account_id(chain).await?,
                team: to.team.checked_account_id(chain).await?,
            });
            (
                Act::Create {
                    symbol,
                    beneficiaries,
                    committee: committee.into(),
                }
                .body(),
                out,
            )
        }
        EquityCommand::List { out } => (Act::List.body(), out),
        EquityCommand::Spend {
            to,
            amount,
            asset,
            out,
        } => {
            let to = to.checked_account_id(chain).await?;
            let info = asset.fetch_info(chain).await?;
            (
                Act::Spend {
                    asset: info.id,
                    to,
                    units: parse_amount(&amount, info.asset.decimals)?,
                }
                .body(),
                out,
            )
        }
        EquityCommand::Committee {
            committee,
            term,
            out,
        } => {
            let act = if term {
                Act::ElectCommittee
            } else {
                Act::SetCommittee
            };
            (act(committee.into()).body(), out)
        }
        EquityCommand::Term => return committee::show_term(context, chain).await,
        EquityCommand::Chair(args) => return committee::appoint_chair(context, chain, args).await,
        EquityCommand::Pay(args) => return committee::pay_as_chair(context, chain, args).await,
        EquityCommand::Budget {
            trade,
            storage,
            out,
        } => (
            rewards::Act::SetBudget(Budget { trade, storage }).body(),
            out,
        ),
        EquityCommand::Attestors {
            accounts,
            threshold,
            out,
        } => {
            let threshold = threshold.unwrap_or(majority_threshold(accounts.len()));
            (
                rewards::Act::SetAttestors(Attestors {
                    accounts: checked_recipient_account_ids(chain, accounts).await?,
                    threshold,
                })
                .body(),
                out,
            )
        }
    };

    draft_and_save_decision(context, chain, decision, &out).await
}
