//! Compares a bridge between two chains with a simple model, while relays lose, repeat and forge
//! proofs.

use wmall_ledger::{CertifiedCheckpoint, Position, Reader, council};
use wmall_rbft::Time;

use super::shielded::protocol_3_genesis;
use crate::channels::{Act, CLAIMED, OUTBOX, PEERS, Side};
use crate::tests::ledger::light_client::certify_last_block;
use crate::tests::*;

const VALIDATORS: [u8; 4] = [20, 21, 22, 23];
/// The asset on the main chain, and its voucher on the side chain.
const BRIDGED_ASSET_BY_CHAIN: [AssetId; 2] = [POINTS_ASSET_ID, AssetId(1)];

/// A certified state, from which a relay can take proofs at any later time.
struct CertifiedState(CertifiedCheckpoint, Vec<(Key, Vec<u8>)>);

impl CertifiedState {
    fn capture(chain: &mut Chain, by: &[u8]) -> Self {
        let done = chain.execute_block(Vec::new());
        Self(
            certify_last_block(chain, &done, by),
            chain.state.clone().into_iter().collect(),
        )
    }

    fn proof(&self, key: &Key) -> Vec<u8> {
        encode(&(&self.0, prove_key(&self.1, key)))
    }

    fn has(&self, key: &Key) -> bool {
        self.1.iter().any(|(known, _)| known == key)
    }
}

fn run_as_council(chain: &mut Chain, body: Body) -> u16 {
    let keys = protocol_3_genesis(FeeRule::FREE).council;
    let members: Vec<u8> = (0..99)
        .filter(|who| keys.keys.contains(&test_public_key(*who)))
        .take(keys.threshold.into())
        .collect();

    chain
        .run_single_transaction(chain.sign_with_next_nonce(council(), 0, &members, body))
        .unwrap()
        .0
}

fn connect(chain: &mut Chain, peer: ChainId, side: Side) {
    let connect = Act::Connect {
        peer: peer.0.0,
        epoch: 0,
        validators: VALIDATORS.map(test_public_key).into(),
        side,
    }
    .body();

    assert_eq!(
        [
            chain.send(1, connect.clone()),
            run_as_council(chain, connect.clone())
        ],
        [24, 0]
    );
    if Reader(&chain.state).protocol().unwrap().0 < 4 {
        assert_eq!(run_as_council(chain, connect), 18);
    }
}

/// Returns a chain under protocol 3. Each `number` gives a different chain id.
pub(crate) fn numbered_chain(number: u64) -> Chain {
    Chain::from_genesis(&Genesis {
        time: Time(START_TIME_MS - number),
        ..protocol_3_genesis(FeeRule::FREE)
    })
}

fn connected_chains() -> [Chain; 2] {
    let [mut main, mut side] = [numbered_chain(0), numbered_chain(1)];
    connect(
        &mut main,
        side.id,
        Side::Lock {
            asset: POINTS_ASSET_ID,
        },
    );
    connect(
        &mut side,
        main.id,
        Side::Vouchers {
            symbol: "POINT".into(),
            decimals: 2,
        },
    );
    [main, side]
}

pub(crate) fn send(peer: ChainId, to: u8, units: u64, timeout_ms: u64) -> Body {
    Act::Send {
        peer: peer.0.0,
        to: account(to),
        units,
        timeout_ms,
        reference: String::new(),
    }
    .body()
}

#[test]
fn dishonest_side_chain_cannot_exceed_locked_funds() {
    let [mut main, mut side] = connected_chains();
    let mut third = numbered_chain(2);
    connect(
        &mut main,
        third.id,
        Side::Lock {
            asset: POINTS_ASSET_ID,
        },
    );
    connect(
        &mut third,
        main.id,
        Side::Vouchers {
            symbol: "POINT".into(),
            decimals: 2,
        },
    );

    assert_eq!(
        [
            main.send(1, send(third.id, 1, 500, 999)),
            main.send(1, send(side.id, 1, 10, 999))
        ],
        [0, 0]
    );

    let sent = CertifiedState::capture(&mut main, &VALIDATORS);
    let peer = main.id.0.0;
    let claim = |id: u64| {
        Act::Claim {
            peer,
            id,
            proof: sent.proof(&OUTBOX.key(&Position(id.into()))),
        }
        .body()
    };
    assert_eq!(
        [side.send(9, claim(0)), side.send(9, claim(1))],
        [1801, 0],
        "the first is for another chain"
    );

    assert_eq!(side.send(1, send(main.id, 1, 10, 999)), 0);
    let mut transfer = Reader(&side.state)
        .get(&OUTBOX, &Position(0))
        .unwrap()
        .unwrap();
    transfer.units = 11;
    side.state
        .insert(OUTBOX.key(&Position(0)), encode(&transfer));

    let proof = CertifiedState::capture(&mut side, &VALIDATORS).proof(&OUTBOX.key(&Position(0)));
    assert_eq!(
        main.send(
            9,
            Act::Claim {
                peer: side.id.0.0,
                id: 0,
                proof
            }
            .body()
        ),
        1805
    );
}

