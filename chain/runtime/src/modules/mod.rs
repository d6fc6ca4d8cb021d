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
        AnyModule::of::<core::assets::Assets>(),
        AnyModule::of::<core::records::Records>(),
        AnyModule::of::<core::keys::Keys>(),
        AnyModule::of::<core::council::Council>(),
        AnyModule::of::<core::duties::Duties>(),
        AnyModule::of::<core::issuers::Issuers>(),
        AnyModule::of::<core::payments::Payments>(),
        AnyModule::of::<core::members::Members>(),
        AnyModule::of::<loyalty::points::Points>(),
        AnyModule::of::<loyalty::reserve::Reserve>(),
        AnyModule::of::<loyalty::exchange::Exchange>(),
        AnyModule::of::<loyalty::settlement::Settlement>(),
        AnyModule::of::<equity::equity::Equity>(),
        AnyModule::of::<equity::rewards::Rewards>(),
        AnyModule::of::<equity::market::Market>(),
        AnyModule::of::<equity::gov::Gov>(),
        AnyModule::of::<mall::Mall>(),
        AnyModule::of::<privacy::channels::Channels>(),
        AnyModule::of::<privacy::private::Private>(),
        AnyModule::of::<privacy::credentials::Credentials>(),
        AnyModule::of::<privacy::shielded::Shielded>(),
        AnyModule::of::<core::recovery::Recovery>(),
        AnyModule::of::<loyalty::bills::Bills>(),
        AnyModule::of::<extensions::contracts::Contracts>(),
        AnyModule::of::<extensions::evm::Evm>(),
        AnyModule::of::<equity::growth::Growth>(),
    ];

    fn uncovered_account(state: Reader<'_>) -> Result<Option<String>, StateError> {
        accounts::describe_underfunded_account(state)
    }
}
