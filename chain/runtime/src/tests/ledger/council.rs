//! Tests of council actions and of validators' system transactions.

use wmall_ledger::{Checkpoint, FREE_ACTS, Frontier, REMEMBERED, Seats, council};
use wmall_rbft::{Config, Ed25519Signer, Evidence, Nonce, Seat, Signer, View, Vote, VoteKind};

use crate::council::{Act, Ready};
use crate::duties::Act as Duty;
use crate::tests::*;

fn signed_readiness_statement(chain: &Chain, epoch: u64, who: u8) -> Ready {
    let address = format!("validator-{who}:7500");
    Ready::sign(
        &chain.id,
        Epoch(epoch),
        address,
        (test_public_key(who), &Ed25519Signer(key(who))),
    )
}

fn change_validator_set_action(keys: &[u8], joining: Vec<Ready>) -> Body {
    Act::Membership {
        keys: keys.iter().map(|who| test_public_key(*who)).collect(),
        joining,
    }
    .body()
}

fn readiness_with_invalid_address(chain: &Chain, validator: u8) -> Ready {
    let public = signed_readiness_statement(chain, 0, validator).key;
    Ready::sign(
        &chain.id,
        Epoch(0),
        "no address".into(),
        (public, &Ed25519Signer(key(validator))),
    )
}

