//! The points module: each merchant's points, and the customers that earn and spend them.

mod action;
mod entries;
mod error;
mod execute;
mod links;
mod pending;
mod positions;
mod query;
mod state;
mod vouchers;

pub use self::action::Act;
pub use self::entries::MAX_ENTRIES;
use self::error::Error;
use self::execute::create_program;
pub(crate) use self::execute::{
    award_purchase, issue_bought_points, mark_reference_used, record_entry_for_contract,
    redeem_for_bill, take_back_order_points,
};
use self::query::Query;
pub(crate) use self::state::load_program;
pub use self::state::{
    CARDS, Card, Change, Customer, ENTRIES, ENTRY_CONFLICT, Entry, Event, MAX_POINTS_DECIMALS,
    MEMBER_TOTALS, MERCHANTS, MemberId, MemberTotals, PENDING_UNITS, PROGRAMS, Program, Recorded,
    members_account,
};
pub(crate) use self::state::{PROGRAM_TOTALS, ProgramTotals};
use crate::modules::prelude::*;
use crate::payments::{INVALID_REFERENCE_MESSAGE, run_once_per_reference};

pub(crate) struct Points;

impl Module for Points {
    const NUMBER: u16 = POINTS_MODULE;
    const NAME: &'static str = state::MODULE_NAME;
    const SINCE: u16 = 2;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&PROGRAMS, &MERCHANTS];

    type Act = Act;
    type Due = pending::SaleKey;
    type Event = Event;
    type Query = Query;
    type Positions = Self;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Create {
                symbol,
                name,
                decimals,
                fingerprint,
            } => create_program(context, symbol, name, decimals, fingerprint),
            Act::Record { merchant, entries } => {
                entries::record_till_entries(context, &merchant, entries)?;
                execute::refill_allowance_in_claim_period(context, &merchant)
            }
            Act::Redeem { units: 0, .. } | Act::Return { units: 0, .. } => {
                require(context, false, ZERO_AMOUNT_MESSAGE)
            }
            Act::Redeem {
                merchant,
                units,
                ref reference,
            } => {
                require(context, !reference.is_empty(), INVALID_REFERENCE_MESSAGE)?;
                run_once_per_reference(context, reference, &act.body(), |context| {
                    execute::redeem_points(context, &merchant, units)
                })
            }
            Act::Claim {
                merchant,
                sale,
                voucher,
                units,
            } => vouchers::claim_voucher_points(context, &(merchant, sale), voucher, units),
            Act::SetPending { seconds } => execute::set_pending_period(context, seconds),
            Act::Rekey { fingerprint, moves } => {
                execute::move_cards_to_new_member_ids(context, fingerprint, moves)
            }
            Act::OfferLink {
                merchant,
                member,
                account,
            } => {
                links::offer_to_link_card_to_wallet(context, &merchant, member, account)?;
                execute::refill_allowance_in_claim_period(context, &merchant)
            }
            Act::AcceptLink { merchant } => links::accept_card_link(context, &merchant),
            Act::Return {
                merchant,
                units,
                ref reference,
            } => run_once_per_reference(context, reference, &act.body(), |context| {
                links::move_wallet_points_to_card(context, &merchant, units)
            }),
        }
    }

    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let (merchant, request) = decode_payload(request)?;
        execute::handle_module_request(context, caller, &merchant, request)
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for merchant in read_all_values(state, &MERCHANTS)? {
            let Some(Program {
                asset, held, debt, ..
            }) = state.get(&PROGRAMS, &merchant)?
            else {
                continue;
            };

            let mut links = 0u64;
            let mut totals = (0u128, 0u128);
            for card in iter_values(state, &CARDS, key_range_of_group(asset.0, 0)) {
                let card = card?;
                links = links.saturating_add(card.account.is_some().into());
                totals.0 = totals.0.saturating_add(card.balance.into());
                totals.1 = totals.1.saturating_add(card.debt.into());
            }

            let mut pending = 0u128;
            for units in iter_values(state, &PENDING_UNITS, key_range_of_group(asset.0, 0)) {
                pending = pending.saturating_add(units?.into());
            }

            if pending
                != state
                    .get(&PROGRAM_TOTALS, &merchant)?
                    .unwrap_or_default()
                    .pending
                    .into()
            {
                return Ok(Some(format!(
                    "the pending awards of asset {asset} do not add up"
                )));
            }

            let member_totals = state
                .get(&MEMBER_TOTALS, &MemberTotals::position(asset))?
                .unwrap_or_default();
            if member_totals.debt > debt
                || u128::from(member_totals.pending) > pending
                || member_totals.links > links
            {
                return Ok(Some(format!(
                    "the totals of the member numbers of asset {asset} are too high"
                )));
            }

            if totals != (held.into(), debt.into())
                || balance(state, &members_account(), asset)? < held.into()
            {
                return Ok(Some(format!(
                    "the cards of asset {asset} do not add up, or are not covered"
                )));
            }
        }
        Ok(None)
    }

    fn readers(key: &Key, state: Reader<'_>) -> Result<Vec<Audience>, StateError> {
        let Some(at) = CARDS
            .position_of(key)
            .or(PENDING_UNITS.position_of(key))
            .or(MEMBER_TOTALS.position_of(key))
        else {
            return Ok(Vec::new());
        };
        Ok(Vec::from_iter(
            state
                .get(&MERCHANTS, &group_of_position(at))?
                .map(Audience::Account),
        ))
    }

    fn owner_of(asset: AssetId, state: Reader<'_>) -> Result<Option<AccountId>, StateError> {
        state.get(&MERCHANTS, &Position(asset.0.into()))
    }

    fn first_use(receipt: &Receipt) -> Option<TransactionId> {
        let [Event::Repeated { transaction, .. }] = Vec::from_iter(Event::of(receipt))[..] else {
            return None;
        };
        Some(transaction)
    }

    fn describe_event(event: Event) -> Option<Message> {
        Some(match event {
            Event::Recorded {
                asset,
                units,
                debt: 0,
                ..
            } => {
                message!(
                    "An entry of {amount} recorded",
                    amount = describe_amount(&asset, &units)
                )
            }
            Event::Recorded {
                asset, units, debt, ..
            } => message!(
                "An entry of {amount} recorded; the customer owes {debt}",
                amount = describe_amount(&asset, &units),
                debt = describe_amount(&asset, &debt)
            ),
            Event::Repeated { .. } => message!("The reference was used before, so nothing changed"),
            Event::Created { .. } | Event::Linked { .. } => return None,
        })
    }

    fn run_due(sale: Self::Due, context: &mut Context<'_, '_>) -> Outcome {
        entries::release_pending_award(context, &sale)
    }
}
