//! Tests the explorer's figures, proofs and roles over HTTP, the same roles as RPC tokens, and the pages in Chromium.

use jsonrpsee::core::client::ClientT;
use serde_json::json;
use wmall_chain_api::{ActivityFilter, Feed, PlaceView, Subject};
use wmall_chain_runtime::points::{Change, Customer, Entry};
use wmall_client::{ChainError, verify_proof_file};
use wmall_ledger::{AssetId, Unsigned, holding_key};
use wmall_tests::browser::Browser;

use super::assets::{User, assert_contains, enact_council_subcommand};
use super::points::{split_args, start_chain_with_merchants};
use super::*;

pub(super) fn signed_in_browser(cluster: &Cluster, user: &User) -> Browser {
    Browser::signed_in(&cluster.devnet_dir(), |challenge| {
        cluster.run(&["explorer", "sign", "--key", &user.key, challenge])
    })
}

/// The users of the test, and its transactions: an award to both customers, and a payment by Alice to the shop.
struct ExplorerFixture {
    shop: User,
    till: User,
    alice: User,
    bob: User,
    batch: Hex,
    payment: Hex,
}

async fn create_fixture(cluster: &Cluster) -> ExplorerFixture {
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let [till, alice, bob] = ["till", "alice", "bob"].map(|name| User::new(cluster, name));
    shop.send_and_wait(
        cluster,
        &split_args(&format!(
            "member staff set {} --right till --daily-limit 5000",
            till.address
        )),
    );

    let award = |(user, units): (&User, u64)| Entry {
        reference: format!("sale-{units}"),
        change: Change::Award {
            customer: Customer::Account(user.id()),
            units,
        },
    };
    let act = wmall_chain_runtime::points::Act::Record {
        merchant: shop.id(),
        entries: [(&alice, 900), (&bob, 777)].map(award).into(),
    };
    let batch = chain_client(cluster)
        .act(&KeyFile::load(till.key.as_ref()).unwrap(), act.body())
        .await
        .unwrap()
        .receipt
        .id
        .into();

    alice.send_and_wait(
        cluster,
        &split_args("exchange convert TEA NOODLE --points 500"),
    );
    let paid = alice.send_and_wait(
        cluster,
        &split_args(&format!(
            "chain transfer {} 25 --asset TEA --memo ==1+1 --reference @lunch",
            shop.address
        )),
    );
    wait_for_all_validators(cluster, "the payment is final everywhere", |status| {
        status["final_height"].as_u64() >= paid["height"].as_u64()
    });

    ExplorerFixture {
        shop,
        till,
        alice,
        bob,
        batch,
        payment: paid["id"].as_str().unwrap().parse().unwrap(),
    }
}

fn check_numbers_on_pages(
    cluster: &Cluster,
    ExplorerFixture {
        alice,
        batch,
        payment,
        ..
    }: &ExplorerFixture,
) {
    let browser = signed_in_browser(cluster, alice);
    let account = format!("/accounts/{}", alice.address);
    let running_balances = |query: &str| {
        let page = browser.get_json(&format!("{account}?{query}"));
        Vec::from_iter(
            page["history"]
                .as_array()
                .unwrap()
                .iter()
                .map(|row| row["balance"]["amount"].clone()),
        )
    };
    wait_until("the index has the payment", WAIT_TIMEOUT, || {
        running_balances("asset=TEA") == ["375", "400", "900"]
    });
    assert_eq!(running_balances("asset=TEA&direction=in"), ["900"]);
    assert!(running_balances("to=2001-01-01").is_empty());

    let history = browser.get_json(&account).to_string();
    assert_contains(&history, "Converted 500 TEA to 125 NOODLE");
    assert!(
        ![
            history,
            browser
                .get_json(&format!("/transactions/{batch}"))
                .to_string()
        ]
        .concat()
        .contains("777 TEA")
    );

    let csv =
        String::from_utf8(browser.get_body(&format!("{account}/history.csv?asset=TEA"))).unwrap();
    assert_contains(&csv, "TEA,-25,375,'==1+1,'@lunch\r\n");
    assert_contains(
        &browser.request("GET /search?q=%40lunch", "").0,
        &format!("/transactions/{payment}"),
    );

    let chain = chain_client(cluster);
    for (path, fact) in [
        (format!("{account}/proof?asset=TEA"), "375"),
        (format!("/transactions/{payment}/proof"), "lunch"),
        ("/assets/TEA/proof".into(), "1177"),
        ("/assets/POINT/proof".into(), "attested"),
        ("/blocks/1/proof".into(), "block"),
    ] {
        let mut file = browser.get_body(&path);
        assert_contains(
            &cluster
                .run(&["chain", "verify", "--proof", &cluster.write("proof", &file)])
                .to_lowercase(),
            fact,
        );

        let middle = file.len() / 2;
        file[middle] ^= 1;
        assert!(verify_proof_file(&file, chain.genesis()).is_err(), "{path}");
    }
}

