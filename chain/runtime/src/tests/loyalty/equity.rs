//! Tests of protocol 3, on top of the consortium of the points protocol.

mod administration;
mod association;
mod income;
mod lifecycle;
mod mall;
mod model;
mod parameters;
mod protocol_4;
mod protocol_5;
mod trading;

use wmall_rbft::{Ed25519Signer, Signer};

use super::*;
use crate::council::Act as Decision;
use crate::equity::{self, Act as Equity, Allocation, Beneficiaries, Committee, months_after};
use crate::gov::{self, Act as Gov, Motion, Stage};
use crate::market::{self, Act as Market, Commission, Offer, Quantity, Side, Terms};
use crate::rewards::{self, Act as Rewards};
use crate::wmall::{Electorate, ONE_WMALL, WMALL_SUPPLY, foundation, module_accounts, treasury};

const WMALL: AssetId = AssetId(4);
/// The beneficiary of the early financing. Those of the other allocations are 12 to 16.
const FOUNDER: u8 = 11;
const SEATS: [u8; 4] = [20, 21, 22, 23];
const MINUTE: u64 = 60_000;
/// The price 0.0001 POINT, at which one WMALL costs one unit of POINT.
const TICK: u64 = 10_000;

fn create() -> Body {
    let [financing, community, research, business, marketing, team] =
        [11, 12, 13, 14, 15, 16].map(account);
    let beneficiaries = Beneficiaries {
        financing,
        community,
        research,
        business,
        marketing,
        team,
    }
    .into();
    let committee = Committee {
        keys: vec![public(17)],
        threshold: 1,
    };
    Equity::Create {
        symbol: "WMALL".into(),
        beneficiaries,
        committee,
    }
    .body()
}

fn give(to: AccountId, asset: AssetId, units: u64) -> Body {
    Act::Transfer {
        asset,
        outputs: vec![(to, units)],
    }
    .body()
}

fn income_account() -> AccountId {
    pot(13, "income")
}

fn terms(side: Side, whole: u64, ticks: u64) -> Terms {
    Terms {
        asset: WMALL,
        side,
        units: whole * ONE_WMALL,
        price: ticks * TICK,
        commission: None,
    }
}

fn place(terms: Terms) -> Body {
    Market::Place {
        terms,
        valid_for_ms: HOUR,
        reference: String::new(),
    }
    .body()
}

fn lock(whole: u64) -> Body {
    Gov::Lock {
        units: whole * ONE_WMALL,
    }
    .body()
}

fn propose(electorate: Electorate, measures: Vec<Body>) -> Body {
    let measures = measures.into_iter().map(Into::into).collect();
    Gov::Propose(Motion {
        title: "title".into(),
        text: String::new(),
        electorate,
        measures,
    })
    .body()
}

fn vote(proposal: u64, approves: bool) -> Body {
    Gov::Vote { proposal, approves }.body()
}

fn set(name: &str, value: u64) -> Body {
    Decision::ModuleParameters(vec![(name.into(), value)]).body()
}

impl Chain {
    /// Returns a consortium that has been upgraded to protocol 3, and has created WMALL.
    fn unlisted() -> Self {
        let mut chain = Self::consortium();
        // While a later protocol is being recorded, the chain starts at that protocol.
        if Reader(&chain.state).protocol().unwrap().0 == 2 {
            assert_eq!(chain.code(COUNCIL, create()), Code::UnknownModule as u16);
            chain.ok(COUNCIL, chain.upgrade(3, &SEATS).body());
        }
        chain.pass(1);
        chain.ok(COUNCIL, create());
        chain
    }

    /// Lists WMALL, and shares the first ten million among these accounts.
    fn listed(holders: &[u8]) -> Self {
        let mut chain = Self::unlisted();
        chain.ok(COUNCIL, Equity::List.body());
        let each = 10_000_000 * ONE_WMALL / holders.len() as u64;
        let outputs = holders.iter().map(|who| (account(*who), each)).collect();
        chain.ok(
            FOUNDER,
            Act::Transfer {
                asset: WMALL,
                outputs,
            }
            .body(),
        );
        chain
    }

