//! Incidents: changes of keys, of membership and of the chain itself. Each follows the procedure in
//! its guide.

use super::actions::{hold, place_order};
use super::*;
use crate::mall::{OrderState, Step};
use crate::recovery::Act as Recovery;

/// Runs an incident for a member. Returns `None` if the incident is not possible in the current
/// state.
type Incident = fn(&mut World, u8) -> Option<()>;

pub(super) const INCIDENT_KINDS: &[(&str, Incident)] = &[
    ("rotate", World::rotate_member_key),
    ("replace member secret", World::replace_secret),
    ("steal and suspend", World::simulate_key_theft),
    ("recover", World::recover_from_key_theft),
    ("resume", World::reactivate_member),
    ("leave", World::leave_consortium),
    ("revoke", World::revoke_member),
    ("admit again", World::admit_again),
    ("successor", World::start_successor_chain),
    ("trade around reports", World::trade_around_reports),
    ("stop quoting", World::stop_quoting_currencies),
    ("mistype amounts", World::mistype_foreign_amounts),
    ("refund at a till", World::refund_sale_at_till),
    ("replace the committee", World::replace_committee),
    ("steal the certifier's key", World::steal_certifier_key),
];

impl World {
    /// Runs a random incident, preferring kinds that have rarely succeeded.
    pub(super) fn run_incident(&mut self) {
        for _ in 0..20 {
            let drawn = [(); 2].map(|()| self.pick(INCIDENT_KINDS).unwrap());
            let (kind, incident) = drawn
                .into_iter()
                .min_by_key(|(kind, _)| self.successes.get(kind))
                .unwrap();

            let who = self.pick(&MEMBERS).unwrap();
            if incident(self, who).is_some() {
                self.reopen_shops();
                return self.count_success(kind);
            }
        }
    }

    /// Upgrades to the run's last protocol, possibly while a member is frozen. Discards the
    /// violations found under earlier protocols.
    pub(super) fn upgrade(&mut self) {
        while self.chain.protocol_version() < self.last_protocol {
            self.send_ok(
                COUNCIL,
                self.chain
                    .upgrade_decision(self.chain.protocol_version() + 1, &GENESIS_VALIDATORS)
                    .body(),
            );
            self.advance_time(1);
            self.violations.clear();
            self.stolen_awards.clear();

            let memberships =
                Vec::from_iter(self.frozen.keys().map(|who| self.membership_snapshot(*who)));
            for (freeze, membership) in self.frozen.values_mut().zip(memberships) {
                freeze.membership = membership;
            }
        }
    }

    fn reopen_shops(&mut self) {
        for merchant in MERCHANTS {
            if self.is_active(merchant) {
                self.send(merchant, crate::tests::fixtures::shops::open_shop());
            }
        }
    }

    pub(super) fn new_key(&mut self) -> u8 {
        self.last_key += 1;
        self.last_key
    }

    fn rotate_member_key(&mut self, who: u8) -> Option<()> {
        (!self.frozen.contains_key(&who)).then_some(())?;
        let key = self.new_key();

        self.send_ok(
            who,
            Recovery::Rotate {
                key: test_public_key(key),
                reader_key: [9; 32],
                address_key: [9; 32],
            }
            .body(),
        );
        self.keys.insert(who, key);
        Some(())
    }

    /// Returns the data that a freeze must not change: whether the member is revoked, its roles and
    /// its staff's rights.
    fn membership_snapshot(&self, who: u8) -> Value {
        let member = self.member(who);
        let staff: Vec<crate::members::Staff> = self
            .chain
            .query_module("members", json!({ "all_staff": account(who) }));
        let rights = Vec::from_iter(staff.iter().map(|staff| (staff.account, staff.right)));
        json!([member.status == Status::Revoked, member.roles, rights])
    }

