//! Executes the actions of the private module.

use super::error::Error;
use super::state::{COLLECTION_COUNT, COLLECTIONS, Collection, MAX_MEMBERS, READERS};
use crate::modules::prelude::*;

pub(super) fn create_collection(
    context: &mut Context<'_, '_>,
    name: &String,
    bucket: String,
) -> Outcome {
    let is_name = is_valid_text(name, 64)
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    require(
        context,
        is_name,
        "a collection's name has 1 to 64 lowercase letters, digits and hyphens",
    )?;
    require(
        context,
        is_valid_text(&bucket, 63),
        "a bucket's name has 1 to 63 bytes",
    )?;

    let owner = context.sender;
    let number = context.get(&COLLECTION_COUNT, &()).unwrap_or(0);
    context.get(&READERS, &owner).ok_or(Error::NoReaderKey)?;
    if let Some(known) = context.get(&COLLECTIONS, name) {
        return if (known.owner, known.bucket) == (owner, bucket) {
            Ok(())
        } else {
            Err(context.reject(
                Error::NameTaken.into(),
                "a collection with this name exists",
            ))
        };
    }

    context.put(
        &COLLECTION_COUNT,
        &(),
        &number.checked_add(1).ok_or(Code::Overflow)?,
    );
    context.put(
        &COLLECTIONS,
        name,
        &Collection {
            number,
            owner,
            bucket,
            members: vec![owner],
        },
    );
    Ok(())
}

pub(super) fn set_collection_member(
    context: &mut Context<'_, '_>,
    name: &String,
    account: AccountId,
    is_member: bool,
) -> Outcome {
    let mut collection = context
        .get(&COLLECTIONS, name)
        .ok_or(Error::UnknownRecord)?;
    if collection.owner != context.sender {
        return Err(context.reject(
            Error::NotAllowed.into(),
            "only the collection's owner can choose its members",
        ));
    }
    require(
        context,
        is_member || account != collection.owner,
        "the owner cannot be removed",
    )?;

    if !is_member {
        collection.members.retain(|member| *member != account);
    } else if !collection.members.contains(&account) {
        context.get(&READERS, &account).ok_or(Error::NoReaderKey)?;
        require(
            context,
            collection.members.len() < MAX_MEMBERS,
            "a collection has at most 64 members",
        )?;
        collection.members.push(account);
        context.appoint(account);
    }

    context.put(&COLLECTIONS, name, &collection);
    Ok(())
}

/// The execution cost charged for validating a reader's encryption key.
const KEY_VALIDATION_WORK_COST: u64 = 4096;

pub(super) fn register_reader_key(
    context: &mut Context<'_, '_>,
    account: &AccountId,
    key: &[u8; 32],
) -> Outcome {
    context.charge(KEY_VALIDATION_WORK_COST);
    require(
        context,
        wmall_proofs::is_encryption_key(key),
        "nothing can be encrypted to this key",
    )?;
    context.put(&READERS, account, key);
    Ok(())
}
