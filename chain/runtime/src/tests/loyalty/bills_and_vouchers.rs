//! Bills and vouchers.

use crate::bills::{Act::Pay, Bill, PAYMENTS};
use crate::mall::Conversion;
use crate::tests::fixtures::upgrades::*;

const VOUCHER: u8 = 43;

fn bill(units: u64, in_points: bool) -> Bill {
    Bill {
        merchant: account(TEA),
        reference: "b".into(),
        units,
        in_points,
    }
}

impl Chain {
    /// Has `who` claim a voucher of 50 points, and returns the name of the result. The second of
    /// `keys`, if any, pays the fee.
    fn claim(&mut self, who: u8, voucher: u8, sale: &str, keys: &[u8]) -> &'static str {
        let claim = Points::Claim {
            merchant: account(TEA),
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

        match self.one(signed(unsigned, keys)).unwrap().0 {
            0 => "ok",
            code => crate::result_code(code).name,
        }
    }
}

#[test]
fn bill_is_paid_once_with_several_kinds_of_points() {
    let mut chain = Chain::consortium().upgraded().with("ledger.restricted", 1);
    chain.ok(TEA, award(TEA, "a", wallet(CAROL), 100));
    chain.ok(NOODLE, award(NOODLE, "a", wallet(CAROL), 2000));
    let before = chain.has(TEA, POINT);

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
    let both = [(TEA, 90), (NOODLE, 1400)];
    let later = chain.time() + DAY;

    chain.ok(BOB, pay(bill(1, false), &[], later));
    chain.fails(
        CAROL,
        pay(bill(14_000, false), &both[..1], later),
        "insufficient_balance",
    );
    chain.fails(
        CAROL,
        pay(bill(14_000, false), &both, chain.time()),
        "bill_expired",
    );

    chain.ok(CAROL, pay(bill(14_000, false), &both, later));
    chain.ok(CAROL, pay(bill(14_000, false), &both[1..], 0));
    chain.fails(BOB, pay(bill(14_000, false), &[], later), "bill_paid");
    (0..2).for_each(|_| chain.ok(CAROL, pay(bill(4, true), &[], later)));
    assert_eq!(
        [asset(TEA), asset(NOODLE), POINT].map(|asset| chain.has(CAROL, asset)),
        [6, 600, 180]
    );
    assert_eq!(chain.has(TEA, POINT), before + 14_001);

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
        [TEA, CAROL, NOODLE].map(|who| may_prove(who, 14_000)),
        [true, true, false]
    );
    assert!(!may_prove(TEA, 2));
}

#[test]
fn voucher_is_claimed_once_and_grants_allowance() {
    for seconds in [0, 3600] {
        let mut chain = Chain::consortium().upgraded().with("ledger.restricted", 1);
        let refund = |reference, units| {
            record(
                TEA,
                reference,
                Change::Reverse {
                    sale: "a".into(),
                    units,
                },
            )
        };

        chain.ok(TEA, Points::SetPending { seconds }.body());
        chain.ok(TILL, award(TEA, "a", wallet(VOUCHER), 50));
        chain.ok(TILL, refund("r1", Some(5)));

        assert_eq!(chain.claim(BOB, VOUCHER, "a", &[BOB]), "out_of_bounds");
        (0..2).for_each(|_| assert_eq!(chain.claim(CAROL, VOUCHER, "a", &[CAROL, VOUCHER]), "ok"));
        assert_eq!(chain.allowance(CAROL), 256);
        assert_eq!(
            chain.claim(BOB, VOUCHER, "a", &[BOB, VOUCHER]),
            "already_claimed"
        );
        assert_eq!(chain.claim(BOB, CAROL, "a", &[BOB, CAROL]), "unknown_sale");

        chain.ok(TILL, award(TEA, "a", wallet(VOUCHER), 50));
        chain.ok(TILL, refund("r2", Some(5)));
        chain.pass(HOUR);
        assert_eq!(
            [CAROL, VOUCHER].map(|who| chain.has(who, asset(TEA))),
            [40, 0]
        );

        // The refund has left the customer owing points. The points of the next voucher repay that
        // debt.
        chain.ok(CAROL, redeem(30, "lunch"));
        chain.ok(TILL, refund("r3", None));
        chain.ok(TILL, award(TEA, "b", wallet(DAVE), 50));
        assert_eq!(chain.claim(CAROL, DAVE, "b", &[CAROL, DAVE]), "ok");
        chain.pass(HOUR);
        assert_eq!(
            (
                chain.has(CAROL, asset(TEA)),
                chain.card(TEA, wallet(CAROL)).debt
            ),
            (20, 0)
        );
    }
}
