//! `wmall points`: defines the subcommands, and creates and shows merchants' points.

use futures_util::{StreamExt, TryStreamExt, stream};
use wmall_chain_api::MemberSecret;
use wmall_chain_runtime::exchange::{FeeMode, PRICE_DECIMALS, Posted};
use wmall_chain_runtime::explain;
use wmall_chain_runtime::points::{Act, MAX_POINTS_DECIMALS, Program};
use wmall_chain_runtime::queries;
use wmall_chain_runtime::settlement::obstacle;

use super::connector::{self, ConnectorCommand};
use super::customers::{self, CustomerCommand};
use super::merchant::{MemberSecretArgs, MerchantArg, format_point_amount};
use super::till::{self, ImportArgs};
use crate::cmd::chain::amount::parse_symbol;
use crate::cmd::chain::prelude::*;

#[derive(Debug, Subcommand)]
pub(crate) enum PointsCommand {
    /// As a merchant, create your points.
    #[command(after_help = "wmall points create --key shop.key TEA")]
    Create {
        /// Unique symbol: 2 to 12 letters and digits, starting with a letter.
        #[arg(value_parser = parse_symbol)]
        symbol: String,
        /// Display name of up to 32 characters. [default: the symbol]
        #[arg(long)]
        name: Option<String>,
        /// Number of decimal places.
        #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=i64::from(MAX_POINTS_DECIMALS)))]
        decimals: u8,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List all merchants' points with their rates.
    #[command(after_help = "wmall points ls")]
    Ls,
    /// Show a merchant's points, rate and deposit, verified by proofs.
    #[command(after_help = "wmall points show TEA")]
    Show {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
    #[command(flatten)]
    Customer(CustomerCommand),
    /// Award and reverse points for the sales in a till's CSV export.
    ///
    /// The whole file is checked before anything is sent. Each reference counts once, so after a failure, run the
    /// same command again.
    #[command(after_help = "wmall points import sales.csv --per 1.00 --key shop.key")]
    Import(ImportArgs),
    /// Connect a merchant's own system: webhooks in both directions, opening balances and comparisons.
    #[command(subcommand)]
    Connector(ConnectorCommand),
    /// Save the secret that hashes a merchant's member numbers, for its staff.
    #[command(after_help = "wmall points secret --key shop.key -O member.secret")]
    Secret {
        #[command(flatten)]
        sign: SignArgs,
        /// New file to write the secret to.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Keep new awards pending for your return period, so that a refund can always take them back.
    #[command(after_help = "wmall points pending 14days --key shop.key")]
    Pending {
        /// The return period. `0s` issues awards at once.
        #[arg(value_parser = parse_duration)]
        period: Duration,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Replace the member secret, and move all member numbers to the new one.
    #[command(
        after_help = "wmall points rotate-secret members.txt --key shop.key -O member-2.secret"
    )]
    RotateSecret(super::secret::RotateSecretArgs),
    /// Refund a bill that a customer has paid at a till, or a part of it, in what was paid.
    #[command(
        after_help = "wmall points refund-bill till-1-0042 --total 4.50 --amount 1.20 --reference cold-tea --key shop.key"
    )]
    RefundBill(super::bill::RefundBillArgs),
}

/// The exchange rate of a merchant's loyalty points: the price of one point in the shared currency
/// POINT.
#[derive(Serialize, JsonSchema)]
struct ShownRate {
    price: String,
    from_ms: u64,
    until_ms: u64,
}

impl From<Posted> for ShownRate {
    fn from(
        Posted {
            price,
            from_ms,
            until_ms,
        }: Posted,
    ) -> Self {
        let price = show_amount(price, PRICE_DECIMALS)
            .trim_end_matches('0')
            .trim_end_matches('.')
            .into();
        Self {
            price,
            from_ms,
            until_ms,
        }
    }
}

