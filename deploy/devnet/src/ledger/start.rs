//! The steps that bring a new devnet's chains into service, once its nodes have been started.

use std::time::Instant;

use wmall_client::Client;

use super::{equity, explorer, merchants, production, validators};
use crate::chain::DevnetChain;
use crate::error::DevnetError;
use crate::layout::Layout;
use crate::plan::UpOptions;
use crate::settings::Settings;
use crate::state::NodeEntry;

/// Creates the buckets and grants the access that the validators, the parties and the explorer need.
pub(crate) async fn prepare_store(
    store: &Client,
    layout: &Layout,
    options: &UpOptions,
    nodes: &[NodeEntry],
) -> Result<(), DevnetError> {
    if layout.is_production() {
        production::grant_parties_store_access(store).await?;
    }
    if options.validators > 0 && options.settings.segment_blocks > 0 {
        validators::create_archive_buckets(store, layout, &options.settings, nodes).await?;
    }
    if options.explorer {
        explorer::create_buckets(store).await?;
    }

    explorer::write_url(layout, nodes)
}

/// Waits until the validators of all chains are active, or returns what is missing at the deadline.
pub(crate) async fn wait_for_chains(
    layout: &Layout,
    settings: &Settings,
    deadline: Instant,
) -> Result<(), String> {
    for chain in DevnetChain::all(settings) {
        validators::wait_until_active(&chain.client_config_path(layout), deadline).await?;
    }
    Ok(())
}

/// Sets up the merchants and WMALL, if the settings ask for them.
pub(crate) async fn set_up_business(
    layout: &Layout,
    settings: &Settings,
) -> Result<(), DevnetError> {
    merchants::set_up_merchants(layout, settings.merchants).await?;
    if settings.equity {
        equity::create_and_list_wmall(layout, settings.merchants).await?;
    }
    Ok(())
}
