//! Tests which user data survives when a restricted chain is replaced by a successor chain.

use serde_json::json;

use super::assets::{User, assert_contains, enact_council_subcommand};
use super::commerce::ShopFixture;
use super::points::split_args;
use super::sdk::InstalledSdks;
use super::*;

/// Replaces the chain by one that starts from the first validator's snapshot.
fn switch_to_successor(cluster: &Cluster, operator: &User) {
    let run = |args: &[&str]| {
        let output = wmall(args);
        assert!(output.status.success(), "{args:?}: {output:?}");
    };
    let text = |path: PathBuf| path.display().to_string();
    let genesis = text(cluster.devnet_dir().join("genesis"));
    let next = cluster.path("next");

    VALIDATORS
        .iter()
        .for_each(|validator| cluster.control_node("stop", validator, &[]));
    let snapshots = text(validator_dir(cluster, VALIDATORS[0]).join("data/snapshots"));
    run(&split_args(&format!(
        "chain genesis new --dir {next} --successor-of {genesis} --snapshots {snapshots} --council {}",
        operator.public_key
    )));
    std::fs::remove_dir_all(&genesis).unwrap();

    for validator in VALIDATORS {
        let path = cluster.node_config(validator);
        let key = validator_dir(cluster, validator).join("validator.key");
        let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
        config.remove("archive");
        std::fs::write(&path, config.to_string()).unwrap();
        std::fs::remove_dir_all(validator_dir(cluster, validator).join("data")).unwrap();
        std::fs::remove_file(&key).unwrap();
        run(&["--config", &text(path), "validator", "init"]);
        run(&split_args(&format!(
            "chain genesis add --dir {next} --key {} --address {}",
            text(key),
            config["listen"].as_str().unwrap()
        )));
    }

    std::fs::rename(&next, &genesis).unwrap();
    VALIDATORS
        .iter()
        .for_each(|validator| cluster.control_node("start", validator, &[]));
    wait_for_all_validators(cluster, "the successor runs", is_active);

    cluster.control_node("stop", "explorer-1", &[]);
    cluster.control_node("start", "explorer-1", &[]);
}

