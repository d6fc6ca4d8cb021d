//! A randomised model of the parties' lifecycles on a restricted chain. It interleaves valid
//! actions, including a thief's, with key rotations, freezes, recoveries, departures, an upgrade,
//! the handover and successor chains.

mod actions;
mod association;
mod bridges;
mod cards;
mod checks;
mod counters;
mod currencies;
mod endings;
mod handover;
mod incidents;
mod markets;
mod notes;

use std::collections::BTreeSet;

use proptest::prelude::Rng;
use proptest::test_runner::{RngAlgorithm, TestRng};
use wmall_ledger::{Holding, NEWEST_PROTOCOL, Receipt};

use crate::credentials::{Act as Credentials, Issuer};
use crate::tests::extensions::contracts::deploy_promotion;
use crate::tests::fixtures::association::*;
use crate::tests::fixtures::shops::{list_products_action, single_variant_listing};
use crate::tests::fixtures::upgrades::{CAROL, DAVE};
use crate::{OpenPosition, OpenPositions, Served};

const SECOND_GATEWAY: u8 = DAVE;
/// The thief's own account.
const THIEF_ACCOUNT: u8 = CAROL;
const MERCHANTS: [u8; 2] = [TEA_SHOP, NOODLE_SHOP];
const GATEWAYS: [u8; 2] = [GATEWAY, SECOND_GATEWAY];
const MEMBERS: [u8; 4] = [TEA_SHOP, NOODLE_SHOP, GATEWAY, SECOND_GATEWAY];
const PARTIES: [u8; 7] = [
    TEA_SHOP,
    NOODLE_SHOP,
    GATEWAY,
    SECOND_GATEWAY,
    ALICE,
    BOB,
    THIEF_ACCOUNT,
];
const FEE_ASSET: AssetId = AssetId(0);
const STEPS_PER_RUN: usize = 1800;
/// How often each kind of action and of incident must succeed, on average over the runs.
const MIN_SUCCESSES_PER_KIND: usize = 3;

/// A guarantee that the ledger has violated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Violation {
    MoneyLeftFrozenParty,
    FrozenPointsMoved,
    TheftNotUndone,
    ResumeChangedMembership,
    DutyRejected,
    GatewayLeftWithMoney,
    MerchantLeftShort,
    LeaverTookPointsBack,
    LeaverTookStake,
    PaymentCannotLeave,
    CannotCashOut,
    CardChanged,
    CardsMerged,
    CancelledBillPaid,
    ManagerExceededLimit,
    LiarMovedRate,
    RoundTripGained,
    MintedWithGap,
    InactiveGatewayMovedReserves,
    PersonVotedTwice,
    ChairExceededLimit,
    TradedAtOutdatedRate,
    DailyLossUnbounded,
    ReservesStuck,
    BackingMisreported,
    MistakeStays,
    RateMoveLeftHoldersShort,
    SaleNotRefunded,
    CardsNotServed,
    CommitteeOutlastedTerm,
    RivalsBothElected,
    FalsePersonKeptBallot,
    HonestPersonLostBallot,
}

struct FrozenMember {
    /// The result of `World::membership` before the freeze.
    membership: Value,
    has_new_key: bool,
}

/// The chain under test, and the model's records of one run.
struct World {
    chain: Chain,
    random: TestRng,
    /// The protocol to which the run upgrades.
    last_protocol: u16,
    /// The current key of each party that has replaced its original key.
    keys: BTreeMap<u8, u8>,
    last_key: u8,
    frozen: BTreeMap<u8, FrozenMember>,
    /// The sale that a thief has recorded for each merchant, and the thief's debt before it.
    stolen_awards: BTreeMap<u8, (String, u64)>,
    awards: Vec<(u8, String)>,
    paid_bills: Vec<crate::bills::Bill>,
    /// Each cancelled bill, with a party that can no longer pay it.
    cancelled_bills: Vec<(crate::bills::Bill, u8)>,
    /// The merchants whose manager has approved a till.
    managed_merchants: Vec<u8>,
    /// The prices that were in force when a merchant posted a rate, as (merchant, price, time). A price
    /// is in the currency of the merchant's rate.
    prices: Vec<(u8, u64, u64)>,
    last_reference: u64,
    /// How often each merchant has replaced its member secret.
    secrets: BTreeMap<u8, u8>,
    /// The opening of each hidden note, by its commitment.
    notes: BTreeMap<[u8; 32], wmall_proofs::amount::Opening>,
    /// Each party's POINT holding at the start of the current chain.
    openings: BTreeMap<u8, Holding>,
    /// All receipts since the start of the current chain.
    history: Vec<(Time, Option<Transaction>, Receipt)>,
    successes: BTreeMap<&'static str, usize>,
    violations: BTreeMap<Violation, String>,
}

