//! The members module: the council admits the businesses of the points protocol, and merchants delegate to staff.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Decimal;
use wmall_ledger::{
    AccountId, Body, Context, Fault, PERMITS, Position, Reader, StateError, Table, Unsigned, council, encode,
};

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoSection, call, decoded, emit, is_text, page, require};
use crate::point::{
    MALL_MODULE, MEMBERS_MODULE, PAGE, POINTS_MODULE, SETTLEMENT_MODULE, count_today, position, positions,
};
use crate::wmall::{Electorate, HANDED_OVER};

/// Maximum length of a member's name in bytes.
pub const MAX_MEMBER_NAME: usize = 64;
/// Maximum number of staff keys per merchant.
pub const MAX_STAFF: usize = 256;
/// The members, by account.
pub const MEMBERS: Table<AccountId, Member> = Table::new(MEMBERS_MODULE, "members");

/// The members' accounts, by id.
pub(crate) const ROSTER: Table<Position, AccountId> = Table::new(MEMBERS_MODULE, "roster");
const LAST_ID: Table<(), u32> = Table::new(MEMBERS_MODULE, "last-id");
const STAFF: Table<Position, Staff> = Table::new(MEMBERS_MODULE, "staff");
/// For each account with a permit from this module: the number of grants, and whether it had a permit before.
const GRANTS: Table<AccountId, (u32, bool)> = Table::new(MEMBERS_MODULE, "grants");

const NOT_MEMBER: Failure = Failure(800);
const WRONG_ROLE: Failure = Failure(801);
pub(crate) const NOT_ACTIVE: Failure = Failure(802);
pub(crate) const NO_RIGHT: Failure = Failure(803);
const DAILY_LIMIT: Failure = Failure(804);

/// A kind of business.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MemberRole")]
pub enum Role {
    /// Awards its own points.
    Merchant,
    /// Exchanges money for POINT.
    Gateway,
    /// May have more open orders.
    MarketMaker,
    /// Earns a commission on the orders that name it.
    Broker,
    /// Rules on disputed statements.
    Arbiter,
    /// Has only the rights of every member: it locks WMALL, votes and proposes. Needs protocol 3.
    Holder,
    /// Shares the rewards of the merchants that name it. Needs protocol 3.
    Community,
}

/// Whether a member may do new business.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembershipStatus")]
pub enum Status {
    /// It may.
    Active,
    /// It may not, until the council makes it active again.
    Suspended,
    /// It may not, and has lost its staff and its permit. Only a new admission ends this.
    Revoked,
}

/// What a staff key may do for its merchant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StaffRight")]
pub enum Right {
    /// Award, reverse and redeem points, and offer links.
    Till,
    /// Post rates, move the deposit and dispute statements.
    Finance,
}

/// A business that the council has admitted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ConsortiumMember")]
pub struct Member {
    /// Its account.
    pub account: AccountId,
    /// Its number in order of admission, from 1.
    pub id: u32,
    /// Its display name.
    pub name: String,
    /// Its kinds of business.
    pub roles: Vec<Role>,
    /// Whether it may do new business.
    pub status: Status,
    /// The units of POINT that a merchant must deposit to join.
    #[serde(with = "Decimal")]
    pub deposit: u64,
}

impl Member {
    /// Fails unless the member is active and has the role.
    pub(crate) fn check(&self, role: Role) -> Result<(), Failure> {
        match self.status {
            _ if !self.roles.contains(&role) => Err(WRONG_ROLE),
            Status::Active => Ok(()),
            Status::Suspended | Status::Revoked => Err(NOT_ACTIVE),
        }
    }

    /// Fails if the member is suspended.
    pub(crate) fn check_not_suspended(&self) -> Result<(), Failure> {
        if self.status == Status::Suspended { Err(NOT_ACTIVE) } else { Ok(()) }
    }

    fn staff_position(&self, account: &AccountId) -> Position {
        position(self.id, u128::from_be_bytes(account.prefix()))
    }

    fn staff(&self, context: &Context<'_, '_>, account: &AccountId) -> Option<Staff> {
        context.get(&STAFF, &self.staff_position(account)).filter(|staff| staff.account == *account)
    }
}

/// A key that acts for a merchant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Staff {
    /// The key's account.
    pub account: AccountId,
    /// What it may do.
    pub right: Right,
    /// Units per UTC day: points moved for `till`, and POINT withdrawn for `finance`.
    #[serde(with = "Decimal")]
    pub daily_limit: u64,
    /// The day of its last use, counted from the Unix epoch.
    pub day: u64,
    /// Units used on that day.
    #[serde(with = "Decimal")]
    pub used: u64,
}

