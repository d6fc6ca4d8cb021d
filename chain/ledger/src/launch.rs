//! Builds the first state of a chain: the genesis, and then each module's part.

use wmall_rbft::{ChainId, Sequence};

use crate::context::{Authority, Call, Context};
use crate::genesis::{BadGenesis, Genesis, council};
use crate::ids::{AssetId, TransactionId};
use crate::keys;
use crate::protocol::{self, ModuleParameter, VALUES};
use crate::state::{Overlay, State, Writes};

/// The first state of a chain, while its modules add to it.
pub struct Launch<'a> {
    genesis: &'a Genesis,
    chain: ChainId,
    parameters: &'a [ModuleParameter],
    state: Overlay<'a>,
}

impl<'a> Launch<'a> {
    /// Applies `genesis` to `before`, which is empty or the predecessor's last state.
    ///
    /// # Errors
    ///
    /// As [`Genesis::writes`].
    pub fn new(
        genesis: &'a Genesis,
        before: &'a dyn State,
        parameters: &'a [ModuleParameter],
    ) -> Result<Self, BadGenesis> {
        Ok(Self { genesis, chain: genesis.id(), parameters, state: genesis.overlay(before)? })
    }

    /// Returns the id of the first asset of the genesis, which follows the predecessor's assets.
    pub fn first_asset(&self) -> AssetId {
        let count: u32 = self.state.read(&keys::asset_count()).unwrap_or(0);
        AssetId(count.saturating_sub(self.genesis.assets.len() as u32))
    }

    /// Sets a module parameter.
    ///
    /// # Errors
    ///
    /// [`BadGenesis::Section`] if it is unknown or out of range.
    pub fn set(&mut self, name: &str, value: u64) -> Result<(), BadGenesis> {
        ModuleParameter::check(self.parameters, self.genesis.protocol(), name, value)
            .map_err(BadGenesis::Section)?;
        protocol::merge(&mut self.state, &VALUES, [(name.to_string(), value)]);
        self.state.keep();
        Ok(())
    }

    /// Runs one step of a module, with the work limit of a transaction. The module acts for all accounts. It must
    /// not move funds, because the genesis has no receipts from which a statement could be built.
    ///
    /// # Errors
    ///
    /// [`BadGenesis::Section`] with the step's error.
    pub fn run(
        &mut self,
        module: u16,
        step: impl FnOnce(&mut Context<'_, '_>) -> Result<(), String>,
    ) -> Result<(), BadGenesis> {
        let call = Call {
            module,
            protocol: self.genesis.protocol(),
            authority: Authority::Genesis,
            parameters: self.parameters,
            serve: None,
            block: (self.chain, Sequence(0), self.genesis.time),
            origin: (council(), TransactionId([0; 32])),
        };
        let ran =
            call.run(&mut self.state, |context| step(context).map_err(|why| context.reject(u16::MAX, why)));
        ran.result.map_err(|_| BadGenesis::Section(ran.reason.unwrap_or_default()))?;
        self.state.keep();
        Ok(())
    }

    /// Returns the writes that turn the earlier state into the first state.
    ///
    /// # Errors
    ///
    /// [`BadGenesis::State`] if the earlier state could not be read.
    pub fn finish(self) -> Result<Writes, BadGenesis> {
        Ok(self.state.finish()?)
    }
}
