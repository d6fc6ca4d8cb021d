//! The modules' queries as types, for the project's own clients. Internal and unstable.
//!
//! Each type builds a variant of its module's private `Query` enum, which documents the query. The
//! compiler therefore checks the module, the fields and the response of every call. The mall's
//! queries are the public enum [`crate::mall::Query`].

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wmall_ledger::{AccountId, AssetId};
use wmall_rbft::PublicKey;

use crate::framework::module::{Module, ModuleQuery};
use crate::{
    OpenPositions, channels, contracts, currencies, equity, evm, exchange, gov, growth, issuers,
    market, members, payments, points, private, recovery, reserve, rewards, settlement, shielded,
};

/// A quantity that JSON carries as a string of digits.
pub type DecimalText = String;

/// A query that knows its module and the type of its response.
pub trait TypedQuery: Sized {
    /// The name of the module that responds.
    const MODULE: &'static str;

    /// The decoded response.
    type Response: DeserializeOwned;

    /// Returns the query as it is sent to a validator.
    fn into_json(self) -> Value;

    /// Decodes the response into a type of the caller's, for a module whose own type is private.
    fn decoded_as<T: DeserializeOwned>(self) -> DecodedAs<Self, T> {
        DecodedAs(self, PhantomData)
    }
}

/// The result of [`TypedQuery::decoded_as`].
pub struct DecodedAs<Q, T>(Q, PhantomData<fn() -> T>);

impl<Q: TypedQuery, T: DeserializeOwned> TypedQuery for DecodedAs<Q, T> {
    const MODULE: &'static str = Q::MODULE;

    type Response = T;

    fn into_json(self) -> Value {
        self.0.into_json()
    }
}

type QueryOf<M> = <M as Module>::Query;
type ResponseOf<M> = <QueryOf<M> as ModuleQuery>::Response;

/// Declares the queries of one module, each as `Type = Variant FIELDS -> Response as Variant;`.
///
/// The first variant belongs to the module's `Query` enum. The second belongs to its `Response`
/// enum, and makes the compiler check the response type against the module's.
macro_rules! queries {
    ($Module:ty; $(
        $Name:ident = $Variant:ident
        $(($value:ident: $Value:ty))?
        $({ $($field:ident: $Field:ty),* })?
        -> $Response:ty $(as $ResponseVariant:ident)?;
    )*) => {$(
        #[derive(Clone)]
        pub struct $Name {
            $(pub $value: $Value,)?
            $($(pub $field: $Field,)*)?
        }

        impl TypedQuery for $Name {
            const MODULE: &'static str = <$Module>::NAME;

            type Response = $Response;

            fn into_json(self) -> Value {
                let query = QueryOf::<$Module>::$Variant
                    $((self.$value))?
                    $({ $($field: self.$field),* })?;
                json!(query)
            }
        }

        const _: fn($Response) = |_response| {
            type _Expected = ResponseOf<$Module>;
            $(let _ = _Expected::$ResponseVariant(_response.into());)?
        };
    )*};
}

queries! {
    issuers::IssuersModule;
    Assets = Assets { from: u32 } -> Value;
}

queries! {
    members::MembersModule;
    Member = Member(account: AccountId) -> Option<members::Member> as Member;
    Members = Members { from: u32 } -> Vec<members::Member> as Members;
    Staff = Staff(merchant: AccountId) -> Vec<members::Staff> as Staff;
    AllStaff = AllStaff(merchant: AccountId) -> Vec<members::Staff> as Staff;
    Managers = Managers(merchant: AccountId) -> Vec<members::Staff> as Staff;
    TillSettings = TillSettings(merchant: AccountId) -> Option<members::TillSettings> as TillSettings;
    RefundLimits = RefundLimits(merchant: AccountId) -> Vec<members::Staff> as Staff;
    LimitsLeft = LimitsLeft { merchant: AccountId, account: AccountId, at_ms: u64 }
        -> Option<members::LimitsLeft> as LimitsLeft;
    Offices = Offices(account: AccountId) -> members::Offices as Offices;
    Allowance = Allowance(account: AccountId) -> Option<u64> as Allowance;
    SignsFor = Signs { account: AccountId, author: AccountId, key: PublicKey } -> bool as Signs;
    SignedFor = Signed { account: AccountId, author: AccountId, key: PublicKey, at_ms: u64 }
        -> bool as Signs;
    Positions = Positions { account: AccountId, at_ms: u64 } -> OpenPositions as Positions;
    FrozenMembers = Frozen -> Vec<AccountId> as Frozen;
}

