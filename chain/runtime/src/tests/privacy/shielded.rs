//! Hidden amounts: forged actions, the bounds on proofs, and random histories against a plain model.

use wmall_ledger::{BLOCK_PROOF_WEIGHT, Fault, Position, Reader, execute_with};
use wmall_proofs::amount::{self, Opening};

use crate::shielded::{Act, Move, NOTES, Output, POOLS, SEALED_BYTES};
use crate::tests::*;

const BAD_PROOF: u16 = Fault::BadProof as u16;

/// Returns the genesis of a chain that starts at protocol 3.
pub(crate) fn protocol_3_genesis(fees: FeeRule) -> Genesis {
    Genesis {
        version: Genesis::version_for(3),
        ..genesis(fees)
    }
}

pub(crate) fn register_reader_key(chain: &mut Chain, who: u8) {
    assert_eq!(
        chain.send(
            who,
            crate::private::Act::Register { key: [who + 9; 32] }.body()
        ),
        0
    );
}

fn shielded_chain(fees: FeeRule) -> Chain {
    let mut chain = Chain::from_genesis(&protocol_3_genesis(fees));
    (0..4).for_each(|who| register_reader_key(&mut chain, who));

    let enable = Act::Enable {
        asset: POINTS_ASSET_ID,
        auditor: None,
    }
    .body();
    assert_eq!(
        [chain.send(1, enable.clone()), chain.send(0, enable)],
        [Code::NotIssuer as u16, 0]
    );
    chain
}

pub(crate) fn commitment_opening(units: u64, seed: u64) -> Opening {
    Opening {
        units,
        seed: blake3::hash(&seed.to_le_bytes()).into(),
    }
}

/// Builds a `Move` without its range proof. `spend` pairs note ids with openings, and `outputs`
/// pairs owners with openings.
pub(crate) fn move_without_range_proof(
    spend: &[(u64, Opening)],
    (shield, unshield): (u64, u64),
    outputs: &[(u8, Opening)],
) -> Move {
    let output = |(who, opening): &(u8, Opening)| Output {
        owner: account(*who),
        commitment: opening.commitment(),
        for_owner: vec![0; SEALED_BYTES],
        for_auditor: Vec::new(),
    };
    let inputs = Vec::from_iter(spend.iter().map(|one| one.1));
    let openings = Vec::from_iter(outputs.iter().map(|one| one.1));

    Move {
        asset: POINTS_ASSET_ID,
        spend: spend.iter().map(|(id, _)| *id).collect(),
        shield,
        outputs: outputs.iter().map(output).collect(),
        unshield,
        offset: amount::offset(&inputs, &openings),
        auditor: None,
        reference: String::new(),
        proof: Vec::new(),
    }
}

/// Returns the sender's next transaction, with a proof for `outputs`.
fn transaction_with_range_proof(
    chain: &Chain,
    by: &[u8],
    action: Move,
    outputs: &[(u8, Opening)],
) -> Transaction {
    let mut unsigned = Unsigned {
        max_fee: 900,
        ..chain
            .sign_with_next_nonce(account(by[0]), 0, by, Act::Move(action).body())
            .unsigned
    };

    let openings = Vec::from_iter(outputs.iter().map(|one| one.1));
    crate::add_proof(&mut unsigned, |binding| {
        amount::prove(binding, &openings, [0; 32])
    })
    .unwrap();
    sign_transaction(unsigned, by)
}

fn send_shielded_transfer(
    chain: &mut Chain,
    who: u8,
    spend: &[(u64, Opening)],
    public: (u64, u64),
    outputs: &[(u8, Opening)],
) -> u16 {
    chain
        .run_single_transaction(transaction_with_range_proof(
            chain,
            &[who],
            move_without_range_proof(spend, public, outputs),
            outputs,
        ))
        .unwrap()
        .0
}

