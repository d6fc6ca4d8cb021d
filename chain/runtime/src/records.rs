//! The records module: publishes data to the subscribers of a topic. The data is stored in blocks only, not
//! in the state.

use std::fmt;

use bincode::{Decode, Encode};
use schemars::JsonSchema;
use serde::Serialize;
use wmall_ledger::json::Base64;
use wmall_ledger::{Body, Context, Reader, StateError, TransactionId, decode, encode};

use crate::codes::{Code, Failure};
use crate::module::{Module, NoDue, NoQuery, NoSection, body};

/// Maximum size of a record's data in bytes.
pub const MAX_DATA: usize = 64 << 10;
/// Maximum length of a topic in bytes.
pub const MAX_TOPIC: usize = 64;

/// Data to publish under a topic.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct Record {
    /// The topic, 1 to [`MAX_TOPIC`] bytes long.
    pub topic: String,
    /// The data, at most [`MAX_DATA`] bytes.
    #[serde(with = "Base64")]
    pub data: Vec<u8>,
}

impl Record {
    /// Encodes the record as a transaction body.
    pub fn body(&self) -> Body {
        body::<Records>(self)
    }

    /// Decodes a transaction body, or returns `None` if it is not a record.
    pub fn of(body: &Body) -> Option<Self> {
        (body.module == Records::NUMBER).then(|| decode(&body.payload).ok())?
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes under {:?}", self.data.len(), self.topic)
    }
}

/// The data of a record's event. The record's own data is already in the block.
#[derive(Encode, Decode, Serialize, JsonSchema)]
pub(crate) struct Recorded {
    transaction: TransactionId,
}

pub(crate) struct Records;

impl Module for Records {
    const NUMBER: u16 = 2;
    const NAME: &'static str = "records";
    const SINCE: u16 = 1;
    const HAS_TOPICS: bool = true;

    type Act = Record;
    type Due = NoDue;
    type Event = Recorded;
    type Query = NoQuery;
    type Response = ();
    type Section = NoSection;

    fn query(query: NoQuery, _: Reader<'_>) -> Result<(), StateError> {
        match query {}
    }

    fn describe(record: &Record) -> String {
        record.to_string()
    }

    fn needs_permit(_: &Record) -> bool {
        true
    }

    fn run(Record { topic, data }: Record, context: &mut Context<'_, '_>) -> Result<(), Failure> {
        if !(1..=MAX_TOPIC).contains(&topic.len()) {
            let reason = format!("the topic has {} bytes, but must have 1 to {MAX_TOPIC}", topic.len());
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }
        if data.len() > MAX_DATA {
            let reason = format!("the record has {} bytes, but the limit is {MAX_DATA}", data.len());
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }
        context.emit(topic, encode(&Recorded { transaction: context.id }));
        Ok(())
    }
}