    /// Has a thief misuse the member's key, and then has the council suspend the member.
    fn simulate_key_theft(&mut self, who: u8) -> Option<()> {
        self.frozen.is_empty().then_some(())?;

        let thefts = [
            hold(account(THIEF_ACCOUNT)),
            self.scheduled_transfer_action(who, POINT, 5000),
            self.withdrawal_action(30_000),
            self.open_funded_purpose_action(),
            self.send_to_evm(who)?.body,
            place_limit_order(wmall_order_terms(Side::Sell, 100, 5000)),
        ];
        for body in thefts {
            self.send(who, body);
        }

        let shop = if who == NOODLE_SHOP {
            TEA_SHOP
        } else {
            NOODLE_SHOP
        };
        if self.send(who, place_order(shop)) == "ok" {
            let order = self.orders_in_state(&[OrderState::Placed]).pop()?;
            self.send(
                shop,
                crate::tests::fixtures::shops::order_step_action(order.id, Step::Accept),
            );
        }

        if MERCHANTS.contains(&who) {
            let debt = self.chain.card(who, wallet_customer(THIEF_ACCOUNT)).debt;
            let body = self.award(who, THIEF_ACCOUNT, 100_000);
            if self.send(who, body) == "ok" {
                self.stolen_awards
                    .insert(who, (format!("r{}", self.last_reference), debt));
            }
        }

        let membership = self.membership_snapshot(who);
        self.send_ok(COUNCIL, set_status(who, Status::Suspended));
        self.frozen.insert(
            who,
            FrozenMember {
                membership,
                has_new_key: false,
            },
        );

        if MERCHANTS.contains(&who) {
            self.send(
                THIEF_ACCOUNT,
                transfer_asset_action(account(BOB), points_asset_of(who), 100_000),
            );
        }
        Some(())
    }

    /// Replaces the key of a frozen member, and undoes the thief's pending actions.
    fn recover_from_key_theft(&mut self, who: u8) -> Option<()> {
        self.frozen.get(&who).filter(|freeze| !freeze.has_new_key)?;
        let key = self.new_key();

        self.send_ok(
            COUNCIL,
            Recovery::Recover {
                account: account(who),
                key: test_public_key(key),
            }
            .body(),
        );
        self.advance_time(2 * MINUTE);
        self.keys.insert(who, key);
        self.frozen.get_mut(&who)?.has_new_key = true;

        if let Some((sale, before)) = self.stolen_awards.remove(&who) {
            let reversal = record_till_entry(
                who,
                &self.next_reference(),
                Change::Reverse { sale, units: None },
            );
            if self.send(who, reversal) != "ok"
                || self.chain.card(who, wallet_customer(THIEF_ACCOUNT)).debt > before
            {
                self.record_violation(Violation::TheftNotUndone, "an award");
            }
        }

        // The points of a frozen merchant stay where they are, and a shipped order needs its buyer or an arbiter.
        let undoable = self.positions(who).into_iter().filter(|position| {
            position.is_outgoing && position.asset != points_asset_of(who.min(NOODLE_SHOP))
        });
        for position in Vec::from_iter(undoable) {
            let Some(action) = &position.action else {
                continue;
            };
            if crate::check(&action.body(), self.chain.protocol_version()).is_err()
                || self.send(who, action.body()) != "ok"
            {
                self.record_violation(
                    Violation::TheftNotUndone,
                    position.description.render(&mut |_| None),
                );
            }
        }

        if self
            .orders_in_state(&[OrderState::Placed, OrderState::Accepted])
            .iter()
            .any(|order| order.buyer == account(who))
        {
            self.record_violation(Violation::TheftNotUndone, "an order");
        }

        Some(())
    }

