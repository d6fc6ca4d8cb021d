//! Tests of the upgrade to protocol 2, and of the rules that it adds.

use serde_json::json;
use wmall_ledger::{
    AssetTerms, Fault, Holding, NEWEST_PROTOCOL, Reader, StateError, Table, council, fee_pot, held,
    would_skip,
};
use wmall_rbft::Ed25519Signer;

use crate::council::{Act as Decision, Support};
use crate::payments::{Act as Pay, Note, Referenced};
use crate::tests::*;
use crate::{Served, Statement, issuers};

pub(crate) const FLAT_FEE_RULE: FeeRule = FeeRule {
    asset: POINTS_ASSET_ID,
    base: 1,
    per_byte: 0,
    per_leaf: 0,
};
const TEA: AssetId = AssetId(1);

/// Returns the genesis of a chain that starts at protocol 2.
pub(crate) fn protocol_2_genesis(fees: FeeRule) -> Genesis {
    Genesis {
        version: Genesis::version_for(2),
        ..genesis(fees)
    }
}

fn genesis_sections_from_json(value: serde_json::Value) -> Sections {
    serde_json::from_value(value).unwrap()
}

fn payment_note(reference: &str) -> Note {
    Note {
        memo: "tea".into(),
        reference: reference.into(),
    }
}

fn pay(to: u8, units: u64, reference: &str) -> Body {
    Pay::Transfer {
        asset: POINTS_ASSET_ID,
        to: account(to),
        units,
        note: payment_note(reference),
    }
    .body()
}

fn hold(to: u8, units: u64, duration_ms: u64) -> Body {
    Pay::Hold {
        asset: POINTS_ASSET_ID,
        to: account(to),
        units,
        duration_ms,
        note: payment_note(""),
    }
    .body()
}

fn create_asset_action(symbol: &str, cap: Option<u64>, freezable: bool) -> Body {
    let terms = AssetTerms {
        symbol: symbol.into(),
        cap,
        freezable,
    };
    issuers::Act::Create {
        name: "tea".into(),
        decimals: 2,
        terms,
    }
    .body()
}

/// Returns one of the actions that move points, chosen by `kind`.
pub(crate) fn payment_action_of_kind((to, units, kind): (u8, u64, u8), now: u64) -> Body {
    match kind {
        0 => Act::Issue {
            asset: POINTS_ASSET_ID,
            to: account(to),
            units,
        }
        .body(),
        1 => Act::Burn {
            asset: POINTS_ASSET_ID,
            units,
        }
        .body(),
        2 | 3 => Act::Schedule {
            asset: POINTS_ASSET_ID,
            to: account(to),
            units,
            at_ms: now + units % 7,
        }
        .body(),
        4 => pay(to, units % 2 + 1, &(units % 3).to_string()),
        5 => Pay::Issue {
            asset: POINTS_ASSET_ID,
            to: account(to),
            units,
            note: payment_note(""),
        }
        .body(),
        6 | 7 => hold(to, units, units % 7),
        8 | 9 => Pay::Capture {
            hold: units % 4,
            units: units / 2,
        }
        .body(),
        10 => Pay::Void { hold: units % 4 }.body(),
        _ => transfer(to, units),
    }
}

impl Chain {
    /// Signs `body` with the sender's next nonce plus `ahead`.
    pub(crate) fn sign_with_next_nonce(
        &self,
        sender: AccountId,
        ahead: u64,
        signers: &[u8],
        body: Body,
    ) -> Transaction {
        let nonce = Reader(&self.state)
            .account(&sender)
            .unwrap()
            .map_or(0, |known| known.nonce(0).unwrap());
        sign_transaction(
            Unsigned {
                sender,
                max_fee: 50,
                ..self.unsigned_transaction(0, nonce + ahead, body)
            },
            signers,
        )
    }

    pub(crate) fn send(&mut self, who: u8, body: Body) -> u16 {
        self.run_single_transaction(self.sign_with_next_nonce(account(who), 0, &[who], body))
            .unwrap()
            .0
    }

    pub(crate) fn signed_council_decision(&self, act: &Decision) -> Transaction {
        self.sign_with_next_nonce(council(), 0, &[30, 31], act.body())
    }

    fn run_council_decision(&mut self, act: &Decision) -> u16 {
        self.run_single_transaction(self.signed_council_decision(act))
            .unwrap()
            .0
    }

