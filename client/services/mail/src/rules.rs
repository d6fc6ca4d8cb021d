//! Who may write to whom, and how much. These functions do no I/O.

use serde::{Deserialize, Serialize};
use wmall_ledger::{AccountId, DAY_MS};

use crate::error::{MailCode, Result, mail_error};
use crate::protocol::{Contacts, Relation};

/// Maximum writes per UTC day by an active member.
pub(crate) const MAX_DAILY_WRITES_PER_MEMBER: u32 = 5000;
/// Maximum writes per UTC day by an account that is not an active member of the consortium.
pub(crate) const MAX_DAILY_WRITES_PER_ACCOUNT: u32 = 200;
/// Maximum messages per UTC day from one sender to one recipient.
pub(crate) const MAX_DAILY_MESSAGES_PER_RECIPIENT: u32 = 50;
const MAX_CONTACTS: usize = 2000;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct DailyUsage {
    day: u64,
    count: u32,
}

impl DailyUsage {
    /// Counts one write, or fails if the day's count has reached `quota`.
    ///
    /// The count restarts each UTC day. A counter dated tomorrow is not reset, so that two service
    /// instances whose clocks differ do not erase each other's counts.
    pub(crate) fn count_write(&mut self, now_ms: u64, quota: u32) -> Result<()> {
        let day = now_ms / DAY_MS;
        if !(day..=day + 1).contains(&self.day) {
            *self = Self { day, count: 0 };
        }

        if self.count >= quota {
            return Err(mail_error(
                MailCode::QuotaExceeded,
                "today's quota of the mailbox is used up",
                "try again after 00:00 UTC",
            ));
        }

        self.count += 1;
        Ok(())
    }
}

impl Contacts {
    /// Returns how the owner treats an account.
    pub fn relation(&self, other: &AccountId) -> Relation {
        match (self.blocked.contains(other), self.following.contains(other)) {
            (true, _) => Relation::Block,
            (_, true) => Relation::Follow,
            _ => Relation::Neutral,
        }
    }

    pub(crate) fn set_relation(&mut self, other: AccountId, relation: Relation) -> Result<()> {
        for (list, meaning) in [
            (&mut self.following, Relation::Follow),
            (&mut self.blocked, Relation::Block),
        ] {
            list.remove(&other);
            list.extend((relation == meaning).then_some(other));
            if list.len() > MAX_CONTACTS {
                let reason = "an account follows at most 2000 accounts, and blocks as many";
                return Err(mail_error(
                    MailCode::TooManyContacts,
                    reason,
                    "remove one first",
                ));
            }
        }
        Ok(())
    }

    /// Checks that the owner of these contacts accepts a message from `sender`. `is_open` means
    /// that no consent is needed, for example because the owner is a member or the sender's
    /// customer. The error does not distinguish a block from a lack of consent.
    pub(crate) fn check_accepts_sender(&self, sender: &AccountId, is_open: bool) -> Result<()> {
        if !self.blocked.contains(sender) && (is_open || self.following.contains(sender)) {
            return Ok(());
        }

        let hint = "you can write to members, to your customers and to your followers, unless they have blocked you";
        Err(mail_error(
            MailCode::NotAccepted,
            "the recipient does not accept your messages",
            hint,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_overrides_every_consent() {
        let sender = AccountId([1; 32]);
        let mut contacts = Contacts::default();

        for (relation, admitted) in [
            (Relation::Follow, [true, true]),
            (Relation::Block, [false, false]),
            (Relation::Neutral, [false, true]),
        ] {
            contacts.set_relation(sender, relation).unwrap();
            assert_eq!(
                [false, true]
                    .map(|is_open| contacts.check_accepts_sender(&sender, is_open).is_ok()),
                admitted
            );
        }
    }

    #[test]
    fn quota_resets_daily_and_survives_wrong_clocks() {
        let mut usage = DailyUsage::default();
        let results =
            [5, 5, 5, 6, 5, 6, 900, 7, 7].map(|day| usage.count_write(day * DAY_MS, 2).is_ok());
        assert_eq!(
            results,
            [true, true, false, true, true, false, true, true, true]
        );
    }
}
