//! A golden chain of 200 blocks that every later version must replay to the same checkpoints.
//! `golden/chain.bin` has its transactions, and `golden/checkpoints.txt` the checkpoint digests. A second,
//! short chain covers the remaining actions: `golden/acts.bin` and `acts.txt`. A third is upgraded to protocol 2:
//! `golden/protocol-2.bin` and `protocol-2.txt`.

use std::path::Path;

use bincode::{Decode, Encode};
use wmall_ledger::{Checkpoint, council, decode};
use wmall_rbft::{Ed25519Signer, Evidence, Nonce, Seat, Signer, View, Vote, VoteKind};

use crate::council::{Act as Decision, Ready};
use crate::duties::Act as Duty;
use crate::tests::*;

#[derive(Encode, Decode)]
struct GoldenChain {
    genesis: Genesis,
    blocks: Vec<Vec<Transaction>>,
}

/// Executes a block, and starts the next epoch if one is due. Also returns the checkpoint digest if
/// the block ends a checkpoint interval.
fn run_block(chain: &mut Chain, transactions: Vec<Transaction>) -> (Executed, Option<String>) {
    let done = chain.execute_block(transactions);
    let place = (state_root(&chain.state), chain.state.len() as u64);
    let checkpoint = Checkpoint::behind(&done.header, &chain.state, place).unwrap();
    let config = checkpoint.parameters.config();

    if done
        .change
        .as_ref()
        .is_some_and(|change| config.epoch_end(change.asked()) == done.header.sequence)
    {
        chain.epoch.0 += 1;
    }

    let is_due = done
        .header
        .sequence
        .0
        .is_multiple_of(config.checkpoint_interval);
    (
        done,
        is_due.then(|| AccountId(checkpoint.digest().0).to_string()),
    )
}

/// Replays a chain, and compares its checkpoint digests with the recorded ones.
fn replay(bytes: &[u8], expected: &str) -> Chain {
    let GoldenChain { genesis, blocks } = decode(bytes).unwrap();
    let mut chain = Chain::from_genesis(&genesis);
    let mut found = Vec::new();

    for transactions in blocks {
        for transaction in &transactions {
            let checked = Transaction::check(&encode(transaction), &chain.id, &Zip215);
            assert_eq!(checked.as_ref(), Ok(transaction));
        }
        found.extend(run_block(&mut chain, transactions).1);
    }

    assert_eq!(found, expected.lines().collect::<Vec<_>>());
    chain
}

#[test]
fn golden_chains_replay_to_the_same_checkpoints() {
    let chain = replay(
        include_bytes!("../../../golden/chain.bin"),
        include_str!("../../../golden/checkpoints.txt"),
    );
    assert_eq!((chain.sequence, chain.epoch), (200, Epoch(2)));

    let acts = replay(
        include_bytes!("../../../golden/acts.bin"),
        include_str!("../../../golden/acts.txt"),
    );
    assert_eq!((acts.sequence, acts.epoch), (40, Epoch(0)));

    let second = replay(
        include_bytes!("../../../golden/protocol-2.bin"),
        include_str!("../../../golden/protocol-2.txt"),
    );
    assert_eq!(
        wmall_ledger::Reader(&second.state).protocol(),
        Ok((2, None))
    );
}

