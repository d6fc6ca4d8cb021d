//! The settlement module: merchants' deposits, and the statements that record every change of them.

mod periods;
mod sales;
mod state;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Decimal;
use wmall_ledger::{
    AccountId, AssetId, Body, Context, Fault, ModuleParameter, Position, Reader, StateError, encode, pot,
};

use self::periods::{ARBITRATION, DISPUTE, Due, Event, GRACE, MIN_DEPOSIT, PERIOD, load, save, transfer};
use self::sales::SALES_LINES;
pub(crate) use self::sales::Sale;
use self::state::{
    BELOW_REQUIRED, DISPUTES, EMPTY_DEPOSIT, NO_DEPOSIT, NOT_DISPUTABLE, NOT_DISPUTED, OVERDUE, OWN_DISPUTE,
    POT, SHORTFALLS,
};
pub use self::state::{
    DEPOSITS, Deposit, Line, LineKind, Period, Ruling, STATEMENTS, Statement, Volume, statement_position,
};
use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::members::{self, MEMBERS, Member, Right, Role, authorize};
use crate::module::{Module, NoSection, all, call, decoded, is_text, page, require};
use crate::payments::{MAX_MEMO, once};
use crate::point::{
    AMOUNT_RULE, BPS, EXCHANGE_MODULE, MALL_MODULE, PAGE, POINT, POINT_DECIMALS, SETTLEMENT_MODULE, after,
    balance, positions, shown, sum,
};

/// The modules that may post lines.
const POSTERS: &[u16] = &[EXCHANGE_MODULE, MALL_MODULE];
const REASON_RULE: &str = "a reason has 1 to 256 bytes, without control characters";

/// An action of the settlement module. Amounts are in units of POINT, and references are optional.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "SettlementAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Pays from the sender's account into a merchant's deposit. The first payment must cover the requirement.
    Deposit {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Pays from the excess of a deposit to its merchant.
    Withdraw {
        merchant: AccountId,
        #[serde(with = "Decimal")]
        units: u64,
        reference: String,
    },
    /// Objects to a closed statement, which postpones its payment.
    Dispute { merchant: AccountId, period: u32, reason: String },
    /// An arbiter refunds part of a disputed statement's fee, or nothing. The statement is then paid.
    Rule {
        merchant: AccountId,
        period: u32,
        #[serde(with = "Decimal")]
        refund: u64,
        reason: String,
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        Body { module: SETTLEMENT_MODULE, payload: encode(self) }
    }
}

/// A movement between a merchant's deposit and the sender.
#[derive(Encode, Decode)]
pub(crate) struct Posting {
    pub(crate) merchant: AccountId,
    pub(crate) kind: LineKind,
    pub(crate) units: u64,
    /// The merchant's fee on the movement.
    pub(crate) fee_bps: u64,
}

/// A request of another module.
#[derive(Encode, Decode)]
enum Request {
    Post(Posting),
    Sale(Sale),
}

/// Makes a movement, and adds it to the merchant's open statement. The calling module must be in [`POSTERS`].
pub(crate) fn post(context: &mut Context<'_, '_>, posting: Posting) -> Result<(), Failure> {
    call(context, SETTLEMENT_MODULE, &Request::Post(posting))
}

/// Adds a closed order to its merchant's statement. Only the mall may call this.
pub(crate) fn record_sale(context: &mut Context<'_, '_>, sale: Sale) -> Result<(), Failure> {
    call(context, SETTLEMENT_MODULE, &Request::Sale(sale))
}

/// Returns the result code that keeps a merchant from creating points at this time, if any.
pub fn obstacle(merchant: &Member, deposit: Option<&Deposit>, now_ms: u64) -> Option<u16> {
    let of_deposit = match deposit {
        None => Some(NO_DEPOSIT),
        Some(deposit) => deposit.cover_by_ms.filter(|by| *by <= now_ms).map(|_| OVERDUE),
    };
    merchant.check(Role::Merchant).err().or(of_deposit).map(|failure| failure.0)
}

