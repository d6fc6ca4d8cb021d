//! Imports till exports and receives webhooks while processes are killed.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use aws_lc_rs::hmac;
use serde_json::json;

use super::assets::{User, assert_says};
use super::points::{up_in_production, up_with_merchants, words};
use super::*;

pub(crate) fn card(cluster: &Cluster, shop: &User, member: &str) -> (i64, i64) {
    let card = cluster.json(&["points", "balance", "--key", &shop.key, "--member", member]);
    let number = |name: &str| card[name].as_str().unwrap().parse().unwrap();
    (number("balance"), number("debt"))
}

/// Kills an import and a validator once some rows are recorded, and then imports the file twice more. Returns the
/// totals of the file, and those of the merchant's points.
fn import_despite_kills(cluster: &Cluster, shop: &User, options: &[&str]) -> (Value, Value) {
    let import = [&["points", "import", "--key", &shop.key], options].concat();
    let mut first = cluster.spawn(&import);
    cluster
        .wait_answer(&words("points show TEA"), "some rows are recorded", LONG, |shown| shown["held"] != "0");
    first.kill().unwrap();
    first.wait().unwrap();
    let second = std::thread::scope(|scope| {
        let second = scope.spawn(|| cluster.json(&import));
        cluster.devnet("kill", "validator-2", &[]);
        second.join().unwrap()
    });
    assert!(second["recorded"] != 0 && second["already_recorded"] != 0, "the kill was not midway: {second}");
    let third = cluster.json(&import);
    assert_eq!(third["recorded"], 0);
    (third, cluster.json(&words("points show TEA")))
}

#[test]
fn an_import_counts_once_despite_kills() {
    let cluster = &up_in_production(&["1"]);
    let shop = User::of_devnet(cluster, "merchant-1");
    let (mut text, mut nets) = ("Reference;Member;Amount\r\n".to_string(), [0i64; 50]);
    for row in 0..8000i64 {
        let (member, pounds) = (row * 7 % 50, row * 31 % 101 - 50);
        text += &format!("R{row};{member};{pounds},99\r\n");
        nets[member as usize] += pounds;
    }
    let file = cluster.write("sales.csv", text.as_bytes());
    let import = |file: &str, per| shop.fails(cluster, &["points", "import", file, "--per", per]);
    assert_says(&import(&cluster.write("bad.csv", format!("{text}R;1;x").as_bytes()), "1"), "line 8002");
    assert_eq!(cluster.json(&words("points show TEA"))["supply"], "0");

    let (_, points) = import_despite_kills(cluster, &shop, &[&file, "--per", "1.00"]);
    let total = |sign: i64| json!(nets.iter().map(|net| (sign * net).max(0)).sum::<i64>().to_string());
    assert_eq!((&points["supply"], &points["debt"]), (&total(1), &total(-1)));
    for (member, net) in nets.into_iter().enumerate().take(5) {
        assert_eq!(card(cluster, &shop, &member.to_string()), (net.max(0), (-net).max(0)));
    }
    assert_says(&import(&file, "2"), "line 2: the reference \"R0\" was recorded before");
}

#[test]
#[ignore = "real: needs the Online Retail invoices"]
fn a_real_year_of_invoices_is_imported_despite_kills() {
    let Some(file) = wmall_tests::skip::real_data("WMALL_INVOICES") else { return };
    let cluster = &up_with_merchants(&["1", "--explorer"]);
    let shop = User::of_devnet(cluster, "merchant-1");
    let columns = "reference=invoice,member=customer,amount=total_milli_gbp";
    let (totals, points) =
        import_despite_kills(cluster, &shop, &[&file, "--per", "1000", "--columns", columns]);
    assert_eq!(
        ["rows", "without_member", "members"].map(|name| totals[name].as_u64().unwrap()),
        [25_900, 3710, 4372]
    );
    assert_eq!((&points["supply"], &points["debt"]), (&json!("8306446"), &json!("13207")));
    assert_eq!(card(cluster, &shop, "17850"), (5277, 0));

    let visitor = wmall_tests::browser::Browser::new(&cluster.folder());
    let page = visitor.json("/assets/TEA");
    assert_eq!([&page["supply"]["amount"], &page["customer_debts"]["amount"]], ["8306446", "13207"]);
    let printed = super::sdk::Installed::new(cluster).shell(
        r#"python -c 'import os, wmall
chain = wmall.Client(os.environ["WMALL_VALIDATORS"].split(","), os.environ["WMALL_CHAIN"])
shop = wmall.Key.load(os.environ["WMALL_KEY"])
card = chain.card("TEA", "17850", shop.member_secret())
print(chain.asset("TEA").supply, chain.table_entry("points.programs", shop.address)["debt"], card["balance"])'
node --input-type module -e 'import { Client, Key } from "wmall";
const chain = new Client(process.env.WMALL_VALIDATORS.split(","), process.env.WMALL_CHAIN);
const shop = await Key.load(process.env.WMALL_KEY);
const [{ supply }, { debt }] = [await chain.asset("TEA"), await chain.tableEntry("points.programs", shop.address)];
console.log(`${supply} ${debt} ${(await chain.card("TEA", "17850", shop.memberSecret())).balance}`);'"#,
    );
    assert_eq!(printed, "8306446 13207 5277\n".repeat(2));
}

