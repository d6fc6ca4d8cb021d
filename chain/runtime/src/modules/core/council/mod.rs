//! The council module: sets the validators, parameters and protocol version of the next epoch, grants permits, and
//! spends the collected fees.

mod action;
mod error;
mod execute;
mod query;

use wmall_ledger::{BadGenesis, Genesis, Launch, council};

pub use self::action::{Act, Ready, Support};
use self::error::Error;
use self::execute::{change_validators, upgrade_protocol};
use self::query::Query;
use crate::modules::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "CouncilSection")]
pub(crate) struct CouncilGenesisSection {
    /// Accounts that start with a permit.
    #[serde(default)]
    permits: Vec<AccountId>,
}

pub(crate) struct CouncilModule;

impl Module for CouncilModule {
    const NUMBER: u16 = COUNCIL_MODULE;
    const NAME: &'static str = "council";
    const SINCE: u16 = 1;
    const HAS_DECISIONS: bool = true;
    const ERRORS: &'static [ResultCode] = Error::ALL;

    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&wmall_ledger::PREDECESSORS];
    type Act = Act;
    /// The only scheduled action is the migration that calls `register_module_accounts`.
    type Due = ();
    type Event = ();
    type Query = Query;
    type Positions = NoPositions;
    type Section = CouncilGenesisSection;

    /// Grants permits to the accounts in the section, the council's members, and the issuers and
    /// holders of the genesis assets.
    fn launch(
        section: CouncilGenesisSection,
        genesis: &Genesis,
        launch: &mut Launch<'_>,
    ) -> Result<(), BadGenesis> {
        if Rule::ModuleAccounts.is_active(launch.protocol()) {
            launch.run(COUNCIL_MODULE, |context| {
                execute::register_module_accounts(context).map_err(|fault| fault.to_string())
            })?;
        }

        let members = genesis.council.keys.iter().map(AccountId::of);
        let of_assets = genesis.assets.iter().flat_map(|asset| {
            asset
                .balances
                .iter()
                .map(|(holder, _)| *holder)
                .chain([asset.issuer])
        });

        section
            .permits
            .into_iter()
            .chain(members)
            .chain(of_assets)
            .try_for_each(|account| {
                launch.run(COUNCIL_MODULE, |context| {
                    context
                        .set_permit(&account, true)
                        .map_err(|fault| fault.to_string())
                })
            })
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        (from == 4).then(Vec::new)
    }

    fn run_due((): (), context: &mut Context<'_, '_>) -> Outcome {
        Ok(execute::register_module_accounts(context)?)
    }

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Upgrade { protocol, support } => upgrade_protocol(protocol, &support, context),
            _ if context.sender != council() => Err(Code::NotCouncil.into()),
            Act::Membership { keys, joining } => change_validators(keys, &joining, context),
            Act::Parameters(next) => context
                .change_parameters(&next)
                .map_err(|_| Code::OutOfBounds.into()),
            Act::ModuleParameters(changes) => context
                .change_module_parameters(changes)
                .map_err(|why| context.reject(Code::OutOfBounds, why).into()),
            Act::Permit { account, permitted } => Ok(context.set_permit(&account, permitted)?),
            Act::SpendFees { units: 0, .. } => Err(Code::OutOfBounds.into()),
            Act::SpendFees { asset, to, units } => Ok(context.spend_fees(&to, asset, units)?),
        }
    }
}
