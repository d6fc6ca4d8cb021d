//! An account's mailbox: seals and opens messages on this machine, and keeps them at the service.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::Mutex;
use wmall_chain_api::{AddressSecret, Hex, KeyFile};
use wmall_chain_runtime::mall::{Order, SHOPS};
use wmall_chain_runtime::private::{Act, READERS};
use wmall_chain_runtime::queries;
use wmall_client::{AddressFile, ChainClient, ReaderId, ReaderKey};
use wmall_ledger::{AccountId, Body};

use crate::envelope::{Ciphertext, Envelope, Header};
use crate::error::{MailCode, MailError, Result, mail_error};
use crate::protocol::{Call, Contacts, EnvelopePage, Relation, Thread};
use crate::remote::ServiceUrl;

/// The age at which a session is renewed. A session expires after five minutes.
const SESSION_RENEWAL_AGE: Duration = Duration::from_secs(240);
/// Maximum number of pages of an order's messages that one call of `disclose` forwards to an
/// arbiter.
const MAX_DISCLOSURE_PAGES: usize = 200;

/// A decrypted message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct Letter {
    /// The message's id.
    pub id: Hex,
    /// The sender.
    pub from: AccountId,
    /// The recipient.
    pub to: AccountId,
    /// The account that wrote the message: the sender itself, or one of its staff.
    pub author: AccountId,
    /// The order that the message is about, if any.
    pub order: Option<u64>,
    /// When the message was sent, in milliseconds since the Unix epoch.
    pub sent_ms: u64,
    /// The text, which can contain control characters. Null if it was sealed to a key that the
    /// reader does not have.
    pub text: Option<String>,
    /// Whether the key that signed the message is authorised to sign for the sender, or was
    /// authorised when the message was sent. If not, the key was replaced or the message is forged.
    pub is_verified: bool,
}

/// A page of messages, newest first.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Letters {
    /// The messages.
    pub letters: Vec<Letter>,
    /// The cursor for the next page, or `None` on the last page.
    pub next: Option<String>,
}

/// An account's mailbox. All methods fail with a [`MailError`].
///
/// ```no_run
/// # async fn example(chain: &wmall_client::ChainClient, key: &wmall_chain_api::KeyFile) -> Result<(), Box<dyn std::error::Error>> {
/// use wmall_mail::{Mailbox, Thread};
///
/// let service = "https://explorer.example.net".parse()?;
/// let mailbox = Mailbox::new(&service, chain, key);
/// mailbox.send(&mailbox.seal(Thread::Order(7), "Please ring twice.").await?).await?;
/// let newest = mailbox.read(None, None).await?.letters;
/// # Ok(()) }
/// ```
pub struct Mailbox<'a> {
    service: &'a ServiceUrl,
    chain: &'a ChainClient,
    key: &'a KeyFile,
    account: AccountId,
    keys: Vec<ReaderKey>,
    session: Mutex<Option<(String, Instant)>>,
}

fn no_reader_key_error() -> MailError {
    mail_error(
        MailCode::NoReaderKey,
        "the recipient has not turned messages on",
        "it runs `wmall message register`, or opens Messages in its wallet",
    )
}

impl<'a> Mailbox<'a> {
    /// Opens the mailbox of the key's account. Sign-in happens on the first call.
    pub fn new(service: &'a ServiceUrl, chain: &'a ChainClient, key: &'a KeyFile) -> Self {
        let mut keys = Vec::from_iter(key.lineage().map(|key| ReaderKey::of_account(&key)));
        keys.extend(AddressSecret::all_of(key).iter().map(ReaderKey::of_shop));
        Self {
            service,
            chain,
            key,
            account: key.account(),
            keys,
            session: Mutex::default(),
        }
    }

    /// Makes the mailbox act as a shop's staff, in the threads of the shop's orders. Reading those
    /// threads needs the shop's address secret.
    #[must_use]
    pub fn for_shop(mut self, merchant: AccountId, secret: Option<&AddressSecret>) -> Self {
        self.account = merchant;
        self.keys.extend(secret.map(ReaderKey::of_shop));
        self
    }

    /// Returns the transaction body that publishes the account's public reader key on the chain.
    /// Other accounts use that key to encrypt their messages to this account.
    pub fn registration(key: &KeyFile) -> Body {
        Act::Register {
            key: ReaderKey::of_account(key).id().bytes(),
        }
        .body()
    }

