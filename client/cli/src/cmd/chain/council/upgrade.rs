//! Collects the validators' announcements for an upgrade of the protocol.

use wmall_chain_runtime::council::{Act, Support};
use wmall_chain_runtime::wmall::faulty;
use wmall_ledger::{decode, show_key};

use super::decision::has_council_handed_over_powers;
use crate::cmd::prelude::*;

/// Rejects the upgrade to protocol 4 if an election is open, or will open before the upgrade
/// proposal takes effect.
///
/// Protocol 4 counts a turnout of zero for an election that began under an earlier protocol, which
/// voids its votes. A released protocol cannot be changed, so the client guards against this.
async fn check_no_election_during_upgrade(chain: &ChainClient) -> Outcome {
    if !has_council_handed_over_powers(chain).await {
        return Ok(());
    }
    let Some(election) = chain.association().await?.election else {
        return Ok(());
    };

    let parameters = chain.module_parameters().await?;
    let waits = parameters
        .iter()
        .filter(|parameter| ["gov.voting_s", "gov.delay_s"].contains(&parameter.name.as_str()));
    let now_ms = wmall_runtime::clock::now_ms();
    let latest_ms = waits.fold(now_ms, |at_ms, wait| {
        at_ms.saturating_add(wait.value.saturating_mul(1000))
    });

    let when = if now_ms < election.until_ms {
        format!("is open until {}", format_timestamp(election.until_ms))
    } else if election.next_ms <= latest_ms {
        format!(
            "starts at {}, before the proposal is due",
            format_timestamp(election.next_ms)
        )
    } else {
        return Ok(());
    };
    Err(Failure::refused_as_unsafe(format!(
        "an election {when}, and the upgrade to protocol 4 would void its votes"
    ))
    .hint("propose the upgrade after that election has ended"))
}

/// Returns the decision that activates the next version, if enough validators announce support for it now.
pub(super) async fn build_upgrade_decision(chain: &ChainClient) -> Outcome<Act> {
    let seats = chain.validators().await?.seats;
    let id = chain.genesis().id();
    let statuses: Vec<_> = chain
        .statuses()
        .await
        .into_iter()
        .filter_map(|(_, status)| status.ok())
        .collect();

    let versions = || {
        statuses
            .iter()
            .filter_map(|status| status.protocol.as_ref())
    };
    let current = versions()
        .map(|versions| versions.current)
        .max()
        .unwrap_or(1);

    if versions().next().is_some() && versions().all(|versions| versions.newest <= current) {
        let why =
            format!("the chain runs protocol {current}, and no validator supports a newer one");
        return Err(Failure::with_error_code("invalid_draft", why)
            .hint("install a newer release on all validators first"));
    }
    if current == 3 {
        check_no_election_during_upgrade(chain).await?;
    }

    let protocol = current.saturating_add(1);
    let mut support = Vec::new();
    let mut missing_support = Vec::new();
    let tolerated = if has_council_handed_over_powers(chain).await {
        faulty(seats.len())
    } else {
        0
    };

    for seat in seats {
        let status = statuses.iter().find(|status| status.key == seat.key);
        let announced =
            status.and_then(|status| decode::<Support>(&status.protocol.as_ref()?.support.0).ok());
        match (
            announced.filter(|found| found.key == seat.key.0 && found.covers(&id, protocol)),
            status,
        ) {
            (Some(announced), _) => support.push(announced),
            (None, Some(status)) => {
                missing_support.push(format!("{} runs an older release", status.name))
            }
            (None, None) => {
                missing_support.push(format!("{} does not respond", show_key(&seat.key.0)))
            }
        }
    }

    if missing_support.len() <= tolerated {
        missing_support.iter().for_each(|why| {
            eprintln!("warning: {why}; a validator with an older release stops at the upgrade")
        });
        return Ok(Act::Upgrade { protocol, support });
    }

    Err(Failure::refused_as_unsafe(format!(
        "not every validator supports protocol {protocol}: {}",
        missing_support.join("; ")
    ))
    .hint("upgrade and start all validators, and list all of them under `[chain] validators`"))
}

/// Rejects an upgrade if a validator has been downgraded or stopped since the decision was drafted.
pub(crate) async fn check_validators_support_upgrade(chain: &ChainClient, body: &Body) -> Outcome {
    let Some(Act::Upgrade { protocol, .. }) = Act::of(body) else {
        return Ok(());
    };

    let mut versions = chain
        .statuses()
        .await
        .into_iter()
        .filter_map(|(_, status)| status.ok()?.protocol);
    if versions.any(|versions| versions.next.unwrap_or(versions.current) >= protocol) {
        return Ok(());
    }

    build_upgrade_decision(chain).await.map(drop)
}
