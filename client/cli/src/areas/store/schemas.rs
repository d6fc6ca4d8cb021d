//! The output types of the store's commands.

use wmall_client_store::{PutSummary, VerifyReport};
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

use crate::areas::output_schemas::OutputSchemas;
use crate::cmd;
use crate::cmd::cluster::{capacity, identity, topology, upgrade};
use crate::cmd::nodes::doctor;
use crate::cmd::objects::inspect;

pub(super) fn add_store_outputs(all: &mut OutputSchemas) {
    all.add::<PutSummary>(&["put"]);
    all.add::<cmd::objects::seal::Reader>(&["seal key"]);
    all.add::<cmd::objects::seal::Sealing>(&["seal show", "seal accept"]);
    all.add::<wmall_transfer::tree::Reencrypted>(&["seal reencrypt"]);
    all.add::<VerifyReport>(&["verify"]);
    all.add::<Vec<ObjectEntry>>(&["ls"]);
    all.add::<Vec<TrashEntry>>(&["ls"]);
    all.add::<Vec<ListEntry>>(&["ls"]);
    all.add::<Vec<wmall_proto::versions::VersionEntry>>(&["ls"]);
    all.add::<Vec<wmall_proto::sharing::Right>>(&["bucket rights ls"]);
    all.add::<wmall_transfer::tree::TransferSummary>(&["put", "get", "rm", "sync", "undelete"]);
    all.add::<Vec<wmall_transfer::tree::PlannedChange>>(&["rm", "sync", "undelete"]);
    all.add::<wmall_transfer::snapshot::PublishSummary>(&["snapshot publish"]);
    all.add::<wmall_transfer::snapshot::FetchSummary>(&["snapshot fetch"]);
    all.add::<Vec<wmall_snapshot::Snapshot>>(&["snapshot ls", "snapshot rm"]);
    all.add::<Vec<wmall_transfer::snapshot::Change>>(&["snapshot diff"]);
    all.add::<cmd::objects::snapshot::ShownCid>(&["cid", "snapshot verify"]);
    all.add::<cmd::objects::snapshot::ShownPublisher>(&["snapshot keygen"]);
    all.add::<Vec<Pool>>(&["pool ls"]);
    all.add::<Vec<cmd::objects::buckets::ShownBucket>>(&["bucket ls", "bucket show", "ls"]);
    all.add::<GradeCounts>(&["bucket grades"]);
    all.add::<inspect::FileView>(&["file show"]);
    all.add::<Vec<ChunkView>>(&["chunk show"]);
    all.add::<Vec<NodeView>>(&["devnet status"]);
}

pub(super) fn add_operator_outputs(all: &mut OutputSchemas) {
    all.add::<cmd::cluster::status::ShownStatus>(&["status"]);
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
    all.add::<DrainView>(&["node drain", "node rm", "disk drain", "disk replace"]);
    all.add::<topology::Would>(&["node maintenance", "disk rm"]);
    all.add::<Vec<topology::Group>>(&["pg ls", "pg show"]);
    all.add::<LayoutView>(&[
        "layout show",
        "layout stage",
        "layout accept",
        "layout apply",
        "layout fit",
        "layout revert",
    ]);
    all.add::<Vec<cmd::cluster::lost::ListedLoss>>(&["lost ls"]);
    all.add::<wmall_metadata_node::RestoredMetadata>(&["meta restore"]);
    all.add::<cmd::cluster::ca::CaStatus>(&[
        "cluster ca status",
        "cluster ca rotate",
        "cluster ca finish",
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
    all.add::<cmd::cluster::keys::NewKey>(&["key create"]);
    all.add::<Vec<cmd::cluster::keys::ShownKey>>(&["key ls"]);
    all.add::<cmd::objects::lifecycle::MoveForecast>(&["bucket move"]);
    all.add::<Option<wmall_proto::lifecycle::RulePlan>>(&["bucket lifecycle set"]);
    all.add::<Vec<wmall_proto::lifecycle::LifecycleRule>>(&["bucket lifecycle ls"]);
    all.add::<wmall_mirror::MirrorSummary>(&["mirror"]);
    all.add::<Vec<User>>(&["user ls"]);
    all.add::<cmd::cluster::grants::GrantStatus>(&["user grants"]);
    all.add::<Vec<AuditRecord>>(&["audit"]);
    all.add::<wmall_transfer::migrate::MigrationSummary>(&["migrate"]);
    all.add::<upgrade::Releases>(&["upgrade status"]);
    all.add::<Vec<upgrade::PreflightCheck>>(&["upgrade preflight"]);
    all.add::<Vec<MemberStatus>>(&["meta member ls"]);
    all.add::<Vec<SnapshotInfo>>(&["meta snapshot ls"]);
    all.add::<SnapshotSummary>(&[
        "meta snapshot save",
        "meta snapshot verify",
        "meta snapshot decrypt",
    ]);
    all.add::<cmd::cluster::restored::Restored>(&["meta snapshot restore"]);
    all.add::<Vec<cmd::cluster::restored::Reviewed>>(&["meta allow-access", "meta review"]);
    all.add::<Rebuilt>(&["meta rebuild"]);
    all.add::<Standing>(&["meta recover"]);
    all.add::<Recovered>(&["meta recover"]);
    let roles = [
        "config show",
        "metadata-node show-config",
        "data-node show-config",
        "gateway show-config",
    ];
    all.add::<Vec<Setting>>(&roles);
}
