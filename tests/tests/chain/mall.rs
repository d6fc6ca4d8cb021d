//! Runs a shop through the CLI, from its catalogue to a disputed order, and checks who can see what.

use serde_json::json;
use wmall_tests::browser::Browser;

use super::assets::{User, assert_contains};
use super::explorer::signed_in_browser;
use super::points::{split_args, start_production_style_chain};
use super::*;

const CANARY_DELIVERY_ADDRESS: &str = "17 Canary Wharf\nLondon";
const CANARY_COST_TEXT: &str = "Canary cost 1.2345";
const SAMPLE_GIF: &[u8] = b"GIF89a\x01\x00\x01\x00\x00\x00\x00;";

/// Asserts that no file of any node has the text.
fn assert_no_node_stores_text(cluster: &Cluster, text: &str) {
    assert_eq!(
        wmall_tests::canary::find_files_containing(cluster, text),
        [""; 0],
        "these files have {text:?}"
    );
}

fn open_shop(cluster: &Cluster, shop: &User) {
    assert_contains(
        &shop.run_expecting_failure(cluster, &split_args("mall open --address-bucket addresses")),
        "--undelete 0s",
    );

    for bucket in ["addresses", "products"] {
        cluster.run(&["bucket", "create", bucket]);
    }
    cluster.write("mug.gif", SAMPLE_GIF);
    let rows = format!(
        "SKU;Product;Name;Variant;Price;Stock;Description;Image;Cost\r\n\
         G1;GREEN;=Green tea;100 g;4,50;20;Picked in spring.;;{CANARY_COST_TEXT}\r\nG2;GREEN;;250 g;9,90;5;;;\r\nMUG;;Mug;;12,00;2;;mug.gif;\r\n"
    );
    let import = [
        "mall",
        "import",
        &cluster.write("catalogue.csv", rows.as_bytes()),
        "--key",
        &shop.key,
    ];
    assert_contains(
        &cluster.run_expecting_failure(&import).stderr,
        "has no shop",
    );

    shop.send_and_wait(
        cluster,
        &split_args("mall open --address-bucket addresses --referral 5 --earn 2"),
    );
    assert_contains(&cluster.run_expecting_failure(&import).stderr, "--bucket");

    for changed in [2, 0] {
        let imported = cluster.run_json(&[&import[..], &["--bucket", "products"]].concat());
        assert_eq!(
            (
                &imported["products"]["changed"],
                &imported["ignored_columns"]
            ),
            (&json!(changed), &json!(["cost"]))
        );
        cluster.wait_json(
            &split_args("mall ls TEA"),
            "both products are listed",
            WAIT_TIMEOUT,
            |all| all[1].is_object(),
        );
    }
}

/// Runs `order forget` for order 1, to delete its delivery address. The command runs as a user who
/// may write to the bucket `addresses`, but may not purge objects from it.
fn delete_address_without_purge_right(cluster: &Cluster) {
    let read = |path: &Path| {
        std::fs::read_to_string(path)
            .unwrap()
            .parse::<toml::Table>()
            .unwrap()
    };

    let file = cluster.create_user("client", "buyer", &["addresses:write"]);
    let mut config = read(file.as_ref());
    let mut chain = read(&cluster.devnet_dir().join("client.toml"))["chain"].clone();
    chain["genesis"] = cluster
        .devnet_dir()
        .join("genesis")
        .display()
        .to_string()
        .into();
    chain["access"]["authorities"] = cluster.path("net/rpc/rpc.pem").into();
    chain["access"]["token"] = cluster.path("net/rpc/auditor.token").into();
    config.insert("chain".into(), chain);
    std::fs::write(&file, config.to_string()).unwrap();

    let output = wmall_tests::wmall(&["--config", &file, "order", "forget", "1"]);
    assert_contains(&String::from_utf8_lossy(&output.stderr), "is deleted");
}

fn check_pages(cluster: &Cluster, [shop, alice, referrer]: [&User; 3]) {
    let visitor = Browser::new(&cluster.devnet_dir());
    wait_until("the explorer has the rating", WAIT_TIMEOUT, || {
        visitor.get_json("/mall?words=teas")["products"][0]["rating"]["stars"] == 4
    });
    assert_eq!(visitor.get_body("/mall/products/2/images/0"), SAMPLE_GIF);

    let console = format!("/shops/{}", shop.address);
    let [shop_browser, buyer_browser, referrer_browser] =
        [shop, alice, referrer].map(|user| signed_in_browser(cluster, user));
    assert_eq!(
        [&shop_browser, &buyer_browser].map(|party| party.get_json("/orders/1")["state"].clone()),
        ["closed"; 2]
    );

    for stranger in [&visitor, &referrer_browser] {
        for path in [
            "/orders/1".into(),
            "/orders/disputed".into(),
            format!("{console}/catalogue"),
            format!("{console}/sales.csv"),
        ] {
            assert_contains(&stranger.request(&format!("GET {path}"), "").0, " 403 ");
        }
    }

    let history = referrer_browser
        .get_json(&format!("/accounts/{}", referrer.address))
        .to_string();
    assert!(
        history.contains("0.45 POINT") && !history.contains(&alice.address[..10]),
        "{history}"
    );

    let csv = String::from_utf8(shop_browser.get_body(&format!("{console}/sales.csv?by=product")))
        .unwrap();
    assert_contains(
        &csv,
        ",G1,'=Green tea,2,0,9.0000,0.0000\r\n,MUG,Mug,1,1,12.0000,12.0000\r\n",
    );
}

