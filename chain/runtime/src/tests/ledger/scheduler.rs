//! Cancelled and backlogged scheduled actions.

use crate::tests::fixtures::upgrades::*;

#[test]
fn only_its_sender_cancels_a_scheduled_transfer() {
    let mut chain = Chain::consortium().upgraded();
    let at_ms = chain.last_block_time_ms() + HOUR;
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
    chain.execute_block(vec![sent]);

    assert_eq!(
        [BOB, ALICE, ALICE].map(|who| chain.send_for_result_code(who, cancel.clone())),
        [100, 0, 100]
    );

    chain.advance_time(HOUR);
    assert_eq!(
        [ALICE, CAROL].map(|who| chain.balance_of(who, POINT)),
        [STARTING_FUNDS, 0]
    );
}

#[test]
fn backlog_delays_neither_auctions_nor_transactions() {
    let mut chain = Chain::with_listed_wmall(&[TEA_SHOP]).upgraded();
    let unsigned = chain
        .signed_by(
            BOB,
            Act::Schedule {
                asset: POINT,
                to: account(CAROL),
                units: 1,
                at_ms: chain.last_block_time_ms() + 9,
            }
            .body(),
        )
        .unsigned;
    chain.execute_block(
        (0..600)
            .map(|nonce| {
                sign_transaction(
                    Unsigned {
                        nonce,
                        ..unsigned.clone()
                    },
                    &[BOB],
                )
            })
            .collect(),
    );

    chain.send_ok(
        TEA_SHOP,
        place_limit_order(wmall_order_terms(Side::Sell, 100, 100)),
    );
    chain.send_ok(
        ALICE,
        place_limit_order(wmall_order_terms(Side::Buy, 100, 100)),
    );
    chain.now += MINUTE;
    chain.send_ok(ALICE, transfer_asset_action(account(BOB), WMALL, 1));
    assert!((1..64).contains(&chain.balance_of(CAROL, POINT)));

    chain.advance_time(1);
    assert_eq!(chain.balance_of(CAROL, POINT), 600);
}
