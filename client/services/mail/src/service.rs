//! Serves the calls of signed-in accounts. The service reads the chain to check their rights, and
//! never sees plaintext.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::sync::{Mutex, Semaphore};
use wmall_base::clock::now_ms;
use wmall_chain_runtime::mall::{
    Delivery, FileHash, Order, OrderState, Query, ShopCustomer, WholeOrder,
};
use wmall_chain_runtime::members::{Member, Offices, Role, Status};
use wmall_chain_runtime::private::READERS;
use wmall_chain_runtime::queries;
use wmall_client::{AddressFile, ChainClient, Client};
use wmall_ledger::AccountId;
use wmall_proto::BucketName;
use wmall_proto::rpc::Condition;

use crate::boxes::{Folder, MailStore};
use crate::envelope::{Ciphertext, Envelope, Header};
use crate::error::{MailCode, MailError, Result, invalid_input_error, mail_error};
use crate::protocol::{Call, Relation, Thread};
use crate::rules::{
    MAX_DAILY_MESSAGES_PER_RECIPIENT, MAX_DAILY_WRITES_PER_ACCOUNT, MAX_DAILY_WRITES_PER_MEMBER,
};

const MAX_CONCURRENT_CALLS: usize = 128;
const MAX_CLOCK_SKEW_MS: u64 = 10 * 60_000;
/// The time limit for serving one call. It is shorter than the client's timeout, so that the client
/// receives an error that explains the failure.
const CALL_TIMEOUT: Duration = Duration::from_secs(25);
/// How long the result of a health check is cached. Anyone can request a check, and each one writes
/// to the bucket.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The mailbox service.
pub struct MailService {
    chain: Arc<ChainClient>,
    pub(crate) boxes: MailStore,
    calls: Semaphore,
    health: Mutex<Option<(Instant, Result<()>)>>,
}

fn denied_error(reason: &str) -> MailError {
    mail_error(
        MailCode::Denied,
        reason,
        "staff can use only the threads of their shop's orders; check the key",
    )
}

async fn with_call_timeout<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let timed_out = |_| {
        mail_error(
            MailCode::Timeout,
            "the mailbox service gets no response from the store or the chain",
            "try again, or tell its operator",
        )
    };
    tokio::time::timeout(CALL_TIMEOUT, work)
        .await
        .map_err(timed_out)?
}

impl MailService {
    /// Creates the service. `chain` needs an auditor's token. `store` needs the `write` scope on
    /// `bucket` and on the shops' address buckets.
    pub fn new(chain: Arc<ChainClient>, store: Client, bucket: BucketName) -> Self {
        Self {
            chain,
            boxes: MailStore::new(store, bucket),
            calls: Semaphore::new(MAX_CONCURRENT_CALLS),
            health: Mutex::default(),
        }
    }

    /// Checks that the bucket accepts and expires messages. The result is cached for ten seconds.
    ///
    /// # Errors
    ///
    /// `bad_config`, `unavailable` or `timeout`.
    pub async fn check(&self) -> Result<()> {
        let mut health = self.health.lock().await;
        if let Some((_, result)) = health
            .as_ref()
            .filter(|(since, _)| since.elapsed() < PROBE_INTERVAL)
        {
            return result.clone();
        }

        let result = with_call_timeout(self.boxes.check_bucket_usable()).await;
        health.insert((Instant::now(), result)).1.clone()
    }

    /// Serves a call of an account whose key has signed in. A change is durable when this returns.
    ///
    /// # Errors
    ///
    /// See [`MailError::code`].
    pub async fn serve(&self, caller: AccountId, call: Call) -> Result<Value> {
        let _permit = self.calls.try_acquire().map_err(|_| {
            mail_error(
                MailCode::Busy,
                "too many calls are in progress",
                "try again",
            )
        })?;

        if self.chain.protocol().await? < 4 {
            return Err(mail_error(
                MailCode::NoMailbox,
                "the mailbox needs ledger protocol 4",
                "the council must upgrade the chain",
            ));
        }

        let result = with_call_timeout(self.dispatch(caller, call)).await;
        if let Err(failed) = &result
            && (failed.is_temporary()
                || matches!(failed.kind(), Some(MailCode::BadConfig | MailCode::Refused)))
        {
            tracing::warn!(
                code = failed.code,
                hint = failed.hint,
                "a call of the mailbox has failed: {failed}"
            );
        }
        result
    }

