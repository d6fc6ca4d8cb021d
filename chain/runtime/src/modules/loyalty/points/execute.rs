//! Executes the actions of the points module.

use wmall_ledger::{AssetTerms, MAX_NAME};

use super::entries::MAX_ENTRIES;
use super::error::Error;
use super::state::{
    CARDS, Card, Change, Customer, ENTRIES, Entry, Event, ISSUER_ACCOUNT, MAX_POINTS_DECIMALS,
    MERCHANTS, MODULE_NAME, MemberId, MemberTotals, PENDING_UNITS, PROGRAMS, Program,
    ProgramTotals, REKEY_FINGERPRINTS, REKEYED_MEMBER_IDS, Recorded, SECRET_ROTATIONS,
    load_program, predecessor_chain_count,
};
use super::{entries, links};
use crate::members::{self, Role};
use crate::modules::prelude::*;

/// A request of another module about a merchant's points.
#[derive(Encode, Decode)]
pub(super) enum Request {
    Issue {
        units: u64,
    },
    Redeem {
        units: u64,
    },
    Award {
        to: AccountId,
        units: u64,
    },
    TakeBack {
        from: AccountId,
        units: u64,
    },
    Record(Entry),
    UseReference {
        reference: String,
        customer: AccountId,
    },
}

/// Issues points that the sender has bought. Only the exchange may call this.
pub(crate) fn issue_bought_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    call_module(
        context,
        POINTS_MODULE,
        &(merchant, Request::Issue { units }),
    )
}

/// Awards the points of a closed order or a refunded bill. Only the mall may call this; a bill's
/// refund is an action of the mall too.
pub(crate) fn award_purchase(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    buyer: &AccountId,
    units: u64,
) -> Outcome {
    call_module(
        context,
        POINTS_MODULE,
        &(merchant, Request::Award { to: *buyer, units }),
    )
}

/// Takes back points of a refunded order, unless the merchant has left. Only the mall may call this.
pub(crate) fn take_back_order_points(
    context: &mut Context<'_, '_>,
    merchant: &members::Member,
    from: AccountId,
    units: u64,
) -> Outcome {
    if units == 0 || !entries::may_take_back_points(context, merchant) {
        return Ok(());
    }

    let asset = load_program(context, &merchant.account)?.asset;
    let burnt = units.min(context.holding(&from, asset).balance);
    call_module(
        context,
        POINTS_MODULE,
        &(merchant.account, Request::TakeBack { from, units }),
    )?;

    crate::settlement::release_cover_of_burnt_points(
        context,
        merchant.account,
        from,
        burnt,
        |context| {
            let on_card = links::other_card_balance(context, asset, from, Customer::Account(from));
            context
                .holding(&from, asset)
                .balance
                .saturating_add(on_card)
        },
    )
}

/// Records an entry of the sender, which is a contract on a merchant's staff. Only the module `contracts` may call this.
pub(crate) fn record_entry_for_contract(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    entry: &Entry,
) -> Outcome {
    call_module(
        context,
        POINTS_MODULE,
        &(merchant, Request::Record(entry.clone())),
    )
}

/// Uses up a merchant's reference, so that no till can record an entry with it. Only the mall may call this.
pub(crate) fn mark_reference_used(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    reference: String,
    customer: AccountId,
) -> Outcome {
    let request = Request::UseReference {
        reference,
        customer,
    };
    call_module(context, POINTS_MODULE, &(merchant, request))
}

