//! The rules that differ between protocol versions, each with the version that introduced it.
//!
//! Code asks whether a rule is active, and never compares versions. A released rule never changes
//! its version. An action, a module and a parameter each declare their own first version.

macro_rules! rules {
    ($([since $since:literal] $($(#[$about:meta])+ $Rule:ident,)*)*) => {
        /// A rule that earlier protocol versions lack. Internal and unstable.
        #[doc(hidden)]
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Rule {
            $($($(#[$about])+ $Rule,)*)*
        }

        impl Rule {
            /// Whether a protocol version has the rule.
            pub const fn is_active(self, protocol: u16) -> bool {
                match self {
                    $($(Self::$Rule)|* => protocol >= $since,)*
                }
            }
        }
    };
}

rules! {
    [since 2]
    /// The state stores the protocol version.
    StoredProtocol,
    /// A module changes only its own tables and accounts.
    Confinement,
    /// Each operation of a module is charged against a limit on work, the ledger's measure of
    /// execution cost.
    Metering,
    /// Receipts list each change of a balance, also for fees and scheduled actions.
    LedgerEvents,
    /// An asset can have a symbol and a cap, and its issuer can freeze accounts.
    AssetTerms,
    /// An id in the key range of a table cannot be an account.
    ReservedAccounts,
    /// Scheduled actions wait in a table, from which they can be cancelled.
    OrderedSchedule,

    [since 3]
    /// Fees are income, which accrues to the holders of WMALL.
    Dividends,
    /// Part of a hold's reserved funds can be paid to the payee while the rest stays reserved.
    PartialCaptures,
    /// The council can hand its powers over to the members' association.
    Association,
    /// A merchant's settlement statement has lines for the orders of its shop.
    SalesLines,

    [since 4]
    /// An upgrade runs the modules' migrations.
    Migrations,
    /// A chain that continues an earlier chain stores the ids of all chains before it.
    Predecessors,
    /// An empty block, or a small block that follows an idle period, gets a checkpoint even between
    /// the regular checkpoint heights. It therefore becomes final sooner.
    ExtraCheckpoints,
    /// A governance decision can change individual chain parameters by name, instead of replacing
    /// them all.
    NamedChainParameters,
    /// A transaction's fee includes a charge for its execution cost, which is measured in work.
    PricedWork,
    /// On a restricted chain, an account without a permit has an allowance: a limited quota for
    /// adding state and executing transactions without a fee.
    Allowances,
    /// System actions, such as auctions, are scheduled in a separate queue that runs before users'
    /// scheduled actions.
    SystemSchedule,
    /// A scheduled action can be cancelled by its time and name.
    NamedTimers,
    /// The state lists the latest scheduled actions that failed.
    FailureRecords,
    /// A suspended member can neither send nor pay, and its points cannot be sold.
    Suspensions,
    /// Modules stop using a retired key, and an issuer can register another.
    KeyReplacement,
    /// A merchant's staff need the permission `rates` to post an exchange rate.
    RatesRight,
    /// A merchant's deposit serves as collateral for the loyalty points that it has in circulation.
    Cover,
    /// Points awarded for a purchase can stay pending until the period for returning the goods has
    /// ended.
    PendingAwards,
    /// A merchant can replace the secret with which it hashes its customers' member numbers.
    MemberSecretRotation,
    /// Only the reserve burns POINT.
    BackedPoint,
    /// A gateway's attestation of a deposit can be lowered if its amount was wrong.
    AttestationCorrections,
    /// A payment gateway may pay out withdrawals only while it is active. The withdrawals are
    /// recorded in the ledger's state.
    PayoutRecords,
    /// If a merchant defaults, its loyalty points in the basket of assets that backs POINT can be
    /// sold.
    Liquidations,
    /// WMALL in a module's account earns no dividends.
    IdleModuleAccounts,
    /// When one side of an order book is full, a better-ranked order evicts the lowest-ranked
    /// order, whatever their sizes.
    EvictOrdersOfAnySize,
    /// If demand exceeds supply in an auction, the buyers' limit prices set the clearing price. If
    /// supply exceeds demand, the sellers' limit prices do.
    SurplusSetsPrice,
    /// The treasury's price for WMALL follows the mean market price of the last day.
    ReferencePrice,
    /// The buyback places bids for WMALL only while the treasury is offering WMALL for sale.
    BuybackNeedsOffer,
    /// An invitation records who referred an account. Paying fees earns rewards, and there are
    /// monthly statements.
    Growth,
    /// Only active members of the association may make proposals and vote in elections, and only
    /// they count towards a quorum.
    ActiveElectorate,
    /// An election needs a minimum turnout, and a candidate needs a minimum share of that turnout.
    Turnout,
    /// The number of validator seats stays constant. A seat that becomes vacant is filled by an
    /// extra election.
    ByElections,
    /// A member that holds a validator seat can replace its validator key and keep the seat.
    SeatKeyReplacement,
    /// Each request to unlock stake has its own release date.
    SeparateUnlocks,
    /// A governance decision that only stops an activity takes effect without the usual delay.
    ProtectiveMeasures,
    /// A poll can use a smart contract to count its ballots.
    ScriptedPolls,
    /// Orders have delivery methods, sale prices, coupons and verified buyers.
    ShopPolicies,
    /// Each shop has a list of its customers, and buyers and shops have credit ratings.
    Customers,
    /// Changes to a shop's stock are recorded. A stock count may report fewer units than open
    /// orders have reserved.
    StockRecords,
    /// A shop can refund an order in any open state.
    RefundsWithoutReturn,
    /// An action on a shop order first checks that its sender is authorised, and only then loads
    /// the order's line items.
    LateOrderLines,
    /// Finished shop orders are deleted from the ledger's state.
    OrderPruning,
    /// The index for product searches is kept outside the ledger's state. A search keyword can have
    /// several Chinese characters.
    SearchOutsideState,
    /// Closed orders count in the reports of data providers.
    DataProviders,
    /// A bridge to an EVM chain can be paused, can be bound to an asset, and can name the bridge
    /// that replaces it.
    BridgeLinks,
    /// Registering a certificate for an account that is already known needs no signature.
    PlainCertificates,

    [since 5]
    /// An account's freeze does not end with a change of its membership or keys. The freeze also
    /// stops a merchant's points from moving, and postpones the scheduled actions that it blocks.
    Freezes,
    /// The state records when a key was retired, and when staff were removed.
    KeyHistory,
    /// Accounts without a key are marked. They earn no income, and accept only payments that can be
    /// paid out again.
    ModuleAccounts,
    /// A member can leave the consortium only after paying its debts. A merchant cannot withdraw
    /// its shop's stake while its deposit is too low, and a revoked merchant cannot take back
    /// customers' points unless its account is frozen.
    SettleBeforeLeaving,
    /// A shop chooses how returns affect a coupon, and which referrers it pays.
    ShopRules,
    /// A shop can refund goods or an amount, also after the order has closed.
    PartialRefunds,
    /// The ledger records how much each account has paid to a smart contract, and notifies the
    /// contract's owner of each payment with an event.
    ContractPayments,
    /// A governance vote is decided under the parameters that applied when it opened, even if they
    /// change before it closes.
    FixedVoteRules,
    /// A loyalty card's id is a hash of its number, keyed with the merchant's secret. The card can
    /// move to a new id only once for each such secret, so that two card numbers cannot both claim
    /// it.
    OneMovePerSecret,
    /// The merchant or the customer can cancel an unpaid bill.
    BillCancellations,
    /// A merchant can appoint managers, and its staff's daily limits reset at its own midnight.
    Managers,
    /// A contract can pad the table index of `call_indirect`, as current compilers do.
    PaddedTableIndexes,
    /// Merchants and gateways can use currencies other than that of POINT.
    Currencies,
    /// A consumer with a certificate can lock WMALL and vote.
    ConsumerVotes,
    /// A class of members can have reserved seats, and a stake of its own.
    MemberClasses,
    /// The foundation's committee can have a term.
    CommitteeTerms,
    /// POINT's basket can require a credit rating.
    RatedBasket,

    [since 6]
    /// The limits on names count characters instead of bytes.
    NamesInCharacters,
    /// Staff refund POINT from the merchant's account, within a daily limit. Points that a till has
    /// given for a payment count as a refund of their value.
    StaffRefunds,
    /// A currency trades at the worse of its exchange rate and the newest reports.
    LeadingReports,
    /// A merchant's deposit limits the daily purchases of points whose rate is in a foreign currency.
    DailyPurchaseLimit,
    /// The council can retire a currency.
    RetiredCurrencies,
    /// The points of a merchant that has left keep their price in POINT.
    FixedPriceAfterLeaving,
    /// A merchant that has left gets an allowance for serving its cards during the claim period.
    ClaimPeriodAllowance,
    /// A committee's holds and scheduled transfers end with its term, and only one of two rival
    /// elections takes effect.
    TermEndsPayments,
    /// Replacing an issuer's key invalidates its signed certificates, and a recount removes the
    /// ballots that rest on them.
    Recounts,
}
