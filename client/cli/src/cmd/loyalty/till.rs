//! `wmall points import`, and the options and error reporting that all import commands share.

use std::io::Read;

use wmall_chain_runtime::result_code;
use wmall_client::{MallError, RecordError, Recording};
use wmall_till::{
    Columns, DecimalMark, Encoding, Export, ExportOptions, FileOptions, Findings, Lines, Per,
    Profile, Till, TillError, Totals,
};

use super::merchant::{MemberSecretArgs, MerchantArg, resolve_points_program};
use crate::cmd::chain::prelude::*;

const RETRY_HINT: &str = "run the same command again; rows that are recorded will not count twice";

/// The options that the importer and the connector share.
#[derive(Debug, Args)]
pub(crate) struct ImportSourceArgs {
    /// Amount of a sale that earns one point, such as 1.00. The remainder earns nothing.
    #[arg(long, value_name = "AMOUNT")]
    pub(super) per: Per,
    /// The kind of till: woocommerce, shopify, square, wechat, alipay, or a TOML file.
    #[arg(long, value_name = "NAME|FILE", default_value = "default")]
    profile: PathBuf,
}

impl ImportSourceArgs {
    pub(super) fn load_import_profile(&self) -> Outcome<Profile> {
        let name = self.profile.display().to_string();
        let text = Profile::built_in(&name).map_or_else(
            || wmall_runtime::text::read(&self.profile),
            |text| Ok(text.into()),
        );

        text.map_err(|why| why.to_string()).and_then(|text| text.parse()).map_err(|why| {
    Failure::with_error_code("bad_config", format!("the profile {name} cannot be used: {}", why.trim_end()))
      .hint("name woocommerce, shopify, square, wechat or alipay, or start a file with `wmall points connector profile default`")
  })
    }
}

/// Format options for a file whose decimal mark, encoding or sheet cannot be detected.
#[derive(Debug, Args)]
pub(crate) struct FileFormatArgs {
    /// Decimal mark of the numbers. [default: detected]
    #[arg(long, value_name = "MARK")]
    decimal: Option<DecimalMarkArg>,
    /// Encoding of a CSV file, such as utf-8, gbk, big5 or windows-1252. [default: detected]
    #[arg(long, value_name = "NAME")]
    encoding: Option<Encoding>,
    /// Sheet of an xlsx file. [default: the only one with data]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
}

impl FileFormatArgs {
    pub(crate) fn options(&self) -> FileOptions {
        let mut options = FileOptions::default();
        options.decimal = self.decimal.map(Into::into);
        options.encoding = self.encoding;
        options.sheet.clone_from(&self.sheet);
        options
    }
}

/// The merchant, and the keys that act for it.
#[derive(Debug, Args)]
pub(crate) struct TillArgs {
    /// Key file of the merchant, or of its till staff.
    #[arg(long, value_name = "FILE", env = "WMALL_KEY")]
    key: Option<PathBuf>,
    /// Symbol of the merchant's points, or its address. [default: the account of --key]
    #[arg(long, env = "WMALL_MERCHANT")]
    merchant: Option<MerchantArg>,
    #[command(flatten)]
    secret: MemberSecretArgs,
}

