//! Every method and public field of the SDK of `2de30fd`, with its types. It must keep compiling unchanged.

use bytes::Bytes;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncRead;
use tokio::io::AsyncSeek;
use tokio::io::AsyncWrite;
use wmall_client::BeforeCommit;
use wmall_client::ClientConfig;
use wmall_client::ClientError;
use wmall_client::Download;
use wmall_client::Progress;
use wmall_client::PutOptions;
use wmall_client::PutSummary;
use wmall_client::Source;
use wmall_client::Store;
use wmall_client::VerifyReport;
use wmall_client::VerifyTrouble;
use wmall_manifest::Manifest;
use wmall_proto::BucketName;
use wmall_proto::ChunkId;
use wmall_proto::ErrorCode;
use wmall_proto::FileId;
use wmall_proto::NodeName;
use wmall_proto::ObjectName;
use wmall_proto::Pool;
use wmall_proto::PoolId;
use wmall_proto::PoolName;
use wmall_proto::Role;
use wmall_proto::Scheme;
use wmall_proto::Topology;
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
use wmall_proto::job::Place;
use wmall_proto::join::JoinToken;
use wmall_proto::layout::LayoutView;
use wmall_proto::pool::Bucket;
use wmall_proto::pool::BucketChange;
use wmall_proto::pool::BucketRules;
use wmall_proto::rpc::Ack;
use wmall_proto::rpc::Condition;
use wmall_proto::rpc::SnapshotInfo;
use wmall_proto::status::ClusterStatus;
use wmall_proto::status::DrainView;
use wmall_proto::topology::MetadataAddress;
use wmall_runtime::config::ConfigError;

async fn store_operate(it: &Store, operation: Operation) -> Result<Option<u64>, ClientError> {
    it.operate(operation).await
}

async fn store_rehearse(it: &Store, operation: Operation) -> Result<(), ClientError> {
    it.rehearse(operation).await
}

async fn store_jobs(it: &Store) -> Result<Vec<JobView>, ClientError> {
    it.jobs().await
}

async fn store_job(it: &Store, number: u64) -> Result<JobView, ClientError> {
    it.job(number).await
}

async fn store_layout(it: &Store) -> Result<LayoutView, ClientError> {
    it.layout().await
}

async fn store_grades(it: &Store, of: GradesOf) -> Result<GradesView, ClientError> {
    it.grades(of).await
}

async fn store_group_grades(it: &Store, pool: PoolId) -> Result<Vec<GradesView>, ClientError> {
    it.group_grades(pool).await
}

async fn store_bucket_grades(it: &Store, bucket: BucketName) -> Result<GradeCounts, ClientError> {
    it.bucket_grades(bucket).await
}

async fn store_file_grades(it: &Store, id: FileId, chunks: u64) -> Result<GradesView, ClientError> {
    it.file_grades(id, chunks).await
}

async fn store_create_pool(
    it: &Store,
    name: PoolName,
    scheme: Scheme,
    pg_bits: u8,
) -> Result<(), ClientError> {
    it.create_pool(name, scheme, pg_bits).await
}

async fn store_pools(it: &Store) -> Result<Vec<Pool>, ClientError> {
    it.pools().await
}

async fn store_create_bucket(
    it: &Store,
    name: BucketName,
    pool: Option<&PoolName>,
    rules: BucketRules,
) -> Result<(), ClientError> {
    it.create_bucket(name, pool, rules).await
}

async fn store_change_bucket(it: &Store, name: BucketName, change: BucketChange) -> Result<(), ClientError> {
    it.change_bucket(name, change).await
}

async fn store_events(it: &Store, first: u64, limit: u32) -> Result<(Vec<Event>, bool), ClientError> {
    it.events(first, limit).await
}

async fn store_drain_view(it: &Store, place: Place) -> Result<DrainView, ClientError> {
    it.drain_view(place).await
}

async fn store_allow_deletion(it: &Store, force: bool) -> Result<(), ClientError> {
    it.allow_deletion(force).await
}

async fn store_add_member(
    it: &Store,
    id: u64,
    name: NodeName,
    address: SocketAddr,
) -> Result<(), ClientError> {
    it.add_member(id, name, address).await
}

async fn store_remove_member(it: &Store, id: u64) -> Result<(), ClientError> {
    it.remove_member(id).await
}

async fn store_save_snapshot<W: AsyncWrite + Unpin>(it: &Store, out: &mut W) -> Result<u64, ClientError> {
    it.save_snapshot(out).await
}

async fn store_list_snapshots(it: &Store) -> Result<Vec<SnapshotInfo>, ClientError> {
    it.list_snapshots().await
}

async fn store_remove(
    it: &Store,
    bucket: BucketName,
    name: ObjectName,
    condition: Condition,
    purge: bool,
) -> Result<(), ClientError> {
    it.remove(bucket, name, condition, purge).await
}

async fn store_restore(
    it: &Store,
    bucket: BucketName,
    name: ObjectName,
    version: Option<u64>,
) -> Result<(), ClientError> {
    it.restore(bucket, name, version).await
}

