//! Executes the actions of the channels module.

use wmall_ledger::{AssetTerms, CertifiedCheckpoint, KeyProof, LightClient, council};
use wmall_rbft::{ChainId, Digest, Epoch, ValidatorSet, Zip215};

use super::action::{Event, MODULE_NAME, Side};
use super::error::Error;
use super::state::{
    BOUND_OUTBOX, CLAIMED, LINKS, LOCKED_FUNDS_ACCOUNT, Link, NEXT_TRANSFER_ID, OUTBOX, PEER_IDS,
    PEERS, Peer, Transfer,
};
use crate::assets::MAX_DECIMALS;
use crate::modules::prelude::*;

const MAX_PEERS: usize = 256;
const MAX_TIMEOUT_MS: u64 = 30 * DAY_MS;
/// Work of verifying one validator's signature.
const SIGNATURE_CHECK_WORK_COST: u64 = 4096;

pub(super) fn load_peer(context: &Context<'_, '_>, chain: &[u8; 32]) -> Outcome<Peer> {
    context
        .get(&PEERS, &load_link(context, chain).peer)
        .ok_or(Error::UnknownPeer.into())
}

pub(super) fn connect_peer_chain(
    context: &mut Context<'_, '_>,
    mut peer: Peer,
    side: Side,
) -> Outcome {
    ensure(context.sender == council(), Code::NotCouncil)?;

    let mut peer_ids = context.get(&PEER_IDS, &()).unwrap_or_default();
    let mut link = load_link(context, &load_link(context, &peer.chain).peer);
    peer.chain = link.peer;
    // An unused bridge may be connected again. It keeps the validators that it already trusts.
    let known = if context.is_rule_active(Rule::BridgeLinks) {
        context.get(&PEERS, &peer.chain)
    } else {
        None
    };
    if let Some(known) = &known
        && is_bridge_unused(context, known)?
    {
        peer_ids.retain(|id| *id != known.chain);
        peer.epoch = known.epoch;
        peer.validators.clone_from(&known.validators);
    }
    require(
        context,
        !peer_ids.contains(&peer.chain),
        "the chain is already connected",
    )?;

    link.bound = if let Side::BoundVouchers { of, .. } = side {
        Some(of)
    } else {
        None
    };
    let has_room = peer.chain != context.chain.0.0 && peer_ids.len() < MAX_PEERS;
    require(
        context,
        has_room,
        "a chain connects to at most 256 others, and not to itself",
    )?;
    require(
        context,
        ValidatorSet::new(Epoch(peer.epoch), peer.validators.clone()).is_ok(),
        "the validators are invalid",
    )?;

    match side {
        Side::Lock { asset } => {
            peer.asset = context
                .asset(asset)
                .map(|_| asset)
                .ok_or(Code::UnknownAsset)?
        }
        Side::Vouchers { symbol, decimals }
        | Side::BoundVouchers {
            symbol, decimals, ..
        } => {
            require(
                context,
                decimals <= MAX_DECIMALS,
                "an asset has at most 18 decimals",
            )?;
            let issuer = context.pot(LOCKED_FUNDS_ACCOUNT);
            peer.asset = context
                .create_asset(format!("{symbol} voucher"), decimals, issuer)
                .ok_or(Code::Overflow)?;
            peer.is_voucher = true;
            context.set_terms(
                peer.asset,
                &AssetTerms {
                    symbol,
                    cap: None,
                    freezable: false,
                },
            )?;
        }
    }

    // Add two dummy entries to `CLAIMED`. A proof that a transfer is unclaimed reveals a
    // neighbouring entry of the state trie, and these ensure that the neighbour is never from
    // another table.
    (0..2).for_each(|id| context.put(&CLAIMED, &(context.chain.0.0, id), &()));
    peer_ids.push(peer.chain);
    if context.is_rule_active(Rule::BridgeLinks) {
        save_link(context, &link);
    }
    context.put(&PEER_IDS, &(), &peer_ids);
    context.put(&PEERS, &peer.chain, &peer);
    Ok(())
}

