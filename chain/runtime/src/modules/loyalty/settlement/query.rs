//! Queries of the settlement module.

use super::liability::{LIABILITIES, Liability, current_points_liability};
use super::sales::SALES_LINES;
use super::state::{
    DEPOSITS, DISPUTES, Deposit, Line, SHORTFALLS, STATEMENTS, Statement, statement_position,
};
use crate::members::MEMBERS;
use crate::modules::prelude::*;

/// Returns the names of the merchants whose shortfall is overdue, among the first 256 with a shortfall.
///
/// # Errors
///
/// Returns [`StateError`] if the state cannot be read.
pub fn overdue(state: Reader<'_>, now_ms: u64) -> Result<Vec<String>, StateError> {
    let short = read_page(
        state,
        &SHORTFALLS,
        0..=u32::MAX.into(),
        MAX_ITEMS_PER_QUERY_PAGE,
    )?;
    Ok(short
        .into_iter()
        .filter(|(_, by)| *by <= now_ms)
        .map(|(name, _)| name)
        .collect())
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schemars(rename = "SettlementQuery")]
pub(crate) enum Query {
    /// A merchant's deposit, with its open statement.
    Deposit(AccountId),
    /// Up to 256 closed statements of a merchant, starting at a period.
    Statements { merchant: AccountId, from: u32 },
    /// Up to 256 statements that wait for an arbiter. Further statements appear as these are
    /// decided.
    Disputes,
    /// The lines that a shop's closed orders will add to the open statement.
    Sales(AccountId),
    /// A merchant's outstanding points in the current statement period, and the POINT that its
    /// deposit must hold for them at the given time. Null before protocol 4.
    Liability { merchant: AccountId, at_ms: u64 },
    /// Like `liability`, but readable by anyone, with the movements set to 0.
    Cover { merchant: AccountId, at_ms: u64 },
    /// A merchant's points in a closed statement. Null if the statement closed before protocol 4.
    ClosedLiability { merchant: AccountId, period: u32 },
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(rename = "SettlementResponse")]
pub(crate) enum Response {
    Deposit(Option<Deposit>),
    Statements(Vec<Statement>),
    Sales(Vec<Line>),
    Liability(Option<Liability>),
}

impl ModuleQuery for Query {
    type Response = Response;

    fn audience(&self) -> Audience {
        match *self {
            Self::Cover { .. } | Self::Deposit(_) => Audience::Everyone,
            Self::Statements { merchant, .. }
            | Self::Sales(merchant)
            | Self::ClosedLiability { merchant, .. }
            | Self::Liability { merchant, .. } => Audience::Account(merchant),
            Self::Disputes => Audience::Governance,
        }
    }

    fn run(self, state: Reader<'_>) -> Result<Response, StateError> {
        // Map an unknown merchant to the id 0. No member has that id, so lookups find nothing.
        let id = |merchant: &AccountId| {
            Ok::<_, StateError>(state.get(&MEMBERS, merchant)?.map_or(0, |member| member.id))
        };

        Ok(match self {
            Self::Deposit(merchant) => {
                Response::Deposit(state.get(&DEPOSITS, &Position(id(&merchant)?.into()))?)
            }
            Self::Statements { merchant, from } => Response::Statements(read_page(
                state,
                &STATEMENTS,
                key_range_of_group(id(&merchant)?, from.into()),
                MAX_ITEMS_PER_QUERY_PAGE,
            )?),
            Self::Sales(merchant) => Response::Sales(
                state
                    .get(&SALES_LINES, &Position(id(&merchant)?.into()))?
                    .unwrap_or_default(),
            ),
            Self::Liability { merchant, at_ms } => Response::Liability(
                state
                    .is_active(Rule::Cover)?
                    .then(|| current_points_liability(&state, &merchant, at_ms))
                    .transpose()?,
            ),
            Self::Cover { merchant, at_ms } => {
                let Liability {
                    closing,
                    pending,
                    value,
                    cover,
                    pending_s,
                    claim_until_ms,
                    ..
                } = current_points_liability(&state, &merchant, at_ms)?;
                let public = Liability {
                    closing,
                    pending,
                    value,
                    cover,
                    pending_s,
                    claim_until_ms,
                    ..Liability::default()
                };
                Response::Liability(state.is_active(Rule::Cover)?.then_some(public))
            }
            Self::ClosedLiability { merchant, period } => Response::Liability(
                state.get(&LIABILITIES, &statement_position(id(&merchant)?, period))?,
            ),
            Self::Disputes => {
                let open = state.scan(&DISPUTES, 0..=u128::MAX, MAX_ITEMS_PER_QUERY_PAGE)?;
                let statements = open
                    .iter()
                    .filter_map(|(at, ())| state.get(&STATEMENTS, at).transpose());
                Response::Statements(statements.collect::<Result<_, _>>()?)
            }
        })
    }
}
