//! Result codes of the private module.

use crate::modules::prelude::*;

errors! {
    pub(crate) enum Error;
    NoReaderKey = 1900, "no_reader_key",
        "the account has no reader key",
        "it must run `wmall private register` first";
    UnknownRecord = 1901, "unknown_record",
        "there is no such collection or record",
        "check the collection's name and the record's id";
    NotAllowed = 1902, "not_allowed",
        "only a member can add a record, its author or the owner purge it, and the owner choose members",
        "sign with a key that has this right";
    NameTaken = 1903, "name_taken",
        "another collection has this name, or another record this id",
        "choose another name";
}