/// An action of the members module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembersAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// The council admits a member, or replaces its details and makes it active. `deposit` is a merchant's first
    /// requirement, in units of POINT.
    Admit {
        account: AccountId,
        name: String,
        roles: Vec<Role>,
        #[serde(with = "Decimal")]
        deposit: u64,
    },
    /// The council suspends, resumes or revokes a member.
    SetStatus { account: AccountId, status: Status },
    /// A merchant gives a right to a staff key, or changes it.
    Delegate {
        account: AccountId,
        right: Right,
        #[serde(with = "Decimal")]
        daily_limit: u64,
    },
    /// A merchant removes a staff key.
    Dismiss { account: AccountId },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        Body { module: MEMBERS_MODULE, payload: encode(self) }
    }
}

#[derive(Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembersEvent")]
pub(crate) enum Event {
    /// A member was admitted, or its status has changed.
    Member(Member),
    /// A staff key has this right from now on, or none.
    Staff { merchant: AccountId, account: AccountId, right: Option<Right> },
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "MembersQuery")]
pub(crate) enum Query {
    /// The member with this account.
    Member(AccountId),
    /// Up to 256 members, starting at an id.
    Members { from: u32 },
    /// The staff of a merchant.
    Staff(AccountId),
    /// The merchants that an account works for, and whether it governs.
    Offices(AccountId),
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "MembersResponse")]
pub(crate) enum Response {
    Member(Option<Member>),
    Members(Vec<Member>),
    Staff(Vec<Staff>),
    Offices(Offices),
}

/// What an account does for others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Offices {
    /// The merchants that have the account on their staff.
    pub merchants: Vec<AccountId>,
    /// Whether it is an active arbiter, or the account of a key of a council that still has its powers.
    pub governs: bool,
}

/// Returns an account's offices. Only the first 20,000 members are searched for their staff.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn offices(state: Reader<'_>, account: &AccountId) -> Result<Offices, StateError> {
    const MAX_SEARCHED: usize = 20_000;
    let member = state.get(&MEMBERS, account)?;
    let has_key =
        |council: wmall_ledger::Account| council.keys().0.iter().any(|key| AccountId::of(key) == *account);
    let governs = member.as_ref().is_some_and(|member| member.check(Role::Arbiter).is_ok())
        || state.account(&council())?.is_some_and(has_key) && state.get(&HANDED_OVER, &())?.is_none();
    // Each post on a staff is one grant, and so is a membership.
    let grants = state.get(&GRANTS, account)?.map_or(0, |(count, _)| count as usize);
    let posts = grants.saturating_sub(member.is_some_and(|member| member.status != Status::Revoked).into());
    let mut merchants = Vec::new();
    for (Position(id), merchant) in
        state.scan(&ROSTER, 0..=u32::MAX.into(), if posts > 0 { MAX_SEARCHED } else { 0 })?
    {
        let staff = state.get(&STAFF, &position(id as u32, u128::from_be_bytes(account.prefix())))?;
        merchants.extend(staff.filter(|staff| staff.account == *account).map(|_| merchant));
        if merchants.len() == posts {
            break;
        }
    }
    Ok(Offices { merchants, governs })
}

pub(crate) fn member(context: &Context<'_, '_>, account: &AccountId) -> Result<Member, Failure> {
    context.get(&MEMBERS, account).ok_or(NOT_MEMBER)
}

/// Returns a member if it is active and has the role.
pub(crate) fn active(context: &Context<'_, '_>, account: &AccountId, role: Role) -> Result<Member, Failure> {
    member(context, account).and_then(|member| member.check(role).map(|()| member))
}

/// Returns a merchant of any status, if the sender is that merchant or its staff with `right`.
pub(crate) fn authorize(
    context: &Context<'_, '_>,
    merchant: &AccountId,
    right: Right,
) -> Result<Member, Failure> {
    let (member, sender) = (member(context, merchant)?, context.sender);
    let may = sender == *merchant || member.staff(context, &sender).is_some_and(|staff| staff.right == right);
    if may { Ok(member) } else { Err(NO_RIGHT) }
}

/// Counts `units` against the sender's daily limit, unless the sender is the merchant itself.
pub(crate) fn spend(context: &mut Context<'_, '_>, merchant: &AccountId, units: u64) -> Result<(), Failure> {
    if context.sender == *merchant || units == 0 {
        return Ok(());
    }
    call(context, MEMBERS_MODULE, &(merchant, units))
}