queries! {
    payments::PaymentsModule;
    PaymentReference = Reference { sender: AccountId, reference: String }
        -> Option<payments::Referenced> as Reference;
    Holds = Holds { from: u64 } -> Value;
    HoldsOf = HoldsOf { account: AccountId, from: u64 } -> Value;
}

queries! {
    recovery::RecoveryModule;
    Protection = Protection(account: AccountId) -> recovery::Protection as Protection;
    GuardedProtection = Guarded { account: AccountId, guardian: Option<AccountId> }
        -> Option<recovery::Protection> as Protection;
    Signers = Signers(account: AccountId) -> Option<recovery::Signers> as Signers;
}

queries! {
    points::Points;
    Programs = Programs { from: u32 } -> Vec<points::Program> as Programs;
    Card = Card { asset: AssetId, customer: points::Customer } -> points::Card as Card;
    TillEntry = Entry { merchant: AccountId, reference: String }
        -> Option<points::Recorded> as Entry;
    LinkedMember = Link { merchant: AccountId, account: AccountId }
        -> Option<points::MemberId> as Link;
    PendingPoints = Pending { asset: AssetId, account: AccountId } -> Option<DecimalText>;
    SecretRotation = Rotation(merchant: AccountId) -> Option<u64> as Rotation;
}

queries! {
    exchange::Exchange;
    Rate = Rate(merchant: AccountId) -> Option<exchange::Rate> as Rate;
    ExchangeQuote = Quote { from: Option<AccountId>, to: Option<AccountId>, units: u64, at_ms: u64 }
        -> Option<DecimalText>;
}

queries! {
    reserve::Reserve;
    Backing = Backing { at_ms: u64 } -> Option<reserve::Backing> as Backing;
    Withdrawals = Withdrawals { gateway: AccountId, from: u64, holder: Option<AccountId> }
        -> Vec<reserve::Withdrawal> as Withdrawals;
    BasketQuote = Quote { merchant: AccountId, units: u64, redeem: bool, at_ms: u64 }
        -> Option<DecimalText>;
    IsReturned = IsReturned { gateway: AccountId, withdrawal: u64 } -> bool as IsReturned;
    UnreachableGateways = Unreachable -> Vec<reserve::Gateway> as Unreachable;
    UnreachableGatewaysAt = UnreachableAt { at_ms: u64 } -> Vec<reserve::Gateway> as Unreachable;
    ForeignGateways = Foreign -> Vec<reserve::ForeignGateway> as Foreign;
    WithdrawalAmounts = WithdrawalAmounts { gateway: AccountId, withdrawals: Vec<u64>, holder: Option<AccountId> }
        -> Vec<Option<currencies::Money>> as WithdrawalAmounts;
}

queries! {
    currencies::Currencies;
    Currencies = Overview -> currencies::Overview as Overview;
}

queries! {
    settlement::Settlement;
    Deposit = Deposit(merchant: AccountId) -> Option<settlement::Deposit> as Deposit;
    Statements = Statements { merchant: AccountId, from: u32 }
        -> Vec<settlement::Statement> as Statements;
    DisputedStatements = Disputes -> Vec<settlement::Statement> as Statements;
    Sales = Sales(merchant: AccountId) -> Vec<settlement::Line> as Sales;
    Liability = Liability { merchant: AccountId, at_ms: u64 }
        -> Option<settlement::Liability> as Liability;
    Cover = Cover { merchant: AccountId, at_ms: u64 }
        -> Option<settlement::Liability> as Liability;
    ClosedLiability = ClosedLiability { merchant: AccountId, period: u32 }
        -> Option<settlement::Liability> as Liability;
}

