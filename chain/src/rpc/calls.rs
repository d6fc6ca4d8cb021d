//! Implements the RPC methods.

use std::sync::Weak;
use std::time::Duration;

use jsonrpsee::core::{RpcResult, SubscriptionResult, async_trait};
use jsonrpsee::types::ErrorObjectOwned;
use jsonrpsee::{Extensions, PendingSubscriptionSink};
use serde_json::{Value, json};
use wmall_chain_api::{
    AccountView, ActivityFilter, ActivityView, ApiCode, BacklogView, BlockView, Bytes,
    ChainApiServer, DecodedView, EstimateView, Feed, Hex, HistoryView, HoldersView,
    InheritedBalancesView, LinkView, LookupView, ModuleParameterView, ParametersView, PlaceView,
    PreviewView, ProofView, ReportView, SeatView, SimulationView, Stage, StatusView, Subject,
    Submitted, TransactionState, TransactionView, ValidatorsView,
};
use wmall_chain_runtime::{Modules, QueryError, mall};
use wmall_ledger::{
    AccountId, AssetId, Reader, Runtime, Transaction, TransactionId, account_key, encode,
    holding_key,
};
use wmall_proto::status::ProcessReport;
use wmall_rbft::Epoch;

use super::access::OperatorMarker;
use super::{
    Api, MAX_ENTRIES_PER_PROOF_PAGE, MAX_HOLDINGS_PER_ACCOUNT_PROOF, MAX_ITEMS_PER_CALL, books,
    rpc_error, state_unavailable_error,
};
use crate::index::ReceiptPosition;
use crate::mempool::TransactionSource;
use crate::storage::state::LedgerState;
use crate::storage::view::NextRules;

/// How long a product search may wait for the lock on the product index. The wait is short, because
/// the search meanwhile occupies one of the few slots for calls with large responses.
const PRODUCT_INDEX_LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

fn require_operator_role(caller: &Extensions) -> RpcResult<()> {
    let denied = || {
        rpc_error(
            ApiCode::Denied,
            "this call requires an operator token; create one with `wmall chain token --operator`",
        )
    };
    caller.get::<OperatorMarker>().map(drop).ok_or_else(denied)
}

fn calls_contract(transaction: &Bytes) -> bool {
    wmall_ledger::decode(&transaction.0)
        .is_ok_and(|Transaction { unsigned, .. }| Modules.declared_work(&unsigned.body) > 0)
}

impl Api {
    /// Returns a transaction's stage with its proof if it is final, and the position of its receipt.
    async fn transaction_view_and_position(
        &self,
        id: Hex,
    ) -> RpcResult<(TransactionView, Option<ReceiptPosition>)> {
        let missing = || {
            let why = format!(
                "transaction {id} is unknown to this validator; look up older transactions by their block"
            );
            rpc_error(ApiCode::NotFound, why)
        };
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let (mut view, place) = self
            .node
            .mempool
            .find_transaction(&TransactionId(id.0))
            .ok_or_else(missing)?;

        if let Some(place) = place.filter(|_| view.stage == Stage::Final) {
            view.proof = Some(
                self.prove_receipt(place)
                    .await
                    .map_err(state_unavailable_error)?,
            );
        }
        Ok((view, place))
    }

    /// Whether a receipt's block can be read yet. The mempool learns of a block just before it
    /// becomes readable.
    pub(super) fn is_receipt_block_readable(&self, place: &ReceiptPosition) -> bool {
        place.height <= self.node.ledger.heights().executed
    }

    /// Returns an error whose `data` field contains the transaction's state.
    async fn error_with_transaction_state(
        &self,
        id: Hex,
        code: ApiCode,
        why: String,
    ) -> ErrorObjectOwned {
        let data = self
            .lookup(id)
            .await
            .ok()
            .map(|found| json!({ "state": found.state }));
        ErrorObjectOwned::owned(code as i32, why, data)
    }
}

#[async_trait]
impl ChainApiServer for Api {
    async fn status(&self) -> RpcResult<StatusView> {
        Ok(self.status_view())
    }