fn exported_rows(cluster: &Cluster, table: &str) -> Vec<Value> {
    let files = wmall_tests::fixture::files_below(Path::new(&cluster.path(table)));
    let text = String::from_iter(
        files
            .iter()
            .map(|file| std::fs::read_to_string(file).unwrap()),
    );
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[test]
#[ignore = "test-all: needs Python and Node.js"]
fn statements_timers_and_exports_survive_a_successor() {
    let scene = ShopFixture::new();
    let ShopFixture {
        cluster,
        shop,
        alice,
        ..
    } = &scene;
    let operator = User::operator(cluster);
    let idle = User::new(cluster, "idle");
    let pay = |options: &str| {
        shop.send_and_wait(
            cluster,
            &split_args(&format!(
                "chain transfer {} --asset POINT {options}",
                idle.address
            )),
        )
    };
    let export_shop = || {
        scene.json_as(
            shop,
            &format!("data export --shop TEA --dir {}", cluster.path("shop")),
        )
    };
    let export_all =
        || cluster.run_json(&["data", "export", "--all", "--dir", &cluster.path("all")]);
    let packages = InstalledSdks::new(cluster);
    let script = |commands: &str| {
        packages.run_shell_script(&format!("{}; {commands}", scene.export_variables()))
    };

    // The shop's export ends before the snapshot, and the auditor's export ends after it.
    script("node successor.mjs before");
    scene.json_as(
        shop,
        "points award --member 7 --points 70 --reference earlier",
    );
    let exported = export_shop()["height"].as_u64().unwrap();
    pay("--amount 3");
    let scheduled = pay("--amount 200 --after 30days");
    let inherited = shop.balance(cluster, 1);

    let config = cluster.node_config(VALIDATORS[0]).display().to_string();
    assert!(
        wmall(&["--config", &config, "validator", "snapshot"])
            .status
            .success()
    );

    let undone = pay("--amount 1")["height"].as_u64();
    wait_until("the export has the last payment", WAIT_TIMEOUT, || {
        export_all()["height"].as_u64() >= undone
    });

    switch_to_successor(cluster, &operator);
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the next epoch", |v| v["epoch"] == 1);
    operator.send_and_wait(cluster, &["chain", "transfer", &shop.address, "1"]);

    let cancelled = shop.send_and_wait(
        cluster,
        &["chain", "cancel", scheduled["id"].as_str().unwrap()],
    );
    wait_for_all_validators(cluster, "all have the cancellation", |v| {
        v["final_height"].as_u64() >= cancelled["height"].as_u64()
    });

    let statement = scene.json_as(
        shop,
        &format!("chain statement {} --asset POINT", shop.address),
    );
    assert_eq!(statement["opening_text"], inherited.to_string());
    assert_eq!(statement["changes"][0]["balance"], inherited + 2_000_000);

    let added = export_shop();
    assert_eq!(added["gaps"][0]["kind"], "missing", "{added}");
    assert_eq!(added["gaps"][0]["first_height"], exported + 1);
    assert_eq!(added["gaps"], json!(exported_rows(cluster, "shop/gaps")));
    assert_eq!(added["rows"]["movements"], 2, "{added}");

    let again = export_shop();
    assert_eq!([&again["gaps"], &again["rows"]], [&json!([]), &json!({})]);
    assert_contains(
        &json!(exported_rows(cluster, "shop/opening_balances")).to_string(),
        &format!("\"units\":{inherited}"),
    );

    // An export does not trust a single validator for the successor chain's opening balances. With
    // only one validator configured, it leaves them to a later export.
    let config = cluster.signer_config(&["--key", &shop.key]);
    let complete = std::fs::read_to_string(&config).unwrap();
    let mut single: toml::Table = complete.parse().unwrap();
    single["chain"]["validators"]
        .as_array_mut()
        .unwrap()
        .truncate(1);
    let [partial, completed] = [single.to_string(), complete].map(|text| {
        std::fs::write(&config, text).unwrap();
        scene.json_as(
            shop,
            &format!("data export --shop TEA --dir {}", cluster.path("new")),
        )
    });

    assert!(partial["opening_error"].is_string(), "{partial}");
    assert_eq!(partial["rows"]["movements"], 2);
    assert!(completed["opening_error"].is_null(), "{completed}");
    assert_eq!(
        exported_rows(cluster, "new/opening_balances"),
        exported_rows(cluster, "shop/opening_balances")
    );

    let added = export_all();
    assert_eq!(added["gaps"][0]["kind"], "undone", "{added}");
    assert!(added["gaps"][0]["last_height"].as_u64() >= undone);

    // Each account's exported opening balance must equal its current balance minus what it has
    // received since. That includes an account that has never sent a transaction.
    for user in [shop, alice, &idle] {
        let of_user = |row: &Value| {
            user.address
                .starts_with(row["account_prefix"].as_str().unwrap())
        };
        let all = exported_rows(cluster, "all/opening_balances");
        let opening = all
            .iter()
            .find(|row| row["asset"] == 1 && of_user(row))
            .unwrap();
        let moved = if user.address == shop.address {
            2_000_000
        } else {
            0
        };
        assert_eq!(opening["units"], user.balance(cluster, 1) - moved);
        assert_eq!(opening["account"].is_null(), user.address == idle.address);
    }

    // `rotate-secret` finds a customer's card by a sales receipt from the previous chain, whatever
    // that receipt's block height. It rejects a receipt that was issued under the new member
    // secret.
    let secret = cluster.path("secret");
    let rotate = |numbers: &[u8]| {
        let file = cluster.write("numbers", numbers);
        format!("points rotate-secret {file} -O {secret} --lost-secret")
    };
    scene.json_as(shop, &rotate(b""));
    scene.json_as(shop, &rotate(b"7,earlier"));
    let card = scene.json_as(
        shop,
        &format!("points balance --member 7 --member-secret {secret}"),
    );
    assert_eq!(card["balance"], "70");

    scene.json_as(
        shop,
        &format!("points award --member 9 --points 5 --reference later --member-secret {secret}"),
    );
    scene.assert_fails_as(shop, &rotate(b"8,later"), "an older receipt");

    script("node successor.mjs after; python successor.py");
    assert_eq!(
        scene.message_texts(shop, "--order 1"),
        json!(["before the successor"])
    );
}