/// Handles a request from another module, if `caller` is the module that may make it.
pub(super) fn handle_module_request(
    context: &mut Context<'_, '_>,
    caller: u16,
    merchant: &AccountId,
    request: Request,
) -> Outcome {
    match (caller, request) {
        (EXCHANGE_MODULE, Request::Issue { units }) => {
            let buyer = context.sender;
            entries::issue_points(
                context,
                &buyer,
                load_program(context, merchant)?.asset,
                units,
            )
        }
        (CONTRACTS_MODULE, Request::Record(entry)) => {
            entries::record_till_entries(context, merchant, vec![entry])
        }
        (BILLS_MODULE, Request::Redeem { units }) => burn_redeemed_points(context, merchant, units),
        (MALL_MODULE, Request::Award { to, units }) => {
            let mut program = load_program(context, merchant)?;
            let award = Change::Award {
                customer: Customer::Account(to),
                units,
            };
            entries::apply_change(context, &mut program, &award, None)?;
            context.put(&PROGRAMS, merchant, &program);
            Ok(())
        }
        (MALL_MODULE, Request::TakeBack { from, units }) => {
            reverse_purchase(context, merchant, Customer::Account(from), units)
        }
        (
            MALL_MODULE,
            Request::UseReference {
                reference,
                customer,
            },
        ) => {
            let used = Recorded {
                content: [0; 32],
                transaction: context.id,
                height: context.sequence.0,
                customer: Customer::Account(customer),
                reversible: None,
            };
            context.put(&ENTRIES, &(*merchant, reference), &used);
            Ok(())
        }
        _ => Err(Fault::Forbidden.into()),
    }
}

/// Takes back the points that a refunded order awarded.
fn reverse_purchase(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    customer: Customer,
    units: u64,
) -> Outcome {
    let mut program = load_program(context, merchant)?;
    let asset = program.asset;
    let supply_before = context.supply(asset)?;
    let debt = Card::update(context, &mut program, &customer, |context, card| {
        entries::reverse_award(context, card, asset, customer, units).map(|()| card.debt)
    })?;

    let burnt = supply_before.saturating_sub(context.supply(asset)?);
    ProgramTotals::update(context, merchant, |totals| {
        totals.reversed = totals.reversed.wrapping_add(burnt)
    });
    context.put(&PROGRAMS, merchant, &program);
    emit_event(
        context,
        MODULE_NAME,
        &Event::Recorded {
            asset,
            customer,
            units,
            debt,
        },
    );
    Ok(())
}

pub(super) fn create_program(
    context: &mut Context<'_, '_>,
    symbol: String,
    name: String,
    decimals: u8,
    fingerprint: [u8; 32],
) -> Outcome {
    let merchant =
        members::require_active_member(context, &context.sender, Role::Merchant)?.account;
    ensure(load_program(context, &merchant).is_err(), Error::HasPoints)?;
    let rule = "points need a name of 1 to 32 characters on one line, and at most 8 decimals";
    require_name(
        context,
        is_valid_name(&name, MAX_NAME, context.protocol()) && decimals <= MAX_POINTS_DECIMALS,
        rule,
    )?;

    let issuer = context.pot(ISSUER_ACCOUNT);
    let asset = context
        .create_asset(name, decimals, issuer)
        .ok_or(Code::Overflow)?;
    context.set_terms(
        asset,
        &AssetTerms {
            symbol,
            cap: None,
            freezable: false,
        },
    )?;
    context.allow_reclaim(asset)?;

    context.put(
        &PROGRAMS,
        &merchant,
        &Program {
            merchant,
            asset,
            decimals,
            fingerprint,
            held: 0,
            debt: 0,
        },
    );
    context.put(&MERCHANTS, &Position(asset.0.into()), &merchant);
    emit_event(context, MODULE_NAME, &Event::Created { merchant, asset });
    Ok(())
}

pub(super) fn burn_redeemed_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    let holder = context.sender;
    context.burn(&holder, load_program(context, merchant)?.asset, units)?;
    ProgramTotals::update(context, merchant, |totals| {
        totals.redeemed = totals.redeemed.wrapping_add(units)
    });
    Ok(())
}

pub(super) fn redeem_points(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    burn_redeemed_points(context, merchant, units)?;
    crate::settlement::release_deposit_cover(context, merchant, units)
}

/// Redeems the sender's points. Only the module `bills` may call this.
pub(crate) fn redeem_for_bill(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    call_module(
        context,
        POINTS_MODULE,
        &(merchant, Request::Redeem { units }),
    )?;
    crate::settlement::release_deposit_cover(context, merchant, units)
}