    async fn dispatch(&self, caller: AccountId, call: Call) -> Result<Value> {
        Ok(match call {
            Call::Send(envelope) => json!(self.send(caller, &envelope).await?),
            Call::List {
                account,
                thread,
                after,
            } => {
                self.check_may_act_for(caller, account, thread).await?;
                let folder = match thread {
                    Some(thread) => Folder::Thread(thread),
                    None if self.manages(caller, account).await? => Folder::All,
                    None => Folder::Shop,
                };
                json!(self.boxes.list(&account, folder, after).await?)
            }
            Call::Disclose {
                account,
                arbiter,
                envelope,
            } => {
                self.check_may_act_for(caller, account, Some(Thread::Order(envelope.header.order)))
                    .await?;
                json!(self.disclose(caller, account, arbiter, &envelope).await?)
            }
            Call::Contacts => json!(self.boxes.contacts(&caller).await?),
            Call::Relate { other, relation } => {
                // Contacts have their own counter, so that an account that has used up its message
                // quota can still block others.
                self.boxes
                    .spend_quota(
                        format!("{caller}-contacts"),
                        self.daily_write_quota(caller).await?,
                    )
                    .await?;
                json!(self.boxes.set_relation(&caller, other, relation).await?)
            }
            Call::Followers { after } => json!(self.boxes.followers(&caller, after).await?),
            Call::PutAddress { merchant, data } => {
                json!(self.put_address(caller, merchant, data).await?)
            }
            Call::Address { order } => {
                let file = self
                    .boxes
                    .store
                    .sealed_address(&self.order_visible_to(caller, order).await?)
                    .await?;
                json!(file.map(|file| Ciphertext(file.bytes().into())))
            }
            Call::ForgetAddress { order } => match self.order_visible_to(caller, order).await? {
                order if order.awaits_shipping() => {
                    return Err(invalid_input_error(
                        "the order is not shipped, so the shop still needs its address",
                    ));
                }
                Order {
                    buyer,
                    delivery: Some(delivery),
                    ..
                } => {
                    json!(self.boxes.store.delete_address(&buyer, &delivery).await?)
                }
                _ => json!(false),
            },
        })
    }

    async fn query_member(&self, account: AccountId) -> Result<Option<Member>> {
        Ok(self.chain.run_query(queries::Member { account }).await?)
    }

    async fn manages(&self, caller: AccountId, account: AccountId) -> Result<bool> {
        Ok(caller == account || self.chain.is_manager_of(caller, account).await?)
    }

    async fn may_act_for(&self, caller: AccountId, account: AccountId) -> Result<bool> {
        if caller == account {
            return Ok(true);
        }

        let offices: Offices = self
            .chain
            .run_query(queries::Offices { account: caller })
            .await?;
        Ok(offices.merchants.contains(&account))
    }

    async fn check_may_act_for(
        &self,
        caller: AccountId,
        account: AccountId,
        thread: Option<Thread>,
    ) -> Result<()> {
        let is_allowed = self.manages(caller, account).await?
            || self.may_act_for(caller, account).await?
                && match thread {
                    Some(Thread::Order(id)) => {
                        self.order_visible_to(caller, id).await?.merchant == account
                    }
                    other => other.is_none(),
                };
        is_allowed
            .then_some(())
            .ok_or_else(|| denied_error("this key does not act for the account in this thread"))
    }

    /// Returns an order of which the caller is the buyer, the merchant or the merchant's staff.
    async fn order_visible_to(&self, caller: AccountId, id: u64) -> Result<Order> {
        match self.chain.mall(Query::Order { id, party: None }).await? {
            Some(WholeOrder { order, .. })
                if order.buyer == caller || self.may_act_for(caller, order.merchant).await? =>
            {
                Ok(order)
            }
            _ => Err(mail_error(
                MailCode::NotFound,
                "you have no order with this number",
                "check the number and the key",
            )),
        }
    }

