//! Cancelled and backlogged scheduled actions.

use crate::tests::fixtures::upgrades::*;

#[test]
fn only_its_sender_cancels_a_scheduled_transfer() {
    let mut chain = Chain::consortium().upgraded();
    let at_ms = chain.time() + HOUR;
    let sent = chain.signed_by(
        ALICE,
        Act::Schedule {
            asset: POINT,
            to: account(CAROL),
            units: 9,
            at_ms,
        }
        .body(),
    );
    let cancel = Act::Cancel {
        transaction: sent.unsigned.id(),
        at_ms,
    }
    .body();
    chain.run(vec![sent]);

    assert_eq!(
        [BOB, ALICE, ALICE].map(|who| chain.code(who, cancel.clone())),
        [100, 0, 100]
    );

    chain.pass(HOUR);
    assert_eq!([ALICE, CAROL].map(|who| chain.has(who, POINT)), [FUNDS, 0]);
}

#[test]
fn backlog_delays_neither_auctions_nor_transactions() {
    let mut chain = Chain::listed(&[TEA]).upgraded();
    let unsigned = chain
        .signed_by(
            BOB,
            Act::Schedule {
                asset: POINT,
                to: account(CAROL),
                units: 1,
                at_ms: chain.time() + 9,
            }
            .body(),
        )
        .unsigned;
    chain.run(
        (0..600)
            .map(|nonce| {
                signed(
                    Unsigned {
                        nonce,
                        ..unsigned.clone()
                    },
                    &[BOB],
                )
            })
            .collect(),
    );

    chain.ok(TEA, place(terms(Side::Sell, 100, 100)));
    chain.ok(ALICE, place(terms(Side::Buy, 100, 100)));
    chain.now += MINUTE;
    chain.ok(ALICE, give(account(BOB), WMALL, 1));
    assert!((1..64).contains(&chain.has(CAROL, POINT)));

    chain.pass(1);
    assert_eq!(chain.has(CAROL, POINT), 600);
}
