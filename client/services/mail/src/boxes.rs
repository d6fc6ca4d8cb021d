//! Stores the mailbox service's objects in a bucket. The service has no other state, so several
//! instances can share the bucket.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use wmall_base::clock::now_ms;
use wmall_base::random;
use wmall_client::{Client, ClientError, PutOptions};
use wmall_ledger::AccountId;
use wmall_proto::lifecycle::{Action, RuleFilter};
use wmall_proto::rpc::Condition;
use wmall_proto::{BucketName, ErrorCode, ObjectName};

use crate::envelope::{Envelope, MAX_TEXT};
use crate::error::{MailCode, Result, invalid_input_error, mail_error};
use crate::protocol::{Contacts, EnvelopePage, Relation, Thread};
use crate::rules::DailyUsage;

/// The prefix of the objects that a lifecycle rule must expire.
pub const MESSAGES_PREFIX: &str = "messages/";
const PAGE_SIZE: u32 = 50;
const MAX_OBJECT_BYTES: u64 = 1 << 20;
const MAX_UPDATE_ATTEMPTS: usize = 12;
/// The most objects that one message creates: five copies and two quota counters.
const MAX_OBJECTS_PER_MESSAGE: usize = 7;

/// A list of an account's messages.
#[derive(Clone, Copy)]
pub(crate) enum Folder {
    All,
    /// The threads of a shop's orders, which its staff may read.
    Shop,
    Thread(Thread),
}

impl Folder {
    fn prefix(self, owner: &AccountId) -> String {
        match self {
            Self::All => format!("{MESSAGES_PREFIX}{owner}/all/"),
            Self::Shop => format!("{MESSAGES_PREFIX}{owner}/shop/"),
            Self::Thread(Thread::With(other)) => format!("{MESSAGES_PREFIX}{owner}/{other}/"),
            Self::Thread(Thread::Order(number)) => {
                format!("{MESSAGES_PREFIX}{owner}/order-{number}/")
            }
        }
    }

    /// Returns the object name of a message in this folder. The time is inverted so that the newest
    /// message sorts first.
    pub(crate) fn message_object_name(self, owner: &AccountId, envelope: &Envelope) -> String {
        format!(
            "{}{:016x}-{}",
            self.prefix(owner),
            !envelope.header.sent_ms,
            envelope.id()
        )
    }

    /// Returns the object name of the copy that `caller` discloses to an arbiter. It ends in `/TIME-ID-CALLER`.
    pub(crate) fn disclosed_copy_object_name(
        self,
        arbiter: &AccountId,
        envelope: &Envelope,
        caller: AccountId,
    ) -> String {
        format!("{}-{caller}", self.message_object_name(arbiter, envelope))
    }
}

/// Returns the message id in the object name of a disclosed copy, or `None` for any other copy.
fn disclosed_message_id(name: &ObjectName) -> Option<&str> {
    let (_, after_time) = name.as_str().rsplit('/').next()?.split_once('-')?;
    after_time.split_once('-').map(|(id, _)| id)
}

/// The messages, contacts and quota counters of all accounts.
pub(crate) struct MailStore {
    pub(crate) store: Client,
    pub(crate) bucket: BucketName,
    /// Locks selected by a hash of an object's name. They serialise this process's updates of one
    /// object, so a compare-and-swap can lose only to another instance of the service.
    locks: [Mutex<()>; 256],
}

fn is_conflict(failed: &ClientError) -> bool {
    matches!(
        failed.code(),
        ErrorCode::PreconditionFailed | ErrorCode::AlreadyExists
    )
}

fn parse_object_name(name: &str) -> Result<ObjectName> {
    name.parse()
        .map_err(|_| invalid_input_error("this is not a position in a list of messages"))
}

impl MailStore {
    pub(crate) fn new(store: Client, bucket: BucketName) -> Self {
        Self {
            store,
            bucket,
            locks: std::array::from_fn(|_| Mutex::default()),
        }
    }

