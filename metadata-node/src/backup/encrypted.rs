//! Snapshot files that are encrypted like the backups on the data nodes. They end with the hash of all earlier bytes, as
//! plain ones do, so a node can find damage without the key.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;

use wmall_proto::backup::BACKUP_PART_BYTES;
use wmall_transport::{BackupSealer, Identity, RecoveryKeys};

/// Takes the place of a backup's name in the signature, so that the file can be renamed.
const SIGNED_NAME: &str = "snapshot";

/// Writes and syncs an encrypted copy of a snapshot.
pub(super) fn encrypt(identity_dir: &Path, from: &Path, to: &Path) -> io::Result<()> {
    let identity = Identity::load(identity_dir).map_err(io::Error::other)?;
    let (mut sealer, mut sealed) =
        BackupSealer::new(&identity, SIGNED_NAME).map_err(io::Error::other)?;
    let input = File::open(from)?;
    let mut out = File::create(to)?;
    let mut hasher = blake3::Hasher::new();

    loop {
        hasher.update(&sealed);
        out.write_all(&sealed)?;

        let mut part = Vec::new();
        if (&input)
            .take(BACKUP_PART_BYTES as u64)
            .read_to_end(&mut part)?
            == 0
        {
            break;
        }
        sealed = sealer.seal(&part).map_err(io::Error::other)?;
    }

    out.write_all(hasher.finalize().as_bytes())?;
    out.sync_all()
}

/// Writes the snapshot that an encrypted backup holds. Internal and unstable.
pub fn decrypt_snapshot(keys: &RecoveryKeys, from: &Path, to: &Path) -> io::Result<()> {
    let input = File::open(from)?;
    let length = input
        .metadata()?
        .len()
        .saturating_sub(blake3::OUT_LEN as u64);
    let mut frames = keys.open(SIGNED_NAME, BufReader::new(input.take(length)))?;

    let mut out = File::create(to)?;
    while let Some(part) = frames.next_frame()? {
        out.write_all(&part)?;
    }
    out.sync_all()
}
