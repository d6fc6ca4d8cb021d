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
    /// Each step of a module costs work.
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
    /// A hold can stay open after a capture.
    PartialCaptures,
    /// The council can hand its powers over.
    Association,
    /// A statement has lines for a shop's orders.
    SalesLines,

    [since 4]
    /// An upgrade runs the modules' migrations.
    Migrations,
    /// A successor stores the ids of its predecessors.
    Predecessors,
    /// Empty blocks, and small blocks after a pause, have a checkpoint.
    ExtraCheckpoints,
    /// A decision can change single parameters of the chain.
    NamedChainParameters,
    /// Work costs a fee.
    PricedWork,
    /// Accounts without a permit have an allowance on a restricted chain.
    Allowances,
    /// The chain's own scheduled actions have a queue that runs first.
    SystemSchedule,
    /// A scheduled action can be cancelled by its time and name.
    NamedTimers,
    /// The state lists the latest scheduled actions that failed.
    FailureRecords,
    /// A suspended member can neither send nor pay, and its points cannot be sold.
    Suspensions,
    /// Modules stop using a retired key, and an issuer can register another.
    KeyReplacement,
    /// Posting a rate needs the right `rates`.
    RatesRight,
    /// A deposit covers its merchant's outstanding points.
    Cover,
    /// Awards can wait for the end of a return period.
    PendingAwards,
    /// Member numbers can move to a new secret.
    MemberSecretRotation,
    /// Only the reserve burns POINT.
    BackedPoint,
    /// A mistaken attestation can be lowered.
    AttestationCorrections,
    /// Only an active gateway pays withdrawals, and the state lists them.
    PayoutRecords,
    /// The basket's points of a merchant in default can be sold.
    Liquidations,
    /// WMALL in a module's account earns no dividends.
    IdleModuleAccounts,
    /// A better order displaces the worst of a full book, whatever their sizes.
    EvictOrdersOfAnySize,
    /// In an auction, the side with unmatched units competes for the trade, and so sets the price.
    SurplusSetsPrice,
    /// The treasury follows the mean price of the last day.
    ReferencePrice,
    /// The buyback bids only while the treasury has an offer.
    BuybackNeedsOffer,
    /// Invitations bind referrers, and fees earn rewards and monthly statements.
    Growth,
    /// Only active members propose and elect, and only they count for a quorum.
    ActiveElectorate,
    /// An election needs a minimum turnout, and a candidate needs a minimum share of that turnout.
    Turnout,
    /// The number of seats stays constant, and by-elections fill vacant seats.
    ByElections,
    /// A member can move its seat to another key.
    SeatKeyReplacement,
    /// Each unlock has its own date.
    SeparateUnlocks,
    /// A measure that only stops something applies without a delay.
    ProtectiveMeasures,
    /// A contract can count a vote.
    ScriptedPolls,
    /// Orders have delivery methods, sale prices, coupons and verified buyers.
    ShopPolicies,
    /// Shops have customer lists, and the parties have credit ratings.
    Customers,
    /// Changes of the stock are recorded, and a count can find reserved units missing.
    StockRecords,
    /// A shop can refund an order in any open state.
    RefundsWithoutReturn,
    /// An order's lines are read only after the sender is authorised.
    LateOrderLines,
    /// Finished orders leave the state.
    OrderPruning,
    /// The state has no search index, and a keyword can have several Chinese characters.
    SearchOutsideState,
    /// Closed orders count in the reports of data providers.
    DataProviders,
    /// A bridge can be paused, bound to an asset, and pointed at a successor.
    BridgeLinks,
    /// A certificate for a known account needs no signature.
    PlainCertificates,

    [since 5]
    /// A freeze is independent of membership and keys, covers a merchant's points, and postpones timers.
    Freezes,
    /// The state records when a key was retired, and when staff were removed.
    KeyHistory,
    /// Accounts without a key are marked. They earn no income, and accept only payments that can be
    /// paid out again.
    ModuleAccounts,
    /// A member leaves only without debts, and cannot take back stake or points that customers need.
    SettleBeforeLeaving,
    /// A shop chooses how returns affect a coupon, and which referrers it pays.
    ShopRules,
    /// A shop can refund goods or an amount, also after the order has closed.
    PartialRefunds,
    /// The ledger records who has paid a contract, and tells its owner.
    ContractPayments,
    /// A vote keeps the parameters with which it was opened.
    FixedVoteRules,
    /// A card moves at most once for each member secret, so that two member numbers cannot claim it.
    OneMovePerSecret,
}
