//! Keeps the keys and the data that a command replaces.

use std::fs;
use std::path::Path;

use wmall_runtime::FolderLock;

use crate::exit::Failure;

/// Backs up the keys and certificates of an identity or a CA before new ones overwrite
/// them. The copies go into a `replaced-TIME` subdirectory.
pub(crate) fn back_up_keys(identity: &Path) -> Result<(), Failure> {
    let backup_dir = identity.join(format!("replaced-{}", wmall_runtime::clock::now_ms()));
    for name in [
        "key.pem",
        "cert.pem",
        "ca.pem",
        "ca.key",
        "issuer.key",
        "issuer.pem",
        "next-ca.pem",
        "next-ca.key",
    ]
    .into_iter()
    .filter(|name| identity.join(name).exists())
    {
        crate::cmd::files::create_directory(&backup_dir)?;
        crate::cmd::files::write_secret(
            &backup_dir.join(name),
            &crate::cmd::files::read(&identity.join(name))?,
        )?;
    }

    if backup_dir.exists() {
        eprintln!("the earlier identity is kept in {}", backup_dir.display());
    }
    Ok(())
}

/// Returns whether a directory exists and has an entry.
pub(crate) fn has_data(directory: &Path) -> bool {
    fs::read_dir(directory).is_ok_and(|mut entries| entries.next().is_some())
}

/// Renames a stopped metadata node's data directory to `NAME.replaced-TIME`, unless it is empty.
pub(crate) fn set_data_aside(data_dir: &Path) -> Result<(), Failure> {
    if !has_data(data_dir) {
        return Ok(());
    }

    let locking = FolderLock::acquire(data_dir);
    let _lock = locking.map_err(|e| Failure::local("stop the node first", &e))?;
    let aside = data_dir.with_extension(format!("replaced-{}", wmall_runtime::clock::now_ms()));
    fs::rename(data_dir, &aside).map_err(|e| {
        Failure::local(format!("cannot rename {}", data_dir.display()), &e)
            .hint("empty the directory, and run the command again")
    })?;

    eprintln!("the earlier data is kept in {}", aside.display());
    Ok(())
}
