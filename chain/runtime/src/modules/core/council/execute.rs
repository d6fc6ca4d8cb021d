//! Executes the actions of the council module.

use wmall_ledger::{council, show_key};
use wmall_rbft::MAX_VALIDATORS;

use super::action::{Ready, Support};
use super::error::Error;
use crate::modules::prelude::*;
use crate::wmall::{faulty, has_council_handed_over};

pub(super) fn upgrade_protocol(
    protocol: u16,
    support: &[Support],
    context: &mut Context<'_, '_>,
) -> Outcome {
    // Under protocol 1, some validators may run a release that cannot decode the upgrade action,
    // and they fail it as `Malformed`. All validators must produce the same receipt, so every
    // failure must have that code.
    let current = context.protocol();
    let fail = |failure: Failure| {
        if current == 1 {
            Code::Malformed.into()
        } else {
            failure
        }
    };

    if context.sender != council() {
        return Err(fail(Code::NotCouncil.into()));
    }
    if Some(protocol) != current.checked_add(1) {
        let reason =
            format!("the chain runs protocol {current}, so it cannot activate protocol {protocol}");
        return Err(context.reject(fail(Code::OutOfBounds.into()), reason));
    }

    // Normally every validator must announce that it supports the new version. Once the council has
    // handed over its powers, two thirds of the validators decide on an upgrade instead. Up to F
    // announcements (the number of tolerated faults) may then be missing, so that a single
    // validator cannot block the upgrade.
    let keys = context.seats().keys;
    let mut tolerated = if has_council_handed_over(context) {
        faulty(keys.len())
    } else {
        0
    };

    for key in keys {
        let announced = support.iter().find(|support| support.key == key);
        if !announced.is_some_and(|support| support.covers(&context.chain, protocol)) {
            if let Some(left) = tolerated.checked_sub(1) {
                tolerated = left;
                continue;
            }
            let reason = format!(
                "validator {} has not announced protocol {protocol}",
                show_key(&key)
            );
            return Err(context.reject(fail(Error::UnsupportedProtocol.into()), reason));
        }
    }

    Ok(context.upgrade()?)
}

pub(super) fn change_validators(
    keys: Vec<PublicKey>,
    joining: &[Ready],
    context: &mut Context<'_, '_>,
) -> Outcome {
    if keys.len() > MAX_VALIDATORS {
        return Err(context
            .reject(
                Code::OutOfBounds,
                format!("a chain has at most {MAX_VALIDATORS} validators"),
            )
            .into());
    }

    let seats = context.seats();
    for key in keys.iter().filter(|key| !seats.keys.contains(key)) {
        let ready = joining
            .iter()
            .find(|ready| ready.key == *key)
            .ok_or(Code::NotReady)?;
        ensure(ready.is_valid(&context.chain, seats.epoch), Code::NotReady)?;
        ensure(context.set_address(key, &ready.address), Code::OutOfBounds)?;
    }

    Ok(context.change_seats(keys)?)
}

/// Registers every declared module account with the ledger, along with the payments that it
/// accepts.
pub(super) fn register_module_accounts(context: &mut Context<'_, '_>) -> Result<(), Fault> {
    crate::modules::accounts::declared_module_accounts().try_for_each(|(module, account)| {
        context.register_module_account(module, account.name, account.intake)
    })
}
