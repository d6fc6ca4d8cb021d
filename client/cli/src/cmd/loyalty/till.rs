//! `wmall points import` and `wmall points connector`.

use std::io::Read;
use std::net::SocketAddr;

use wmall_chain_runtime::result_code;
use wmall_client::{MallError, RecordError, Recording};
use wmall_runtime::tls::TlsFiles;
use wmall_till::{Columns, Connector, ConnectorOptions, DecimalMark, Export, Per, Till, TillError, Totals};

use super::merchant::{MerchantOf, SecretArgs, program_of};
use crate::cmd::chain::prelude::*;

const MIN_WEBHOOK_SECRET: usize = 16;
const AGAIN: &str = "run the same command again; rows that are recorded will not count twice";

/// The options that the importer and the connector share.
#[derive(Debug, Args)]
pub(crate) struct TillArgs {
    /// Amount of a sale that earns one point, such as 1.00. The remainder earns nothing.
    #[arg(long, value_name = "AMOUNT")]
    per: Per,
    /// Key file of the merchant, or of its till staff.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    key: Option<PathBuf>,
    /// Symbol of the merchant's points, or its address. [default: the account of --key]
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantOf>,
    #[command(flatten)]
    secret: SecretArgs,
}

impl TillArgs {
    async fn till(&self, context: &Context) -> Outcome<Till> {
        let missing = || {
            Failure::usage("no key is given").hint("add --key with the key file of the merchant or its till")
        };
        let key = load(self.key.as_deref().ok_or_else(missing)?)?;
        let chain = context.chain()?;
        let program = program_of(&chain, self.merchant.as_ref(), Some(&key)).await?;
        Ok(Till { secret: self.secret.checked(&program, Some(&key))?, chain: chain.into(), key, program })
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Mark {
    /// As in 1,234.50.
    #[value(alias = ".")]
    Point,
    /// As in 1.234,50.
    #[value(alias = ",")]
    Comma,
}

impl From<Mark> for DecimalMark {
    fn from(mark: Mark) -> Self {
        if matches!(mark, Mark::Point) { Self::Point } else { Self::Comma }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// CSV file with the columns reference, member and amount, or `-` for stdin.
    file: PathBuf,
    /// Other names of the columns, such as reference=invoice,member=customer,amount=total.
    #[arg(long, value_name = "ROLE=HEADER,...")]
    columns: Option<Columns>,
    /// Decimal mark of the amounts. [default: detected]
    #[arg(long, value_name = "MARK")]
    decimal: Option<Mark>,
    /// Check the file and show its totals, without contacting the chain.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    till: TillArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectorCommand {
    /// Accept signed webhooks, queue them on disk, and record them on the ledger.
    ///
    /// docs/guides/till.md describes the requests. Stopping or killing the connector loses no accepted sale.
    #[command(
        after_help = "wmall points connector run --key shop.key --per 1.00 --dir queue --webhook-secret webhook.secret"
    )]
    Run(ConnectorArgs),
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
    #[command(flatten)]
    till: TillArgs,
}

/// The result of an import.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Imported {
    #[serde(flatten)]
    totals: Totals,
    /// Rows that this run recorded. Null for a dry run.
    recorded: Option<u64>,
    /// Rows that had been recorded before.
    already_recorded: Option<u64>,
}

impl Imported {
    fn describe(&self) -> String {
        let Totals {
            rows,
            without_member,
            duplicates,
            without_points,
            awards,
            reversals,
            members,
            points_awarded,
            points_reversed,
        } = self.totals;
        let sent = match self.recorded.zip(self.already_recorded) {
            Some((recorded, before)) => format!("recorded now: {recorded}; recorded before: {before}"),
            None => "dry run: nothing was sent".into(),
        };
        format!(
            "rows: {rows}; members: {members}\n  awards: {awards}, of {points_awarded} points\n  reversals: {reversals}, of \
             {points_reversed} points\n  without a member: {without_member}\n  below one point: {without_points}\n  \
             duplicates: {duplicates}\n{sent}"
        )
    }
}