/// Generates the golden chain. `save_golden_chain` does not overwrite a recorded file.
#[test]
#[ignore = "manual: writes the files that the test above reads"]
fn manual_make_the_golden_chain() {
    let genesis = genesis(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 2,
    });
    let mut chain = Chain::from_genesis(&genesis);
    let mut state = 1u64;
    let mut roll = |sides: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % sides
    };

    let mut nonces = BTreeMap::<AccountId, u64>::new();
    let mut blocks = Vec::new();
    let mut checkpoints = Vec::new();

    for sequence in 1..=200 {
        let mut next = nonces.clone();
        let mut transactions = Vec::new();
        let mut add = |sender: AccountId, payer: Option<AccountId>, by: &[u8], body: Body| {
            let nonce = next.entry(sender).or_default();
            let unsigned = Unsigned {
                sender,
                max_fee: 40,
                fee_payer: payer,
                ..chain.unsigned_transaction(0, *nonce, body)
            };
            transactions.push(sign_transaction(unsigned, by));
            *nonce += 1;
        };

        for _ in 0..4 {
            let who = roll(10) as u8;
            let to = roll(12) as u8;
            let units = roll(60);
            let body = match roll(16) {
                0 => Act::Create {
                    name: format!("voucher {sequence}"),
                    decimals: to,
                }
                .body(),
                1 => Act::Issue {
                    asset: AssetId(roll(3) as u32),
                    to: account(to),
                    units,
                }
                .body(),
                2 => Act::Burn {
                    asset: POINTS_ASSET_ID,
                    units,
                }
                .body(),
                3 => Record {
                    topic: "receipts".into(),
                    data: vec![to; units as usize],
                }
                .body(),
                4 => SetKeys {
                    keys: sorted_keys(who..who + 2),
                    threshold: 1,
                }
                .body(),
                5 => Body {
                    module: 99,
                    payload: vec![to],
                },
                _ => transfer(to, units),
            };
            add(account(who), None, &[who], body);
        }

        if sequence == 30 {
            let signer = Ed25519Signer(key(25));
            let joining = Ready::sign(
                &chain.id,
                Epoch(0),
                "validator-25:7500".into(),
                (test_public_key(25), &signer),
            );
            let keys = [20, 25, 22, 23].map(test_public_key).to_vec();
            add(
                council(),
                Some(account(0)),
                &[0, 30, 31],
                Decision::Membership {
                    keys,
                    joining: vec![joining],
                }
                .body(),
            );
        }

        if sequence == 31 {
            let fees = FeeRule {
                asset: POINTS_ASSET_ID,
                base: 2,
                per_byte: 0,
                per_leaf: 1,
            };
            let next = Parameters {
                max_batches: 32,
                fees,
                ..genesis.parameters
            };
            add(
                council(),
                Some(account(0)),
                &[0, 30, 32],
                Decision::Parameters(next).body(),
            );
        }

        if sequence == 110 {
            add(
                account(25),
                None,
                &[25],
                Duty::Rejoin { nonce: Nonce(7) }.body(),
            );
        }

        blocks.push(transactions.clone());
        let (done, checkpoint) = run_block(&mut chain, transactions.clone());
        checkpoints.extend(checkpoint);
        for (transaction, outcome) in transactions.iter().zip(done.outcomes) {
            let used = matches!(outcome, Outcome::Done(_));
            *nonces.entry(transaction.unsigned.sender).or_default() += u64::from(used);
        }
    }

    save_golden_chain(
        ["chain.bin", "checkpoints.txt"],
        &GoldenChain { genesis, blocks },
        &checkpoints,
    );
}

#[expect(
    clippy::disallowed_methods,
    reason = "the files are for the repository, and no part of the ledger"
)]
fn save_golden_chain([name, digests]: [&str; 2], golden: &GoldenChain, checkpoints: &[String]) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("golden");
    assert!(!directory.join(name).exists(), "{name} is frozen");

    std::fs::create_dir_all(&directory).unwrap();
    std::fs::write(directory.join(name), encode(golden)).unwrap();
    std::fs::write(directory.join(digests), checkpoints.join("\n") + "\n").unwrap();
}

/// Generates the second chain, which covers scheduled transfers, all nonce lanes, address changes and
/// evidence.
#[test]
#[ignore = "manual: writes the files that the test above reads"]
fn manual_make_the_golden_chain_of_acts() {
    let genesis = genesis(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 0,
    });
    let mut chain = Chain::from_genesis(&genesis);
    let mut blocks = Vec::new();
    let mut checkpoints = Vec::new();
    let mut duties = BTreeMap::<u8, u64>::new();

    for sequence in 1..=40u64 {
        let lane = ((sequence - 1) % 16) as u8;
        let at_ms = chain.now + sequence + 7;
        let later = Act::Schedule {
            asset: POINTS_ASSET_ID,
            to: account(2),
            units: 2,
            at_ms,
        }
        .body();
        let unsigned = Unsigned {
            lane,
            max_fee: 40,
            ..chain.unsigned_transaction(1, (sequence - 1) / 16, later)
        };
        let mut transactions = vec![sign_transaction(unsigned, &[1])];

        let mut add_duty = |who: u8, duty: Duty| {
            let nonce = duties.entry(who).or_default();
            transactions.push(sign_transaction(
                chain.unsigned_transaction(who, *nonce, duty.body()),
                &[who],
            ));
            *nonce += 1;
        };
        if sequence.is_multiple_of(5) {
            add_duty(20, Duty::Address(format!("moved-{sequence}:7500")));
        }

        if sequence.is_multiple_of(13) {
            let vote = |digest: u8| {
                let kind = VoteKind::Prepare;
                let view = View(1);
                let sequence = Sequence(sequence);
                let vote = Vote {
                    epoch: Epoch(0),
                    kind,
                    view,
                    sequence,
                    digest: Digest([digest; 32]),
                };
                vote.sign(&chain.id, Seat(2), &Ed25519Signer(key(22)) as &dyn Signer)
            };
            let evidence = Evidence {
                seat: Seat(2),
                first: vote(1),
                second: vote(2),
            };
            add_duty(21, Duty::Evidence(evidence.encode()));
        }

        blocks.push(transactions.clone());
        let (done, checkpoint) = run_block(&mut chain, transactions);
        assert!(
            done.outcomes
                .iter()
                .all(|outcome| matches!(outcome, Outcome::Done(r) if r.code == 0))
        );
        checkpoints.extend(checkpoint);
    }

    assert!(chain.balance(&account(2)) > 1000, "units have come");
    save_golden_chain(
        ["acts.bin", "acts.txt"],
        &GoldenChain { genesis, blocks },
        &checkpoints,
    );
}