/// Lets a merchant that has left, and has lost its permit, serve its cards while their points can be sold.
pub(super) fn refill_allowance_in_claim_period(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
) -> Outcome {
    let is_in_claim_period = context.is_rule_active(Rule::ClaimPeriodAllowance)
        && context.sender == *merchant
        && context
            .get(&members::DEPARTURE_TIMES_MS, merchant)
            .is_some()
        && !crate::settlement::has_claim_period_ended(context, merchant, context.time.0)?;

    if is_in_claim_period {
        members::refill_sender_allowance(context)?;
    }
    Ok(())
}

pub(super) fn set_pending_period(context: &mut Context<'_, '_>, seconds: u32) -> Outcome {
    let merchant = load_program(context, &context.sender)?.merchant;
    require(
        context,
        u64::from(seconds) <= 366 * SECONDS_PER_DAY,
        "awards stay pending for at most 366 days",
    )?;
    ProgramTotals::update(context, &merchant, |totals| totals.pending_s = seconds);
    Ok(())
}

/// Moves cards to new ids. Each old id redirects to the new id, so earlier sales, links and tills
/// with the old secret keep working.
pub(super) fn move_cards_to_new_member_ids(
    context: &mut Context<'_, '_>,
    fingerprint: [u8; 32],
    moves: Vec<(MemberId, MemberId)>,
) -> Outcome {
    let before = load_program(context, &context.sender)?;
    if context.is_rule_active(Rule::OneMovePerSecret) && before.fingerprint != fingerprint {
        let rotation = (predecessor_chain_count(&*context)?, context.sequence.0);
        context.put(&SECRET_ROTATIONS, &before.merchant, &rotation);
    }

    let program = Program {
        fingerprint,
        ..before
    };
    let asset = program.asset;
    require(
        context,
        moves.len() <= MAX_ENTRIES,
        "an action moves at most 256 cards",
    )?;

    for (old, new) in moves {
        let [from, to] =
            [old, new].map(|id| Customer::Member(id).resolve_rekeyed_id(context, asset));
        require(
            context,
            to == Customer::Member(new),
            "this secret was replaced before; create a new one",
        )?;
        let Customer::Member(old) = from else {
            continue;
        };
        if from == to {
            continue;
        }

        if context.is_rule_active(Rule::OneMovePerSecret) {
            let is_taken = context.get(&REKEY_FINGERPRINTS, &(asset, old)) == Some(fingerprint);
            ensure(!is_taken, Error::CardTaken)?;
            context.delete(&REKEY_FINGERPRINTS, &(asset, old));
            context.put(&REKEY_FINGERPRINTS, &(asset, new), &fingerprint);
        }

        // The new id may already have a card or pending awards, so merge the two.
        let [from, to] = [from, to].map(|customer| customer.position(asset));
        if let Some(mut card) = context.get(&CARDS, &from) {
            let newer = context.get(&CARDS, &to).unwrap_or_default();
            card.balance = add_checked(card.balance, newer.balance)?;
            card.debt = add_checked(card.debt, newer.debt)?;
            card.offered = newer.offered.or(card.offered);
            if card.account.and(newer.account).is_some() {
                MemberTotals::update(context, asset, |totals| {
                    totals.links = totals.links.saturating_sub(1)
                });
            }
            if newer.account.is_some() {
                card.account = newer.account;
                card.forwarded = newer.forwarded;
            }
            context.put(&CARDS, &to, &card);
            context.delete(&CARDS, &from);
        }

        if let Some(units) = context.get(&PENDING_UNITS, &from) {
            context.put(
                &PENDING_UNITS,
                &to,
                &add_checked(units, context.get(&PENDING_UNITS, &to).unwrap_or(0))?,
            );
            context.delete(&PENDING_UNITS, &from);
        }

        context.put(&REKEYED_MEMBER_IDS, &(asset, old), &new);
    }

    context.put(&PROGRAMS, &program.merchant, &program);
    Ok(())
}
