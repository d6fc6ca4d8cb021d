//! The points module: each merchant's points, and the customers that earn and spend them.

mod entries;
mod links;
mod state;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::{Decimal, Hexadecimal};
use wmall_ledger::{
    AccountId, AssetId, AssetTerms, Body, Context, Fault, MAX_NAME, Position, Reader, StateError, encode, pot,
};

pub use self::entries::MAX_ENTRIES;
pub(crate) use self::state::program;
use self::state::{ABOVE_SALE, CUSTODY, HAS_POINTS, ISSUER, NO_LINK, NO_POINTS, TOO_FEW, UNKNOWN_SALE};
pub use self::state::{
    CARDS, Card, Change, Customer, ENTRIES, ENTRY_CONFLICT, Entry, Event, MERCHANTS, MemberId, PROGRAMS,
    Program, Recorded,
};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::members::{self, Role};
use crate::module::{Module, NoDue, NoSection, all, call, decoded, is_text, page, require};
use crate::payments::{REFERENCE_RULE, once};
use crate::point::{AMOUNT_RULE, EXCHANGE_MODULE, MALL_MODULE, PAGE, POINTS_MODULE, balance, positions, sum};

/// Maximum number of decimals of points.
pub const MAX_POINTS_DECIMALS: u8 = 8;

/// An action of the points module. To give points away, transfer them like any asset.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PointsAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// A merchant creates its points. `fingerprint` identifies the secret that hashes its member numbers.
    Create {
        symbol: String,
        name: String,
        decimals: u8,
        #[serde(with = "Hexadecimal")]
        fingerprint: [u8; 32],
    },
    /// A merchant or its till records up to [`MAX_ENTRIES`] entries: all of them, or none.
    Record { merchant: AccountId, entries: Vec<Entry> },
    /// A customer spends points from a wallet on goods. The reference is required.
    Redeem {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// A merchant or its till offers to link a member number to a wallet.
    OfferLink { merchant: AccountId, member: MemberId, account: AccountId },
    /// A customer accepts an offer, or collects the balance of a number that is already linked.
    AcceptLink { merchant: AccountId },
    /// A customer moves points from a wallet back to its member number. The reference is optional.
    Return {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        Body { module: POINTS_MODULE, payload: encode(self) }
    }
}

/// Returns the account that has the points of all member numbers.
pub fn members_account() -> AccountId {
    pot(POINTS_MODULE, CUSTODY)
}

/// Issues points that the sender has bought. Only the exchange may call this.
pub(crate) fn issue_bought(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    units: u64,
) -> Result<(), Failure> {
    call(context, POINTS_MODULE, &(merchant, units))
}

/// Awards the points of a closed order. Only the mall may call this.
pub(crate) fn award_purchase(
    context: &mut Context<'_, '_>,
    (merchant, buyer): (&AccountId, &AccountId),
    units: u64,
) -> Result<(), Failure> {
    call(context, POINTS_MODULE, &(merchant, buyer, units))
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PointsQuery")]
pub(crate) enum Query {
    /// The points of a merchant.
    Program(AccountId),
    /// The points of up to 256 merchants, starting at an asset id.
    Programs { from: u32 },
    /// A customer's debt, and the balance and link of a member number.
    Card { asset: AssetId, customer: Customer },
    /// The first use of a merchant's reference.
    Entry { merchant: AccountId, reference: String },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "PointsResponse")]
pub(crate) enum Response {
    Program(Option<Program>),
    Programs(Vec<Program>),
    Card(Card),
    Entry(Option<Recorded>),
}

fn create(
    context: &mut Context<'_, '_>,
    (symbol, name, decimals): (String, String, u8),
    fingerprint: [u8; 32],
) -> Result<(), Failure> {
    let merchant = members::active(context, &context.sender, Role::Merchant)?.account;
    if program(context, &merchant).is_ok() {
        return Err(HAS_POINTS);
    }
    let rule = "points need a name of 1 to 32 bytes without control characters, and at most 8 decimals";
    require(context, is_text(&name, MAX_NAME) && decimals <= MAX_POINTS_DECIMALS, rule)?;
    let issuer = context.pot(ISSUER);
    let asset = context.create_asset(name, decimals, issuer).ok_or(Code::Overflow)?;
    context.set_terms(asset, &AssetTerms { symbol, cap: None, freezable: false })?;
    context.allow_reclaim(asset)?;
    context.put(&PROGRAMS, &merchant, &Program { merchant, asset, decimals, fingerprint, held: 0, debt: 0 });
    context.put(&MERCHANTS, &Position(asset.0.into()), &merchant);
    Event::Created { merchant, asset }.emit(context);
    Ok(())
}

fn describe_entry(Entry { reference, change }: &Entry) -> String {
    let what = match change {
        Change::Award { customer: Customer::Account(account), .. } => format!("an award to {account}"),
        Change::Award { .. } => "an award to a member number".into(),
        Change::Reverse { sale, .. } => format!("a reversal of the sale {sale:?}"),
        Change::Deduct { .. } => "a reversal for a member number".into(),
        Change::Redeem { .. } => "a redemption for a member number".into(),
    };
    format!("{what}, reference {reference:?},")
}

pub(crate) struct Points;

