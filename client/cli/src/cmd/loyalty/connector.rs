//! `wmall points connector`: runs the webhook connector, and imports and compares a merchant's own
//! balances.

use std::net::SocketAddr;

use wmall_runtime::tls::TlsFiles;
use wmall_till::{
    BalanceColumns, Balances, Comparison, Connector, ConnectorOptions, Findings, Profile, Source,
};

use super::till::{
    FileFormatArgs, ImportSourceArgs, TillArgs, describe_file_preview, import_failure, open_input,
    report_import_problems,
};
use crate::cmd::chain::prelude::*;

const MIN_WEBHOOK_SECRET_BYTES: usize = 16;

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectorCommand {
    /// Accept signed webhooks, queue them on disk, and record them on the ledger.
    ///
    /// docs/business/guides/till.md describes the requests. Stopping or killing the connector loses no accepted sale.
    #[command(
        after_help = "wmall points connector run --key shop.key --per 1.00 --dir queue --webhook-secret webhook.secret"
    )]
    Run(ConnectorArgs),
    /// Import the balances of the merchant's own system. Each member's opening balance counts once.
    #[command(after_help = "wmall points connector opening balances.csv --key shop.key")]
    Opening {
        #[command(flatten)]
        balances: BalancesFileArgs,
        /// Show how the file is read, without contacting the chain.
        #[arg(long)]
        dry_run: bool,
    },
    /// Compare the balances of the merchant's own system with the ledger. Fails if they differ.
    #[command(after_help = "wmall points connector compare balances.csv --key shop.key")]
    Compare(BalancesFileArgs),
    /// Print a built-in source profile, to start your own.
    #[command(after_help = "wmall points connector profile woocommerce")]
    Profile {
        /// Its name.
        #[arg(value_parser = ["default", "woocommerce", "shopify", "square", "wechat", "alipay"])]
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ConnectorArgs {
    /// Directory of the queue. It is created if necessary.
    #[arg(long)]
    dir: PathBuf,
    /// File with the text, of at least 16 bytes, that keys the requests' HMAC-SHA256 signatures.
    #[arg(long, value_name = "FILE")]
    webhook_secret: PathBuf,
    /// Address to listen on. Any other than a loopback address needs --tls-cert.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7700")]
    listen: SocketAddr,
    /// PEM file with the certificate for HTTPS.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the certificate's private key.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// The URL that the till calls, if its signatures cover it, as Square's do.
    #[arg(long, value_name = "URL")]
    public_url: Option<String>,
    /// Post a signed notice of each redemption and conversion to this URL.
    #[arg(long, value_name = "URL")]
    notify_url: Option<String>,
    /// File with one member number per line, by which notices name members.
    #[arg(long, value_name = "FILE", requires = "notify_url")]
    members: Option<PathBuf>,
    #[command(flatten)]
    source: ImportSourceArgs,
    #[command(flatten)]
    till: TillArgs,
}

#[derive(Debug, Args)]
pub(crate) struct BalancesFileArgs {
    /// CSV or xlsx file with the columns member and points, or `-` for stdin.
    file: PathBuf,
    /// Other names of the columns, such as member=card,points=balance.
    #[arg(
        long,
        value_name = "ROLE=HEADER,...",
        default_value = "member=member",
        hide_default_value = true
    )]
    columns: BalanceColumns,
    #[command(flatten)]
    format: FileFormatArgs,
    #[command(flatten)]
    till: TillArgs,
}

impl BalancesFileArgs {
    fn read_balances_file(&self, context: &Context) -> Outcome<Balances> {
        let read = Balances::inspect(
            open_input(&self.file)?,
            &self.columns,
            &self.format.options(),
        );
        let balances = read.map_err(|error| import_failure(&self.file, error))?;
        report_import_problems(context, &self.file, &balances.findings).map(|()| balances)
    }
}

/// The result of importing opening balances.
#[derive(Serialize, JsonSchema)]
pub(crate) struct OpeningBalances {
    /// Number of customers (members of the merchant's points program) in the imported file.
    members: u64,
    /// The total points of all customers in the imported file.
    points: String,
    /// How many opening balances this import recorded on the ledger. Null for a dry run.
    recorded: Option<u64>,
    #[serde(flatten)]
    findings: Findings,
}

