//! The modules, by domain. docs/design/modules.md lists the files of a module.

pub(crate) mod accounts;
pub mod core;
pub mod equity;
pub mod extensions;
pub mod loyalty;
pub mod mall;
mod prelude;
pub mod privacy;

use wmall_ledger::{Reader, StateError};

use crate::framework::erased::AnyModule;
use crate::framework::registry::{Modules, Registry};

impl Registry for Modules {
    const ALL: &[AnyModule] = &[
        AnyModule::of::<core::assets::AssetsModule>(),
        AnyModule::of::<core::records::RecordsModule>(),
        AnyModule::of::<core::keys::KeysModule>(),
        AnyModule::of::<core::council::CouncilModule>(),
        AnyModule::of::<core::duties::DutiesModule>(),
        AnyModule::of::<core::issuers::IssuersModule>(),
        AnyModule::of::<core::payments::PaymentsModule>(),
        AnyModule::of::<core::members::MembersModule>(),
        AnyModule::of::<loyalty::points::Points>(),
        AnyModule::of::<loyalty::reserve::Reserve>(),
        AnyModule::of::<loyalty::exchange::Exchange>(),
        AnyModule::of::<loyalty::settlement::Settlement>(),
        AnyModule::of::<equity::equity::EquityModule>(),
        AnyModule::of::<equity::rewards::Rewards>(),
        AnyModule::of::<equity::market::Market>(),
        AnyModule::of::<equity::gov::Gov>(),
        AnyModule::of::<mall::Mall>(),
        AnyModule::of::<privacy::channels::Channels>(),
        AnyModule::of::<privacy::private::Private>(),
        AnyModule::of::<privacy::credentials::Credentials>(),
        AnyModule::of::<privacy::shielded::Shielded>(),
        AnyModule::of::<core::recovery::RecoveryModule>(),
        AnyModule::of::<loyalty::bills::Bills>(),
        AnyModule::of::<extensions::contracts::Contracts>(),
        AnyModule::of::<extensions::evm::Evm>(),
        AnyModule::of::<equity::growth::Growth>(),
        AnyModule::of::<loyalty::currencies::Currencies>(),
    ];

    fn uncovered_account(state: Reader<'_>) -> Result<Option<String>, StateError> {
        accounts::describe_underfunded_account(state)
    }
}
