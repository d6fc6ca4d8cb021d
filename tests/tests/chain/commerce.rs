//! Promotions, rewards, messages and exports through the CLI, with production settings and least-privileged tokens.

use std::collections::BTreeSet;

use serde_json::json;
use wmall_mail::{Mailbox, Thread};
use wmall_tests::browser::Browser;

use super::assets::{User, assert_contains, enact_council_decision};
use super::explorer::signed_in_browser;
use super::points::{split_args, start_production_style_chain};
use super::*;

const PLAINTEXT_CANARY: &str = "canary-金丝雀";

pub(super) struct ShopFixture {
    pub(super) cluster: Cluster,
    pub(super) url: String,
    pub(super) shop: User,
    pub(super) alice: User,
    bob: User,
}

impl ShopFixture {
    /// A shop sells mugs at 12 POINT, and Alice has 100.
    pub(super) fn new() -> Self {
        let cluster = start_production_style_chain(&["1", "--explorer", "--equity"]);
        let url = std::fs::read_to_string(cluster.devnet_dir().join("explorer.url"))
            .unwrap()
            .trim()
            .into();
        let shop = User::from_devnet_account(&cluster, "merchant-1");
        let this = Self {
            url,
            shop,
            alice: User::new(&cluster, "alice"),
            bob: User::sponsored(&cluster, "bob"),
            cluster,
        };

        this.cluster
            .run(&split_args("bucket create addresses --undelete 0s"));
        this.send_as(
            &this.shop,
            "mall open --address-bucket addresses --referral 10",
        );
        let file = this.cluster.write(
            "goods.csv",
            b"sku,name,price,stock\nMUG,Mug,12,50\nCLASS,Class,5,9\n",
        );
        this.cluster
            .run(&["mall", "import", &file, "--key", &this.shop.key]);

        this.send_as(
            &this.shop,
            &format!(
                "chain transfer {} --asset POINT --amount 100",
                this.alice.address
            ),
        );
        this
    }

    /// Returns the shell command that gives the SDKs' scripts the keys and tokens of the shop and its buyer.
    pub(super) fn export_variables(&self) -> String {
        let cluster = &self.cluster;
        let mut script = format!("export WMALL_CA={}", cluster.path("net/rpc/rpc.pem"));
        for (name, user) in [("SHOP", &self.shop), ("BUYER", &self.alice)] {
            let token = cluster
                .signer_config(&["--key", &user.key])
                .replace("client.toml", "rpc.token");
            script += &format!(" {name}_KEY={} {name}_TOKEN=$(cat {token})", user.key);
        }
        script
    }

    fn send_as(&self, user: &User, command: &str) {
        user.send_and_wait(&self.cluster, &split_args(command));
    }

    /// Runs a command with the user's token.
    fn run_as(&self, user: &User, command: &str) -> std::process::Output {
        let mut run = std::process::Command::new(wmall_tests::wmall_binary_path());
        run.env(
            "WMALL_CONFIG",
            self.cluster.signer_config(&["--key", &user.key]),
        );
        run.env("WMALL_KEY", &user.key)
            .env("WMALL_MAILBOX", &self.url)
            .args(split_args(command))
            .args(["-o", "json"])
            .output()
            .unwrap()
    }

