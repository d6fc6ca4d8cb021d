//! Queries of the members module.

use wmall_ledger::{
    FREEZES, Freeze, KEY_RETIREMENT_TIMES, PERMITS, RESTRICTED, SUSPENDED, council,
};

use super::daily_limits::{LimitsLeft, read_limits_left};
use super::settings::{TILL_SETTINGS, TillSettings};
use super::state::{
    MANAGERS, MAX_STAFF, MEMBER_ACCOUNTS_BY_ID, MEMBERS, MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS,
    Member, PERMIT_GRANT_COUNTS, REFUND_LIMITS, Right, Role, STAFF_BY_MERCHANT,
    STAFF_DISMISSAL_TIMES_MS, Staff, Status,
};
use crate::framework::positions::OpenPositions;
use crate::framework::positions::all::open_positions_of;
use crate::modules::prelude::*;
use crate::wmall::HANDED_OVER;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "MembersQuery")]
pub(crate) enum Query {
    /// The member with this account.
    Member(AccountId),
    /// Up to 256 members, starting at an id.
    Members { from: u32 },
    /// The staff of a merchant that have the right `till` or `finance`. `all_staff` has the others too.
    Staff(AccountId),
    /// The merchants that have the account on their staff, and whether the account has a governance
    /// role as an arbiter or a council member.
    Offices(AccountId),
    /// What is left of an account's allowance, or null if it needs none.
    Allowance(AccountId),
    /// Whether `key` may sign on behalf of `account`. The key must belong to `author`, which must
    /// be `account` itself or one of its staff. Neither account may be suspended.
    Signs {
        account: AccountId,
        author: AccountId,
        #[serde(with = "Hexadecimal")]
        key: PublicKey,
    },
    /// All staff of a merchant. A later release may add rights.
    AllStaff(AccountId),
    /// Like `signs`, but asks whether the key was allowed to sign at the time `at_ms`. Keys and
    /// staff that have since been removed are recognised only if they were removed under protocol
    /// 5.
    Signed {
        account: AccountId,
        author: AccountId,
        #[serde(with = "Hexadecimal")]
        key: PublicKey,
        at_ms: u64,
    },
    /// What an account holds and owes in the modules at a time, and whether it is frozen.
    Positions { account: AccountId, at_ms: u64 },
    /// The frozen members, including those that are revoked.
    Frozen,
    /// The ids of the earlier chains that this chain continues, in hexadecimal. Messages and
    /// vouchers signed for those chains remain valid here.
    Predecessors,
    /// The managers of a merchant, each with its daily limit in points. `all_staff` lists them with the
    /// right `finance`, and their limit in POINT.
    Managers(AccountId),
    /// The settings of a merchant's tills, if it has saved any.
    TillSettings(AccountId),
    /// The tills of a merchant that may refund POINT, each with its daily limit in POINT.
    RefundLimits(AccountId),
    /// What a staff key can still move on the merchant's day at a time. Null for the merchant's own key.
    LimitsLeft {
        merchant: AccountId,
        account: AccountId,
        at_ms: u64,
    },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "MembersResponse")]
pub(crate) enum Response {
    Member(Option<Member>),
    Members(Vec<Member>),
    Staff(Vec<Staff>),
    Offices(Offices),
    Allowance(Option<u64>),
    Signs(bool),
    Positions(OpenPositions),
    Frozen(Vec<AccountId>),
    Chains(Vec<String>),
    TillSettings(Option<TillSettings>),
    LimitsLeft(Option<LimitsLeft>),
}

/// An account's staff and governance roles.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Offices {
    /// The merchants that have the account on their staff.
    pub merchants: Vec<AccountId>,
    /// Whether the account is an active arbiter, or belongs to a council member while the council
    /// still has its powers.
    pub governs: bool,
}

