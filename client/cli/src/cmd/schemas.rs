//! Generates docs/schemas.json, the JSON Schema of every command's `-o json` output.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};
use wmall_chain_api::{BlockView, ValidatorsView};
use wmall_chain_runtime::{currencies, equity, gov, growth, mall, market, members};
use wmall_client::{Audited, IngestedFile, PutSummary, VerifyReport};
use wmall_devnet::NodeView;
use wmall_insight::diagnosis::Diagnosed;
use wmall_insight::plan::PlanOutcome;
use wmall_insight::progress::JobProgress;
use wmall_metadata_node::{Rebuilt, Recovered, SnapshotSummary, Standing};
use wmall_proto::capacity::Forecast;
use wmall_proto::chunk::ChunkView;
use wmall_proto::event::Event;
use wmall_proto::file::{ListEntry, ObjectEntry, TrashEntry};
use wmall_proto::grade::GradeCounts;
use wmall_proto::identity::{Actor, AuditRecord, TokenRecord, User};
use wmall_proto::insight::UsageRecord;
use wmall_proto::layout::LayoutView;
use wmall_proto::pool::Pool;
use wmall_proto::rpc::SnapshotInfo;
use wmall_proto::status::{DrainView, MemberStatus, NodeStatus, StopView};
use wmall_runtime::config::Setting;
use wmall_runtime::logging::LogLine;

use super::chain::{
    asset, commands, council, genesis, history, hold, key, receipt, status, transaction,
};
use super::cluster::{capacity, identity, topology, upgrade};
use super::loyalty::{customers, exchange, program, statement, till};
use super::nodes::doctor;
use super::objects::inspect;
use crate::cmd::chain::prelude::{Args, DecisionFileArgs};
use crate::exit::Failure;

/// Collects the output schemas of the commands, and the definitions that they share.
struct OutputSchemas {
    definitions: SchemaGenerator,
    /// Output schemas by command name. A command has several if its output depends on its options.
    by_command: Map<String, Value>,
}

impl OutputSchemas {
    /// Registers `T` as an output type of each of `commands`.
    fn add<T: JsonSchema>(&mut self, commands: &[&str]) {
        for command in commands {
            let schema: Value = self.definitions.subschema_for::<T>().into();
            match self.by_command.get_mut(*command) {
                None => {
                    _ = self
                        .by_command
                        .insert(command.to_string(), json!({ "anyOf": [schema] }))
                }
                Some(known) => known["anyOf"]
                    .as_array_mut()
                    .into_iter()
                    .for_each(|all| all.push(schema.clone())),
            }
        }
    }
}

/// Builds the schema document: an object with a property for each command, `error` for a failure printed on
/// stderr, and `log` for JSON log lines.
fn schema_document() -> Value {
    let definitions = SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator();
    let mut all = OutputSchemas {
        definitions,
        by_command: Map::new(),
    };

    all.add::<Failure>(&["error"]);
    all.add::<LogLine>(&["log"]);
    add_action_outputs(&mut all, &crate::args::full_command_definition(), "");
    add_store_outputs(&mut all);
    add_operator_outputs(&mut all);
    add_chain_outputs(&mut all);
    add_loyalty_outputs(&mut all);
    add_equity_and_mall_outputs(&mut all);
    add_privacy_outputs(&mut all);
    add_extension_outputs(&mut all);

    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Output of wmall commands with -o json, version 1",
        "description": "One property for each command, and `log` for log lines written with [log] format = \"json\". \
             Later releases may add fields, but do not remove any.",
        "type": "object",
        "additionalProperties": false,
        "properties": all.by_command,
        "$defs": all.definitions.take_definitions(true),
    })
}

/// Formats the document with one line per command and per definition, so that diffs stay small.
pub(crate) fn schema_document_text() -> String {
    let lines = |members: &Map<String, Value>| {
        let line = |(name, value): (&String, &Value)| {
            format!("    {}: {value}", Value::from(name.as_str()))
        };
        members.iter().map(line).collect::<Vec<_>>().join(",\n")
    };
    let member = |(name, value): (&String, &Value)| {
        let text = match value {
            Value::Object(members) => format!("{{\n{}\n  }}", lines(members)),
            value => value.to_string(),
        };
        format!("  {}: {text}", Value::from(name.as_str()))
    };

    let members: Vec<String> = schema_document()
        .as_object()
        .into_iter()
        .flatten()
        .map(member)
        .collect();
    format!("{{\n{}\n}}", members.join(",\n"))
}

