//! The private module: readers' keys, collections, and commitments to private records. The records themselves are
//! encrypted files in the store.

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use wmall_ledger::json::Hexadecimal;
use wmall_ledger::{AccountId, Body, Context, Position, Reader, StateError, Table, encode};

use crate::audience::Audience;
use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoSection, body, is_text, page, require};
use crate::point::{PAGE, position};

/// The X25519 key to which private records and hidden amounts are encrypted for an account.
pub const READERS: Table<AccountId, [u8; 32]> = Table::new(Private::NUMBER, "readers");
/// The collections, by name.
pub const COLLECTIONS: Table<String, Collection> = Table::new(Private::NUMBER, "collections");
/// The records, at [`record_position`].
pub const RECORDS: Table<Position, PrivateRecord> = Table::new(Private::NUMBER, "records");
const COUNT: Table<(), u32> = Table::new(Private::NUMBER, "count");

/// Maximum number of members of a collection.
pub const MAX_MEMBERS: usize = 64;
/// Work of checking a reader key.
const KEY_WORK: u64 = 4096;

pub(crate) const NO_READER: Failure = Failure(1900);
const UNKNOWN: Failure = Failure(1901);
const NOT_ALLOWED: Failure = Failure(1902);
const TAKEN: Failure = Failure(1903);

/// A group of accounts that share private records.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct Collection {
    /// Its number, which groups its records.
    pub number: u32,
    /// The account that chooses the members.
    pub owner: AccountId,
    /// The store's bucket that holds the files.
    pub bucket: String,
    /// Who may read and add records. The owner comes first.
    pub members: Vec<AccountId>,
}

/// What the chain knows of a private record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, JsonSchema)]
pub struct PrivateRecord {
    /// Name of its collection.
    pub collection: String,
    /// Its [`commitment`], which is also its id.
    #[serde(with = "Hexadecimal")]
    pub id: [u8; 32],
    /// The member that added it.
    pub author: AccountId,
    /// When it was added, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// When it was purged.
    pub purged_ms: Option<u64>,
}

/// Returns the commitment to a record. `salt` must be random, so that the content cannot be guessed.
pub fn commitment(
    chain: &[u8; 32],
    (collection, author): (&str, &AccountId),
    salt: &[u8; 32],
    content: &[u8],
) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_derive_key("wmall 2026 private record v1");
    hasher.update(&encode(&(chain, collection, author, salt))).update(content).finalize().into()
}

/// Returns a record's key in [`RECORDS`].
pub fn record_position(collection: u32, id: &[u8; 32]) -> Position {
    position(collection, id.first_chunk().copied().map_or(0, u128::from_be_bytes) >> 32)
}

/// An action of the private module.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "PrivateAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Publishes the sender's reader `key`.
    Register {
        #[serde(with = "Hexadecimal")]
        key: [u8; 32],
    },
    /// Creates a `collection` that the sender owns, with its files in `bucket`.
    Create { collection: String, bucket: String },
    /// As the owner, adds or removes a member.
    SetMember { collection: String, account: AccountId, is_member: bool },
    /// As a member, adds the record `id`. Adding it again has no effect.
    Commit {
        collection: String,
        #[serde(with = "Hexadecimal")]
        id: [u8; 32],
    },
    /// As the owner or the record's author, marks it as purged.
    Purge {
        collection: String,
        #[serde(with = "Hexadecimal")]
        id: [u8; 32],
    },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        body::<Private>(self)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "PrivateQuery")]