/// The state of a merchant's loyalty points program. Quantities are decimal strings: points use the
/// program's number of decimals, and money uses the decimals of the currency POINT.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "MerchantPoints")]
pub(crate) struct MerchantPoints {
    symbol: String,
    asset: u32,
    merchant: AccountId,
    name: String,
    decimals: u8,
    supply: String,
    /// The total points that customers hold under their member numbers, as opposed to in wallets.
    held: String,
    /// The total points that customers owe to this merchant.
    debt: String,
    rate: Option<ShownRate>,
    /// The newest price in the foreign currency in which the merchant states it, such as `0.008 SGD`.
    foreign_rate: Option<String>,
    /// Whether the merchant's exchange rate has expired. Always false while `blocked` gives a
    /// reason why the merchant cannot award points.
    is_stale: bool,
    /// A change of the rate that is not in force yet.
    next_rate: Option<ShownRate>,
    mode: Option<FeeMode>,
    deposit: Option<String>,
    required: Option<String>,
    /// The part of the deposit that can be withdrawn.
    excess: Option<String>,
    /// The deadline for topping up the merchant's deposit if it is below the required amount, in
    /// milliseconds since the Unix epoch.
    cover_by_ms: Option<u64>,
    /// Why the merchant cannot award points, if it cannot.
    blocked: Option<String>,
    /// The points that the merchant owes its customers, and the deposit needed to back them. Does
    /// not list how the points changed in the current settlement period. Null before protocol 4.
    liability: Option<wmall_chain_runtime::settlement::Liability>,
}

impl MerchantPoints {
    async fn fetch(
        chain: &ChainClient,
        Program {
            merchant,
            asset,
            decimals,
            held,
            debt,
            ..
        }: Program,
    ) -> Outcome<Self> {
        let (member, info, rate) = tokio::try_join!(
            chain.member(&merchant),
            chain.asset(asset),
            chain.rate(&merchant)
        )?;
        let (deposit, liability, foreign) = tokio::try_join!(
            chain.deposit(&member),
            chain.cover(&member),
            chain.foreign_rate(asset)
        )?;

        let cover = liability.map_or(0, |liability| liability.cover);
        let now = wmall_runtime::clock::now_ms();
        let deposit = deposit.as_ref();
        let rate = rate.as_ref();
        let blocked = obstacle(&member, deposit, now).map(explain);

        Ok(Self {
            symbol: info.terms.map(|terms| terms.symbol).unwrap_or_default(),
            asset: asset.0,
            merchant,
            name: member.name,
            decimals,
            supply: show_amount(info.asset.supply, decimals),
            held: show_amount(held, decimals),
            debt: show_amount(debt, decimals),
            rate: rate.map(|rate| rate.at(now).into()),
            foreign_rate: foreign.map(|stated| {
                let price = ShownRate::from(stated.rate.at(u64::MAX)).price;
                format!("{price} {}", stated.currency)
            }),
            is_stale: blocked.is_none() && rate.is_some_and(|rate| rate.at(now).until_ms <= now),
            next_rate: rate
                .and_then(|rate| rate.next)
                .filter(|next| next.from_ms > now)
                .map(Into::into),
            mode: rate.map(|rate| rate.mode),
            deposit: deposit.map(|deposit| format_point_amount(deposit.open.closing)),
            required: deposit.map(|deposit| format_point_amount(deposit.required.max(cover))),
            excess: deposit.map(|deposit| format_point_amount(deposit.excess_over(cover))),
            cover_by_ms: deposit.and_then(|deposit| deposit.cover_by_ms),
            blocked,
            liability,
        })
    }

    fn table_row(&self) -> Vec<String> {
        let rate = self.rate.as_ref().map_or("-".into(), |rate| {
            rate.price.clone() + if self.is_stale { " (stale)" } else { "" }
        });
        let mode = self.mode.map_or("-".into(), variant_name);
        let awards = if self.blocked.is_some() {
            "blocked"
        } else {
            "yes"
        };

        vec![
            self.symbol.clone(),
            self.name.clone(),
            rate,
            mode,
            self.supply.clone(),
            awards.into(),
        ]
    }

