//! Builds the first state of a chain: the genesis, and then each module's part.

use wmall_rbft::{ChainId, Sequence};

use crate::context::{Authority, Context, ModuleCall};
use crate::genesis::{BadGenesis, Genesis, council};
use crate::ids::{AssetId, TransactionId};
use crate::keys;
use crate::protocol::{self, MODULE_PARAMETERS, ModuleParameter};
use crate::state::{Overlay, State, Writes};

/// The protocol to which a new chain upgrades itself before its first block.
///
/// Clients of release 0.2.0 reject a genesis whose protocol is later than [`Self::FROM`], or that
/// has an unknown field. They do accept an empty module section of any name, which the validators'
/// signatures cover. A genesis therefore keeps the older protocol version, and requests the later
/// version with a section such as `[modules.protocol-4]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FirstUpgrade(pub u16);

impl FirstUpgrade {
    /// The protocol version that a genesis states when it requests an upgrade before its first
    /// block.
    pub const FROM: u16 = 3;
    const SECTION_NAME_PREFIX: &str = "protocol-";

    /// Returns the name of the empty section that requests this upgrade.
    pub fn section(self) -> String {
        format!("{}{}", Self::SECTION_NAME_PREFIX, self.0)
    }

    /// Returns the upgrade that the genesis's sections request. The protocol may be newer than this
    /// release supports; the release can then act as a client of the chain, but cannot execute its
    /// blocks.
    pub fn find<'a>(genesis: &Genesis, sections: impl Iterator<Item = &'a String>) -> Option<Self> {
        let protocol = sections
            .filter_map(|name| name.strip_prefix(Self::SECTION_NAME_PREFIX)?.parse().ok())
            .max()?;
        (genesis.protocol() == Self::FROM && protocol > Self::FROM).then_some(Self(protocol))
    }
}

/// Builds a chain's initial state: applies the genesis, and then lets each module add its entries.
pub struct Launch<'a> {
    genesis: &'a Genesis,
    protocol: u16,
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
        Self::with_upgrade(genesis, None, before, parameters)
    }

    /// Like [`Self::new`], and also applies the chain's first upgrade.
    ///
    /// # Errors
    ///
    /// As [`Genesis::writes`].
    pub fn with_upgrade(
        genesis: &'a Genesis,
        upgrade: Option<FirstUpgrade>,
        before: &'a dyn State,
        parameters: &'a [ModuleParameter],
    ) -> Result<Self, BadGenesis> {
        let protocol = upgrade.map_or(genesis.protocol(), |upgrade| upgrade.0);
        Ok(Self {
            genesis,
            protocol,
            chain: genesis.id(),
            parameters,
            state: genesis.apply_to_state(protocol, before)?,
        })
    }

    /// Returns the protocol version of the first block.
    pub fn protocol(&self) -> u16 {
        self.protocol
    }

    /// Returns the id of the first asset of the genesis, which follows the predecessor's assets.
    pub fn first_asset(&self) -> AssetId {
        let count: u32 = self.state.read(&keys::asset_count_key()).unwrap_or(0);
        AssetId(count.saturating_sub(self.genesis.assets.len() as u32))
    }

    /// Sets a module parameter.
    ///
    /// # Errors
    ///
    /// [`BadGenesis::Section`] if it is unknown or out of range.
    pub fn set(&mut self, name: &str, value: u64) -> Result<(), BadGenesis> {
        ModuleParameter::check(self.parameters, self.protocol, name, value)
            .map_err(BadGenesis::Section)?;
        protocol::merge_parameter_values(
            &mut self.state,
            &MODULE_PARAMETERS,
            [(name.to_string(), value)],
        );
        self.state.commit();
        Ok(())
    }

    /// Runs `step` as `module`, to add that module's initial state. The step has the work limit of
    /// a transaction, and the authority of every account. It must not move funds: account
    /// statements are built from receipts, and the genesis has none.
    ///
    /// # Errors
    ///
    /// [`BadGenesis::Section`] with the step's error.
    pub fn run(
        &mut self,
        module: u16,
        step: impl FnOnce(&mut Context<'_, '_>) -> Result<(), String>,
    ) -> Result<(), BadGenesis> {
        let call = ModuleCall {
            module,
            protocol: self.protocol,
            authority: Authority::Genesis,
            parameters: self.parameters,
            serve: None,
            max_work: crate::context::TRANSACTION_WORK,
            block: (self.chain, Sequence(0), self.genesis.time),
            origin: (council(), TransactionId([0; 32])),
        };

        let outcome = call.run(&mut self.state, |context| {
            step(context).map_err(|why| context.reject(u16::MAX, why))
        });
        outcome
            .result
            .map_err(|_| BadGenesis::Section(outcome.reason.unwrap_or_default()))?;

        self.state.commit();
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
