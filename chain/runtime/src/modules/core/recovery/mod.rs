//! Replaces an account's key: at once for its owner, and after a delay for its guardians or the council.

mod action;
mod error;
mod execute;
mod parameters;
mod query;
mod state;

use self::error::Error;
use crate::keys::KeyReplaced;
use crate::modules::prelude::*;

pub use self::action::Act;
pub use self::query::Signers;
pub use self::state::{Guardians, KeyRequest, MAX_GUARDIANS, Protection};

pub(crate) struct RecoveryModule;

impl Module for RecoveryModule {
    const NUMBER: u16 = RECOVERY_MODULE;
    const NAME: &'static str = "recovery";
    const SINCE: u16 = 4;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    type Act = Act;
    type Due = AccountId;
    type Event = ();
    type Query = query::Query;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let account = context.sender;
        match act {
            Act::Recover { account, key } => {
                execute::request_key_replacement(context, &account, key)
            }
            Act::Object if execute::cancel_key_replacement_requests(context, &account) == 0 => {
                Err(Error::NoKeyRequest.into())
            }
            Act::Object => Ok(()),
            _ if account == wmall_ledger::council()
                || context.seats().key_of(&account).is_some() =>
            {
                require(
                    context,
                    false,
                    "the keys of the council and of validators change by a decision or with `wmall gov stand`",
                )
            }
            Act::Rotate {
                key,
                reader_key,
                address_key,
            } => execute::replace_key(
                context,
                key,
                &KeyReplaced {
                    account,
                    reader_key: Some(reader_key),
                    address_key: Some(address_key),
                },
            )
            .map(|()| execute::remove_guardians(context, &account)),
            Act::SetGuardians(guardians) => execute::set_guardians(context, guardians),
        }
    }

    fn run_due(account: AccountId, context: &mut Context<'_, '_>) -> Outcome {
        execute::apply_due_key_replacement(context, account)
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        execute::remove_guardians(
            context,
            &KeyReplaced::from_request(caller, request)?.account,
        );
        Ok(())
    }
}