pub(crate) fn failure(file: &Path, error: TillError) -> Failure {
    let why = format!("{}, {error}", file.display());
    match error {
        TillError::Invalid { hint, .. } => {
            Failure::check("invalid_file", format!("{why}; nothing was sent")).hint(hint)
        }
        TillError::Conflict { .. } => Failure::check("reference_used", why)
            .hint("use the --per and --columns of the first import, or give the row a new reference"),
        TillError::Ledger { source: RecordError::Chain(error), .. } => Failure::from(error).hint(AGAIN),
        TillError::Ledger { source, .. } => {
            let code = if let RecordError::Rejected { code, .. } = source { code } else { 0 };
            Failure::of_result(code, why).hint(format!("{}; then {AGAIN}", result_code(code).hint))
        }
        TillError::Listing { source: MallError::Send(failed), .. } => Failure::from(failed.error).hint(AGAIN),
        TillError::Listing { source, .. } => {
            let code = if let MallError::Rejected { code, .. } = source { code } else { 0 };
            Failure::of_result(code, why).hint(format!("{}; then {AGAIN}", result_code(code).hint))
        }
        TillError::Store { source, .. } => Failure::from(source),
        TillError::Io(error) => Failure::local(format!("cannot import {}", file.display()), &error),
    }
}

/// Opens a file to import, or stdin for `-`.
pub(crate) fn open(file: &Path) -> Outcome<Box<dyn Read>> {
    Ok(match file == Path::new("-") {
        true => Box::new(std::io::stdin()),
        false => Box::new(std::fs::File::open(file).map_err(|error| failure(file, error.into()))?),
    })
}

pub(crate) async fn import(context: &Context, args: ImportArgs) -> Outcome {
    let failed = |error| failure(&args.file, error);
    let input = open(&args.file)?;
    let mark = args.decimal.map(Into::into);
    let mut export =
        Export::read(input, &args.columns.unwrap_or_default(), mark, args.till.per).map_err(failed)?;
    let totals = export.totals;
    let mut sent = None;
    if !args.dry_run {
        let till = args.till.till(context).await?;
        let bar = indicatif::ProgressBar::new(totals.awards + totals.reversals);
        if context.quiet {
            bar.set_draw_target(indicatif::ProgressDrawTarget::hidden());
        }
        let result =
            export.send(&till, |done: Recording| bar.set_position(done.recorded + done.repeated)).await;
        bar.finish_and_clear();
        sent = Some(result.map_err(failed)?);
    }
    let (recorded, already_recorded) = sent.map(|sent| (sent.recorded, sent.repeated)).unzip();
    context.format.print(&Imported { totals, recorded, already_recorded }, Imported::describe)
}

pub(crate) async fn connect(context: &Context, args: ConnectorArgs) -> Outcome {
    let ConnectorArgs { dir: directory, webhook_secret: file, listen, tls_cert, tls_key, till } = args;
    let secret = wmall_runtime::text::read(&file)
        .map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))?;
    if secret.trim().len() < MIN_WEBHOOK_SECRET {
        let why = format!("the secret in {} has fewer than {MIN_WEBHOOK_SECRET} bytes", file.display());
        return Err(Failure::usage(why).hint("create one with `openssl rand -hex 32`"));
    }
    let tls = tls_cert.zip(tls_key).map(|(certificate, key)| TlsFiles { certificate, key, callers: None });
    if tls.is_none() && !listen.ip().is_loopback() {
        return Err(Failure::usage(format!("member numbers would reach {listen} unencrypted"))
            .hint("add --tls-cert and --tls-key"));
    }
    let scheme = if tls.is_some() { "https" } else { "http" };
    let options =
        ConnectorOptions { directory, listen, tls, webhook_secret: secret.trim().into(), per: till.per };
    let stopped = |error: std::io::Error| Failure::local("cannot run the connector", &error);
    let connector = Connector::bind(till.till(context).await?, options).await.map_err(stopped)?;
    line(&format!("listening on {scheme}://{}/sales", connector.address().map_err(stopped)?))?;
    connector.run().await.map_err(stopped)
}
