//! Imports till exports and receives webhooks while processes are killed.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use aws_lc_rs::hmac;
use serde_json::json;

use super::assets::{User, assert_contains};
use super::points::{split_args, start_production_style_chain};
use super::*;

/// Returns the balance and the debt on a member's card.
pub(crate) fn card_balance_and_debt(cluster: &Cluster, shop: &User, member: &str) -> (i64, i64) {
    let card = cluster.run_json(&["points", "balance", "--key", &shop.key, "--member", member]);
    let number = |name: &str| card[name].as_str().unwrap().parse().unwrap();
    (number("balance"), number("debt"))
}

/// Kills an import and a validator once some rows are recorded, and then imports the file twice
/// more. Returns the last import's totals and the output of `points show`.
fn import_despite_kills(cluster: &Cluster, shop: &User, options: &[&str]) -> (Value, Value) {
    let import = [&["points", "import", "--key", &shop.key], options].concat();
    let mut first = cluster.spawn(&import);
    cluster.wait_json(
        &split_args("points show TEA"),
        "some rows are recorded",
        WAIT_TIMEOUT,
        |shown| shown["held"] != "0",
    );
    first.kill().unwrap();
    first.wait().unwrap();

    let second = std::thread::scope(|scope| {
        let second = scope.spawn(|| cluster.run_json(&import));
        cluster.control_node("kill", "validator-2", &[]);
        second.join().unwrap()
    });
    assert!(
        second["recorded"] != 0 && second["already_recorded"] != 0,
        "the kill was not midway: {second}"
    );

    let third = cluster.run_json(&import);
    assert_eq!(third["recorded"], 0);
    (third, cluster.run_json(&split_args("points show TEA")))
}

#[test]
#[ignore = "test-all"]
fn import_counts_once_despite_kills() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");

    let mut text = "Reference;Member;Amount\r\n".to_string();
    let mut nets = [0i64; 50];
    for row in 0..8000i64 {
        let member = row * 7 % 50;
        let pounds = row * 31 % 101 - 50;
        text += &format!("R{row};M{member};{pounds},99\r\n");
        nets[member as usize] += pounds;
    }
    let file = cluster.write("sales.csv", text.as_bytes());

    let import = |file: &str, per| {
        shop.run_expecting_failure(cluster, &["points", "import", file, "--per", per])
    };
    assert_contains(
        &import(
            &cluster.write("bad.csv", format!("{text}R;1;x").as_bytes()),
            "1",
        ),
        "line 8002",
    );
    assert_eq!(
        cluster.run_json(&split_args("points show TEA"))["supply"],
        "0"
    );

    let (_, points) = import_despite_kills(cluster, &shop, &[&file, "--per", "1.00"]);
    let total = |sign: i64| {
        json!(
            nets.iter()
                .map(|net| (sign * net).max(0))
                .sum::<i64>()
                .to_string()
        )
    };
    assert_eq!(
        (&points["supply"], &points["debt"]),
        (&total(1), &total(-1))
    );
    for (member, net) in nets.into_iter().enumerate().take(5) {
        assert_eq!(
            card_balance_and_debt(cluster, &shop, &format!("M{member}")),
            (net.max(0), (-net).max(0))
        );
    }

    assert_contains(
        &import(
            &cluster.write("start.csv", b"reference,member,amount\nR0,M0,-50.99"),
            "2",
        ),
        "line 2: the reference \"R0\" was recorded before",
    );
}