/// Checks that the peer's current validators have certified a checkpoint.
fn verify_checkpoint(
    context: &mut Context<'_, '_>,
    peer: &Peer,
    certified: &CertifiedCheckpoint,
) -> Outcome {
    let checkpoint = &certified.checkpoint;
    if (checkpoint.epoch.0, &checkpoint.validators) != (peer.epoch, &peer.validators) {
        let reason = format!(
            "the checkpoint is not from the validators of the peer's epoch {}",
            peer.epoch
        );
        return Err(context.reject(Error::NotCertified.into(), reason));
    }

    context.charge(SIGNATURE_CHECK_WORK_COST.saturating_mul(peer.validators.len() as u64));
    let client = LightClient::trusting(
        ChainId(Digest(load_link(context, &peer.chain).trusted)),
        checkpoint,
    )
    .map_err(|_| Error::NotCertified)?;
    client
        .check(certified, &Zip215)
        .map_err(|why| context.reject(Error::NotCertified.into(), why))
}

/// Returns the proven value at a key of the peer's state, and the time of that state.
fn verify_state_proof(
    context: &mut Context<'_, '_>,
    peer: &Peer,
    key: &Key,
    proof: &[u8],
) -> Outcome<(Option<Vec<u8>>, u64)> {
    let (certified, proof): (CertifiedCheckpoint, KeyProof) = decode_payload(proof)?;
    verify_checkpoint(context, peer, &certified)?;
    let value = proof
        .verify(&certified.checkpoint.state, key)
        .map_err(|why| context.reject(Error::NotCertified, why))?;
    Ok((value.map(Vec::from), certified.checkpoint.time.0))
}

pub(super) fn advance_peer_epoch(
    context: &mut Context<'_, '_>,
    peer: Peer,
    end: CertifiedCheckpoint,
) -> Outcome {
    verify_checkpoint(context, &peer, &end)?;
    let is_end = end.is_last_of_its_epoch();
    let (_, validators) = end
        .checkpoint
        .next
        .filter(|_| is_end)
        .ok_or(Error::NotCertified)?;
    let epoch = add_checked(peer.epoch, 1)?;
    ValidatorSet::new(Epoch(epoch), validators.clone()).map_err(|_| Error::NotCertified)?;

    context.put(
        &PEERS,
        &peer.chain,
        &Peer {
            epoch,
            validators,
            ..peer
        },
    );
    Ok(())
}

pub(super) fn send_to_peer_chain(
    context: &mut Context<'_, '_>,
    mut peer: Peer,
    to: AccountId,
    units: u64,
    timeout_ms: u64,
) -> Outcome {
    load_link_unless_paused(context, &peer)?;
    require(context, units > 0, ZERO_AMOUNT_MESSAGE)?;
    require(
        context,
        (1..=MAX_TIMEOUT_MS).contains(&timeout_ms),
        "the timeout must be between 1 ms and 30 days",
    )?;
    context.check_account(&to)?;

    let from = context.sender;
    let locked = context.pot(LOCKED_FUNDS_ACCOUNT);
    if peer.is_voucher {
        context.burn(&from, peer.asset, units)?;
    } else {
        context.transfer((&from, &locked), peer.asset, units)?;
        peer.locked = add_checked(peer.locked, units)?;
        context.put(&PEERS, &peer.chain, &peer);
    }

    let id = context.get(&NEXT_TRANSFER_ID, &()).unwrap_or(0);
    let deadline_ms = context.time.plus(timeout_ms).0;
    let transfer = Transfer {
        id,
        peer: peer.chain,
        from,
        to,
        units,
        is_return: peer.is_voucher,
        deadline_ms,
    };

    context.put(&NEXT_TRANSFER_ID, &(), &add_checked(id, 1)?);
    context.put(&OUTBOX, &Position(id.into()), &transfer);
    if context.is_rule_active(Rule::BridgeLinks) && !peer.is_voucher {
        context.put(&BOUND_OUTBOX, &Position(id.into()), &(transfer, peer.asset));
    }
    emit_event(context, MODULE_NAME, &Event::Sent(transfer));
    Ok(())
}

