//! Every method and public field of the chain's SDK of `11ddd0a`, with its types. It must keep compiling unchanged.

use jsonrpsee_ws_client::WsClient;
use std::ops::RangeInclusive;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;
use wmall_archive::FinalBlock;
use wmall_chain_api::BlockView;
use wmall_chain_api::EntryView;
use wmall_chain_api::Hex;
use wmall_chain_api::HistoryView;
use wmall_chain_api::KeyFile;
use wmall_chain_api::PlaceView;
use wmall_chain_api::ReportView;
use wmall_chain_api::Stage;
use wmall_chain_api::StatusView;
use wmall_chain_api::Subject;
use wmall_chain_api::ValidatorsView;
use wmall_chain_runtime::Change;
use wmall_client::Acknowledged;
use wmall_client::Audited;
use wmall_client::ChainAccess;
use wmall_client::ChainClient;
use wmall_client::ChainConfig;
use wmall_client::ChainError;
use wmall_client::ChainPromise;
use wmall_client::Following;
use wmall_client::IngestedFile;
use wmall_client::Progress;
use wmall_ledger::AccountId;
use wmall_ledger::AssetId;
use wmall_ledger::Body;
use wmall_ledger::CertifiedCheckpoint;
use wmall_ledger::Checkpoint;
use wmall_ledger::FinalReceipt;
use wmall_ledger::Genesis;
use wmall_ledger::Holding;
use wmall_ledger::Transaction;
use wmall_proto::Address;
use wmall_proto::health::Severity;

fn audited_fields(it: Audited) {
    let _: u64 = it.blocks;
    let _: u64 = it.transactions;
    let _: Option<Hex> = it.last;
}

async fn chain_client_audit(
    it: &ChainClient,
    heights: RangeInclusive<u64>,
    trusted: Option<&Checkpoint>,
    progress: &Progress,
) -> Result<Audited, ChainError> {
    it.audit(heights, trusted, progress).await
}

fn chain_config_fields(it: ChainConfig) {
    let _: Vec<Address> = it.validators;
    let _: PathBuf = it.genesis;
    let _: Option<ChainAccess> = it.access;
}

fn chain_access_fields(it: ChainAccess) {
    let _: PathBuf = it.authorities;
    let _: PathBuf = it.token;
}

fn chain_config_resolve(it: &mut ChainConfig, file: &Path) {
    it.resolve(file)
}

fn chain_promise_fields(it: ChainPromise) {
    let _: &'static str = it.code;
    let _: Severity = it.severity;
    let _: &'static str = it.promise;
    let _: &'static str = it.advice;
}

fn ingested_file_fields(it: IngestedFile) {
    let _: String = it.topic;
    let _: u64 = it.bytes;
    let _: u32 = it.parts;
    let _: u32 = it.sent;
    let _: Option<(u64, u64)> = it.blocks;
}

async fn chain_client_ingest(
    it: &ChainClient,
    key: &KeyFile,
    path: &Path,
    progress: &Progress,
) -> Result<IngestedFile, ChainError> {
    it.ingest(key, path, progress).await
}

async fn chain_client_check_ingested(it: &ChainClient, path: &Path) -> Result<IngestedFile, ChainError> {
    it.check_ingested(path).await
}

async fn following_next(it: &mut Following) -> Option<Result<EntryView, ChainError>> {
    it.next().await
}

fn following_resume_at(it: &Following) -> PlaceView {
    it.resume_at()
}

fn chain_client_new(config: &ChainConfig, timeout: Duration) -> Result<ChainClient, ChainError> {
    ChainClient::new(config, timeout)
}

fn chain_client_genesis(it: &ChainClient) -> &Genesis {
    it.genesis()
}

async fn chain_client_any(it: &ChainClient) -> Result<WsClient, ChainError> {
    it.any().await
}

async fn chain_client_block(it: &ChainClient, height: Option<u64>) -> Result<BlockView, ChainError> {
    it.block(height).await
}

async fn chain_client_export(
    it: &ChainClient,
    height: u64,
) -> Result<(FinalBlock, Vec<CertifiedCheckpoint>), ChainError> {
    it.export(height).await
}

async fn chain_client_history(
    it: &ChainClient,
    of: Subject,
    from: PlaceView,
    limit: u32,
) -> Result<HistoryView, ChainError> {
    it.history(of, from, limit).await
}

async fn chain_client_follow(
    it: &ChainClient,
    of: Subject,
    from: PlaceView,
) -> Result<Following, ChainError> {
    it.follow(of, from).await
}

async fn chain_client_validators(it: &ChainClient) -> Result<ValidatorsView, ChainError> {
    it.validators().await
}

async fn chain_client_statuses(it: &ChainClient) -> Vec<(Address, Result<StatusView, ChainError>)> {
    it.statuses().await
}

async fn chain_client_change_setting(
    it: &ChainClient,
    validator: &Address,
    key: &str,
    value: &str,
) -> Result<(), ChainError> {
    it.change_setting(validator, key, value).await
}

async fn chain_client_reports(it: &ChainClient) -> Vec<(Address, Result<ReportView, ChainError>)> {
    it.reports().await
}

async fn chain_client_receipt(it: &ChainClient, id: Hex) -> Result<Option<FinalReceipt>, ChainError> {
    it.receipt(id).await
}

async fn chain_client_holdings(it: &ChainClient, id: &AccountId) -> Result<(Vec<Holding>, u64), ChainError> {
    it.holdings(id).await
}

async fn chain_client_draft(it: &ChainClient, body: Body) -> Result<Transaction, ChainError> {
    it.draft(body).await
}

async fn chain_client_act(it: &ChainClient, key: &KeyFile, body: Body) -> Result<FinalReceipt, ChainError> {
    it.act(key, body).await
}

async fn chain_client_sign(it: &ChainClient, key: &KeyFile, body: Body) -> Result<Transaction, ChainError> {
    it.sign(key, body).await
}

async fn chain_client_send(it: &ChainClient, transaction: &Transaction) -> Result<FinalReceipt, ChainError> {
    it.send(transaction).await
}

async fn chain_client_send_until(
    it: &ChainClient,
    transaction: &Transaction,
    until: Stage,
) -> Result<Acknowledged, ChainError> {
    it.send_until(transaction, until).await
}

async fn chain_client_statement(
    it: &ChainClient,
    account: &AccountId,
    asset: AssetId,
) -> Result<(Vec<Change>, u64), ChainError> {
    it.statement(account, asset).await
}
