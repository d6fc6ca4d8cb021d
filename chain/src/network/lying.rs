//! Fault injection for tests: makes a validator corrupt its first response of each kind (checkpoint, blocks,
//! snapshot, file, tip). Later responses are correct.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::lock;
use super::wire::Response;

/// The kinds of response that each lying validator has already corrupted, by data directory.
static CORRUPTED_KINDS_BY_DATA_DIR: Mutex<BTreeMap<PathBuf, BTreeSet<&str>>> =
    Mutex::new(BTreeMap::new());

/// Makes the validator with this data directory corrupt its next response of each kind.
pub fn start_corrupting_responses(directory: &Path) {
    lock(&CORRUPTED_KINDS_BY_DATA_DIR).insert(directory.to_path_buf(), BTreeSet::new());
}

/// Stops the corruption, and returns the kinds of response that were corrupted.
#[cfg(test)]
pub(crate) fn stop_corrupting_responses(directory: &Path) -> BTreeSet<&'static str> {
    lock(&CORRUPTED_KINDS_BY_DATA_DIR)
        .remove(directory)
        .unwrap()
}

/// Corrupts a response if the validator is set to lie and has not corrupted one of this kind yet.
pub(super) fn corrupt_response(directory: &Path, mut response: Response) -> Response {
    let mut liars = lock(&CORRUPTED_KINDS_BY_DATA_DIR);
    let Some(corrupted) = liars.get_mut(directory) else {
        return response;
    };

    match &mut response {
        Response::Checkpoint(checkpoint) if corrupted.insert("checkpoint") => {
            checkpoint.leaves += 1
        }
        Response::Blocks(blocks, _) if corrupted.insert("blocks") => blocks[0].proposed_ms += 1,
        Response::Snapshot(snapshot) if corrupted.insert("snapshot") => {
            snapshot.index.parts[0].root.0[0] ^= 1
        }
        Response::File(bytes) if !bytes.is_empty() && corrupted.insert("file") => bytes[0] ^= 1,
        Response::Tip(tip) if tip.certificate.is_some() && corrupted.insert("tip") => tip
            .certificate
            .iter_mut()
            .for_each(|forged| forged.vote.sequence.0 += 1000),
        _ => {}
    }
    response
}