#[test]
fn retired_validators_are_no_longer_trusted() {
    let [mut main, mut side] = connected_chains();
    assert_eq!(main.send(1, send(side.id, 1, 10, 999)), 0);
    let old = CertifiedState::capture(&mut main, &VALIDATORS);

    let peer = main.id.0.0;
    let next = [30, 31, 32, 33];
    let endorsed = |change: &dyn Fn(&mut wmall_ledger::Checkpoint), by: &[u8]| {
        let mut checkpoint = old.0.checkpoint.clone();
        change(&mut checkpoint);
        CertifiedState(
            crate::tests::ledger::light_client::sign_checkpoint(&main, checkpoint, by),
            old.1.clone(),
        )
    };
    let end = |by| {
        endorsed(
            &|end| end.next = Some((end.sequence, next.map(test_public_key).into())),
            by,
        )
    };
    let new = endorsed(
        &|new| {
            new.epoch = Epoch(1);
            new.validators = next.map(test_public_key).into();
        },
        &next,
    );

    let follow = |end: &CertifiedState| {
        Act::Follow {
            peer,
            checkpoint: encode(&end.0),
        }
        .body()
    };
    let claim = |from: &CertifiedState| {
        Act::Claim {
            peer,
            id: 0,
            proof: from.proof(&OUTBOX.key(&Position(0))),
        }
        .body()
    };

    let steps = [
        claim(&new),
        follow(&old),
        follow(&end(&next)),
        follow(&end(&VALIDATORS)),
        claim(&old),
        claim(&new),
    ];
    assert_eq!(
        steps.map(|body| side.send(9, body)),
        [1801, 1801, 1801, 0, 1801, 0]
    );
}

/// A transfer in the model.
#[derive(Clone, Copy)]
struct ModelTransfer {
    from: u8,
    to: u8,
    units: u64,
    deadline_ms: u64,
    is_claimed: bool,
    is_settled: bool,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(random_history_count() / 10))]

    #[test]
    fn bridge_conserves_value_with_faulty_relays(
        steps in prop::collection::vec((0..2usize, 0..10u8, 1..3u8, 1..400u64, 0..40usize), 60..120),
    ) {
        let mut chains = connected_chains();
        let mut balances = [[1000u64; 3], [0; 3]];
let mut sent = [Vec::<ModelTransfer>::new(), Vec::new()];
        let mut snapshots = chains.each_mut().map(|chain| vec![CertifiedState::capture(chain, &VALIDATORS)]);

        for (here, kind, who, units, pick) in steps {
            let there = 1 - here;
let ids = chains.each_ref().map(|chain| chain.id);

            // Most proofs are fresh, some are old, and some are signed by the wrong keys or are for another key.
            snapshots[there].push(CertifiedState::capture(&mut chains[there], &VALIDATORS));
            let forged = CertifiedState::capture(&mut chains[there], &[30, 31, 32, 33]);
            let back = if pick % 3 == 0 { pick % snapshots[there].len() } else { 0 };
            let snapshot = if units % 7 == 0 { &forged } else { snapshots[there].iter().nth_back(back).unwrap() };
            let proof_of = |key: &Key| {
                let mut proof = snapshot.proof(key);
                if units % 11 == 0 {
                    proof[16 + pick % 8] ^= 1;
                }
                (proof, units % 7 != 0 && units % 11 != 0)
            };

            let chain = &mut chains[here];
            let now = chain.now + chain.sequence + 1;
            let recent = |count: usize| count.saturating_sub(1 + pick % 3);
            match kind {
                0..3 => {
                    let to = 3 - who;
let timeout_ms = 2 + 3 * pick as u64;
                    let has = &mut balances[here][usize::from(who)];
                    prop_assert_eq!(chain.send(who, send(ids[there], to, units, timeout_ms)) == 0, units <= *has);
                    if units <= *has {
                        *has -= units;
                        sent[here].push(ModelTransfer { from: who, to, units, deadline_ms: now + timeout_ms, is_claimed: false, is_settled: false });
                    }
                }
                3..7 => {
                    let id = recent(sent[there].len());
                    let key = OUTBOX.key(&Position(id as u128));
                    let (proof, is_honest) = proof_of(&key);
                    let due = sent[there].get_mut(id).filter(|one| is_honest && snapshot.has(&key) && !one.is_claimed && now <= one.deadline_ms);
                    prop_assert_eq!(chain.send(9, Act::Claim { peer: ids[there].0.0, id: id as u64, proof }.body()) == 0, due.is_some());
                    if let Some(one) = due {
                        prop_assert!(!one.is_settled, "claimed after its refund");
                        one.is_claimed = true;
                        balances[here][usize::from(one.to)] += one.units;
                    }
                }
                _ => {
                    let id = pick % sent[here].len().max(1);
                    let key = CLAIMED.key(&(ids[here].0.0, id as u64));
                    let (proof, is_honest) = proof_of(&key);
                    let is_decided = |one: &&mut ModelTransfer| snapshot.has(&key) || snapshot.0.checkpoint.time.0 > one.deadline_ms;
                    let due = sent[here].get_mut(id).filter(|one| is_honest && !one.is_settled).filter(is_decided);
                    prop_assert_eq!(chain.send(9, Act::Settle { id: id as u64, proof }.body()) == 0, due.is_some());
                    if let Some(one) = due {
                        one.is_settled = true;
                        balances[here][usize::from(one.from)] += if one.is_claimed { 0 } else { one.units };
                    }
                }
            }

            let held = |at: usize, who: u8| Reader(&chains[at].state).holding(&account(who), BRIDGED_ASSET_BY_CHAIN[at]).unwrap().map_or(0, |held| held.balance);
            prop_assert_eq!([0, 1].map(|at| [0, 1, 2].map(|who| held(at, who))), balances);
            let in_flight: u64 = sent.iter().flatten().filter(|one| !one.is_claimed && !one.is_settled).map(|one| one.units).sum();
            let vouchers = Reader(&chains[1].state).asset(BRIDGED_ASSET_BY_CHAIN[1]).unwrap().unwrap().supply;
            let locked = Reader(&chains[0].state).get(&PEERS, &ids[1].0.0).unwrap().unwrap().locked;
            prop_assert_eq!(locked, vouchers + in_flight);
        }
    }
}