    /// Builds the decision to upgrade to `protocol`, with signed support from the validators in
    /// `announcing`.
    pub(crate) fn upgrade_decision(&self, protocol: u16, announcing: &[u8]) -> Decision {
        let sign = |who: &u8| {
            Support::sign(
                &self.id,
                protocol,
                (test_public_key(*who), &Ed25519Signer(key(*who))),
            )
        };
        Decision::Upgrade {
            protocol,
            support: announcing.iter().map(sign).collect(),
        }
    }

    fn protocol(&self) -> (u16, Option<u16>) {
        Reader(&self.state).protocol().unwrap()
    }
}

#[test]
fn upgrade_needs_all_validators_and_new_epoch() {
    let mut chain = Chain::without_fees();
    let permit = Decision::Permit {
        account: account(1),
        permitted: true,
    };
    let Decision::Upgrade { mut support, .. } = chain.upgrade_decision(2, &[20, 21, 22, 23]) else {
        unreachable!()
    };
    support[3].newest = 3;

    // These decisions fail as `Malformed`, as they do in a release that cannot decode them.
    let forged = Decision::Upgrade {
        protocol: 2,
        support,
    };
    for early in [
        chain.upgrade_decision(2, &[20, 21, 22]),
        chain.upgrade_decision(3, &[20, 21, 22, 23]),
        forged,
        permit.clone(),
    ] {
        assert_eq!(chain.run_council_decision(&early), Code::Malformed as u16);
    }

    let upgrade = chain.upgrade_decision(2, &[20, 21, 22, 23]);
    assert_eq!(chain.send(1, upgrade.body()), Code::Malformed as u16);
    assert_eq!(
        (chain.run_council_decision(&upgrade), chain.protocol()),
        (0, (1, Some(2)))
    );

    assert_eq!(chain.send(1, pay(2, 5, "a")), Code::UnknownModule as u16);
    assert!(
        crate::check(&pay(2, 5, "a"), 1)
            .unwrap_err()
            .contains("council upgrade")
    );
    assert!(
        crate::check(
            &Body {
                module: 6,
                payload: vec![]
            },
            2
        )
        .is_err()
    );

    chain.epoch = Epoch(1);
    assert_eq!(
        (
            chain.send(1, pay(2, 5, "a")),
            chain.run_council_decision(&permit),
            chain.protocol()
        ),
        (0, 0, (2, None))
    );
    assert_eq!(
        chain.run_council_decision(&chain.upgrade_decision(3, &[20, 21, 22])),
        400
    );
    assert_eq!(
        chain.run_council_decision(&chain.upgrade_decision(3, &[20, 21, 22, 23])),
        0
    );

    // This release accepts an upgrade to a protocol that it does not know, and stops once that
    // protocol starts.
    let unknown = NEWEST_PROTOCOL + 1;
    for protocol in 4..=unknown {
        chain.epoch.0 += 1;
        assert_eq!(
            chain.run_council_decision(&chain.upgrade_decision(protocol, &[20, 21, 22, 23])),
            0
        );
    }

    let sequence = Sequence(chain.sequence + 1);
    let none = Digest([0; 32]);
    let block = Block {
        sequence,
        epoch: Epoch(chain.epoch.0 + 1),
        time: Time(START_TIME_MS + 99),
        parent: none,
        proposal: none,
        transactions: vec![],
    };
    let StateError(why) = execute(&Modules, &chain.state, &block).unwrap_err();
    assert!(
        why.contains(&format!("protocol {unknown}")) && why.contains("newer release"),
        "{why}"
    );

    let older = Genesis {
        version: 1,
        ..genesis(FeeRule::FREE)
    };
    assert_eq!(
        older.writes(&chain.state),
        Err(wmall_ledger::BadGenesis::Downgrade(NEWEST_PROTOCOL))
    );
}

#[test]
fn reference_counts_once_per_sender() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    assert_eq!(chain.send(1, pay(2, 5000, "a")), Code::TooLittle as u16);

    let [first, retry] =
        [0, 1].map(|ahead| chain.sign_with_next_nonce(account(1), ahead, &[1], pay(2, 5, "a")));
    let id = first.unsigned.id();
    let Outcome::Done(repeated) = chain.execute_block(vec![first, retry]).outcomes.remove(1) else {
        unreachable!()
    };
    assert_eq!(
        (
            repeated.code,
            Referenced::repeated_by(&repeated).unwrap().transaction
        ),
        (0, id)
    );

    assert_eq!(
        (
            chain.send(1, pay(2, 6, "a")),
            chain.send(1, pay(3, 5, "a")),
            chain.send(3, pay(2, 5, "a"))
        ),
        (700, 700, 0)
    );
    assert_eq!(
        chain.send(1, pay(2, 5, "line\nbreak")),
        Code::OutOfBounds as u16
    );
    assert_eq!([1, 2].map(|who| chain.balance(&account(who))), [995, 1010]);

    let query = json!({ "reference": { "sender": account(1).address(), "reference": "a" } });
    assert_eq!(
        crate::query("payments", query, &chain.state).unwrap()["transaction"],
        json!(id)
    );
}