    pub(super) fn reactivate_member(&mut self, who: u8) -> Option<()> {
        if !self.frozen.get(&who)?.has_new_key {
            self.recover_from_key_theft(who);
        }
        let freeze = self.frozen.remove(&who)?;

        self.send(COUNCIL, set_status(who, Status::Active));

        let state = self.state();
        let staff: Vec<crate::members::Staff> = self
            .chain
            .query_module("members", json!({ "all_staff": account(who) }));
        let have_permits = staff.iter().all(|staff| {
            state
                .get(&wmall_ledger::PERMITS, &staff.account)
                .unwrap()
                .is_some()
        });

        if self.membership_snapshot(who) != freeze.membership
            || !have_permits
            || self.chain.positions(who).is_frozen
        {
            self.record_violation(
                Violation::ResumeChangedMembership,
                format!(
                    "{} became {}",
                    freeze.membership,
                    self.membership_snapshot(who)
                ),
            );
        }

        self.advance_time(1);
        Some(())
    }

    /// Returns whether the member may leave or be revoked. The model allows one revoked member at a
    /// time.
    fn may_depart(&self, who: u8) -> bool {
        self.is_active(who)
            && MEMBERS
                .into_iter()
                .all(|other| self.member(other).status != Status::Revoked)
    }

    /// Leaves at once if the ledger allows that, and otherwise after settling the debts that can be paid.
    fn leave_consortium(&mut self, who: u8) -> Option<()> {
        self.may_depart(who).then_some(())?;

        if self.send(who, Membership::Leave.body()) != "ok" {
            let debts = Vec::from_iter(
                self.positions(who)
                    .into_iter()
                    .filter(|position| position.is_debt),
            );
            assert!(!debts.is_empty(), "a member without debts can leave");

            if let Some(due_ms) = debts
                .iter()
                .filter_map(|debt| debt.due_ms)
                .max()
                .filter(|_| self.frozen.is_empty())
            {
                self.advance_time(due_ms - self.chain.last_block_time_ms());
            }
            self.pay_debts(who);
            (self.send(who, Membership::Leave.body()) == "ok").then_some(())?;
        }

        self.check_departure(who);
        Some(())
    }

    fn pay_debts(&mut self, who: u8) {
        for debt in self
            .positions(who)
            .into_iter()
            .filter(|position| position.is_debt)
        {
            if let Some(action) = debt.action {
                let funds = attest_gateway_deposit(who, debt.units, &self.next_reference());
                self.send(GATEWAY, funds);
                self.send(who, action.body());
            }
        }
    }

    fn revoke_member(&mut self, who: u8) -> Option<()> {
        // Revoke only while there have been no more revocations than voluntary departures. Both
        // need `may_depart`, and leaving succeeds less often, so revocations would otherwise crowd
        // it out.
        let count = |kind| self.successes.get(kind).copied().unwrap_or(0);
        (self.may_depart(who) && count("revoke") <= count("leave")).then_some(())?;
        self.send_ok(COUNCIL, set_status(who, Status::Revoked));

        // A revoked member can be frozen too.
        if self.random_below(2) == 0 && self.simulate_key_theft(who).is_some() {
            self.count_success("steal and suspend");
        }

        if MERCHANTS.contains(&who) && self.frozen.is_empty() {
            self.try_to_reclaim_awards_and_stake(who);
        }
        Some(())
    }

    pub(super) fn admit_again(&mut self, who: u8) -> Option<()> {
        (self.member(who).status == Status::Revoked && !self.frozen.contains_key(&who))
            .then_some(())?;
        self.send_ok(COUNCIL, admit_member(who, self.member(who).roles[0]));
        Some(())
    }

    fn start_successor_chain(&mut self, _: u8) -> Option<()> {
        self.check_statements();
        let before = PARTIES.map(|who| self.chain.positions(who));

        self.chain.continue_as_successor_chain(20..24);
        assert_eq!(PARTIES.map(|who| self.chain.positions(who)), before);
        self.open_statements();

        if self.chain.evm_bridge_state().is_halted {
            self.send_ok(COUNCIL, crate::evm::Act::Halt { is_halted: false }.body());
        }
        Some(())
    }
}
