//! The RPC methods for tokens with a role below auditor. Each checks the caller's rights, and then delegates.
//!
//! A method that is not implemented here does not exist for such a caller, so new methods are denied by default.

use jsonrpsee::core::{RpcResult, SubscriptionResult, async_trait};
use jsonrpsee::types::ErrorObjectOwned;
use jsonrpsee::{Extensions, PendingSubscriptionSink};
use serde_json::Value;
use wmall_chain_api::{
    AccountView, ActivityFilter, ActivityView, ApiCode, BlockView, Bytes, ChainApiServer,
    DecodedView, EntryView, EstimateView, Feed, Hex, HistoryView, HoldersView,
    InheritedBalancesView, LinkView, LookupView, ModuleParameterView, ParametersView, PlaceView,
    PreviewView, ProofView, ReportView, SimulationView, Stage, StatusView, Subject, Submitted,
    TokenRole, TransactionView, ValidatorsView, verify_session,
};
use wmall_chain_runtime::credentials;
use wmall_chain_runtime::members::{MEMBERS, Offices, offices};
use wmall_chain_runtime::wmall::HANDED_OVER;
use wmall_chain_runtime::{Audience, Sight, Viewer, audience_of_query, audience_of_supply};
use wmall_ledger::{
    Account, AccountId, AssetId, LedgerEvent, Reader, Receipt, Transaction, TransactionId, council,
    decode, encode,
};
use wmall_rbft::Sequence;

use super::{Api, out_of_bounds_error, rpc_error, state_unavailable_error};
use crate::index::executed_transactions;

/// The RPC API as seen by one caller with a restricted role.
pub(super) struct RestrictedApi {
    api: Api,
    viewer: Viewer,
    /// Whether the caller has a visitor's token. A visitor may submit only enrolments, payments and
    /// votes, and only from the account of its own session.
    is_visitor: bool,
}

fn role_denied_error() -> ErrorObjectOwned {
    rpc_error(
        ApiCode::Denied,
        "this token's role may not see that; ask the validator's operator for another token",
    )
}

fn deny_unless(is_allowed: bool) -> RpcResult<()> {
    is_allowed.then_some(()).ok_or_else(role_denied_error)
}

/// Returns the method table for a call whose method name has the form `METHOD@ACCOUNT`.
///
/// A caller with an auditor's or operator's token uses this form to make a call on someone else's
/// behalf. The call gets only the rights that a staff token of `ACCOUNT` would have, or a visitor's
/// rights if `ACCOUNT` is empty.
pub(super) async fn method_table_for_delegated_call(
    caller: &Extensions,
    account: &str,
) -> RpcResult<jsonrpsee::Methods> {
    let api = caller.get::<Api>().ok_or_else(role_denied_error)?.clone();
    let role = if account.is_empty() {
        TokenRole::Visitor
    } else {
        TokenRole::Staff(account.parse().map_err(out_of_bounds_error)?)
    };
    Ok(RestrictedApi::new(api, role, None).await?.into_rpc().into())
}

/// Returns the account that a session proof authenticates, or `None` if the proof is invalid or the
/// account has replaced the key.
fn session_account(api: &Api, proof: &str) -> RpcResult<Option<AccountId>> {
    let Some(key) = verify_session(proof, api.node.ledger.chain.0.into()) else {
        return Ok(None);
    };

    let fresh = Account::new(key);
    let stored = Reader(&*api.node.ledger.state())
        .account(fresh.id())
        .map_err(state_unavailable_error)?;
    let is_holder = stored.is_none_or(|account| account.allows([&key].into_iter()));
    Ok(is_holder.then_some(*fresh.id()))
}