async fn store_unpin(it: &Store, file: FileId, purge: bool) -> Result<(), ClientError> {
    it.unpin(file, purge).await
}

async fn store_repin(it: &Store, file: FileId) -> Result<(), ClientError> {
    it.repin(file).await
}

async fn store_purge_trash(it: &Store, bucket: BucketName) -> Result<u64, ClientError> {
    it.purge_trash(bucket).await
}

async fn store_trash(
    it: &Store,
    bucket: BucketName,
    prefix: String,
    after: Option<(ObjectName, u64)>,
    limit: u32,
) -> Result<(Vec<TrashEntry>, bool), ClientError> {
    it.trash(bucket, prefix, after, limit).await
}

async fn store_remove_bucket(it: &Store, name: BucketName) -> Result<(), ClientError> {
    it.remove_bucket(name).await
}

async fn store_buckets(it: &Store) -> Result<Vec<Bucket>, ClientError> {
    it.buckets().await
}

async fn store_bucket(it: &Store, name: BucketName) -> Result<Bucket, ClientError> {
    it.bucket(name).await
}

async fn store_list(
    it: &Store,
    bucket: BucketName,
    prefix: String,
    after: Option<ObjectName>,
    limit: u32,
) -> Result<(Vec<ObjectEntry>, bool), ClientError> {
    it.list(bucket, prefix, after, limit).await
}

async fn store_chunk(it: &Store, id: ChunkId) -> Result<Vec<ChunkView>, ClientError> {
    it.chunk(id).await
}

async fn store_status(it: &Store) -> Result<ClusterStatus, ClientError> {
    it.status().await
}

fn client_config_fields(it: ClientConfig) {
    let _: PathBuf = it.identity_dir;
    let _: Vec<MetadataAddress> = it.metadata;
    let _: u64 = it.timeout_ms;
}

fn client_config_load(path: &Path) -> Result<ClientConfig, ConfigError> {
    ClientConfig::load(path)
}

fn client_error_code(it: &ClientError) -> ErrorCode {
    it.code()
}

fn client_error_hint(it: &ClientError) -> &str {
    it.hint()
}

async fn store_get(it: &Store, source: &Source, range: Option<Range<u64>>) -> Result<Download, ClientError> {
    it.get(source, range).await
}

async fn store_manifest(it: &Store, source: &Source) -> Result<(Manifest, PoolId), ClientError> {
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

async fn store_create_token(
    it: &Store,
    role: Role,
    name: Option<NodeName>,
    scopes: Vec<Scope>,
    ttl: Duration,
) -> Result<JoinToken, ClientError> {
    it.create_token(role, name, scopes, ttl).await
}

async fn store_tokens(it: &Store) -> Result<Vec<TokenRecord>, ClientError> {
    it.tokens().await
}

async fn store_drop_token(it: &Store, id: TokenId) -> Result<(), ClientError> {
    it.drop_token(id).await
}

async fn store_revoke(it: &Store, actor: Actor) -> Result<(), ClientError> {
    it.revoke(actor).await
}

async fn store_set_scopes(it: &Store, user: User) -> Result<(), ClientError> {
    it.set_scopes(user).await
}

async fn store_users(it: &Store) -> Result<Vec<User>, ClientError> {
    it.users().await
}

async fn store_audit_log(
    it: &Store,
    first: u64,
    limit: u32,
) -> Result<(Vec<AuditRecord>, bool), ClientError> {
    it.audit_log(first, limit).await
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

async fn store_put<R: AsyncRead + Unpin>(
    it: &Store,
    reader: &mut R,
    options: &PutOptions,
) -> Result<PutSummary, ClientError> {
    it.put(reader, options).await
}

async fn store_put_again<R: AsyncRead + AsyncSeek + Unpin>(
    it: &Store,
    reader: &mut R,
    options: &PutOptions,
) -> Result<PutSummary, ClientError> {
    it.put_again(reader, options).await
}

async fn store_connect(config: &ClientConfig) -> Result<Store, ClientError> {
    Store::connect(config).await
}

async fn store_close(it: &Store) {
    it.close().await
}

fn store_topology(it: &Store) -> Arc<Topology> {
    it.topology()
}

fn verify_report_fields(it: VerifyReport) {
    let _: Option<FileId> = it.file;
    let _: u64 = it.chunks;
    let _: GradeCounts = it.grades;
    let _: u64 = it.pieces_attested;
    let _: u64 = it.pieces_good;
    let _: u64 = it.pieces_bad;
    let _: u64 = it.pieces_absent;
    let _: u64 = it.unreadable;
    let _: Vec<VerifyTrouble> = it.troubles;
}

fn verify_trouble_fields(it: VerifyTrouble) {
    let _: ChunkId = it.chunk;
    let _: Option<NodeName> = it.node;
    let _: String = it.what;
}

fn verify_report_is_good(it: &VerifyReport) -> bool {
    it.is_good()
}

async fn store_verify(
    it: &Store,
    source: &Source,
    deep: bool,
    progress: Option<Progress>,
) -> Result<VerifyReport, ClientError> {
    it.verify(source, deep, progress).await
}
