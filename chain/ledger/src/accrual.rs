//! Income that accrues to the holders of one asset, in proportion to their balances and the time they hold them.
//!
//! A module adds income to the **stream**, which releases it evenly until a given time. The stream's index is the total
//! released per unit, and each holder's [`Share`] is brought up to date just before its balance changes. The cost of a
//! change therefore does not depend on the number of holders. The ledger only counts; the module keeps the funds.

use bincode::{Decode, Encode};
use wmall_rbft::Time;

use crate::ids::{AccountId, AssetId};
use crate::module_account::accepted_payments;
use crate::money;
use crate::rules::Rule;
use crate::state::Overlay;
use crate::table::Table;

/// Stores the chain's single `Stream`, which pays income such as dividends to the holders of an
/// asset. The entry exists only after a module has opened the stream. Needs protocol 3.
pub const STREAM: Table<(), Stream> = Table::new(0, "stream");
/// The income that each holder has earned and not yet claimed, keyed by [`AccountId::prefix`].
pub const SHARES: Table<[u8; 16], Share> = Table::new(0, "shares");

/// The number of fractional bits in the fixed-point values `Stream::index` and `Share::accrued`.
const FIXED_POINT_FRACTION_BITS: u32 = 64;

/// Income, such as dividends, that is released evenly over time to the holders of an asset, in
/// proportion to their balances.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Stream {
    /// The module that adds the income and pays it out.
    pub module: u16,
    /// The asset whose holders earn.
    pub asset: AssetId,
    /// The module accounts whose balances earn no income, each given by the first 16 bytes of its
    /// id.
    pub idle: Vec<[u8; 16]>,
    /// The total number of units of the asset that earn income.
    pub earning: u64,
    /// The income released so far per unit, with 64 fractional bits. It wraps around.
    pub index: u128,
    /// The income that the holders have not earned yet. It is released to them at a constant rate
    /// between `from_ms` and `until_ms`.
    pub pending: u64,
    /// The time at which `index`, the cumulative income per unit of the asset, was last updated.
    pub from_ms: u64,
    /// The time by which all of `pending` is released.
    pub until_ms: u64,
}

/// The income that one holder has earned from the `Stream`, and the data needed to bring that
/// amount up to date.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Share {
    /// The amount of the asset that this holder has deposited in a module account. That account
    /// earns nothing itself; the income on this amount goes to the holder.
    pub deposited: u64,
    /// The value of `Stream::index`, the cumulative income per unit, when `accrued` was last
    /// computed.
    pub index: u128,
    /// The unclaimed income, with 64 fractional bits.
    pub accrued: u128,
}

impl Stream {
    /// Releases to the holders the part of the pending income that is due by `now`. If nobody holds
    /// a balance that earns income, the income stays pending for the next funding.
    pub(crate) fn release_income_until(&mut self, now: Time) {
        let elapsed = now.0.min(self.until_ms).saturating_sub(self.from_ms);
        let share = u128::from(self.pending).saturating_mul(elapsed.into());
        let released = share
            .checked_div(self.until_ms.saturating_sub(self.from_ms).into())
            .unwrap_or(0);

        if let Some(step) = (released << FIXED_POINT_FRACTION_BITS).checked_div(self.earning.into())
        {
            self.index = self.index.wrapping_add(step);
            self.pending = self.pending.saturating_sub(released as u64);
        }
        self.from_ms = self.from_ms.max(now.0);
    }

    /// Returns whether the account's balance is excluded from earning income.
    pub(crate) fn is_excluded_from_income(&self, state: &Overlay<'_>, account: &AccountId) -> bool {
        self.idle.contains(&account.prefix()) || accepted_payments(state, account).is_some()
    }

    /// Returns `share` with the income added that its holder has earned since the share was stored.
    /// The holder's `balance` must not have changed in that time.
    pub(crate) fn with_accrued_income(&self, share: Option<Share>, balance: u64) -> Share {
        let share = share.unwrap_or_default();
        let units = u128::from(balance.saturating_add(share.deposited));
        let earned = units.saturating_mul(self.index.wrapping_sub(share.index));
        Share {
            index: self.index,
            accrued: share.accrued.saturating_add(earned),
            ..share
        }
    }

    /// Loads an account's share, and adds the income that the stream has released to the account
    /// since the share was stored.
    pub(crate) fn current_share_of(&self, state: &Overlay<'_>, account: &AccountId) -> Share {
        self.with_accrued_income(
            state.get(&SHARES, &account.prefix()),
            money::load_holding(state, account, self.asset).balance,
        )
    }
}

impl Share {
    /// Subtracts the integer part of the holder's unclaimed income and returns it. The fraction
    /// remains for a later claim.
    pub(crate) fn take_whole_units(&mut self) -> u64 {
        let units = (self.accrued >> FIXED_POINT_FRACTION_BITS) as u64;
        self.accrued &= u128::from(u64::MAX);
        units
    }
}

/// Credits `from` and `to` with the income that their current balances have earned, and updates the
/// total amount of the asset that earns income.
///
/// Must be called just before `units` of an asset move between the accounts. An issue has no
/// `from`, and a burn no `to`. If the move then fails, the caller must discard the changes.
pub(crate) fn accrue_before_balance_change(
    state: &mut Overlay<'_>,
    protocol: u16,
    now: Time,
    from: Option<&AccountId>,
    to: Option<&AccountId>,
    asset: AssetId,
    units: u64,
) {
    let stream = if Rule::Dividends.is_active(protocol) {
        state.get(&STREAM, &())
    } else {
        None
    };
    let Some(mut stream) = stream.filter(|stream| stream.asset == asset) else {
        return;
    };

    stream.release_income_until(now);
    let [from, to] = [from, to]
        .map(|account| account.filter(|account| !stream.is_excluded_from_income(state, account)));
    for account in from.into_iter().chain(to) {
        state.put(
            &SHARES,
            &account.prefix(),
            &stream.current_share_of(state, account),
        );
    }

    stream.earning = stream
        .earning
        .saturating_sub(from.map_or(0, |_| units))
        .saturating_add(to.map_or(0, |_| units));
    state.put(&STREAM, &(), &stream);
}

/// Stops a module's account from earning income, by adding it to `Stream::idle`. Does nothing
/// unless `asset` is the asset whose holders earn income.
pub(crate) fn exclude_from_income(
    state: &mut Overlay<'_>,
    now: Time,
    account: &AccountId,
    asset: AssetId,
) {
    let is_earning = state
        .get(&STREAM, &())
        .is_some_and(|stream| stream.asset == asset);
    if is_earning && let Some(mut stream) = forfeit_accrued_income(state, now, account) {
        stream.idle.push(account.prefix());
        state.put(&STREAM, &(), &stream);
    }
}

/// Deletes an account's record of earned income, and returns its unclaimed income to the stream,
/// for the other holders to earn. The caller must then exclude the account from earning income.
///
/// Returns the updated stream, or `None` if there is no stream or the account is already excluded.
pub(crate) fn forfeit_accrued_income(
    state: &mut Overlay<'_>,
    now: Time,
    account: &AccountId,
) -> Option<Stream> {
    let mut stream = state
        .get(&STREAM, &())
        .filter(|stream| !stream.is_excluded_from_income(state, account))?;
    let balance = money::load_holding(state, account, stream.asset).balance;

    stream.release_income_until(now);
    stream.pending = stream
        .pending
        .saturating_add(stream.current_share_of(state, account).take_whole_units());
    stream.earning = stream.earning.saturating_sub(balance);

    state.remove(SHARES.key(&account.prefix()));
    state.put(&STREAM, &(), &stream);
    Some(stream)
}
