//! `chain export` and `chain verify` save a block with its proof and verify it offline. `chain audit`
//! verifies a range of blocks.
//!
//! An export consists of two files. `block-H.bin` contains the block and the proof that links it to a
//! certified checkpoint. `epochs.bin` contains the checkpoints that lead from the genesis to the validator
//! set that signed it.

use wmall_archive::FinalBlock;
use wmall_chain_api::GenesisFiles;
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode, encode};
use wmall_rbft::{ChainId, Digest, Epoch, Zip215};

use crate::cmd::files::create_directory;
use crate::cmd::prelude::*;
use crate::progress::ProgressDisplay;

const EPOCHS_FILE: &str = "epochs.bin";

/// Root of trust for a verification: the genesis, or a checkpoint saved by an earlier verification.
pub(crate) struct TrustRoot {
    pub(crate) genesis: Option<PathBuf>,
    pub(crate) checkpoint: Option<PathBuf>,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct VerifiedBlock {
    height: u64,
    hash: Hex,
    epoch: u64,
    transactions: usize,
    /// Result code of the transaction given with `--tx`; null without that option.
    code: Option<u16>,
}

fn block_file_name(height: u64) -> String {
    format!("block-{height}.bin")
}

fn write_unless_key_file(path: &Path, bytes: &[u8]) -> Outcome {
    wmall_runtime::key_material::protect(path)
        .and_then(|()| std::fs::write(path, bytes))
        .map_err(|e| Failure::local(format!("cannot write {}", path.display()), &e))
}

fn bad_proof_failure(why: impl ToString) -> Failure {
    Failure::with_error_code("bad_proof", why.to_string())
}

pub(crate) async fn export_block(chain: &ChainClient, height: u64, dir: &Path) -> Outcome {
    let (block, epochs) = chain.export(height).await?;
    create_directory(dir)?;
    write_unless_key_file(&dir.join(block_file_name(height)), &encode(&block))?;
    write_unless_key_file(&dir.join(EPOCHS_FILE), &encode(&epochs))?;

    line(&format!(
        "{}: verify it with `wmall chain verify --height {height} --from {}`",
        dir.join(block_file_name(height)).display(),
        dir.display()
    ))
}

/// Loads the genesis from `directory`, or by default from the directory in the client's
/// configuration.
pub(crate) fn load_genesis(
    context: &Context,
    directory: Option<&Path>,
) -> Outcome<wmall_ledger::Genesis> {
    let no_chain = || {
        Failure::usage("the client configuration has no chain")
            .hint("pass the genesis directory with `--genesis`")
    };
    let directory = match directory {
        Some(directory) => directory.into(),
        None => context.client_config()?.chain.ok_or_else(no_chain)?.genesis,
    };

    GenesisFiles::new(&directory)
        .load()
        .map_err(|e| Failure::local("cannot load the genesis", &e))
}

/// Builds a light client for epoch `until` by following the last checkpoint of each earlier epoch. Later
/// checkpoints, which a newer export to the same directory may have added, are ignored.
fn light_client_for_epoch(
    context: &Context,
    trust: &TrustRoot,
    epochs: &[CertifiedCheckpoint],
    until: Epoch,
) -> Outcome<LightClient> {
    let (mut client, from) = match &trust.checkpoint {
        Some(file) => {
            let (chain, known): (Digest, CertifiedCheckpoint) =
                decode(&read(file)?).map_err(bad_proof_failure)?;
            let epoch = known.checkpoint.epoch;
            (
                LightClient::trusting(ChainId(chain), &known.checkpoint)
                    .map_err(bad_proof_failure)?,
                epoch.0,
            )
        }
        None => {
            let genesis = load_genesis(context, trust.genesis.as_deref())?;
            (LightClient::new(&genesis).map_err(bad_proof_failure)?, 0)
        }
    };

    for end in epochs
        .iter()
        .filter(|end| (from..until.0).contains(&end.checkpoint.epoch.0))
    {
        client.follow(end, &Zip215).map_err(bad_proof_failure)?;
    }
    Ok(client)
}

pub(crate) fn verify_exported_block(
    context: &Context,
    height: u64,
    from: &Path,
    tx: Option<Hex>,
    trust: &TrustRoot,
    save: Option<&Path>,
) -> Outcome {
    let found: FinalBlock =
        decode(&read(&from.join(block_file_name(height)))?).map_err(bad_proof_failure)?;
    let epochs: Vec<CertifiedCheckpoint> =
        decode(&read(&from.join(EPOCHS_FILE))?).map_err(bad_proof_failure)?;

    let client =
        light_client_for_epoch(context, trust, &epochs, found.checkpoint.checkpoint.epoch)?;
    found.check(&client, &Zip215).map_err(bad_proof_failure)?;
    let header = &found.block.header;
    if header.sequence.0 != height {
        return Err(bad_proof_failure(format!(
            "the file contains block {}, not the requested block",
            header.sequence
        )));
    }

    let receipts = &found.block.receipts;
    let code = match tx {
        Some(id) => {
            let receipt = receipts.iter().find(|receipt| Hex::from(receipt.id) == id);
            Some(
                receipt
                    .ok_or_else(|| {
                        bad_proof_failure(format!("transaction {id} is not in the block"))
                    })?
                    .code,
            )
        }
        None => None,
    };

    if let Some(file) = save {
        write_unless_key_file(file, &encode(&(client.chain().0, &found.checkpoint)))?;
    }

    let verified = VerifiedBlock {
        height,
        hash: header.hash().into(),
        epoch: header.epoch.0,
        transactions: receipts.len(),
        code,
    };
    context.format.print(&verified, |v| {
        let of_it = v.code.map_or(String::new(), |code| {
            format!("; the transaction's result code is {code}")
        });
        format!(
            "proven: block {} has hash {} and {} transactions{of_it}",
            v.height, v.hash, v.transactions
        )
    })
}

pub(crate) async fn audit_block_range(
    context: &Context,
    chain: &ChainClient,
    from: u64,
    to: Option<u64>,
    trust: Option<PathBuf>,
) -> Outcome {
    let trusted = match trust {
        Some(file) => Some(
            decode::<(Digest, CertifiedCheckpoint)>(&read(&file)?)
                .map_err(bad_proof_failure)?
                .1
                .checkpoint,
        ),
        None => None,
    };

    let to = match to {
        Some(to) => to,
        None => {
            // Connect first, so that the user sees the connection error if no validator responds.
            // The code below discards such errors.
            chain.any().await?;
            let all = chain
                .statuses()
                .await
                .into_iter()
                .filter_map(|(_, status)| status.ok());
            all.map(|status| status.final_height).max().unwrap_or(0)
        }
    };
    if !(1..=to).contains(&from) {
        return Err(Failure::usage(format!(
            "there are no blocks from {from} to {to}"
        )));
    }

    let progress = ProgressDisplay::new(
        "blocks",
        (to - from).saturating_add(1),
        false,
        context.quiet,
    );
    let audited = chain
        .audit(from..=to, trusted.as_ref(), &progress.callback())
        .await?;

    match chain.broken_invariant().await {
        Ok(None) => {
            context.print_notice("a validator reports that the invariants of all modules hold")
        }
        Ok(Some(broken)) => {
            return Err(Failure::with_error_code(
                "corrupt",
                format!("the blocks are verified, but the books are wrong: {broken}"),
            )
            .hint("audit another validator, and report this to the council"));
        }
        Err(why) => eprintln!("warning: the modules' invariants were not checked: {why}"),
    }

    context.format.print(&audited, |sum| {
        format!(
            "{} blocks with {} transactions, all verified",
            sum.blocks, sum.transactions
        )
    })
}
