//! Makes a stopped node's databases look as if the machine had rebooted.

use std::path::Path;

use wmall_runtime::view::{LsmStore, OnDisk};

/// Gives every database under `directory` another boot id, and returns how many there are.
pub fn mark_rebooted(directory: &Path) -> usize {
    if ["tree", "tree-2"]
        .iter()
        .any(|tree| directory.join(tree).exists())
    {
        LsmStore::open(directory)
            .unwrap()
            .mark_boot("an earlier boot")
            .unwrap();
        return 1;
    }

    let entries = directory
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .filter(|path| path.is_dir() && path.extension().is_none())
        .map(|path| mark_rebooted(&path))
        .sum()
}