    /// Returns how long the bucket keeps a message. Fails unless the bucket deletes expired
    /// messages permanently and expires nothing else.
    pub(crate) async fn message_lifetime_ms(&self) -> Result<u64> {
        let bucket = &self.bucket;
        let store = &self.store;
        let (found, mut rules, versioning) = tokio::try_join!(
            store.bucket(bucket.clone()),
            store.lifecycle(bucket.clone()),
            store.versioning(bucket.clone())
        )?;

        rules.retain(|rule| rule.action == Action::Expire);
        let deletes_permanently = !versioning.keeps_deleted_objects(&found.rules);
        let keeps_contacts = rules
            .iter()
            .all(|rule| rule.objects.prefix.starts_with(MESSAGES_PREFIX));
        rules.retain(|rule| rule.filter == RuleFilter::default());
        let ages = rules
            .iter()
            .filter(|rule| rule.objects.prefix == MESSAGES_PREFIX)
            .map(|rule| rule.objects.older_than_ms);

        ages.min().filter(|_| deletes_permanently && keeps_contacts).ok_or_else(|| {
            let hint = format!(
                "its operator gives it no undelete period, retention, versioning or other expiry, and runs `wmall bucket \
                 lifecycle set {bucket} messages --prefix {MESSAGES_PREFIX} --older-than 90d --expire`"
            );
            mail_error(MailCode::BadConfig, format!("the bucket {bucket} does not expire messages as the mailbox requires"), &hint)
        })
    }

    /// Checks that the bucket is usable, by writing and removing as many objects as a message
    /// needs. Objects left by a crash expire like messages.
    pub(crate) async fn check_bucket_usable(&self) -> Result<()> {
        self.message_lifetime_ms().await?;

        let id = u64::from_le_bytes(random::bytes());
        let content = format!("{id:MAX_TEXT$}");
        let names = Vec::from_iter(
            (0..MAX_OBJECTS_PER_MESSAGE).map(|at| format!("{MESSAGES_PREFIX}probes/{id}-{at}")),
        );

        let written = join_all(
            names
                .iter()
                .map(|name| self.write_json(name, &content, Condition::None)),
        )
        .await;
        let removed = join_all(names.iter().map(|name| self.remove(name))).await;

        written
            .into_iter()
            .map(|result| result.map(drop))
            .chain(removed)
            .collect()
    }

    pub(crate) async fn read_json_for_update<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<(Option<T>, Condition)> {
        let (bytes, condition) = self
            .store
            .read_for_update(&self.bucket, &parse_object_name(name)?, MAX_OBJECT_BYTES)
            .await?;
        let corrupt = |_| {
            mail_error(
                MailCode::Corrupt,
                format!("the object {name} is damaged"),
                "the service's operator can delete it",
            )
        };
        Ok((
            bytes
                .map(|bytes| serde_json::from_slice(&bytes))
                .transpose()
                .map_err(corrupt)?,
            condition,
        ))
    }

    /// Writes `value` as JSON. Returns false if the condition does not hold.
    pub(crate) async fn write_json(
        &self,
        name: &str,
        value: &impl Serialize,
        condition: Condition,
    ) -> Result<bool> {
        let options = PutOptions {
            object: Some((self.bucket.clone(), parse_object_name(name)?)),
            condition,
            ..PutOptions::default()
        };
        match self
            .store
            .put(
                &mut serde_json::json!(value).to_string().as_bytes(),
                &options,
            )
            .await
        {
            Err(failed) if is_conflict(&failed) => Ok(false),
            written => Ok(written.map(|_| true)?),
        }
    }

    /// Applies `change` to an object with compare-and-swap, and retries on conflicts.
    pub(crate) async fn update_json<T: Default + Serialize + DeserializeOwned>(
        &self,
        name: &str,
        change: impl Fn(&mut T) -> Result<()>,
    ) -> Result<()> {
        let _guard = self.locks[usize::from(blake3::hash(name.as_bytes()).as_bytes()[0])]
            .lock()
            .await;

        for _ in 0..MAX_UPDATE_ATTEMPTS {
            let (value, condition) = self.read_json_for_update::<T>(name).await?;
            let mut value = value.unwrap_or_default();
            change(&mut value)?;

            // The write condition compares content. Without a nonce, two writers that stored the
            // same content would both succeed, and one update would be lost.
            let mut unique = serde_json::json!(value);
            unique["nonce"] = u64::from_le_bytes(random::bytes()).into();
            if self.write_json(name, &unique, condition).await? {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(random::bytes::<1>()[0].into())).await;
        }

        Err(mail_error(
            MailCode::Busy,
            "too many calls of this account are in progress",
            "try again",
        ))
    }

