//! Checks that cards keep their balances when a merchant replaces its member secret.

use super::*;

fn card_id(secret: u8, number: u8) -> MemberId {
    let mut id = [secret; 16];
    id[0] = 200 + number;
    MemberId(id)
}

impl World {
    fn card_balances(&self, merchant: u8, secret: u8) -> [u64; 2] {
        [0, 1].map(|number| {
            let customer = Customer::Member(card_id(secret, number));
            self.chain.card(merchant, customer).balance
        })
    }

    /// Awards points to two member numbers, and moves their cards to a new secret. Later steps may
    /// reverse the awards.
    pub(super) fn replace_secret(&mut self, who: u8) -> Option<()> {
        let has_key = self
            .frozen
            .get(&who)
            .is_none_or(|freeze| freeze.has_new_key);
        (MERCHANTS.contains(&who) && has_key).then_some(())?;

        let old = self.secrets.get(&who).copied().unwrap_or(0);
        let new = old + 1;
        let rekey = |moves| {
            Points::Rekey {
                fingerprint: [new; 32],
                moves,
            }
            .body()
        };

        for number in [0, 1] {
            let customer = Customer::Member(card_id(old, number));
            let sale = award(
                who,
                &self.next_reference(),
                customer,
                20 + u64::from(number),
            );
            if self.send(who, sale.clone()) == "ok" {
                self.check_success(who, &sale);
            }
        }

        let before = self.card_balances(who, old);
        let moves = [0, 1].map(|number| (card_id(old, number), card_id(new, number)));
        // The second attempt is a retry after a lost response.
        for _ in 0..2 {
            self.send_ok(who, rekey(moves.into()));
        }
        self.secrets.insert(who, new);
        if self.card_balances(who, new) != before || self.card_balances(who, old) != [0, 0] {
            self.record_violation(Violation::CardChanged, who);
        }

        let wrong_receipt = rekey(vec![(card_id(old, 0), card_id(new, 1))]);
        if self.chain.protocol_version() == self.last_protocol
            && self.send(who, wrong_receipt) == "ok"
        {
            self.record_violation(Violation::CardsMerged, who);
            // The merged cards cannot be moved apart again.
            self.secrets.insert(who, new + 1);
        }
        Some(())
    }
}
