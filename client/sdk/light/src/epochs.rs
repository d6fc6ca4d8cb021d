//! Remembers the newest epoch that a client has verified.
//!
//! Retired validators can still sign for their old epoch. A client that has seen an epoch's last
//! checkpoint therefore rejects every other checkpoint of that epoch. Correct validators always
//! base their proofs on their newest checkpoint.

use std::io::Write;
use std::path::{Path, PathBuf};

use wmall_base::OutFile;
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode, encode};
use wmall_rbft::{PublicKey, Zip215};

use crate::error::ChainError;

/// Verifies that `end` is the last checkpoint of `epoch`, and advances the light client to the next
/// epoch's validator set.
pub(crate) fn advance_light_client_past_epoch(
    light: &mut LightClient,
    epoch: u64,
    end: &CertifiedCheckpoint,
) -> Result<(), ChainError> {
    if end.checkpoint.epoch.0 != epoch || !end.is_last_of_its_epoch() {
        return Err(ChainError::NotProven(format!(
            "the checkpoint is not the last one of epoch {epoch}"
        )));
    }
    Ok(light.follow(end, &Zip215)?)
}

/// What a client has verified about the chain's epochs.
#[derive(Default)]
pub struct Epochs {
    /// The last checkpoint of each finished epoch, from epoch 0 on.
    pub(crate) ends: Vec<CertifiedCheckpoint>,
    /// The newest epoch of any verified checkpoint.
    pub(crate) newest: u64,
    pub(crate) file: Option<PathBuf>,
}

impl Epochs {
    /// The first epoch that is not known to have ended.
    pub fn current(&self) -> u64 {
        self.ends.len() as u64
    }

    /// The last block of an epoch that is known to have ended.
    pub fn end_of(&self, epoch: u64) -> Option<u64> {
        Some(
            self.ends
                .get(usize::try_from(epoch).ok()?)?
                .checkpoint
                .sequence
                .0,
        )
    }

    /// Returns the validators of the current epoch. Returns `None` in epoch 0, whose validators are listed only in the
    /// genesis.
    pub(crate) fn validators(&self) -> Option<&[PublicKey]> {
        Some(&self.ends.last()?.checkpoint.next.as_ref()?.1)
    }

    /// Returns whether a checkpoint belongs to an epoch that is known to have ended.
    pub(crate) fn is_outdated(&self, certified: &CertifiedCheckpoint) -> bool {
        let epoch = certified.checkpoint.epoch.0;

        // Still accept the checkpoint that ended the previous epoch. On an idle chain, it remains
        // the newest checkpoint that validators can offer.
        let is_last_end = self
            .ends
            .last()
            .is_some_and(|end| end.checkpoint == certified.checkpoint);
        epoch < self.newest || epoch < self.current() && !is_last_end
    }

    /// Records a verified checkpoint, or rejects it as outdated.
    pub(crate) fn record_verified_checkpoint(
        &mut self,
        certified: &CertifiedCheckpoint,
    ) -> Result<(), ChainError> {
        let epoch = certified.checkpoint.epoch.0;
        let before = (self.current(), self.newest);

        if self.is_outdated(certified) {
            let file = self
                .file
                .as_ref()
                .map(|file| format!(" (recorded in {})", file.display()));
            let why = format!(
                "epoch {epoch} is known to have ended{}",
                file.unwrap_or_default()
            );
            return Err(ChainError::NotProven(why));
        }

        self.newest = epoch;
        if epoch == self.current() && certified.is_last_of_its_epoch() {
            self.ends.push(certified.clone());
        }

        if let Some(file) = self
            .file
            .as_ref()
            .filter(|_| before != (self.current(), self.newest))
            && let Err(error) = self.save(file)
        {
            tracing::warn!(%error, file = %file.display(), "cannot record the verified epochs");
        }

        Ok(())
    }

    fn save(&self, file: &Path) -> std::io::Result<()> {
        // Another process may already have saved a later epoch.
        if read_epoch_file(file)
            .is_some_and(|(newest, ends)| (ends.len(), newest) >= (self.ends.len(), self.newest))
        {
            return Ok(());
        }

        let mut out = OutFile::create(file)?;
        out.file()
            .write_all(&encode(&(self.newest, self.ends.clone())))?;
        out.publish()
    }
}

/// Reads the newest epoch and the epoch-ending checkpoints from `file`, without verifying them.
pub(crate) fn read_epoch_file(file: &Path) -> Option<(u64, Vec<CertifiedCheckpoint>)> {
    decode(&std::fs::read(file).ok()?).ok()
}
