//! Lists and edits the chain's parameters, using their names in `chain.toml`.

use wmall_chain_api::{ModuleParameterView, ParametersView};
use wmall_chain_runtime::Modules;
use wmall_chain_runtime::council::Act;
use wmall_ledger::{ModuleParameter, NEWEST_PROTOCOL, Runtime};

use crate::cmd::prelude::*;

/// Sets one parameter, by its name in `chain.toml`. Returns the name and the value.
fn set_parameter(parameters: &mut ParametersView, text: &String) -> Outcome<(String, u64)> {
    let malformed = || {
        Failure::usage(format!(
            "{text:?} is not NAME=NUMBER with a known parameter name; run the command without --set to \
             list the names"
        ))
    };

    let (name, number) = text.split_once('=').ok_or_else(malformed)?;
    let name = name.trim();
    let number = number.trim();
    let number = match name {
        "max_batch_bytes" => wmall_runtime::human::parse_bytes(number).map_err(Failure::usage)?,
        _ => number.parse().map_err(|_| malformed())?,
    };

    if name == "checkpoint_interval" {
        return Err(Failure::usage(
            "checkpoint_interval is fixed by the genesis",
        ));
    }

    *parameters = (&wmall_ledger::Parameters::from(&*parameters)
        .with(name, number)
        .ok_or_else(malformed)?)
        .into();
    Ok((name.into(), number))
}

pub(super) fn parameter_rows(parameters: &ParametersView) -> Vec<Vec<String>> {
    let ParametersView {
        checkpoint_interval,
        archive_bound,
        max_batches,
        max_batch_bytes,
        fees,
    } = parameters;
    let rows = [
        ("checkpoint_interval", *checkpoint_interval),
        ("archive_bound", *archive_bound),
        ("max_batches", u64::from(*max_batches)),
        ("max_batch_bytes", u64::from(*max_batch_bytes)),
        ("fees.asset", u64::from(fees.asset)),
        ("fees.base", fees.base),
        ("fees.per_byte", fees.per_byte),
        ("fees.per_leaf", fees.per_leaf),
    ];
    rows.map(|(name, value)| vec![name.to_string(), value.to_string()])
        .into()
}

/// The chain's own parameters and those of its modules.
#[derive(Serialize, JsonSchema)]
pub(crate) struct AllParameters {
    #[serde(flatten)]
    chain: ParametersView,
    modules: Vec<ModuleParameterView>,
}

impl AllParameters {
    /// Applies `NAME=NUMBER` changes to the current parameters. Also returns the decision that makes them.
    pub(super) async fn with_changes(
        chain: &ChainClient,
        changes: &[String],
    ) -> Outcome<(Self, Act)> {
        // Validators of release 0.1.0 have no module parameters.
        let mut all = Self {
            chain: chain.parameters().await?,
            modules: chain.module_parameters().await.unwrap_or_default(),
        };

        let mut chain_changes = Vec::new();
        let mut module_changes = Vec::new();
        for text in changes {
            let (name, number) = text.split_once('=').unwrap_or_default();
            let Some((known, value)) = all
                .modules
                .iter_mut()
                .find(|known| known.name == name.trim())
                .zip(number.trim().parse().ok())
            else {
                chain_changes.push(set_parameter(&mut all.chain, text)?);
                continue;
            };

            ModuleParameter::check(Modules.parameters(), NEWEST_PROTOCOL, &known.name, value)
                .map_err(Failure::usage)?;
            known.next = Some(value);
            module_changes.push((known.name.clone(), value));
        }

        // From protocol 4 on, the chain's own parameters can be set by name, which leaves the
        // others unchanged.
        let status = wmall_chain_api::ChainApiClient::status(&chain.any().await?).await;
        let takes_names = status
            .ok()
            .and_then(|status| status.protocol)
            .is_some_and(|protocol| protocol.current >= 4);
        let act = match module_changes.len() {
            0 if takes_names => Act::ModuleParameters(chain_changes),
            0 => Act::Parameters((&all.chain).into()),
            count if count == changes.len() => Act::ModuleParameters(module_changes),
            _ => {
                return Err(Failure::usage(
                    "module parameters and the chain's own parameters need separate drafts",
                ));
            }
        };

        Ok((all, act))
    }

    pub(super) fn table(&self) -> String {
        let module_rows = self.modules.iter().map(
            |ModuleParameterView {
                 name, value, next, ..
             }| {
                vec![
                    name.clone(),
                    next.map_or(value.to_string(), |next| {
                        format!("{value}; {next} from the next epoch")
                    }),
                ]
            },
        );
        format_table(
            &["parameter", "value"],
            parameter_rows(&self.chain).into_iter().chain(module_rows),
        )
    }
}
