//! Executes the actions of the shielded module.

use wmall_ledger::{ASSET_TERMS, FROZEN, council};
use wmall_proofs::amount::{self, MAX_COMMITMENTS};

use super::action::Move;
use super::error::Error;
use super::state::{
    HiddenNote, MAX_INPUTS, NEXT_NOTE_ID, NOTES, POOL_ACCOUNT, POOLS, Pool, SEALED_BYTES,
    note_position,
};
use crate::modules::prelude::*;
use crate::point::POINT;
use crate::private::READERS;

/// The execution cost charged for adding one Pedersen commitment to a sum.
const COMMITMENT_ADDITION_WORK_COST: u64 = 1024;
/// The execution cost charged for checking that the input and output commitments balance.
const BALANCE_CHECK_WORK_COST: u64 = 8192;

pub(super) fn enable_hidden_amounts(
    context: &mut Context<'_, '_>,
    asset: AssetId,
    auditor: Option<AccountId>,
) -> Outcome {
    let issuer = context.asset(asset).ok_or(Code::UnknownAsset)?.issuer;
    match context.get(&POINT, &()) == Some(asset) {
        true if context.sender != council() => return Err(Code::NotCouncil.into()),
        false if context.sender != issuer => return Err(Code::NotIssuer.into()),
        _ => {}
    }
    auditor
        .map(|auditor| {
            context
                .get(&READERS, &auditor)
                .ok_or(crate::private::Error::NoReaderKey)
        })
        .transpose()?;

    let at = Position(asset.0.into());
    let (total, previous_auditor) = context
        .get(&POOLS, &at)
        .map_or((0, None), |pool| (pool.total, pool.auditor));
    // An auditor must co-sign every action, so it can freeze all notes by refusing to sign. The
    // holders have accepted that risk only if the asset's terms allow freezing.
    let may_freeze = context
        .get(&ASSET_TERMS, &asset)
        .is_some_and(|terms| terms.freezable);
    require(
        context,
        total == 0 || previous_auditor.is_some() || auditor.is_none() || may_freeze,
        "an asset that cannot be frozen gets its first auditor only while the pool is empty",
    )?;

    context.put(
        &POOLS,
        &at,
        &Pool {
            asset,
            auditor,
            total,
        },
    );
    Ok(())
}

pub(super) fn apply_shielded_transfer(context: &mut Context<'_, '_>, action: &Move) -> Outcome {
    let &Move {
        asset,
        shield,
        unshield,
        ..
    } = action;
    let sender = context.sender;
    let mut pool = context
        .get(&POOLS, &Position(asset.0.into()))
        .ok_or(Error::HiddenNotEnabled)?;
    if action.auditor != pool.auditor
        || pool
            .auditor
            .is_some_and(|auditor| !context.acts_for(&auditor))
    {
        return Err(Error::NeedsAuditor.into());
    }

    let lengths = (SEALED_BYTES, pool.auditor.map_or(0, |_| SEALED_BYTES));
    let is_well_formed = action.spend.len() <= MAX_INPUTS
        && action.outputs.len() <= MAX_COMMITMENTS
        && (shield > 0 || !action.spend.is_empty())
        && action.proof.len() == amount::proof_length(action.outputs.len())
        && action
            .outputs
            .iter()
            .all(|output| (output.for_owner.len(), output.for_auditor.len()) == lengths);
    require(
        context,
        is_well_formed,
        "an action spends an amount or up to 16 notes, and creates up to 4 well-formed notes",
    )?;

    if context.get(&FROZEN, &(asset, sender.prefix())).is_some() {
        return Err(Fault::Frozen.into());
    }
    context.check_not_frozen(&sender, asset)?;

    let mut inputs = Vec::new();
    for id in &action.spend {
        let at = note_position(&sender, *id);
        let note = context
            .get(&NOTES, &at)
            .filter(|note| (note.output.owner, note.asset) == (sender, asset));
        inputs.push(note.ok_or(Error::UnknownNote)?.output.commitment);
        context.delete(&NOTES, &at);
    }

    context.charge(
        COMMITMENT_ADDITION_WORK_COST
            .saturating_mul(inputs.len().saturating_add(action.outputs.len()) as u64)
            .saturating_add(BALANCE_CHECK_WORK_COST),
    );
    if !amount::balances(
        (&inputs, shield),
        (&action.commitments(), unshield),
        &action.offset,
    ) {
        return Err(Error::Unbalanced.into());
    }

    let mut id = context.get(&NEXT_NOTE_ID, &()).unwrap_or(0);
    for output in &action.outputs {
        context
            .get(&READERS, &output.owner)
            .ok_or(crate::private::Error::NoReaderKey)?;
        context.put(
            &NOTES,
            &note_position(&output.owner, id),
            &HiddenNote {
                id,
                asset,
                from: sender,
                output: output.clone(),
            },
        );
        context.appoint(output.owner);
        id = add_checked(id, 1)?;
    }
    context.put(&NEXT_NOTE_ID, &(), &id);

    pool.total = add_checked(pool.total, shield)?
        .checked_sub(unshield)
        .ok_or(Error::PoolEmpty)?;
    context.put(&POOLS, &Position(asset.0.into()), &pool);

    let account = context.pot(POOL_ACCOUNT);
    for (parties, units) in [
        ((&sender, &account), shield),
        ((&account, &sender), unshield),
    ] {
        if units > 0 {
            context.transfer(parties, asset, units)?;
        }
    }
    Ok(())
}