#[test]
fn hold_is_captured_voided_or_expires_once() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    for duration in [500, 500, 9] {
        assert_eq!(chain.send(1, hold(2, 100, duration)), 0);
    }
    assert_eq!(
        chain.send(1, hold(2, 1, 31 * 86_400_000)),
        Code::OutOfBounds as u16
    );

    let capture = |hold, units| Pay::Capture { hold, units }.body();
    let unknown = Fault::UnknownHold as u16;
    for (who, body, code) in [
        (1, capture(1, 30), 701),
        (1, Pay::Void { hold: 1 }.body(), 701),
        (2, capture(1, 101), Code::TooLittle as u16),
        (2, capture(1, 30), 0),
        (2, capture(1, 30), unknown),
        (2, Pay::Void { hold: 2 }.body(), 0),
    ] {
        assert_eq!(chain.send(who, body), code);
    }
    assert_eq!(
        [account(1), account(2), held()].map(|id| chain.balance(&id)),
        [870, 1030, 100]
    );

    assert_eq!(
        chain.execute_block(vec![]).wake_at,
        Some(Time(START_TIME_MS + 12))
    );
    let done = chain.execute_block(vec![chain.sign_with_next_nonce(
        account(2),
        0,
        &[2],
        capture(3, 1),
    )]);
    let [Outcome::Done(late), Outcome::Done(expiry)] = &done.outcomes[..] else {
        panic!("{done:?}")
    };
    assert_eq!(
        (
            late.code,
            Receipt::id_of_scheduled(&expiry.events),
            done.header.count
        ),
        (unknown, Some(expiry.id), 2)
    );
    assert_eq!(
        (chain.balance(&account(1)), done.wake_at),
        (970, None),
        "the other expiries were cancelled"
    );
}

#[test]
fn asset_terms_bind_every_module() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    let issue = |units| {
        Act::Issue {
            asset: TEA,
            to: account(2),
            units,
        }
        .body()
    };
    let freeze = |asset, frozen| {
        issuers::Act::Freeze {
            asset,
            account: account(2),
            frozen,
        }
        .body()
    };
    let spend = Act::Transfer {
        asset: TEA,
        outputs: vec![(account(3), 1)],
    }
    .body();
    let reserve = Pay::Hold {
        asset: TEA,
        to: account(3),
        units: 1,
        duration_ms: 900,
        note: payment_note(""),
    }
    .body();
    let frozen = Fault::Frozen as u16;

    let steps = [
        (1, create_asset_action("TEA", Some(10), true), 0),
        (
            2,
            create_asset_action("TEA", None, false),
            Fault::SymbolTaken as u16,
        ),
        (
            2,
            create_asset_action("POINTS", None, false),
            Fault::SymbolTaken as u16,
        ),
        (
            2,
            create_asset_action("tea", None, false),
            Fault::BadSymbol as u16,
        ),
        (1, issue(11), Fault::AboveCap as u16),
        (1, issue(10), 0),
        (2, reserve.clone(), 0),
        (2, freeze(TEA, true), Code::NotIssuer as u16),
        (0, freeze(POINTS_ASSET_ID, true), 600),
        (
            0,
            issuers::Act::SetSymbol {
                asset: POINTS_ASSET_ID,
                symbol: "NEW".into(),
            }
            .body(),
            601,
        ),
        (1, freeze(TEA, true), 0),
        (2, spend.clone(), frozen),
        (2, reserve, frozen),
        (3, Pay::Capture { hold: 1, units: 1 }.body(), frozen),
        (
            2,
            Act::Burn {
                asset: TEA,
                units: 1,
            }
            .body(),
            frozen,
        ),
        (2, transfer(3, 1), 0),
        (
            1,
            issuers::Act::SetIssuer {
                asset: TEA,
                issuer: account(4),
            }
            .body(),
            0,
        ),
        (1, freeze(TEA, false), Code::NotIssuer as u16),
        (4, freeze(TEA, false), 0),
        (2, spend, 0),
    ];
    for (number, (who, body, code)) in steps.into_iter().enumerate() {
        assert_eq!(chain.send(who, body), code, "step {number}");
    }

    let found = crate::query("issuers", json!({ "symbol": "TEA" }), &chain.state).unwrap();
    assert_eq!(
        (&found["supply"], &found["cap"], &found["issuer"]),
        (&json!("10"), &json!("10"), &json!(account(4)))
    );
}

