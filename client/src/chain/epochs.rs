//! Verifies checkpoints, and remembers the newest epoch that it has verified.
//!
//! Retired validators can still sign for their old epoch. A client that has seen that epoch end therefore
//! rejects every other checkpoint of it. Correct validators always prove with their newest checkpoint.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{MutexGuard, PoisonError};

use jsonrpsee_ws_client::WsClient;
use wmall_chain_api::ChainApiClient;
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode, encode};
use wmall_rbft::Zip215;
use wmall_runtime::OutFile;

use super::error::{ChainError, failed};
use super::{ChainClient, Followed};

/// What a client has verified about the chain's epochs.
#[derive(Default)]
pub(super) struct Epochs {
    /// The last checkpoint of each finished epoch, from epoch 0 on.
    ends: Vec<CertifiedCheckpoint>,
    /// The newest epoch of any verified checkpoint.
    newest: u64,
    file: Option<PathBuf>,
}

impl Epochs {
    /// The first epoch that is not known to have ended.
    pub(super) fn current(&self) -> u64 {
        self.ends.len() as u64
    }

    /// The last block of an epoch that is known to have ended.
    pub(super) fn end_of(&self, epoch: u64) -> Option<u64> {
        Some(self.ends.get(usize::try_from(epoch).ok()?)?.checkpoint.sequence.0)
    }

    /// The number of validators in the current epoch, unless it is epoch 0.
    pub(super) fn size(&self) -> Option<usize> {
        Some(self.ends.last()?.checkpoint.next.as_ref()?.1.len())
    }

    /// Records a verified checkpoint, or rejects it as outdated.
    fn accept(&mut self, certified: &CertifiedCheckpoint) -> Result<(), ChainError> {
        let (epoch, before) = (certified.checkpoint.epoch.0, (self.current(), self.newest));
        // On an idle chain, the end of an epoch stays the newest checkpoint.
        let is_last_end = self.ends.last().is_some_and(|end| end.checkpoint == certified.checkpoint);
        if epoch < self.newest || epoch < self.current() && !is_last_end {
            let file = self.file.as_ref().map(|file| format!(" (recorded in {})", file.display()));
            let why = format!("epoch {epoch} is known to have ended{}", file.unwrap_or_default());
            return Err(ChainError::NotProven(why));
        }
        self.newest = epoch;
        if epoch == self.current() && certified.is_last_of_its_epoch() {
            self.ends.push(certified.clone());
        }
        if let Some(file) = self.file.as_ref().filter(|_| before != (self.current(), self.newest))
            && let Err(error) = self.save(file)
        {
            tracing::warn!(%error, file = %file.display(), "cannot record the verified epochs");
        }
        Ok(())
    }

    fn save(&self, file: &Path) -> std::io::Result<()> {
        // Another process may have seen more.
        if read(file).is_some_and(|(newest, ends)| (ends.len(), newest) >= (self.ends.len(), self.newest)) {
            return Ok(());
        }
        let mut out = OutFile::create(file)?;
        out.file().write_all(&encode(&(self.newest, self.ends.clone())))?;
        out.publish()
    }
}

fn read(file: &Path) -> Option<(u64, Vec<CertifiedCheckpoint>)> {
    decode(&std::fs::read(file).ok()?).ok()
}

/// Advances `light` past the end of `epoch`.
fn follow_end(light: &mut LightClient, epoch: u64, end: &CertifiedCheckpoint) -> Result<(), ChainError> {
    if end.checkpoint.epoch.0 != epoch || !end.is_last_of_its_epoch() {
        return Err(ChainError::NotProven(format!("a checkpoint that does not end epoch {epoch}")));
    }
    Ok(light.follow(end, &Zip215)?)
}

impl ChainClient {
    /// Keeps the verified epochs in `file`, so that later processes also reject retired validators.
    ///
    /// A missing or damaged file counts as empty. If the file cannot be written, the client logs a warning and
    /// remembers the epochs in memory only.
    #[must_use]
    pub fn with_epoch_file(self, file: &Path) -> Self {
        let is_valid = |(newest, ends): &(u64, Vec<CertifiedCheckpoint>)| {
            let Ok(mut light) = LightClient::new(&self.genesis) else { return false };
            let mut numbered = (0..).zip(ends);
            *newest <= ends.len() as u64
                && numbered.all(|(epoch, end)| follow_end(&mut light, epoch, end).is_ok())
        };
        let (newest, ends) = read(file).filter(is_valid).unwrap_or_default();
        *self.epochs() = Epochs { ends, newest, file: Some(file.into()) };
        self
    }

    pub(super) fn epochs(&self) -> MutexGuard<'_, Epochs> {
        self.epochs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the ends of epochs from the genesis up to `epoch`, and returns them as well.
    pub(super) async fn light_at(&self, client: &WsClient, epoch: u64) -> Result<Followed, ChainError> {
        let (mut light, mut ends) = (LightClient::new(&self.genesis)?, Vec::new());
        for ended in 0..epoch {
            let known = self.epochs().ends.get(ends.len()).cloned();
            let end = match known {
                Some(end) => end,
                None => decode(&client.checkpoint(Some(ended)).await.map_err(failed)?.0)?,
            };
            follow_end(&mut light, ended, &end)?;
            let mut epochs = self.epochs();
            if epochs.current() == ended {
                epochs.accept(&end)?;
            }
            ends.push(end);
        }
        Ok((light, ends))
    }

    /// Verifies a checkpoint and rejects it if it is from an outdated epoch.
    pub(super) async fn verify(
        &self,
        client: &WsClient,
        certified: &CertifiedCheckpoint,
    ) -> Result<(), ChainError> {
        let (light, _) = self.light_at(client, certified.checkpoint.epoch.0).await?;
        light.check(certified, &Zip215)?;
        self.accept(certified)
    }

    /// Records a checkpoint whose certificate the caller has verified.
    pub(super) fn accept(&self, certified: &CertifiedCheckpoint) -> Result<(), ChainError> {
        self.epochs().accept(certified)
    }
}
