//! Serves JSON-RPC over one WebSocket. Calls run concurrently, and end when the socket closes.

use std::sync::Arc;
use std::time::Duration;

use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use jsonrpsee::Extensions;
use jsonrpsee::types::error::reject_too_big_request;
use soketto::Incoming;
use soketto::connection::{Error, Receiver, Sender};
use soketto::handshake::http::Server;
use tokio::io::{AsyncRead, AsyncWrite, BufStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt};
use tokio_util::io::{InspectReader, InspectWriter};
use wmall_tasks::SpawnBoxed;
use wmall_transport::progress;

use super::dispatch::{MAX_REQUEST_BYTES, RpcDispatcher, error_response};

const PING_INTERVAL: Duration = Duration::from_secs(30);
/// A socket is closed if it carries nothing but the server's pings for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(70);
/// The size of a frame without payload.
const PING_BYTES: usize = 2;
/// Maximum number of messages that wait for the socket.
const SEND_QUEUE_CAPACITY: usize = 1024;

/// Runs until the socket is closed or fails.
pub(super) async fn serve_websocket(
    handshake: Server,
    upgraded: Upgraded,
    dispatcher: Arc<RpcDispatcher>,
    caller: Extensions,
) {
    let observe = |bytes: &[u8]| {
        if bytes.len() > PING_BYTES {
            progress::report();
        }
    };
    let socket = InspectReader::new(InspectWriter::new(TokioIo::new(upgraded), observe), observe);
    let mut builder = handshake.into_builder(BufStream::new(socket).compat());
    builder.set_max_message_size(MAX_REQUEST_BYTES);
    let (sender, receiver) = builder.finish();

    let (outgoing, queue) = mpsc::channel(SEND_QUEUE_CAPACITY);
    let serving = async {
        tokio::select! {
            _ = run_write_loop(sender, queue) => {}
            () = run_read_loop(receiver, &outgoing, &dispatcher, &caller) => {}
        }
    };
    // An error only ends the connection, which the client notices.
    let _ = progress::timeout(IDLE_TIMEOUT, serving).await;
}

async fn run_write_loop(
    mut sender: Sender<Compat<impl AsyncRead + AsyncWrite + Unpin>>,
    mut queue: mpsc::Receiver<String>,
) -> Result<(), Error> {
    let mut ping = tokio::time::interval_at(Instant::now() + PING_INTERVAL, PING_INTERVAL);
    loop {
        tokio::select! {
            Some(message) = queue.recv() => sender.send_text_owned(message).await?,
            _ = ping.tick() => sender.send_ping([].as_slice().try_into().map_err(|_| Error::Closed)?).await?,
        }

        if queue.is_empty() {
            sender.flush().await?;
        }
    }
}

async fn run_read_loop(
    mut receiver: Receiver<Compat<impl AsyncRead + AsyncWrite + Unpin>>,
    outgoing: &mpsc::Sender<String>,
    dispatcher: &Arc<RpcDispatcher>,
    caller: &Extensions,
) {
    let mut calls = JoinSet::new();
    loop {
        let mut message = Vec::new();
        let received = receiver.receive(&mut message).await;
        while calls.try_join_next().is_some() {}

        match received {
            Ok(Incoming::Data(_)) => drop(calls.spawn_boxed(respond(
                message,
                outgoing.clone(),
                dispatcher.clone(),
                caller.clone(),
            ))),
            Ok(Incoming::Pong(_)) => {}
            Err(Error::MessageTooLarge { .. }) => {
                let response =
                    error_response("null", reject_too_big_request(MAX_REQUEST_BYTES as u32));
                let _ = outgoing
                    .send(dispatcher.charge_to_response_budget(response))
                    .await;
            }
            _ => return,
        }
    }
}

/// Sends the response to a message, and then the notifications of the subscription that it started, if any.
async fn respond(
    message: Vec<u8>,
    outgoing: mpsc::Sender<String>,
    dispatcher: Arc<RpcDispatcher>,
    caller: Extensions,
) -> Option<()> {
    let mut subscription = None;
    let response = dispatcher
        .handle_message(&message, &caller, Some(&mut subscription))
        .await?;
    drop(message);
    outgoing.send(response).await.ok()?;

    loop {
        let notification = subscription.as_mut()?.recv().await?;
        outgoing.send(notification.get().into()).await.ok()?;
    }
}
