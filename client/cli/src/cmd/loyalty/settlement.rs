//! `wmall settlement`: moves a merchant's deposit, and shows, exports and disputes its statements.

use serde_json::Value;
use wmall_chain_api::GenesisFiles;
use wmall_chain_runtime::members::Member;
use wmall_chain_runtime::queries;
use wmall_chain_runtime::settlement::{Act, Deposit, Statement};
use wmall_client::StatementProof;
use wmall_ledger::{decode, encode};

use super::merchant::{MerchantActionArgs, MerchantArg, parse_point_amount};
use super::statement::ShownSettlement;
use crate::cmd::chain::amount::shown_currency;
use crate::cmd::chain::prelude::*;

/// The first bytes of a proof file.
const PROOF_FILE_MAGIC: &[u8] = b"wmall statement proof 1\n";

#[derive(Debug, Args)]
pub(crate) struct DepositTransferArgs {
    /// Amount of POINT, such as 12.50.
    #[arg(long, value_parser = parse_point_amount)]
    amount: u64,
    /// Your own id for the payment. It counts once, so running the command again is safe.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    #[command(flatten)]
    acting: MerchantActionArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SettlementCommand {
    /// Pay POINT from your account into the merchant's deposit. The first payment starts its first period.
    #[command(after_help = "wmall settlement deposit --key shop.key --amount 5000")]
    Deposit(DepositTransferArgs),
    /// Pay POINT from the excess of the deposit to the merchant's account.
    #[command(after_help = "wmall settlement withdraw --key shop.key --amount 100")]
    Withdraw(DepositTransferArgs),
    /// List a merchant's statements, as one validator reports them.
    #[command(after_help = "wmall settlement ls TEA")]
    Ls {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
    },
    /// Show a statement, verified by a proof.
    #[command(after_help = "wmall settlement show TEA --period 1")]
    Show {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// Number of the period. [default: the open one]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        period: Option<u32>,
    },
    /// Save a closed statement as CSV or JSON, and its proof in FILE.proof.
    #[command(after_help = "wmall settlement export TEA --period 1 -O march.csv")]
    Export {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// Number of the period. [default: the last closed one]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        period: Option<u32>,
        /// File to write. Its name ends in .csv or .json.
        #[arg(short = 'O', long, value_name = "FILE")]
        out: PathBuf,
        /// Include the movements of the points and the liability. Verifying such a file needs release 0.3.0.
        #[arg(long)]
        points: bool,
    },
    /// Check an exported statement against its proof, offline.
    #[command(after_help = "wmall settlement verify march.csv")]
    Verify {
        /// File that `settlement export` wrote. FILE.proof must be next to it.
        file: PathBuf,
        /// Genesis directory of the chain. [default: `genesis` in the client configuration]
        #[arg(long)]
        genesis: Option<PathBuf>,
    },
    /// As a merchant, object to a closed statement. Its payment then waits for an arbiter.
    #[command(after_help = "wmall settlement dispute --key shop.key --period 1 --reason fee")]
    Dispute {
        /// Number of the period.
        #[arg(long, value_name = "N")]
        period: u32,
        /// The objection, in up to 256 bytes. It is public.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        #[command(flatten)]
        acting: MerchantActionArgs,
    },
    /// List up to 256 statements that wait for an arbiter.
    #[command(after_help = "wmall settlement disputes")]
    Disputes,
    /// As an arbiter, decide a dispute. The statement is then paid.
    #[command(
        after_help = "wmall settlement rule --key arbiter.key TEA --period 1 --refund 1.20 --reason agreed"
    )]
    Rule {
        /// Symbol of the merchant's points, or its address.
        merchant: MerchantArg,
        /// Number of the period.
        #[arg(long, value_name = "N")]
        period: u32,
        /// The part of the statement's fee to return to the deposit, in POINT; 0 rejects the objection.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_point_amount)]
        refund: u64,
        /// The explanation, in up to 256 bytes. It is public.
        #[arg(long, value_name = "TEXT")]
        reason: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
}

/// Returns a merchant's member record and deposit. Fails if the merchant has not made a deposit
/// yet.
async fn fetch_member_and_deposit(
    chain: &ChainClient,
    merchant: &MerchantArg,
) -> Outcome<(Member, Deposit)> {
    let member = chain
        .member(&merchant.resolve_account(chain).await?)
        .await?;
    let missing = || {
        Failure::with_error_code("not_found", "the merchant has no statements")
            .hint("it joins with `wmall settlement deposit`")
    };
    let deposit = chain.deposit(&member).await?.ok_or_else(missing)?;
    Ok((member, deposit))
}