/// Issues vouchers, or releases locked units.
fn pay_out_bridged_funds(
    context: &mut Context<'_, '_>,
    mut peer: Peer,
    to: &AccountId,
    units: u64,
) -> Outcome {
    let locked = context.pot(LOCKED_FUNDS_ACCOUNT);
    if peer.is_voucher {
        return Ok(context.issue(to, peer.asset, units)?);
    }

    peer.locked = peer.locked.checked_sub(units).ok_or(Error::NotCovered)?;
    context.put(&PEERS, &peer.chain, &peer);
    Ok(context.transfer((&locked, to), peer.asset, units)?)
}

pub(super) fn claim_incoming_transfer(
    context: &mut Context<'_, '_>,
    peer: Peer,
    id: u64,
    proof: &[u8],
) -> Outcome {
    ensure(
        context.get(&CLAIMED, &(peer.chain, id)).is_none(),
        Error::TransferDone,
    )?;

    let link = load_link_unless_paused(context, &peer)?;
    let at = Position(id.into());
    let key = if link.bound.is_some() {
        BOUND_OUTBOX.key(&at)
    } else {
        OUTBOX.key(&at)
    };
    let entry = verify_state_proof(context, &peer, &key, proof)?
        .0
        .unwrap_or_default();
    let entry = match link.bound {
        None => decode(&entry).ok(),
        Some(bound) => match decode::<(Transfer, AssetId)>(&entry) {
            Ok((_, asset)) if asset != bound => return Err(Error::OtherAsset.into()),
            found => found.ok().map(|(transfer, _)| transfer),
        },
    };

    let is_ours = |transfer: &Transfer| {
        own_chain_ids(context, &link).contains(&transfer.peer)
            && transfer.is_return != peer.is_voucher
            && transfer.units > 0
    };
    let transfer = entry.filter(is_ours).ok_or(Error::NotCertified)?;
    ensure(
        context.time.0 <= transfer.deadline_ms,
        Error::TransferExpired,
    )?;
    if context.is_rule_active(Rule::ModuleAccounts) {
        context.check_account(&transfer.to)?;
    }

    context.put(&CLAIMED, &(peer.chain, id), &());
    // The peer now runs as a successor chain with a new id. Record the claim under that id too,
    // because a successor that began before protocol 4 looks it up only there.
    if link.trusted != peer.chain {
        context.put(&CLAIMED, &(link.trusted, id), &());
    }
    emit_event(context, MODULE_NAME, &Event::Claimed(transfer));
    pay_out_bridged_funds(context, peer, &transfer.to, transfer.units)
}

pub(super) fn settle_outgoing_transfer(
    context: &mut Context<'_, '_>,
    id: u64,
    proof: &[u8],
) -> Outcome {
    let transfer = context
        .get(&OUTBOX, &Position(id.into()))
        .ok_or(Error::TransferDone)?;
    let peer = load_peer(context, &transfer.peer)?;
    let event = match verify_claim_status(context, &peer, id, proof)? {
        (true, _) => Event::Delivered(transfer),
        // The transfer was still unclaimed after its deadline. Block times never decrease, so the
        // peer can no longer pay it out, and a refund is safe.
        (false, time) if time > transfer.deadline_ms => {
            pay_out_bridged_funds(context, peer, &transfer.from, transfer.units)?;
            Event::Refunded(transfer)
        }
        (false, _) => return Err(Error::TransferOpen.into()),
    };

    context.delete(&OUTBOX, &Position(id.into()));
    if context.is_rule_active(Rule::BridgeLinks) {
        context.delete(&BOUND_OUTBOX, &Position(id.into()));
    }
    emit_event(context, MODULE_NAME, &event);
    Ok(())
}

fn load_link(context: &Context<'_, '_>, chain: &[u8; 32]) -> Link {
    let stored = if context.is_rule_active(Rule::BridgeLinks) {
        context.get(&LINKS, chain)
    } else {
        None
    };
    stored.unwrap_or(Link::new(context.chain.0.0, *chain))
}

fn load_link_unless_paused(context: &Context<'_, '_>, peer: &Peer) -> Outcome<Link> {
    Some(load_link(context, &peer.chain))
        .filter(|link| !link.is_paused)
        .ok_or(Error::BridgePaused.into())
}