const SECRET: &str = "sixteen bytes or more";

/// A connector's process, which is killed on drop, and its address.
pub(crate) struct Connector(Child, String);

impl Drop for Connector {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Connector {
    pub(crate) fn start(cluster: &Cluster, shop: &User) -> Self {
        let secret = cluster.write("webhook.secret", format!("{SECRET}\r\n").as_bytes());
        let mut command = Command::new(wmall_tests::binary());
        command
            .args(["--config", &cluster.config(), "--timeout", "5s"])
            .args(words("points connector run --per 2 --listen 127.0.0.1:0"));
        command.args(["--key", &shop.key, "--dir", &cluster.path("queue"), "--webhook-secret", &secret]);
        let (mut child, mut line) = (command.stdout(Stdio::piped()).spawn().unwrap(), String::new());
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self(child, line.split('/').nth(2).unwrap().into())
    }

    /// Returns the status of the response to a sale that is signed with `secret`.
    fn post(&self, secret: &str, body: &Value) -> u16 {
        let (body, key) = (body.to_string(), hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes()));
        let signature = Hex(hmac::sign(&key, body.as_bytes()).as_ref().try_into().unwrap());
        let head = format!(
            "Host: till\r\nConnection: close\r\nX-Wmall-Signature: sha256={signature}\r\nContent-Length: {}",
            body.len()
        );
        let (mut stream, mut status) = (std::net::TcpStream::connect(&self.1).unwrap(), [0; 12]);
        stream.write_all(format!("POST /sales HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
        stream.read_exact(&mut status).unwrap();
        String::from_utf8_lossy(&status[9..]).parse().unwrap()
    }

    fn wait_for_health(&self, parts: &[&str]) {
        wait_until(&format!("the connector reports {parts:?}"), LONG, || {
            wmall_tests::http_ask(&self.1, "/healthz", "", LONG)
                .is_ok_and(|response| parts.iter().all(|part| response.contains(part)))
        });
    }
}

#[test]
fn accepted_webhooks_survive_a_halted_chain_and_a_kill() {
    let cluster = &up_in_production(&["1"]);
    let shop = User::of_devnet(cluster, "merchant-1");
    shop.sends(cluster, &words("points award --member 9 --points 1 --reference used"));
    let connector = Connector::start(cluster, &shop);
    let sale =
        |reference: &str, amount: Value| json!({ "reference": reference, "member": 7, "amount": amount });
    VALIDATORS[2..].iter().for_each(|name| cluster.devnet("kill", name, &[]));
    assert_eq!(connector.post("another secret", &sale("a", json!(8))), 401);
    for (body, status) in [
        (sale("a", json!("10.99")), 202),
        (sale("a", json!(10.99)), 202),
        (sale("a", json!(12)), 409),
        (sale("used", json!(100)), 202),
        (sale("b", json!("-4.00")), 202),
        (sale("c", json!("1.99")), 200),
        (sale("d", json!("1,50")), 400),
    ] {
        assert_eq!(connector.post(SECRET, &body), status, "{body}");
    }
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                (0..20).for_each(|n| assert_eq!(connector.post(SECRET, &sale(&n.to_string(), json!(2))), 202))
            });
        }
    });
    connector.wait_for_health(&[" 503 ", "is not final"]);
    drop(connector);
    VALIDATORS[2..].iter().for_each(|name| cluster.devnet("start", name, &[]));
    wait_for(cluster, "all are active", is_active);

    let connector = Connector::start(cluster, &shop);
    assert_eq!(connector.post(SECRET, &sale("a", json!(10))), 202);
    connector.wait_for_health(&[" 503 ", "\"queued\":0", "\"rejected\":1"]);
    wait_until("the sales are recorded once", LONG, || card(cluster, &shop, "7") == (5 - 2 + 20, 0));
    let rejected = std::fs::read_dir(cluster.path("queue/rejected")).unwrap().next().unwrap().unwrap().path();
    assert_says(&std::fs::read_to_string(&rejected).unwrap(), "used");
    std::fs::remove_file(rejected).unwrap();
    connector.wait_for_health(&[" 200 "]);
}
