//! What the mailbox's bucket keeps for the owners' pages: applications to join, and upload quotas.
//!
//! An applicant has no allowance yet, so it cannot apply on the ledger. Internal and unstable.

use serde::{Deserialize, Serialize};
use wmall_base::clock::now_ms;
use wmall_chain_runtime::members::MAX_MEMBER_NAME;
use wmall_ledger::{AccountId, DAY_MS};

use crate::boxes::MESSAGES_PREFIX;
use crate::error::{Result, invalid_input_error};
use crate::service::MailService;

const MAX_DAILY_APPLICATIONS: u32 = 50;
const APPLICATION_LIFETIME_MS: u64 = 30 * DAY_MS;
const MAX_CONTACT_CHARACTERS: usize = 128;
const MAX_DAILY_UPLOADS_PER_SHOP: u32 = 500;

/// A shop's request to be admitted as a merchant.
#[doc(hidden)]
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShopApplication {
    pub account: AccountId,
    pub name: String,
    /// How the council can reach the applicant.
    pub contact: String,
    pub sent_ms: u64,
}

impl ShopApplication {
    fn is_current(&self) -> bool {
        now_ms() < self.sent_ms + APPLICATION_LIFETIME_MS
    }
}

#[derive(Default, Serialize, Deserialize)]
struct ApplicationList {
    applications: Vec<ShopApplication>,
}

fn applications_object_name() -> String {
    format!("{MESSAGES_PREFIX}applications")
}

#[doc(hidden)]
impl MailService {
    /// Stores an application durably, in place of an earlier one of the same account.
    pub async fn apply(&self, account: AccountId, name: &str, contact: &str) -> Result<()> {
        let fits = |text: &str, max| {
            (1..=max).contains(&text.chars().count()) && !text.contains(char::is_control)
        };
        if !fits(name, MAX_MEMBER_NAME) || !fits(contact, MAX_CONTACT_CHARACTERS) {
            return Err(invalid_input_error(
                "a name has 1 to 64 characters and a contact 1 to 128, each on one line",
            ));
        }

        // Anyone can apply, so one quota covers all applicants. It also bounds the list's size.
        let listed = self.applications().await?;
        let counter = if listed.iter().any(|other| other.account == account) {
            "changed-applications"
        } else {
            "applications"
        };
        self.boxes
            .spend_quota(counter, MAX_DAILY_APPLICATIONS)
            .await?;

        let add = |list: &mut ApplicationList| {
            let all = &mut list.applications;
            all.retain(ShopApplication::is_current);

            // A change does not extend an application's life, or changes could grow the list too.
            match all.iter_mut().find(|other| other.account == account) {
                Some(earlier) => {
                    earlier.name = name.into();
                    earlier.contact = contact.into();
                }
                None => all.push(ShopApplication {
                    account,
                    name: name.into(),
                    contact: contact.into(),
                    sent_ms: now_ms(),
                }),
            }
            Ok(())
        };
        self.boxes
            .update_json(&applications_object_name(), add)
            .await
    }

    /// Returns the applications that have not expired, oldest first.
    pub async fn applications(&self) -> Result<Vec<ShopApplication>> {
        let (list, _) = self
            .boxes
            .read_json_for_update::<ApplicationList>(&applications_object_name())
            .await?;

        let mut applications = list.unwrap_or_default().applications;
        applications.retain(ShopApplication::is_current);
        Ok(applications)
    }

    /// Counts a photo or a description against a shop's daily quota.
    pub async fn count_upload(&self, merchant: AccountId) -> Result<()> {
        self.boxes
            .spend_quota(format!("{merchant}-uploads"), MAX_DAILY_UPLOADS_PER_SHOP)
            .await
    }
}