fn set_up_initial_chain() -> Chain {
    let mut chain = Chain::with_shops().upgraded();
    for (name, value) in [
        ("ledger.restricted", 1),
        ("recovery.delay_s", 60),
        ("gov.voting_s", 10),
        ("gov.delay_s", 0),
        ("gov.roll_call_s", 86_400),
        ("gov.stake", 100 * ONE_WMALL),
        ("mall.ad_income", 1),
        ("mall.ad_period_s", 86_400),
    ] {
        chain = chain.with_module_parameter(name, value);
    }

    chain.send_ok(COUNCIL, admit_member(SECOND_GATEWAY, Role::Gateway));
    for who in PARTIES {
        chain.send_ok(
            GATEWAY,
            attest_gateway_deposit(who, 50 * STARTING_FUNDS, &format!("capital {who}")),
        );
    }

    for (who, code) in [(TEA_SHOP, "mug"), (NOODLE_SHOP, "bowl")] {
        chain.send_ok(
            who,
            list_products_action(
                who,
                vec![
                    single_variant_listing(code, 10_000, 100_000),
                    single_variant_listing("pot", 25_050, 100_000),
                ],
            ),
        );
    }
    for who in [GATEWAY, SECOND_GATEWAY, ALICE, BOB] {
        chain.send_ok(
            TEA_SHOP,
            transfer_asset_action(account(who), WMALL, 100_000 * ONE_WMALL),
        );
    }
    chain.send_ok(
        SECOND_GATEWAY,
        attest_gateway_deposit(ALICE, STARTING_FUNDS, "first"),
    );

    let key = wmall_proofs::credential::IssuerKey::of_seed(&[0; 32])
        .unwrap()
        .public();
    chain.send_ok(
        ARBITER,
        Credentials::Found(Issuer {
            key,
            attributes: vec!["level".into()],
        })
        .body(),
    );

    chain.send_ok(TEA_SHOP, deploy_promotion());
    notes::enable_shielded_point(&mut chain);
    bridges::connect(&mut chain);

    chain
}

impl World {
    fn new(seed: u64, last_protocol: u16) -> Self {
        let has_fees = seed % 2 == 1;
        let mut world = Self {
            chain: set_up_initial_chain(),
            random: TestRng::from_seed(
                RngAlgorithm::ChaCha,
                blake3::hash(&seed.to_le_bytes()).as_bytes(),
            ),
            last_protocol,
            keys: BTreeMap::new(),
            last_key: 100,
            frozen: BTreeMap::new(),
            stolen_awards: BTreeMap::new(),
            awards: Vec::new(),
            paid_bills: Vec::new(),
            cancelled_bills: Vec::new(),
            managed_merchants: Vec::new(),
            prices: Vec::new(),
            last_reference: 0,
            secrets: BTreeMap::new(),
            notes: BTreeMap::new(),
            openings: BTreeMap::new(),
            history: Vec::new(),
            successes: BTreeMap::new(),
            violations: BTreeMap::new(),
        };

        world.open_statements();
        if has_fees {
            world.charge_fees();
        }
        world
    }

    fn charge_fees(&mut self) {
        let others = [ARBITER, TILL, FINANCE_STAFF, BROKER, MARKET_MAKER]
            .into_iter()
            .chain(GENESIS_VALIDATORS)
            .chain(crate::tests::extensions::evm::HONEST_SIGNERS);
        for who in PARTIES.into_iter().chain(others) {
            self.send_ok(
                0,
                Act::Issue {
                    asset: FEE_ASSET,
                    to: account(who),
                    units: 1 << 30,
                }
                .body(),
            );
        }

        self.send_ok(COUNCIL, set_parameter_action("fees.base", 1));
        self.send_ok(
            COUNCIL,
            Decision::Membership {
                keys: GENESIS_VALIDATORS.map(test_public_key).into(),
                joining: Vec::new(),
            }
            .body(),
        );
        self.advance_time(1);
    }