    async fn submit(
        &self,
        caller: &Extensions,
        transactions: Vec<Bytes>,
    ) -> RpcResult<Vec<Submitted>> {
        if transactions.len() > MAX_ITEMS_PER_CALL {
            return Err(rpc_error(
                ApiCode::OutOfBounds,
                format!("a call can submit {MAX_ITEMS_PER_CALL} transactions at most"),
            ));
        }

        let source = caller
            .get::<TransactionSource>()
            .cloned()
            .unwrap_or_default();
        let transactions = transactions.into_iter().map(|bytes| bytes.0).collect();

        let results = self.submissions.submit(transactions, source).await;
        results.ok_or_else(|| rpc_error(ApiCode::Unavailable, "the submission failed; try again"))
    }

    async fn wait(&self, id: Hex, until: Stage, timeout_ms: u64) -> RpcResult<TransactionView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;

        let id = TransactionId(id.0);
        let limit = Duration::from_millis(timeout_ms).min(MAX_WAIT_TIMEOUT);
        let mut heights = self.node.ledger.subscribe_to_heights();
        let reached = async {
            loop {
                let stored = self.node.mempool.wait_for_stored_batch();
                if let Some((view, _)) = self
                    .node
                    .mempool
                    .find_transaction(&id)
                    .filter(|(view, _)| view.stage >= until)
                {
                    return Some(view);
                }
                tokio::select! {
                    changed = heights.changed() => changed.ok()?,
                    () = stored, if until == Stage::Stored => {}
                }
            }
        };