#[test]
fn forged_actions_change_nothing() {
    let mut chain = shielded_chain(FeeRule::FREE);
    let note = commitment_opening(100, 0);
    assert_eq!(
        send_shielded_transfer(&mut chain, 1, &[], (100, 0), &[(1, note)]),
        0
    );

    let pay = [
        (2, commitment_opening(60, 1)),
        (1, commitment_opening(40, 2)),
    ];
    assert_eq!(
        send_shielded_transfer(&mut chain, 1, &[(0, note), (0, note)], (0, 100), &pay),
        2101,
        "a note spent twice in one action"
    );
    assert_eq!(
        send_shielded_transfer(&mut chain, 2, &[(0, note)], (0, 0), &pay),
        2101,
        "another account's note"
    );
    assert_eq!(
        send_shielded_transfer(
            &mut chain,
            1,
            &[(0, commitment_opening(200, 0))],
            (0, 100),
            &pay
        ),
        2102,
        "the state has the commitment"
    );
    assert_eq!(
        send_shielded_transfer(
            &mut chain,
            1,
            &[(0, note)],
            (0, 0),
            &[
                (1, commitment_opening(u64::MAX, 1)),
                (1, commitment_opening(101, 2))
            ]
        ),
        2102
    );
    assert_eq!(
        send_shielded_transfer(
            &mut chain,
            1,
            &[(0, note)],
            (0, 0),
            &[(7, commitment_opening(100, 1))]
        ),
        1900
    );

    // The proof covers every field, so it cannot be moved to another transaction or chain.
    let changes: [fn(&mut Unsigned); 4] = [
        |unsigned| unsigned.max_fee += 1,
        |unsigned| unsigned.valid_until_ms -= 1,
        |unsigned| unsigned.chain[0] ^= 1,
        |unsigned| unsigned.body.payload[60] ^= 1,
    ];
    for change in changes {
        let mut unsigned = transaction_with_range_proof(
            &chain,
            &[1],
            move_without_range_proof(&[(0, note)], (0, 0), &pay),
            &pay,
        )
        .unsigned;
        change(&mut unsigned);
        assert_eq!(
            chain.run_single_transaction(sign_transaction(unsigned, &[1])),
            Ok((BAD_PROOF, 0))
        );
    }

    let good = transaction_with_range_proof(
        &chain,
        &[1],
        move_without_range_proof(&[(0, note)], (0, 0), &pay),
        &pay,
    );
    assert_eq!(
        [
            chain.run_single_transaction(good.clone()),
            chain.run_single_transaction(good)
        ],
        [Ok((0, 0)), Err(Skipped::Used)]
    );
    assert_eq!(
        send_shielded_transfer(&mut chain, 1, &[(0, note)], (0, 0), &pay),
        2101,
        "a note spent again"
    );

    assert_eq!(
        (
            send_shielded_transfer(&mut chain, 2, &[(1, pay[0].1)], (0, 60), &[]),
            chain.balance(&account(2))
        ),
        (0, 1060)
    );
}

#[test]
fn forged_proof_cannot_overdraw_the_pool() {
    let mut chain = shielded_chain(FeeRule::FREE);
    let forged = commitment_opening(500, 1);
    assert_eq!(
        send_shielded_transfer(
            &mut chain,
            1,
            &[],
            (100, 0),
            &[(1, commitment_opening(100, 0))]
        ),
        0
    );
    assert_eq!(
        chain.run_single_transaction(
            chain.sign_with_next_nonce(
                account(3),
                0,
                &[3],
                crate::assets::Act::Transfer {
                    asset: POINTS_ASSET_ID,
                    outputs: vec![(pot(21, "pool"), 900)]
                }
                .body()
            )
        ),
        Ok((0, 0))
    );

    let (at, mut note) = Reader(&chain.state)
        .scan(&NOTES, 0..=u128::MAX, 1)
        .unwrap()
        .remove(0);
    note.output.commitment = forged.commitment();
    chain.state.insert(NOTES.key(&at), encode(&note));
    assert_eq!(
        send_shielded_transfer(&mut chain, 1, &[(0, forged)], (0, 500), &[]),
        2104
    );
}

#[test]
fn auditor_must_sign() {
    let mut chain = shielded_chain(FeeRule::FREE);
    let outputs = [(1, commitment_opening(5, 0))];
    assert_eq!(
        chain.send(
            0,
            Act::Enable {
                asset: POINTS_ASSET_ID,
                auditor: Some(account(3))
            }
            .body()
        ),
        0
    );

    let mut audited = Move {
        auditor: Some(account(3)),
        ..move_without_range_proof(&[], (5, 0), &outputs)
    };
    audited.outputs[0].for_auditor = vec![0; SEALED_BYTES];
    assert_eq!(
        send_shielded_transfer(&mut chain, 1, &[], (5, 0), &outputs),
        2103
    );
    let codes = [&[1][..], &[1, 2], &[1, 3]].map(|by| {
        chain
            .run_single_transaction(transaction_with_range_proof(
                &chain,
                by,
                audited.clone(),
                &outputs,
            ))
            .unwrap()
            .0
    });
    assert_eq!(codes, [2103, 2103, 0]);

    let codes = [Some(account(2)), None, Some(account(3))].map(|auditor| {
        chain.send(
            0,
            Act::Enable {
                asset: POINTS_ASSET_ID,
                auditor,
            }
            .body(),
        )
    });
    assert_eq!(
        codes,
        [0, 0, Code::OutOfBounds as u16],
        "notes without an auditor cannot be frozen by one"
    );
}

