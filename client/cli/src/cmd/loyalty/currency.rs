//! `wmall currency`: names the currency of POINT, lists other currencies, and posts their exchange rates.

use wmall_chain_runtime::currencies::{
    Act, Currency, CurrencyRate, Overview, RATE_DECIMALS, Report, ReportedCurrency, ReportedRate,
};
use wmall_chain_runtime::{queries, show_trimmed};
use wmall_till::{MAX_RATES_BYTES, ReferenceRates, iso_currency};

use super::till::import_failure;
use crate::cmd::chain::prelude::*;
use crate::cmd::equity::shares::checked_recipient_account_ids;
use crate::cmd::files::read_at_most;

/// The decimals with which a table shows rates. JSON has all of them.
const SHOWN_DECIMALS: u8 = 8;
/// A report that differs from the current rate by more than a twentieth gets a warning.
const UNUSUAL_MOVE_DIVISOR: u64 = 20;

fn parse_iso_currency(text: &str) -> Result<Currency, &'static str> {
    iso_currency(text).ok_or("write a code of ISO 4217, such as CNY or SGD")
}

/// Parses the code of a currency. The ledger decides whether it is listed.
pub(crate) fn parse_currency_code(text: &str) -> Result<String, &'static str> {
    let code = text.trim().to_ascii_uppercase();
    let is_code = code.len() == 3 && code.bytes().all(|letter| letter.is_ascii_uppercase());
    is_code
        .then_some(code)
        .ok_or("write a code of three letters, such as SGD")
}

/// The code of a foreign currency, or `None` for POINT.
#[derive(Debug, Clone)]
pub(crate) struct CurrencyChoice(pub(crate) Option<String>);

pub(crate) fn parse_currency_or_point(text: &str) -> Result<CurrencyChoice, &'static str> {
    let is_point = text.trim().eq_ignore_ascii_case("POINT");
    let code = (!is_point).then(|| parse_currency_code(text));
    code.transpose().map(CurrencyChoice)
}

/// Returns the code unless it is that of POINT's own currency, which means POINT.
pub(crate) async fn only_if_foreign(
    chain: &ChainClient,
    code: Option<String>,
) -> Outcome<Option<String>> {
    let Some(code) = code else {
        return Ok(None);
    };

    let own = chain.point_currency().await?;
    Ok(own.is_none_or(|own| own.code != code).then_some(code))
}

#[derive(Debug, Args)]
pub(crate) struct CurrencyArgs {
    /// Code of the currency in ISO 4217, such as CNY.
    #[arg(value_name = "CODE", value_parser = parse_iso_currency)]
    currency: Currency,
    /// What stands before an amount. [default: the usual symbol or, if another currency has that, the code]
    #[arg(long)]
    symbol: Option<String>,
    /// Decimals of the smallest coin. [default: as in ISO 4217]
    #[arg(long, value_name = "N")]
    decimals: Option<u8>,
    #[command(flatten)]
    out: DecisionFileArgs,
}

