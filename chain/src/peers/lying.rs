//! Validators that answer another one with made-up checkpoints, blocks and snapshots, once each; then with
//! the truth. Only tests have them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::lock;
use super::wire::Answer;

/// The kinds of answers that a validator has lied in, by its folder.
static LIARS: Mutex<BTreeMap<PathBuf, BTreeSet<&str>>> = Mutex::new(BTreeMap::new());

/// Has the validator with this folder lie.
pub fn begin_lying(folder: &Path) {
    lock(&LIARS).insert(folder.to_path_buf(), BTreeSet::new());
}

/// Has it tell the truth again. Returns the kinds of answers that it has lied in.
#[cfg(test)]
pub(crate) fn end(folder: &Path) -> BTreeSet<&'static str> {
    lock(&LIARS).remove(folder).unwrap()
}

/// Changes an answer, if it comes from a liar who has not lied in such a one yet.
pub(super) fn twist(folder: &Path, mut answer: Answer) -> Answer {
    let mut liars = lock(&LIARS);
    let Some(told) = liars.get_mut(folder) else { return answer };
    match &mut answer {
        Answer::Checkpoint(checkpoint) if told.insert("checkpoint") => checkpoint.leaves += 1,
        Answer::Blocks(blocks, _) if told.insert("blocks") => blocks[0].proposed_ms += 1,
        Answer::Snapshot(snapshot) if told.insert("snapshot") => snapshot.index.parts[0].root.0[0] ^= 1,
        Answer::File(bytes) if !bytes.is_empty() && told.insert("file") => bytes[0] ^= 1,
        _ => {}
    }
    answer
}
