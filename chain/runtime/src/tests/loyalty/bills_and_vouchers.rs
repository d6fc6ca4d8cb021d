//! Bills and vouchers.

use crate::bills::{Act::Pay, Bill, PAYMENTS};
use crate::mall::Conversion;
use crate::tests::fixtures::upgrades::*;

const VOUCHER_ACCOUNT: u8 = 43;

fn bill(units: u64, in_points: bool) -> Bill {
    Bill {
        merchant: account(TEA_SHOP),
        reference: "b".into(),
        units,
        in_points,
    }
}

impl Chain {
    /// Has `who` claim a voucher of 50 points, and returns the name of the result. The second of
    /// `keys`, if any, pays the fee.
    fn claim_voucher(&mut self, who: u8, voucher: u8, sale: &str, keys: &[u8]) -> &'static str {
        let claim = Points::Claim {
            merchant: account(TEA_SHOP),
            sale: sale.into(),
            voucher: account(voucher),
            units: 50,
        };
        let fee_payer = keys.get(1).map(|key| account(*key));
        let unsigned = Unsigned {
            fee_payer,
            signatures: keys.len() as u8,
            ..self.signed_by(who, claim.body()).unsigned
        };

        match self
            .run_single_transaction(sign_transaction(unsigned, keys))
            .unwrap()
            .0
        {
            0 => "ok",
            code => crate::result_code(code).name,
        }
    }
}

#[test]
fn bill_is_paid_once_with_several_kinds_of_points() {
    let mut chain = Chain::consortium()
        .upgraded()
        .with_module_parameter("ledger.restricted", 1);
    chain.send_ok(TEA_SHOP, award(TEA_SHOP, "a", wallet_customer(CAROL), 100));
    chain.send_ok(
        NOODLE_SHOP,
        award(NOODLE_SHOP, "a", wallet_customer(CAROL), 2000),
    );
    let before = chain.balance_of(TEA_SHOP, POINT);

    let pay = |bill, sales: &[(u8, u64)], until_ms| {
        let convert = sales.iter().map(|&(who, units)| Conversion {
            merchant: account(who),
            units,
            limit: 1,
        });
        Pay {
            bill,
            convert: convert.collect(),
            until_ms,
        }
        .body()
    };
    let both = [(TEA_SHOP, 90), (NOODLE_SHOP, 1400)];
    let later = chain.last_block_time_ms() + DAY;

    chain.send_ok(BOB, pay(bill(1, false), &[], later));
    chain.fails(
        CAROL,
        pay(bill(14_000, false), &both[..1], later),
        "insufficient_balance",
    );
    chain.fails(
        CAROL,
        pay(bill(14_000, false), &both, chain.last_block_time_ms()),
        "bill_expired",
    );

    chain.send_ok(CAROL, pay(bill(14_000, false), &both, later));
    chain.send_ok(CAROL, pay(bill(14_000, false), &both[1..], 0));
    chain.fails(BOB, pay(bill(14_000, false), &[], later), "bill_paid");
    (0..2).for_each(|_| chain.send_ok(CAROL, pay(bill(4, true), &[], later)));
    assert_eq!(
        [
            points_asset_of(TEA_SHOP),
            points_asset_of(NOODLE_SHOP),
            POINT
        ]
        .map(|asset| chain.balance_of(CAROL, asset)),
        [6, 600, 180]
    );
    assert_eq!(chain.balance_of(TEA_SHOP, POINT), before + 14_001);

    let may_prove = |who, units| {
        let viewer = crate::Viewer {
            accounts: vec![account(who)],
            ..Default::default()
        };
        viewer
            .may_prove(&PAYMENTS.key(&bill(units, false)), Reader(&chain.state))
            .unwrap()
    };
    assert_eq!(
        [TEA_SHOP, CAROL, NOODLE_SHOP].map(|who| may_prove(who, 14_000)),
        [true, true, false]
    );
    assert!(!may_prove(TEA_SHOP, 2));
}

#[test]
fn voucher_is_claimed_once_and_grants_allowance() {
    for seconds in [0, 3600] {
        let mut chain = Chain::consortium()
            .upgraded()
            .with_module_parameter("ledger.restricted", 1);
        let refund = |reference, units| {
            record_till_entry(
                TEA_SHOP,
                reference,
                Change::Reverse {
                    sale: "a".into(),
                    units,
                },
            )
        };

        chain.send_ok(TEA_SHOP, Points::SetPending { seconds }.body());
        chain.send_ok(
            TILL,
            award(TEA_SHOP, "a", wallet_customer(VOUCHER_ACCOUNT), 50),
        );
        chain.send_ok(TILL, refund("r1", Some(5)));

        assert_eq!(
            chain.claim_voucher(BOB, VOUCHER_ACCOUNT, "a", &[BOB]),
            "out_of_bounds"
        );
        (0..2).for_each(|_| {
            assert_eq!(
                chain.claim_voucher(CAROL, VOUCHER_ACCOUNT, "a", &[CAROL, VOUCHER_ACCOUNT]),
                "ok"
            )
        });
        assert_eq!(chain.allowance(CAROL), 256);
        assert_eq!(
            chain.claim_voucher(BOB, VOUCHER_ACCOUNT, "a", &[BOB, VOUCHER_ACCOUNT]),
            "already_claimed"
        );
        assert_eq!(
            chain.claim_voucher(BOB, CAROL, "a", &[BOB, CAROL]),
            "unknown_sale"
        );

        chain.send_ok(
            TILL,
            award(TEA_SHOP, "a", wallet_customer(VOUCHER_ACCOUNT), 50),
        );
        chain.send_ok(TILL, refund("r2", Some(5)));
        chain.advance_time(HOUR);
        assert_eq!(
            [CAROL, VOUCHER_ACCOUNT].map(|who| chain.balance_of(who, points_asset_of(TEA_SHOP))),
            [40, 0]
        );

        // The refund has left the customer owing points. The points of the next voucher repay that
        // debt.
        chain.send_ok(CAROL, redeem_tea_points(30, "lunch"));
        chain.send_ok(TILL, refund("r3", None));
        chain.send_ok(TILL, award(TEA_SHOP, "b", wallet_customer(DAVE), 50));
        assert_eq!(chain.claim_voucher(CAROL, DAVE, "b", &[CAROL, DAVE]), "ok");
        chain.advance_time(HOUR);
        assert_eq!(
            (
                chain.balance_of(CAROL, points_asset_of(TEA_SHOP)),
                chain.card(TEA_SHOP, wallet_customer(CAROL)).debt
            ),
            (20, 0)
        );
    }
}
