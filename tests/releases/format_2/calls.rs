//! Every method and public field of the store's SDK of `11ddd0a`, with its types. It must keep compiling unchanged.

use bytes::Bytes;
use std::ops::Range;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::io::AsyncSeek;
use tokio::io::AsyncWrite;
use wmall_client::BeforeCommit;
use wmall_client::ChainConfig;
use wmall_client::Client;
use wmall_client::ClientConfig;
use wmall_client::ClientError;
use wmall_client::Download;
use wmall_client::Progress;
use wmall_client::PutOptions;
use wmall_client::PutSummary;
use wmall_client::Source;
use wmall_client::VerifyReport;
use wmall_client::VerifyTrouble;
use wmall_manifest::Manifest;
use wmall_proto::Address;
use wmall_proto::BucketName;
use wmall_proto::ChunkId;
use wmall_proto::ErrorCode;
use wmall_proto::FileId;
use wmall_proto::MetadataAddress;
use wmall_proto::NodeName;
use wmall_proto::ObjectName;
use wmall_proto::Pool;
use wmall_proto::PoolId;
use wmall_proto::PoolName;
use wmall_proto::Role;
use wmall_proto::RpcError;
use wmall_proto::Scheme;
use wmall_proto::Topology;
use wmall_proto::capacity::CapacityPlan;
use wmall_proto::capacity::PlannedCapacity;
use wmall_proto::chunk::ChunkView;
use wmall_proto::event::Event;
use wmall_proto::file::ObjectEntry;
use wmall_proto::file::TrashEntry;
use wmall_proto::grade::GradeCounts;
use wmall_proto::grade::GradesOf;
use wmall_proto::grade::GradesView;
use wmall_proto::identity::Actor;
use wmall_proto::identity::AuditRecord;
use wmall_proto::identity::Scope;
use wmall_proto::identity::TokenId;
use wmall_proto::identity::TokenRecord;
use wmall_proto::identity::User;
use wmall_proto::job::JobView;
use wmall_proto::job::Operation;
use wmall_proto::join::JoinToken;
use wmall_proto::layout::LayoutView;
use wmall_proto::node_or_disk::NodeOrDisk;
use wmall_proto::pool::Bucket;
use wmall_proto::pool::BucketChange;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Ack;
use wmall_proto::rpc::Condition;
use wmall_proto::rpc::SnapshotInfo;
use wmall_proto::status::ClusterStatus;
use wmall_proto::status::DrainView;
use wmall_proto::status::ProcessReport;
use wmall_proto::status::StopView;
use wmall_runtime::config::ConfigError;

async fn client_operate(it: &Client, operation: Operation) -> Result<Option<u64>, ClientError> {
    it.operate(operation).await
}

async fn client_dry_run(it: &Client, operation: Operation) -> Result<(), ClientError> {
    it.dry_run(operation).await
}

async fn client_jobs(it: &Client) -> Result<Vec<JobView>, ClientError> {
    it.jobs().await
}

async fn client_job(it: &Client, number: u64) -> Result<JobView, ClientError> {
    it.job(number).await
}

async fn client_layout(it: &Client) -> Result<LayoutView, ClientError> {
    it.layout().await
}

async fn client_plan_capacity(it: &Client, plan: CapacityPlan) -> Result<PlannedCapacity, ClientError> {
    it.plan_capacity(plan).await
}

