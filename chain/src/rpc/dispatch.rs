//! Handles one JSON-RPC 2.0 message: a call, a notification or a batch.
//!
//! The server of `jsonrpsee` takes a call with a negative id for a notification, and ignores unknown named
//! parameters. This module therefore reads the envelope itself, and passes only the parameters to the methods.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use jsonrpsee::Extensions;
use jsonrpsee::server::{
    BoundedSubscriptions, ConnectionId, MethodCallback, MethodResponse, MethodSink, Methods,
    RandomIntegerIdProvider, SubscriptionState,
};
use jsonrpsee::types::error::{reject_too_big_batch_request, reject_too_many_subscriptions};
use jsonrpsee::types::{ErrorCode, ErrorObjectOwned, Id, Params};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use wmall_chain_api::ApiCode;
use wmall_transport::Reservation;

use super::pace::CallLimiter;
use super::unread::{ResponseBudgetOwner, UnreadResponses};
use super::{MAX_ITEMS_PER_CALL, rpc_error};

/// Maximum size of a request in bytes: enough for 100 transactions of the maximum size, in base64.
pub(super) const MAX_REQUEST_BYTES: usize = 10 << 20;
const MAX_RESPONSE_BYTES: usize = 64 << 20;
const MAX_SUBSCRIPTIONS: u32 = 16;
/// Time limit of a batch. Calls that have not started by then are rejected.
const BATCH_TIME_LIMIT: Duration = Duration::from_secs(30);
/// Maximum length of a request's id in bytes.
const MAX_REQUEST_ID_BYTES: usize = 1024;
/// How `jsonrpsee` starts a response with a null id.
const NULL_ID_RESPONSE_PREFIX: &str = r#"{"jsonrpc":"2.0","id":null"#;

/// The names of each method's parameters.
static PARAMETER_NAMES_BY_METHOD: LazyLock<BTreeMap<String, Vec<String>>> = LazyLock::new(|| {
    let name = |item: &serde_json::Value| item["name"].as_str().unwrap_or_default().to_string();
    let document = wmall_chain_api::openrpc();
    let methods = document["methods"].as_array().into_iter().flatten();
    methods
        .map(|method| {
            (
                name(method),
                method["params"]
                    .as_array()
                    .into_iter()
                    .flatten()
                    .map(name)
                    .collect(),
            )
        })
        .collect()
});

#[derive(Deserialize)]
struct RequestEnvelope<'a> {
    jsonrpc: Option<String>,
    /// `None` for a notification. An id can also be null.
    #[serde(default, borrow, deserialize_with = "present")]
    id: Option<&'a RawValue>,
    method: Option<String>,
    #[serde(borrow)]
    params: Option<&'a RawValue>,
}

fn envelope_of(call: &RawValue) -> Option<RequestEnvelope<'_>> {
    serde_json::from_str(call.get()).ok()
}

/// Deserialises a field that is present as `Some`, even if its value is null.
fn present<'de, D: Deserializer<'de>>(from: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(from).map(Some)
}

