//! Actions of the currencies module, and their descriptions.

use super::state::{Currency, RATE_DECIMALS};
use crate::modules::prelude::*;

/// The exchange rate of one currency, as a reporter posts it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
pub struct ReportedRate {
    /// The currency's code.
    pub currency: String,
    /// The value of one unit of the currency, in 0.000000000001 POINT.
    #[serde(with = "Decimal")]
    pub price: u64,
}

/// An action of the currencies module. All but `Post` are decisions of the council.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "CurrenciesAction")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants' descriptions cover their fields")]
pub enum Act {
    /// Names the currency of POINT. Its code cannot change once another currency is listed.
    Name(Currency),
    /// Lists a currency that members may use, or changes how it is shown.
    List(Currency),
    /// Replaces the reporters, who post exchange rates: 3 to 9 accounts, or none.
    SetReporters { accounts: Vec<AccountId> },
    /// A reporter posts the rates that its source published at `as_of_ms`.
    Post {
        as_of_ms: u64,
        rates: Vec<ReportedRate>,
    },
    /// Stops using a currency, for example because nobody quotes it any more. Merchants' rates in it
    /// are converted to POINT at the last reported rate. Listing it again undoes the rest.
    Retire { currency: String },
}

impl Act {
    /// Encodes the action as a transaction body.
    pub fn body(&self) -> Body {
        encode_action_body(CURRENCIES_MODULE, self)
    }
}

fn describe_rate(ReportedRate { currency, price }: &ReportedRate) -> Message {
    let price = Part::Quantity {
        units: *price,
        decimals: RATE_DECIMALS,
        unit: "POINT".into(),
    };
    message!("{currency} at {price}", currency, price)
}

impl Action for Act {
    fn describe(&self, _: Option<&Receipt>) -> Description {
        let with_format = |sentence: Description, currency: &Currency| {
            sentence
                .note("symbol", &currency.symbol)
                .note("decimals", currency.decimals)
        };

        match self {
            Self::Name(currency) => with_format(
                say!("Set the currency of POINT to {code}", code = &currency.code),
                currency,
            ),
            Self::List(currency) => with_format(
                say!("[List|Listed] the currency {code}", code = &currency.code),
                currency,
            ),
            Self::Retire { currency } => {
                say!("[Retire|Retired] the currency {code}", code = currency)
            }
            Self::SetReporters { accounts } if accounts.is_empty() => {
                say!("[Remove|Removed] all reporters of exchange rates")
            }
            Self::SetReporters { accounts } => say!(
                "Set the reporters of exchange rates to {all}",
                all = Part::list(accounts)
            ),
            Self::Post { as_of_ms, rates } => say!(
                "[Post|Posted] the exchange rates of {time}: {all}",
                time = Time(*as_of_ms),
                all = Part::list(rates.iter().map(describe_rate))
            ),
        }
    }

    fn named(self) -> Vec<AccountId> {
        match self {
            Self::SetReporters { accounts } => accounts,
            _ => Vec::new(),
        }
    }

    fn visibility(&self) -> Option<Visibility> {
        Some(Visibility {
            audience: Audience::Everyone,
            is_batch: false,
        })
    }

    fn electorate(&self) -> Option<Electorate> {
        (!matches!(self, Self::Post { .. })).then_some(Electorate::Seats)
    }

    fn since(&self) -> u16 {
        match self {
            Self::Retire { .. } => 6,
            _ => 0,
        }
    }

    fn is_appointed_duty(&self) -> bool {
        matches!(self, Self::Post { .. })
    }

    fn is_protective(&self) -> bool {
        matches!(self, Self::SetReporters { accounts } if accounts.is_empty())
    }
}