impl TillArgs {
    pub(super) async fn open_till(&self, context: &Context) -> Outcome<Till> {
        let missing = || {
            Failure::usage("no key is given")
                .hint("add --key with the key file of the merchant or its till")
        };
        let key = load_key_file(self.key.as_deref().ok_or_else(missing)?)?;

        let chain = context.chain_client()?;
        let program = resolve_points_program(&chain, self.merchant.as_ref(), Some(&key)).await?;
        Ok(Till {
            secret: self.secret.load_verified(&program, Some(&key))?,
            chain: chain.into(),
            key,
            program,
        })
    }
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum DecimalMarkArg {
    /// As in 1,234.50.
    #[value(alias = ".")]
    Point,
    /// As in 1.234,50.
    #[value(alias = ",")]
    Comma,
}

impl From<DecimalMarkArg> for DecimalMark {
    fn from(mark: DecimalMarkArg) -> Self {
        if matches!(mark, DecimalMarkArg::Point) {
            Self::Point
        } else {
            Self::Comma
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ImportArgs {
    /// CSV or xlsx file with the columns reference, member and amount, or `-` for stdin.
    file: PathBuf,
    /// Other names of the columns, such as reference=invoice,member=customer,amount=total.
    ///
    /// The other roles are status, type, refunded and sale. The name `none` ignores a column.
    #[arg(long, value_name = "ROLE=HEADER,...")]
    columns: Option<Columns>,
    /// Whether each row of a receipt has the amount of one item (sum), or the receipt's total (once).
    #[arg(long, value_name = "sum|once")]
    lines: Option<Lines>,
    #[command(flatten)]
    format: FileFormatArgs,
    #[command(flatten)]
    source: ImportSourceArgs,
    /// Show how the file is read, and all its bad rows, without contacting the chain.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    till: TillArgs,
}

/// The result of an import.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Imported {
    #[serde(flatten)]
    totals: Totals,
    /// The rows that this import recorded on the ledger. Null for a dry run.
    recorded: Option<u64>,
    /// The rows that were already recorded on the ledger before this import.
    already_recorded: Option<u64>,
    /// Rows whose status is void or unpaid.
    not_paid: u64,
    /// The file's columns that the import ignores.
    ignored_columns: Vec<String>,
    #[serde(flatten)]
    findings: Findings,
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
            Some((recorded, before)) => {
                format!("recorded now: {recorded}; recorded before: {before}")
            }
            None => format!(
                "{}dry run: nothing was sent",
                describe_file_preview(&self.findings)
            ),
        };
        let not_paid = self.not_paid;
        let ignored = if self.ignored_columns.is_empty() {
            String::new()
        } else {
            format!("ignored columns: {:?}\n", self.ignored_columns)
        };

        format!(
            "rows: {rows}; members: {members}\n  awards: {awards}, of {points_awarded} points\n  reversals: {reversals}, of \
             {points_reversed} points\n  without a member: {without_member}\n  below one point: {without_points}\n  \
             duplicates: {duplicates}\n  void or unpaid: {not_paid}\n{ignored}{sent}"
        )
    }
}

pub(crate) fn import_failure(file: &Path, error: TillError) -> Failure {
    let why = format!("{}, {error}", file.display());
    match error {
        TillError::Invalid { hint, .. } => {
            Failure::with_error_code("invalid_file", format!("{why}; nothing was sent")).hint(hint)
        }
        TillError::Conflict { .. } => Failure::with_error_code("reference_used", why).hint(
            "use the --per and --columns of the first import, or give the row a new reference",
        ),
        TillError::Ledger {
            source: RecordError::Chain(error),
            ..
        } => Failure::from(error).hint(RETRY_HINT),
        TillError::Ledger { source, .. } => {
            let code = if let RecordError::Rejected { code, .. } = source {
                code
            } else {
                0
            };
            Failure::from_result_code(code, why)
                .hint(format!("{}; then {RETRY_HINT}", result_code(code).hint))
        }
        TillError::Listing {
            source: MallError::Send(failed),
            ..
        } => Failure::from(failed.error).hint(RETRY_HINT),
        TillError::Listing { source, .. } => {
            let code = if let MallError::Rejected { code, .. } = source {
                code
            } else {
                0
            };
            Failure::from_result_code(code, why)
                .hint(format!("{}; then {RETRY_HINT}", result_code(code).hint))
        }
        TillError::Store { source, .. } => Failure::from(source),
        TillError::Io(error) => Failure::local(format!("cannot import {}", file.display()), &error),
    }
}

/// Describes how a file was parsed: its encoding and its first rows.
pub(crate) fn describe_file_preview(findings: &Findings) -> String {
    let rows = String::from_iter(findings.preview.iter().map(|row| format!("  {row}\n")));
    format!(
        "read as {}{}\n{rows}",
        findings.encoding.unwrap_or("xlsx"),
        if rows.is_empty() {
            ""
        } else {
            ", starting with:"
        }
    )
}

/// Prints an import's warnings. Fails with a list of the bad rows, if there are any.
pub(crate) fn report_import_problems(
    context: &Context,
    file: &Path,
    findings: &Findings,
) -> Outcome {
    let bad = &findings.bad_rows;
    // With JSON output, a failure must be the only text on stderr, so the warnings are omitted.
    if bad.count == 0 || context.format != crate::format::Format::Json {
        findings
            .warnings
            .iter()
            .for_each(|warning| context.print_notice(format!("warning: {warning}")));
    }

    let Some(first) = bad.rows.first() else {
        return Ok(());
    };

    let outcome = if first.result.is_some() {
        "all other rows are recorded"
    } else {
        "nothing was sent"
    };
    let rows = Vec::from_iter(
        bad.rows
            .iter()
            .map(|row| format!("line {}: {}", row.line, row.reason)),
    )
    .join("\n  ");
    let why = match bad.count {
        1 => format!("{}, {rows}; {outcome}", file.display()),
        count => format!(
            "{} has {count} bad rows; {outcome}\n  {rows}",
            file.display()
        ),
    };

    let hints = std::collections::BTreeSet::from_iter(bad.rows.iter().map(|row| row.hint));
    let failure = match first.result {
        Some(code) => Failure::from_result_code(code, why),
        None => Failure::with_error_code("invalid_file", why),
    };
    Err(failure.hint(Vec::from_iter(hints).join("; ")))
}

/// Opens a file to import, or stdin for `-`.
pub(crate) fn open_input(file: &Path) -> Outcome<Box<dyn Read>> {
    Ok(match file == Path::new("-") {
        true => Box::new(std::io::stdin()),
        false => {
            Box::new(std::fs::File::open(file).map_err(|error| import_failure(file, error.into()))?)
        }
    })
}

pub(crate) async fn import_sales_file(context: &Context, args: ImportArgs) -> Outcome {
    let failed = |error| import_failure(&args.file, error);
    let input = open_input(&args.file)?;

    let mut options = ExportOptions::default();
    options.profile = args.source.load_import_profile()?;
    options.columns = args.columns.unwrap_or_default();
    options.lines = args.lines;
    options.file = args.format.options();
    let mut export = Export::inspect(input, &options, args.source.per).map_err(failed)?;

    if args.dry_run
        && export.findings.bad_rows.count > 0
        && context.format != crate::format::Format::Json
    {
        context.print_notice(format!(
            "{}ignored columns: {:?}",
            describe_file_preview(&export.findings),
            export.ignored_columns
        ));
    }
    if args.dry_run || export.findings.bad_rows.count > 0 {
        report_import_problems(context, &args.file, &export.findings)?;
    }

    let totals = export.totals;
    let mut sent = None;
    if !args.dry_run {
        let till = args.till.open_till(context).await?;
        let bar = indicatif::ProgressBar::new(totals.awards + totals.reversals);
        if context.quiet {
            bar.set_draw_target(indicatif::ProgressDrawTarget::hidden());
        }

        let result = export
            .record(&till, |done: Recording| {
                bar.set_position(done.recorded + done.repeated)
            })
            .await;
        bar.finish_and_clear();

        let (recording, rejected) = result.map_err(failed)?;
        export.findings.bad_rows = rejected;
        report_import_problems(context, &args.file, &export.findings)?;
        sent = Some(recording);
    }

    let (recorded, already_recorded) = sent.map(|sent| (sent.recorded, sent.repeated)).unzip();
    let Export {
        findings,
        ignored_columns,
        not_paid,
        ..
    } = export;
    context.format.print(
        &Imported {
            totals,
            recorded,
            already_recorded,
            not_paid,
            ignored_columns,
            findings,
        },
        Imported::describe,
    )
}
