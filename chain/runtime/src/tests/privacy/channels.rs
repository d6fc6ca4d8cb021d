//! Compares a bridge between two chains with a simple model, while relays lose, repeat and forge
//! proofs.

use wmall_ledger::{CertifiedCheckpoint, Position, Reader, council};
use wmall_rbft::Time;

use super::shielded::protocol_3_genesis;
use crate::channels::{Act, CLAIMED, OUTBOX, PEERS, Side};
use crate::tests::ledger::light_client::certify;
use crate::tests::*;

const VALIDATORS: [u8; 4] = [20, 21, 22, 23];
/// The asset on the main chain, and its voucher on the side chain.
const ASSETS: [AssetId; 2] = [POINTS, AssetId(1)];

/// A certified state, from which a relay can take proofs at any later time.
struct Snapshot(CertifiedCheckpoint, Vec<(Key, Vec<u8>)>);

impl Snapshot {
    fn of(chain: &mut Chain, by: &[u8]) -> Self {
        let done = chain.run(Vec::new());
        Self(
            certify(chain, &done, by),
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

fn decide(chain: &mut Chain, body: Body) -> u16 {
    let keys = protocol_3_genesis(FeeRule::FREE).council;
    let members: Vec<u8> = (0..99)
        .filter(|who| keys.keys.contains(&public(*who)))
        .take(keys.threshold.into())
        .collect();

    chain
        .one(chain.sign_next(council(), 0, &members, body))
        .unwrap()
        .0
}

fn connect(chain: &mut Chain, peer: ChainId, side: Side) {
    let connect = Act::Connect {
        peer: peer.0.0,
        epoch: 0,
        validators: VALIDATORS.map(public).into(),
        side,
    }
    .body();

    assert_eq!(
        [
            chain.send(1, connect.clone()),
            decide(chain, connect.clone())
        ],
        [24, 0]
    );
    if Reader(&chain.state).protocol().unwrap().0 < 4 {
        assert_eq!(decide(chain, connect), 18);
    }
}

/// Returns a chain under protocol 3. Each `number` gives a different chain id.
pub(crate) fn numbered_chain(number: u64) -> Chain {
    Chain::of(&Genesis {
        time: Time(NOW - number),
        ..protocol_3_genesis(FeeRule::FREE)
    })
}

fn connected_chains() -> [Chain; 2] {
    let [mut main, mut side] = [numbered_chain(0), numbered_chain(1)];
    connect(&mut main, side.id, Side::Lock { asset: POINTS });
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
    connect(&mut main, third.id, Side::Lock { asset: POINTS });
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

    let sent = Snapshot::of(&mut main, &VALIDATORS);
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

    let proof = Snapshot::of(&mut side, &VALIDATORS).proof(&OUTBOX.key(&Position(0)));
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
    let old = Snapshot::of(&mut main, &VALIDATORS);

    let peer = main.id.0.0;
    let next = [30, 31, 32, 33];
    let endorsed = |change: &dyn Fn(&mut wmall_ledger::Checkpoint), by: &[u8]| {
        let mut checkpoint = old.0.checkpoint.clone();
        change(&mut checkpoint);
        Snapshot(
            crate::tests::ledger::light_client::endorse(&main, checkpoint, by),
            old.1.clone(),
        )
    };
    let end = |by| {
        endorsed(
            &|end| end.next = Some((end.sequence, next.map(public).into())),
            by,
        )
    };
    let new = endorsed(
        &|new| {
            new.epoch = Epoch(1);
            new.validators = next.map(public).into();
        },
        &next,
    );

    let follow = |end: &Snapshot| {
        Act::Follow {
            peer,
            checkpoint: encode(&end.0),
        }
        .body()
    };
    let claim = |from: &Snapshot| {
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
    #![proptest_config(ProptestConfig::with_cases(histories() / 10))]

    #[test]
    fn bridge_conserves_value_with_faulty_relays(
        steps in prop::collection::vec((0..2usize, 0..10u8, 1..3u8, 1..400u64, 0..40usize), 60..120),
    ) {
        let mut chains = connected_chains();
        let mut balances = [[1000u64; 3], [0; 3]];
let mut sent = [Vec::<ModelTransfer>::new(), Vec::new()];
        let mut snapshots = chains.each_mut().map(|chain| vec![Snapshot::of(chain, &VALIDATORS)]);

        for (here, kind, who, units, pick) in steps {
            let there = 1 - here;
let ids = chains.each_ref().map(|chain| chain.id);

            // Most proofs are fresh, some are old, and some are signed by the wrong keys or are for another key.
            snapshots[there].push(Snapshot::of(&mut chains[there], &VALIDATORS));
            let forged = Snapshot::of(&mut chains[there], &[30, 31, 32, 33]);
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

            let held = |at: usize, who: u8| Reader(&chains[at].state).holding(&account(who), ASSETS[at]).unwrap().map_or(0, |held| held.balance);
            prop_assert_eq!([0, 1].map(|at| [0, 1, 2].map(|who| held(at, who))), balances);
            let in_flight: u64 = sent.iter().flatten().filter(|one| !one.is_claimed && !one.is_settled).map(|one| one.units).sum();
            let vouchers = Reader(&chains[1].state).asset(ASSETS[1]).unwrap().unwrap().supply;
            let locked = Reader(&chains[0].state).get(&PEERS, &ids[1].0.0).unwrap().unwrap().locked;
            prop_assert_eq!(locked, vouchers + in_flight);
        }
    }
}

#[test]
fn bridge_binds_asset_pauses_and_follows_successor() {
    use crate::channels::BOUND_OUTBOX;

    let [mut main, mut side] = [0, 1].map(|age| {
        Chain::of(&Genesis {
            version: Genesis::version_for(4),
            time: Time(NOW - age),
            ..protocol_3_genesis(FeeRule::FREE)
        })
    });
    let peer = main.id.0.0;
    let validators = || VALIDATORS.map(public).to_vec();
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
        decide(
            &mut main,
            Act::Connect {
                peer: side.id.0.0,
                epoch: 0,
                validators: validators(),
                side: Side::Lock { asset: POINTS }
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
            proof: Snapshot::of(main, &VALIDATORS).proof(&BOUND_OUTBOX.key(&Position(0))),
        }
        .body()
    };
    let pause = |paused| Act::Pause { peer, paused }.body();
    for (decision, code) in [
        (vouchers(AssetId(7), "WRONG"), 1807),
        (pause(true), 1806),
        (vouchers(POINTS, "RIGHT"), 1806),
        (pause(false), 0),
    ] {
        assert_eq!(
            [decide(&mut side, decision), side.send(9, claim(&mut main))],
            [0, code]
        );
    }

    assert_eq!(
        decide(&mut side, vouchers(AssetId(7), "AGAIN")),
        18,
        "vouchers are outstanding"
    );

    main.succeed(20..24);
    assert_eq!(
        decide(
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

    let proven = Snapshot::of(&mut side, &VALIDATORS);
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

    let proof = Snapshot::of(&mut main, &VALIDATORS).proof(&CLAIMED.key(&(side.id.0.0, 0)));
    assert_eq!(side.send(9, Act::Settle { id: 0, proof }.body()), 0);
    assert_eq!([1, 2].map(|who| main.balance(&account(who))), [990, 1010]);
}