        match tokio::time::timeout(limit, reached).await {
            Ok(Some(_)) => Ok(self.transaction_view_and_position(Hex(id.0)).await?.0),
            Ok(None) => Err(rpc_error(
                ApiCode::Unavailable,
                "the validator is shutting down",
            )),
            Err(_) => {
                let now = self
                    .node
                    .mempool
                    .find_transaction(&id)
                    .map_or("unknown to this validator".into(), |(view, _)| {
                        format!("{:?}", view.stage).to_lowercase()
                    });
                let why = format!("the wait timed out; transaction {id} is {now}");
                Err(self
                    .error_with_transaction_state(id.into(), ApiCode::Timeout, why)
                    .await)
            }
        }
    }

    async fn transaction(&self, id: Hex) -> RpcResult<TransactionView> {
        let (view, place) = self.transaction_view_and_position(id).await?;
        let Some(place) = place.filter(|place| self.is_receipt_block_readable(place)) else {
            return Ok(view);
        };

        let (transaction, decoded) = self.decode_transaction_at(place).await?;
        Ok(TransactionView {
            transaction,
            decoded: Some(decoded),
            ..view
        })
    }

    async fn receipt(&self, id: Hex) -> RpcResult<DecodedView> {
        // Read the state before looking for the receipt, so that a transaction that executes
        // between the two reads is not missed.
        let state = self.lookup(id).await?.state;
        let (code, why) = match self.node.mempool.find_transaction(&TransactionId(id.0)) {
            Some((_, Some(place))) if self.is_receipt_block_readable(&place) => {
                return Ok(self.decode_transaction_at(place).await?.1);
            }
            found if found.is_some() || state == TransactionState::Pending => {
                (ApiCode::Pending, "is pending")
            }
            _ => (
                ApiCode::NotFound,
                "is unknown to this validator, was dropped or has expired",
            ),
        };

        Err(ErrorObjectOwned::owned(
            code as i32,
            format!("transaction {id} {why}"),
            Some(json!({ "state": state })),
        ))
    }

    async fn lookup(&self, id: Hex) -> RpcResult<LookupView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        self.run_blocking(move |this| {
            this.node
                .mempool
                .lookup(&TransactionId(id.0))
                .map_err(state_unavailable_error)
        })
        .await
    }

    async fn order_proof(&self, id: Hex) -> RpcResult<Bytes> {
        let prove = move |this: Self| {
            this.prove_transaction_ordered(&TransactionId(id.0))
                .map_err(state_unavailable_error)
        };
        let found = self.run_blocking(prove).await?;

        let Some(proof) = found else {
            let why = format!(
                "this validator has no order proof for transaction {id}; one exists only while the \
                 transaction is ordered but not yet final"
            );
            return Err(self
                .error_with_transaction_state(id, ApiCode::NotFound, why)
                .await);
        };
        Ok(proof)
    }

    async fn estimate(&self, transaction: Bytes) -> RpcResult<EstimateView> {
        self.run_query(calls_contract(&transaction), move |this| {
            this.estimate_fee(&transaction.0)
        })
        .await
    }

    async fn simulate(&self, transaction: Bytes) -> RpcResult<SimulationView> {
        Ok(self.preview(transaction).await?.simulation)
    }

    async fn preview(&self, transaction: Bytes) -> RpcResult<PreviewView> {
        self.run_query(calls_contract(&transaction), move |this| {
            this.preview_transaction(&transaction.0)
        })
        .await
    }

    async fn block(&self, height: Option<u64>) -> RpcResult<BlockView> {
        let height = height.unwrap_or(self.node.ledger.heights().executed);
        let found = self
            .block_at(height)
            .await
            .map_err(state_unavailable_error)?;
        found.ok_or_else(|| {
            rpc_error(
                ApiCode::NotFound,
                format!("block {height} does not exist yet"),
            )
        })
    }

    async fn block_proof(&self, height: u64) -> RpcResult<Bytes> {
        let found = self
            .prove_block(height)
            .await
            .map_err(state_unavailable_error)?;
        found.ok_or_else(|| {
            rpc_error(
                ApiCode::NotFound,
                format!("block {height} is not final yet"),
            )
        })
    }

    async fn blocks(&self, from: u64, limit: u32) -> RpcResult<Vec<BlockView>> {
        let last = from.saturating_add((limit as usize).min(MAX_ITEMS_PER_CALL) as u64);
        let mut found = Vec::new();
        for height in from.max(1)..last {
            match self
                .block_at(height)
                .await
                .map_err(state_unavailable_error)?
            {
                Some(block) => found.push(block),
                None => break,
            }
        }
        Ok(found)
    }

    async fn account(&self, id: Hex, after: Option<u32>) -> RpcResult<AccountView> {
        let read = move |this: Self| {
            this.account_view(&AccountId(id.0), after.map(AssetId))
                .map_err(state_unavailable_error)
        };
        self.run_blocking(read).await
    }

    async fn account_proof(&self, id: Hex) -> RpcResult<ProofView> {
        let id = AccountId(id.0);
        self.run_blocking(move |this| {
            this.prove_with_checkpoint(|state| {
                if state.holdings(&id, None, MAX_HOLDINGS_PER_ACCOUNT_PROOF + 1).map_err(state_unavailable_error)?.len() > MAX_HOLDINGS_PER_ACCOUNT_PROOF {
                    let why = format!(
                        "the account holds more than {MAX_HOLDINGS_PER_ACCOUNT_PROOF} assets; use `chain_accountPage` to \
                         prove them in pages"
                    );
                    return Err(rpc_error(ApiCode::OutOfBounds, why));
                }

                state.prove_account(&id).map(|proof| encode(&proof)).map_err(state_unavailable_error)
            })
        })
        .await
    }

    async fn account_page(&self, id: Hex, from: Option<Hex>) -> RpcResult<ProofView> {
        let prove = move |state: &LedgerState| {
            let proof = state.prove_account_page(
                &AccountId(id.0),
                from.as_ref().map(|from| &from.0),
                MAX_ENTRIES_PER_PROOF_PAGE,
            );
            proof
                .map(|proof| encode(&proof))
                .map_err(state_unavailable_error)
        };
        self.run_blocking(move |this| this.prove_with_checkpoint(prove))
            .await
    }

    async fn inherited_holdings(&self, id: Hex, asset: Option<u32>) -> RpcResult<Vec<Bytes>> {
        let Some(inherited) = self.node.inherited.clone() else {
            return Ok(Vec::new());
        };

        let read = move |_| {
            inherited
                .holdings(
                    &AccountId(id.0),
                    asset.map(AssetId),
                    MAX_HOLDINGS_PER_ACCOUNT_PROOF + 1,
                )
                .map_err(state_unavailable_error)
        };
        let holdings = self.run_blocking(read).await?;
        if holdings.len() > MAX_HOLDINGS_PER_ACCOUNT_PROOF {
            return Err(rpc_error(
                ApiCode::OutOfBounds,
                format!(
                    "the account has inherited more than {MAX_HOLDINGS_PER_ACCOUNT_PROOF} assets; name one"
                ),
            ));
        }

        Ok(holdings.into_iter().map(Bytes).collect())
    }

    async fn inherited_balances(&self, from: Option<Hex>) -> RpcResult<InheritedBalancesView> {
        let Some(inherited) = self.node.inherited.clone() else {
            return Ok(InheritedBalancesView::default());
        };

        let from = from.map_or([0; 32], |key| key.0);
        self.run_query(true, move |_| {
            inherited
                .balances_page(from)
                .map_err(state_unavailable_error)
        })
        .await
    }

    async fn inherited_checkpoint(&self) -> RpcResult<Option<Bytes>> {
        let inherited = self.node.inherited.as_ref();
        Ok(inherited.map(|state| Bytes(encode(state.predecessor_checkpoint()))))
    }

    async fn entry_proof(&self, id: Hex, asset: Option<u32>) -> RpcResult<ProofView> {
        let id = AccountId(id.0);
        let key = asset.map_or_else(
            || account_key(&id),
            |asset| holding_key(&id, AssetId(asset)),
        );
        self.state_proof(Hex(key)).await
    }

    async fn state_proof(&self, key: Hex) -> RpcResult<ProofView> {
        let prove = move |state: &LedgerState| {
            state
                .prove_key(&key.0)
                .map(|proof| encode(&proof))
                .map_err(state_unavailable_error)
        };
        self.run_blocking(move |this| this.prove_with_checkpoint(prove))
            .await
    }

    async fn query(&self, module: String, query: Value) -> RpcResult<Value> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;

        if module == "mall"
            && let Ok(mall::Query::Search(search)) = serde::Deserialize::deserialize(&query)
        {
            let busy = |_| {
                rpc_error(
                    ApiCode::Unavailable,
                    "too many searches are waiting; try again",
                )
            };
            let mut index = tokio::time::timeout(
                PRODUCT_INDEX_LOCK_TIMEOUT,
                self.products.clone().lock_owned(),
            )
            .await
            .map_err(busy)?;

            let find = move |this: Self| {
                Ok(json!(
                    index
                        .search(&this.node.ledger, &search)
                        .map_err(state_unavailable_error)?
                ))
            };
            return self.run_blocking(find).await;
        }

        let is_slow = module == "contracts" || query.get("positions").is_some();
        self.run_query(is_slow, move |this| {
            wmall_chain_runtime::query(&module, query, &this.node.ledger.view()).map_err(|why| {
                match why {
                    QueryError::Invalid(_) => rpc_error(ApiCode::OutOfBounds, why.to_string()),
                    QueryError::State(why) => state_unavailable_error(why),
                }
            })
        })
        .await
    }

    async fn module_parameters(&self) -> RpcResult<Vec<ModuleParameterView>> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;

        let all = self.node.ledger.state().with_next_rules(|state| {
            let (protocol, _) = Reader(state).protocol()?;
            let in_force = Modules
                .parameters()
                .iter()
                .filter(|parameter| parameter.since <= protocol);
            in_force
                .map(|parameter| {
                    let (value, next) = Reader(state).module_parameter(parameter)?;
                    Ok(ModuleParameterView {
                        name: parameter.name.into(),
                        about: parameter.about.into(),
                        value,
                        next,
                    })
                })
                .collect()
        });
        all.map_err(state_unavailable_error)
    }

    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes> {
        let state = self.node.ledger.state();
        let found = match ends {
            Some(epoch) => state
                .encoded_epoch_end_checkpoint(Epoch(epoch))
                .map_err(state_unavailable_error)?,
            None => state.stable_checkpoint().map(encode),
        };

        found.map(Bytes).ok_or_else(|| {
            rpc_error(
                ApiCode::NotFound,
                "the requested checkpoint does not exist yet",
            )
        })
    }

    async fn backlog(&self) -> RpcResult<BacklogView> {
        self.run_blocking(|this| {
            let mut backlog =
                books::report_overdue_work(&this.node.ledger).map_err(state_unavailable_error)?;
            this.add_node_problems(&mut backlog);
            Ok(backlog)
        })
        .await
    }

    async fn invariants(&self) -> RpcResult<Option<String>> {
        books::find_broken_invariant(self.node.ledger.clone()).await
    }

    async fn links(&self) -> RpcResult<Vec<LinkView>> {
        Ok(self.node.peers.validator_link_stats())
    }

    async fn peers(&self) -> RpcResult<Vec<wmall_chain_api::PeerView>> {
        Ok(self.node.peers.survey().await)
    }

    async fn validators(&self) -> RpcResult<ValidatorsView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let state = self.node.ledger.state();
        let connected = self.node.peers.connected_validators();
        let reader = Reader(&*state);
        let (seats, parameters) = reader
            .in_epoch(state.next_block_epoch())
            .map_err(state_unavailable_error)?;

        let mut views = Vec::new();
        for (seat, key) in (0..).zip(&seats.keys) {
            let connected = *key == self.key || connected.contains(key);
            let address = reader.address(key).map_err(state_unavailable_error)?;
            let skipped = self.node.recent.skipped_transaction_count(key);
            views.push(SeatView {
                seat,
                key: Hex(*key),
                address,
                connected,
                skipped,
            });
        }

        let config = parameters.config();
        let ends_at = seats
            .next
            .as_ref()
            .map(|next| config.epoch_end(next.asked).0);
        Ok(ValidatorsView {
            epoch: seats.epoch.0,
            seats: views,
            ends_at,
        })
    }

    async fn parameters(&self) -> RpcResult<ParametersView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let state = self.node.ledger.state();
        let (_, parameters) = Reader(&*state)
            .in_epoch(state.next_block_epoch())
            .map_err(state_unavailable_error)?;
        Ok((&parameters).into())
    }

    async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> RpcResult<HistoryView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let max = (limit as usize).clamp(1, MAX_ITEMS_PER_CALL);
        self.require_transaction_index()?
            .read_history_page(&self.node.reader, of, from, max)
            .await
            .map_err(state_unavailable_error)
    }

    async fn activity(
        &self,
        of: Feed,
        filter: ActivityFilter,
        limit: u32,
    ) -> RpcResult<ActivityView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        let max = (limit as usize).clamp(1, MAX_ITEMS_PER_CALL);
        self.require_transaction_index()?
            .read_activity_page(&self.node.reader, of, filter, max)
            .await
            .map_err(state_unavailable_error)
    }

    async fn holders(&self, asset: u32, after: Option<Hex>) -> RpcResult<HoldersView> {
        self.check_not_forked_or_diverged()
            .map_err(state_unavailable_error)?;
        self.run_blocking(move |this| {
            this.require_transaction_index()?
                .list_asset_holders(&this.node.ledger, AssetId(asset), after)
                .map_err(state_unavailable_error)
        })
        .await
    }

    async fn genesis(&self) -> RpcResult<Bytes> {
        Ok(Bytes(self.node.ledger.genesis.clone()))
    }

    async fn report(&self, caller: &Extensions) -> RpcResult<ReportView> {
        require_operator_role(caller)?;
        self.run_blocking(|this| {
            let telemetry = this.telemetry.get().and_then(Weak::upgrade);
            let telemetry = telemetry.ok_or_else(|| {
                rpc_error(
                    ApiCode::Unavailable,
                    "the validator is starting or shutting down",
                )
            })?;

            let ProcessReport {
                settings,
                metrics,
                log,
            } = wmall_runtime::report::report(&telemetry);
            Ok(ReportView {
                settings,
                metrics,
                log,
            })
        })
        .await
    }

    async fn change_setting(
        &self,
        caller: &Extensions,
        key: String,
        value: String,
    ) -> RpcResult<()> {
        require_operator_role(caller)?;

        let by = caller
            .get::<TransactionSource>()
            .and_then(|source| source.0.as_deref())
            .unwrap_or("this machine");
        wmall_runtime::live::change(&key, &value, by).map_err(|refused| {
            let hint = if refused.hint.is_empty() {
                String::new()
            } else {
                format!("; {}", refused.hint)
            };
            rpc_error(ApiCode::OutOfBounds, refused.reason + &hint)
        })
    }

    async fn discover(&self) -> RpcResult<Value> {
        Ok(wmall_chain_api::openrpc())
    }

    async fn follow_history(
        &self,
        pending: PendingSubscriptionSink,
        of: Subject,
        from: PlaceView,
    ) -> SubscriptionResult {
        self.stream_history(pending, of, from, |entry| entry).await
    }

    async fn follow(&self, pending: PendingSubscriptionSink, from: u64) -> SubscriptionResult {
        self.stream_blocks(pending, from).await
    }
}