    pub(crate) async fn object_exists(&self, name: &str) -> Result<bool> {
        Ok(!self
            .store
            .list(self.bucket.clone(), name.into(), None, 1)
            .await?
            .0
            .is_empty())
    }

    pub(crate) async fn spend_quota(
        &self,
        counter: impl std::fmt::Display,
        quota: u32,
    ) -> Result<()> {
        self.update_json(
            &format!("{MESSAGES_PREFIX}quotas/{counter}"),
            |usage: &mut DailyUsage| usage.count_write(now_ms(), quota),
        )
        .await
    }

    pub(crate) async fn contacts(&self, owner: &AccountId) -> Result<Contacts> {
        Ok(self
            .read_json_for_update(&format!("contacts/{owner}"))
            .await?
            .0
            .unwrap_or_default())
    }

    pub(crate) async fn set_relation(
        &self,
        owner: &AccountId,
        other: AccountId,
        relation: Relation,
    ) -> Result<()> {
        self.update_json(&format!("contacts/{owner}"), |contacts: &mut Contacts| {
            contacts.set_relation(other, relation)
        })
        .await?;

        let marker = format!("followers/{other}/{owner}");
        if relation == Relation::Follow {
            return self
                .write_json(&marker, owner, Condition::None)
                .await
                .map(drop);
        }
        self.remove(&marker).await
    }

    async fn remove(&self, name: &str) -> Result<()> {
        match self
            .store
            .remove(
                self.bucket.clone(),
                parse_object_name(name)?,
                Condition::None,
                false,
            )
            .await
        {
            Err(missing) if missing.code() == ErrorCode::NotFound => Ok(()),
            removed => Ok(removed?),
        }
    }

    pub(crate) async fn followers(
        &self,
        owner: &AccountId,
        after: Option<AccountId>,
    ) -> Result<Vec<AccountId>> {
        let prefix = format!("followers/{owner}/");
        let after = after
            .map(|last| parse_object_name(&format!("{prefix}{last}")))
            .transpose()?;
        let (entries, _) = self
            .store
            .list(self.bucket.clone(), prefix.clone(), after, 1000)
            .await?;
        Ok(entries
            .iter()
            .filter_map(|entry| entry.name.as_str().strip_prefix(&prefix)?.parse().ok())
            .collect())
    }

    /// Returns a page of a folder's messages. Omits expired messages that the store has not deleted
    /// yet.
    pub(crate) async fn list(
        &self,
        owner: &AccountId,
        folder: Folder,
        after: Option<String>,
    ) -> Result<EnvelopePage> {
        let oldest_ms = now_ms().saturating_sub(self.message_lifetime_ms().await?);
        let prefix = folder.prefix(owner);
        let after = after
            .map(|last| parse_object_name(&format!("{prefix}{last}")))
            .transpose()?;
        let (mut entries, has_more) = self
            .store
            .list(self.bucket.clone(), prefix.clone(), after, PAGE_SIZE)
            .await?;

        // Both parties can disclose the same message to an arbiter, and clients merge such
        // duplicates only within a page. Move the copies of the last message to the next page, so
        // that they stay together.
        let last_disclosed = entries
            .last()
            .filter(|_| has_more)
            .and_then(|last| disclosed_message_id(&last.name));
        if last_disclosed.is_some()
            && let Some(end) = entries
                .iter()
                .rposition(|entry| disclosed_message_id(&entry.name) != last_disclosed)
        {
            entries.truncate(end + 1);
        }

        let last = entries.last().filter(|_| has_more);
        let next = last
            .and_then(|last| last.name.as_str().strip_prefix(&prefix))
            .map(Into::into);

        let current = entries
            .iter()
            .filter(|entry| entry.record.modified_ms > oldest_ms);
        let found =
            try_join_all(current.map(|entry| self.read_json_for_update(entry.name.as_str())))
                .await?;
        Ok(EnvelopePage {
            envelopes: found
                .into_iter()
                .filter_map(|(envelope, _)| envelope)
                .collect(),
            next,
        })
    }
}