/// Returns the merchants that have the account on their staff, and whether the account has a
/// governance role. Only the staff of the first 20,000 members is searched.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn offices(state: Reader<'_>, account: &AccountId) -> Result<Offices, StateError> {
    const MAX_MEMBERS_SEARCHED: usize = 20_000;
    let member = state.get(&MEMBERS, account)?;
    let has_key = |council: wmall_ledger::Account| {
        council
            .keys()
            .0
            .iter()
            .any(|key| AccountId::of(key) == *account)
    };
    let governs = member
        .as_ref()
        .is_some_and(|member| member.check_active_as(Role::Arbiter).is_ok())
        || state.account(&council())?.is_some_and(has_key)
            && state.get(&HANDED_OVER, &())?.is_none();

    // `PERMIT_GRANT_COUNTS` counts one for each merchant that employs the account, and one for its own
    // membership. That gives the number of employers, so the search can stop once all are found.
    let grants = state
        .get(&PERMIT_GRANT_COUNTS, account)?
        .map_or(0, |(count, _)| count as usize);
    let posts = grants.saturating_sub(
        member
            .is_some_and(|member| member.status != Status::Revoked)
            .into(),
    );

    let mut merchants = Vec::new();
    for (Position(id), merchant) in state.scan(
        &MEMBER_ACCOUNTS_BY_ID,
        0..=u32::MAX.into(),
        if posts > 0 { MAX_MEMBERS_SEARCHED } else { 0 },
    )? {
        let staff = state.get(
            &STAFF_BY_MERCHANT,
            &position_in_group(id as u32, u128::from_be_bytes(account.prefix())),
        )?;
        let is_employed = staff.is_some_and(|staff| staff.account == *account)
            && state
                .get(&MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS, &merchant)?
                .is_none();
        merchants.extend(is_employed.then_some(merchant));
        if merchants.len() == posts {
            break;
        }
    }

    Ok(Offices { merchants, governs })
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Member(_)
            | Self::Members { .. }
            | Self::Signs { .. }
            | Self::Signed { .. }
            | Self::Predecessors
            | Self::TillSettings(_)
            | Self::Frozen => Audience::Everyone,
            Self::Managers(account)
            | Self::RefundLimits(account)
            | Self::LimitsLeft {
                merchant: account, ..
            }
            | Self::AllStaff(account)
            | Self::Positions { account, .. }
            | Self::Staff(account)
            | Self::Allowance(account)
            | Self::Offices(account) => Audience::Account(account),
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Member(account) => Response::Member(state.get(&MEMBERS, &account)?),
            Self::Members { from } => {
                let accounts = read_page(
                    state,
                    &MEMBER_ACCOUNTS_BY_ID,
                    from.into()..=u32::MAX.into(),
                    MAX_ITEMS_PER_QUERY_PAGE,
                )?;
                let members = accounts
                    .iter()
                    .filter_map(|account| state.get(&MEMBERS, account).transpose());
                Response::Members(members.collect::<Result<_, _>>()?)
            }
            Self::Allowance(account) => {
                let is_needed =
                    state.value(&RESTRICTED)? != 0 && state.get(&PERMITS, &account)?.is_none();
                let left = if state.is_active(Rule::Allowances)? {
                    state.allowance(&account)?
                } else {
                    0
                };
                Response::Allowance(is_needed.then_some(left))
            }
            Self::Signs {
                account,
                author,
                key,
            } => Response::Signs(could_sign_at(state, account, author, key, u64::MAX)?),
            Self::Signed {
                account,
                author,
                key,
                at_ms,
            } => Response::Signs(could_sign_at(state, account, author, key, at_ms)?),
            Self::Predecessors => {
                let all = state
                    .get(&wmall_ledger::PREDECESSORS, &())?
                    .unwrap_or_default();
                Response::Chains(
                    all.into_iter()
                        .map(|id| wmall_rbft::Digest(id).to_string())
                        .collect(),
                )
            }
            Self::Offices(account) => Response::Offices(offices(state, &account)?),
            Self::Staff(merchant) => {
                // Return only `Till` and `Finance` staff, because clients of release 0.2.0 cannot
                // decode any other right.
                let mut staff = list_staff(state, &STAFF_BY_MERCHANT, &merchant)?;
                staff.retain(|staff| matches!(staff.right, Right::Till | Right::Finance));
                Response::Staff(staff)
            }
            Self::AllStaff(merchant) => {
                Response::Staff(list_staff(state, &STAFF_BY_MERCHANT, &merchant)?)
            }
            Self::Managers(merchant) => Response::Staff(list_staff(state, &MANAGERS, &merchant)?),
            Self::RefundLimits(merchant) => {
                Response::Staff(list_staff(state, &REFUND_LIMITS, &merchant)?)
            }
            Self::LimitsLeft {
                merchant,
                account,
                at_ms,
            } => Response::LimitsLeft(read_limits_left(state, &merchant, &account, at_ms)?),
            Self::TillSettings(merchant) => {
                Response::TillSettings(state.get(&TILL_SETTINGS, &merchant)?)
            }
            Self::Positions { account, at_ms } => {
                Response::Positions(open_positions_of(state, account, at_ms)?)
            }
            Self::Frozen => Response::Frozen(state.get(&SUSPENDED, &())?.unwrap_or_default()),
        })
    }
}

fn list_staff(
    state: Reader<'_>,
    table: &Table<Position, Staff>,
    merchant: &AccountId,
) -> StateReadResult<Vec<Staff>> {
    let id = state.get(&MEMBERS, merchant)?.map_or(0, |member| member.id);
    read_page(state, table, key_range_of_group(id, 0), MAX_STAFF)
}

/// Returns an account's current freeze, if it had started by this time.
fn freeze_in_effect_at(
    state: Reader<'_>,
    account: &AccountId,
    at_ms: u64,
) -> StateReadResult<Option<Freeze>> {
    let is_frozen = state
        .get(&SUSPENDED, &())?
        .is_some_and(|all| all.contains(account));
    let legacy_freeze = Freeze {
        since_ms: 0,
        claims: None,
        has_new_key: false,
    };
    let freeze = state.get(&FREEZES, account)?.unwrap_or(legacy_freeze);
    Ok((is_frozen && freeze.since_ms <= at_ms).then_some(freeze))
}

/// Whether `key` could sign for `account` at `at_ms`, as a key of `author`, who is the account
/// itself or on its staff.
fn could_sign_at(
    state: Reader<'_>,
    account: AccountId,
    author: AccountId,
    key: PublicKey,
    at_ms: u64,
) -> StateReadResult<bool> {
    let is_current = state
        .account(&author)?
        .map_or(AccountId::of(&key) == author, |known| {
            known.keys().0.contains(&key)
        });
    let is_locked_out =
        freeze_in_effect_at(state, &author, at_ms)?.is_some_and(|freeze| !freeze.has_new_key);
    let had_key = if is_current {
        !is_locked_out
    } else {
        state
            .get(&KEY_RETIREMENT_TIMES, &(author, key))?
            .is_some_and(|until_ms| at_ms < until_ms)
    };
    if !had_key || author == account {
        return Ok(had_key);
    }

    let Some(merchant) = state.get(&MEMBERS, &account)? else {
        return Ok(false);
    };
    let post = merchant.staff_table_key(&author);
    let was_staff = state
        .get(&STAFF_BY_MERCHANT, &post)?
        .is_some_and(|staff| staff.account == author)
        || state
            .get(&STAFF_DISMISSAL_TIMES_MS, &post)?
            .is_some_and(|until_ms| at_ms < until_ms);
    Ok(was_staff && freeze_in_effect_at(state, &account, at_ms)?.is_none())
}
