//! `chain status`: the state of the chain and of each validator.

use wmall_chain_api::StatusView;
use wmall_client::{chain_health, halt_of};

use crate::cmd::prelude::*;

/// State of the chain, combined from all validators that respond.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ChainStatus {
    height: u64,
    final_height: u64,
    persisted_height: u64,
    view: u64,
    epoch: u64,
    /// The protocol version in force.
    protocol: u64,
    /// Why the chain produces no blocks; null while it runs.
    halted: Option<String>,
    /// Health findings, each as `CODE: description`.
    problems: Vec<String>,
    validators: Vec<ValidatorStatus>,
}

#[derive(Serialize, JsonSchema)]
struct ValidatorStatus {
    address: String,
    #[serde(flatten)]
    status: Option<StatusView>,
    error: Option<String>,
    #[serde(skip)]
    is_other_chain: bool,
}

/// Describes a validator's state, including its progress if it is catching up.
fn describe_validator_state(status: &StatusView) -> String {
    let Some(step) = &status.progress else {
        let why = status
            .archive_error
            .as_ref()
            .filter(|_| status.state == "waiting");
        return why.map_or_else(
            || status.state.clone(),
            |why| format!("waiting for the archive: {why}"),
        );
    };

    let left = step
        .seconds_left
        .map_or_else(String::new, |seconds| format!(", {seconds} s left"));
    format!(
        "{}: {}, {} of {}{left}",
        status.state, step.step, step.done, step.of
    )
}

pub(crate) async fn print_chain_status(context: &Context, chain: &ChainClient) -> Outcome {
    let all = chain.statuses().await;
    let responses: Vec<&StatusView> = all
        .iter()
        .filter_map(|(_, status)| status.as_ref().ok())
        .collect();
    if responses.is_empty() {
        let (_, last) = all
            .into_iter()
            .next_back()
            .ok_or_else(|| Failure::usage("the `[chain]` section lists no validators"))?;
        return Err(last.map_or_else(Failure::from, |_| Failure::usage("no validator responds")));
    }

    let max_of = |value: fn(&StatusView) -> u64| {
        responses
            .iter()
            .map(|status| value(status))
            .max()
            .unwrap_or(0)
    };

    // If any validator has found a gap in the archive, use its persisted height: the others may not have
    // scanned the archive yet.
    let with_gap = responses.iter().filter(|s| {
        s.archive
            .as_ref()
            .is_some_and(|archive| archive.gap.is_some())
    });
    let status = ChainStatus {
        halted: halt_of(&all),
        problems: chain_health(&all)
            .iter()
            .map(|finding| format!("{}: {}", finding.code, finding.what))
            .collect(),
        height: max_of(|s| s.height),
        final_height: max_of(|s| s.final_height),
        persisted_height: with_gap
            .map(|s| s.persisted_height)
            .min()
            .unwrap_or(max_of(|s| s.persisted_height)),
        view: max_of(|s| s.view),
        epoch: max_of(|s| s.epoch),
        protocol: max_of(|s| {
            s.protocol
                .as_ref()
                .map_or(1, |protocol| protocol.current.into())
        }),
        validators: all
            .into_iter()
            .map(|(address, status)| {
                let is_other_chain = status
                    .as_ref()
                    .is_err_and(wmall_client::ChainError::is_other_chain);
                let (status, error) = match status {
                    Ok(status) => (Some(status), None),
                    Err(error) => (None, Some(error.to_string())),
                };
                ValidatorStatus {
                    address: address.to_string(),
                    status,
                    error,
                    is_other_chain,
                }
            })
            .collect(),
    };

    context.format.print(&status, |status| {
        let row = |v: &ValidatorStatus| match &v.status {
            Some(s) => vec![
                s.name.clone(),
                s.seat.map_or("-".into(), |seat| seat.to_string()),
                describe_validator_state(s),
                s.height.to_string(),
                s.final_height.to_string(),
                s.first_block.to_string(),
                format!("{} of {}", s.connected, s.validators),
            ],
            None if v.is_other_chain => {
                vec![v.address.clone(), "-".into(), "runs another chain".into()]
            }
            None => vec![v.address.clone(), "-".into(), "does not respond".into()],
        };

        let head = format!(
            "block {}, final up to {}, archived up to {}; epoch {}, view {}, protocol {}\n\n",
            status.height,
            status.final_height,
            status.persisted_height,
            status.epoch,
            status.view,
            status.protocol
        );
        let columns = &[
            "validator",
            "seat",
            "state",
            "height",
            "final",
            "first block",
            "connected",
        ];
        let problems = status
            .problems
            .iter()
            .fold(String::new(), |all, problem| all + "\n" + problem);
        let gap = if problems.is_empty() { "" } else { "\n" };
        head + &format_table(columns, status.validators.iter().map(row)) + gap + &problems
    })?;

    status
        .halted
        .map_or(Ok(()), |why| Err(Failure::chain_halted(&why)))
}