async fn list_statements(
    context: &Context,
    chain: &ChainClient,
    merchant: &MerchantArg,
) -> Outcome {
    let (member, deposit) = fetch_member_and_deposit(chain, merchant).await?;

    let currency = shown_currency(chain).await;
    let row = |shown: &ShownSettlement| shown.table_row(currency.as_ref());

    let mut listing = PagedListing::new(context.format, ShownSettlement::TABLE_COLUMNS);
    let mut from = 1;
    while from < deposit.open.number {
        let query = queries::Statements {
            merchant: member.account,
            from,
        };
        let mut page: Vec<Statement> = chain.run_query(query).await?;
        page.retain(|statement| (from..deposit.open.number).contains(&statement.period.number));

        listing.print_page(&Vec::from_iter(page.iter().map(ShownSettlement::from)), row)?;
        from = page.last().map_or(u32::MAX, |last| last.period.number + 1);
    }

    listing.print_page(&[ShownSettlement::from(&deposit.open)], row)?;
    listing.end()
}

fn proof_path(file: &Path) -> PathBuf {
    file.with_added_extension("proof")
}

/// Renders a statement in the format that the file's name calls for.
fn render_statement(file: &Path, shown: &ShownSettlement) -> Outcome<Vec<u8>> {
    let rendered = match file
        .extension()
        .unwrap_or_default()
        .to_ascii_lowercase()
        .to_str()
    {
        Some("csv") => shown.to_csv(),
        Some("json") => serde_json::to_string_pretty(shown)
            .map(|text| (text + "\n").into_bytes())
            .map_err(Into::into),
        _ => {
            return Err(Failure::usage(format!(
                "the name {} does not end in .csv or .json",
                file.display()
            )));
        }
    };
    rendered.map_err(|e| Failure::local("cannot format the statement", &e))
}

async fn export_statement(
    context: &Context,
    chain: &ChainClient,
    merchant: &MerchantArg,
    period: Option<u32>,
    with_points: bool,
    out: &Path,
) -> Outcome {
    let (member, Deposit { open, .. }) = fetch_member_and_deposit(chain, merchant).await?;
    let period = period.unwrap_or(open.number.saturating_sub(1).max(1));
    if period >= open.number {
        let hint = format!(
            "period {} closes at {}; `wmall settlement show` shows it now",
            open.number,
            format_timestamp(open.until_ms)
        );
        return Err(Failure::with_error_code(
            "not_found",
            format!("statement {period} is not closed yet"),
        )
        .hint(hint));
    }

    let proof = chain.statement_proof(&member, period).await?;
    let liability_proof = if with_points {
        chain.liability_proof(&member, period).await?
    } else {
        None
    };
    let content = render_statement(
        out,
        &verify_statement(chain.genesis(), &proof, liability_proof.as_ref())?.0,
    )?;

    if out.is_file() && !proof_path(out).exists() {
        return Err(Failure::usage(format!(
            "{} exists and is not an export, so it was not overwritten",
            out.display()
        )));
    }

    replace_file_atomically(
        &proof_path(out),
        &[
            PROOF_FILE_MAGIC,
            &encode(&proof),
            &liability_proof.as_ref().map(encode).unwrap_or_default(),
        ]
        .concat(),
    )?;
    replace_file_atomically(out, &content)?;

    context.print_notice(format!(
        "saved statement {period} in {}, and its proof in {}",
        out.display(),
        proof_path(out).display()
    ));
    Ok(())
}

fn verify_exported_statement(context: &Context, file: &Path, genesis: Option<PathBuf>) -> Outcome {
    let genesis = match genesis {
        Some(directory) => GenesisFiles::new(&directory)
            .load()
            .map_err(|e| Failure::bad_config(&directory, &e))?,
        None => context
            .chain_client()
            .map_err(|failure| failure.hint("name the genesis with --genesis"))?
            .genesis()
            .clone(),
    };

    let corrupt = |why: String| {
        Failure::with_error_code("corrupt", why)
            .hint("get the original files, or export the statement again")
    };
    let decode_with_liability = |bytes: &[u8]| {
        decode(bytes)
            .ok()
            .map(|(proof, liability_proof)| (proof, Some(liability_proof)))
    };
    let proof: Option<(StatementProof, Option<StatementProof>)> = read(&proof_path(file))?
        .strip_prefix(PROOF_FILE_MAGIC)
        .and_then(|bytes| {
            decode_with_liability(bytes).or_else(|| Some((decode(bytes).ok()?, None)))
        });
    let (proof, liability_proof) = proof.ok_or_else(|| {
        corrupt(format!(
            "{} is not a statement's proof",
            proof_path(file).display()
        ))
    })?;

    let (shown, height) = verify_statement(&genesis, &proof, liability_proof.as_ref())
        .map_err(|error| corrupt(format!("the proof is not valid for this chain: {error}")))?;

    let expected = String::from_utf8_lossy(&render_statement(file, &shown)?)
        .trim_start_matches('\u{feff}')
        .to_string();
    let found = wmall_runtime::text::read(file)
        .map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))?;

    // Tolerate changes to line endings and to the formatting of JSON.
    let as_json = |text: &str| serde_json::from_str::<Value>(text).ok();
    if !found.trim_end().lines().eq(expected.trim_end().lines())
        && as_json(&found).is_none_or(|found| Some(found) != as_json(&expected))
    {
        return Err(corrupt(format!(
            "{} differs from the statement that its proof contains",
            file.display()
        )));
    }

    context.print_notice(format!("verified: the statement is as of block {height}"));
    context.format.print(&shown, |shown| shown.describe(None))
}