#[test]
fn proofs_are_limited_per_block_and_pay_by_weight() {
    let mut chain = shielded_chain(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 0,
    });
    let outputs = [(1, commitment_opening(5, 0))];
    let good = transaction_with_range_proof(
        &chain,
        &[1],
        move_without_range_proof(&[], (5, 0), &outputs),
        &outputs,
    );
    assert_eq!(chain.run_single_transaction(good), Ok((0, 17)));

    let mut chain = shielded_chain(FeeRule::FREE);
    let junk = Act::Move(move_without_range_proof(&[], (5, 0), &[outputs[0]; 4])).body();
    let fitting = u64::from(BLOCK_PROOF_WEIGHT / 64);

    // Skipped transactions use up the budget for verifying proofs in advance, but do not keep other
    // transactions out of the block.
    let skipped = (0..fitting)
        .map(|ahead| chain.sign_with_next_nonce(account(3), ahead + 1, &[3], junk.clone()));
    let good = transaction_with_range_proof(
        &chain,
        &[1],
        move_without_range_proof(&[], (5, 0), &outputs),
        &outputs,
    );
    let paying =
        (0..fitting).map(|ahead| chain.sign_with_next_nonce(account(2), ahead, &[2], junk.clone()));
    let transactions: Vec<_> = skipped
        .chain([good])
        .chain(paying)
        .chain([chain.sign_with_next_nonce(account(0), 0, &[0], transfer(1, 1))])
        .collect();
    let block = Block {
        sequence: Sequence(99),
        epoch: Epoch(0),
        time: Time(chain.now + 99),
        parent: chain.parent,
        proposal: chain.parent,
        transactions,
    };

    let verify_one_by_one = |all: &[&Unsigned]| {
        assert_eq!(all.len() as u64, fitting);
        all.iter()
            .flat_map(|one| wmall_ledger::Runtime::verify_proofs(&Modules, &[one]))
            .collect()
    };
    assert_eq!(
        execute_with(&Modules, &chain.state, &block, &verify_one_by_one),
        execute(&Modules, &chain.state, &block)
    );

    let code = |outcome: &Outcome| match outcome {
        Outcome::Done(receipt) => Ok(receipt.code),
        Outcome::Skipped(_, why) => Err(*why),
    };
    let codes: Vec<_> = chain
        .execute_block(block.transactions)
        .outcomes
        .iter()
        .skip(fitting as usize)
        .map(code)
        .collect();
    assert_eq!(
        codes,
        [
            vec![Ok(0)],
            vec![Ok(BAD_PROOF); fitting as usize - 1],
            vec![Err(Skipped::BlockFull), Ok(0)]
        ]
        .concat()
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(random_history_count() / 50))]

    #[test]
    fn random_histories_conserve_value(steps in prop::collection::vec((0..4u8, 0..4u8, any::<u8>(), 0..300u64, 0..8u8), 15..25)) {
        let mut chain = shielded_chain(FeeRule::FREE);
let mut public = [1000u64; 4];
        // Every note that was ever made, by id: its owner, its opening, and whether it is unspent.
        let mut notes: Vec<(u8, Opening, bool)> = Vec::new();

        for (seed, (who, to, picks, units, kind)) in (0..).step_by(2).zip(steps) {
            let is_picked = |(id, note): &(u64, &(u8, Opening, bool))| picks >> (id % 8) & 1 == 1 && (kind == 0 || note.0 == who && note.2);
            let spend: Vec<_> = (0..).zip(&notes).filter(is_picked).map(|(id, note)| (id, note.1)).take(16).collect();
            let shield = if spend.is_empty() || kind == 1 { units + 1 } else { 0 };
            let available = shield + spend.iter().map(|one| one.1.units).sum::<u64>();
            let (paid, unshield) = if kind < 5 { (units % (available + 1), 0) } else { (0, units % (available + 1)) };
            let outputs = [(to, commitment_opening(paid, seed)), (who, commitment_opening(available - paid - unshield + u64::from(kind == 2), seed + 1))];
            let is_valid = kind != 2 && shield <= public[usize::from(who)]
                && spend.iter().all(|(id, _)| matches!(notes[*id as usize], (owner, _, true) if owner == who));

            prop_assert_eq!(send_shielded_transfer(&mut chain, who, &spend, (shield, unshield), &outputs) == 0, is_valid);
            if is_valid {
                spend.iter().for_each(|(id, _)| notes[*id as usize].2 = false);
                notes.extend(outputs.map(|(owner, opening)| (owner, opening, true)));
                public[usize::from(who)] = public[usize::from(who)] + unshield - shield;
            }

            let unspent = || (0..).zip(&notes).filter(|(_, note)| note.2);
            let stored = Reader(&chain.state).scan(&NOTES, 0..=u128::MAX, usize::MAX).unwrap();
            let stored = BTreeMap::from_iter(stored.into_iter().map(|(_, note)| (note.id, (note.output.owner, note.output.commitment))));
            prop_assert_eq!(stored, unspent().map(|(id, note)| (id, (account(note.0), note.1.commitment()))).collect());
            let total = Reader(&chain.state).get(&POOLS, &Position(0)).unwrap().unwrap().total;
            prop_assert_eq!(total, unspent().map(|(_, note)| note.1.units).sum::<u64>());
            prop_assert_eq!([0, 1, 2, 3].map(|who| chain.balance(&account(who))), public);
        }
    }
}
