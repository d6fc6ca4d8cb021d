//! Tests of the points protocol. Every block also checks the invariants of all modules.

mod equity;
mod model;
mod parameters;
mod roles;
mod rules;

use serde_json::{Value, json};
use wmall_ledger::{Position, Reader, council, fee_pot};

use super::*;
use crate::exchange::{Act as Trade, FeeMode};
use crate::members::{Act as Membership, Right, Role, Status};
use crate::points::{Act as Points, CARDS, Card, Change, Customer, Entry, MemberId};
use crate::reserve::Act as Reserve;
use crate::settlement::{
    Act as Settle, DEPOSITS, Deposit, LineKind, STATEMENTS, statement_position,
};

/// The merchants' numbers are also their member ids. The staff work for `TEA`.
const TEA: u8 = 1;
const NOODLE: u8 = 2;
const GATEWAY: u8 = 3;
const ARBITER: u8 = 4;
const TILL: u8 = 5;
const FINANCE: u8 = 6;
const ALICE: u8 = 7;
const BOB: u8 = 8;
const BROKER: u8 = 9;
const MAKER: u8 = 10;
const COUNCIL: u8 = 30;

const POINT: AssetId = AssetId(1);
const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
/// A unit of TEA is worth 100 units of POINT. NOODLE has 2 decimals, and its unit is worth 3.7.
const PRICES: [u64; 2] = [1_000_000, 3_700_000];
const FUNDS: u64 = 1_000_000;
const REQUIRED: u64 = 60_000;
const MIN_DEPOSIT: u64 = 1000;
const STAFF_LIMIT: u64 = 300;
const CEILING: u64 = 20_000;

fn asset(merchant: u8) -> AssetId {
    AssetId(u32::from(merchant) + 1)
}

fn number(member: u8) -> Customer {
    Customer::Member(MemberId([member; 16]))
}

fn wallet(who: u8) -> Customer {
    Customer::Account(account(who))
}

fn record(merchant: u8, reference: &str, change: Change) -> Body {
    Points::Record {
        merchant: account(merchant),
        entries: vec![Entry {
            reference: reference.into(),
            change,
        }],
    }
    .body()
}

fn award(merchant: u8, reference: &str, customer: Customer, units: u64) -> Body {
    record(merchant, reference, Change::Award { customer, units })
}

fn admit(who: u8, role: Role) -> Body {
    Membership::Admit {
        account: account(who),
        name: format!("member {who}"),
        roles: vec![role],
        deposit: REQUIRED,
    }
    .body()
}

fn set_status(who: u8, status: Status) -> Body {
    Membership::SetStatus {
        account: account(who),
        status,
    }
    .body()
}

fn attest(to: u8, units: u64, reference: &str) -> Body {
    Reserve::Attest {
        to: account(to),
        units,
        reference: reference.into(),
    }
    .body()
}

fn withdraw(units: u64, reference: &str) -> Body {
    Reserve::Withdraw {
        gateway: account(GATEWAY),
        units,
        reference: reference.into(),
    }
    .body()
}

fn deposit(merchant: u8, units: u64) -> Body {
    Settle::Deposit {
        merchant: account(merchant),
        units,
        reference: String::new(),
    }
    .body()
}

fn take_excess(merchant: u8, units: u64) -> Body {
    Settle::Withdraw {
        merchant: account(merchant),
        units,
        reference: String::new(),
    }
    .body()
}

fn set_rate(merchant: u8, price: u64, valid_for_ms: u64) -> Body {
    Trade::SetRate {
        merchant: account(merchant),
        price,
        valid_for_ms,
    }
    .body()
}

fn set_mode(merchant: u8, mode: FeeMode) -> Body {
    Trade::SetMode {
        merchant: account(merchant),
        mode,
    }
    .body()
}

fn sell(merchant: u8, units: u64) -> Body {
    Trade::Sell {
        merchant: account(merchant),
        units,
        limit: 0,
        reference: String::new(),
    }
    .body()
}

fn buy(merchant: u8, units: u64) -> Body {
    Trade::Buy {
        merchant: account(merchant),
        units,
        limit: u64::MAX,
        reference: String::new(),
    }
    .body()
}

fn convert(from: u8, units: u64) -> Body {
    Trade::Convert {
        from: account(from),
        to: account(3 - from),
        units,
        limit: 0,
        reference: String::new(),
    }
    .body()
}

fn mint(merchant: u8, units: u64) -> Body {
    Reserve::Mint {
        merchant: account(merchant),
        units,
        limit: 0,
        reference: String::new(),
    }
    .body()
}

fn unmint(merchant: u8, units: u64) -> Body {
    Reserve::Redeem {
        merchant: account(merchant),
        units,
        limit: u64::MAX,
        reference: String::new(),
    }
    .body()
}

fn offer(merchant: u8, member: u8, to: u8) -> Body {
    Points::OfferLink {
        merchant: account(merchant),
        member: MemberId([member; 16]),
        account: account(to),
    }
    .body()
}

fn accept(merchant: u8) -> Body {
    Points::AcceptLink {
        merchant: account(merchant),
    }
    .body()
}

fn give_back(merchant: u8, units: u64) -> Body {
    Points::Return {
        merchant: account(merchant),
        units,
        reference: String::new(),
    }
    .body()
}

fn dispute(merchant: u8, period: u32) -> Body {
    Settle::Dispute {
        merchant: account(merchant),
        period,
        reason: "too high".into(),
    }
    .body()
}

