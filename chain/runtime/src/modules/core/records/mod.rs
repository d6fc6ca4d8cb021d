//! The records module: publishes data to the subscribers of a topic. The data is stored in blocks only, not
//! in the state.

mod action;

use self::action::Recorded;
pub use self::action::{MAX_DATA, MAX_TOPIC, Record};
use crate::modules::prelude::*;

pub(crate) struct RecordsModule;

impl Module for RecordsModule {
    const NUMBER: u16 = RECORDS_MODULE;
    const NAME: &'static str = "records";
    const SINCE: u16 = 1;
    const HAS_TOPICS: bool = true;

    type Act = Record;
    type Due = NoScheduledAction;
    type Event = Recorded;
    type Query = NoQuery;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(Record { topic, data }: Record, context: &mut Context<'_, '_>) -> Outcome {
        if !(1..=MAX_TOPIC).contains(&topic.len()) {
            let reason = format!(
                "the topic has {} bytes, but must have 1 to {MAX_TOPIC}",
                topic.len()
            );
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }
        if data.len() > MAX_DATA {
            let reason = format!(
                "the record has {} bytes, but the limit is {MAX_DATA}",
                data.len()
            );
            return Err(context.reject(Code::OutOfBounds, reason).into());
        }

        context.emit(
            topic,
            encode(&Recorded {
                transaction: context.id,
            }),
        );
        Ok(())
    }
}
