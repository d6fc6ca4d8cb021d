//! Tables, types and limits of the members module.

use super::error::Error;
use crate::modules::prelude::*;

/// Maximum length of a member's name in characters.
pub const MAX_MEMBER_NAME: usize = 64;
/// Maximum number of staff keys per merchant.
pub const MAX_STAFF: usize = 256;
/// The members, by account.
pub const MEMBERS: Table<AccountId, Member> = Table::new(MEMBERS_MODULE, "members");

/// The members' accounts, by id.
pub(crate) const MEMBER_ACCOUNTS_BY_ID: Table<Position, AccountId> =
    Table::new(MEMBERS_MODULE, "roster");
/// The accounts of the members that may sell reports on shops, by member id. They are listed here
/// instead of having a [`Role`], because clients of release 0.2.0 could not decode a new role.
pub(crate) const DATA_PROVIDERS: Table<Position, AccountId> =
    Table::new(MEMBERS_MODULE, "data-providers");
/// The time at which each revoked member left. Needs protocol 4.
pub(crate) const DEPARTURE_TIMES_MS: Table<AccountId, u64> = Table::new(MEMBERS_MODULE, "left");
/// The time at which each member's last freeze was lifted. Needs protocol 5.
pub(crate) const UNFREEZE_TIMES_MS: Table<AccountId, u64> = Table::new(MEMBERS_MODULE, "unfrozen");
/// For each account that raises others' allowances: the last UTC day on which it did, and the total
/// units that it granted on that day.
pub(super) const DAILY_SPONSORED_UNITS: Table<AccountId, (u64, u64)> =
    Table::new(MEMBERS_MODULE, "sponsored");
/// The time at which each former staff key was removed, by its position in `STAFF_BY_MERCHANT`. Needs protocol
/// 5.
pub(super) const STAFF_DISMISSAL_TIMES_MS: Table<Position, u64> =
    Table::new(MEMBERS_MODULE, "dismissed");
pub(super) const LAST_MEMBER_ID: Table<(), u32> = Table::new(MEMBERS_MODULE, "last-id");
pub(super) const STAFF_BY_MERCHANT: Table<Position, Staff> = Table::new(MEMBERS_MODULE, "staff");
/// A reference count for each permit that this module has granted: how many memberships and staff
/// jobs the account has, and whether it already had a permit before the first of them.
pub(super) const PERMIT_GRANT_COUNTS: Table<AccountId, (u32, bool)> =
    Table::new(MEMBERS_MODULE, "grants");
/// The suspended members whose staff have lost their permits.
pub(super) const MEMBERS_WITH_WITHDRAWN_STAFF_PERMITS: Table<AccountId, bool> =
    Table::new(MEMBERS_MODULE, "idle_staff");

/// The role of a member in the consortium, which determines what it may do. A member can have
/// several roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MemberRole")]
pub enum Role {
    /// A business that issues its own loyalty points and awards them to customers.
    Merchant,
    /// Exchanges money for POINT.
    Gateway,
    /// A trader that may have more open orders on the market than other accounts.
    MarketMaker,
    /// An intermediary that earns a commission on each order that names it as the broker.
    Broker,
    /// Decides disputes about merchants' settlement statements.
    Arbiter,
    /// Has only the rights of every member: it locks WMALL, votes and proposes. Needs protocol 3.
    Holder,
    /// Receives part of the rewards of each merchant that names it as its community. Needs protocol
    /// 3.
    Community,
}

/// Whether a member may do new business.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MembershipStatus")]
pub enum Status {
    /// The member may do new business.
    Active,
    /// The member may do no new business until the council reactivates it.
    Suspended,
    /// The member may do no new business, and has lost its staff and its permit. Only a new
    /// admission ends this.
    Revoked,
}

/// What a staff key may do for its merchant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "StaffRight")]
pub enum Right {
    /// Award, reverse and redeem points, offer links, and refund bills.
    Till,
    /// Move the deposit, dispute statements, manage the shop's catalogue, refund orders, and refund
    /// bills that were paid in POINT. Before protocol 4, also post rates.
    Finance,
    /// Post rates and set the fee mode. Before protocol 4, these need `Finance`.
    Rates,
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
    pub(crate) fn check_active_as(&self, role: Role) -> Outcome {
        match self.status {
            _ if !self.roles.contains(&role) => Err(Error::WrongRole.into()),
            Status::Active => Ok(()),
            Status::Suspended | Status::Revoked => Err(Error::MemberNotActive.into()),
        }
    }

    pub(crate) fn is_frozen(&self, context: &Context<'_, '_>) -> bool {
        if context.is_rule_active(Rule::Freezes) {
            context.is_suspended(&self.account)
        } else {
            self.status == Status::Suspended
        }
    }

    pub(crate) fn check_not_frozen(&self, context: &Context<'_, '_>) -> Outcome {
        ensure(!self.is_frozen(context), Error::MemberNotActive)
    }

    pub(super) fn staff_table_key(&self, account: &AccountId) -> Position {
        position_in_group(self.id, u128::from_be_bytes(account.prefix()))
    }

    pub(super) fn find_manager(
        &self,
        context: &Context<'_, '_>,
        account: &AccountId,
    ) -> Option<Staff> {
        if !context.is_rule_active(Rule::Managers) {
            return None;
        }

        context
            .get(&MANAGERS, &self.staff_table_key(account))
            .filter(|manager| manager.account == *account)
    }

    pub(super) fn find_staff(
        &self,
        context: &Context<'_, '_>,
        account: &AccountId,
    ) -> Option<Staff> {
        context
            .get(&STAFF_BY_MERCHANT, &self.staff_table_key(account))
            .filter(|staff| staff.account == *account)
    }
}

/// A key that acts for a merchant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Staff {
    /// The key's account.
    pub account: AccountId,
    /// What it may do.
    pub right: Right,
    /// The most that this staff key may move per day. With the right `till` this counts units
    /// of the merchant's loyalty points, and with `finance` it counts units of POINT withdrawn or refunded.
    #[serde(with = "Decimal")]
    pub daily_limit: u64,
    /// The day on which the key last used part of its daily limit, in days since the Unix epoch.
    pub day: u64,
    /// How much of `daily_limit` the key used on `day`.
    #[serde(with = "Decimal")]
    pub used: u64,
}

/// The managers, by their positions in `STAFF_BY_MERCHANT`, where each has the right `finance`. The
/// entry here gives the right `till`, with a limit of its own. Released clients could not decode a
/// new [`Right`]. Needs protocol 5.
pub(super) const MANAGERS: Table<Position, Staff> = Table::new(MEMBERS_MODULE, "managers");
/// The manager that approved a till, by the till's position in `STAFF_BY_MERCHANT`. Needs protocol 5.
pub(super) const TILL_APPROVERS: Table<Position, AccountId> =
    Table::new(MEMBERS_MODULE, "till-approvers");
/// The POINT that each till may refund per day, by the till's position in `STAFF_BY_MERCHANT`. Each
/// entry has the right `finance`. Needs protocol 6.
pub(super) const REFUND_LIMITS: Table<Position, Staff> =
    Table::new(MEMBERS_MODULE, "refund-limits");