    /// Returns an account's daily quota of writes.
    ///
    /// Fails for a non-member that has not registered a reader key. Registering costs a fee or uses
    /// an allowance, so nobody can get more quota for free by generating accounts.
    async fn daily_write_quota(&self, account: AccountId) -> Result<u32> {
        match self.query_member(account).await? {
            Some(Member {
                status: Status::Active,
                ..
            }) => Ok(MAX_DAILY_WRITES_PER_MEMBER),
            Some(_) => Ok(MAX_DAILY_WRITES_PER_ACCOUNT),
            None if self.chain.table_entry(&READERS, &account).await?.is_some() => {
                Ok(MAX_DAILY_WRITES_PER_ACCOUNT)
            }
            None => Err(mail_error(
                MailCode::NotRegistered,
                "your account has not turned messages on",
                "run `wmall message register`",
            )),
        }
    }

    async fn send(&self, caller: AccountId, envelope: &Envelope) -> Result<()> {
        let Header {
            chain,
            from,
            to,
            author,
            order,
            sent_ms,
        } = envelope.header;
        if !envelope.is_valid() || chain.0 != self.chain.genesis().id().0.0 || from == to {
            return Err(invalid_input_error(
                "the message is malformed, for another chain, or to its own sender",
            ));
        }
        if author != caller || !self.chain.signs_for(&envelope.key.0, &author).await? {
            return Err(denied_error("the message is not signed by the caller"));
        }

        let order = if order == 0 {
            None
        } else {
            Some(self.order_visible_to(caller, order).await?)
        };
        let may_write_directly = order.is_none() && self.manages(caller, from).await?;
        let parties_match_thread = order.as_ref().map_or(may_write_directly, |order| {
            [from, to]
                == if caller == order.buyer {
                    [order.buyer, order.merchant]
                } else {
                    [order.merchant, order.buyer]
                }
        });
        if !parties_match_thread {
            return Err(denied_error(
                "the sender or the recipient does not belong to this thread",
            ));
        }

        let copies = |owner: AccountId, other: AccountId| {
            let thread = order
                .as_ref()
                .map_or(Thread::With(other), |order| Thread::Order(order.id));
            let staff_folder = order
                .as_ref()
                .filter(|order| order.merchant == owner)
                .map(|_| Folder::Shop);
            let folders = [Folder::All, Folder::Thread(thread)]
                .into_iter()
                .chain(staff_folder);
            Vec::from_iter(folders.map(|folder| folder.message_object_name(&owner, envelope)))
        };
        let received = copies(to, from);
        let sent = copies(from, to);

        let exist = try_join_all(
            received
                .iter()
                .chain(&sent)
                .map(|name| self.boxes.object_exists(name)),
        )
        .await?;
        if !exist.contains(&false) {
            return Ok(());
        }

        // Reject a message whose timestamp is far from now. This also stops a sender from resending
        // an old message to recreate its stored copies as they expire.
        if sent_ms.abs_diff(now_ms()) > MAX_CLOCK_SKEW_MS {
            return Err(invalid_input_error(
                "the message's time is more than ten minutes off; seal it again",
            ));
        }

        // If any copy exists, an earlier attempt has already passed the rules and the quotas.
        if !exist.contains(&true) {
            self.apply_consent_rules_and_quotas(from, to, order.is_some())
                .await?;
        }

        // Write the recipient's copies first, so that the sender never sees a message that the
        // recipient lacks.
        for names in [received, sent] {
            try_join_all(
                names
                    .iter()
                    .map(|name| self.boxes.write_json(name, envelope, Condition::Absent)),
            )
            .await?;
        }
        Ok(())
    }

    /// Applies the recipient's rules and the quotas. Also makes the sender follow the recipient, if
    /// a reply would otherwise be rejected.
    async fn apply_consent_rules_and_quotas(
        &self,
        from: AccountId,
        to: AccountId,
        has_order: bool,
    ) -> Result<()> {
        let (_, quota, contacts, sender_contacts) = tokio::try_join!(
            self.boxes.message_lifetime_ms(),
            self.daily_write_quota(from),
            self.boxes.contacts(&to),
            self.boxes.contacts(&from)
        )?;

        if !has_order
            && self
                .query_member(from)
                .await?
                .is_some_and(|member| member.status != Status::Active)
        {
            return Err(mail_error(
                MailCode::Denied,
                "a suspended or revoked member can write only about orders",
                "ask the council",
            ));
        }

        contacts
            .check_accepts_sender(&from, has_order || self.needs_no_consent(from, to).await?)?;
        if sender_contacts.blocked.contains(&to) {
            return Err(mail_error(
                MailCode::Blocked,
                "you have blocked this account",
                "unblock it first, so that it can reply",
            ));
        }

        self.boxes
            .spend_quota(format!("{from}-{to}"), MAX_DAILY_MESSAGES_PER_RECIPIENT)
            .await?;
        self.boxes.spend_quota(from, quota).await?;

        if has_order
            || sender_contacts
                .check_accepts_sender(&to, self.needs_no_consent(to, from).await?)
                .is_ok()
        {
            return Ok(());
        }
        self.boxes.set_relation(&from, to, Relation::Follow).await
    }

