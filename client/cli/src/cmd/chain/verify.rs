//! `wmall chain verify`: checks an exported block or a proof file offline.

use std::io::Read;

use serde_json::Value;
use wmall_client::{Proven, verify_proof_file};

use super::export::{self, TrustRoot, VerifiedBlock};
use crate::cmd::prelude::*;

const MAX_PROOF_FILE_BYTES: u64 = 32 << 20;

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Height of the block to verify.
    #[arg(long, required_unless_present = "proof")]
    height: Option<u64>,
    /// Directory that `chain export` wrote the block to.
    #[arg(long, required_unless_present = "proof")]
    from: Option<PathBuf>,
    /// Proof file from the explorer or the wallet to verify, instead of a block.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["height", "from", "tx", "trust", "save"])]
    proof: Option<PathBuf>,
    /// Also check that the block contains the transaction with this id.
    #[arg(long, value_name = "ID")]
    tx: Option<Hex>,
    /// Genesis directory of the chain. [default: `genesis` in the client configuration]
    #[arg(long)]
    genesis: Option<PathBuf>,
    /// Checkpoint file written by an earlier --save. Verification starts from it instead of from the
    /// genesis.
    #[arg(long, value_name = "FILE")]
    trust: Option<PathBuf>,
    /// Save the checkpoint that proves the block to this file, for later use with --trust.
    #[arg(long, value_name = "FILE")]
    save: Option<PathBuf>,
}

/// The output of `wmall chain verify`: the verified block or, with `--proof`, what the proof file
/// proves.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Verified {
    #[expect(
        dead_code,
        reason = "`export` prints this form itself; the variant gives its schema"
    )]
    Block(VerifiedBlock),
    File {
        claims: Vec<Proven>,
    },
}

/// Appends one line for each text, number or flag in `value`. Account ids become addresses.
fn append_json_fields_as_lines(path: &str, value: &Value, out: &mut String) {
    const ACCOUNT_ID_FIELD_NAMES: [&str; 8] = [
        "account",
        "merchant",
        "issuer",
        "sender",
        "to",
        "from",
        "fee_payer",
        "arbiter",
    ];

    let child = |name: &dyn std::fmt::Display| {
        if path.is_empty() {
            name.to_string()
        } else {
            format!("{path}.{name}")
        }
    };
    let is_account = path
        .rsplit('.')
        .next()
        .is_some_and(|name| ACCOUNT_ID_FIELD_NAMES.contains(&name));

    match value {
        Value::Object(fields) => fields
            .iter()
            .for_each(|(name, field)| append_json_fields_as_lines(&child(name), field, out)),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .for_each(|(at, item)| append_json_fields_as_lines(&child(&at), item, out)),
        Value::Null => {}
        Value::String(text) => match text.parse::<wmall_ledger::AccountId>() {
            Ok(account) if is_account => *out += &format!("  {path}: {}\n", account.address()),
            _ => *out += &format!("  {path}: {}\n", text.escape_debug()),
        },
        other => *out += &format!("  {path}: {other}\n"),
    }
}

fn describe_proven_claim(
    Proven {
        claim,
        height,
        time_ms,
        value,
        ..
    }: &Proven,
) -> String {
    let claim = json!(claim);
    let (kind, subject) = claim
        .as_object()
        .and_then(|claim| claim.iter().next())
        .unzip();
    let absent = if value.is_null() {
        " does not exist"
    } else {
        ""
    };
    let mut text = format!(
        "proven at block {height}, {}: {}{absent}\n",
        format_timestamp(*time_ms),
        kind.map_or("", String::as_str)
    );

    subject
        .into_iter()
        .chain([value])
        .for_each(|value| append_json_fields_as_lines("", value, &mut text));
    text
}

fn check_file(context: &Context, file: &Path, genesis: Option<&Path>) -> Outcome {
    let genesis = export::load_genesis(context, genesis)?;
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file)
        .and_then(|file| file.take(MAX_PROOF_FILE_BYTES).read_to_end(&mut bytes));
    read.map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))?;

    let claims = verify_proof_file(&bytes, &genesis).map_err(|why| bad_proof_failure(file, why))?;
    let text = Vec::from_iter(claims.iter().map(describe_proven_claim)).join("\n")
        + "\nall claims are proven; amounts are in base units";
    context
        .format
        .print(&Verified::File { claims }, |_| text.clone())
}

pub(super) fn run(context: &Context, args: VerifyArgs) -> Outcome {
    let VerifyArgs {
        height,
        from,
        proof,
        tx,
        genesis,
        trust,
        save,
    } = args;
    match height.zip(from) {
        Some((height, from)) => export::verify_exported_block(
            context,
            height,
            &from,
            tx,
            &TrustRoot {
                genesis,
                checkpoint: trust,
            },
            save.as_deref(),
        ),
        None => check_file(context, &proof.unwrap_or_default(), genesis.as_deref()),
    }
}

pub(crate) fn bad_proof_failure(file: &Path, why: wmall_client::ChainError) -> Failure {
    let why = if let wmall_client::ChainError::NotProven(why) = why {
        why
    } else {
        why.to_string()
    };
    Failure::with_error_code("bad_proof", format!("{}: {why}", file.display()))
        .hint("get the file again, and check that the genesis is that of its chain")
}
