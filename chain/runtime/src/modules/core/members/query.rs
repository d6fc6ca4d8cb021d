//! Queries of the members module.

use wmall_ledger::{PERMITS, RESTRICTED, council};

use super::state::{GRANTS, MAX_STAFF, MEMBERS, Member, ROSTER, Role, STAFF, Staff, Status};
use crate::modules::prelude::*;
use crate::wmall::HANDED_OVER;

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
    /// What is left of an account's allowance, or null if it needs none.
    Allowance(AccountId),
    /// Whether `key` is a key of `author`, who is `account` itself or on its staff, and neither is suspended.
    Signs {
        account: AccountId,
        author: AccountId,
        #[serde(with = "Hexadecimal")]
        key: PublicKey,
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
    let has_key = |council: wmall_ledger::Account| {
        council
            .keys()
            .0
            .iter()
            .any(|key| AccountId::of(key) == *account)
    };
    let governs = member
        .as_ref()
        .is_some_and(|member| member.check(Role::Arbiter).is_ok())
        || state.account(&council())?.is_some_and(has_key)
            && state.get(&HANDED_OVER, &())?.is_none();
    // Each post on a staff is one grant, and so is a membership.
    let grants = state
        .get(&GRANTS, account)?
        .map_or(0, |(count, _)| count as usize);
    let posts = grants.saturating_sub(
        member
            .is_some_and(|member| member.status != Status::Revoked)
            .into(),
    );
    let mut merchants = Vec::new();
    for (Position(id), merchant) in state.scan(
        &ROSTER,
        0..=u32::MAX.into(),
        if posts > 0 { MAX_SEARCHED } else { 0 },
    )? {
        let staff = state.get(
            &STAFF,
            &position(id as u32, u128::from_be_bytes(account.prefix())),
        )?;
        merchants.extend(
            staff
                .filter(|staff| staff.account == *account)
                .map(|_| merchant),
        );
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
            Self::Member(_) | Self::Members { .. } | Self::Signs { .. } => Audience::Everyone,
            Self::Staff(account) | Self::Allowance(account) | Self::Offices(account) => {
                Audience::Account(account)
            }
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        Ok(match self {
            Self::Member(account) => Response::Member(state.get(&MEMBERS, &account)?),
            Self::Members { from } => {
                let accounts = page(state, &ROSTER, from.into()..=u32::MAX.into(), PAGE)?;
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
            } => {
                let has_key = state
                    .account(&author)?
                    .map_or(AccountId::of(&key) == author, |known| {
                        known.keys().0.contains(&key)
                    });
                let post = state
                    .get(&MEMBERS, &account)?
                    .map(|member| state.get(&STAFF, &member.staff_position(&author)));
                let is_staff = post
                    .transpose()?
                    .flatten()
                    .is_some_and(|staff| staff.account == author);
                let frozen = state
                    .get(&wmall_ledger::SUSPENDED, &())?
                    .unwrap_or_default();
                let is_frozen = frozen.contains(&account) || frozen.contains(&author);
                Response::Signs(has_key && !is_frozen && (author == account || is_staff))
            }
            Self::Offices(account) => Response::Offices(offices(state, &account)?),
            Self::Staff(merchant) => Response::Staff(match state.get(&MEMBERS, &merchant)? {
                Some(merchant) => page(state, &STAFF, positions(merchant.id, 0), MAX_STAFF)?,
                None => Vec::new(),
            }),
        })
    }
}