impl RestrictedApi {
    /// Creates the API for one caller, and determines which accounts the caller may see. These
    /// rights are fixed for one request, or until a WebSocket closes.
    ///
    /// - A holder's token sees its own account.
    /// - A staff token also gets the rights of the offices that its account holds at merchants and
    ///   in governance.
    /// - A visitor sees only the account of a valid `session` proof.
    pub(super) async fn new(api: Api, role: TokenRole, session: Option<&str>) -> RpcResult<Self> {
        let (TokenRole::Holder(account) | TokenRole::Staff(account)) = role else {
            let accounts = match session.map(str::to_owned) {
                Some(proof) => Vec::from_iter(
                    api.run_blocking(move |api| session_account(&api, &proof))
                        .await?,
                ),
                None => Vec::new(),
            };
            return Ok(Self {
                api,
                viewer: Viewer {
                    accounts,
                    ..Viewer::default()
                },
                is_visitor: true,
            });
        };

        let read = move |api: Api| {
            offices(Reader(&*api.node.ledger.state()), &account).map_err(state_unavailable_error)
        };
        let Offices { merchants, governs } = if matches!(role, TokenRole::Staff(_)) {
            api.run_blocking(read).await?
        } else {
            Offices::default()
        };

        Ok(Self {
            api,
            viewer: Viewer {
                accounts: [vec![account], merchants].concat(),
                governs,
                is_auditor: false,
            },
            is_visitor: false,
        })
    }

    /// Requires the right to see an account. The council's keys and nonces are public.
    fn check_may_see_account(&self, Hex(id): Hex) -> RpcResult<()> {
        deny_unless(
            AccountId(id) == council() || self.viewer.may_see(Audience::Account(AccountId(id))),
        )
    }

    /// Requires the right to simulate a transaction. Simulation verifies no signatures, so without
    /// this check it would reveal the balances of any sender or fee payer.
    async fn check_may_simulate(&self, transaction: &Bytes) -> RpcResult<()> {
        let Transaction { unsigned, .. } = decode(&transaction.0).map_err(out_of_bounds_error)?;
        let is_own = |id: AccountId| {
            self.viewer.accounts.contains(&id) || id == council() && self.viewer.governs
        };
        let sends = is_own(unsigned.sender);
        let pays = unsigned.fee_payer.is_none_or(is_own);
        if sends && pays {
            return Ok(());
        }

        let own = *self.viewer.accounts.first().ok_or_else(role_denied_error)?;
        let transaction = transaction.clone();
        let check = move |api: Api| {
            // A sponsor agrees to a simulation by signing a draft that has always been expired.
            let is_signed = || {
                Transaction::check(&transaction.0, &api.node.ledger.chain, &wmall_rbft::Zip215)
                    .is_ok()
            };
            if sends && unsigned.valid_until_ms == 0 && is_signed() {
                return Ok(());
            }

            let state = api.node.ledger.state();
            let state = Reader(&*state);
            let may = || -> Result<bool, wmall_ledger::StateError> {
                // Two more cases are allowed:
                //
                // - Once governance has been handed over (`HANDED_OVER`), members and validators
                //   may simulate transactions whose sender is the council.
                // - On a chain without fees, a sender may name any fee payer, because the
                //   simulation cannot reveal that payer's balance.
                let proposes = unsigned.sender == council()
                    && state.get(&HANDED_OVER, &())?.is_some()
                    && (state.get(&MEMBERS, &own)?.is_some()
                        || state.seats()?.key_of(&own).is_some());
                Ok(proposes && pays || sends && state.parameters()?.fees.fee(1, 1) == 0)
            };
            deny_unless(may().map_err(state_unavailable_error)?)
        };
        self.api.run_blocking(check).await
    }

    /// Fails unless a visitor may submit this transaction. It must be an enrolment, payment or
    /// vote, and its sender must be the account of the caller's session.
    fn check_visitor_may_submit(&self, transaction: &Bytes) -> RpcResult<()> {
        let Transaction { unsigned, .. } = decode(&transaction.0).map_err(out_of_bounds_error)?;
        deny_unless(
            self.viewer.accounts.contains(&unsigned.sender)
                && credentials::is_pseudonymous_action(&unsigned.body),
        )
    }