#[test]
#[ignore = "real: needs the Online Retail invoices"]
fn real_year_of_invoices_is_imported_despite_kills() {
    let Some(file) = wmall_tests::skip::real_data_path_or_skip("WMALL_INVOICES") else {
        return;
    };

    let cluster = &start_production_style_chain(&["1", "--explorer"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let columns = "reference=invoice,member=customer,amount=total_milli_gbp";
    let (totals, points) = import_despite_kills(
        cluster,
        &shop,
        &[&file, "--per", "1000", "--columns", columns],
    );
    assert_eq!(
        ["rows", "without_member", "members"].map(|name| totals[name].as_u64().unwrap()),
        [25_900, 3710, 4372]
    );
    assert_eq!(
        (&points["supply"], &points["debt"]),
        (&json!("8306446"), &json!("13207"))
    );
    assert_eq!(card_balance_and_debt(cluster, &shop, "17850"), (5277, 0));

    let visitor = wmall_tests::browser::Browser::new(&cluster.devnet_dir());
    let page = visitor.get_json("/assets/TEA");
    assert_eq!(
        [&page["supply"]["amount"], &page["customer_debts"]["amount"]],
        ["8306446", "13207"]
    );

    let access = format!(
        "export WMALL_TOKEN=$(cat {}) WMALL_CA={}\n",
        cluster.path("net/parties/merchant-1/rpc.token"),
        cluster.path("net/rpc/rpc.pem")
    );
    let script = r#"python -c 'import os, wmall
chain = wmall.Client(os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"], token=os.environ["WMALL_TOKEN"], ca_file=os.environ["WMALL_CA"])
shop = wmall.Key.load(os.environ["WMALL_KEY"])
card = chain.card("TEA", "17850", shop.member_secret())
print(chain.asset("TEA").supply, chain.table_entry("points.programs", shop.address)["debt"], card["balance"])'
NODE_EXTRA_CA_CERTS=$WMALL_CA node --input-type module -e 'import { Client, Key } from "wmall";
const chain = new Client(process.env.WMALL_VALIDATORS.split(","), process.env.WMALL_CHAIN, { token: process.env.WMALL_TOKEN });
const shop = await Key.load(process.env.WMALL_KEY);
const [{ supply }, { debt }] = [await chain.asset("TEA"), await chain.tableEntry("points.programs", shop.address)];
console.log(`${supply} ${debt} ${(await chain.card("TEA", "17850", shop.memberSecret())).balance}`);'"#;
    let printed = super::sdk::InstalledSdks::new(cluster).run_shell_script(&(access + script));
    assert_eq!(printed, "8306446 13207 5277\n".repeat(2));
}

const WEBHOOK_SECRET: &str = "sixteen bytes or more";

/// A connector's process, which is killed on drop, and its address.
pub(crate) struct ConnectorProcess(Child, String);

impl Drop for ConnectorProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl ConnectorProcess {
    pub(crate) fn start(cluster: &Cluster, shop: &User) -> Self {
        Self::start_with(cluster, shop, &[])
    }

    fn start_with(cluster: &Cluster, shop: &User, options: &[&str]) -> Self {
        let secret = cluster.write("webhook.secret", format!("{WEBHOOK_SECRET}\r\n").as_bytes());
        let mut command = Command::new(wmall_tests::wmall_binary_path());
        command
            .args([
                "--config",
                &cluster.signer_config(&["--key", &shop.key]),
                "--timeout",
                "5s",
            ])
            .args(split_args(
                "points connector run --per 2 --listen 127.0.0.1:0",
            ));
        command
            .args([
                "--key",
                &shop.key,
                "--dir",
                &cluster.path("queue"),
                "--webhook-secret",
                &secret,
            ])
            .args(options);

        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap())
            .read_line(&mut line)
            .unwrap();
        Self(child, line.split('/').nth(2).unwrap().into())
    }

    /// Returns the status of the response to a sale that is signed with `secret`.
    fn post_signed_sale(&self, secret: &str, body: &Value) -> u16 {
        let body = body.to_string();
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let signature = Hex(hmac::sign(&key, body.as_bytes())
            .as_ref()
            .try_into()
            .unwrap());
        let head = format!(
            "Host: till\r\nConnection: close\r\nX-Wmall-Signature: sha256={signature}\r\nX-WC-Webhook-Signature: {}\r\nContent-Length: {}",
            json!(wmall_chain_api::Bytes(signature.0.into()))
                .as_str()
                .unwrap(),
            body.len()
        );

        let mut stream = std::net::TcpStream::connect(&self.1).unwrap();
        let mut status = [0; 12];
        stream
            .write_all(format!("POST /sales HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes())
            .unwrap();
        stream.read_exact(&mut status).unwrap();
        String::from_utf8_lossy(&status[9..]).parse().unwrap()
    }

    fn wait_for_health(&self, parts: &[&str]) {
        wait_until(
            &format!("the connector reports {parts:?}"),
            WAIT_TIMEOUT,
            || {
                wmall_tests::http_get_raw(&self.1, "/healthz", "", WAIT_TIMEOUT)
                    .is_ok_and(|response| parts.iter().all(|part| response.contains(part)))
            },
        );
    }
}

#[test]
#[ignore = "test-all"]
fn accepted_webhooks_survive_a_halted_chain_and_a_kill() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    shop.send_and_wait(
        cluster,
        &split_args("points award --member 9 --points 1 --reference used"),
    );
    let connector = ConnectorProcess::start(cluster, &shop);
    let sale = |reference: &str, amount: Value| json!({ "reference": reference, "member": 7, "amount": amount });

    VALIDATORS[2..]
        .iter()
        .for_each(|name| cluster.control_node("kill", name, &[]));
    assert_eq!(
        connector.post_signed_sale("another secret", &sale("a", json!(8))),
        401
    );
    for (body, status) in [
        (sale("a", json!("10.99")), 202),
        (sale("a", json!(10.99)), 202),
        (sale("a", json!(12)), 409),
        (sale("used", json!(100)), 202),
        (sale("b", json!("-4.00")), 202),
        (sale("c", json!("1.99")), 200),
        (sale("d", json!("1,50")), 400),
    ] {
        assert_eq!(
            connector.post_signed_sale(WEBHOOK_SECRET, &body),
            status,
            "{body}"
        );
    }

    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                (0..20).for_each(|n| {
                    assert_eq!(
                        connector.post_signed_sale(WEBHOOK_SECRET, &sale(&n.to_string(), json!(2))),
                        202
                    )
                })
            });
        }
    });
    connector.wait_for_health(&[" 503 ", "is not final"]);

    drop(connector);
    VALIDATORS[2..]
        .iter()
        .for_each(|name| cluster.control_node("start", name, &[]));
    wait_for_all_validators(cluster, "all are active", is_active);

    let connector = ConnectorProcess::start(cluster, &shop);
    assert_eq!(
        connector.post_signed_sale(WEBHOOK_SECRET, &sale("a", json!(10))),
        202
    );
    connector.wait_for_health(&[" 503 ", "\"queued\":0", "\"rejected\":1"]);
    wait_until("the sales are recorded once", WAIT_TIMEOUT, || {
        card_balance_and_debt(cluster, &shop, "7") == (5 - 2 + 20, 0)
    });

    let rejected = std::fs::read_dir(cluster.path("queue/rejected"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    assert_contains(&std::fs::read_to_string(&rejected).unwrap(), "used");
    std::fs::remove_file(rejected).unwrap();
    connector.wait_for_health(&[" 200 "]);
}

/// Accepts one HTTP notification from the connector, checks its signature, and responds with the
/// HTTP status `status`.
fn receive_notice(listener: &std::net::TcpListener, status: u16) -> Value {
    let mut accepted = None;
    listener.set_nonblocking(true).unwrap();
    wait_until("a notice arrives", WAIT_TIMEOUT, || {
        accepted = listener.accept().ok();
        accepted.is_some()
    });

    let (mut stream, _) = accepted.unwrap();
    let mut request = Vec::new();
    BufReader::new(&stream)
        .read_until(b'}', &mut request)
        .unwrap();
    write!(
        stream,
        "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    )
    .unwrap();

    let (head, body) = std::str::from_utf8(&request)
        .unwrap()
        .split_once("\r\n\r\n")
        .unwrap();
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, WEBHOOK_SECRET.as_bytes()),
        body.as_bytes(),
    );
    assert_contains(
        head,
        &format!("sha256={}", Hex(tag.as_ref().try_into().unwrap())),
    );
    serde_json::from_str(body).unwrap()
}

