//! The model's steps at a shop's counter: managers, their tills, refunds and cancelled bills.

use super::actions::{PlannedAction, action_that_may_fail, party_number_of_account};
use super::*;
use crate::bills::{Act as Bills, Bill, Refund};
use crate::mall::Act as Mall;
use crate::members::TillSettings;

/// The account that the model appoints as a manager, and the till that this manager approves.
const MANAGER: u8 = FINANCE_STAFF;
const MANAGERS_TILL: u8 = TILL;
const MANAGERS_DAILY_POINTS: u64 = 100;

impl World {
    /// Appoints a manager of the tea shop or the noodle shop, which then approves a till.
    pub(super) fn approve_till_as_manager(&mut self, _: u8) -> Option<PlannedAction> {
        let merchant = self.pick(&MERCHANTS)?;
        let appointment = Membership::AppointManager {
            account: account(MANAGER),
            daily_amount: STAFF_LIMIT,
            daily_points: MANAGERS_DAILY_POINTS,
        };
        (self.chain.protocol_version() > 4 && self.send(merchant, appointment.body()) == "ok")
            .then_some(())?;

        let settings = TillSettings {
            time_zone: "any".into(),
            day_start_minute: self.random_below(1440) as u16,
            ..TillSettings::default()
        };
        let merchant = account(merchant);
        self.send(
            MANAGER,
            Membership::SetTillSettings { merchant, settings }.body(),
        );

        let approval = Membership::SetTill {
            merchant,
            account: account(MANAGERS_TILL),
            daily_limit: Some(u64::MAX),
        };
        action_that_may_fail(MANAGER, approval.body())
    }

    /// Has a manager or its till award points, after trying to exceed the manager's limit.
    pub(super) fn award_as_managers_staff(&mut self, customer: u8) -> Option<PlannedAction> {
        let merchant = self.pick(&self.managed_merchants.clone())?;
        let sender = self.pick(&[MANAGER, MANAGERS_TILL])?;

        let excessive = self.award(merchant, customer, MANAGERS_DAILY_POINTS + 1);
        if self.send(sender, excessive) == "ok" {
            self.record_violation(Violation::ManagerExceededLimit, sender);
        }

        action_that_may_fail(sender, self.award(merchant, customer, 20))
    }

    /// Has a customer pay, and return the goods in two parts. The till must give back exactly what was paid.
    pub(super) fn refund_sale_at_till(&mut self, merchant: u8) -> Option<()> {
        let protocol = self.chain.protocol_version();
        let is_open = protocol > 4 && MERCHANTS.contains(&merchant) && self.is_free(merchant);
        is_open.then_some(())?;

        let approval = match protocol {
            5 => Membership::SetTill {
                merchant: account(merchant),
                account: account(MANAGERS_TILL),
                daily_limit: Some(MANAGERS_DAILY_POINTS),
            },
            _ => Membership::ApproveTill {
                merchant: account(merchant),
                account: account(MANAGERS_TILL),
                daily_points: MANAGERS_DAILY_POINTS,
                daily_refunds: STARTING_FUNDS,
            },
        };
        (self.send(merchant, approval.body()) == "ok").then_some(())?;

        let bill = Bill {
            merchant: account(merchant),
            reference: self.next_reference(),
            units: 3000,
            in_points: false,
        };
        let payment = Bills::Pay {
            bill: bill.clone(),
            convert: Vec::new(),
            until_ms: u64::MAX,
        };
        (self.send(ALICE, payment.body()) == "ok").then_some(())?;

        let start = self.history.len();
        for units in [1000, 2001, 2000, 1] {
            let refund = Refund {
                units: Some(units),
                ..Refund::default()
            };
            self.send(
                MANAGERS_TILL,
                Mall::RefundBill {
                    bill: bill.clone(),
                    refund,
                }
                .body(),
            );
        }

        let refunded = self.received_since(start, account(ALICE));
        if refunded != bill.units {
            self.record_violation(Violation::SaleNotRefunded, refunded);
        }
        Some(())
    }

    pub(super) fn cancel_bill(&mut self, customer: u8) -> Option<PlannedAction> {
        let merchant = self.pick(&MERCHANTS)?;
        let as_till = self.random_below(2) == 0;
        let bill = Bill {
            merchant: account(merchant),
            reference: self.next_reference(),
            units: 20,
            in_points: false,
        };

        action_that_may_fail(
            if as_till { merchant } else { customer },
            Mall::CancelBill { bill, as_till }.body(),
        )
    }

    /// Records a successful step of this file. After a cancellation, tries to pay any cancelled bill.
    pub(super) fn check_counter_step(&mut self, sender: u8, body: &Body) {
        use crate::framework::helpers::decode_module_action;

        if let Some(Membership::SetTill { merchant, .. }) = decode_module_action(8, body) {
            self.managed_merchants
                .push(party_number_of_account(&merchant));
        }

        if let Some(Mall::CancelBill { bill, as_till }) = decode_module_action(17, body) {
            self.cancelled_bills
                .push((bill, if as_till { ALICE } else { sender }));

            let (bill, payer) = self.pick(&self.cancelled_bills.clone()).unwrap();
            let payment = Bills::Pay {
                bill,
                convert: Vec::new(),
                until_ms: u64::MAX,
            };
            if self.send(payer, payment.body()) == "ok" {
                self.record_violation(Violation::CancelledBillPaid, payer);
            }
        }
    }
}