    /// Runs a block that much later, in a new epoch if one has been requested. No scheduled action may fail.
    fn pass(&mut self, ms: u64) {
        self.epoch.0 += u64::from(Reader(&self.state).seats().unwrap().next.is_some());
        self.now += ms - 1;
        loop {
            let done = self.run(Vec::new());
            for outcome in &done.outcomes {
                assert!(
                    matches!(outcome, Outcome::Done(receipt) if receipt.code == 0),
                    "{outcome:?}"
                );
            }
            if done.wake_at.is_none_or(|at| at.0 > self.time()) {
                return;
            }
        }
    }

    fn pass_until(&mut self, at_ms: u64) {
        self.pass(at_ms - self.time());
    }

    /// Runs a transaction that several accounts sign, the first of which sends it.
    fn jointly(&mut self, signers: &[u8], body: Body) -> u16 {
        let unsigned = self.by(signers[0], body).unsigned;
        self.one(signed(unsigned, signers)).unwrap().0
    }

    fn ask<T: serde::de::DeserializeOwned>(&self, module: &str, query: Value) -> T {
        serde_json::from_value(crate::query(module, query, &self.state).unwrap()).unwrap()
    }

    fn equity(&self) -> equity::Overview {
        self.ask("equity", json!("overview"))
    }

    fn book(&self, asset: AssetId) -> market::Book {
        self.ask("market", json!({ "book": asset }))
    }

    fn orders(&self, who: u8) -> Vec<market::Order> {
        self.ask("market", json!({ "orders": account(who) }))
    }

    fn association(&self) -> gov::Association {
        self.ask("gov", json!("association"))
    }

    fn proposal(&self, id: u64) -> gov::Proposal {
        Reader(&self.state)
            .get(&gov::PROPOSALS, &Position(id.into()))
            .unwrap()
            .unwrap()
    }

    /// Returns what was burnt, and asserts that all balances add up to the rest of one billion.
    fn burnt(&self) -> u64 {
        let of_modules = module_accounts()
            .map(|(id, _)| id)
            .into_iter()
            .chain([foundation(), wmall_ledger::held()]);
        let total: u64 = (0..60)
            .map(account)
            .chain(of_modules)
            .map(|id| self.held(&id, WMALL))
            .sum();
        assert_eq!(total, self.equity().supply);
        WMALL_SUPPLY - total
    }

    fn seats(&self) -> Vec<u8> {
        let keys = Reader(&self.state).seats().unwrap().keys;
        (20..60)
            .filter(|who| keys.contains(&public(*who)))
            .collect()
    }

    /// Has the running validators answer the open roll call.
    fn answer(&mut self, running: &[u8]) {
        let roll_call = Reader(&self.state)
            .get(&gov::ROLL_CALL, &())
            .unwrap()
            .unwrap()
            .number;
        for who in self.seats().into_iter().filter(|who| running.contains(who)) {
            let connected = running.iter().map(|who| public(*who)).collect();
            self.ok(
                who,
                Gov::Answer {
                    roll_call,
                    connected,
                }
                .body(),
            );
        }
    }

    /// Proposes measures with a validator's key, has these seats approve, and returns the outcome.
    fn resolve(&mut self, measures: Vec<Body>, approving: &[u8]) -> Stage {
        self.ok(approving[0], propose(Electorate::Seats, measures));
        let id = self.association().proposals;
        approving
            .iter()
            .for_each(|who| self.ok(*who, vote(id, true)));
        self.now = self.proposal(id).due_ms - self.sequence;
        (0..3).for_each(|_| self.wait(1));
        self.pass(1);
        self.proposal(id).stage
    }
}
