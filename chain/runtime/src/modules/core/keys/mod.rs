//! The keys module: replaces an account's signing keys.

mod action;

pub use self::action::SetKeys;
use crate::modules::prelude::*;

pub(crate) struct Keys;

impl Module for Keys {
    const NUMBER: u16 = KEYS_MODULE;
    const NAME: &'static str = "keys";
    const SINCE: u16 = 1;

    type Act = SetKeys;
    type Due = NoDue;
    type Event = ();
    type Query = NoQuery;
    type Section = NoSection;

    fn run(SetKeys { keys, threshold }: SetKeys, context: &mut Context<'_, '_>) -> Outcome {
        context.set_keys(keys, threshold).map_err(|_| Code::BadKeys.into())
    }
}
