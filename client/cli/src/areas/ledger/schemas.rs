//! The output types of the ledger's commands.

use clap::Args;
use wmall_chain_api::{BlockView, ValidatorsView};
use wmall_client::{Audited, IngestedFile};
use wmall_runtime::config::Setting;

use crate::areas::output_schemas::OutputSchemas;
use crate::cmd;
use crate::cmd::chain::council::DecisionFileArgs;
use crate::cmd::chain::{
    asset, commands, council, genesis, history, hold, key, receipt, status, transaction,
};

/// Walks `command` and its subcommands, and registers the output types of each one that sends a
/// transaction or drafts a council decision. Such commands are recognised by their options.
pub(super) fn add_action_outputs(all: &mut OutputSchemas, command: &clap::Command, name: &str) {
    let has = |option: &str| {
        command
            .get_arguments()
            .any(|known| known.get_id() == option)
    };

    if has("skip_simulation") {
        all.add::<receipt::Done>(&[name]);
        all.add::<transaction::Ordered>(&[name]);
    }
    if has("draft") {
        all.add::<cmd::chain::draft::Draft>(&[name]);
    }
    if command
        .get_groups()
        .any(|group| Some(group.get_id()) == DecisionFileArgs::group_id().as_ref())
    {
        all.add::<council::Decision>(&[name]);
    }

    for inner in command.get_subcommands() {
        add_action_outputs(
            all,
            inner,
            format!("{name} {}", inner.get_name()).trim_start(),
        );
    }
}

pub(super) fn add_chain_outputs(all: &mut OutputSchemas) {
    all.add::<status::ChainStatus>(&["chain status"]);
    all.add::<receipt::Done>(&["chain tx", "chain reference"]);
    all.add::<transaction::Ordered>(&["chain tx", "chain reference"]);
    all.add::<council::Decision>(&[
        "chain council show",
        "chain council sign",
        "chain council parameters",
    ]);
    all.add::<transaction::Unexecuted>(&["chain tx"]);
    all.add::<commands::Holdings>(&["chain account"]);
    all.add::<genesis::VerifiedGenesis>(&["chain genesis verify"]);
    all.add::<ValidatorsView>(&["chain seats"]);
    all.add::<cmd::chain::allowance::AllowanceLeft>(&["chain allowance show"]);
    all.add::<wmall_chain_runtime::recovery::Protection>(&["chain recovery show"]);
    all.add::<BlockView>(&["chain block"]);
    all.add::<Vec<IngestedFile>>(&["chain ingest"]);
    all.add::<Vec<history::HistoryEntry>>(&["chain history"]);
    all.add::<history::Statement>(&["chain statement"]);
    all.add::<cmd::chain::positions::ShownPositions>(&["chain positions"]);
    all.add::<cmd::chain::verify::Verified>(&["chain verify"]);
    all.add::<Audited>(&["chain audit"]);
    all.add::<key::KeySummary>(&[
        "chain key new",
        "chain key show",
        "chain key export",
        "chain key import",
    ]);
    all.add::<Vec<asset::AssetSummary>>(&["asset ls"]);
    all.add::<asset::AssetSummary>(&["asset show"]);
    all.add::<wmall_chain_runtime::payments::OpenHold>(&["chain hold show"]);
    all.add::<Vec<hold::ListedHold>>(&["chain hold ls"]);
    all.add::<council::AllParameters>(&["chain council parameters"]);
    all.add::<cmd::chain::draft::Draft>(&["chain draft show", "chain draft sign"]);
    all.add::<Vec<Setting>>(&["validator show-config"]);
}
