//! The directory that a fetch updates: its lock, its mark while it is incomplete, and the record of the paths that
//! fetches own.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bincode::{Decode, Encode};
use rustix::fs::{AtFlags, FlockOperation, Mode, OFlags};
use rustix::io::Errno;
use wmall_proto::ErrorCode;
use wmall_snapshot::{INCOMPLETE_MARKER, STATE_DIRECTORY};

use crate::error::TransferError;
use crate::local_files::{open_parent_directory, unlink};
use crate::snapshot::errors::cannot;
use crate::snapshot::record_log::{append_records, read_records};
use crate::snapshot::stamp::{Digest, Stamp};

const STATE_FILE: &str = "state";
const NEW_STATE_FILE: &str = "state.new";

/// A file whose content a fetch has confirmed.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(super) struct VerifiedFile {
    pub(super) stamp: Stamp,
    /// The digest of the entry's kind, which covers the content and the executable bit.
    pub(super) kind: Digest,
}

/// What a fetch has put at a path, or is about to.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(super) enum Claim {
    Directory,
    Link,
    UnfinishedFile,
    File(VerifiedFile),
}

#[derive(Encode, Decode)]
enum Record {
    Claim(String, Claim),
    Signed(String, u64),
}

#[derive(Default)]
pub(super) struct State {
    pub(super) claims: BTreeMap<String, Claim>,
    /// `BUCKET/NAME` and the time of the last snapshot whose signature was checked.
    pub(super) signed: Option<(String, u64)>,
}

pub(super) struct Target {
    pub(super) path: PathBuf,
    /// The state directory, which stays locked while this exists.
    state_directory: File,
}

impl Target {
    pub(super) fn lock(path: &Path) -> Result<Self, TransferError> {
        let failed = cannot("write to", path);
        std::fs::create_dir_all(path).map_err(failed)?;
        let state_file = format!("{STATE_DIRECTORY}/{STATE_FILE}");
        let (directory, _) = open_parent_directory(path, &state_file, true).map_err(failed)?;

        // Some file systems have no locks.
        let locked = rustix::fs::flock(&directory, FlockOperation::NonBlockingLockExclusive);
        if locked == Err(Errno::WOULDBLOCK) {
            let reason = format!("another fetch is writing to {path:?}");
            return Err(TransferError::new(ErrorCode::Busy, reason).with_hint("wait until it ends"));
        }

        let target = Self {
            path: path.into(),
            state_directory: directory.into(),
        };

        // A node must not start on a new directory, however early the fetch fails.
        if std::fs::read_dir(path).map_err(failed)?.nth(1).is_none() {
            target.mark_incomplete().map_err(failed)?;
        }
        Ok(target)
    }

    fn open_state_file(&self, name: &str, flags: OFlags) -> io::Result<File> {
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let mode = Mode::from_raw_mode(0o666);
        Ok(rustix::fs::openat(&self.state_directory, name, flags, mode)?.into())
    }

    pub(super) fn load_state(&self) -> State {
        let mut state = State::default();
        let file = self.open_state_file(STATE_FILE, OFlags::RDONLY);
        for record in file.into_iter().flat_map(read_records) {
            match record {
                Record::Claim(path, claim) => drop(state.claims.insert(path, claim)),
                Record::Signed(name, at_ms) => state.signed = Some((name, at_ms)),
            }
        }
        state
    }

    /// Replaces the state. The files that it confirms are made durable first.
    pub(super) fn save_state(&self, state: &State) -> io::Result<()> {
        let directory = &self.state_directory;
        let _ = rustix::fs::unlinkat(directory, NEW_STATE_FILE, AtFlags::empty());
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        let file = self.open_state_file(NEW_STATE_FILE, flags)?;

        let signed = state.signed.iter();
        let signed = signed.map(|(name, at_ms)| Record::Signed(name.clone(), *at_ms));
        let claims = state.claims.iter();
        let claims = claims.map(|(path, claim)| Record::Claim(path.clone(), *claim));
        append_records(&file, signed.chain(claims))?;

        rustix::fs::syncfs(directory)?;
        rustix::fs::renameat(directory, NEW_STATE_FILE, directory, STATE_FILE)?;
        directory.sync_all()
    }

    /// Makes files durable and records them, so that a resumed fetch need not read them.
    pub(super) fn record_files(&self, files: Vec<(String, VerifiedFile)>) -> io::Result<()> {
        rustix::fs::syncfs(&self.state_directory)?;

        let log = self.open_state_file(STATE_FILE, OFlags::WRONLY | OFlags::APPEND)?;
        let files = files.into_iter();
        let records = files.map(|(path, file)| Record::Claim(path, Claim::File(file)));
        append_records(&log, records)?;
        log.sync_data()
    }

    pub(super) fn mark_incomplete(&self) -> io::Result<()> {
        let marker = self.path.join(INCOMPLETE_MARKER);
        match File::create_new(marker) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            file => writeln!(
                file?,
                "This directory is not usable yet. Run `wmall snapshot fetch` again to complete it."
            )?,
        }
        File::open(&self.path)?.sync_all()
    }

    pub(super) fn mark_complete(&self) -> io::Result<()> {
        match unlink(&self.path, INCOMPLETE_MARKER, AtFlags::empty()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| File::open(&self.path)?.sync_all()),
        }
    }

    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        let statistics = rustix::fs::fstatvfs(&self.state_directory)?;
        Ok(statistics.f_bavail.saturating_mul(statistics.f_frsize))
    }
}