    /// Runs a command as `user`, which must succeed, and returns its JSON output.
    #[track_caller]
    pub(super) fn json_as(&self, user: &User, command: &str) -> Value {
        let output = self.run_as(user, command);
        assert!(
            output.status.success(),
            "{command}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    #[track_caller]
    pub(super) fn assert_fails_as(&self, user: &User, command: &str, cause: &str) {
        let output = self.run_as(user, command);
        assert!(!output.status.success(), "{command}");
        assert_contains(&String::from_utf8_lossy(&output.stderr), cause);
    }

    /// Returns the texts that `message ls` lists, and asserts that each message is verified.
    pub(super) fn message_texts(&self, user: &User, options: &str) -> Value {
        let all = self.json_as(user, format!("message ls {options}").trim());
        assert!(
            all.as_array()
                .unwrap()
                .iter()
                .all(|letter| letter["is_verified"] == true)
        );

        all.as_array()
            .unwrap()
            .iter()
            .map(|letter| letter["text"].clone())
            .collect()
    }

    /// Returns the rows of an exported table.
    fn exported_rows(&self, table: &str) -> Vec<Value> {
        let files = BTreeSet::from_iter(
            std::fs::read_dir(self.cluster.path(table))
                .unwrap()
                .map(|entry| entry.unwrap().path()),
        );
        let text = String::from_iter(
            files
                .iter()
                .map(|file| std::fs::read_to_string(file).unwrap()),
        );
        text.lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

fn check_exports(scene: &ShopFixture) {
    let ShopFixture {
        cluster, shop, bob, ..
    } = scene;
    let [tables, whole, all, of_bob] =
        ["tables", "whole", "all", "of-bob"].map(|name| cluster.path(name));
    let export = |to: &str| format!("data export --shop TEA --dir {to}");

    // Make the export fail partway, by putting a regular file where it needs the directory of the
    // `orders` table.
    let obstacle = cluster.write("tables/orders", b"");
    scene.assert_fails_as(shop, &export(&tables), "cannot write");
    std::fs::remove_file(obstacle).unwrap();

    scene.send_as(shop, "order accept 2");
    scene.send_as(shop, "order ship 2");
    scene.send_as(&scene.alice, "order close 2");
    scene.json_as(shop, &export(&tables));
    scene.json_as(shop, &export(&whole));

    let signed = |table| {
        Vec::from_iter(
            scene
                .exported_rows(table)
                .into_iter()
                .filter(|row| row["sender"] == shop.address),
        )
    };
    assert_eq!(signed("tables/transactions"), signed("whole/transactions"));
    assert_eq!(
        scene.exported_rows("tables/order_lines"),
        scene.exported_rows("whole/order_lines")
    );
    assert_eq!(
        Vec::from_iter(
            scene
                .exported_rows("tables/orders")
                .iter()
                .map(|row| row["total"].clone())
        ),
        [300_000, 50_000]
    );

    assert_eq!(
        scene
            .exported_rows("tables/order_states")
            .iter()
            .filter(|row| row["state"] == "closed")
            .count(),
        2
    );

    scene.assert_fails_as(
        shop,
        &format!("{} --from 999999", export(&all)),
        "lower --from",
    );
    cluster.write("whole/export.json", b"{");
    scene.assert_fails_as(shop, &export(&whole), "corrupt");

    scene.assert_fails_as(bob, &export(&cluster.path("stolen")), "role");
    scene.assert_fails_as(shop, &format!("data export --all --dir {all}"), "role");
    scene.assert_fails_as(
        bob,
        &format!("data export --account {} --dir {tables}", bob.address),
        "not_empty",
    );

    scene.json_as(
        bob,
        &format!("data export --account {} --dir {of_bob}", bob.address),
    );
    let seen = json!([
        scene.exported_rows("of-bob/transactions"),
        scene.exported_rows("of-bob/movements")
    ])
    .to_string();
    assert!(
        seen.contains("18000") && !seen.contains(&scene.alice.address),
        "a referrer sees only its commission"
    );

    cluster.run(&["data", "export", "--all", "--dir", &all]);
    assert_eq!(
        (
            scene.exported_rows("all/orders"),
            signed("all/transactions")
        ),
        (
            scene.exported_rows("whole/orders"),
            signed("whole/transactions")
        )
    );

    cluster.run(&split_args("bucket create lake"));
    let added = [0; 2].map(|_| {
        scene.json_as(shop, "data export --shop TEA --bucket lake/tea")["rows"]["orders"].clone()
    });
    assert_eq!(added, [json!(2), Value::Null]);
}

#[test]
#[ignore = "test-all"]
fn promoted_order_pays_referrer_and_is_reported() {
    let scene = &ShopFixture::new();
    let ShopFixture {
        cluster,
        shop,
        alice,
        bob,
        ..
    } = scene;

    enact_council_decision(
        cluster,
        &split_args("growth start --community 100 --marketing 100 --price 0.25"),
    );
    scene.send_as(
        &User::operator(cluster),
        "growth fund marketing --amount 100",
    );

    for command in [
        "mall policy location 门店",
        "mall policy delivery Post --fee 3 --location 门店",
        "mall inventory move MUG=4 --to 门店 --reference van-1",
        "mall sale MUG=10 --to 2099-01-01+08:00",
        "mall service CLASS",
        "mall coupon set SPRING --discount 10% --to 2099-01-01 --per-buyer 1",
        // These two commands update an existing coupon and delivery method. Settings that they do
        // not mention must keep their values.
        "mall coupon set spring --to 2099-02-02",
        "mall policy delivery Post --default",
    ] {
        scene.send_as(shop, command);
    }
    scene.json_as(
        shop,
        &format!("data export --shop TEA --dir {}", cluster.path("tables")),
    );

    scene.assert_fails_as(
        shop,
        "mall sale MUG=9 --from 2099-03-03 --to 2099-03-04",
        "one sale at a time",
    );
    scene.assert_fails_as(
        shop,
        "mall policy location 门店 --remove",
        "needs the location",
    );

    let invitation = scene.json_as(bob, &format!("growth invite {}", bob.address));
    scene.send_as(
        alice,
        &format!("growth accept {}", invitation["link"].as_str().unwrap()),
    );

    scene.assert_fails_as(
        alice,
        "order place TEA MUG --coupon WINTER",
        "invalid_coupon",
    );
    scene.assert_fails_as(alice, "order place TEA MUG=5", "out_of_stock");
    scene.send_as(alice, "order place TEA MUG=3 --coupon spring");
    scene.assert_fails_as(alice, "order place TEA MUG --coupon SPRING", "coupon_used");
    scene.send_as(alice, "order place TEA CLASS");
    scene.assert_fails_as(shop, "order address 2", "needs no address");

    for (user, step) in [
        (shop, "accept 1"),
        (shop, "ship 1"),
        (alice, "receive 1"),
        (alice, "return 1 MUG"),
        (shop, "refund 1"),
        (alice, "close 1"),
    ] {
        scene.send_as(user, &format!("order {step}"));
    }
    let order = scene.json_as(alice, "order show 1");
    assert_eq!(
        [
            &order["total"],
            &order["refunded"],
            &order["charges"]["delivery_fee"]
        ],
        ["300000", "90000", "30000"]
    );

    let rows = &scene.json_as(shop, "mall sales TEA --by product")["rows"];
    assert_eq!(
        [&rows[0]["sales"], &rows[1]["sales"], &rows[1]["refunds"]],
        ["30000", "270000", "90000"]
    );

    let earned = scene.json_as(bob, &format!("growth account {}", bob.address));
    assert_eq!(
        earned["statements"][0]["lines"][0],
        json!({ "heading": "commissions", "count": 1, "units": "18000" })
    );
    scene.send_as(bob, "growth claim");

    assert_eq!(
        scene.json_as(shop, "mall inventory ls TEA MUG")[1]["stock"]["available"],
        2
    );
    assert_eq!(
        scene.json_as(shop, "mall inventory records TEA")[0]["reference"],
        "van-1"
    );
    assert_eq!(
        scene.json_as(bob, "mall rating --shop TEA")["conduct"]["closed"],
        1
    );
    assert_eq!(
        scene.json_as(alice, &format!("order notices {}", alice.address))[0]["state"],
        "closed"
    );
    assert_eq!(
        scene.json_as(shop, "data segments TEA")[0]["spent"],
        "210000"
    );
    assert_eq!(scene.json_as(shop, "data funnel TEA")["placed"], 2);

    scene.send_as(
        shop,
        &format!(
            "points award --to {} --points 7 --reference own",
            shop.address
        ),
    );
    assert_eq!(
        scene.json_as(shop, "data alerts TEA")[0]["kind"],
        "award_to_self"
    );

    scene.send_as(shop, &format!("mall customer block {}", alice.address));
    scene.assert_fails_as(alice, "order place TEA MUG", "buyer_blocked");

    let [shop_browser, buyer_browser] = [shop, alice].map(|user| signed_in_browser(cluster, user));
    for (command, page) in [
        ("mall coupon ls", "selling"),
        ("mall customer ls", "customers"),
        ("mall inventory records", "inventory"),
        ("data cohorts", "insights"),
    ] {
        assert!(scene.json_as(shop, &format!("{command} TEA"))[0].is_object());
        scene.assert_fails_as(alice, &format!("{command} TEA"), "role");
        let path = format!("/shops/{}/{page}", shop.address);
        assert!(shop_browser.get_json(&path).is_object());
        assert_contains(
            &buyer_browser.request(&format!("GET {path}"), "").0,
            " 403 ",
        );
    }

    check_exports(scene);
}

/// Sends more messages than the quota allows to one recipient concurrently, and then resends stored
/// messages.
fn check_message_quota(scene: &ShopFixture, arbiter: &User) {
    let service = scene.url.parse().unwrap();
    let key = KeyFile::load(scene.bob.key.as_ref()).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let chain = chain_client(&scene.cluster);
        let mailbox = Mailbox::new(&service, &chain, &key);

        let mut stored = Vec::new();
        for _ in 0..7 {
            let send = async |_| {
                let envelope = mailbox
                    .seal(Thread::With(arbiter.id()), "hello")
                    .await
                    .unwrap();
                mailbox
                    .send(&envelope)
                    .await
                    .map(|()| envelope)
                    .map_err(|why| assert_eq!(why.code, "quota_exceeded"))
                    .ok()
            };
            stored.extend(
                futures_util::future::join_all((0..8).map(send))
                    .await
                    .into_iter()
                    .flatten(),
            );
        }
        // The quota restarts at midnight.
        assert!(
            stored.len() == 50 || wmall_runtime::clock::now_ms() % 86_400_000 < 600_000,
            "{}",
            stored.len()
        );

        scene.cluster.control_node("kill", "explorer-1", &[]);
        scene.cluster.control_node("start", "explorer-1", &[]);
        mailbox.send(&stored[0]).await.unwrap();

        let count = || {
            scene
                .message_texts(arbiter, "--limit 99")
                .as_array()
                .unwrap()
                .len()
        };
        let name = format!(
            "{:016x}-{}",
            !json!(stored[1])["sent_ms"].as_u64().unwrap(),
            stored[1].id()
        );
        scene.cluster.run(&[
            "rm",
            &format!("mailbox/messages/{}/all/{name}", arbiter.id()),
        ]);
        // The first page now has room for only one of the two disclosures of a message.
        assert_eq!(count(), stored.len() + 1);

        // A retry writes the missing copy, although the quota is used up.
        mailbox.send(&stored[1]).await.unwrap();
        assert_eq!(count(), stored.len() + 2);
    });
}

/// Checks that sending a message fails if the mailbox bucket cannot hold all its copies, and that
/// `wmall health` reports this. Tries quotas that leave room for 3, 2, 1 and 0 more objects.
fn check_full_bucket(scene: &ShopFixture) {
    let ShopFixture {
        cluster,
        shop,
        alice,
        url,
        ..
    } = scene;
    let is_reported = || {
        let health = scene.run_as(shop, &format!("health --config {}", cluster.config()));
        String::from_utf8_lossy(&health.stdout).contains("MAILBOX_FAILING")
    };
    assert!(!is_reported());

    for room in (0..4).rev() {
        let stored = scene.json_as(shop, "ls mailbox").as_array().unwrap().len();
        cluster.run(&split_args(&format!(
            "bucket set mailbox --max-objects {}",
            stored + room
        )));
        scene.assert_fails_as(alice, "message send --order 1 lost", "bad_config");
        assert_ne!(scene.message_texts(alice, "--order 1")[0], "lost");
    }

    cluster.run(&split_args("bucket set mailbox --max-bytes 1K"));
    scene.send_as(
        alice,
        &format!(
            "order place TEA MUG --address {} --mailbox {url}",
            cluster.path("home")
        ),
    );
    wmall_tests::wait_until("health reports the mailbox", WAIT_TIMEOUT, is_reported);
    assert_contains(
        &Browser::new(&cluster.devnet_dir())
            .request("GET /healthz/mail", "")
            .0,
        "503",
    );
}

#[test]
#[ignore = "test-all"]
fn messages_are_readable_only_by_recipients() {
    let scene = &ShopFixture::new();
    let ShopFixture {
        cluster,
        shop,
        alice,
        bob,
        url,
    } = scene;
    let arbiter = &User::from_devnet_account(cluster, "arbiter");
    let till = &User::new(cluster, "till");
    let [to_alice, to_bob] =
        [alice, bob].map(|user| format!("message send --to {} {PLAINTEXT_CANARY}", user.address));

    scene.assert_fails_as(shop, &to_bob, "no_reader_key");
    scene.send_as(shop, "message register");
    scene.assert_fails_as(bob, "message send --to TEA hello", "not_registered");
    [alice, bob, arbiter]
        .into_iter()
        .for_each(|user| scene.send_as(user, "message register"));
    scene.assert_fails_as(shop, &to_bob, "not_accepted");

    scene.json_as(bob, "message follow TEA");
    scene.json_as(shop, &to_bob);
    assert_eq!(
        [
            scene.message_texts(bob, "--with TEA"),
            scene.json_as(shop, "message followers")
        ],
        [json!([PLAINTEXT_CANARY]), json!([bob.id()])]
    );

    scene.json_as(bob, "message block TEA");
    scene.assert_fails_as(shop, &to_bob, "not_accepted");

    scene.send_as(
        alice,
        &format!(
            "order place TEA MUG --address {} --mailbox {url}",
            cluster.write("home", PLAINTEXT_CANARY.as_bytes())
        ),
    );
    scene.json_as(shop, &to_alice);
    scene.json_as(alice, &format!("message send --order 1 {PLAINTEXT_CANARY}"));

    scene.send_as(
        shop,
        &format!(
            "member staff set {} --right till --daily-limit 9",
            till.address
        ),
    );
    let secret = cluster.path("secret");
    scene.json_as(shop, &format!("mall secret -O {secret}"));
    scene.json_as(till, "message send --order 1 好的");
    let thread = json!(["好的", PLAINTEXT_CANARY]);
    assert_eq!(
        scene.message_texts(till, &format!("--merchant TEA --address-secret {secret}")),
        thread
    );
    assert_eq!(scene.message_texts(alice, "--order 1"), thread);
    assert_eq!(
        scene.message_texts(till, &format!("--order 1 --address-secret {secret}")),
        thread
    );

    scene.assert_fails_as(
        till,
        &format!("message ls --merchant TEA --with {}", alice.address),
        "denied",
    );
    scene.assert_fails_as(bob, "message ls --merchant TEA", "denied");
    assert_eq!(
        scene.json_as(till, &format!("order address 1 --address-secret {secret}"))["address"],
        PLAINTEXT_CANARY
    );

    let disclose = format!("message disclose 1 --arbiter {}", arbiter.address);
    scene.assert_fails_as(alice, &disclose, "not_disputed");
    scene.assert_fails_as(arbiter, &to_alice, "not_accepted");

    for (user, step) in [
        (shop, "accept 1"),
        (shop, "ship 1"),
        (alice, "dispute 1 --reason late"),
    ] {
        scene.send_as(user, &format!("order {step}"));
    }
    assert_eq!(scene.message_texts(arbiter, "--order 1"), json!([]));

    [alice, shop]
        .into_iter()
        .for_each(|party| drop(scene.json_as(party, &disclose)));
    assert_eq!(scene.message_texts(arbiter, "--order 1"), thread);

    // Bob may not delete the data of Alice's order. He uses the operator's token, which can read
    // the order, so that the request gets as far as the mailbox service's check of his key.
    scene.assert_fails_as(
        bob,
        &format!("order forget 1 --config {}", cluster.config()),
        "no order with this number",
    );

    assert_eq!(
        wmall_tests::canary::find_files_containing(cluster, PLAINTEXT_CANARY),
        [""; 0]
    );
    assert!(
        !wmall_tests::canary::find_files_containing(cluster, "sent_ms").is_empty(),
        "the search covers the envelopes"
    );

    scene.json_as(alice, "order forget 1");
    scene.assert_fails_as(shop, "order address 1", "deleted");

    check_message_quota(scene, arbiter);
    scene.json_as(arbiter, &to_alice);
    check_full_bucket(scene);

    cluster.run(&split_args(
        "bucket lifecycle set mailbox messages --prefix messages/ --older-than 1s --expire",
    ));
    cluster.wait_json(
        &split_args("ls mailbox/messages/"),
        "the messages are deleted",
        WAIT_TIMEOUT,
        |all| all[0].is_null(),
    );
    assert_eq!(
        scene.json_as(bob, "message contacts")["blocked"],
        json!([shop.id()])
    );

    cluster.run(&split_args("bucket lifecycle rm mailbox messages"));
    scene.assert_fails_as(shop, &to_alice, "does not expire messages");
}