    fn random_below(&mut self, count: usize) -> usize {
        self.random.next_u32() as usize % count
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| all[self.random_below(all.len())].clone())
    }

    fn next_reference(&mut self) -> String {
        self.last_reference += 1;
        format!("r{}", self.last_reference)
    }

    fn state(&self) -> Reader<'_> {
        Reader(&self.chain.state)
    }

    fn member(&self, who: u8) -> crate::members::Member {
        self.state()
            .get(&crate::members::MEMBERS, &account(who))
            .unwrap()
            .unwrap()
    }

    fn is_active(&self, who: u8) -> bool {
        self.member(who).status == Status::Active
    }

    fn positions(&self, who: u8) -> Vec<OpenPosition> {
        self.chain.positions(who).positions
    }

    fn record_violation(&mut self, violation: Violation, details: impl ToString) {
        let details = format!("block {}: {}", self.chain.sequence, details.to_string());
        self.violations.entry(violation).or_insert(details);
    }

    fn count_success(&mut self, kind: &'static str) {
        *self.successes.entry(kind).or_default() += 1;
    }

    /// Runs a block with at most one transaction, and checks it. Returns the name of the transaction's result.
    fn run_and_check_block(&mut self, sent: Option<Transaction>) -> String {
        let before = self.frozen_holdings();
        let done = self
            .chain
            .execute_block_unchecked(&Modules, Vec::from_iter(sent.clone()));

        let mut result = String::new();
        for (index, outcome) in done.outcomes.into_iter().enumerate() {
            let transaction = sent.clone().filter(|_| index == 0);
            match outcome {
                Outcome::Done(receipt) => {
                    assert!(
                        transaction.is_some() || receipt.code == 0,
                        "a scheduled action has failed: {receipt:?}"
                    );
                    if transaction.is_some() {
                        result = if receipt.code == 0 {
                            "ok"
                        } else {
                            crate::result_code(receipt.code).name
                        }
                        .into();
                    }
                    self.history.push((
                        Time(self.chain.last_block_time_ms()),
                        transaction,
                        receipt,
                    ));
                }
                Outcome::Skipped(_, why) => result = format!("{why:?}"),
            }
        }

        self.check_block(&before, sent.as_ref());
        result
    }

    fn send(&mut self, who: u8, body: Body) -> String {
        if who == COUNCIL && self.is_handed_over() {
            return self.decide_by_validator_vote(body);
        }

        let mut sent = self.chain.signed_by(who, body);
        if who != COUNCIL {
            sent.unsigned.max_fee = 1 << 20;
            self.attach_range_proof(&mut sent.unsigned);
            sent = sign_transaction(sent.unsigned, &[*self.keys.get(&who).unwrap_or(&who)]);
        }
        self.run_and_check_block(Some(sent))
    }

    /// Sends a transaction with these parties' current keys, or with these keys if they are no party's.
    fn send_signed(&mut self, mut unsigned: Unsigned, signers: &[u8]) -> String {
        unsigned.max_fee = 1 << 20;
        let keys = Vec::from_iter(signers.iter().map(|who| *self.keys.get(who).unwrap_or(who)));
        self.run_and_check_block(Some(sign_transaction(unsigned, &keys)))
    }

    /// Returns the receipt of the last transaction that was executed.
    fn last_receipt(&self) -> &Receipt {
        let last = self.history.iter().rfind(|(_, sent, _)| sent.is_some());
        &last.unwrap().2
    }

    /// Sums the POINT that an account has received since this entry of the history.
    fn received_since(&self, start: usize, account: AccountId) -> u64 {
        let events = self.history[start..]
            .iter()
            .flat_map(|(.., receipt)| receipt.ledger_events());
        let received = events.filter_map(|event| match event {
            wmall_ledger::LedgerEvent::Transfer {
                asset: POINT,
                to,
                units,
                ..
            } if to == account => Some(units),
            _ => None,
        });
        received.sum()
    }

    /// Whether a party is neither frozen nor revoked.
    fn is_free(&self, who: u8) -> bool {
        !self.frozen.contains_key(&who) && (!MEMBERS.contains(&who) || self.is_active(who))
    }

    #[track_caller]
    fn send_ok(&mut self, who: u8, body: Body) {
        let action = crate::describe(&body);
        assert_eq!(self.send(who, body), "ok", "party {who}: {action}");
    }

    /// Lets time pass, in a new epoch if one has been requested, until no scheduled action is due.
    fn advance_time(&mut self, ms: u64) {
        self.chain.epoch.0 += u64::from(self.state().seats().unwrap().next.is_some());
        self.chain.now += ms - 1;
        self.run_and_check_block(None);
        while self
            .state()
            .wake_at()
            .unwrap()
            .is_some_and(|at| at.0 <= self.chain.last_block_time_ms())
        {
            self.run_and_check_block(None);
        }
    }

    fn run_to_end(mut self) -> Self {
        for step in 0..STEPS_PER_RUN {
            if step == STEPS_PER_RUN / 5 {
                self.upgrade();
            }
            if step == STEPS_PER_RUN / 3 && self.last_protocol > 4 {
                self.turn_currencies_on();
                self.extend_association();
            }
            // Skip the handover under protocol 4. Some decisions fail there, and the model would
            // mistake them for failed timers.
            if step == STEPS_PER_RUN / 2 && self.last_protocol > 4 {
                self.send_ok(COUNCIL, Gov::HandOver.body());
            }

            match self.random_below(20) {
                0 | 1 => self.run_incident(),
                2 => {
                    let pause = self.pick(&[MINUTE, MINUTE, HOUR, DAY, 4 * DAY]).unwrap();
                    self.advance_time(pause);

                    // The reporters miss enough days for their rates to go stale at times.
                    if pause > HOUR && self.random_below(3) > 0 {
                        self.renew_exchange_rates();
                    }
                }
                _ => self.send_random_action(),
            }
        }

        self.cash_out();
        self.check_statements();
        self
    }
}

