//! The rules of protocol 4, on chains that were upgraded to it.

mod allowances;
pub(super) mod bridge;
pub(super) mod contracts;
mod cover;
mod every_action;
mod governance;
mod keys;
mod orders;
mod tills;

use super::mall::*;
use super::*;
use crate::members::Right;
use crate::recovery::{Act as Recovery, Guardians};

pub(super) const CAROL: u8 = 40;
pub(super) const DAVE: u8 = 41;
pub(super) const NEW_KEY: u8 = 42;

fn redeem(units: u64, reference: &str) -> Body {
    Points::Redeem {
        merchant: account(TEA),
        units,
        reference: reference.into(),
    }
    .body()
}

impl Chain {
    pub(super) fn upgraded(self) -> Self {
        self.upgraded_to(4)
    }

    pub(in crate::tests::loyalty) fn upgraded_to(mut self, target: u16) -> Self {
        while self.version() < target {
            self.ok(COUNCIL, self.upgrade(self.version() + 1, &SEATS).body());
            self.pass(1);
        }
        self
    }

    pub(super) fn version(&self) -> u16 {
        Reader(&self.state).protocol().unwrap().0
    }

    pub(super) fn with(mut self, parameter: &str, value: u64) -> Self {
        self.ok(COUNCIL, set(parameter, value));
        self.ok(
            COUNCIL,
            Decision::Membership {
                keys: SEATS.map(public).into(),
                joining: Vec::new(),
            }
            .body(),
        );
        self.pass(1);
        self
    }

    /// Returns the name of the result, or of the reason for a skip.
    pub(in crate::tests::loyalty) fn outcome(&mut self, who: u8, key: u8, body: Body) -> String {
        let unsigned = self.by(who, body).unsigned;
        match self.one(signed(
            unsigned,
            &if who == COUNCIL {
                vec![30, 31]
            } else {
                vec![key]
            },
        )) {
            Ok((0, _)) => "ok".into(),
            Ok((code, _)) => crate::result_code(code).name.into(),
            Err(why) => format!("{why:?}"),
        }
    }

    #[track_caller]
    pub(super) fn fails(&mut self, who: u8, body: Body, name: &str) {
        assert_eq!(self.outcome(who, who, body), name);
    }

    fn reason(&mut self, who: u8, body: Body) -> String {
        let draft = self.by(who, body);
        let next = (
            wmall_rbft::Sequence(self.sequence + 1),
            wmall_rbft::Time(self.time()),
        );
        wmall_ledger::simulate(&Modules, &self.state, &draft, next)
            .unwrap()
            .reason
            .unwrap_or_default()
    }

    fn allowance(&self, who: u8) -> u64 {
        Reader(&self.state).allowance(&account(who)).unwrap()
    }
}