pub(crate) async fn run(context: &Context, command: SettlementCommand) -> Outcome {
    let chain = match command {
        SettlementCommand::Verify { file, genesis } => {
            return verify_exported_statement(context, &file, genesis);
        }
        _ => &context.chain_client()?,
    };

    let (act, args) = match command {
        SettlementCommand::Verify { .. } => return Ok(()),
        SettlementCommand::Ls { merchant } => {
            return list_statements(context, chain, &merchant).await;
        }
        SettlementCommand::Export {
            merchant,
            period,
            out,
            points,
        } => {
            return export_statement(context, chain, &merchant, period, points, &out).await;
        }
        SettlementCommand::Show { merchant, period } => {
            let (member, Deposit { mut open, .. }) =
                fetch_member_and_deposit(chain, &merchant).await?;
            let shown = match period.filter(|period| *period != open.number) {
                Some(period) => {
                    let liability_proof = chain.liability_proof(&member, period).await?;
                    verify_statement(
                        chain.genesis(),
                        &chain.statement_proof(&member, period).await?,
                        liability_proof.as_ref(),
                    )?
                    .0
                }
                None => {
                    // Add the statement lines for the merchant's shop sales. Only the merchant may
                    // query them while the period is open, so omit them if the query fails.
                    let sales = chain
                        .run_query(queries::Sales {
                            merchant: member.account,
                        })
                        .await;
                    open.lines.extend(sales.unwrap_or_default());
                    ShownSettlement::from(&open)
                        .with_points_liability(chain.liability(&member).await.ok().flatten())
                }
            };

            let currency = shown_currency(chain).await;
            return context
                .format
                .print(&shown, |shown| shown.describe(currency.as_ref()));
        }
        SettlementCommand::Disputes => {
            let disputed: Vec<Statement> = chain.run_query(queries::DisputedStatements {}).await?;
            let currency = shown_currency(chain).await;
            let row = |(shown, statement): (&ShownSettlement, &Statement)| {
                [
                    shown.table_row(currency.as_ref()),
                    vec![statement.period.merchant.address()],
                ]
                .concat()
            };
            return context.format.print(
                &Vec::from_iter(disputed.iter().map(ShownSettlement::from)),
                |all| {
                    format_table(
                        &[ShownSettlement::TABLE_COLUMNS, &["account"]].concat(),
                        all.iter().zip(&disputed).map(row),
                    )
                },
            );
        }
        SettlementCommand::Deposit(DepositTransferArgs {
            amount,
            reference,
            acting,
        }) => {
            let merchant = acting.resolve_merchant(chain).await?;
            let reference = reference.unwrap_or_default();
            (
                Act::Deposit {
                    merchant,
                    units: amount,
                    reference,
                },
                acting.execute,
            )
        }
        SettlementCommand::Withdraw(DepositTransferArgs {
            amount,
            reference,
            acting,
        }) => {
            let merchant = acting.resolve_merchant(chain).await?;
            let reference = reference.unwrap_or_default();
            (
                Act::Withdraw {
                    merchant,
                    units: amount,
                    reference,
                },
                acting.execute,
            )
        }
        SettlementCommand::Dispute {
            period,
            reason,
            acting,
        } => (
            Act::Dispute {
                merchant: acting.resolve_merchant(chain).await?,
                period,
                reason,
            },
            acting.execute,
        ),
        SettlementCommand::Rule {
            merchant,
            period,
            refund,
            reason,
            execute,
        } => (
            Act::Rule {
                merchant: merchant.resolve_account(chain).await?,
                period,
                refund,
                reason,
            },
            execute,
        ),
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}

/// Verifies the proof of a closed statement, and the proof of its points liability if given.
/// Returns the statement and the height of its proof.
fn verify_statement(
    genesis: &wmall_ledger::Genesis,
    proof: &StatementProof,
    liability_proof: Option<&StatementProof>,
) -> Result<(ShownSettlement, u64), wmall_client::ChainError> {
    let (statement, height) = proof.verify(genesis)?;
    let liability = liability_proof
        .map(|liability_proof| proof.verify_liability(genesis, liability_proof))
        .transpose()?;
    Ok((
        ShownSettlement::from(&statement).with_points_liability(liability),
        height,
    ))
}