    /// Returns whether `from` may write to `to` without being followed.
    async fn needs_no_consent(&self, from: AccountId, to: AccountId) -> Result<bool> {
        let customer = Query::Customer {
            merchant: from,
            buyer: to,
        };
        Ok(self.query_member(to).await?.is_some()
            || self
                .chain
                .mall::<Option<ShopCustomer>>(customer)
                .await?
                .is_some()
            || self.is_arbiter(from).await? && self.has_dispute(to).await?)
    }

    async fn is_arbiter(&self, account: AccountId) -> Result<bool> {
        Ok(self.query_member(account).await?.is_some_and(|member| {
            member.roles.contains(&Role::Arbiter) && member.status == Status::Active
        }))
    }

    async fn has_dispute(&self, buyer: AccountId) -> Result<bool> {
        let newest: Vec<Order> = self
            .chain
            .mall(Query::Purchases {
                buyer,
                before: None,
            })
            .await?;
        Ok(newest
            .iter()
            .any(|order| order.state == OrderState::Disputed))
    }

    /// Stores a message of a disputed order for an arbiter. Each caller's copy has its own object
    /// name, so that nobody can replace another caller's disclosure.
    async fn disclose(
        &self,
        caller: AccountId,
        party: AccountId,
        arbiter: AccountId,
        envelope: &Envelope,
    ) -> Result<()> {
        let order = self.order_visible_to(party, envelope.header.order).await?;
        let thread = Folder::Thread(Thread::Order(order.id));
        if order.state != OrderState::Disputed || !self.is_arbiter(arbiter).await? {
            return Err(mail_error(
                MailCode::NotDisputed,
                "only the thread of a disputed order can be disclosed, and only to an arbiter",
                "dispute the order first; `wmall member ls` lists the arbiters",
            ));
        }
        if !envelope.is_valid()
            || !self
                .boxes
                .object_exists(&thread.message_object_name(&party, envelope))
                .await?
        {
            return Err(invalid_input_error(
                "this message is not in the order's thread",
            ));
        }

        self.boxes
            .spend_quota(format!("{party}-disclosures"), MAX_DAILY_WRITES_PER_MEMBER)
            .await?;
        for folder in [thread, Folder::All] {
            self.boxes
                .write_json(
                    &folder.disclosed_copy_object_name(&arbiter, envelope, caller),
                    envelope,
                    Condition::None,
                )
                .await?;
        }
        Ok(())
    }

    async fn put_address(
        &self,
        buyer: AccountId,
        merchant: AccountId,
        data: Vec<u8>,
    ) -> Result<()> {
        let shop = self.chain.shop(&merchant).await?;
        let bucket = shop.terms.address_bucket;
        if !shop.is_open || bucket == self.boxes.bucket.as_str() {
            return Err(invalid_input_error(
                "the shop is closed, or needs a bucket for addresses other than the mailbox's",
            ));
        }

        let delivery = Delivery {
            bucket,
            digest: FileHash(blake3::hash(&data).into()),
        };
        let file = AddressFile::cited(buyer, &delivery, data).map_err(invalid_input_error)?;

        // A buyer that holds no assets must be a member or have registered a reader key. `quota` is
        // called only because it fails for any other account.
        if self.chain.holdings(&buyer).await?.0.is_empty() {
            self.daily_write_quota(buyer).await?;
        }
        match self
            .boxes
            .spend_quota(format!("{buyer}-addresses"), MAX_DAILY_WRITES_PER_ACCOUNT)
            .await
        {
            // Ignore `BadConfig`, which a full mail bucket causes when the quota counter is
            // written. The address goes to another bucket, and customers must still be able to
            // order.
            Err(failed) if failed.kind() != Some(MailCode::BadConfig) => Err(failed),
            _ => Ok(self.boxes.store.put_address(&file).await?),
        }
    }
}