#[test]
#[ignore = "test-all"]
fn shop_system_and_ledger_stay_in_sync() {
    let cluster = &start_production_style_chain(&["2"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let with_file = |command: &str, text: &str| {
        format!(
            "points {command} {}",
            cluster.write("file.csv", text.as_bytes())
        )
    };
    let run = |command: &str| {
        cluster.run_json(&[&split_args(command)[..], &["--key", &shop.key]].concat())
    };

    let opening = with_file("connector opening", "member,points\n1,100\n2,-5\n");
    assert_eq!([(); 2].map(|()| run(&opening)["recorded"].clone()), [2, 0]);

    let till = User::new(cluster, "till");
    shop.send_and_wait(
        cluster,
        &split_args(&format!(
            "member staff set {} --right till --daily-limit 500",
            till.address
        )),
    );
    let secret = cluster.path("member.secret");
    cluster.run(&["points", "secret", "--key", &shop.key, "-O", &secret]);

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let options = format!(
        "--profile woocommerce --merchant TEA --member-secret {secret} --notify-url http://{} --members {}",
        listener.local_addr().unwrap(),
        cluster.write("members.txt", b"1\r\n2\r\n"),
    );
    let connector = ConnectorProcess::start_with(cluster, &till, &split_args(&options));

    // A receipt with a redemption also earns points, and rejected rows do not block other rows.
    shop.send_and_wait(
        cluster,
        &split_args("points redeem --member 1 --points 10 --reference R3"),
    );
    assert_eq!(receive_notice(&listener, 500)["reference"], "R3");

    drop(connector);
    shop.send_and_wait(
        cluster,
        &split_args("points award --member 9 --points 1 --reference used"),
    );
    let rows = "reference,member,amount,original reference\nC1,,-5,R3\nused,2,7,\nR3,1,30,\nC2,2,-1,lost\nR4,2,40,\n";
    for _ in 0..2 {
        assert_contains(
            &shop.run_expecting_failure(cluster, &split_args(&with_file("import --per 1", rows))),
            "2 bad rows",
        );
    }

    // Discard any connection that the killed connector had opened to send a notification. It may
    // still be in the listener's backlog.
    while listener.accept().is_ok() {}
    let connector = ConnectorProcess::start_with(cluster, &till, &split_args(&options));
    let notice = || {
        let notice = receive_notice(&listener, 200);
        json!([
            notice["kind"],
            notice["points"],
            notice["member"],
            notice["proven"]
        ])
    };
    assert_eq!(notice(), json!(["redeemed", "10", "1", true]));

    // Send webhooks with duplicates and out of order. The first order exceeds the till's daily
    // limit.
    for (id, status, total, refunded) in [
        (1, "processing", 9000, 0),
        (2, "processing", 60, 0),
        (2, "completed", 60, -10),
        (2, "completed", 60, -20),
        (2, "completed", 60, -10),
        (3, "refunded", 8, -8),
        (3, "processing", 8, 0),
        (4, "processing", 8, 0),
        (4, "cancelled", 8, 0),
    ] {
        let order = json!({ "id": id, "status": status, "customer_id": 7, "total": total, "refunds": [{ "total": refunded }] });
        assert_eq!(connector.post_signed_sale(WEBHOOK_SECRET, &order), 202);
    }
    connector.wait_for_health(&["\"queued\":1,", "\"rejected\":0", "daily limit"]);
    wait_until("the orders are recorded", WAIT_TIMEOUT, || {
        card_balance_and_debt(cluster, &shop, "7") == (20, 0)
    });

    assert_eq!(
        run(&with_file(
            "connector compare",
            "member,points\n1,115\n2,35\n7,20\n9,1"
        ))["equal"],
        4
    );
    assert_contains(
        &shop.run_expecting_failure(
            cluster,
            &split_args(&with_file(
                "connector compare",
                "member,points\n1,115\n2,35\n7,20",
            )),
        ),
        "differ",
    );

    let alice = User::new(cluster, "alice");
    shop.send_and_wait(
        cluster,
        &split_args(&format!("points link offer --member 2 {}", alice.address)),
    );
    alice.send_and_wait(cluster, &split_args("points link accept TEA"));
    alice.send_and_wait(
        cluster,
        &split_args("exchange convert TEA NOODLE --points 8"),
    );
    assert_eq!(notice(), json!(["sold", "8", "2", true]));

    let bill = wmall_chain_runtime::bills::Bill {
        merchant: User::from_devnet_account(cluster, "merchant-2").id(),
        reference: "b".into(),
        units: 300,
        in_points: false,
    };
    let convert = vec![wmall_chain_runtime::mall::Conversion {
        merchant: shop.id(),
        units: 3,
        limit: 0,
    }];
    let pay = wmall_chain_runtime::bills::Act::Pay {
        bill,
        convert,
        until_ms: u64::MAX,
    }
    .body();
    let key = KeyFile::load(alice.key.as_ref()).unwrap();
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(chain_client(cluster).act(&key, pay))
        .unwrap();
    assert_eq!(notice(), json!(["sold", "3", "2", false]));

    let rotated = cluster.path("rotated.secret");
    cluster.run(&[
        "points",
        "rotate-secret",
        &cluster.write("members.txt", b"1\n2\n7\n9"),
        "-O",
        &rotated,
        "--key",
        &shop.key,
    ]);
    let again = with_file(
        &format!("connector opening --member-secret {rotated}"),
        "member,points\n1,100",
    );
    assert_contains(
        &shop.run_expecting_failure(cluster, &split_args(&again)),
        "earlier member secret",
    );
}