fn grant_permit(context: &mut Context<'_, '_>, account: &AccountId) -> Result<(), Failure> {
    context.check_account(account)?;
    let (count, had) =
        context.get(&GRANTS, account).unwrap_or_else(|| (0, context.get(&PERMITS, account).is_some()));
    context.put(&GRANTS, account, &(count.saturating_add(1), had));
    Ok(context.set_permit(account, true)?)
}

fn release_permit(context: &mut Context<'_, '_>, account: &AccountId) -> Result<(), Failure> {
    match context.get(&GRANTS, account) {
        Some((count @ 2.., had)) => context.put(&GRANTS, account, &(count.saturating_sub(1), had)),
        Some((_, had)) => {
            context.delete(&GRANTS, account);
            if !had {
                context.set_permit(account, false)?;
            }
        }
        None => {}
    }
    Ok(())
}

fn save(context: &mut Context<'_, '_>, member: Member) {
    context.put(&MEMBERS, &member.account, &member);
    emit::<Members>(context, &Event::Member(member));
}

fn admit(context: &mut Context<'_, '_>, mut member: Member) -> Result<(), Failure> {
    require(
        context,
        is_text(&member.name, MAX_MEMBER_NAME),
        "a member's name has 1 to 64 bytes, without control characters",
    )?;
    member.roles.sort_by_key(|role| *role as u8);
    member.roles.dedup();
    require(context, !member.roles.is_empty(), "a member needs a role")?;
    let known = context.get(&MEMBERS, &member.account);
    if known.as_ref().is_none_or(|known| known.status == Status::Revoked) {
        grant_permit(context, &member.account)?;
    }
    if let Some(known) = known {
        member.id = known.id;
    } else {
        member.id = context.get(&LAST_ID, &()).unwrap_or(0).checked_add(1).ok_or(Code::Overflow)?;
        context.put(&LAST_ID, &(), &member.id);
        context.put(&ROSTER, &Position(member.id.into()), &member.account);
    }
    save(context, member);
    Ok(())
}

/// Returns the suspended and revoked members among the first 4,096, which one transaction can read.
pub(crate) fn inactive(context: &Context<'_, '_>) -> Vec<AccountId> {
    let count = context.get(&LAST_ID, &()).unwrap_or(0).min(4096);
    let accounts =
        context.scan(&ROSTER, 0..=count.into(), count as usize).into_iter().map(|(_, account)| account);
    accounts
        .filter(|account| member(context, account).is_ok_and(|member| member.status != Status::Active))
        .collect()
}

fn set_status(context: &mut Context<'_, '_>, member: Member, status: Status) -> Result<(), Failure> {
    if member.status == Status::Revoked {
        return Err(context.reject(NOT_ACTIVE, "the member is revoked; only a new admission changes that"));
    }
    if status == Status::Revoked {
        for (_, staff) in context.scan(&STAFF, positions(member.id, 0), MAX_STAFF) {
            dismiss(context, &member, staff.account)?;
        }
        release_permit(context, &member.account)?;
    }
    save(context, Member { status, ..member });
    Ok(())
}

fn delegate(
    context: &mut Context<'_, '_>,
    account: AccountId,
    right: Right,
    daily_limit: u64,
) -> Result<(), Failure> {
    let merchant = active(context, &context.sender, Role::Merchant)?;
    require(context, account != merchant.account, "a merchant cannot be its own staff")?;
    let known = merchant.staff(context, &account);
    if known.is_none() {
        let count = context.scan(&STAFF, positions(merchant.id, 0), MAX_STAFF).len();
        require(context, count < MAX_STAFF, "a merchant has at most 256 staff keys; remove one first")?;
        grant_permit(context, &account)?;
    }
    let (day, used) =
        known.filter(|known| known.right == right).map_or((0, 0), |known| (known.day, known.used));
    context.put(
        &STAFF,
        &merchant.staff_position(&account),
        &Staff { account, right, daily_limit, day, used },
    );
    emit::<Members>(context, &Event::Staff { merchant: merchant.account, account, right: Some(right) });
    Ok(())
}

fn dismiss(context: &mut Context<'_, '_>, merchant: &Member, account: AccountId) -> Result<(), Failure> {
    require(
        context,
        merchant.staff(context, &account).is_some(),
        "this account is not on the merchant's staff",
    )?;
    context.delete(&STAFF, &merchant.staff_position(&account));
    emit::<Members>(context, &Event::Staff { merchant: merchant.account, account, right: None });
    release_permit(context, &account)
}