#[test]
fn council_sets_the_validators_of_the_next_epoch() {
    let mut chain = Chain::without_fees();
    let mut nonce = 0;
    let mut ask = |chain: &mut Chain, body: Body, by: &[u8]| {
        let unsigned = Unsigned {
            sender: council(),
            ..chain.unsigned_transaction(0, nonce, body)
        };
        let done = chain.execute_block(vec![sign_transaction(unsigned, by)]);
        nonce += u64::from(matches!(done.outcomes[0], Outcome::Done(_)));
        (done.outcomes[0].clone(), done.change)
    };
    let code = |(outcome, change): (Outcome, Option<_>)| match outcome {
        Outcome::Done(receipt) => Ok((receipt.code, change.is_some())),
        Outcome::Skipped(_, why) => Err(why),
    };

    let wanted = [20, 21, 22, 25];
    let wrong_epoch = signed_readiness_statement(&chain, 1, 25);
    let joining = vec![signed_readiness_statement(&chain, 0, 25)];
    assert_eq!(
        code(ask(
            &mut chain,
            change_validator_set_action(&wanted, joining.clone()),
            &[30]
        )),
        Err(Skipped::NotAllowed),
        "one of three is too few"
    );

    let bad_address = readiness_with_invalid_address(&chain, 25);
    for (keys, joining, expected) in [
        (&wanted[..], vec![], Code::NotReady),
        (&wanted, vec![wrong_epoch], Code::NotReady),
        (&wanted, vec![bad_address], Code::OutOfBounds),
        (&wanted[..3], vec![], Code::OutOfBounds),
        (&[20, 21, 22, 22], vec![], Code::OutOfBounds),
    ] {
        let found = code(ask(
            &mut chain,
            change_validator_set_action(keys, joining),
            &[30, 32],
        ));
        assert_eq!(found, Ok((expected as u16, false)), "{expected:?}");
    }

    let stranger = change_validator_set_action(&wanted, joining.clone());
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            chain.unsigned_transaction(1, 0, stranger),
            &[1]
        )),
        Ok((Code::NotCouncil as u16, 0))
    );

    let (outcome, change) = ask(
        &mut chain,
        change_validator_set_action(&wanted, joining.clone()),
        &[30, 32],
    );
    let asked = Sequence(chain.sequence);
    let change = change.unwrap();
    assert!(matches!(outcome, Outcome::Done(receipt) if receipt.code == 0));
    assert_eq!(
        (change.asked(), change.keys()),
        (asked, &wanted.map(test_public_key)[..])
    );

    // Only one change is allowed per epoch, and every block reports it until the epoch ends.
    let again = ask(
        &mut chain,
        change_validator_set_action(&[20, 21, 22, 23], vec![]),
        &[30, 32],
    );
    assert_eq!(again.1.as_ref(), Some(&change));
    assert_eq!(code(again), Ok((Code::ChangeDue as u16, true)));

    // Parameters take effect with the next epoch, and the last ones set apply.
    let fees = |base| FeeRule {
        asset: POINTS_ASSET_ID,
        base,
        per_byte: 0,
        per_leaf: 0,
    };
    let with = |fees| Parameters {
        fees,
        ..Parameters::default()
    };
    let unknown_asset_fees = FeeRule {
        asset: AssetId(9),
        ..fees(1)
    };

    for (parameters, expected) in [
        (with(fees(1)), 0),
        (with(unknown_asset_fees), Code::OutOfBounds as u16),
        (
            Parameters {
                checkpoint_interval: 0,
                ..with(fees(1))
            },
            Code::OutOfBounds as u16,
        ),
        (
            Parameters {
                max_batch_bytes: 1000,
                ..with(fees(1))
            },
            Code::OutOfBounds as u16,
        ),
        (
            Parameters {
                max_batch_bytes: 4 << 20,
                ..with(fees(1))
            },
            Code::OutOfBounds as u16,
        ),
        (with(fees(2)), 0),
    ] {
        assert_eq!(
            code(ask(
                &mut chain,
                Act::Parameters(parameters).body(),
                &[30, 32]
            )),
            Ok((expected, true))
        );
    }
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            chain.unsigned_transaction(1, 1, transfer(2, 5)),
            &[1]
        )),
        Ok((0, 0))
    );

    // The checkpoint has the pending change and the root over all blocks.
    let done = chain.execute_block(vec![]);
    let place = (state_root(&chain.state), chain.state.len() as u64);
    let checkpoint = Checkpoint::behind(&done.header, &chain.state, place).unwrap();
    assert_eq!(
        checkpoint.next,
        Some((Config::default().epoch_end(asked), change.keys().to_vec()))
    );
    assert_eq!(
        (checkpoint.block, checkpoint.validators.len()),
        (done.header.hash(), 4)
    );

    let mut history = Frontier::default();
    chain.blocks.iter().for_each(|block| history.push(block));
    assert_eq!(checkpoint.history, history.root());

    // In the next epoch no change is pending, and the new fees apply.
    chain.epoch = Epoch(1);
    assert_eq!(chain.execute_block(vec![]).change, None);
    assert_eq!(
        chain.run_single_transaction(sign_transaction(
            chain.unsigned_transaction(1, 2, transfer(2, 5)),
            &[1]
        )),
        Err(Skipped::CannotPay { fee: 2 })
    );

    // The council pays no fees, so no fee setting can lock it out. A joining validator's signed
    // statement that it is ready expires after `REMEMBERED` epochs.
    for (epoch, expected) in [(REMEMBERED + 1, Code::NotReady as u16), (REMEMBERED, 0)] {
        let mut later = Chain {
            epoch: Epoch(epoch),
            state: chain.state.clone(),
            ..Chain::without_fees()
        };
        let body = change_validator_set_action(
            &[20, 21, 22, 26],
            vec![signed_readiness_statement(&chain, 0, 26)],
        );
        let unsigned = Unsigned {
            sender: council(),
            ..chain.unsigned_transaction(0, nonce, body)
        };
        assert_eq!(
            later.run_single_transaction(sign_transaction(unsigned, &[30, 32])),
            Ok((expected, 0)),
            "in epoch {epoch}"
        );
    }
}