/// Fails unless the merchant is active, has joined, and has no overdue shortfall.
pub(crate) fn check_standing(context: &Context<'_, '_>, merchant: &Member) -> Result<(), Failure> {
    obstacle(merchant, load(context, merchant).ok().as_ref(), context.time.0)
        .map_or(Ok(()), |code| Err(Failure(code)))
}

/// Returns the names of the merchants whose shortfall is overdue, among the first 256 with a shortfall.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn overdue(state: Reader<'_>, now_ms: u64) -> Result<Vec<String>, StateError> {
    let short = page(state, &SHORTFALLS, 0..=u32::MAX.into(), PAGE)?;
    Ok(short.into_iter().filter(|(_, by)| *by <= now_ms).map(|(name, _)| name).collect())
}

/// Returns the account that has all deposits.
pub fn deposits_account() -> AccountId {
    pot(SETTLEMENT_MODULE, POT)
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "SettlementQuery")]
pub(crate) enum Query {
    /// A merchant's deposit, with its open statement.
    Deposit(AccountId),
    /// Up to 256 closed statements of a merchant, starting at a period.
    Statements { merchant: AccountId, from: u32 },
    /// Up to 256 statements that wait for an arbiter. Those after them appear as these are decided.
    Disputes,
    /// The lines that a shop's closed orders will add to the open statement.
    Sales(AccountId),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "SettlementResponse")]
pub(crate) enum Response {
    Deposit(Option<Deposit>),
    Statements(Vec<Statement>),
    Sales(Vec<Line>),
}

fn deposit(context: &mut Context<'_, '_>, merchant: &Member, units: u64) -> Result<(), Failure> {
    let mut deposit = match load(context, merchant) {
        Ok(deposit) => deposit,
        Err(_) => {
            merchant.check(Role::Merchant)?;
            let first = periods::join(context, merchant);
            if units < first.required {
                let reason =
                    format!("the first deposit must be at least {}", shown(first.required, POINT_DECIMALS));
                return Err(context.reject(BELOW_REQUIRED, reason));
            }
            first
        }
    };
    let sender = context.sender;
    transfer(context, &mut deposit.open, (LineKind::Deposit, units), &sender)?;
    save(context, merchant, deposit);
    Ok(())
}

fn withdraw(context: &mut Context<'_, '_>, merchant: &Member, units: u64) -> Result<(), Failure> {
    merchant.check_not_suspended()?;
    let mut deposit = load(context, merchant)?;
    if units > deposit.excess() {
        let reason = format!("the deposit has an excess of only {}", shown(deposit.excess(), POINT_DECIMALS));
        return Err(context.reject(BELOW_REQUIRED, reason));
    }
    transfer(context, &mut deposit.open, (LineKind::Withdrawal, units), &merchant.account)?;
    save(context, merchant, deposit);
    members::spend(context, &merchant.account, units)
}

fn unpaid(context: &Context<'_, '_>, merchant: &Member, period: u32) -> Option<Statement> {
    context
        .get(&STATEMENTS, &statement_position(merchant.id, period))
        .filter(|statement| statement.paid.is_none())
}

fn dispute(
    context: &mut Context<'_, '_>,
    merchant: &Member,
    period: u32,
    reason: String,
) -> Result<(), Failure> {
    require(context, is_text(&reason, MAX_MEMO), REASON_RULE)?;
    let is_open = |statement: &Statement| statement.dispute.is_none() && context.time.0 < statement.pay_at_ms;
    let statement = unpaid(context, merchant, period).filter(is_open).ok_or(NOT_DISPUTABLE)?;
    let statement = Statement { dispute: Some(reason), pay_at_ms: after(context, &ARBITRATION), ..statement };
    periods::schedule_payment(context, merchant, &statement);
    context.put(&DISPUTES, &statement_position(merchant.id, period), &());
    Event::Disputed { merchant: merchant.account, period }.emit(context);
    Ok(())
}