    fn check_may_see_history(&self, of: &Subject) -> RpcResult<()> {
        match of {
            Subject::Account(id) | Subject::Scheduled(id) => {
                deny_unless(self.viewer.accounts.contains(&AccountId(id.0)))
            }
            Subject::Topic(_) => Err(role_denied_error()),
        }
    }

    /// Requires the right to see the whole of an executed transaction.
    async fn check_may_see_transaction(&self, id: Hex) -> RpcResult<()> {
        let place = self
            .api
            .node
            .mempool
            .find_transaction(&TransactionId(id.0))
            .and_then(|(_, place)| place)
            .ok_or_else(role_denied_error)?;

        let mut heights = self.api.node.ledger.subscribe_to_heights();
        drop(
            heights
                .wait_for(|_| self.api.is_receipt_block_readable(&place))
                .await,
        );
        let block = self
            .api
            .node
            .reader
            .read_block(Sequence(place.height))
            .await
            .map_err(state_unavailable_error)?;
        let block = block.ok_or_else(role_denied_error)?;

        let viewer = self.viewer.clone();
        let at = place.index as usize;
        let check = move |_| {
            let all = executed_transactions(&block).map_err(state_unavailable_error)?;
            deny_unless(
                viewer.sight(
                    all.get(at).map(|found| &found.unsigned),
                    block.receipts.get(at),
                ) == Sight::Whole,
            )
        };
        self.api.run_blocking(check).await
    }

    /// Returns the transaction status `view` unchanged if the caller may see it. Once the
    /// transaction is in a block, the caller needs the right to see the whole transaction.
    async fn authorize_transaction_view(
        &self,
        view: TransactionView,
    ) -> RpcResult<TransactionView> {
        if view.height.is_some() {
            self.check_may_see_transaction(view.id).await?;
        }
        Ok(view)
    }

    /// Returns the part of a receipt that the caller may see, or `None` if the caller may see the
    /// whole transaction.
    fn redacted_receipt(
        &self,
        transaction: Option<&Bytes>,
        receipt: Option<&Bytes>,
    ) -> Option<Receipt> {
        let transaction: Option<Transaction> = transaction.and_then(|bytes| decode(&bytes.0).ok());
        let nothing = Receipt {
            id: TransactionId([0; 32]),
            code: 0,
            fee: 0,
            events: Vec::new(),
        };
        let receipt = receipt
            .and_then(|bytes| decode(&bytes.0).ok())
            .unwrap_or(nothing);

        let sight = self.viewer.sight(
            transaction.as_ref().map(|found| &found.unsigned),
            Some(&receipt),
        );
        (sight != Sight::Whole).then(|| self.viewer.own_part(&receipt))
    }

    fn redact_history_entry(&self, entry: EntryView) -> EntryView {
        let Some(part) = self.redacted_receipt(Some(&entry.transaction), entry.receipt.as_ref())
        else {
            return entry;
        };

        let receipt = Some(Bytes(encode(&part)));
        let decoded = Some(DecodedView::new(None, &part));
        EntryView {
            transaction: Bytes(Vec::new()),
            fee: 0,
            fee_text: Some("0".into()),
            receipt,
            decoded,
            ..entry
        }
    }
}

#[async_trait]
impl ChainApiServer for RestrictedApi {
    async fn status(&self) -> RpcResult<StatusView> {
        self.api.status().await
    }

    async fn submit(
        &self,
        caller: &Extensions,
        transactions: Vec<Bytes>,
    ) -> RpcResult<Vec<Submitted>> {
        deny_unless(!self.viewer.accounts.is_empty())?;
        if self.is_visitor {
            transactions
                .iter()
                .try_for_each(|transaction| self.check_visitor_may_submit(transaction))?;
        }

        self.api.submit(caller, transactions).await
    }

    async fn wait(&self, id: Hex, until: Stage, timeout_ms: u64) -> RpcResult<TransactionView> {
        self.authorize_transaction_view(self.api.wait(id, until, timeout_ms).await?)
            .await
    }

    async fn transaction(&self, id: Hex) -> RpcResult<TransactionView> {
        self.authorize_transaction_view(self.api.transaction(id).await?)
            .await
    }