    fn describe(&self) -> String {
        let expiry = if self.is_stale {
            "stale since"
        } else {
            "valid until"
        };
        let with_point_unit =
            |amount: &Option<String>| amount.as_ref().map(|amount| format!("{amount} POINT"));

        let all = [
            ("symbol", Some(self.symbol.clone())),
            (
                "merchant",
                Some(format!("{}, {}", self.name, self.merchant.address())),
            ),
            (
                "supply",
                Some(format!(
                    "{}, of which {} under member numbers",
                    self.supply, self.held
                )),
            ),
            ("debts", Some(self.debt.clone())),
            (
                "rate",
                Some(self.rate.as_ref().map_or("none".into(), |rate| {
                    format!(
                        "{} POINT, {expiry} {}",
                        rate.price,
                        format_timestamp(rate.until_ms)
                    )
                })),
            ),
            (
                "next rate",
                self.next_rate.as_ref().map(|rate| {
                    format!(
                        "{} POINT from {}",
                        rate.price,
                        format_timestamp(rate.from_ms)
                    )
                }),
            ),
            ("stated as", self.foreign_rate.clone()),
            ("fee mode", self.mode.map(variant_name)),
            (
                "pending",
                self.liability
                    .filter(|owed| owed.pending_s > 0 || owed.pending > 0)
                    .map(|owed| {
                        format!(
                            "{}; new awards wait {} s",
                            show_amount(owed.pending, self.decimals),
                            owed.pending_s
                        )
                    }),
            ),
            (
                "liability",
                with_point_unit(&self.liability.map(|owed| format_point_amount(owed.value))),
            ),
            (
                "claims until",
                self.liability
                    .and_then(|owed| owed.claim_until_ms)
                    .map(format_timestamp),
            ),
            ("deposit", with_point_unit(&self.deposit)),
            ("required", with_point_unit(&self.required)),
            ("excess", with_point_unit(&self.excess)),
            (
                "shortfall",
                self.cover_by_ms
                    .map(|by| format!("must be covered by {}", format_timestamp(by))),
            ),
            ("no awards", self.blocked.clone()),
        ];

        format_fields(
            all.into_iter()
                .filter_map(|(name, value)| Some((name, value?))),
        )
    }
}

async fn list_points_programs(context: &Context, chain: &ChainClient) -> Outcome {
    let fetch = async |from| {
        let page: Vec<Program> = chain.run_query(queries::Programs { from }).await?;
        stream::iter(page)
            .map(|program| MerchantPoints::fetch(chain, program))
            .buffered(4)
            .try_collect()
            .await
    };

    let columns = &["symbol", "merchant", "rate", "fee mode", "supply", "awards"];
    PagedListing::new(context.format, columns)
        .print_all_by_id(
            fetch,
            |shown: &MerchantPoints| shown.asset.into(),
            MerchantPoints::table_row,
        )
        .await
}

pub(crate) async fn run(context: &Context, command: PointsCommand) -> Outcome {
    match command {
        PointsCommand::Create {
            symbol,
            name,
            decimals,
            execute: args,
        } => {
            let name = name.unwrap_or_else(|| symbol.clone());
            let fingerprint = MemberSecret::of(&args.load_signing_key()?).fingerprint();
            sign_and_send_transaction(
                context,
                &context.chain_client()?,
                Act::Create {
                    symbol,
                    name,
                    decimals,
                    fingerprint,
                }
                .body(),
                &args,
            )
            .await
        }
        PointsCommand::Pending {
            period,
            execute: args,
        } => {
            let seconds = period.as_secs().try_into().unwrap_or(u32::MAX);
            sign_and_send_transaction(
                context,
                &context.chain_client()?,
                Act::SetPending { seconds }.body(),
                &args,
            )
            .await
        }
        PointsCommand::RefundBill(args) => {
            super::bill::refund_bill(context, &context.chain_client()?, args).await
        }
        PointsCommand::RotateSecret(args) => {
            super::secret::rotate_member_secret(context, &context.chain_client()?, args).await
        }
        PointsCommand::Ls => list_points_programs(context, &context.chain_client()?).await,
        PointsCommand::Show { merchant } => {
            let chain = context.chain_client()?;
            context.format.print(
                &MerchantPoints::fetch(&chain, merchant.fetch_points_program(&chain).await?)
                    .await?,
                MerchantPoints::describe,
            )
        }
        PointsCommand::Customer(command) => {
            customers::run(context, &context.chain_client()?, command).await
        }
        PointsCommand::Import(args) => till::import_sales_file(context, args).await,
        PointsCommand::Connector(command) => connector::run(context, command).await,
        PointsCommand::Secret { sign, out } => {
            let key = load_key_file(&sign.key)?;
            let chain = context.chain_client()?;

            // The member secret is derived from the given key, so verify it against the chain
            // before saving it. Any key other than the merchant's gives a secret with which no
            // customer can be found.
            MemberSecretArgs::default()
                .load_verified(&chain.points(&key.account()).await?, Some(&key))?
                .save(&out)
                .map_err(|e| Failure::local("cannot save the secret", &e))?;

            context.print_notice(format!("created {}", out.display()));
            Ok(())
        }
    }
}
