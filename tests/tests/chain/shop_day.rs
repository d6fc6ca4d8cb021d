//! A shop's day on a production devnet, through the SDK and in browsers.

use serde_json::{Value, json};
use wmall_chain_api::MemberSecret;
use wmall_chain_runtime::points::{Change, Customer, Entry};

use super::assets::{User, enact_council_subcommand};
use super::explorer::run_browser_script;
use super::points::{split_args, start_production_style_chain};
use super::sdk::InstalledSdks;
use super::*;

#[test]
fn shared_rules_match_the_rust_sdk() {
    let rules: Value = serde_json::from_str(include_str!("../../sdk/rules.json")).unwrap();
    let cases = |name: &str| rules[name].as_array().unwrap();
    let number = |value: &Value| value.as_u64().unwrap();

    assert_eq!(rules["max_message_bytes"], wmall_mail::MAX_TEXT);
    assert_eq!(rules["max_image_bytes"], wmall_till::MAX_IMAGE_BYTES);
    assert_eq!(
        rules["default_return_days"],
        wmall_chain_runtime::mall::DEFAULT_RETURN_DAYS
    );
    for case in cases("lowest_proceeds") {
        let sale = wmall_client::Trade::Sell(wmall_ledger::council());
        assert_eq!(
            case[1],
            sale.limit(number(&case[0]), wmall_client::DEFAULT_SLIPPAGE_BPS)
        );
    }
    for case in cases("withdrawal_fees") {
        assert_eq!(
            case[2],
            wmall_chain_runtime::reserve::withdrawal_fee(number(&case[0]), number(&case[1]))
        );
    }
    for case in cases("members") {
        assert_eq!(
            case[1],
            wmall_chain_api::canonical_member(case[0].as_str().unwrap())
        );
    }
}

/// Returns the shell command that tells a script where a production devnet's parties are.
fn export_parties(cluster: &Cluster) -> String {
    let net = cluster.path("net");
    format!("export PARTIES={net}/parties WMALL_CA={net}/rpc/rpc.pem")
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn seeded_day_matches_the_cash_book() {
    let cluster = &start_production_style_chain(&["2", "--explorer"]);
    let installed = InstalledSdks::new(cluster);
    let variables = export_parties(cluster);
    installed.run_shell_script(&format!("{variables}; node rules.mjs; node day.mjs"));

    enact_council_subcommand(
        cluster,
        &split_args("parameters --set fees.base=10 --set fees.per_leaf=3"),
    );
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "fees are charged", |status| status["epoch"] == 1);
    installed.run_shell_script(&format!("{variables}; node fees.mjs"));
}

#[test]
#[ignore = "test-all: needs Chromium and Firefox"]
fn new_shop_gets_through_a_day_in_browsers() {
    run_browser_script(&start_production_style_chain(&["1", "--explorer"]), "day");
}

#[test]
#[ignore = "test-all: needs Chromium and Python"]
fn customer_pays_abroad_and_votes_from_a_phone() {
    let cluster = start_production_style_chain(&["2", "--explorer", "--equity"]);
    run_browser_script(&cluster, "abroad");

    let script = format!("{}; timeout 120 python abroad.py", export_parties(&cluster));
    InstalledSdks::new(&cluster).run_shell_script(&script);
}

#[tokio::test]
#[ignore = "test-all: starts a production devnet"]
async fn import_leaves_respelled_cards_where_older_clients_find_them() {
    let cluster = &start_production_style_chain(&["1"]);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let key = KeyFile::load(shop.key.as_ref()).unwrap();
    let run =
        |command: &str| cluster.run_json(&split_args(&format!("{command} --key {}", shop.key)));
    let balance =
        |member: &str| run(&format!("points balance --member {member}"))["balance"].clone();

    // Release 0.3.0 hashes each spelling as it is. The customer `Bo@x` has spent everything.
    let id = |member| MemberSecret::of(&key).exact_member(member);
    let award = |member| Change::Award {
        customer: Customer::Member(id(member)),
        units: 10,
    };
    let changes = [
        award("Ann@x"),
        award("ann@x"),
        award("1,001"),
        award("Bo@x"),
        Change::Redeem {
            member: id("Bo@x"),
            units: 10,
        },
    ];
    let entries = Vec::from_iter((1..).zip(changes).map(|(number, change)| Entry {
        reference: format!("R{number}"),
        change,
    }));
    chain_client(cluster)
        .record_entries(&key, key.account(), &entries)
        .await
        .unwrap();
    run("points award --member 1,001 --points 1 --reference by-hand");
    assert_eq!(balance("1,001"), "11");

    let rows =
        "reference;member;amount\nR1;Ann@x;10\nR3;1,001;10\nR4;Bo@x;10\nR6;ANN@x;5\nR7;1001;5\n";
    let file = cluster.write("sales.csv", rows.as_bytes());
    for _ in 0..2 {
        run(&format!("points import {file} --per 1"));
        assert_eq!(
            json!(["Ann@x", "ann@x", "1,001", "1001", "Bo@x"].map(balance)),
            json!(["10", "15", "11", "5", "0"])
        );
    }

    for (number, member) in ["2,002", "2002"].into_iter().enumerate() {
        let rows = format!("member;points\n{member};500\n");
        let file = cluster.write(&format!("opening-{number}.csv"), rows.as_bytes());
        run(&format!("points connector opening {file}"));
    }
    let both = cluster.write("both.csv", b"member;points\n2,002;500\n2002;0\n");
    run(&format!("points connector opening {both}"));
    assert_eq!(balance("2002"), "500");

    let members = cluster.write("members.txt", b"Ann@x\n1,001\n1001\n2002\n");
    let secret = cluster.path("new.secret");
    cluster.run(&split_args(&format!(
        "points rotate-secret {members} -O {secret} --key {}",
        shop.key
    )));
    assert_eq!(balance(&format!("Ann@x --member-secret {secret}")), "25");
}