async fn client_reports(
    it: &Client,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<(String, Result<ProcessReport, RpcError>)> {
    it.reports(is_wanted).await
}

async fn client_change_setting(
    it: &Client,
    node: &NodeName,
    key: &str,
    value: &str,
) -> Result<(), ClientError> {
    it.change_setting(node, key, value).await
}

async fn client_stop_view(it: &Client, nodes: Vec<NodeName>) -> Result<StopView, ClientError> {
    it.stop_view(nodes).await
}

async fn client_grades(it: &Client, of: GradesOf) -> Result<GradesView, ClientError> {
    it.grades(of).await
}

async fn client_group_grades(it: &Client, pool: PoolId) -> Result<Vec<GradesView>, ClientError> {
    it.group_grades(pool).await
}

async fn client_bucket_grades(it: &Client, bucket: BucketName) -> Result<GradeCounts, ClientError> {
    it.bucket_grades(bucket).await
}

async fn client_file_grades(it: &Client, id: FileId, chunks: u64) -> Result<GradesView, ClientError> {
    it.file_grades(id, chunks).await
}

async fn client_create_pool(
    it: &Client,
    name: PoolName,
    scheme: Scheme,
    pg_bits: u8,
) -> Result<(), ClientError> {
    it.create_pool(name, scheme, pg_bits).await
}

async fn client_pools(it: &Client) -> Result<Vec<Pool>, ClientError> {
    it.pools().await
}

async fn client_create_bucket(
    it: &Client,
    name: BucketName,
    pool: Option<&PoolName>,
    rules: BucketRules,
) -> Result<(), ClientError> {
    it.create_bucket(name, pool, rules).await
}

async fn client_change_bucket(
    it: &Client,
    name: BucketName,
    change: BucketChange,
) -> Result<(), ClientError> {
    it.change_bucket(name, change).await
}

async fn client_events(it: &Client, first: u64, limit: u32) -> Result<(Vec<Event>, bool), ClientError> {
    it.events(first, limit).await
}

async fn client_drain_view(it: &Client, place: NodeOrDisk) -> Result<DrainView, ClientError> {
    it.drain_view(place).await
}

async fn client_allow_deletion(it: &Client, force: bool) -> Result<(), ClientError> {
    it.allow_deletion(force).await
}

async fn client_add_member(
    it: &Client,
    id: u64,
    name: NodeName,
    address: Address,
) -> Result<(), ClientError> {
    it.add_member(id, name, address).await
}

async fn client_set_member_address(it: &Client, member: MetadataAddress) -> Result<(), ClientError> {
    it.set_member_address(member).await
}

async fn client_remove_member(it: &Client, id: u64) -> Result<(), ClientError> {
    it.remove_member(id).await
}

async fn client_save_snapshot<W: AsyncWrite + Unpin>(it: &Client, out: &mut W) -> Result<u64, ClientError> {
    it.save_snapshot(out).await
}

async fn client_save_local_snapshot<W: AsyncWrite + Unpin>(
    it: &Client,
    member: &NodeName,
    out: &mut W,
) -> Result<u64, ClientError> {
    it.save_local_snapshot(member, out).await
}

async fn client_list_snapshots(it: &Client) -> Result<Vec<SnapshotInfo>, ClientError> {
    it.list_snapshots().await
}

async fn client_remove(
    it: &Client,
    bucket: BucketName,
    name: ObjectName,
    condition: Condition,
    purge: bool,
) -> Result<(), ClientError> {
    it.remove(bucket, name, condition, purge).await
}

async fn client_restore(
    it: &Client,
    bucket: BucketName,
    name: ObjectName,
    version: Option<u64>,
) -> Result<(), ClientError> {
    it.restore(bucket, name, version).await
}

async fn client_unpin(it: &Client, file: FileId, purge: bool) -> Result<(), ClientError> {
    it.unpin(file, purge).await
}

async fn client_repin(it: &Client, file: FileId) -> Result<(), ClientError> {
    it.repin(file).await
}

async fn client_trash(
    it: &Client,
    bucket: BucketName,
    prefix: String,
    after: Option<(ObjectName, u64)>,
    limit: u32,
) -> Result<(Vec<TrashEntry>, bool), ClientError> {
    it.trash(bucket, prefix, after, limit).await
}

async fn client_remove_bucket(it: &Client, name: BucketName, purge: bool) -> Result<(), ClientError> {
    it.remove_bucket(name, purge).await
}

async fn client_buckets(it: &Client) -> Result<Vec<Bucket>, ClientError> {
    it.buckets().await
}

async fn client_bucket(it: &Client, name: BucketName) -> Result<Bucket, ClientError> {
    it.bucket(name).await
}

async fn client_list(
    it: &Client,
    bucket: BucketName,
    prefix: String,
    after: Option<ObjectName>,
    limit: u32,
) -> Result<(Vec<ObjectEntry>, bool), ClientError> {
    it.list(bucket, prefix, after, limit).await
}

async fn client_chunk(it: &Client, id: ChunkId) -> Result<Vec<ChunkView>, ClientError> {
    it.chunk(id).await
}

async fn client_status(it: &Client) -> Result<ClusterStatus, ClientError> {
    it.status().await
}

async fn client_check(it: &Client, file: FileId, ack: Ack, sample: usize) -> Result<(), ClientError> {
    it.check(file, ack, sample).await
}

fn client_config_fields(it: ClientConfig) {
    let _: PathBuf = it.identity_dir;
    let _: Vec<MetadataAddress> = it.metadata;
    let _: u64 = it.timeout_ms;
    let _: Option<ChainConfig> = it.chain;
}

fn client_config_new(identity_dir: PathBuf, metadata: Vec<MetadataAddress>) -> ClientConfig {
    ClientConfig::new(identity_dir, metadata)
}

fn client_config_to_text(it: &ClientConfig) -> Result<String, ConfigError> {
    it.to_text()
}

fn client_config_load(path: &Path) -> Result<ClientConfig, ConfigError> {
    ClientConfig::load(path)
}

fn client_config_certificate_left(it: &ClientConfig) -> Result<Duration, ClientError> {
    it.certificate_left()
}

fn client_error_code(it: &ClientError) -> ErrorCode {
    it.code()
}

fn client_error_hint(it: &ClientError) -> &str {
    it.hint()
}

async fn client_get(
    it: &Client,
    source: &Source,
    range: Option<Range<u64>>,
) -> Result<Download, ClientError> {
    it.get(source, range).await
}

async fn client_manifest(it: &Client, source: &Source) -> Result<(Manifest, PoolId), ClientError> {
    it.manifest(source).await
}

fn download_manifest(it: &Download) -> &Manifest {
    it.manifest()
}

fn download_length(it: &Download) -> u64 {
    it.length()
}

async fn download_next(it: &mut Download) -> Result<Option<Bytes>, ClientError> {
    it.next().await
}

async fn download_copy_to<W: AsyncWrite + Unpin>(
    it: Download,
    writer: &mut W,
    progress: Option<Progress>,
) -> Result<u64, ClientError> {
    it.copy_to(writer, progress).await
}

async fn client_create_token(
    it: &Client,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl: Duration,
    wait_for_layout: bool,
) -> Result<JoinToken, ClientError> {
    it.create_token(role, name, scopes, ttl, wait_for_layout).await
}

async fn client_dashboards(it: &Client) -> Result<Vec<String>, ClientError> {
    it.dashboards().await
}

async fn client_tokens(it: &Client) -> Result<Vec<TokenRecord>, ClientError> {
    it.tokens().await
}

async fn client_drop_token(it: &Client, id: TokenId) -> Result<(), ClientError> {
    it.drop_token(id).await
}

async fn client_revoke(it: &Client, name: NodeName, role: Option<Role>) -> Result<Actor, ClientError> {
    it.revoke(name, role).await
}

async fn client_set_scopes(it: &Client, user: User) -> Result<(), ClientError> {
    it.set_scopes(user).await
}

async fn client_users(it: &Client) -> Result<Vec<User>, ClientError> {
    it.users().await
}

async fn client_audit_log(
    it: &Client,
    first: u64,
    limit: u32,
) -> Result<(Vec<AuditRecord>, bool), ClientError> {
    it.audit_log(first, limit).await
}

async fn client_put<R: AsyncRead + Unpin>(
    it: &Client,
    reader: &mut R,
    options: &PutOptions,
) -> Result<PutSummary, ClientError> {
    it.put(reader, options).await
}

async fn client_put_seekable<R: AsyncRead + AsyncSeek + Unpin>(
    it: &Client,
    reader: &mut R,
    options: &PutOptions,
) -> Result<PutSummary, ClientError> {
    it.put_seekable(reader, options).await
}

fn put_options_fields(it: PutOptions) {
    let _: Option<u32> = it.chunk_size;
    let _: Ack = it.ack;
    let _: Option<PoolName> = it.pool;
    let _: Option<Scheme> = it.scheme;
    let _: Option<(BucketName, ObjectName)> = it.object;
    let _: Condition = it.condition;
    let _: Option<Progress> = it.progress;
    let _: Option<BeforeCommit> = it.before_commit;
}

fn put_summary_fields(it: PutSummary) {
    let _: FileId = it.id;
    let _: u64 = it.size;
    let _: u64 = it.chunks;
    let _: u64 = it.known_chunks;
    let _: bool = it.new;
    let _: u32 = it.tickets;
}

async fn client_connect(config: &ClientConfig) -> Result<Client, ClientError> {
    Client::connect(config).await
}

async fn client_open(config: &ClientConfig) -> Result<Client, ClientError> {
    Client::open(config).await
}

async fn client_close(it: &Client) {
    it.close().await
}

fn client_topology(it: &Client) -> Arc<Topology> {
    it.topology()
}

async fn client_current_topology(it: &Client) -> Result<Arc<Topology>, ClientError> {
    it.current_topology().await
}

fn verify_report_fields(it: VerifyReport) {
    let _: Option<FileId> = it.file;
    let _: u64 = it.chunks;
    let _: GradeCounts = it.grades;
    let _: u64 = it.pieces_attested;
    let _: u64 = it.pieces_good;
    let _: u64 = it.pieces_bad;
    let _: u64 = it.pieces_unasked;
    let _: u64 = it.pieces_absent;
    let _: u64 = it.unreadable;
    let _: Vec<VerifyTrouble> = it.troubles;
    let _: u64 = it.troubles_unlisted;
}

fn verify_trouble_fields(it: VerifyTrouble) {
    let _: ChunkId = it.chunk;
    let _: Option<NodeName> = it.node;
    let _: String = it.what;
}

fn verify_report_is_good(it: &VerifyReport) -> bool {
    it.is_good()
}

fn verify_report_is_complete(it: &VerifyReport) -> bool {
    it.is_complete()
}

async fn client_verify(
    it: &Client,
    source: &Source,
    deep: bool,
    progress: Option<Progress>,
) -> Result<VerifyReport, ClientError> {
    it.verify(source, deep, progress).await
}