    async fn session_token(&self) -> Result<String> {
        let mut session = self.session.lock().await;
        if let Some((token, _)) = session
            .as_ref()
            .filter(|(_, since)| since.elapsed() < SESSION_RENEWAL_AGE)
        {
            return Ok(token.clone());
        }

        let config = self.service.config().await?;
        if config.chain.0 != self.chain.genesis().id().0.0 {
            return Err(mail_error(
                MailCode::BadConfig,
                "the mailbox service belongs to another chain",
                "check its URL",
            ));
        }

        Ok(session
            .insert((
                self.service.sign_in(&config, self.key).await?,
                Instant::now(),
            ))
            .0
            .clone())
    }

    /// Makes a call, and retries once with a new session after a temporary error or a denial,
    /// because a restarted service has lost its sessions. Every call is safe to repeat.
    async fn call<T: DeserializeOwned>(&self, call: Call) -> Result<T> {
        match self.service.call(&self.session_token().await?, &call).await {
            Err(failed) if failed.is_temporary() || failed.kind() == Some(MailCode::Denied) => {
                *self.session.lock().await = None
            }
            result => return result,
        }
        self.service.call(&self.session_token().await?, &call).await
    }

    async fn reader_key_of(&self, account: &AccountId) -> Result<Option<ReaderId>> {
        Ok(self
            .chain
            .latest_entry(&READERS, account)
            .await?
            .and_then(ReaderId::new))
    }

    /// Encrypts a text of 1 to 4,096 bytes for the parties of a thread, whose public keys are read
    /// from the chain with proofs. The service accepts the envelope for ten minutes.
    pub async fn seal(&self, thread: Thread, text: &str) -> Result<Envelope> {
        let author = self.key.account();
        let config = self.service.config().await?;
        let mut header = Header {
            chain: config.chain,
            from: self.account,
            to: author,
            author,
            order: 0,
            sent_ms: config.time_ms,
        };

        let mut readers = vec![ReaderKey::of_account(self.key).id()];
        let mut others = Vec::new();
        match thread {
            Thread::With(other) => {
                header.to = other;
                others.push(other);

                // A shop's managers read with its address secret.
                for party in [other, self.account]
                    .into_iter()
                    .filter(|party| *party != author)
                {
                    let shop = self.chain.latest_entry(&SHOPS, &party).await?;
                    readers.extend(shop.and_then(|shop| ReaderId::new(shop.terms.address_key)));
                }
            }
            Thread::Order(id) => {
                let Order {
                    buyer, merchant, ..
                } = self.chain.mall_order(id).await?.order;
                let shop_reader = self
                    .chain
                    .latest_entry(&SHOPS, &merchant)
                    .await?
                    .and_then(|shop| ReaderId::new(shop.terms.address_key));

                header.order = id;
                [header.from, header.to] = if author == buyer {
                    [buyer, merchant]
                } else {
                    [merchant, buyer]
                };
                others.extend(
                    shop_reader
                        .is_none()
                        .then_some(merchant)
                        .into_iter()
                        .chain([buyer]),
                );
                readers.extend(shop_reader);
            }
        }

        for other in others {
            if other == author {
                continue;
            }
            readers.push(
                self.reader_key_of(&other)
                    .await?
                    .ok_or_else(no_reader_key_error)?,
            );
        }

        // A manager that writes to another shop has no room for its own copy, and reads that of its shop.
        let excess = readers.len().saturating_sub(crate::envelope::MAX_READERS);
        Envelope::seal(header, text, self.key, &readers[excess..])
    }

    /// Stores a message durably for both parties.
    pub async fn send(&self, envelope: &Envelope) -> Result<()> {
        self.call(Call::Send(envelope.clone()))
            .await
            .map_err(|failed| match failed.is_temporary() {
                true => MailError {
                    reason: format!("{failed}; the message may have arrived"),
                    hint: "read the thread before you send it again".into(),
                    ..failed
                },
                false => failed,
            })
    }

    async fn fetch_page(
        &self,
        thread: Option<Thread>,
        after: Option<String>,
    ) -> Result<EnvelopePage> {
        let mut page: EnvelopePage = self
            .call(Call::List {
                account: self.account,
                thread,
                after,
            })
            .await?;

        // The service is not trusted to list the right thread. A misplaced message could otherwise
        // be disclosed to an arbiter.
        page.envelopes
            .retain(|Envelope { header, .. }| match thread {
                Some(Thread::Order(id)) => header.order == id,
                Some(Thread::With(other)) => {
                    header.order == 0 && [header.from, header.to].contains(&other)
                }
                None => true,
            });
        page.envelopes.retain(|envelope| {
            envelope.is_valid()
                && (envelope.header.order > 0
                    || [envelope.header.from, envelope.header.to].contains(&self.account))
        });
        Ok(page)
    }