fn rule(
    context: &mut Context<'_, '_>,
    merchant: &AccountId,
    period: u32,
    ruling: Ruling,
) -> Result<(), Failure> {
    members::active(context, &ruling.arbiter, Role::Arbiter)?;
    let merchant = members::member(context, merchant)?;
    if ruling.arbiter == merchant.account {
        return Err(OWN_DISPUTE);
    }
    require(context, is_text(&ruling.reason, MAX_MEMO), REASON_RULE)?;
    let statement =
        unpaid(context, &merchant, period).filter(|found| found.dispute.is_some()).ok_or(NOT_DISPUTED)?;
    let fee = statement.period.total(LineKind::Fee);
    let rule = format!("a refund cannot exceed the statement's fee of {}", shown(fee, POINT_DECIMALS));
    require(context, ruling.refund <= fee, &rule)?;
    periods::pay(context, &merchant, Statement { ruling: Some(ruling), ..statement })
}

pub(crate) struct Settlement;

impl Module for Settlement {
    const NUMBER: u16 = SETTLEMENT_MODULE;
    const NAME: &'static str = periods::NAME;
    const SINCE: u16 = 2;
    const PARAMETERS: &'static [ModuleParameter] = &[PERIOD, DISPUTE, ARBITRATION, GRACE, MIN_DEPOSIT];
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_DEPOSIT.0, "the merchant has not paid its deposit yet (`wmall settlement deposit`)"),
        (
            EMPTY_DEPOSIT.0,
            "the merchant's deposit does not cover this trade; sell fewer points, or try later",
        ),
        (OVERDUE.0, "the merchant has not covered the shortfall of its deposit (`wmall settlement deposit`)"),
        (BELOW_REQUIRED.0, "the deposit would be below its requirement"),
        (
            NOT_DISPUTABLE.0,
            "the statement is not closed, is already disputed, or its dispute window has ended",
        ),
        (NOT_DISPUTED.0, "the statement has no open dispute"),
        (OWN_DISPUTE.0, "an arbiter cannot rule on its own statement"),
    ];

    type Act = Act;
    type Due = Due;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let (body, arbiter) = (act.body(), context.sender);
        match act {
            Act::Deposit { units: 0, .. } | Act::Withdraw { units: 0, .. } => {
                require(context, false, AMOUNT_RULE)
            }
            Act::Deposit { merchant, units, reference } => once(context, (&reference, &body), |context| {
                deposit(context, &authorize(context, &merchant, Right::Finance)?, units)
            }),
            Act::Withdraw { merchant, units, reference } => once(context, (&reference, &body), |context| {
                withdraw(context, &authorize(context, &merchant, Right::Finance)?, units)
            }),
            Act::Dispute { merchant, period, reason } => {
                dispute(context, &authorize(context, &merchant, Right::Finance)?, period, reason)
            }
            Act::Rule { merchant, period, refund, reason } => {
                rule(context, &merchant, period, Ruling { arbiter, refund, reason })
            }
        }
    }

    fn run_due(due: Self::Due, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match due {
            Due::Close { merchant } => periods::close(context, &members::member(context, &merchant)?),
            Due::Pay { merchant, period } => {
                let merchant = members::member(context, &merchant)?;
                // A dispute postpones the payment, and a ruling makes it early.
                let due =
                    unpaid(context, &merchant, period).filter(|found| found.pay_at_ms <= context.time.0);
                due.map_or(Ok(()), |statement| periods::pay(context, &merchant, statement))
            }
        }
    }

    /// Serves [`post`] and [`record_sale`].
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let Posting { merchant, kind, units, fee_bps } = match decoded(request)? {
            Request::Post(posting) => posting,
            Request::Sale(sale) if caller == MALL_MODULE => {
                sales::book(context, members::member(context, &sale.merchant)?.id, &sale);
                return Ok(());
            }
            Request::Sale(_) => return Err(Fault::Forbidden.into()),
        };
        if !POSTERS.contains(&caller) || !kind.is_net() || kind == LineKind::Fee {
            return Err(Fault::Forbidden.into());
        }
        let (merchant, sender) = (members::member(context, &merchant)?, context.sender);
        let mut deposit = load(context, &merchant)?;
        transfer(context, &mut deposit.open, (kind, units), &sender)?;
        let accrued =
            u128::from(units).saturating_mul(fee_bps.into()).saturating_add(deposit.fee_remainder.into());
        const WHOLE: u128 = BPS as u128;
        deposit.open.book(LineKind::Fee, u64::try_from(accrued / WHOLE).map_err(|_| Code::Overflow)?)?;
        deposit.fee_remainder = (accrued % WHOLE) as u64;
        save(context, &merchant, deposit);
        Ok(())
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Deposit { merchant, .. } => format!("a payment into the deposit of {merchant}"),
            Act::Withdraw { merchant, .. } => format!("a withdrawal from the deposit of {merchant}"),
            Act::Dispute { merchant, period, reason } => {
                format!("a dispute of statement {period} of {merchant}: {reason:?}")
            }
            Act::Rule { merchant, period, refund, reason } => {
                let refund = shown(*refund, POINT_DECIMALS);
                format!("a ruling that refunds {refund} on statement {period} of {merchant}: {reason:?}")
            }
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Deposit(_) => Audience::Everyone,
            Query::Statements { merchant, .. } | Query::Sales(merchant) => Audience::Account(merchant),
            Query::Disputes => Audience::Governance,
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        // No member has the id 0.
        let id = |merchant: &AccountId| {
            Ok::<_, StateError>(state.get(&MEMBERS, merchant)?.map_or(0, |member| member.id))
        };
        Ok(match query {
            Query::Deposit(merchant) => {
                Response::Deposit(state.get(&DEPOSITS, &Position(id(&merchant)?.into()))?)
            }
            Query::Statements { merchant, from } => {
                Response::Statements(page(state, &STATEMENTS, positions(id(&merchant)?, from.into()), PAGE)?)
            }
            Query::Sales(merchant) => Response::Sales(
                state.get(&SALES_LINES, &Position(id(&merchant)?.into()))?.unwrap_or_default(),
            ),
            Query::Disputes => {
                let open = state.scan(&DISPUTES, 0..=u128::MAX, PAGE)?;
                let statements = open.iter().filter_map(|(at, ())| state.get(&STATEMENTS, at).transpose());
                Response::Statements(statements.collect::<Result<_, _>>()?)
            }
        })
    }

    fn broken_invariant(state: Reader<'_>) -> Result<Option<String>, StateError> {
        let Some(point) = state.get(&POINT, &())? else { return Ok(None) };
        let mut owed = 0u128;
        for (Position(id), deposit) in state.scan(&DEPOSITS, 0..=u128::MAX, usize::MAX)? {
            let closed = page(state, &STATEMENTS, positions(id as u32, 0), usize::MAX)?;
            let mut before = (0, [0; 32]);
            for period in closed.iter().map(|statement| &statement.period).chain([&deposit.open]) {
                let closing =
                    period.lines.iter().map(Line::signed).fold(period.opening.into(), i128::saturating_add);
                if (period.opening, period.previous) != before || closing != i128::from(period.closing) {
                    return Ok(Some(format!("statement {} of member {id} does not add up", period.number)));
                }
                before = (period.closing, period.hash());
            }
            let unpaid = || {
                closed.iter().filter(|statement| statement.paid.is_none()).map(|statement| &statement.period)
            };
            if sum(unpaid().map(Period::proceeds)) != u128::from(deposit.withheld) {
                return Ok(Some(format!("member {id} withholds another amount than its unpaid statements")));
            }
            let fees = unpaid().chain([&deposit.open]).map(|period| period.total(LineKind::Fee));
            owed = owed.saturating_add(sum(fees.chain([deposit.open.closing])));
        }
        let short = all(state, &DEPOSITS)?.iter().filter(|deposit| deposit.cover_by_ms.is_some()).count();
        if short != all(state, &SHORTFALLS)?.len() {
            return Ok(Some("the list of shortfalls differs from the deposits".into()));
        }
        Ok((balance(state, &deposits_account(), point)? < owed)
            .then(|| "the deposits are not covered".into()))
    }

    fn named(act: Act) -> Vec<AccountId> {
        let (Act::Deposit { merchant, .. }
        | Act::Withdraw { merchant, .. }
        | Act::Dispute { merchant, .. }
        | Act::Rule { merchant, .. }) = act;
        vec![merchant]
    }

    /// The action does not name its asset, so this counts it for any.
    fn outgoing(act: &Act, _: AssetId) -> u64 {
        if let Act::Deposit { units, .. } = act { *units } else { 0 }
    }
}