#[test]
fn order_is_placed_shipped_returned_and_rated() {
    let cluster = &start_production_style_chain(&["2", "--equity", "--explorer"]);
    let [shop, noodle, gateway, arbiter] = ["merchant-1", "merchant-2", "gateway", "arbiter"]
        .map(|name| User::from_devnet_account(cluster, name));
    let [alice, referrer] = ["alice", "referrer"].map(|name| User::new(cluster, name));
    let sends = |user: &User, command: &str| user.send_and_wait(cluster, &split_args(command));
    let fails = |user: &User, command: &str, cause: &str| {
        assert_contains(
            &user.run_expecting_failure(cluster, &split_args(command)),
            cause,
        )
    };

    open_shop(cluster, &shop);
    sends(&shop, "ads bid MUG --keyword Tea --amount 25");
    sends(
        &gateway,
        &format!(
            "reserve attest {} --amount 30 --reference bank-1",
            alice.address
        ),
    );
    sends(
        &noodle,
        &format!(
            "points award --to {} --points 100 --reference lunch",
            alice.address
        ),
    );

    let address = cluster.write("address.txt", CANARY_DELIVERY_ADDRESS.as_bytes());
    fails(
        &alice,
        &format!("order place TEA MUG=3 --address {address}"),
        "out_of_stock",
    );
    fails(
        &alice,
        "order place TEA MUG --max-total 11.99",
        "terms_changed",
    );

    let place = format!(
        "order place TEA G1 MUG G1 --address {address} --convert NOODLE=100 --referrer {} --reference cart-1",
        referrer.address
    );
    assert_eq!(
        [(); 2].map(|()| sends(&alice, &place)["order"].clone()),
        [1, 1]
    );
    assert_eq!(
        (
            alice.balance(cluster, 1),
            cluster
                .run_json(&["ls", "addresses"])
                .as_array()
                .unwrap()
                .len()
        ),
        (130_000, 1)
    );

    assert_eq!(
        cluster.run_json(&["order", "address", "1", "--key", &shop.key])["address"],
        CANARY_DELIVERY_ADDRESS
    );
    fails(&noodle, "order address 1", "may not see");
    assert_contains(
        &cluster
            .run_expecting_failure(&["order", "address", "1", &format!("--key={}", noodle.key)])
            .stderr,
        "does not open",
    );
    assert_contains(
        &cluster
            .run_expecting_failure(&split_args("order forget 1"))
            .stderr,
        "not shipped",
    );

    fails(&shop, "order ship 1", "wrong_state");
    for (user, step) in [
        (&shop, "accept 1"),
        (&shop, "ship 1 --tracking RR1"),
        (&alice, "receive 1"),
        (&alice, "return 1 MUG"),
        (&shop, "refund 1"),
        (&alice, "close 1"),
        (&alice, "rate 1 G1 --stars 4"),
    ] {
        sends(user, &format!("order {step}"));
    }
    assert_eq!(
        cluster.run_json(&split_args("order show 1"))["payout"],
        json!({ "proceeds": "83700", "fee": "1800", "commission": "4500", "points": "18" })
    );
    assert_contains(&cluster.run(&split_args("settlement show TEA")), "-8.3700");
    assert_contains(&cluster.run(&split_args("mall product 1")), "4.0 (1)");

    ["Canary Wharf", CANARY_COST_TEXT]
        .into_iter()
        .for_each(|text| assert_no_node_stores_text(cluster, text));
    delete_address_without_purge_right(cluster);
    fails(&shop, "order address 1", "deleted");
    check_pages(cluster, [&shop, &alice, &referrer]);

    for (user, step) in [
        (&alice, "place TEA G2"),
        (&shop, "accept 2"),
        (&shop, "ship 2"),
        (&alice, "dispute 2 --reason lost"),
    ] {
        sends(user, &format!("order {step}"));
    }
    assert_eq!(
        cluster.run_json(&split_args("order ls --disputed"))[0]["id"],
        2
    );

    sends(
        &arbiter,
        "order rule 2 --refund 9 --penalty 1 --reason untracked",
    );
    let report = cluster.run_json(&split_args("mall sales TEA --by product"));
    assert_eq!(
        [&report["refunds"], &report["rows"][0]["refunds"]],
        ["210000", "90000"]
    );
    assert_eq!(
        cluster.run_json(&split_args("mall shop TEA"))["stake"],
        "9990000"
    );
    assert_eq!(
        cluster
            .run_json(&["order", "ls", "--buyer", &alice.address])
            .as_array()
            .unwrap()
            .len(),
        2
    );

    refund_lost_parcel(cluster, &shop, &alice);
}

/// A shop that agrees with a dispute needs neither an arbiter nor a return.
fn refund_lost_parcel(cluster: &Cluster, shop: &User, buyer: &User) {
    // The penalty has left the stake too low.
    shop.send_and_wait(cluster, &split_args("mall open --address-bucket addresses"));

    let before = buyer.balance(cluster, 1);
    for (user, step) in [
        (buyer, "place TEA MUG"),
        (shop, "accept 3"),
        (shop, "ship 3"),
        (buyer, "dispute 3 --reason lost"),
        (shop, "refund 3"),
    ] {
        user.send_and_wait(cluster, &split_args(&format!("order {step}")));
    }

    assert_eq!(buyer.balance(cluster, 1), before);
}