/// Walks `command` and its subcommands, and registers the output types of each one that sends a
/// transaction or drafts a council decision. Such commands are recognised by their options.
fn add_action_outputs(all: &mut OutputSchemas, command: &clap::Command, name: &str) {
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
        all.add::<super::chain::draft::Draft>(&[name]);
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

fn add_store_outputs(all: &mut OutputSchemas) {
    all.add::<PutSummary>(&["put"]);
    all.add::<super::objects::seal::Reader>(&["seal key"]);
    all.add::<super::objects::seal::Sealing>(&["seal show", "seal accept"]);
    all.add::<wmall_transfer::tree::Reencrypted>(&["seal reencrypt"]);
    all.add::<VerifyReport>(&["verify"]);
    all.add::<Vec<ObjectEntry>>(&["ls"]);
    all.add::<Vec<TrashEntry>>(&["ls"]);
    all.add::<Vec<ListEntry>>(&["ls"]);
    all.add::<Vec<wmall_proto::versions::VersionEntry>>(&["ls"]);
    all.add::<Vec<wmall_proto::sharing::Right>>(&["bucket rights ls"]);
    all.add::<wmall_transfer::tree::TransferSummary>(&["put", "get", "rm", "sync", "undelete"]);
    all.add::<Vec<wmall_transfer::tree::PlannedChange>>(&["rm", "sync", "undelete"]);
    all.add::<Vec<Pool>>(&["pool ls"]);
    all.add::<Vec<super::objects::buckets::ShownBucket>>(&["bucket ls", "bucket show"]);
    all.add::<GradeCounts>(&["bucket grades"]);
    all.add::<inspect::FileView>(&["file show"]);
    all.add::<Vec<ChunkView>>(&["chunk show"]);
    all.add::<Vec<NodeView>>(&["devnet status"]);
}

fn add_operator_outputs(all: &mut OutputSchemas) {
    all.add::<super::cluster::status::ShownStatus>(&["status"]);
    all.add::<Vec<Diagnosed>>(&["health"]);
    all.add::<Vec<doctor::Check>>(&["doctor"]);
    all.add::<Vec<String>>(&["dashboard"]);
    all.add::<Vec<Event>>(&["events"]);
    all.add::<capacity::ShownCapacity>(&["capacity"]);
    all.add::<Option<Forecast>>(&["capacity forecast"]);
    all.add::<capacity::WithChain>(&["capacity forecast"]);
    all.add::<Vec<UsageRecord>>(&["capacity history"]);
    all.add::<PlanOutcome>(&["capacity plan"]);
    all.add::<Vec<NodeStatus>>(&["node ls", "disk ls"]);
    all.add::<topology::Graded<NodeStatus>>(&["node show", "disk show"]);
    all.add::<StopView>(&["node ok-to-stop"]);
    all.add::<DrainView>(&["node drain", "disk drain", "disk replace"]);
    all.add::<topology::Would>(&["node maintenance", "disk rm"]);
    all.add::<Vec<topology::Group>>(&["pg ls", "pg show"]);
    all.add::<LayoutView>(&[
        "layout show",
        "layout stage",
        "layout accept",
        "layout apply",
        "layout revert",
    ]);
    all.add::<Vec<JobProgress>>(&["job ls"]);
    all.add::<JobProgress>(&[
        "job show",
        "job watch",
        "job pause",
        "job resume",
        "job cancel",
        "bucket move",
    ]);
    all.add::<identity::NewToken>(&["node token create"]);
    all.add::<Vec<TokenRecord>>(&["node token ls"]);
    all.add::<Actor>(&["node revoke"]);
    all.add::<super::cluster::keys::NewKey>(&["key create"]);
    all.add::<Vec<super::cluster::keys::ShownKey>>(&["key ls"]);
    all.add::<super::objects::lifecycle::MoveForecast>(&["bucket move"]);
    all.add::<Option<wmall_proto::lifecycle::RulePlan>>(&["bucket lifecycle set"]);
    all.add::<Vec<wmall_proto::lifecycle::LifecycleRule>>(&["bucket lifecycle ls"]);
    all.add::<wmall_mirror::MirrorSummary>(&["mirror"]);
    all.add::<Vec<User>>(&["user ls"]);
    all.add::<super::cluster::grants::GrantStatus>(&["user grants"]);
    all.add::<Vec<AuditRecord>>(&["audit"]);
    all.add::<wmall_transfer::migrate::MigrationSummary>(&["migrate"]);
    all.add::<upgrade::Releases>(&["upgrade status"]);
    all.add::<Vec<upgrade::PreflightCheck>>(&["upgrade preflight"]);
    all.add::<Vec<MemberStatus>>(&["meta member ls"]);
    all.add::<Vec<SnapshotInfo>>(&["meta snapshot ls"]);
    all.add::<SnapshotSummary>(&["meta snapshot save", "meta snapshot verify"]);
    all.add::<super::cluster::restored::Restored>(&["meta snapshot restore"]);
    all.add::<Vec<super::cluster::restored::Reviewed>>(&["meta allow-access", "meta review"]);
    all.add::<Rebuilt>(&["meta rebuild"]);
    all.add::<Standing>(&["meta recover"]);
    all.add::<Recovered>(&["meta recover"]);
    let roles = [
        "config show",
        "metadata-node show-config",
        "data-node show-config",
        "validator show-config",
        "gateway show-config",
    ];
    all.add::<Vec<Setting>>(&roles);
}

fn add_chain_outputs(all: &mut OutputSchemas) {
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
    all.add::<super::chain::allowance::AllowanceLeft>(&["chain allowance show"]);
    all.add::<wmall_chain_runtime::recovery::Protection>(&["chain recovery show"]);
    all.add::<BlockView>(&["chain block"]);
    all.add::<Vec<IngestedFile>>(&["chain ingest"]);
    all.add::<Vec<history::HistoryEntry>>(&["chain history"]);
    all.add::<history::Statement>(&["chain statement"]);
    all.add::<super::chain::positions::ShownPositions>(&["chain positions"]);
    all.add::<super::chain::verify::Verified>(&["chain verify"]);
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
}

fn add_loyalty_outputs(all: &mut OutputSchemas) {
    all.add::<Vec<members::Member>>(&["member ls"]);
    all.add::<super::loyalty::member::ShownMember>(&["member show"]);
    all.add::<Vec<members::Staff>>(&["member staff ls"]);
    all.add::<Vec<program::MerchantPoints>>(&["points ls"]);
    all.add::<program::MerchantPoints>(&["points show"]);
    all.add::<customers::PointsBalance>(&["points balance"]);
    all.add::<till::Imported>(&["points import"]);
    all.add::<super::loyalty::connector::OpeningBalances>(&["points connector opening"]);
    all.add::<wmall_till::Comparison>(&["points connector compare"]);
    all.add::<super::loyalty::backing::ShownBacking>(&["reserve show"]);
    all.add::<Vec<super::loyalty::backing::ShownWithdrawal>>(&["reserve withdrawals"]);
    all.add::<currencies::Overview>(&["currency show"]);
    all.add::<exchange::Quote>(&["exchange quote"]);
    all.add::<Vec<statement::ShownSettlement>>(&["settlement ls", "settlement disputes"]);
    all.add::<statement::ShownSettlement>(&["settlement show", "settlement verify"]);
}

fn add_extension_outputs(all: &mut OutputSchemas) {
    use super::extensions::{contract, evm_options, evm_status, scenario};
    use wmall_chain_runtime::contracts;
    all.add::<Vec<contracts::Contract>>(&["contract ls"]);
    all.add::<contract::ShownContract>(&["contract show"]);
    all.add::<Vec<contracts::Slot>>(&["contract state"]);
    all.add::<contracts::Trial>(&["contract query"]);
    all.add::<Vec<scenario::TestedCall>>(&["contract test"]);
    all.add::<evm_status::EvmStatus>(&["evm status"]);
    all.add::<evm_status::Crossing>(&["evm show", "evm return", "evm deposit"]);
    all.add::<wmall_evm::OwnerCall>(&[
        "evm owner configure",
        "evm owner pay",
        "evm owner sweep",
        "evm owner transfer",
        "evm owner accept",
    ]);
    all.add::<wmall_evm::Relayed>(&["evm relay"]);
    all.add::<evm_options::EvmIdentity>(&[
        "evm key new",
        "evm key import",
        "evm key show",
        "evm signer init",
        "evm gateway init",
    ]);
    all.add::<wmall_chain_runtime::evm::Vault>(&["evm vault"]);
    all.add::<Vec<Setting>>(&["evm signer show-config", "evm gateway show-config"]);
}

fn add_privacy_outputs(all: &mut OutputSchemas) {
    use super::privacy::{bridge, channel, credential, hidden, private};
    all.add::<Vec<channel::Channel>>(&["channel ls"]);
    all.add::<bridge::Bridges>(&["bridge ls"]);
    all.add::<bridge::Relay>(&["bridge relay"]);
    all.add::<private::StoredRecord>(&["private put"]);
    all.add::<Vec<wmall_chain_runtime::private::PrivateRecord>>(&["private ls"]);
    all.add::<wmall_chain_runtime::private::PrivateRecord>(&["private verify"]);
    all.add::<credential::ShownPurpose>(&["credential show"]);
    all.add::<council::Decision>(&["hidden enable"]);
    all.add::<hidden::HiddenBalance>(&["hidden balance"]);
    all.add::<hidden::HiddenPaymentAudit>(&["hidden audit"]);
}

fn add_equity_and_mall_outputs(all: &mut OutputSchemas) {
    use super::equity::{proposals, shares, storage};
    all.add::<super::chain::draft::Draft>(&["chain draft show", "chain draft sign"]);
    all.add::<shares::ShownEquity>(&["equity show"]);
    all.add::<shares::Claimable>(&["equity earnings"]);
    all.add::<Vec<market::Order>>(&["market orders"]);
    all.add::<market::Book>(&["market book"]);
    all.add::<[market::TreasuryQuote; 2]>(&["market treasury"]);
    all.add::<super::mall::shop::ShownShop>(&["mall shop"]);
    all.add::<super::mall::catalogue::ImportedCatalogue>(&["mall import"]);
    all.add::<Vec<mall::Offer>>(&["mall ls", "mall search", "data together"]);
    all.add::<super::mall::catalogue::ShownProduct>(&["mall product"]);
    all.add::<wmall_till::SalesReport>(&["mall sales"]);
    all.add::<Vec<mall::Report>>(&["mall report ls"]);
    all.add::<Vec<mall::Group>>(&["mall report show"]);
    all.add::<super::mall::order::ShownOrder>(&["order show"]);
    all.add::<Vec<mall::Order>>(&["order ls"]);
    all.add::<super::mall::order::DeliveryAddress>(&["order address"]);
    all.add::<Vec<mall::Auction>>(&["ads show", "ads ls"]);
    all.add::<super::mall::policy::ShownPolicy>(&["mall policy show"]);
    all.add::<Vec<mall::IssuedCoupon>>(&["mall coupon ls"]);
    all.add::<Vec<mall::LocalStock>>(&["mall inventory ls"]);
    all.add::<Vec<mall::StockRecord>>(&["mall inventory records"]);
    all.add::<Vec<mall::ShopCustomer>>(&["mall customer ls"]);
    all.add::<mall::CreditRating>(&["mall rating"]);
    all.add::<Vec<mall::OrderNotice>>(&["order notices"]);
    all.add::<growth::GrowthOverview>(&["growth show"]);
    all.add::<growth::Contributor>(&["growth account"]);
    all.add::<super::equity::growth::Invitation>(&["growth invite"]);
    all.add::<super::mall::message::SentMessage>(&["message send"]);
    all.add::<Vec<wmall_mail::Letter>>(&["message ls"]);
    all.add::<wmall_mail::Contacts>(&["message contacts"]);
    all.add::<Vec<wmall_ledger::AccountId>>(&["message followers"]);
    all.add::<wmall_data::Exported>(&["data export"]);
    all.add::<Vec<wmall_data::SegmentTotal>>(&["data segments"]);
    all.add::<Vec<wmall_data::CustomerScore>>(&["data customers"]);
    all.add::<Vec<wmall_data::Cohort>>(&["data cohorts"]);
    all.add::<wmall_data::Funnel>(&["data funnel"]);
    all.add::<wmall_data::RedemptionForecast>(&["data forecast"]);
    all.add::<Vec<wmall_data::Alert>>(&["data alerts"]);
    all.add::<Vec<mall::DataProvider>>(&["data report providers"]);
    all.add::<Vec<mall::ProviderReport>>(&["data report ls"]);
    all.add::<Vec<mall::ReportRow>>(&["data report show"]);
    all.add::<gov::Association>(&["gov show"]);
    all.add::<gov::Franchise>(&["gov classes"]);
    all.add::<Option<equity::CommitteeTerm>>(&["equity term"]);
    all.add::<gov::VotingPower>(&["gov power"]);
    all.add::<Vec<gov::Proposal>>(&["gov proposals"]);
    all.add::<proposals::ShownProposal>(&["gov proposals"]);
    all.add::<Vec<storage::NodePeriod>>(&["node rewards"]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::full_command_definition;

    #[test]
    fn every_schema_belongs_to_a_command() {
        let document = schema_document();
        let root = full_command_definition();
        let names = document["properties"].as_object().unwrap().keys();

        for name in names.filter(|name| !["error", "log"].contains(&name.as_str())) {
            let mut found = Some(&root);
            for word in name.split(' ') {
                found = found.and_then(|command| command.find_subcommand(word));
            }
            assert!(found.is_some(), "there is no command {name}");
        }
    }

    #[test]
    fn schema_file_is_up_to_date() {
        let text = schema_document_text() + "\n";
        assert_eq!(
            serde_json::from_str::<Value>(&text).unwrap(),
            schema_document()
        );

        let known = include_str!("../../../../docs/schemas.json");
        assert!(
            text == known,
            "`wmall schemas > docs/schemas.json` writes it anew"
        );
    }
}