pub(crate) enum Query {
    /// Up to 256 records of the collection with this number, in the order of their ids, after an id.
    Records { collection: u32, after: Option<RecordId> },
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct RecordId(#[serde(with = "Hexadecimal")] [u8; 32]);

fn create(context: &mut Context<'_, '_>, name: &String, bucket: String) -> Result<(), Failure> {
    let is_name =
        is_text(name, 64) && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    require(context, is_name, "a collection's name has 1 to 64 lowercase letters, digits and hyphens")?;
    require(context, is_text(&bucket, 63), "a bucket's name has 1 to 63 bytes")?;
    let (owner, number) = (context.sender, context.get(&COUNT, &()).unwrap_or(0));
    context.get(&READERS, &owner).ok_or(NO_READER)?;
    if let Some(known) = context.get(&COLLECTIONS, name) {
        return if (known.owner, known.bucket) == (owner, bucket) {
            Ok(())
        } else {
            Err(context.reject(TAKEN, "a collection with this name exists"))
        };
    }
    context.put(&COUNT, &(), &number.checked_add(1).ok_or(Code::Overflow)?);
    context.put(&COLLECTIONS, name, &Collection { number, owner, bucket, members: vec![owner] });
    Ok(())
}

fn set_member(
    context: &mut Context<'_, '_>,
    name: &String,
    account: AccountId,
    is_member: bool,
) -> Result<(), Failure> {
    let mut collection = context.get(&COLLECTIONS, name).ok_or(UNKNOWN)?;
    if collection.owner != context.sender {
        return Err(context.reject(NOT_ALLOWED, "only the collection's owner can choose its members"));
    }
    require(context, is_member || account != collection.owner, "the owner cannot be removed")?;
    if !is_member {
        collection.members.retain(|member| *member != account);
    } else if !collection.members.contains(&account) {
        context.get(&READERS, &account).ok_or(NO_READER)?;
        require(context, collection.members.len() < MAX_MEMBERS, "a collection has at most 64 members")?;
        collection.members.push(account);
    }
    context.put(&COLLECTIONS, name, &collection);
    Ok(())
}

pub(crate) struct Private;

impl Module for Private {
    const NUMBER: u16 = 19;
    const NAME: &'static str = "private";
    const SINCE: u16 = 3;
    const ERRORS: &'static [(u16, &'static str)] = &[
        (NO_READER.0, "the account has no reader key; it must run `wmall private register` first"),
        (UNKNOWN.0, "there is no such collection or record"),
        (
            NOT_ALLOWED.0,
            "only a member can add a record, its author or the owner purge it, and the owner choose members",
        ),
        (TAKEN.0, "another collection has this name, or another record this id"),
    ];

    type Act = Act;
    type Due = NoDue;
    type Event = ();
    type Query = Query;
    type Response = Vec<PrivateRecord>;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        let (sender, time_ms) = (context.sender, context.time.0);
        match act {
            Act::Register { key } => {
                context.charge(KEY_WORK);
                require(
                    context,
                    wmall_proofs::is_encryption_key(&key),
                    "nothing can be encrypted to this key",
                )?;
                context.put(&READERS, &sender, &key);
            }
            Act::Create { collection, bucket } => create(context, &collection, bucket)?,
            Act::SetMember { collection, account, is_member } => {
                set_member(context, &collection, account, is_member)?
            }
            Act::Commit { collection, id } => {
                let Collection { number, members, .. } =
                    context.get(&COLLECTIONS, &collection).ok_or(UNKNOWN)?;
                let at = record_position(number, &id);
                match context.get(&RECORDS, &at) {
                    _ if !members.contains(&sender) => {
                        return Err(
                            context.reject(NOT_ALLOWED, "only a member of the collection can add a record")
                        );
                    }
                    Some(known) if (known.id, known.author) == (id, sender) => {}
                    Some(_) => return Err(TAKEN),
                    None => context.put(
                        &RECORDS,
                        &at,
                        &PrivateRecord { collection, id, author: sender, time_ms, purged_ms: None },
                    ),
                }
            }
            Act::Purge { collection, id } => {
                let Collection { number, owner, .. } =
                    context.get(&COLLECTIONS, &collection).ok_or(UNKNOWN)?;
                let at = record_position(number, &id);
                let record = context.get(&RECORDS, &at).filter(|record| record.id == id).ok_or(UNKNOWN)?;
                if ![owner, record.author].contains(&sender) {
                    return Err(
                        context.reject(NOT_ALLOWED, "only its author or the owner can purge a record")
                    );
                }
                context.put(
                    &RECORDS,
                    &at,
                    &PrivateRecord { purged_ms: record.purged_ms.or(Some(time_ms)), ..record },
                );
            }
        }
        Ok(())
    }

    fn describe(act: &Act) -> String {
        let hex = |id: &[u8; 32]| blake3::Hash::from_bytes(*id).to_hex();
        match act {
            Act::Register { .. } => "a reader key for its account".into(),
            Act::Create { collection, .. } => format!("the collection {collection:?}"),
            Act::SetMember { collection, account, is_member: true } => {
                format!("{account} added to {collection:?}")
            }
            Act::SetMember { collection, account, .. } => format!("{account} removed from {collection:?}"),
            Act::Commit { collection, id } => format!("private record {} in {collection:?}", hex(id)),
            Act::Purge { collection, id } => format!("private record {} purged from {collection:?}", hex(id)),
        }
    }

    fn audience(_: &Query) -> Audience {
        Audience::Everyone
    }

    fn query(
        Query::Records { collection, after }: Query,
        state: Reader<'_>,
    ) -> Result<Vec<PrivateRecord>, StateError> {
        let first = after
            .map_or(position(collection, 0).0, |id| record_position(collection, &id.0).0.saturating_add(1));
        let last = position(collection, u128::MAX).0;
        if first > last { Ok(Vec::new()) } else { page(state, &RECORDS, first..=last, PAGE) }
    }

    fn named(act: Act) -> Vec<AccountId> {
        if let Act::SetMember { account, .. } = act { vec![account] } else { Vec::new() }
    }
}
