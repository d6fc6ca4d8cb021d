//! `wmall user grants`: turns the enforcement of read grants on or off. While it is off, any user
//! may read any file whose CID it knows.

use std::time::{Duration, Instant};

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Serialize;
use wmall_proto::grant::Enforcement;

use crate::cmd::context::Context;
use crate::exit::Failure;

/// How long `wmall user grants on` waits for the existing objects to be indexed. Read grants are
/// enforced only once that has finished.
const INDEXING_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum GrantEnforcementArg {
    /// Enforce grants, once the existing objects are indexed.
    On,
    /// Let any user read any file whose CID it knows.
    Off,
}

/// Whether read grants are enforced.
#[derive(Serialize, JsonSchema)]
pub(crate) struct GrantStatus {
    grants: Enforcement,
}

pub(super) async fn run(
    context: &Context,
    setting: Option<GrantEnforcementArg>,
) -> Result<(), Failure> {
    let store = context.connect().await?;
    let started = Instant::now();
    if let Some(setting) = setting {
        store
            .enforce_grants(setting == GrantEnforcementArg::On)
            .await?;
    }

    let mut grants = store.enforcement().await?;
    while grants == Enforcement::Indexing
        && setting.is_some()
        && started.elapsed() < INDEXING_TIMEOUT
    {
        tokio::time::sleep(Duration::from_millis(100)).await;
        grants = store.enforcement().await?;
    }
    store.close().await;

    context.format.print(&GrantStatus { grants }, |status| {
        match status.grants {
            Enforcement::On => {
                "on: users read only the files of buckets on which they have a scope"
            }
            Enforcement::Off => "off: any user can read any file whose CID it knows",
            Enforcement::Indexing => {
                "not on yet: the metadata nodes are indexing the existing objects"
            }
        }
        .into()
    })
}
