//! What the modules of protocol 3 share: the asset WMALL, their accounts, and the requests between them.
//! docs/business/design/wmall.md describes the rules.

use wmall_rbft::Quorum;

pub use crate::framework::module::Electorate;
use crate::modules::prelude::*;
use crate::point::{pay_fee, point_asset_id};

/// Number of decimals of WMALL.
pub const WMALL_DECIMALS: u8 = 6;
/// The units in one WMALL.
pub const ONE_WMALL: u64 = 1_000_000;
/// The units that are created: one billion WMALL.
pub const WMALL_SUPPLY: u64 = 1_000_000_000 * ONE_WMALL;

/// The id of WMALL, once the council has created it.
pub const WMALL: Table<(), AssetId> = Table::new(EQUITY_MODULE, "wmall");
/// The time of the listing, once the council has declared it.
pub const LISTED: Table<(), u64> = Table::new(EQUITY_MODULE, "listed");
/// The time at which the council handed its powers to the association, if it has.
pub const HANDED_OVER: Table<(), u64> = Table::new(GOV_MODULE, "handed-over");

/// Result code: the decision is valid, but only the association can make it.
pub const NEEDS_PROPOSAL: u16 = 1600;

/// The modules that have actions for the council.
#[deprecated(note = "use `has_decisions`")]
pub const DECIDING_MODULES: [&str; 9] = [
    "council", "members", "reserve", "equity", "rewards", "market", "gov", "channels", "shielded",
];

/// The names of the modules' accounts.
pub(crate) const UNRELEASED_ACCOUNT: &str = "unreleased";
pub(crate) const INCOME_ACCOUNT: &str = "income";
pub(crate) const DIVIDENDS_ACCOUNT: &str = "dividends";
pub(crate) const TREASURY_ACCOUNT: &str = "treasury";
pub(crate) const FOUNDATION_ACCOUNT: &str = "foundation";
pub(crate) const VALIDATORS_ACCOUNT: &str = "validators";
pub(crate) const REWARDS_ACCOUNT: &str = "rewards";
pub(crate) const CLEARING_ACCOUNT: &str = "clearing";
pub(crate) const BUYBACK_ACCOUNT: &str = "buyback";
pub(crate) const LOCKS_ACCOUNT: &str = "locks";
pub(crate) const PROPOSAL_DEPOSITS_ACCOUNT: &str = "proposals";
pub(crate) const ESCROW_ACCOUNT: &str = "escrow";
pub(crate) const STAKES_ACCOUNT: &str = "stakes";
pub(crate) const BIDS_ACCOUNT: &str = "bids";

/// Returns the accounts of these modules that no key signs for, each with its display name.
pub fn module_accounts() -> [(AccountId, &'static str); 13] {
    let mut own = crate::modules::accounts::declared_module_accounts()
        .filter(|(module, _)| (EQUITY_MODULE..=MALL_MODULE).contains(module));
    std::array::from_fn(|_| {
        own.next().map_or((treasury(), ""), |(module, account)| {
            (pot(module, account.name), account.title)
        })
    })
}

/// Returns the treasury's account.
pub fn treasury() -> AccountId {
    pot(EQUITY_MODULE, TREASURY_ACCOUNT)
}

/// Returns the foundation's account, for which its committee signs.
pub fn foundation() -> AccountId {
    pot(EQUITY_MODULE, FOUNDATION_ACCOUNT)
}

/// A request to `equity`, `rewards`, `market` or `gov`. Each module checks the caller.
#[derive(Encode, Decode)]
pub(crate) enum Request {
    /// WMALL has been listed.
    Start,
    /// Pays from the treasury.
    Draw {
        to: AccountId,
        asset: AssetId,
        units: u64,
    },
    /// Trades in a merchant's points have paid these fees.
    CountFees { merchant: AccountId, units: u64 },
    /// The buyback has funds.
    BuyBack,
    /// The validators have been paid for their attendance.
    ClearAttendance,
    /// This validator has equivocated.
    Punish(PublicKey),
}

impl Request {
    pub(crate) fn send(&self, context: &mut Context<'_, '_>, module: u16) -> Outcome {
        call_module(context, module, self)
    }
}

/// Returns F, the number of faulty validators that this many seats tolerate.
pub fn faulty(seats: usize) -> usize {
    Quorum::new(seats as u32).map_or(0, |quorum| quorum.faulty() as usize)
}

/// Returns the id of WMALL once it is listed.
pub(crate) fn listed_wmall(context: &Context<'_, '_>) -> Outcome<AssetId> {
    let asset = context
        .get(&WMALL, &())
        .ok_or(crate::equity::Error::NoWmall)?;
    context
        .get(&LISTED, &())
        .map(|_| asset)
        .ok_or(crate::equity::Error::NotListed.into())
}

pub(crate) fn has_council_handed_over(context: &Context<'_, '_>) -> bool {
    context.is_rule_active(Rule::Association) && context.get(&HANDED_OVER, &()).is_some()
}

/// Pays a fee or a spread in POINT. Once WMALL is listed, the payment is network income, and counts
/// towards the rewards of the merchant whose points were traded. Until then it goes to the ledger's
/// fee account.
pub(crate) fn pay_income(
    context: &mut Context<'_, '_>,
    from: &AccountId,
    merchant: Option<AccountId>,
    units: u64,
) -> Outcome {
    if units == 0 || !context.is_rule_active(Rule::Dividends) || context.get(&LISTED, &()).is_none()
    {
        return pay_fee(context, from, units);
    }

    let income = context.payable_module_account(EQUITY_MODULE, INCOME_ACCOUNT);
    context.transfer((from, &income), point_asset_id(context)?, units)?;
    merchant.map_or(Ok(()), |merchant| {
        Request::CountFees { merchant, units }.send(context, REWARDS_MODULE)
    })
}

pub(crate) fn describe_wmall_amount(units: &u64) -> Part {
    Part::Quantity {
        units: *units,
        decimals: WMALL_DECIMALS,
        unit: "WMALL".into(),
    }
}