queries! {
    equity::EquityModule;
    EquityOverview = Overview -> Option<equity::Overview> as Overview;
    Dividends = Dividends { account: AccountId, at_ms: u64 } -> DecimalText;
}

queries! {
    market::Market;
    OrderBook = Book(asset: AssetId) -> market::Book as Book;
    MarketOrders = Orders(account: AccountId) -> Vec<market::Order> as Orders;
    TreasuryQuote = Treasury { side: market::Side, at_ms: u64 }
        -> market::TreasuryQuote as Treasury;
}

queries! {
    rewards::Rewards;
    RewardsOverview = Overview -> rewards::Overview as Overview;
    Earnings = Earnings(account: AccountId) -> rewards::Earnings as Earnings;
    NodeRewards = Nodes { period: u32 } -> Vec<rewards::NodeReward> as Nodes;
    PayoutAccount = Payout(disk: PublicKey) -> Option<AccountId> as Payout;
}

queries! {
    growth::Growth;
    GrowthOverview = Overview { at_ms: u64 } -> growth::GrowthOverview as Overview;
    Contributor = Account(account: AccountId) -> growth::Contributor as Account;
}

queries! {
    gov::Gov;
    Association = Association -> gov::Association as Association;
    VotingPower = Power(member: AccountId) -> gov::VotingPower as Power;
    Proposals = Proposals { from: u64 } -> Vec<gov::Proposal> as Proposals;
    ProposalFailure = Failure(proposal: u64) -> Option<u16> as Failure;
    Polls = Polls { from: u64 } -> Vec<(u64, gov::Poll)> as Polls;
    Franchise = Franchise -> gov::Franchise as Franchise;
    IsCertified = IsCertified { account: AccountId, at_ms: u64 } -> bool as IsCertified;
}

queries! {
    private::Private;
    PrivateRecords = Records { collection: u32, after: Option<private::RecordId> }
        -> Vec<private::PrivateRecord>;
}

queries! {
    channels::Channels;
    ChannelPeers = Peers {} -> Vec<channels::Peer> as Peers;
    ChannelOutbox = Outbox { from: u64 } -> Vec<channels::Transfer> as Outbox;
}

queries! {
    shielded::Shielded;
    HiddenNotes = Notes { owner: AccountId, from: u64 } -> Vec<shielded::HiddenNote>;
}

queries! {
    contracts::Contracts;
    Contracts = Contracts { from: u32 } -> Vec<contracts::Contract> as Contracts;
    ContractSlots = Slots { contract: u32, owner: AccountId, after: Option<String> }
        -> Vec<contracts::Slot> as Slots;
    TryCall = Try { call: contracts::Call, caller: Option<AccountId>, at_ms: u64 }
        -> contracts::Trial as Try;
    ContractBalance = Balance { contract: u32, asset: AssetId } -> DecimalText;
}

queries! {
    evm::Evm;
    EvmOverview = Overview { at_ms: u64 } -> evm::Overview as Overview;
    EvmTransfers = Open { from: u64 } -> Vec<evm::OpenTransfer> as Open;
    EvmVotes = Votes(matter: evm::Matter) -> Vec<evm::Vote> as Votes;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn withdrawals_omit_an_unset_holder() {
        let gateway = wmall_ledger::council();
        let query = Withdrawals {
            gateway,
            from: 7,
            holder: None,
        };

        assert_eq!(
            query.into_json(),
            json!({ "withdrawals": { "gateway": gateway, "from": "7" } })
        );
    }
}
