//! Tests of the raw JSON-RPC protocol, as clients in other languages use it.

use serde_json::{Value, json};
use soketto::handshake::{Client, ServerResponse};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::compat::TokioAsyncReadCompatExt;
use wmall_chain_runtime::assets::Act;
use wmall_ledger::{AccountId, AssetId, Body};

use super::*;

/// Sends an HTTP POST, and returns the response's head and JSON body.
async fn http_post(address: SocketAddr, headers: &str, body: &Value) -> (String, Value) {
    let body = body.to_string();
    let mut response = String::new();
    let head = format!(
        "host: {address}\r\nconnection: close\r\ncontent-type: application/json\r\n{headers}"
    );

    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "POST / HTTP/1.1\r\n{head}content-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();

    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (
        head.into(),
        if body.is_empty() {
            Value::Null
        } else {
            serde_json::from_str(body).unwrap()
        },
    )
}

fn json_rpc_request(id: i64, method: &str, params: Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id, "method": format!("chain_{method}"), "params": params })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_calls_follow_openrpc_document() {
    let mut chain = TestChain::new(4);
    chain.configs[0].raw.rpc.as_mut().unwrap().allowed_origins =
        vec!["https://shop.example".into()];
    (0..4).for_each(|i| chain.start(i));
    let client = chain.connect_rpc_client(0).await;
    let address = chain.rpc_address(0);

    let payee = AccountId([7; 32]);
    let issue = Act::Issue {
        asset: AssetId(0),
        to: payee,
        units: (1 << 53) + 1,
    }
    .body();
    let unknown = chain.sign_as_user(
        1,
        Body {
            module: 99,
            payload: vec![],
        },
    );

    let sent = client
        .submit(vec![
            chain.sign_as_user(0, issue),
            chain.signed_record_transaction(5),
            unknown,
        ])
        .await
        .unwrap();
    assert_eq!(sent[2].code, Some(wmall_chain_api::RefusalCode::Invalid));
    client
        .wait(sent[0].id.unwrap(), Stage::Final, 60_000)
        .await
        .unwrap();

    let notification = json!({ "jsonrpc": "2.0", "method": "chain_status" });
    let batch = json!([
        json_rpc_request(-1, "receipt", json!([sent[0].id])),
        notification,
        json_rpc_request(2, "receipt", json!({ "id": sent[1].id })),
        json_rpc_request(3, "receipt", json!([Hex([1; 32])])),
        json_rpc_request(4, "block", json!({ "heigth": 1 })),
        json_rpc_request(5, "account", json!([payee.address()])),
        json_rpc_request(
            6,
            "wait",
            json!({ "id": sent[1].id, "until": "final", "timeoutMs": 1 })
        ),
        7,
    ]);
    let (_, all) = http_post(address, "", &batch).await;

    let each = |pointer: &str| {
        Value::from_iter(
            all.as_array()
                .unwrap()
                .iter()
                .map(|one| one.pointer(pointer).cloned()),
        )
    };
    assert_eq!(each("/id"), json!([-1, 2, 3, 4, 5, 6, null]));
    assert_eq!(
        each("/error/code"),
        json!([null, 6, 1, -32602, null, 3, -32600])
    );
    let issued = json!({ "issue": { "asset": 0, "to": payee, "units": "9007199254740993" } });
    assert_eq!(
        (
            &all[0]["result"]["transaction"]["action"],
            &all[0]["result"]["receipt"]["events"][0]["data"]
        ),
        (&issued, &issued)
    );
    assert_eq!(
        all[4]["result"]["holdings"][0]["balance_text"],
        "9007199254740993"
    );
    assert_eq!(all[5]["error"]["data"]["state"], "pending");

    for only_notifications in [json!([notification]), notification.clone()] {
        assert!(
            http_post(address, "", &only_notifications)
                .await
                .0
                .contains(" 204 ")
        );
    }

    assert_eq!(
        http_post(address, "", &json!(vec![notification; 101]))
            .await
            .1["error"]["code"],
        -32010
    );

    let (head, report) = http_post(
        address,
        "origin: https://shop.example\r\n",
        &json_rpc_request(1, "report", json!([])),
    )
    .await;
    assert!(
        head.contains("access-control-allow-origin: https://shop.example")
            && report["error"]["code"] == 5,
        "{head}"
    );

    // Each example, with named parameters, gets a result or one of its method's errors.
    let document = wmall_chain_api::openrpc();
    for method in document["methods"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|method| !method["name"].to_string().contains("subscribe"))
    {
        let example = method["examples"][0]["params"].as_array().unwrap().iter();
        let named = Value::from_iter(
            example.map(|one| (one["name"].as_str().unwrap(), one["value"].clone())),
        );
        let (_, response) = http_post(
            address,
            "",
            &json_rpc_request(1, &method["name"].as_str().unwrap()[6..], named),
        )
        .await;

        let is_listed = |error: &Value| {
            method["errors"]
                .as_array()
                .unwrap()
                .iter()
                .any(|known| known["code"] == error["code"])
        };
        assert!(
            response.get("error").is_none_or(is_listed),
            "{}: {response}",
            method["name"]
        );
    }

    // Python's `websocket-client` sends the server's address as the origin.
    let host = address.to_string();
    let origin = format!("http://{address}");
    let headers = [soketto::handshake::client::Header {
        name: "Origin",
        value: origin.as_bytes(),
    }];
    let mut handshake = Client::new(
        TcpStream::connect(address).await.unwrap().compat(),
        &host,
        "/",
    );
    assert!(matches!(
        handshake.set_headers(&headers).handshake().await.unwrap(),
        ServerResponse::Accepted { .. }
    ));

    let (mut sender, mut receiver) = handshake.into_builder().finish();
    sender
        .send_text(json_rpc_request(-7, "subscribeBlocks", json!([1])).to_string())
        .await
        .unwrap();
    for (pointer, wanted) in [("/id", -7), ("/params/result/height", 1)] {
        let mut message = Vec::new();
        receiver.receive_data(&mut message).await.unwrap();
        assert_eq!(
            serde_json::from_slice::<Value>(&message)
                .unwrap()
                .pointer(pointer),
            Some(&json!(wanted))
        );
    }

    chain.stop_all().await;
}
