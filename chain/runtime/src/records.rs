//! Data that the chain keeps in its blocks, for those who follow a topic. The state has none of it.

use std::fmt;

use bincode::{Decode, Encode};
use wmall_ledger::{Body, Context, decode};

use crate::{Code, Module, body};

/// The most bytes of a record.
pub const MAX_DATA: usize = 64 << 10;
/// The most bytes of a topic.
pub const MAX_TOPIC: usize = 64;

/// A record.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Record {
    /// 1 to [`MAX_TOPIC`] bytes.
    pub topic: String,
    /// At most [`MAX_DATA`] bytes.
    pub data: Vec<u8>,
}

impl Record {
    /// As the body of a transaction.
    pub fn body(&self) -> Body {
        body::<Records>(self)
    }

    /// The record of a transaction, if it is one.
    pub fn of(body: &Body) -> Option<Self> {
        (body.module == Records::NUMBER).then(|| decode(&body.payload).ok())?
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes under {:?}", self.data.len(), self.topic)
    }
}

pub(crate) struct Records;

impl Module for Records {
    const NUMBER: u16 = 2;
    type Act = Record;

    fn run(Record { topic, data }: Record, context: &mut Context<'_, '_>) -> Result<(), Code> {
        if !(1..=MAX_TOPIC).contains(&topic.len()) {
            let reason = format!("the topic has {} bytes, but must have 1 to {MAX_TOPIC}", topic.len());
            return Err(context.reject(Code::OutOfBounds, reason));
        }
        if data.len() > MAX_DATA {
            let reason = format!("the record has {} bytes, but the limit is {MAX_DATA}", data.len());
            return Err(context.reject(Code::OutOfBounds, reason));
        }
        // The data itself stands in the block. The event says where.
        context.emit(topic, context.id.0.to_vec());
        Ok(())
    }
}