async fn import_opening_balances(
    context: &Context,
    args: BalancesFileArgs,
    dry_run: bool,
) -> Outcome {
    let mut balances = args.read_balances_file(context)?;

    let mut recorded = None;
    if !dry_run {
        let opened = balances.open(&args.till.open_till(context).await?).await;
        recorded = Some(
            opened
                .map_err(|error| import_failure(&args.file, error))?
                .recorded,
        );
        report_import_problems(context, &args.file, &balances.findings)?;
    }

    let (members, points) = balances.totals();
    context.format.print(
        &OpeningBalances {
            members,
            points,
            recorded,
            findings: balances.findings,
        },
        |done| {
            let dry_run = || {
                format!(
                    "{}dry run: nothing was sent",
                    describe_file_preview(&done.findings)
                )
            };
            let sent = recorded.map_or_else(dry_run, |count| format!("recorded now: {count}"));
            format!("members: {members}; points: {}\n{sent}", done.points)
        },
    )
}

async fn compare_balances_with_ledger(context: &Context, args: BalancesFileArgs) -> Outcome {
    let comparison = args
        .read_balances_file(context)?
        .compare(&args.till.open_till(context).await?)
        .await?;

    context.format.print(
        &comparison,
        |Comparison {
             equal,
             differences,
             linked,
             unlisted,
             ..
         }| {
            let mut lines = vec![format!(
                "equal: {equal}; different: {}; in wallets, not compared: {}",
                differences.len(),
                linked.len()
            )];
            lines.extend(differences.iter().map(|one| {
                format!(
                    "  member {:?}: {} in the file, {} on the ledger",
                    one.member, one.own, one.ledger
                )
            }));
            lines.extend(
                unlisted.iter().map(|points| {
                    format!("  {points} points are under numbers that the file lacks")
                }),
            );
            lines.join("\n")
        },
    )?;

    if comparison.differences.is_empty() && comparison.unlisted.is_none() {
        return Ok(());
    }
    Err(Failure::with_error_code("mismatch", "the file and the ledger differ")
        .hint("export the balances while the connector's queue is empty, and check its rejected sales"))
}

pub(crate) async fn run(context: &Context, command: ConnectorCommand) -> Outcome {
    match command {
        ConnectorCommand::Run(args) => run_connector(context, args).await,
        ConnectorCommand::Opening { balances, dry_run } => {
            import_opening_balances(context, balances, dry_run).await
        }
        ConnectorCommand::Compare(args) => compare_balances_with_ledger(context, args).await,
        ConnectorCommand::Profile { name } => {
            line(Profile::built_in(&name).unwrap_or_default().trim_end())
        }
    }
}

async fn run_connector(context: &Context, args: ConnectorArgs) -> Outcome {
    let ConnectorArgs {
        dir: directory,
        webhook_secret: file,
        listen,
        tls_cert,
        tls_key,
        till,
        ..
    } = args;

    let mut source = Source::default();
    source.profile = args.source.load_import_profile()?;
    source.public_url = args.public_url;
    source.notify_url = args.notify_url;
    source.members = args.members;

    let secret = wmall_runtime::text::read(&file)
        .map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))?;
    if secret.trim().len() < MIN_WEBHOOK_SECRET_BYTES {
        let why = format!(
            "the secret in {} has fewer than {MIN_WEBHOOK_SECRET_BYTES} bytes",
            file.display()
        );
        return Err(Failure::usage(why).hint("create one with `openssl rand -hex 32`"));
    }

    let tls = tls_cert.zip(tls_key).map(|(certificate, key)| TlsFiles {
        certificate,
        key,
        callers: None,
    });
    if tls.is_none() && !listen.ip().is_loopback() {
        return Err(
            Failure::usage(format!("member numbers would reach {listen} unencrypted"))
                .hint("add --tls-cert and --tls-key"),
        );
    }

    let scheme = if tls.is_some() { "https" } else { "http" };
    let options = ConnectorOptions {
        directory,
        listen,
        tls,
        webhook_secret: secret.trim().into(),
        per: args.source.per,
    };

    let stopped = |error: std::io::Error| Failure::local("cannot run the connector", &error);
    let connector = Connector::bind_to(till.open_till(context).await?, options, source)
        .await
        .map_err(stopped)?;
    line(&format!(
        "listening on {scheme}://{}/sales",
        connector.address().map_err(stopped)?
    ))?;

    connector.run().await.map_err(stopped)
}