#[test]
fn account_ids_in_table_ranges_are_rejected() {
    let mut chain = Chain::from_genesis(&protocol_2_genesis(FeeRule::FREE));
    let tables = [
        wmall_ledger::asset_key(POINTS_ASSET_ID),
        Table::<(), u8>::new(99, "future").key(&()),
    ];

    for to in tables.map(AccountId) {
        for act in [
            Act::Transfer {
                asset: POINTS_ASSET_ID,
                outputs: vec![(to, 1)],
            },
            Act::Issue {
                asset: POINTS_ASSET_ID,
                to,
                units: 1,
            },
            Act::Schedule {
                asset: POINTS_ASSET_ID,
                to,
                units: 1,
                at_ms: START_TIME_MS + 500,
            },
        ] {
            assert_eq!(chain.send(0, act.body()), Fault::ReservedAccount as u16);
        }
    }
}

#[test]
fn restricted_chain_needs_fee_sponsor_or_permit() {
    let restricted = genesis_sections_from_json(json!({ "ledger": { "restricted": 1 } }));
    let mut chain =
        Chain::from_genesis_and_sections(&protocol_2_genesis(FeeRule::FREE), &restricted);
    let record = Record {
        topic: "t".into(),
        data: vec![],
    }
    .body();
    let assert_skipped = |chain: &mut Chain, body: Body| {
        let transaction = chain.sign_with_next_nonce(account(10), 0, &[10], body);
        assert_eq!(
            would_skip(&Modules, &chain.state, &transaction, Time(START_TIME_MS)),
            Ok(Some(Skipped::NotPermitted))
        );
        assert_eq!(
            chain.run_single_transaction(transaction),
            Err(Skipped::NotPermitted)
        );
    };

    assert_eq!(
        chain.send(1, transfer(10, 9)),
        0,
        "the holders of the genesis have permits"
    );
    assert_skipped(&mut chain, transfer(1, 1));

    let sponsored = Unsigned {
        fee_payer: Some(account(1)),
        ..chain.unsigned_transaction(10, 0, transfer(1, 1))
    };
    assert_eq!(
        chain.run_single_transaction(sign_transaction(sponsored, &[1, 10])),
        Ok((0, 0))
    );
    assert_eq!(
        (
            chain.send(10, transfer(1, 1)),
            chain.send(10, transfer(11, 1))
        ),
        (0, Fault::NotPermitted as u16)
    );
    assert_skipped(&mut chain, record.clone());
    assert_skipped(&mut chain, create_asset_action("TEA", None, false));

    for permitted in [true, false] {
        assert_eq!(
            chain.run_council_decision(&Decision::Permit {
                account: account(10),
                permitted
            }),
            0
        );
        assert_eq!(
            chain
                .run_single_transaction(chain.sign_with_next_nonce(
                    account(10),
                    0,
                    &[10],
                    record.clone()
                ))
                .is_ok(),
            permitted
        );
    }

    let set = |name: &str, value| Decision::ModuleParameters(vec![(name.into(), value)]);
    assert_eq!(
        [
            ("ledger.restricted", 2),
            ("ledger.other", 0),
            ("ledger.restricted", 0)
        ]
        .map(|(name, value)| chain.run_council_decision(&set(name, value))),
        [18, 18, 0]
    );
    assert_skipped(&mut chain, record.clone());

    chain.epoch = Epoch(1);
    assert_eq!(chain.send(10, record.clone()), 0);

    let mut chain =
        Chain::from_genesis_and_sections(&protocol_2_genesis(FLAT_FEE_RULE), &restricted);
    assert_eq!(
        (chain.send(1, transfer(10, 9)), chain.send(10, record)),
        (0, 0)
    );

    let spend = |units| Decision::SpendFees {
        asset: POINTS_ASSET_ID,
        to: account(11),
        units,
    };
    assert_eq!(chain.send(1, spend(1).body()), Code::NotCouncil as u16);
    assert_eq!(
        (
            chain.run_council_decision(&spend(4)),
            chain.run_council_decision(&spend(3)),
            chain.balance(&account(11))
        ),
        (20, 0, 3)
    );
}