impl CurrencyArgs {
    fn currency(&self, known: &Overview) -> Currency {
        let mut usual = self.currency.clone();
        let foreign = known.foreign.iter().map(|one| &one.listed.currency);
        let mut all = known.point.iter().chain(foreign);
        if all.any(|other| other.symbol == usual.symbol && other.code != usual.code) {
            usual.symbol.clone_from(&usual.code);
        }

        Currency {
            symbol: self.symbol.clone().unwrap_or(usual.symbol),
            decimals: self.decimals.unwrap_or(usual.decimals),
            code: usual.code,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum CurrencyCommand {
    /// Show the currencies, their rates and the reporters, as one validator reports them.
    #[command(after_help = "wmall currency show")]
    Show,
    /// Draft a decision that names the currency of POINT. It cannot change once another one is listed.
    #[command(after_help = "wmall currency name CNY --out decision.bin")]
    Name(CurrencyArgs),
    /// Draft a decision that lists a foreign currency, or changes its symbol.
    #[command(after_help = "wmall currency list SGD --out decision.bin")]
    List(CurrencyArgs),
    /// Draft a decision that retires a foreign currency, for example because nobody quotes it any more.
    #[command(after_help = "wmall currency retire HRK --out decision.bin")]
    Retire {
        /// Code of a listed currency.
        #[arg(value_name = "CODE", value_parser = parse_currency_code)]
        currency: String,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that replaces the accounts which post exchange rates.
    #[command(
        after_help = "wmall currency reporters $ACCOUNT $ACCOUNT $ACCOUNT --out decision.bin"
    )]
    Reporters {
        /// Addresses of 3 to 9 reporters.
        #[arg(required_unless_present = "none")]
        accounts: Vec<Recipient>,
        /// Remove all reporters, which makes every rate stale at once.
        #[arg(long, conflicts_with = "accounts")]
        none: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// As a reporter, post the newest rates of a file in the European Central Bank's format.
    #[command(after_help = "wmall currency post eurofxref-daily.xml --key reporter.key")]
    Post {
        /// Path or https URL of an XML, CSV or zip file with the price of one euro in each currency.
        #[arg(value_name = "FILE|URL")]
        source: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

fn format_rate(price: u64) -> String {
    let dropped = 10u64.pow((RATE_DECIMALS - SHOWN_DECIMALS).into());
    show_trimmed(price.saturating_add(dropped / 2) / dropped, SHOWN_DECIMALS)
}

fn describe_rate_state(rate: &CurrencyRate) -> String {
    if rate.is_bounded {
        "stopped: the reports are beyond the daily bound".into()
    } else if rate.is_stale(now_ms()) {
        format!("stale since {}", format_timestamp(rate.until_ms))
    } else {
        format!("valid until {}", format_timestamp(rate.until_ms))
    }
}

fn currency_row(ReportedCurrency { listed, .. }: &ReportedCurrency) -> Vec<String> {
    let [price, bid, ask] = listed.rate.map_or_else(Default::default, |rate| {
        [rate.price, rate.bid, rate.ask].map(format_rate)
    });
    let state = listed.rate.as_ref().map(describe_rate_state);

    vec![
        listed.currency.code.clone(),
        sanitize_for_terminal(&listed.currency.symbol),
        price,
        bid,
        ask,
        state.unwrap_or("needs three reports".into()),
    ]
}

fn reporter_row(overview: &Overview, reporter: &AccountId) -> Vec<String> {
    let reports = overview.foreign.iter().filter_map(|one| {
        let is_own = |report: &&Report| report.reporter == *reporter;
        Some((&one.listed.currency.code, one.reports.iter().find(is_own)?))
    });

    let oldest_ms = reports.clone().map(|(_, report)| report.as_of_ms).min();
    let rates = reports.map(|(code, report)| format!("{code} {}", format_rate(report.price)));
    vec![
        reporter.address(),
        oldest_ms.map_or("never".into(), format_timestamp),
        Vec::from_iter(rates).join(", "),
    ]
}

fn describe_currencies(overview: &Overview) -> String {
    let Some(point) = &overview.point else {
        return "no decision has named the currency of POINT; see `wmall currency name`".into();
    };

    let rates = format_table(
        &["currency", "symbol", "in POINT", "bid", "ask", "rate"],
        overview.foreign.iter().map(currency_row),
    );
    let reporters = format_table(
        &["reporter", "rates of", "reports"],
        (overview.reporters.iter()).map(|reporter| reporter_row(overview, reporter)),
    );
    let retired = String::from_iter(
        (overview.retired.iter()).map(|one| format!("\n{} is retired", one.currency.code)),
    );
    let symbol = sanitize_for_terminal(&point.symbol);
    format!(
        "1 POINT is 1 {} ({symbol}){retired}\n\n{rates}\n\n{reporters}",
        point.code
    )
}

pub(crate) async fn fetch_overview(chain: &ChainClient) -> Outcome<Overview> {
    let found = chain.run_query_if_supported(queries::Currencies {}).await?;
    Ok(found.unwrap_or_default())
}

async fn read_rates(source: &Path) -> Outcome<ReferenceRates> {
    let bytes = match source.to_str().filter(|text| text.contains("://")) {
        Some(url) => ReferenceRates::download(url).await.map_err(|why| {
            Failure::with_error_code("unreachable", format!("cannot download the rates: {why}"))
                .hint("check the URL, or download the file and give its path")
        })?,
        None => read_at_most(source, MAX_RATES_BYTES)?,
    };

    ReferenceRates::read(&bytes).map_err(|error| import_failure(source, error))
}

/// Converts the file's rates to POINT. Warns of each listed currency that the file lacks.
fn build_report(context: &Context, overview: &Overview, file: &ReferenceRates) -> Outcome<Act> {
    let Some(point) = overview
        .point
        .as_ref()
        .filter(|_| !overview.foreign.is_empty())
    else {
        return Err(Failure::with_error_code(
            "not_found",
            "no foreign currency is listed, or all are retired",
        )
        .hint("the council runs `wmall currency name`, and then `wmall currency list`"));
    };
    let lacks = |what: String| {
        let why = format!("the rates of {} lack {what}; nothing was sent", file.day);
        Failure::with_error_code("invalid_file", why).hint("use a file with these currencies")
    };
    if !file.has(&point.code) {
        return Err(lacks(format!("{}, the currency of POINT", point.code)));
    }

    let mut rates = Vec::new();
    for ReportedCurrency { listed, .. } in &overview.foreign {
        let currency = listed.currency.code.clone();
        let Some(price) = file.price(&currency, &point.code) else {
            context.print_notice(format!(
                "warning: the file has no rate for {currency}; if it is no longer quoted, see `wmall currency retire`"
            ));
            continue;
        };

        if let Some(last) = listed
            .rate
            .filter(|last| price.abs_diff(last.price) > last.price / UNUSUAL_MOVE_DIVISOR)
        {
            let [last, price] = [last.price, price].map(format_rate);
            context.print_notice(format!(
                "warning: the file moves {currency} from {last} to {price} POINT"
            ));
        }
        rates.push(ReportedRate { currency, price });
    }
    if rates.is_empty() {
        return Err(lacks("every listed currency".into()));
    }

    Ok(Act::Post {
        as_of_ms: file.as_of_ms(),
        rates,
    })
}

pub(crate) async fn run(
    context: &Context,
    chain: &ChainClient,
    command: CurrencyCommand,
) -> Outcome {
    let (decision, out) = match command {
        CurrencyCommand::Show => {
            let overview = fetch_overview(chain).await?;
            return context.format.print(&overview, describe_currencies);
        }
        CurrencyCommand::Post { source, execute } => {
            let file = read_rates(&source).await?;
            context.print_notice(format!("the newest rates in the file are of {}", file.day));

            let act = build_report(context, &fetch_overview(chain).await?, &file)?;
            let sent = sign_and_send_transaction(context, chain, act.body(), &execute).await;

            // On a restricted chain, a new account fails before the ledger checks whether it is a reporter.
            let hint = "the council appoints reporters with `wmall currency reporters`, which also permits them";
            return sent.map_err(|failure| failure.hint_for("not_permitted", hint));
        }
        CurrencyCommand::Name(args) => (Act::Name(args.currency(&Overview::default())), args.out),
        CurrencyCommand::List(args) => (
            Act::List(args.currency(&fetch_overview(chain).await?)),
            args.out,
        ),
        CurrencyCommand::Retire { currency, out } => (Act::Retire { currency }, out),
        CurrencyCommand::Reporters { accounts, out, .. } => {
            let accounts = checked_recipient_account_ids(chain, accounts).await?;
            (Act::SetReporters { accounts }, out)
        }
    };

    draft_and_save_decision(context, chain, decision.body(), &out).await
}
