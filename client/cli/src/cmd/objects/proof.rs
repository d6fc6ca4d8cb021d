//! `wmall proof` and `wmall verify-proof`: create and verify proofs that a chunk is part of a file.

use std::path::{Path, PathBuf};

use wmall_client_store::Source;
use wmall_manifest::InclusionProof;
use wmall_proto::FileId;
use wmall_proto::chunk::MAX_CHUNK_SIZE;

use crate::cmd::context::Context;
use crate::cmd::parse::parse_file_id;
use crate::exit::Failure;
use crate::output::line;

/// Size limit for a proof file. A real proof takes only a few kilobytes.
const MAX_PROOF_BYTES: u64 = 1 << 20;

#[derive(Debug, clap::Args)]
pub(crate) struct ProofArgs {
    /// Content id (CID) of the file.
    #[arg(value_parser = parse_file_id)]
    pub(crate) cid: FileId,
    /// Index of the chunk within the file, starting at 0.
    #[arg(long, value_name = "I")]
    pub(crate) chunk: usize,
}

pub(crate) async fn create_proof(
    context: &Context,
    cid: FileId,
    chunk: usize,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let (manifest, _) = store.manifest(&Source::File(cid)).await?;
    store.close().await;

    let count = manifest.chunks().len();
    let proof = manifest.prove(chunk).ok_or_else(|| {
        Failure::with_error_code(
            "not_found",
            format!("there is no chunk {chunk}: the file has {count} chunks, numbered from 0"),
        )
    })?;

    let json = serde_json::to_string_pretty(&proof);
    line(&json.map_err(|e| Failure::local("cannot print the proof", &e))?)
}

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyProofArgs {
    /// Proof file, as written by `wmall proof`.
    pub(crate) proof: PathBuf,
    /// Content id (CID) of the file that the chunk should be part of.
    #[arg(long, value_parser = parse_file_id)]
    pub(crate) cid: FileId,
    /// File that contains the chunk's bytes. They are verified against the proof too.
    #[arg(long, value_name = "CHUNKFILE")]
    pub(crate) data: Option<PathBuf>,
}

pub(crate) fn verify_proof(proof: &Path, cid: FileId, data: Option<&Path>) -> Result<(), Failure> {
    let text = read_file_within_limit(proof, MAX_PROOF_BYTES)?;
    let parsed: InclusionProof = serde_json::from_slice(&text).map_err(|e| {
        Failure::with_error_code(
            "bad_proof",
            format!("{} is not a valid proof: {e}", proof.display()),
        )
    })?;

    let verdict = match data {
        Some(path) => parsed.verify_bytes(
            cid,
            &read_file_within_limit(path, u64::from(MAX_CHUNK_SIZE))?,
        ),
        None => parsed.verify(cid),
    };
    verdict.map_err(|e| Failure::with_error_code("bad_proof", e.to_string()))?;

    let what = if data.is_some() {
        "the bytes are"
    } else {
        "the chunk is"
    };
    line(&format!(
        "proven: {what} chunk {} of {} of {cid}",
        parsed.index(),
        parsed.count()
    ))
}

fn read_file_within_limit(path: &Path, limit: u64) -> Result<Vec<u8>, Failure> {
    let failed = |e: std::io::Error| Failure::local(format!("cannot read {}", path.display()), &e);
    let length = std::fs::metadata(path).map_err(failed)?.len();
    if length > limit {
        let why = format!(
            "{} is too large: {length} bytes, but the limit is {limit}",
            path.display()
        );
        return Err(Failure::with_error_code("out_of_bounds", why));
    }

    std::fs::read(path).map_err(failed)
}