#[test]
fn bridge_binds_asset_pauses_and_follows_successor() {
    use crate::channels::BOUND_OUTBOX;

    let [mut main, mut side] = [0, 1].map(|age| {
        Chain::from_genesis(&Genesis {
            version: Genesis::version_for(4),
            time: Time(START_TIME_MS - age),
            ..protocol_3_genesis(FeeRule::FREE)
        })
    });
    let peer = main.id.0.0;
    let validators = || VALIDATORS.map(test_public_key).to_vec();
    let vouchers = |of, symbol: &str| {
        Act::Connect {
            peer,
            epoch: 0,
            validators: validators(),
            side: Side::BoundVouchers {
                of,
                symbol: symbol.into(),
                decimals: 2,
            },
        }
        .body()
    };

    assert_eq!(
        run_as_council(
            &mut main,
            Act::Connect {
                peer: side.id.0.0,
                epoch: 0,
                validators: validators(),
                side: Side::Lock {
                    asset: POINTS_ASSET_ID
                }
            }
            .body()
        ),
        0
    );
    assert_eq!(main.send(1, send(side.id, 2, 10, 999)), 0);

    let claim = |main: &mut Chain| {
        Act::Claim {
            peer: main.id.0.0,
            id: 0,
            proof: CertifiedState::capture(main, &VALIDATORS)
                .proof(&BOUND_OUTBOX.key(&Position(0))),
        }
        .body()
    };
    let pause = |paused| Act::Pause { peer, paused }.body();
    for (decision, code) in [
        (vouchers(AssetId(7), "WRONG"), 1807),
        (pause(true), 1806),
        (vouchers(POINTS_ASSET_ID, "RIGHT"), 1806),
        (pause(false), 0),
    ] {
        assert_eq!(
            [
                run_as_council(&mut side, decision),
                side.send(9, claim(&mut main))
            ],
            [0, code]
        );
    }

    assert_eq!(
        run_as_council(&mut side, vouchers(AssetId(7), "AGAIN")),
        18,
        "vouchers are outstanding"
    );

    main.continue_as_successor_chain(20..24);
    assert_eq!(
        run_as_council(
            &mut side,
            Act::Repoint {
                peer,
                successor: main.id.0.0,
                validators: validators()
            }
            .body()
        ),
        0
    );

    assert_eq!(
        [
            side.send(9, claim(&mut main)),
            side.send(2, send(main.id, 2, 10, 999))
        ],
        [1802, 0]
    );

    let proven = CertifiedState::capture(&mut side, &VALIDATORS);
    let proof = encode(&vec![proven.proof(&CLAIMED.key(&(main.id.0.0, 0)))]);
    assert_eq!(main.send(9, Act::Settle { id: 0, proof }.body()), 18);
    assert_eq!(
        main.send(
            9,
            Act::Settle {
                id: 0,
                proof: encode(
                    &[peer, main.id.0.0]
                        .map(|id| proven.proof(&CLAIMED.key(&(id, 0))))
                        .to_vec()
                )
            }
            .body()
        ),
        0
    );

    assert_eq!(
        main.send(
            9,
            Act::Claim {
                peer: side.id.0.0,
                id: 0,
                proof: proven.proof(&OUTBOX.key(&Position(0)))
            }
            .body()
        ),
        0
    );

    let proof =
        CertifiedState::capture(&mut main, &VALIDATORS).proof(&CLAIMED.key(&(side.id.0.0, 0)));
    assert_eq!(side.send(9, Act::Settle { id: 0, proof }.body()), 0);
    assert_eq!([1, 2].map(|who| main.balance(&account(who))), [990, 1010]);
}