pub(crate) struct Members;

impl Module for Members {
    const NUMBER: u16 = MEMBERS_MODULE;
    const NAME: &'static str = "members";
    const SINCE: u16 = 2;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NOT_MEMBER.0, "the account is not a member; staff must name their merchant"),
        (WRONG_ROLE.0, "the member does not have the role that this action needs"),
        (NOT_ACTIVE.0, "the council has suspended or revoked the member"),
        (NO_RIGHT.0, "only the merchant, or its staff with the necessary right, may do this"),
        (DAILY_LIMIT.0, "this exceeds the staff key's daily limit; the merchant can raise it"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = Event;
    type Query = Query;
    type Response = Response;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        match act {
            Act::Admit { .. } | Act::SetStatus { .. } if context.sender != council() => {
                Err(Code::NotCouncil.into())
            }
            Act::Admit { account, name, roles, deposit } => {
                admit(context, Member { account, id: 0, name, roles, status: Status::Active, deposit })
            }
            Act::SetStatus { account, status } => set_status(context, member(context, &account)?, status),
            Act::Delegate { account, right, daily_limit } => delegate(context, account, right, daily_limit),
            Act::Dismiss { account } => dismiss(context, &member(context, &context.sender)?, account),
        }
    }

    /// Serves [`spend`].
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Result<(), Failure> {
        if ![POINTS_MODULE, SETTLEMENT_MODULE, MALL_MODULE].contains(&caller) {
            return Err(Fault::Forbidden.into());
        }
        let (merchant, units) = decoded(request)?;
        let merchant = member(context, &merchant)?;
        let mut staff = merchant.staff(context, &context.sender).ok_or(NO_RIGHT)?;
        if !count_today((&mut staff.day, &mut staff.used), context.time.0, units, staff.daily_limit) {
            return Err(DAILY_LIMIT);
        }
        context.put(&STAFF, &merchant.staff_position(&staff.account), &staff);
        Ok(())
    }

    fn describe(act: &Act) -> String {
        match act {
            Act::Admit { account, name, roles, .. } => {
                format!(
                    "the admission of {account} as {name:?}, with the roles {}",
                    format!("{roles:?}").to_lowercase()
                )
            }
            Act::SetStatus { account, status } => {
                format!("the status {status:?} for member {account}").to_lowercase()
            }
            Act::Delegate { account, right, .. } => {
                format!("the right {right:?} for {account}").to_lowercase()
            }
            Act::Dismiss { account } => format!("the removal of {account} from the staff"),
        }
    }

    fn audience(query: &Query) -> Audience {
        match *query {
            Query::Member(_) | Query::Members { .. } => Audience::Everyone,
            Query::Staff(account) | Query::Offices(account) => Audience::Account(account),
        }
    }

    fn query(query: Query, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match query {
            Query::Member(account) => Response::Member(state.get(&MEMBERS, &account)?),
            Query::Members { from } => {
                let accounts = page(state, &ROSTER, from.into()..=u32::MAX.into(), PAGE)?;
                let members = accounts.iter().filter_map(|account| state.get(&MEMBERS, account).transpose());
                Response::Members(members.collect::<Result<_, _>>()?)
            }
            Query::Offices(account) => Response::Offices(offices(state, &account)?),
            Query::Staff(merchant) => Response::Staff(match state.get(&MEMBERS, &merchant)? {
                Some(merchant) => page(state, &STAFF, positions(merchant.id, 0), MAX_STAFF)?,
                None => Vec::new(),
            }),
        })
    }

    fn named(act: Act) -> Vec<AccountId> {
        let (Act::Admit { account, .. }
        | Act::SetStatus { account, .. }
        | Act::Delegate { account, .. }
        | Act::Dismiss { account }) = act;
        vec![account]
    }

    fn since(act: &Act) -> u16 {
        let is_new = |role: &Role| matches!(role, Role::Holder | Role::Community);
        if matches!(act, Act::Admit { roles, .. } if roles.iter().any(is_new)) { 3 } else { 2 }
    }

    fn electorate(act: &Act) -> Option<Electorate> {
        matches!(act, Act::Admit { .. } | Act::SetStatus { .. }).then_some(Electorate::Seats)
    }

    fn is_duty(unsigned: &Unsigned) -> bool {
        unsigned.sender == council()
    }
}