impl Chain {
    pub(super) fn positions(&self, who: u8) -> OpenPositions {
        self.query_module(
            "members",
            json!({ "positions": { "account": account(who), "at_ms": self.last_block_time_ms() } }),
        )
    }
}

/// Returns `WMALL_LIFECYCLES` seeds, starting at `WMALL_FROM`.
fn seeds() -> std::ops::Range<u64> {
    #[expect(
        clippy::disallowed_methods,
        reason = "the variables only choose the runs"
    )]
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("WMALL_FROM", 0);
    first..first + number("WMALL_LIFECYCLES", 4)
}

#[test]
fn money_stays_safe_through_any_lifecycle() {
    let kinds = actions::ACTION_BUILDERS
        .iter()
        .map(|(kind, _)| *kind)
        .chain(incidents::INCIDENT_KINDS.iter().map(|(kind, _)| *kind));
    let mut successes = BTreeMap::from_iter(kinds.map(|kind| (kind, 0)));

    for seed in seeds() {
        let world = World::new(seed, NEWEST_PROTOCOL).run_to_end();
        assert_eq!(world.violations, BTreeMap::new(), "seed {seed}");

        for (kind, sum) in &mut successes {
            *sum += world.successes.get(*kind).unwrap_or(&0);
        }
    }

    let min = MIN_SUCCESSES_PER_KIND * seeds().count();
    let rare = Vec::from_iter(successes.iter().filter(|(_, sum)| **sum < min));
    assert!(rare.is_empty(), "{rare:?} in {successes:?}");
}

/// Shows that the checks can fail.
#[test]
fn lifecycle_model_finds_the_faults_of_protocol_4() {
    let found = BTreeSet::from_iter(
        (0..2).flat_map(|seed| World::new(seed, 4).run_to_end().violations.into_keys()),
    );
    let expected = [
        Violation::FrozenPointsMoved,
        Violation::TheftNotUndone,
        Violation::ResumeChangedMembership,
        Violation::GatewayLeftWithMoney,
        Violation::MerchantLeftShort,
        Violation::LeaverTookPointsBack,
        Violation::PaymentCannotLeave,
        Violation::CardsMerged,
    ];
    assert!(found.is_superset(&expected.into()), "{found:?}");
}

#[test]
fn lifecycle_model_finds_the_faults_of_protocol_5() {
    let found = BTreeSet::from_iter(
        (0..2).flat_map(|seed| World::new(seed, 5).run_to_end().violations.into_keys()),
    );
    let expected = [
        Violation::TradedAtOutdatedRate,
        Violation::DailyLossUnbounded,
        Violation::ReservesStuck,
        Violation::MistakeStays,
        Violation::RateMoveLeftHoldersShort,
        Violation::SaleNotRefunded,
        Violation::CardsNotServed,
        Violation::CommitteeOutlastedTerm,
        Violation::RivalsBothElected,
        Violation::FalsePersonKeptBallot,
    ];
    assert!(found.is_superset(&expected.into()), "{found:?}");
}
