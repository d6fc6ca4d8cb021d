//! The private module: readers' keys, collections, and commitments to private records. The records themselves are
//! encrypted files in the store.

mod action;
mod error;
mod execute;
mod query;
mod state;

pub use self::action::Act;
pub(crate) use self::error::Error;
use self::execute::{create_collection, register_reader_key, set_collection_member};
use self::query::Query;
#[doc(hidden)]
pub use self::query::RecordId;
pub use self::state::{
    COLLECTIONS, Collection, MAX_MEMBERS, PrivateRecord, READERS, RECORDS, commitment,
    record_position,
};
use crate::keys::KeyReplaced;
use crate::modules::prelude::*;

pub(crate) struct Private;

impl Module for Private {
    const NUMBER: u16 = PRIVATE_MODULE;
    const NAME: &'static str = "private";
    const SINCE: u16 = 3;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] = &[&READERS, &COLLECTIONS, &RECORDS];

    type Act = Act;
    type Due = NoScheduledAction;
    type Event = ();
    type Query = Query;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        let sender = context.sender;
        let time_ms = context.time.0;

        match act {
            Act::Register { key } => register_reader_key(context, &sender, &key)?,
            Act::Create { collection, bucket } => create_collection(context, &collection, bucket)?,
            Act::SetMember {
                collection,
                account,
                is_member,
            } => set_collection_member(context, &collection, account, is_member)?,
            Act::Commit { collection, id } => {
                let Collection {
                    number, members, ..
                } = context
                    .get(&COLLECTIONS, &collection)
                    .ok_or(Error::UnknownRecord)?;

                let at = record_position(number, &id);
                match context.get(&RECORDS, &at) {
                    _ if !members.contains(&sender) => {
                        return Err(context.reject(
                            Error::NotAllowed.into(),
                            "only a member of the collection can add a record",
                        ));
                    }
                    Some(known) if (known.id, known.author) == (id, sender) => {}
                    Some(_) => return Err(Error::NameTaken.into()),
                    None => context.put(
                        &RECORDS,
                        &at,
                        &PrivateRecord {
                            collection,
                            id,
                            author: sender,
                            time_ms,
                            purged_ms: None,
                        },
                    ),
                }
            }
            Act::Purge { collection, id } => {
                let Collection { number, owner, .. } = context
                    .get(&COLLECTIONS, &collection)
                    .ok_or(Error::UnknownRecord)?;
                let at = record_position(number, &id);
                let record = context
                    .get(&RECORDS, &at)
                    .filter(|record| record.id == id)
                    .ok_or(Error::UnknownRecord)?;
                if ![owner, record.author].contains(&sender) {
                    return Err(context.reject(
                        Error::NotAllowed.into(),
                        "only its author or the owner can purge a record",
                    ));
                }

                context.put(
                    &RECORDS,
                    &at,
                    &PrivateRecord {
                        purged_ms: record.purged_ms.or(Some(time_ms)),
                        ..record
                    },
                );
            }
        }
        Ok(())
    }

    /// Replaces a registered reader key when its account's key is replaced, or deletes it if the
    /// notice has no new reader key.
    fn serve(caller: u16, request: &[u8], context: &mut Context<'_, '_>) -> Outcome {
        let KeyReplaced {
            account,
            reader_key,
            ..
        } = KeyReplaced::from_request(caller, request)?;
        match context.get(&READERS, &account).and(reader_key) {
            Some(key) => register_reader_key(context, &account, &key)?,
            None => context.delete(&READERS, &account),
        }
        Ok(())
    }
}
