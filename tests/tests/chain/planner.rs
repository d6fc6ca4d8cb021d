//! Tests the SDK's planner, and the errors that a new user of the command line gets.

use wmall_chain_api::Stage;
use wmall_chain_runtime::keys::SetKeys;
use wmall_chain_runtime::{Part, assets};
use wmall_client::{InvalidDraft, PlanError, SigningAs};
use wmall_ledger::AssetId;

use super::assets::{User, assert_contains};
use super::points::split_args;
use super::*;

#[test]
#[ignore = "test-all"]
fn planner_checks_drafts_and_accepts_rotated_key() {
    let cluster =
        Cluster::up_with(&[&MINIMAL_CHAIN_OPTIONS[..], &["--segment-blocks", "0"]].concat());
    let [alice, new, bob] = ["alice", "new", "bob"].map(|name| User::new(&cluster, name));
    User::operator(&cluster).send_and_wait(&cluster, &["chain", "transfer", &alice.address, "100"]);
    let [old_key, new_key] = [&alice, &new].map(|user| KeyFile::load(user.key.as_ref()).unwrap());
    let config = ClientConfig::load(cluster.config().as_ref())
        .unwrap()
        .chain
        .unwrap();
    let chain = ChainClient::new(&config, Duration::from_secs(60)).unwrap();
    let pay = |units| {
        assets::Act::Transfer {
            asset: AssetId(0),
            outputs: vec![(bob.id(), units)],
        }
        .body()
    };

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let planner = chain.planner(&old_key);
        let Err(PlanError::Rejected(why)) = planner.plan(pay(101)).await else {
            panic!("the plan passed")
        };
        assert_eq!(why.result().name, "insufficient_balance");
        // Clients of 0.2.0 parse this text.
        assert_eq!(
            why.reason,
            "insufficient balance: has 100, needs 101 (asset 0)"
        );
        assert_eq!(
            why.details.unwrap().arguments["balance"],
            Part::Amount {
                asset: AssetId(0),
                units: 100
            }
        );

        let sent = chain
            .planner(&new_key)
            .send(planner.plan(pay(1)).await.unwrap(), Stage::Final)
            .await;
        assert!(matches!(
            sent,
            Err(PlanError::Draft(InvalidDraft::NotParty))
        ));

        let draft = chain.draft_shared(alice.id(), None, pay(1)).await.unwrap();
        for (key, role, flaw) in [
            (&new_key, SigningAs::Party, InvalidDraft::NotParty),
            (&old_key, SigningAs::LaterCouncil, InvalidDraft::NoDecision),
            (&old_key, SigningAs::Auditor, InvalidDraft::NotAuditor),
        ] {
            let checked = chain.planner(key).check_draft(draft.clone(), role).await;
            assert!(
                matches!(checked, Err(PlanError::Draft(found)) if found == flaw),
                "{checked:?}"
            );
        }
        let checked = planner.check_draft(draft, SigningAs::Party).await.unwrap();
        assert_eq!(checked.sign(&new_key).unwrap_err(), InvalidDraft::NotParty);

        let replaced = chain
            .act(
                &old_key,
                SetKeys {
                    keys: vec![new_key.public()],
                    threshold: 1,
                }
                .body(),
            )
            .await
            .unwrap();
        assert_eq!(replaced.receipt.code, 0);
    });

    let transfer = format!(
        "chain transfer {} --as-account {} --sponsor {}",
        bob.address, alice.address, new.key
    );
    new.send_and_wait(&cluster, &split_args(&format!("{transfer} 30")));
    assert_eq!(
        [&alice, &bob].map(|user| user.balance(&cluster, 0)),
        [70, 30]
    );

    let error = new.run_expecting_failure(&cluster, &split_args(&format!("{transfer} 71 -o json")));
    assert_contains(&error, r#""name":"insufficient_balance""#);
    assert_contains(&error, "lower the amount");
}

#[test]
#[ignore = "test-all"]
fn beginner_mistakes_print_hints() {
    let directory = tempfile::tempdir().unwrap();
    let keystore = directory.path().join("wallet.pem");
    KeyFile::generate()
        .unwrap()
        .seal(&keystore, "secret")
        .unwrap();

    for (command, hint) in [
        ("status", "wmall devnet up"),
        ("chain status", "wmall user init"),
        ("balance", "wmall chain account"),
        ("key new", "wmall chain key new"),
        ("ls s3://files/", "without `s3://`"),
        ("get s3://files/a", "without `s3://`"),
        ("put wallet.pem s3://files/a", "without `s3://`"),
        ("sync . s3://files/", "without `s3://`"),
        ("chain key show wallet.pem", "wmall chain key import"),
    ] {
        let mut wmall = std::process::Command::new(wmall_tests::wmall_binary_path());
        let output = wmall
            .current_dir(&directory)
            .env("WMALL_CONFIG", "client.toml")
            .args(split_args(command))
            .output();
        assert_contains(
            &format!(
                "{command}: {}",
                String::from_utf8_lossy(&output.unwrap().stderr)
            ),
            hint,
        );
    }
}