/// Generates the chain that is upgraded to protocol 2, and then uses each of its actions.
#[test]
#[ignore = "manual: writes the files that the test above reads"]
fn manual_make_the_golden_chain_of_protocol_2() {
    use crate::issuers::Act as Issuer;

    let genesis = genesis(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 1,
    });
    let mut chain = Chain::from_genesis(&genesis);
    let mut blocks = Vec::new();
    let mut checkpoints = Vec::new();

    for sequence in 1..=120u64 {
        let act = |who: u8| {
            let [to, units, kind, ..] = *blake3::hash(&[sequence as u8, who]).as_bytes();
            let body = match (sequence % 4, who) {
                (0, 1) => crate::payments::Act::Hold {
                    asset: POINTS_ASSET_ID,
                    to: account(2),
                    units: 9,
                    duration_ms: 3,
                    note: Default::default(),
                }
                .body(),
                _ => crate::tests::ledger::assets_and_payments::payment_action_of_kind(
                    (to % 3, (units % 40).into(), kind % 13),
                    chain.now + sequence,
                ),
            };
            chain.sign_with_next_nonce(account(who), 0, &[who], body)
        };
        let mut transactions: Vec<_> = (0..2).map(act).collect();

        let tea = AssetId(1);
        let open = crate::query(
            "payments",
            serde_json::json!({ "holds": { "from": 0 } }),
            &chain.state,
        )
        .unwrap();
        if let Some(hold) = open[0]["id"]
            .as_str()
            .map(|id| id.parse().unwrap())
            .filter(|_| sequence % 3 > 0)
        {
            let settle = [
                crate::payments::Act::Capture { hold, units: 4 },
                crate::payments::Act::Void { hold },
            ];
            transactions.push(chain.sign_with_next_nonce(
                account(2),
                0,
                &[2],
                settle[sequence as usize % 3 - 1].body(),
            ));
        }

        let terms = wmall_ledger::AssetTerms {
            symbol: "TEA".into(),
            cap: Some(50),
            freezable: true,
        };
        let issuer_action = match sequence {
            40 | 60 => Some(
                Issuer::Create {
                    name: "tea".into(),
                    decimals: 1,
                    terms,
                }
                .body(),
            ),
            61 | 62 => Some(
                Act::Issue {
                    asset: tea,
                    to: account(5),
                    units: 30,
                }
                .body(),
            ),
            63 => Some(
                Issuer::Freeze {
                    asset: tea,
                    account: account(5),
                    frozen: true,
                }
                .body(),
            ),
            64 => Some(
                Act::Burn {
                    asset: tea,
                    units: 1,
                }
                .body(),
            ),
            65 => Some(
                Issuer::SetIssuer {
                    asset: tea,
                    issuer: account(6),
                }
                .body(),
            ),
            66 => Some(
                Act::Create {
                    name: "plain".into(),
                    decimals: 0,
                }
                .body(),
            ),
            67 => Some(
                Issuer::SetSymbol {
                    asset: AssetId(2),
                    symbol: "PLAIN".into(),
                }
                .body(),
            ),
            _ => None,
        };
        transactions.extend(
            issuer_action.map(|body| chain.sign_with_next_nonce(account(5), 0, &[5], body)),
        );

        let decision = match sequence {
            4 => Some(chain.upgrade_decision(2, &[20, 21, 22])),
            5 => Some(chain.upgrade_decision(2, &[20, 21, 22, 23])),
            55 => Some(Decision::ModuleParameters(vec![(
                "ledger.restricted".into(),
                1,
            )])),
            56 => Some(Decision::Permit {
                account: account(7),
                permitted: true,
            }),
            57 => Some(Decision::SpendFees {
                asset: POINTS_ASSET_ID,
                to: account(7),
                units: 20,
            }),
            58 => Some(Decision::Membership {
                keys: sorted_keys(20..24),
                joining: vec![],
            }),
            _ => None,
        };
        transactions.extend(decision.map(|act| chain.signed_council_decision(&act)));

        blocks.push(transactions.clone());
        checkpoints.extend(run_block(&mut chain, transactions).1);
    }

    save_golden_chain(
        ["protocol-2.bin", "protocol-2.txt"],
        &GoldenChain { genesis, blocks },
        &checkpoints,
    );
}