    async fn receipt(&self, id: Hex) -> RpcResult<DecodedView> {
        let view = self.api.receipt(id).await?;
        self.check_may_see_transaction(id).await.map(|()| view)
    }

    async fn lookup(&self, id: Hex) -> RpcResult<LookupView> {
        // Hide the reason why a transaction was dropped, because it can reveal the sender's nonce
        // or fee.
        Ok(LookupView {
            reason: None,
            ..self.api.lookup(id).await?
        })
    }

    /// Always denied to restricted callers, because a proof of ordering reveals every transaction
    /// in the same batch.
    async fn order_proof(&self, _: Hex) -> RpcResult<Bytes> {
        Err(role_denied_error())
    }

    async fn estimate(&self, transaction: Bytes) -> RpcResult<EstimateView> {
        self.check_may_simulate(&transaction).await?;
        self.api.estimate(transaction).await
    }

    async fn simulate(&self, transaction: Bytes) -> RpcResult<SimulationView> {
        Ok(self.preview(transaction).await?.simulation)
    }

    async fn preview(&self, transaction: Bytes) -> RpcResult<PreviewView> {
        self.check_may_simulate(&transaction).await?;
        self.api.preview(transaction).await
    }

    async fn block(&self, height: Option<u64>) -> RpcResult<BlockView> {
        self.api.block(height).await
    }

    async fn block_proof(&self, _: u64) -> RpcResult<Bytes> {
        Err(role_denied_error())
    }

    async fn blocks(&self, from: u64, limit: u32) -> RpcResult<Vec<BlockView>> {
        self.api.blocks(from, limit).await
    }

    async fn account(&self, id: Hex, after: Option<u32>) -> RpcResult<AccountView> {
        self.check_may_see_account(id)?;
        self.api.account(id, after).await
    }

    async fn account_proof(&self, id: Hex) -> RpcResult<ProofView> {
        self.check_may_see_account(id)?;
        self.api.account_proof(id).await
    }

    async fn account_page(&self, id: Hex, from: Option<Hex>) -> RpcResult<ProofView> {
        self.check_may_see_account(id)?;
        deny_unless(
            from.is_none_or(|from| AccountId(from.0).prefix() == AccountId(id.0).prefix()),
        )?;
        self.api.account_page(id, from).await
    }

    async fn inherited_holdings(&self, id: Hex, asset: Option<u32>) -> RpcResult<Vec<Bytes>> {
        self.check_may_see_account(id)?;
        self.api.inherited_holdings(id, asset).await
    }

    async fn inherited_balances(&self, _: Option<Hex>) -> RpcResult<InheritedBalancesView> {
        Err(role_denied_error())
    }

    async fn inherited_checkpoint(&self) -> RpcResult<Option<Bytes>> {
        self.api.inherited_checkpoint().await
    }

    async fn entry_proof(&self, id: Hex, asset: Option<u32>) -> RpcResult<ProofView> {
        self.check_may_see_account(id)?;
        self.api.entry_proof(id, asset).await
    }

    async fn state_proof(&self, key: Hex) -> RpcResult<ProofView> {
        let viewer = self.viewer.clone();
        let check = move |api: Api| {
            viewer
                .may_prove(&key.0, Reader(&*api.node.ledger.state()))
                .map_err(state_unavailable_error)
        };
        deny_unless(self.api.run_blocking(check).await?)?;
        self.api.state_proof(key).await
    }

    async fn query(&self, module: String, query: Value) -> RpcResult<Value> {
        // An invalid query is passed on, so that the caller gets its error message.
        deny_unless(
            audience_of_query(&module, &query).is_none_or(|audience| self.viewer.may_see(audience)),
        )?;
        self.api.query(module, query).await
    }

    async fn module_parameters(&self) -> RpcResult<Vec<ModuleParameterView>> {
        self.api.module_parameters().await
    }