#[test]
fn validator_system_transactions_are_free() {
    let mut chain = Chain::new(FeeRule {
        asset: POINTS_ASSET_ID,
        base: 1,
        per_byte: 0,
        per_leaf: 0,
    });
    let mut nonces = BTreeMap::<u8, u64>::new();
    let mut emit = |chain: &mut Chain, who: u8, duty: Duty| {
        let nonce = nonces.entry(who).or_default();
        let done = chain.execute_block(vec![sign_transaction(
            chain.unsigned_transaction(who, *nonce, duty.body()),
            &[who],
        )]);
        *nonce += u64::from(matches!(done.outcomes[0], Outcome::Done(_)));
        (done.outcomes[0].clone(), done.change)
    };
    let code = |(outcome, _): (Outcome, Option<_>)| match outcome {
        Outcome::Done(receipt) => Ok((receipt.code, receipt.events.len())),
        Outcome::Skipped(_, why) => Err(why),
    };

    let cast = |chain: &Chain, digest: u8, epoch: u64, who: u8| {
        let kind = VoteKind::Prepare;
        let view = View(1);
        let sequence = Sequence(7);
        let vote = Vote {
            epoch: Epoch(epoch),
            kind,
            view,
            sequence,
            digest: Digest([digest; 32]),
        };
        vote.sign(
            &chain.id,
            Seat(u16::from(who) - 20),
            &Ed25519Signer(key(who)) as &dyn Signer,
        )
    };
    let evidence = |chain: &Chain, second: u8, epoch: u64| {
        let [first, second] = [1, second].map(|digest| cast(chain, digest, epoch, 22));
        Duty::Evidence(
            Evidence {
                seat: Seat(2),
                first,
                second,
            }
            .encode(),
        )
    };

    let moved = Duty::Address("elsewhere:7500".into());
    assert_eq!(code(emit(&mut chain, 20, moved.clone())), Ok((0, 0)));
    assert_eq!(
        code(emit(&mut chain, 8, moved.clone())),
        Err(Skipped::CannotPay { fee: 1 }),
        "it is none"
    );

    // Evidence is recorded only once, and must be valid.
    let good = evidence(&chain, 2, 0);
    let harmless = evidence(&chain, 1, 0);
    let unknown = evidence(&chain, 2, 1);
    assert_eq!(code(emit(&mut chain, 21, good.clone())), Ok((0, 1)));
    assert_eq!(code(emit(&mut chain, 20, good.clone())), Ok((0, 0)));
    for duty in [harmless, unknown] {
        assert_eq!(
            code(emit(&mut chain, 21, duty)),
            Ok((Code::BadEvidence as u16, 0))
        );
    }

    // A validator that lost its vote log rejoins in the next epoch. A second such validator has to
    // retry later.
    let (outcome, change) = emit(&mut chain, 23, Duty::Rejoin { nonce: Nonce(5) });
    assert_eq!(code((outcome, change.clone())), Ok((0, 0)));
    assert_eq!(
        change.unwrap().keys(),
        (20..24).map(test_public_key).collect::<Vec<_>>()
    );
    let late = emit(&mut chain, 22, Duty::Rejoin { nonce: Nonce(6) });
    assert_eq!(code(late), Ok((Code::ChangeDue as u16, 0)));

    // Only `FREE_ACTS` transactions per day are free.
    for _ in 1..FREE_ACTS - 1 {
        assert_eq!(code(emit(&mut chain, 20, moved.clone())), Ok((0, 0)));
    }
    assert_eq!(
        code(emit(&mut chain, 20, moved.clone())),
        Err(Skipped::CannotPay { fee: 1 })
    );

    // Rejoins are rate-limited, so that one validator cannot block other changes.
    chain.epoch = Epoch(1);
    let again = Duty::Rejoin { nonce: Nonce(8) };
    assert_eq!(
        code(emit(&mut chain, 23, again.clone())),
        Ok((Code::TooSoon as u16, 0))
    );

    chain.now += 86_400_000;
    assert_eq!(code(emit(&mut chain, 23, again)), Ok((0, 0)));
    assert_eq!(code(emit(&mut chain, 20, moved)), Ok((0, 0)));

    // Evidence is verified against the validator set of its epoch, for as long as that set is kept.
    for (epoch, expected) in [(7, 0), (8, Code::BadEvidence as u16)] {
        chain.epoch = Epoch(epoch);
        assert_eq!(
            code(emit(&mut chain, 21, good.clone())),
            Ok((expected, 0)),
            "in epoch {epoch}"
        );
    }

    let seats: Vec<Seats> = chain
        .state
        .values()
        .filter_map(|bytes| wmall_ledger::decode(bytes).ok())
        .collect();
    assert!(
        seats
            .iter()
            .any(|seats| seats.epoch == Epoch(8) && seats.next.is_none())
    );
}