impl Module for Points {
    const NUMBER: u16 = POINTS_MODULE;
    const NAME: &'static str = state::NAME;
    const SINCE: u16 = 2;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_POINTS.0, "the merchant has not created its points (`wmall points create`)"),
        (HAS_POINTS.0, "the merchant already has its points"),
        (ENTRY_CONFLICT, "the merchant has used this reference for a different entry"),
        (UNKNOWN_SALE.0, "the merchant has no award with this reference"),
        (ABOVE_SALE.0, "this would reverse more points than the sale awarded"),
        (TOO_FEW.0, "the member number has too few points; a linked wallet must return them first"),
        (NO_LINK.0, "the merchant has not offered or linked a member number to this account"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let sender = context.sender;
        match act {
            Act::Create { symbol, name, decimals, fingerprint } => {
                create(context, (symbol, name, decimals), fingerprint)
            }
            Act::Record { merchant, entries } => entries::record(context, &merchant, entries),
            Act::Redeem { units: 0, .. } | Act::Return { units: 0, .. } => {
                require(context, false, AMOUNT_RULE)
            }
            Act::Redeem { merchant, units, ref reference } => {
                require(context, !reference.is_empty(), REFERENCE_RULE)?;
                once(context, (reference, &act.body()), |context| {
                    Ok(context.burn(&sender, program(context, &merchant)?.asset, units)?)
                })
            }
            Act::OfferLink { merchant, member, account } => links::offer(context, &merchant, member, account),
            Act::AcceptLink { merchant } => links::accept(context, &merchant),
            Act::Return { merchant, units, ref reference } => {
                once(context, (reference, &act.body()), |context| links::give_back(context, &merchant, units))
            }
        }
    }

    /// Serves [`issue_bought`] and [`award_purchase`].
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match caller {
            EXCHANGE_MODULE => {
                let ((merchant, units), buyer) = (decoded(request)?, context.sender);
                entries::issue(context, &buyer, program(context, &merchant)?.asset, units)
            }
            MALL_MODULE => {
                let (merchant, buyer, units) = decoded(request)?;
                let (mut program, customer) = (program(context, &merchant)?, Customer::Account(buyer));
                entries::apply(context, &mut program, &Change::Award { customer, units })?;
                context.put(&PROGRAMS, &merchant, &program);
                Ok(())
            }
            _ => Err(Fault::Forbidden.into()),
        }
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Create { symbol, name, .. } => format!("new points, {name:?}, with the symbol {symbol:?}"),
            Act::Record { merchant, entries } => match entries.as_slice() {
                [entry] => format!("{} by {merchant}", describe_entry(entry)),
                entries => format!("{} entries of {merchant}", entries.len()),
            },
            Act::Redeem { merchant, units, reference } => {
                format!("a redemption of {units} units of points at {merchant}, reference {reference:?}")
            }
            Act::OfferLink { account, .. } => format!("an offer to link a member number to {account}"),
            Act::AcceptLink { merchant } => format!("a link to a member number of {merchant}"),
            Act::Return { merchant, .. } => format!("points returned to a member number of {merchant}"),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Program(_) | Query::Programs { .. } => Audience::Everyone,
            Query::Card { customer: Customer::Account(account), .. }
            | Query::Entry { merchant: account, .. } => Audience::Account(account),
            Query::Card { .. } => Audience::Auditors,
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Program(merchant) => Response::Program(state.get(&PROGRAMS, &merchant)?),
            Query::Programs { from } => {
                let merchants = page(state, &MERCHANTS, from.into()..=u32::MAX.into(), PAGE)?;
                let programs =
                    merchants.iter().filter_map(|merchant| state.get(&PROGRAMS, merchant).transpose());
                Response::Programs(programs.collect::<Result<_, _>>()?)
            }
            Query::Card { asset, customer } => {
                Response::Card(state.get(&CARDS, &customer.position(asset))?.unwrap_or_default())
            }
            Query::Entry { merchant, reference } => {
                Response::Entry(state.get(&ENTRIES, &(merchant, reference))?)
            }
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        for merchant in all(state, &MERCHANTS)? {
            let Some(Program { asset, held, debt, .. }) = state.get(&PROGRAMS, &merchant)? else { continue };
            let cards = page(state, &CARDS, positions(asset.0, 0), usize::MAX)?;
            let totals =
                (sum(cards.iter().map(|card| card.balance)), sum(cards.iter().map(|card| card.debt)));
            if totals != (held.into(), debt.into())
                || balance(state, &members_account(), asset)? < held.into()
            {
                return Ok(Some(format!("the cards of asset {asset} do not add up, or are not covered")));
            }
        }
        Ok(None)
    }

    fn named(act: Act) -> Vec<AccountId> {
        match act {
            Act::Create { .. } => Vec::new(),
            Act::Record { merchant, entries } => {
                let wallet = |entry: Entry| match entry.change {
                    Change::Award { customer: Customer::Account(account), .. } => Some(account),
                    _ => None,
                };
                entries.into_iter().filter_map(wallet).chain([merchant]).collect()
            }
            Act::OfferLink { merchant, account, .. } => vec![merchant, account],
            Act::Redeem { merchant, .. } | Act::AcceptLink { merchant } | Act::Return { merchant, .. } => {
                vec![merchant]
            }
        }
    }

    /// The actions do not name their asset, so this counts them for any.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        if let Act::Redeem { units, .. } | Act::Return { units, .. } = act { *units } else { 0 }
    }
}