fn rule(merchant: u8, period: u32, refund: u64) -> Body {
    Settle::Rule {
        merchant: account(merchant),
        period,
        refund,
        reason: "agreed".into(),
    }
    .body()
}

fn create_points(symbol: &str, decimals: u8) -> Body {
    Points::Create {
        symbol: symbol.into(),
        name: symbol.into(),
        decimals,
        fingerprint: [0; 32],
    }
    .body()
}

/// Returns the transactions that set the consortium up, each with its sender.
fn founding() -> Vec<(u8, Body)> {
    let roles = [Role::Merchant, Role::Merchant, Role::Gateway, Role::Arbiter];
    let members = (1..)
        .zip(roles)
        .chain([(BROKER, Role::Broker), (MAKER, Role::MarketMaker)]);
    let mut all = vec![(
        COUNCIL,
        Reserve::Open {
            symbol: "POINT".into(),
        }
        .body(),
    )];
    all.extend(members.map(|(who, role)| (COUNCIL, admit(who, role))));
    all.extend(
        [TEA, NOODLE, FINANCE, ALICE, BOB]
            .map(|who| (GATEWAY, attest(who, FUNDS, &format!("funds {who}")))),
    );
    for (merchant, symbol, decimals) in [(TEA, "TEA", 0), (NOODLE, "NOODLE", 2)] {
        let rate = set_rate(merchant, PRICES[usize::from(merchant) - 1], 60 * DAY);
        all.extend(
            [
                create_points(symbol, decimals),
                deposit(merchant, REQUIRED),
                rate,
            ]
            .map(|body| (merchant, body)),
        );
        all.push((
            COUNCIL,
            Reserve::List {
                merchant: account(merchant),
                ceiling: CEILING,
                haircut_bps: 2000,
            }
            .body(),
        ));
    }
    let staff = |who, right| {
        (
            TEA,
            Membership::Delegate {
                account: account(who),
                right,
                daily_limit: STAFF_LIMIT,
            }
            .body(),
        )
    };
    all.extend([staff(TILL, Right::Till), staff(FINANCE, Right::Finance)]);
    all
}

impl Chain {
    /// Returns a chain with these module sections, but without members.
    fn bare(mut sections: Value) -> Self {
        let settlement = &mut sections["settlement"];
        settlement["min_deposit"] = settlement
            .get("min_deposit")
            .cloned()
            .unwrap_or(json!(MIN_DEPOSIT));
        Self::launched(
            &protocol_2::second(FeeRule::FREE),
            &serde_json::from_value(sections).unwrap(),
        )
    }

    fn consortium_with(sections: Value) -> Self {
        let mut chain = Self::bare(sections);
        founding()
            .into_iter()
            .for_each(|(who, body)| chain.ok(who, body));
        chain
    }

    fn consortium() -> Self {
        Self::consortium_with(json!({}))
    }

    fn copy(&self) -> Self {
        Self {
            state: self.state.clone(),
            blocks: self.blocks.clone(),
            recorder: self.recorder.clone(),
            ..*self
        }
    }

    fn by(&mut self, who: u8, body: Body) -> Transaction {
        let (sender, keys) = if who == COUNCIL {
            (council(), vec![30, 31])
        } else {
            (account(who), vec![who])
        };
        let transaction = self.next(sender, 0, &keys, body);
        signed(
            Unsigned {
                valid_until_ms: self.time() + 1000,
                ..transaction.unsigned
            },
            &keys,
        )
    }

    /// Runs a transaction in its own block, and returns its result code. No scheduled action may fail.
    fn code(&mut self, who: u8, body: Body) -> u16 {
        let transaction = self.by(who, body);
        let code = |outcome| {
            if let Outcome::Done(receipt) = outcome {
                receipt.code
            } else {
                panic!("{outcome:?}")
            }
        };
        let codes: Vec<u16> = self
            .run(vec![transaction])
            .outcomes
            .into_iter()
            .map(code)
            .collect();
        assert!(codes[1..].iter().all(|code| *code == 0), "{codes:?}");
        codes[0]
    }

    #[track_caller]
    fn ok(&mut self, who: u8, body: Body) {
        let code = self.code(who, body);
        assert_eq!(code, 0, "{}", crate::explain(code));
    }

    /// Returns the time of the last block.
    fn time(&self) -> u64 {
        self.now + self.sequence
    }

    /// Runs an empty block that much later.
    fn wait(&mut self, ms: u64) {
        self.now += ms - 1;
        self.run(Vec::new());
    }

    fn held(&self, of: &AccountId, asset: AssetId) -> u64 {
        Reader(&self.state)
            .holding(of, asset)
            .unwrap()
            .map_or(0, |held| held.balance)
    }

    fn has(&self, who: u8, asset: AssetId) -> u64 {
        self.held(&account(who), asset)
    }

    fn card(&self, merchant: u8, customer: Customer) -> Card {
        Reader(&self.state)
            .get(&CARDS, &customer.position(asset(merchant)))
            .unwrap()
            .unwrap_or_default()
    }

    fn deposit(&self, merchant: u8) -> Deposit {
        Reader(&self.state)
            .get(&DEPOSITS, &Position(merchant.into()))
            .unwrap()
            .unwrap()
    }

    fn closed(&self, merchant: u8, period: u32) -> Option<crate::settlement::Statement> {
        Reader(&self.state)
            .get(&STATEMENTS, &statement_position(merchant.into(), period))
            .unwrap()
    }
}
