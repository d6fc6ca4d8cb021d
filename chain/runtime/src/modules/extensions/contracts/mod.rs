//! The contracts module: WebAssembly that members deploy, each with its own keys and one account.

mod action;
mod error;
mod execute;
mod host;
mod payments;
mod positions;
mod query;
mod state;

pub use wmall_wasm::MAX_CODE;

use self::action::MODULE_NAME;
pub use self::action::{Act, Call, Event, Funds};
pub(crate) use self::error::Error;
pub(crate) use self::execute::{approved_script, run_script};
pub use self::query::Trial;
pub use self::state::{
    CODE, CONTRACTS, Contract, MAX_LIMIT, SLOTS, Slot, account_of, slot_position,
};
use crate::modules::prelude::*;

pub(crate) struct Contracts;

impl Module for Contracts {
    const NUMBER: u16 = CONTRACTS_MODULE;
    const NAME: &'static str = MODULE_NAME;
    const SINCE: u16 = 4;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const HAS_DECISIONS: bool = true;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&CONTRACTS, &CODE];

    type Act = Act;
    /// Where the migration continues: the id of the first contract whose account is not yet
    /// registered as a module account.
    type Due = u32;
    type Event = Event;
    type Query = query::Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        ensure(
            act.electorate().is_none() || context.sender == wmall_ledger::council(),
            Code::NotCouncil,
        )?;

        match act {
            Act::Deploy {
                name,
                code,
                arguments,
            } => execute::deploy(context, name, code, &arguments),
            Act::Call {
                call,
                limit,
                reference,
            } => execute::call_contract_unless_duplicate(context, &call, limit, &reference),
            Act::Stop { contract } => payments::stop_contract(context, contract),
            Act::Return {
                contract,
                to,
                funds,
            } => payments::refund_payer(context, contract, to, funds),
            Act::Release {
                contract,
                to,
                funds,
            } => payments::pay_from_disabled_contract(
                context,
                &Contract::load(context, contract)?,
                to,
                funds,
            )
            .map(drop),
            Act::SetEnabled {
                contract,
                is_enabled,
            } => {
                Contract {
                    is_enabled,
                    ..Contract::load(context, contract)?
                }
                .save(context);
                Ok(())
            }
            Act::SetApproved {
                contract,
                is_approved,
            } => {
                let contract = Contract::load(context, contract)?;
                ensure(contract.is_script, Error::NotScript)?;
                Contract {
                    is_approved,
                    ..contract
                }
                .save(context);
                Ok(())
            }
        }
    }

    fn migration(from: u16) -> Option<Vec<u8>> {
        (from == 4).then(|| encode(&1u32))
    }

    fn run_due(from: u32, context: &mut Context<'_, '_>) -> Outcome {
        payments::register_existing_contract_accounts(context, from)
    }

    fn declared_work(payload: &[u8]) -> u64 {
        match decode(payload) {
            Ok(Act::Deploy { code, .. }) => execute::deployment_work_limit(&code),
            Ok(Act::Call { limit, .. }) => execute::work_charged_for_call(limit),
            _ => 0,
        }
    }

    /// Returns who may read a contract's storage slot: the contract's owner, and any account named
    /// in the slot's key.
    ///
    /// If the slot does not exist, only auditors get a proof, because a proof of absence can
    /// contain a slot of another contract or customer.
    fn readers(key: &Key, state: Reader<'_>) -> StateReadResult<Vec<Audience>> {
        let Some(at) = SLOTS.position_of(key) else {
            return Ok(Vec::new());
        };
        let Some(slot) = state.get(&SLOTS, &at)? else {
            return Ok(Vec::new());
        };

        let owner = state
            .get(&CONTRACTS, &group_of_position(at))?
            .map(|contract| contract.owner);
        let named = slot.key.split('/').filter_map(|part| part.parse().ok());
        Ok(owner
            .into_iter()
            .chain(named)
            .map(Audience::Account)
            .collect())
    }

    fn event_readers(data: &[u8]) -> Vec<AccountId> {
        let Ok(
            Event::Emitted {
                contract, owner, ..
            }
            | Event::Paid {
                contract, owner, ..
            },
        ) = decode(data)
        else {
            return Vec::new();
        };
        vec![owner, account_of(contract)]
    }

    fn describe_event(event: Event) -> Option<Message> {
        Some(match event {
            Event::Deployed { contract } => {
                message!(
                    "Contract {contract} has the account {account}",
                    contract,
                    account = account_of(contract)
                )
            }
            Event::Emitted {
                contract,
                topic,
                text,
                ..
            } => {
                message!(
                    "Contract {contract} reports {topic}: {text}",
                    contract,
                    topic,
                    text
                )
            }
            Event::Paid {
                contract,
                payer,
                funds,
                reference,
                ..
            } => message!(
                "{payer} paid {amount} to contract {contract}, with the reference {reference}",
                payer,
                amount = describe_amount(&funds.asset, &funds.units),
                contract,
                reference
            ),
            Event::Returned { output, work } if output.is_empty() => {
                message!("The call used {work} work", work)
            }
            Event::Returned { output, work } => {
                message!(
                    "The call used {work} work, and returned: {output}",
                    work,
                    output
                )
            }
        })
    }
}