/// Replaces a response's null id with the request's id.
fn response_with_id(response: &RawValue, id: &str) -> String {
    let rest = response.get().strip_prefix(NULL_ID_RESPONSE_PREFIX);
    rest.map_or_else(
        || response.get().into(),
        |rest| [r#"{"jsonrpc":"2.0","id":"#, id, rest].concat(),
    )
}

pub(super) fn error_response(id: &str, why: impl Into<ErrorObjectOwned>) -> String {
    response_with_id(MethodResponse::error(Id::Null, why.into()).as_json(), id)
}

/// Rejects a named parameter that the method does not have. Names may also be in camel case.
fn check_parameter_names(
    method: &str,
    parameters: Option<&RawValue>,
) -> Result<(), ErrorObjectOwned> {
    let named = parameters
        .filter(|raw| raw.get().starts_with('{'))
        .and_then(|raw| serde_json::from_str::<BTreeMap<String, IgnoredAny>>(raw.get()).ok());
    let Some((named, known)) = named.zip(PARAMETER_NAMES_BY_METHOD.get(method)) else {
        return Ok(());
    };

    let is_known = |name: &String| {
        known
            .iter()
            .any(|known| known == name || known.replace("_m", "M") == *name)
    };
    named
        .keys()
        .find(|name| !is_known(name))
        .map_or(Ok(()), |name| {
            let why = format!("unknown parameter \"{name:.64}\"; {method} takes {known:?}");
            Err(ErrorObjectOwned::owned(
                ErrorCode::InvalidParams.code(),
                why,
                None::<()>,
            ))
        })
}

/// The methods and limits of one connection.
pub(super) struct RpcDispatcher {
    methods: Methods,
    pace: CallLimiter,
    unread: Arc<UnreadResponses>,
    subscriptions: BoundedSubscriptions,
}

/// The response to one call, with a reservation for the memory that it occupies. The reservation is
/// held until the complete response, which may cover a batch of calls, is charged to the client's
/// budget for unread responses.
struct ResponseWithReservation {
    text: String,
    _memory: Option<Reservation<ResponseBudgetOwner>>,
}

/// The notifications of a new subscription, which must be sent after the response.
pub(super) type SubscriptionNotifications = mpsc::Receiver<Box<RawValue>>;

impl RpcDispatcher {
    pub(super) fn new(methods: Methods, pace: CallLimiter, unread: Arc<UnreadResponses>) -> Self {
        Self {
            methods,
            pace,
            unread,
            subscriptions: BoundedSubscriptions::new(MAX_SUBSCRIPTIONS),
        }
    }

    /// Charges a response to the client's budget for unread responses, and returns it for sending.
    pub(super) fn charge_to_response_budget(&self, text: String) -> String {
        self.unread.force_charge_to_budget(text.len());
        text
    }

    /// Handles a JSON-RPC message and returns the response, or `None` if the message contains only
    /// notifications.
    ///
    /// `stream` is an output, passed only by a transport that supports subscriptions. If the
    /// message starts a subscription, `stream` receives the channel of its notifications.
    pub(super) async fn handle_message(
        &self,
        message: &[u8],
        caller: &Extensions,
        stream: Option<&mut Option<SubscriptionNotifications>>,
    ) -> Option<String> {
        let memory = self.pace.reserve_request_memory(message.len());
        let busy = memory.is_none().then(|| {
            rpc_error(
                ApiCode::Unavailable,
                "too many calls are in progress; retry when some have completed",
            )
        });

        // Most messages are one valid call, which this reads in a single pass.
        if message.starts_with(b"{")
            && let Ok(envelope) = serde_json::from_slice(message)
        {
            let reply = self
                .respond_to_call(Some(envelope), caller, busy, stream)
                .await?;
            return Some(self.charge_to_response_budget(reply.text));
        }

        let Ok(message) = serde_json::from_slice::<&RawValue>(message) else {
            return Some(
                self.charge_to_response_budget(error_response("null", ErrorCode::ParseError)),
            );
        };
        let Ok(batch) = serde_json::from_str::<Vec<&RawValue>>(message.get()) else {
            let reply = self
                .respond_to_call(envelope_of(message), caller, busy, stream)
                .await?;
            return Some(self.charge_to_response_budget(reply.text));
        };

        if !(1..=MAX_ITEMS_PER_CALL).contains(&batch.len()) {
            let why = if batch.is_empty() {
                ErrorCode::InvalidRequest.into()
            } else {
                reject_too_big_batch_request(MAX_ITEMS_PER_CALL)
            };
            return Some(self.charge_to_response_budget(error_response("null", why)));
        }

        let mut replies = Vec::<ResponseWithReservation>::new();
        let started = Instant::now();
        for call in batch {
            let is_over = started.elapsed() > BATCH_TIME_LIMIT
                || replies.iter().map(|reply| reply.text.len()).sum::<usize>()
                    > MAX_RESPONSE_BYTES / 2;
            let over = is_over.then(|| {
                rpc_error(
                    ApiCode::Unavailable,
                    "the batch is too slow or too large; this call was not run",
                )
            });
            replies.extend(
                self.respond_to_call(envelope_of(call), caller, busy.clone().or(over), None)
                    .await,
            );
        }

        let texts: Vec<&str> = replies.iter().map(|reply| reply.text.as_str()).collect();
        (!texts.is_empty())
            .then(|| self.charge_to_response_budget(format!("[{}]", texts.join(","))))
    }

    /// Runs one call and returns its response. If `rejection` is set, responds with that error
    /// without running the call. Returns `None` for a JSON-RPC notification, which gets no
    /// response.
    async fn respond_to_call(
        &self,
        envelope: Option<RequestEnvelope<'_>>,
        caller: &Extensions,
        rejection: Option<ErrorObjectOwned>,
        stream: Option<&mut Option<SubscriptionNotifications>>,
    ) -> Option<ResponseWithReservation> {
        let failed = |id, why: ErrorObjectOwned| ResponseWithReservation {
            text: error_response(id, why),
            _memory: None,
        };

        // An id must be a string, a number or null.
        let is_id = |id: &RawValue| {
            id.get().len() <= MAX_REQUEST_ID_BYTES && !id.get().starts_with(['[', '{', 't', 'f'])
        };
        let Some(RequestEnvelope {
            jsonrpc,
            id,
            method,
            params,
        }) = envelope.filter(|envelope| envelope.id.is_none_or(is_id))
        else {
            return Some(failed("null", ErrorCode::InvalidRequest.into()));
        };
        let id = id.map(RawValue::get);
        let Some(method) = method.filter(|_| jsonrpc.as_deref() == Some("2.0")) else {
            return Some(failed(
                id.unwrap_or("null"),
                ErrorCode::InvalidRequest.into(),
            ));
        };

        let (method, account) = method
            .split_once('@')
            .map_or((&*method, None), |(name, account)| (name, Some(account)));
        if let Err(why) = rejection.map_or_else(|| check_parameter_names(method, params), Err) {
            return Some(failed(id?, why));
        }

        let call = async {
            let mut caller = caller.clone();
            if let Some(account) = account {
                match super::restricted::method_table_for_delegated_call(&caller, account).await {
                    Ok(methods) => caller.insert(methods),
                    Err(why) => return MethodResponse::error(Id::Null, why),
                };
            }
            self.call_method(
                method,
                Params::new(params.map(RawValue::get)),
                caller,
                stream.filter(|_| id.is_some()),
            )
            .await
        };

        Some(match self.pace.run_within_limits(method, call).await {
            Ok((response, memory)) => ResponseWithReservation {
                text: response_with_id(response.as_json(), id?),
                _memory: memory,
            },
            Err(why) => failed(id?, rpc_error(ApiCode::Unavailable, why)),
        })
    }

    async fn call_method(
        &self,
        method: &str,
        parameters: Params<'_>,
        caller: Extensions,
        stream: Option<&mut Option<SubscriptionNotifications>>,
    ) -> MethodResponse {
        // `jsonrpsee` uses the connection id to tell apart connections that share a method table.
        // Here each connection has its own table, so the id can be constant.
        let id = Id::Null;
        let conn_id = ConnectionId(0);
        // A caller with a restricted role has its own method table in its extensions.
        let methods = caller.get::<Methods>().unwrap_or(&self.methods).clone();
        match (methods.method(method), stream) {
            (None, _) => MethodResponse::error(id, ErrorCode::MethodNotFound),
            (Some(MethodCallback::Sync(call)), _) => {
                call(id, parameters, MAX_RESPONSE_BYTES, caller)
            }
            (Some(MethodCallback::Async(call)), _) => {
                call(
                    id,
                    parameters.into_owned(),
                    conn_id,
                    MAX_RESPONSE_BYTES,
                    caller,
                )
                .await
            }
            (Some(MethodCallback::Unsubscription(call)), _) => {
                call(id, parameters, conn_id, MAX_RESPONSE_BYTES, caller)
            }
            (Some(MethodCallback::Subscription(_)), None) => MethodResponse::error(
                id,
                rpc_error(
                    ApiCode::OutOfBounds,
                    "a subscription needs a WebSocket, and cannot be part of a batch",
                ),
            ),
            (Some(MethodCallback::Subscription(call)), Some(stream)) => {
                let Some(subscription_permit) = self.subscriptions.acquire() else {
                    return MethodResponse::error(
                        id,
                        reject_too_many_subscriptions(MAX_SUBSCRIPTIONS),
                    );
                };

                let (sink, mut notifications) = mpsc::channel(1);
                let state = SubscriptionState {
                    conn_id,
                    id_provider: &RandomIntegerIdProvider,
                    subscription_permit,
                };
                let response = call(id, parameters, MethodSink::new(sink), state, caller).await;
                // `jsonrpsee` also puts the response into the notification channel. Discard that
                // copy, so that the client does not receive it twice.
                *stream = notifications.try_recv().is_ok().then_some(notifications);
                response
            }
        }
    }
}