    /// Returns up to 50 messages of one thread, or of all threads. Pass the previous page's `next`
    /// as `after` to continue.
    pub async fn read(&self, thread: Option<Thread>, after: Option<String>) -> Result<Letters> {
        let EnvelopePage { envelopes, next } = self.fetch_page(thread, after).await?;

        let mut signers = BTreeMap::new();
        let mut letters = Vec::<Letter>::new();
        for envelope in envelopes {
            let Header {
                from,
                to,
                author,
                order,
                sent_ms,
                ..
            } = envelope.header;
            let id = envelope.id();

            let signer = (from, author, envelope.key.0);
            let is_verified = match signers.get(&signer) {
                Some(known) => *known,
                None => {
                    self.chain
                        .run_query(queries::SignsFor {
                            account: from,
                            author,
                            key: envelope.key.0,
                        })
                        .await?
                }
            };
            signers.insert(signer, is_verified);
            let is_current =
                is_verified && envelope.header.chain.0 == self.chain.genesis().id().0.0;
            let is_verified = is_current || self.was_key_authorized_when_sent(&envelope).await?;

            // Merge duplicates: both parties can disclose the same message to an arbiter.
            let text = letters
                .pop_if(|last| last.id == id)
                .and_then(|last| last.text)
                .or_else(|| envelope.open(&self.keys));
            letters.push(Letter {
                id,
                from,
                to,
                author,
                order: (order > 0).then_some(order),
                sent_ms,
                text,
                is_verified,
            });
        }

        Ok(Letters { letters, next })
    }

    /// Whether the key that signed a message was authorised for its sender when the message was
    /// sent. The message may be from this chain, or from an earlier chain that this one continues.
    async fn was_key_authorized_when_sent(&self, envelope: &Envelope) -> Result<bool> {
        let Header {
            chain,
            from,
            author,
            sent_ms,
            ..
        } = envelope.header;
        let query = queries::SignedFor {
            account: from,
            author,
            key: envelope.key.0,
            at_ms: sent_ms,
        };

        let was_signed = self.chain.run_query_if_supported(query).await? == Some(true);
        Ok(was_signed && self.chain.lineage().await?.contains(&chain.0))
    }

    /// Discloses the existing messages of a disputed order to an arbiter, and returns how many were
    /// disclosed. Skips messages that this mailbox cannot open.
    pub async fn disclose(&self, order: u64, arbiter: AccountId) -> Result<u64> {
        let reader = self
            .reader_key_of(&arbiter)
            .await?
            .ok_or_else(no_reader_key_error)?;

        let mut count = 0;
        let mut after = None;
        for _ in 0..MAX_DISCLOSURE_PAGES {
            let EnvelopePage { envelopes, next } =
                self.fetch_page(Some(Thread::Order(order)), after).await?;
            for envelope in envelopes {
                let Some(envelope) = envelope.reencrypted_for(&self.keys, reader) else {
                    continue;
                };
                self.call::<()>(Call::Disclose {
                    account: self.account,
                    arbiter,
                    envelope,
                })
                .await?;
                count += 1;
            }
            let Some(next) = next else { break };
            after = Some(next);
        }

        Ok(count)
    }

    /// Returns whom the key's account follows and blocks.
    pub async fn contacts(&self) -> Result<Contacts> {
        self.call(Call::Contacts).await
    }

    /// Follows or blocks an account, or stops doing so.
    pub async fn relate(&self, other: AccountId, relation: Relation) -> Result<()> {
        self.call(Call::Relate { other, relation }).await
    }

    /// Returns up to 1,000 followers, starting after the account `after`.
    pub async fn followers(&self, after: Option<AccountId>) -> Result<Vec<AccountId>> {
        self.call(Call::Followers { after }).await
    }

    /// Stores a delivery address for a shop. Do this before placing its order.
    pub async fn put_address(&self, merchant: AccountId, address: &AddressFile) -> Result<()> {
        self.call(Call::PutAddress {
            merchant,
            data: address.bytes().into(),
        })
        .await
    }

    /// Returns the encrypted delivery address of an order, or `None` if the order has none or it
    /// has been deleted.
    pub async fn address(&self, order: &Order) -> Result<Option<AddressFile>> {
        let sealed: Option<Ciphertext> = self.call(Call::Address { order: order.id }).await?;
        let file = sealed
            .zip(order.delivery.as_ref())
            .map(|(sealed, cited)| AddressFile::cited(order.buyer, cited, sealed.0));
        file.transpose()
            .map_err(|why| mail_error(MailCode::Corrupt, why, "reject the order"))
    }

    /// Deletes the address of an order that is shipped or finished. Returns false if it was not stored.
    pub async fn forget_address(&self, order: u64) -> Result<bool> {
        self.call(Call::ForgetAddress { order }).await
    }
}
