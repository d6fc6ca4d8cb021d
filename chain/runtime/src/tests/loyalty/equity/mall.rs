//! Tests of the mall. `TEA` and `NOODLE` have shops, and `ALICE` and `BOB` buy.

mod model;
mod orders;
mod selling;
mod storefront;

use super::*;
use crate::mall::{
    self, Act as Mall, Details, Listing, OrderState, Purchase, Query, Step, Stock, StockChange,
    Target, Units, Variant, WholeOrder,
};

const STAKE: u64 = 10_000_000;
const REFERRER: u8 = 18;
const REFERRAL_BPS: u16 = 500;
/// Units of points per whole POINT.
const EARN: u64 = 30;

pub(super) fn open_shop() -> Body {
    let address_bucket = "addresses".into();
    Mall::Open(mall::Terms {
        address_key: [9; 32],
        address_bucket,
        referral_bps: REFERRAL_BPS,
        earn: EARN,
    })
    .body()
}

/// Returns a product whose only variant has its code as the SKU.
pub(super) fn product(code: &str, price: u64, stock: u32) -> Listing {
    let details = Details {
        code: code.into(),
        name: code.into(),
        category: "Gifts".into(),
        attributes: Vec::new(),
        return_days: 7,
        description: None,
        images: Vec::new(),
    };
    let variant = Variant {
        sku: code.into(),
        name: String::new(),
        price: Some(price),
        limit: None,
        stock: Some(stock),
    };
    Listing {
        details,
        variants: vec![variant],
    }
}

pub(super) fn list(merchant: u8, products: Vec<Listing>) -> Body {
    Mall::List {
        merchant: account(merchant),
        products,
    }
    .body()
}

pub(super) fn units(lines: &[(&str, u32)]) -> Vec<Units> {
    lines
        .iter()
        .map(|(sku, quantity)| Units {
            sku: sku.to_string(),
            quantity: *quantity,
        })
        .collect()
}

pub(super) fn purchase(lines: &[(&str, u32)]) -> Purchase {
    Purchase {
        merchant: account(TEA),
        lines: units(lines),
        max_total: u64::MAX,
        min_return_days: 0,
        convert: Vec::new(),
        address: None,
        referrer: None,
        reference: String::new(),
    }
}

pub(super) fn order(purchase: Purchase) -> Body {
    Mall::Place(purchase.into()).body()
}

pub(super) fn step(order: u64, step: Step) -> Body {
    Mall::Update { order, step }.body()
}

pub(super) fn hire(who: u8, right: Right, daily_limit: u64) -> Body {
    crate::members::Act::Delegate {
        account: account(who),
        right,
        daily_limit,
    }
    .body()
}

pub(super) fn ship() -> Step {
    Step::Ship {
        tracking: "parcel 1".into(),
    }
}

pub(super) fn send_back(lines: &[(&str, u32)]) -> Step {
    Step::Return {
        lines: units(lines),
        reason: String::new(),
    }
}

pub(super) fn object() -> Step {
    Step::Dispute {
        reason: "broken".into(),
    }
}

pub(super) fn ruling(refund: u64, penalty: u64) -> Step {
    Step::Rule {
        refund,
        penalty,
        reason: "seen".into(),
    }
}

fn rate(sku: &str, stars: u8) -> Step {
    Step::Rate {
        sku: sku.into(),
        stars,
    }
}

pub(super) fn bid(merchant: u8, target: &Target, product: &str, units: u64) -> Body {
    Mall::Bid {
        merchant: account(merchant),
        target: target.clone(),
        product: product.into(),
        units,
    }
    .body()
}

impl Chain {
    /// Returns a chain on which both merchants have opened a shop, and `TEA` sells ten mugs and ten pots.
    pub(super) fn with_shops() -> Self {
        let mut chain = Self::listed(&[TEA, NOODLE]);
        for merchant in [TEA, NOODLE] {
            chain.ok(
                GATEWAY,
                attest(merchant, STAKE, &format!("stake {merchant}")),
            );
            chain.ok(merchant, open_shop());
        }
        chain.ok(TEA, hire(FINANCE, Right::Finance, u64::MAX));
        chain.ok(
            TEA,
            list(
                TEA,
                vec![product("mug", 10_000, 10), product("pot", 25_050, 10)],
            ),
        );
        chain
    }

    pub(super) fn mall<T: serde::de::DeserializeOwned>(&self, query: Query) -> T {
        self.ask("mall", json!(query))
    }

    pub(super) fn order(&self, id: u64) -> WholeOrder {
        self.mall(Query::Order { id, party: None })
    }

    pub(super) fn stock(&self, sku: &str) -> Stock {
        let all: Vec<mall::Offer> = self.mall(Query::Catalogue {
            merchant: account(TEA),
            from: 0,
            at_ms: 0,
        });
        all.into_iter()
            .flat_map(|offer| offer.variants)
            .find(|variant| variant.sku == sku)
            .unwrap()
            .stock
            .unwrap()
    }

    fn escrow(&self) -> u64 {
        self.held(&pot(17, "escrow"), POINT)
    }

    /// Has `TEA` accept and ship an order.
    pub(super) fn fulfil(&mut self, id: u64) {
        [Step::Accept, ship()]
            .into_iter()
            .for_each(|next| self.ok(TEA, step(id, next)));
    }

    /// Places an order at `TEA`, and takes it to its closing. Returns its number.
    pub(super) fn buy_and_close(&mut self, buyer: u8, lines: &[(&str, u32)]) -> u64 {
        self.ok(buyer, order(purchase(lines)));
        let id = self.mall::<Vec<mall::Order>>(Query::Purchases {
            buyer: account(buyer),
            before: None,
        })[0]
            .id;
        self.fulfil(id);
        self.ok(buyer, step(id, Step::Close));
        id
    }

    /// Gives `count` new accounts some POINT each, and returns them.
    fn new_buyers(&mut self, count: u8) -> std::ops::Range<u8> {
        let outputs = (100..100 + count)
            .map(|who| (account(who), 100_000))
            .collect();
        self.ok(
            GATEWAY,
            attest(GATEWAY, 100_000 * u64::from(count), "buyers"),
        );
        self.ok(
            GATEWAY,
            Act::Transfer {
                asset: POINT,
                outputs,
            }
            .body(),
        );
        100..100 + count
    }
}