#[test]
fn invalid_section_errors_name_the_location() {
    for (section, reason) in [
        (json!({ "ledger": { "restricted": 2 } }), "between 0 and 1"),
        (json!({ "ledger": { "restrict": 1 } }), "[modules.ledger]"),
        (
            json!({ "payments": { "days": 1 } }),
            "[modules.payments]: unknown field `days`",
        ),
        (
            json!({ "council": { "permits": [wmall_ledger::show_key(&test_public_key(1))] } }),
            "a public key",
        ),
        (
            json!({ "issuers": { "assets": [{ "name": "points", "symbol": "PTS", "cap": 5 }] } }),
            "cap",
        ),
    ] {
        let error = crate::launch(
            &protocol_2_genesis(FLAT_FEE_RULE),
            &genesis_sections_from_json(section),
            &BTreeMap::new(),
        )
        .unwrap_err()
        .to_string();
        assert!(error.contains(reason), "{error}");
    }

    assert!(
        crate::launch(
            &genesis(FLAT_FEE_RULE),
            &genesis_sections_from_json(json!({ "ledger": { "restricted": 1 } })),
            &BTreeMap::new()
        )
        .is_err()
    );
}

/// Rebuilds an account's statement from `history`, and verifies it against the account's current
/// holding.
fn rebuild_and_verify_statement(
    chain: &Chain,
    owner: AccountId,
    history: &[Served],
) -> Result<Vec<crate::Change>, crate::BadStatement> {
    let none = Holding {
        asset: POINTS_ASSET_ID,
        balance: 0,
        entries: 0,
        head: [0; 32],
    };
    let holding = |state: &BTreeMap<_, _>| {
        Reader(state)
            .holding(&owner, POINTS_ASSET_ID)
            .unwrap()
            .unwrap_or(none)
    };
    let is_indexed = |served: &&Served| {
        served
            .transaction
            .as_ref()
            .is_some_and(|transaction| crate::accounts(&transaction.unsigned).contains(&owner))
            || served
                .receipt
                .ledger_events()
                .any(|event| event.accounts().contains(&owner))
    };

    let mut statement = Statement::new(
        owner,
        POINTS_ASSET_ID,
        holding(&genesis(FLAT_FEE_RULE).state().unwrap()),
    );
    statement.add_all(history.iter().filter(is_indexed).cloned().collect())?;
    statement.finish(Time(chain.now + chain.sequence), &holding(&chain.state))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    /// The chain is upgraded at a random block, or starts with protocol 2.
    #[test]
    fn events_account_for_every_balance_change(
        acts in proptest::collection::vec((0u8..3, (0u8..3, 0u64..300, 0u8..13)), 1..60),
        upgraded_at in 0usize..6,
    ) {
        let mut chain = Chain::from_genesis(&if upgraded_at == 0 { protocol_2_genesis(FLAT_FEE_RULE) } else { genesis(FLAT_FEE_RULE) });
        let mut history = Vec::new();

        for (number, block) in (1..).zip(acts.chunks(5)) {
            if number == upgraded_at {
                prop_assert_eq!(chain.run_council_decision(&chain.upgrade_decision(2, &[20, 21, 22, 23])), 0);
                chain.epoch = Epoch(1);
            }

            let time = Time(chain.now + chain.sequence + 1);
            let transactions = Vec::from_iter(block.iter().enumerate().map(|(at, (from, act))| {
                let ahead = block[..at].iter().filter(|(earlier, _)| earlier == from).count() as u64;
                chain.sign_with_next_nonce(account(*from), ahead, &[*from], payment_action_of_kind(*act, time.0))
            }));
            let mut sent = transactions.clone().into_iter();
            for outcome in chain.execute_block(transactions).outcomes {
                if let (transaction, Outcome::Done(receipt)) = (sent.next(), outcome) {
                    prop_assert!(receipt.events.iter().all(|event| crate::decode_event(event).is_some()));
                    history.push(Served { time, transaction, receipt });
                }
            }
        }

        let pots = [fee_pot(), held(), pot(1, "scheduled")].into_iter().filter(|_| upgraded_at == 0);
        for id in (0..3).map(account).chain(pots) {
            prop_assert!(rebuild_and_verify_statement(&chain, id, &history).is_ok(), "{id}");
        }

        // A transfer that was scheduled under protocol 1 can also be derived without its receipt.
        let omitted = history.iter().rposition(|served| served.transaction.is_some() || upgraded_at == 0);
        let omitted = history.remove(omitted.unwrap());
        prop_assert!((0..3).any(|who| rebuild_and_verify_statement(&chain, account(who), &history).is_err()), "{omitted:?}");
    }
}
