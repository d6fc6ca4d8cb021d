//! Verifies checkpoints by following the last checkpoint of each epoch, starting from the genesis.

use std::path::Path;
use std::sync::{MutexGuard, PoisonError};

use jsonrpsee_ws_client::WsClient;
use wmall_ledger::{CertifiedCheckpoint, LightClient, decode};
use wmall_rbft::Zip215;

use crate::epochs::{Epochs, advance_light_client_past_epoch, read_epoch_file};
use crate::error::{ChainError, failed};
use crate::network::{Followed, Network};
use crate::rpc::LightApiClient;

impl Network {
    /// Loads the verified epochs from `file` if it is intact, and saves later epochs there. Addresses that are learnt from
    /// the chain are kept beside it.
    #[must_use]
    pub fn with_epoch_file(mut self, file: &Path) -> Self {
        let is_valid = |(newest, ends): &(u64, Vec<CertifiedCheckpoint>)| {
            let Ok(mut light) = LightClient::new(&self.genesis) else {
                return false;
            };
            let mut numbered = (0..).zip(ends);
            *newest <= ends.len() as u64
                && numbered.all(|(epoch, end)| {
                    advance_light_client_past_epoch(&mut light, epoch, end).is_ok()
                })
        };

        let (newest, ends) = read_epoch_file(file).filter(is_valid).unwrap_or_default();
        *self.epochs() = Epochs {
            ends,
            newest,
            file: Some(file.into()),
        };

        self.address_book().load(file.with_extension("addresses"));
        self.validators = self.addresses();
        self
    }

    /// Returns the epochs that have been verified.
    pub fn epochs(&self) -> MutexGuard<'_, Epochs> {
        self.epochs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Verifies the last checkpoint of each epoch before `epoch`. Returns a light client for
    /// `epoch`, together with those checkpoints.
    pub async fn light_at(&self, client: &WsClient, epoch: u64) -> Result<Followed, ChainError> {
        let mut light = LightClient::new(&self.genesis)?;
        let mut ends = Vec::new();
        for ended in 0..epoch {
            let known = self.epochs().ends.get(ends.len()).cloned();
            let end = match known {
                Some(end) => end,
                None => decode(&client.checkpoint(Some(ended)).await.map_err(failed)?.0)?,
            };
            advance_light_client_past_epoch(&mut light, ended, &end)?;

            let mut epochs = self.epochs();
            if epochs.current() == ended {
                epochs.record_verified_checkpoint(&end)?;
            }
            ends.push(end);
        }

        Ok((light, ends))
    }

    /// Verifies a checkpoint and rejects it if it is from an outdated epoch.
    pub async fn verify(
        &self,
        client: &WsClient,
        certified: &CertifiedCheckpoint,
    ) -> Result<(), ChainError> {
        let (light, _) = self.light_at(client, certified.checkpoint.epoch.0).await?;
        light.check(certified, &Zip215)?;
        self.accept(certified)
    }

    /// Records a checkpoint whose certificate the caller has verified.
    pub fn accept(&self, certified: &CertifiedCheckpoint) -> Result<(), ChainError> {
        self.epochs().record_verified_checkpoint(certified)
    }
}
