//! Validators that answer another one with made-up checkpoints, blocks and snapshots, once each; then with
//! the truth. Only tests have them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::lock;
use super::wire::Response;

/// The kinds of answers that a validator has lied in, by its folder.
static LIARS: Mutex<BTreeMap<PathBuf, BTreeSet<&str>>> = Mutex::new(BTreeMap::new());

/// Has the validator with this folder lie.
pub fn begin_lying(directory: &Path) {
    lock(&LIARS).insert(directory.to_path_buf(), BTreeSet::new());
}

/// Has it tell the truth again. Returns the kinds of answers that it has lied in.
#[cfg(test)]
pub(crate) fn end(directory: &Path) -> BTreeSet<&'static str> {
    lock(&LIARS).remove(directory).unwrap()
}

/// Changes an answer, if it comes from a liar who has not lied in such a one yet.
pub(super) fn twist(directory: &Path, mut response: Response) -> Response {
    let mut liars = lock(&LIARS);
    let Some(told) = liars.get_mut(directory) else { return response };
    match &mut response {
        Response::Checkpoint(checkpoint) if told.insert("checkpoint") => checkpoint.leaves += 1,
        Response::Blocks(blocks, _) if told.insert("blocks") => blocks[0].proposed_ms += 1,
        Response::Snapshot(snapshot) if told.insert("snapshot") => snapshot.index.parts[0].root.0[0] ^= 1,
        Response::File(bytes) if !bytes.is_empty() && told.insert("file") => bytes[0] ^= 1,
        _ => {}
    }
    response
}
