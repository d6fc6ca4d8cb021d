//! The currencies module: the currency of POINT, and the exchange rates of other currencies.
//! docs/business/design/currencies.md describes the rules.

mod action;
mod error;
mod execute;
mod lookup;
mod parameters;
mod query;
mod rate;
mod state;

pub use self::action::{Act, ReportedRate};
use self::error::Error;
pub(crate) use self::lookup::{
    is_retired, last_rate, load_currency, missing_rate_error, reported_rate, valid_rate,
};
#[doc(hidden)]
pub use self::query::expiring_rates;
pub use self::query::{Overview, ReportedCurrency};
pub(crate) use self::rate::describe_in_currency;
pub use self::state::{
    Currency, CurrencyRate, FOREIGN_CURRENCIES, ForeignCurrency, Money, POINT_CURRENCY,
    RATE_DECIMALS, REPORTERS, Report,
};
use crate::modules::prelude::*;

pub(crate) struct Currencies;

impl Module for Currencies {
    const NUMBER: u16 = CURRENCIES_MODULE;
    const NAME: &'static str = "currencies";
    const SINCE: u16 = 5;
    const HAS_DECISIONS: bool = true;
    const PARAMETERS: &'static [ModuleParameter] = parameters::ALL;
    const ERRORS: &'static [ResultCode] = Error::ALL;
    const PUBLIC_TABLES: &'static [&'static dyn AnyTable] =
        &[&POINT_CURRENCY, &FOREIGN_CURRENCIES, &REPORTERS];

    type Act = Act;
    type Due = ();
    type Event = ();
    type Query = query::Query;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(act: Act, context: &mut Context<'_, '_>) -> Outcome {
        match act {
            Act::Post { as_of_ms, rates } => execute::post_rates(context, as_of_ms, rates)?,
            _ if context.sender != wmall_ledger::council() => return Err(Code::NotCouncil.into()),
            Act::Name(currency) => return execute::name_point_currency(context, &currency),
            Act::List(currency) => return execute::list_currency(context, currency),
            Act::SetReporters { accounts } => execute::set_reporters(context, accounts)?,
            Act::Retire { currency } => execute::retire_currency(context, &currency)?,
        }

        // A proposal's measure cannot call another module, so a scheduled action does.
        context.schedule_named(Priority::System, context.time, &(), encode(&()));
        Ok(())
    }

    /// Tells the exchange that exchange rates have changed.
    fn run_due((): (), context: &mut Context<'_, '_>) -> Outcome {
        call_module(context, EXCHANGE_MODULE, &())
    }
}