    async fn checkpoint(&self, ends: Option<u64>) -> RpcResult<Bytes> {
        self.api.checkpoint(ends).await
    }

    async fn backlog(&self) -> RpcResult<wmall_chain_api::BacklogView> {
        self.api.backlog().await
    }

    async fn invariants(&self) -> RpcResult<Option<String>> {
        Err(role_denied_error())
    }

    async fn links(&self) -> RpcResult<Vec<LinkView>> {
        self.api.links().await
    }

    async fn peers(&self) -> RpcResult<Vec<wmall_chain_api::PeerView>> {
        self.api.peers().await
    }

    async fn validators(&self) -> RpcResult<ValidatorsView> {
        self.api.validators().await
    }

    async fn parameters(&self) -> RpcResult<ParametersView> {
        self.api.parameters().await
    }

    async fn history(&self, of: Subject, from: PlaceView, limit: u32) -> RpcResult<HistoryView> {
        self.check_may_see_history(&of)?;
        let HistoryView { entries, next } = self.api.history(of, from, limit).await?;
        Ok(HistoryView {
            entries: entries
                .into_iter()
                .map(|entry| self.redact_history_entry(entry))
                .collect(),
            next,
        })
    }

    async fn activity(
        &self,
        of: Feed,
        filter: ActivityFilter,
        limit: u32,
    ) -> RpcResult<ActivityView> {
        let audience = move |api: Api| match of {
            Feed::Account(id) => Ok(Audience::Account(AccountId(id.0))),
            Feed::Supply(id) => audience_of_supply(AssetId(id), Reader(&*api.node.ledger.state()))
                .map_err(state_unavailable_error),
            Feed::Rates(_) => Ok(Audience::Everyone),
            _ => Ok(Audience::Auditors),
        };
        deny_unless(self.viewer.may_see(self.api.run_blocking(audience).await?))?;

        let mut page = self.api.activity(of, filter, limit).await?;
        for entry in &mut page.entries {
            if let Some(mut part) =
                self.redacted_receipt(entry.transaction.as_ref(), Some(&entry.receipt))
            {
                // On an asset's supply feed, restore the redacted events that convert that asset. A
                // merchant may see who sold its points, even if the sale was part of a payment to
                // someone else.
                let converted = |event| match event {
                    LedgerEvent::Burn { asset, .. } => Some(asset),
                    _ => crate::index::feeds::asset_of_basket_transfer(&event),
                };
                let mut sales = decode::<Receipt>(&entry.receipt.0)
                    .map_err(out_of_bounds_error)?
                    .events;
                sales.retain(|event| {
                    !part.events.contains(event)
                        && LedgerEvent::of(event)
                            .and_then(converted)
                            .is_some_and(|asset| of == Feed::Supply(asset.0))
                });
                part.events.extend(sales);

                entry.transaction = None;
                entry.receipt = Bytes(encode(&part));
            }
        }

        Ok(page)
    }

    async fn holders(&self, _: u32, _: Option<Hex>) -> RpcResult<HoldersView> {
        Err(role_denied_error())
    }

    async fn genesis(&self) -> RpcResult<Bytes> {
        self.api.genesis().await
    }

    async fn report(&self, _: &Extensions) -> RpcResult<ReportView> {
        Err(role_denied_error())
    }

    async fn change_setting(&self, _: &Extensions, _: String, _: String) -> RpcResult<()> {
        Err(role_denied_error())
    }

    async fn discover(&self) -> RpcResult<Value> {
        self.api.discover().await
    }

    async fn follow_history(
        &self,
        pending: PendingSubscriptionSink,
        of: Subject,
        from: PlaceView,
    ) -> SubscriptionResult {
        if let Err(why) = self.check_may_see_history(&of) {
            pending.reject(why).await;
            return Ok(());
        }

        self.api
            .stream_history(pending, of, from, |entry| self.redact_history_entry(entry))
            .await
    }

    async fn follow(&self, pending: PendingSubscriptionSink, from: u64) -> SubscriptionResult {
        self.api.follow(pending, from).await
    }
}
