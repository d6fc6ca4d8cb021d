//! Links member numbers to wallets, and moves points between the two.

use super::error::Error;
use super::state::{
    CARDS, CUSTODY_ACCOUNT, Card, Customer, Event, LINK_OFFERS, MEMBER_ID_BY_WALLET, MODULE_NAME,
    MemberId, PROGRAMS, load_program,
};
use crate::members::{self, Right};
use crate::modules::prelude::*;

/// Records the merchant's offer to link a loyalty member number to a wallet. The offer replaces any
/// earlier offer for the same number.
pub(super) fn offer_to_link_card_to_wallet(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    member: MemberId,
    account: AccountId,
) -> Outcome {
    members::authorize_merchant_or_staff(context, merchant, Right::Till)?;
    let mut program = load_program(context, merchant)?;

    context.appoint(account);
    context.put(&LINK_OFFERS, &(program.asset, account), &member);
    let balance = Card::update(
        context,
        &mut program,
        &Customer::Member(member),
        |context, card| {
            if card.account.is_some_and(|linked| linked != account) && context.sender != *merchant {
                return Err(context.reject(
                    crate::members::Error::NoRight.into(),
                    "only the merchant's own key can replace a link",
                ));
            }
            card.offered = Some(account);
            Ok(card.balance)
        },
    )?;

    // The wallet that accepts the link receives the card's balance, so that balance counts against
    // the till's daily limit.
    members::charge_daily_limit(context, merchant, Right::Till, balance)
}

/// Links the sender's wallet to the member number that the merchant has offered, if there is an
/// offer. Then moves the points on the linked number's card to the wallet.
pub(super) fn accept_card_link(context: &mut Context<'_, '_>, merchant: &AccountId) -> Outcome {
    let mut program = load_program(context, merchant)?;
    let account = context.sender;
    let asset = program.asset;
    if context.is_rule_active(Rule::Suspensions) {
        members::require_member(context, merchant)?.check_not_frozen(context)?;
    }

    let key = (program.asset, account);
    let is_open = |member: &MemberId| {
        let card = context.get(
            &CARDS,
            &Customer::Member(*member)
                .resolve_rekeyed_id(context, asset)
                .position(asset),
        );
        card.is_some_and(|card| card.offered == Some(account))
    };
    let offered = context.get(&LINK_OFFERS, &key).filter(is_open);
    let member = offered
        .or_else(|| context.get(&MEMBER_ID_BY_WALLET, &key))
        .ok_or(Error::NoLink)?;

    Card::update(
        context,
        &mut program,
        &Customer::Member(member),
        |context, card| {
            if card.account != Some(account) {
                offered.ok_or(Error::NoLink)?;
                if let Some(former) = card.account {
                    crate::settlement::move_deposit_cover(
                        context,
                        asset,
                        former,
                        Some(account),
                        card.balance,
                    )?;
                }
                card.account = Some(account);
                card.forwarded = 0;
            }

            card.offered = card.offered.filter(|offered| *offered != account);
            let units = std::mem::take(&mut card.balance);
            let custody = context.pot(CUSTODY_ACCOUNT);
            card.forwarded = card.forwarded.saturating_add(units);
            if units > 0 {
                context.transfer((&custody, &account), asset, units)?;
            }
            Ok(())
        },
    )?;

    context.delete(&LINK_OFFERS, &key);
    context.put(&MEMBER_ID_BY_WALLET, &key, &member);
    context.put(&PROGRAMS, merchant, &program);
    emit_event(
        context,
        MODULE_NAME,
        &Event::Linked {
            asset,
            member,
            account,
        },
    );
    Ok(())
}

/// Moves points from the sender's wallet back to the card of its linked member number. Points that
/// the sender bought stay backed by the merchant's deposit.
pub(super) fn move_wallet_points_to_card(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Outcome {
    let mut program = load_program(context, merchant)?;
    let account = context.sender;
    let asset = program.asset;
    let custody = context.pot(CUSTODY_ACCOUNT);
    let member = context
        .get(&MEMBER_ID_BY_WALLET, &(asset, account))
        .ok_or(Error::NoLink)?;

    Card::update(
        context,
        &mut program,
        &Customer::Member(member),
        |context, card| {
            ensure(card.account == Some(account), Error::NoLink)?;
            context.transfer((&account, &custody), asset, units)?;
            card.balance = add_checked(card.balance, units)?;
            card.forwarded = card.forwarded.saturating_sub(units);
            Ok(())
        },
    )?;

    context.put(&PROGRAMS, merchant, &program);
    Ok(())
}

/// Returns the points on the card that is linked to `wallet`, unless that is the card of `customer`.
pub(super) fn other_card_balance(
    context: &Context<'_, '_>,
    asset: AssetId,
    wallet: AccountId,
    customer: Customer,
) -> u64 {
    let linked = context
        .get(&MEMBER_ID_BY_WALLET, &(asset, wallet))
        .map(|member| Customer::Member(member).resolve_rekeyed_id(context, asset));
    let other = linked.filter(|linked| *linked != customer.resolve_rekeyed_id(context, asset));
    let card = other.and_then(|other| context.get(&CARDS, &other.position(asset)));
    card.filter(|card| card.account == Some(wallet))
        .map_or(0, |card| card.balance)
}