fn save_link(context: &mut Context<'_, '_>, link: &Link) {
    [link.peer, link.trusted]
        .iter()
        .for_each(|id| context.put(&LINKS, id, link));
}

/// Whether a bridge has no funds and no open transfers, so that its asset can change.
fn is_bridge_unused(context: &Context<'_, '_>, peer: &Peer) -> Outcome<bool> {
    let open = context.scan(&OUTBOX, 0..=u128::MAX, MAX_ITEMS_PER_QUERY_PAGE);
    let funds = if peer.is_voucher {
        context.supply(peer.asset)?
    } else {
        peer.locked
    };
    Ok(funds == 0
        && open.len() < MAX_ITEMS_PER_QUERY_PAGE
        && open.iter().all(|(_, transfer)| transfer.peer != peer.chain))
}

pub(super) fn set_bridge_paused(
    context: &mut Context<'_, '_>,
    chain: &[u8; 32],
    is_paused: bool,
) -> Outcome {
    save_link(
        context,
        &Link {
            is_paused,
            ..load_link(context, &load_peer(context, chain)?.chain)
        },
    );
    Ok(())
}

pub(super) fn point_bridge_at_successor_chain(
    context: &mut Context<'_, '_>,
    known: Peer,
    trusted: [u8; 32],
    validators: Vec<PublicKey>,
) -> Outcome {
    require(
        context,
        load_peer(context, &trusted).is_err(),
        "the successor is already connected",
    )?;
    require(
        context,
        ValidatorSet::new(Epoch(0), validators.clone()).is_ok(),
        "the validators are invalid",
    )?;

    save_link(
        context,
        &Link {
            trusted,
            ..load_link(context, &known.chain)
        },
    );
    context.put(
        &PEERS,
        &known.chain,
        &Peer {
            epoch: 0,
            validators,
            ..known
        },
    );
    Ok(())
}

/// Carries the bridges over to a successor chain.
pub(super) fn inherit_bridges(context: &mut Context<'_, '_>, predecessor: [u8; 32]) {
    let Some(peers) = context.get(&PEER_IDS, &()) else {
        return;
    };

    for peer in peers {
        save_link(
            context,
            &context
                .get(&LINKS, &peer)
                .unwrap_or(Link::new(predecessor, peer)),
        );
    }

    // Skip ahead so that no id is reused: peers may have claimed transfers that the predecessor
    // made after its last snapshot.
    context.put(
        &NEXT_TRANSFER_ID,
        &(),
        &context
            .get(&NEXT_TRANSFER_ID, &())
            .unwrap_or(0)
            .saturating_add(1 << 32),
    );
}

/// Returns the ids under which a peer may know this chain, oldest first.
fn own_chain_ids(context: &Context<'_, '_>, link: &Link) -> Vec<[u8; 32]> {
    let own = context.chain.0.0;
    let earlier = if link.own == own {
        None
    } else {
        context.get(&wmall_ledger::PREDECESSORS, &())
    };
    earlier.into_iter().flatten().chain([own]).collect()
}

/// Verifies `proof`, and returns whether the peer chain has paid out transfer `id`, with the time
/// of the proven state.
///
/// If this chain has succeeded earlier chains, the peer may have recorded the claim under any of
/// their ids. `proof` must then hold one proof per id, and the earliest time is returned.
fn verify_claim_status(
    context: &mut Context<'_, '_>,
    peer: &Peer,
    id: u64,
    proof: &[u8],
) -> Outcome<(bool, u64)> {
    let ids = own_chain_ids(context, &load_link_unless_paused(context, peer)?);
    let proofs: Vec<Vec<u8>> = if ids.len() == 1 {
        vec![proof.into()]
    } else {
        decode_payload(proof)?
    };
    require(
        context,
        proofs.len() == ids.len(),
        "the proofs must cover every id that this chain has had",
    )?;

    ids.into_iter().zip(proofs).try_fold(
        (false, u64::MAX),
        |(is_claimed, earliest), (own, proof)| {
            let (entry, time) =
                verify_state_proof(context, peer, &CLAIMED.key(&(own, id)), &proof)?;
            Ok((is_claimed || entry.is_some(), earliest.min(time)))
        },
    )
}