/// Enables TLS and tokens on validator 4, and checks which calls each role may make. Each role has
/// a letter, and each call lists the letters of the roles that are allowed.
async fn check_rpc_token_permissions(cluster: &Cluster, scene: &ExplorerFixture) {
    let ExplorerFixture {
        shop,
        till,
        alice,
        bob,
        batch,
        payment,
    } = scene;

    let home = cluster
        .node_config("validator-4")
        .parent()
        .unwrap()
        .to_owned();
    let mut remote = String::new();
    cluster.reconfigure("validator-4", |raw| {
        remote = enable_remote_rpc(cluster, &home, raw);
        wmall_tests::config_section_mut(raw, "rpc").insert("index_blocks".into(), 10_000.into());
    });

    let roles = [
        ('v', "visitor".to_string()),
        ('a', format!("holder --account {}", alice.address)),
        ('b', format!("holder --account {}", bob.address)),
        ('h', format!("holder --account {}", till.address)),
        ('s', format!("staff --account {}", till.address)),
        ('x', "auditor".into()),
    ];
    for (letter, role) in roles {
        let token = cluster.run(&split_args(&format!(
            "chain token {} {letter} --role {role}",
            home.join("tokens").display()
        )));
        std::fs::write(home.join("token"), token).unwrap();
        let config = ClientConfig::load(Path::new(&remote))
            .unwrap()
            .chain
            .unwrap();
        let chain = ChainClient::new(&config, WAIT_TIMEOUT).unwrap();

        let started = std::time::Instant::now();
        let rpc = loop {
            match chain.any().await {
                Ok(rpc) if rpc.status().await.is_ok_and(|status| !status.is_behind()) => break rpc,
                other => assert!(started.elapsed() < WAIT_TIMEOUT, "{:?}", other.err()),
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        };

        let own = Hex::from(alice.id());
        let draft = Unsigned::new(
            &chain.genesis().id(),
            alice.id(),
            0,
            0,
            wmall_chain_runtime::payments::Act::Void { hold: 1 }.body(),
        );
        let draft = wmall_chain_api::Bytes(wmall_ledger::encode(
            &KeyFile::load(alice.key.as_ref()).unwrap().sign(draft),
        ));
        let activity = |feed| rpc.activity(feed, ActivityFilter::default(), 100);

        for (name, allowed, result) in [
            ("block", "vabhsx", rpc.block(Some(1)).await.err()),
            (
                "rate",
                "vabhsx",
                rpc.query("exchange".into(), json!({ "rate": shop.id() }))
                    .await
                    .err(),
            ),
            ("account", "ax", rpc.account(own, None).await.err()),
            (
                "account page",
                "ax",
                rpc.account_page(own, None).await.err(),
            ),
            (
                "state",
                "ax",
                rpc.state_proof(Hex(holding_key(&alice.id(), AssetId(2))))
                    .await
                    .err(),
            ),
            (
                "history",
                "ax",
                rpc.history(Subject::Account(own), PlaceView::default(), 9)
                    .await
                    .err(),
            ),
            ("activity", "ax", activity(Feed::Account(own)).await.err()),
            ("simulation", "ax", rpc.simulate(draft).await.err()),
            ("payment", "asx", rpc.transaction(*payment).await.err()),
            ("batch", "hsx", rpc.receipt(*batch).await.err()),
            ("supply", "sx", activity(Feed::Supply(2)).await.err()),
            (
                "staff",
                "sx",
                rpc.query("members".into(), json!({ "staff": shop.id() }))
                    .await
                    .err(),
            ),
            ("holders", "x", rpc.holders(2, None).await.err()),
            (
                "relayed",
                "x",
                rpc.request::<Value, _>(&format!("chain_account@{own}"), [own])
                    .await
                    .err(),
            ),
            (
                "relayed for another",
                "",
                rpc.request::<Value, _>(&format!("chain_account@{}", bob.address), [own])
                    .await
                    .err(),
            ),
            ("whole block", "x", rpc.block_proof(1).await.err()),
        ] {
            let result = result.map(|error| ChainError::from(error).to_string());
            assert_eq!(
                result.is_none(),
                allowed.contains(letter),
                "{name} as {role}: {result:?}"
            );
            result.inspect(|why| assert_contains(why, "role"));
        }

        if letter == 'b' {
            let page = rpc
                .history(Subject::Account(bob.id().into()), PlaceView::default(), 9)
                .await
                .unwrap();
            assert_eq!(page.entries.len(), 1);
            assert!(
                page.entries[0].transaction.0.is_empty()
                    && !json!(page).to_string().contains(&own.to_string())
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "test-all"]
async fn explorer_and_rpc_tokens_enforce_roles() {
    let cluster = &start_chain_with_merchants(&["2", "--explorer"]);
    let scene = &create_fixture(cluster).await;
    check_numbers_on_pages(cluster, scene);
    check_rpc_token_permissions(cluster, scene).await;

    let visitor = Browser::new(&cluster.devnet_dir());
    let account = format!("/accounts/{}", scene.alice.address);
    for stranger in [&visitor, &signed_in_browser(cluster, &scene.bob)] {
        for path in [
            "/assets/TEA/holders".into(),
            format!("{account}/history.csv"),
            account.clone(),
            format!("/merchants/{}", scene.shop.address),
        ] {
            assert_contains(&stranger.request(&format!("GET {path}"), "").0, " 403 ");
        }
    }

    let auditor = signed_in_browser(cluster, &User::operator(cluster));
    let holders = auditor.get_json("/assets/TEA/holders");
    assert_eq!(
        [0, 1, 2].map(|at| holders["holders"][at]["balance"]["units"].clone()),
        ["777", "375", "25"]
    );
    assert_contains(
        &auditor.get_json("/")["transactions"][0].to_string(),
        "25 TEA",
    );
    assert_eq!(
        visitor.get_json("/")["transactions"][0]["summary"],
        Value::Null
    );

    let call = json!({ "id": 1, "method": "chain_account", "params": [scene.alice.address] });
    assert_contains(
        &String::from_utf8(visitor.request("POST /app/rpc/0", &call.to_string()).1).unwrap(),
        "role may not",
    );

    cluster.control_node("kill", "validator-1", &[]);
    assert_eq!(visitor.get_json("/assets/TEA")["supply"]["amount"], "1177");
}

#[test]
fn explorer_locates_protocol_1_block_in_store() {
    let options = ["--protocol", "1", "--segment-blocks", "20", "--explorer"];
    let cluster = &Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &options].concat());
    let operator = User::operator(cluster);
    let payee = User::new(cluster, "payee");
    let paid = operator.send_and_wait(cluster, &["chain", "transfer", &payee.address, "7"]);

    let browser = signed_in_browser(cluster, &payee);
    let block = format!("/blocks/{}", paid["height"]);
    wait_until("the block is archived", WAIT_TIMEOUT, || {
        browser.get_json(&block)["disks"][0]["node"] == "data-1"
    });

    let page = browser.get_json(&block);
    assert_eq!(
        page["redundancy"], "stable",
        "the pool asks for a single copy"
    );
    assert_contains(&page["transactions"][0].to_string(), "Sent 0.07");
    assert_eq!(
        browser.get_json(&format!("/accounts/{}", payee.address))["balances"][0]["balance"]["units"],
        "7"
    );
    for path in ["/", "/assets", "/assets/0", "/members"] {
        assert!(browser.get_json(path)["title"].is_string());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "test-all: needs Chromium"]
async fn every_role_works_in_a_browser() {
    let cluster = &start_chain_with_merchants(&[
        "2",
        "--explorer",
        "--equity",
        "--settlement-period",
        "20s",
        "--production",
    ]);

    // The merchant will dispute a statement. Lengthen the dispute period, so that it does not end
    // during the test.
    enact_council_subcommand(
        cluster,
        &split_args("parameters --set settlement.dispute_s=3600"),
    );
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the parameter is in force", |status| {
        status["epoch"] == 1
    });

    // The longer dispute period also delays the fees on statements, so those cannot fund dividends
    // here. Fund them with the spread on an exchange trade instead, which is paid immediately.
    let noodle = User::from_devnet_account(cluster, "merchant-2");
    for command in [
        "exchange mode spread",
        "exchange buy NOODLE --points 50000",
        "exchange mode settled",
    ] {
        noodle.send_and_wait(cluster, &split_args(command));
    }

    // The council gets a second key, so that its decisions need two signatures.
    let chain = chain_client(cluster);
    let operator = KeyFile::load(User::operator(cluster).key.as_ref()).unwrap();
    let second = KeyFile::generate().unwrap();
    second
        .save(&cluster.devnet_dir().join("accounts/councillor.key"))
        .unwrap();
    let mut keys = vec![operator.public(), second.public()];
    keys.sort();

    let mut decision = chain
        .draft(wmall_chain_runtime::keys::SetKeys { keys, threshold: 2 }.body())
        .await
        .unwrap();
    operator.add_to(&mut decision);
    assert_eq!(chain.send(&decision).await.unwrap().receipt.code, 0);

    run_browser_script(cluster, "journeys");
}

#[test]
#[ignore = "test-all: needs Chromium"]
fn phone_apps_work_in_both_languages() {
    run_browser_script(
        &start_chain_with_merchants(&["2", "--explorer", "--production"]),
        "phones",
    );
}

#[test]
#[ignore = "test-all: needs Chromium"]
fn console_and_phone_use_promotions_and_messages() {
    run_browser_script(&super::commerce::ShopFixture::new().cluster, "commerce");
}

/// Runs a script of `tests/browser/` against the cluster, and asserts that it succeeds.
pub(crate) fn run_browser_script(cluster: &Cluster, script: &str) {
    let output = std::process::Command::new("node")
        .arg(wmall_tests::repository_root().join(format!("tests/browser/{script}.mjs")))
        .args([wmall_tests::wmall_binary_path(), cluster.devnet_dir()])
        .output()
        .expect("no node; `make test-tools` installs it");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
}
