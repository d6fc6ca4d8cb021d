//! Tests assets, references, holds and permits through the CLI.

use super::*;

/// The path of a key file, with its account's address and its public key.
pub(crate) struct User {
    pub(crate) key: String,
    pub(crate) address: String,
    pub(super) public_key: String,
}

impl User {
    pub(super) fn new(cluster: &Cluster, name: &str) -> Self {
        cluster.run(&["chain", "key", "new", &cluster.path(name)]);
        Self::from_key_file(cluster, cluster.path(name))
    }

    /// Creates a user with an allowance, for a restricted chain.
    pub(super) fn sponsored(cluster: &Cluster, name: &str) -> Self {
        let user = Self::new(cluster, name);
        Self::operator(cluster)
            .send_and_wait(cluster, &["chain", "allowance", "grant", &user.address]);
        user
    }

    pub(crate) fn operator(cluster: &Cluster) -> Self {
        Self::from_devnet_account(cluster, "operator")
    }

    pub(crate) fn from_devnet_account(cluster: &Cluster, name: &str) -> Self {
        Self::from_key_file(
            cluster,
            cluster
                .devnet_dir()
                .join(format!("accounts/{name}.key"))
                .display()
                .to_string(),
        )
    }

    pub(crate) fn from_key_file(cluster: &Cluster, key: String) -> Self {
        let shown = cluster.run(&["chain", "key", "show", &key]);
        let word = |start| {
            shown
                .split_whitespace()
                .find(|word| word.starts_with(start))
                .unwrap()
                .to_string()
        };
        Self {
            address: word("wmall1"),
            public_key: word("wmallpk1"),
            key,
        }
    }

    pub(crate) fn id(&self) -> wmall_ledger::AccountId {
        self.address.parse().unwrap()
    }

    /// Runs a command with this user's key, and waits until queries see its result.
    pub(crate) fn send_and_wait(&self, cluster: &Cluster, args: &[&str]) -> Value {
        let done = cluster.run_json(&[args, &["--key", &self.key]].concat());
        wait_for_receipt(cluster, &done);
        done
    }

    /// Runs a command with this user's key that must fail, and returns the error message.
    pub(super) fn run_expecting_failure(&self, cluster: &Cluster, args: &[&str]) -> String {
        cluster
            .run_expecting_failure(&[args, &["--key", &self.key]].concat())
            .stderr
    }

    pub(crate) fn balance(&self, cluster: &Cluster, asset: u64) -> u64 {
        let account = cluster.run_json(&["chain", "account", &self.address]);
        let holding = account["holdings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|held| held["asset"] == asset);
        holding.map_or(0, |held| held["balance"].as_u64().unwrap())
    }
}

/// Like [`enact_council_decision`], for a subcommand of `chain council`.
pub(crate) fn enact_council_subcommand(cluster: &Cluster, args: &[&str]) {
    enact_council_decision(cluster, &[&["chain", "council"], args].concat());
}

/// Drafts a council decision, signs it with the devnet's only council key, and submits it.
pub(crate) fn enact_council_decision(cluster: &Cluster, command: &[&str]) {
    let file = cluster.path("decision");
    cluster.run(&[command, &["--out", &file]].concat());
    cluster.run(&[
        "chain",
        "council",
        "sign",
        "--key",
        &User::operator(cluster).key,
        &file,
    ]);
    wait_for_receipt(
        cluster,
        &cluster.run_json(&["--timeout", "120s", "chain", "submit", &file]),
    );
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in: {text}");
}

#[test]
#[ignore = "test-all"]
fn asset_is_created_issued_held_and_burnt() {
    let cluster = &start_minimal_chain();
    let [shop, alice, bob] = ["shop", "alice", "bob"].map(|name| User::new(cluster, name));

    let create = [
        "asset",
        "create",
        "TEA",
        "--decimals",
        "2",
        "--cap",
        "100",
        "--freezable",
    ];
    shop.send_and_wait(cluster, &create);
    assert_contains(&bob.run_expecting_failure(cluster, &create), "symbol");

    let issue = |amount| ["asset", "issue", "TEA", &alice.address, "--amount", amount];
    shop.send_and_wait(cluster, &issue("60"));
    assert_contains(&shop.run_expecting_failure(cluster, &issue("40.01")), "cap");
    assert_contains(&alice.run_expecting_failure(cluster, &issue("1")), "issuer");

    let to_bob = |rest: &[&'static str]| {
        [&["chain", "transfer", &bob.address, "--asset", "tea"], rest].concat()
    };
    let paid = alice.send_and_wait(cluster, &to_bob(&["--amount", "2.50", "--memo", "a pot"]));
    alice.send_and_wait(cluster, &to_bob(&["7"]));
    assert_eq!(bob.balance(cluster, 1), 257);
    let shown = cluster.run(&["chain", "tx", paid["id"].as_str().unwrap()]);
    for part in [&alice.address, &bob.address, "2.50 TEA", "a pot"] {
        assert_contains(&shown, part);
    }

    assert_contains(
        &alice.run_expecting_failure(cluster, &to_bob(&["--amount", "1,000"])),
        "ambiguous",
    );
    assert_contains(
        &alice.run_expecting_failure(cluster, &to_bob(&["--amount", "0.001"])),
        "too many decimals",
    );

    let typo = if bob.address.ends_with('q') { 'p' } else { 'q' };
    let mistyped = format!("{}{typo}", &bob.address[..bob.address.len() - 1]);
    assert_contains(
        &alice.run_expecting_failure(cluster, &["chain", "transfer", &mistyped, "1"]),
        "checksum",
    );
    assert_contains(
        &alice.run_expecting_failure(cluster, &["chain", "transfer", &bob.public_key, "1"]),
        "public key",
    );

    let hold = [
        "chain",
        "hold",
        "place",
        &shop.address,
        "--asset",
        "TEA",
        "--amount",
        "10",
    ];
    let placed = alice.send_and_wait(cluster, &hold);
    let id = placed["hold"].as_str().unwrap();
    assert_eq!(
        cluster.run_json(&["chain", "hold", "show", id])["units"],
        "1000"
    );
    let open = |user: &User| cluster.run_json(&["chain", "hold", "ls", &user.address]);
    assert_eq!(
        (&open(&shop)[0]["id"], open(&bob)),
        (&placed["hold"], serde_json::json!([]))
    );

    let escrow = [
        "chain",
        "transfer",
        &wmall_ledger::held().address(),
        "1",
        "--asset",
        "TEA",
    ];
    assert_contains(
        &alice.run_expecting_failure(cluster, &escrow),
        "ledger's own account",
    );
    assert_contains(
        &alice.run_expecting_failure(cluster, &["chain", "hold", "void", id]),
        "payee",
    );

    shop.send_and_wait(cluster, &["chain", "hold", "capture", id, "--amount", "4"]);
    cluster
        .run_expecting_failure(&["chain", "hold", "show", id])
        .expect(1, "not_found");
    assert_eq!(
        [&alice, &shop].map(|user| user.balance(cluster, 1)),
        [6000 - 257 - 400, 400]
    );

    shop.send_and_wait(
        cluster,
        &["asset", "set", "TEA", "--freeze", &alice.address],
    );
    assert_contains(
        &alice.run_expecting_failure(cluster, &to_bob(&["1"])),
        "frozen",
    );

    shop.send_and_wait(cluster, &["asset", "burn", "TEA", "--amount", "4"]);
    shop.send_and_wait(cluster, &["asset", "set", "TEA", "--issuer", &bob.address]);
    assert_contains(&shop.run_expecting_failure(cluster, &issue("1")), "issuer");

    let tea = cluster.run_json(&["asset", "show", "TEA"]);
    assert_eq!(
        (&tea["supply"], &tea["cap"]),
        (&"5600".into(), &"10000".into())
    );
    assert_eq!(cluster.run_json(&["asset", "ls"])[1], tea);

    let data = wmall_tests::seeded_bytes(1, 5000);
    let record = bob.send_and_wait(
        cluster,
        &[
            "chain",
            "record",
            "--topic",
            "t",
            &cluster.write("in", &data),
        ],
    );
    cluster.run(&[
        "chain",
        "tx",
        record["id"].as_str().unwrap(),
        "-O",
        &cluster.path("out"),
    ]);
    assert!(std::fs::read(cluster.path("out")).unwrap() == data);

    cluster
        .run_expecting_failure(&[
            "chain",
            "tx",
            record["id"].as_str().unwrap(),
            "-O",
            &bob.key,
        ])
        .expect(2, "usage");
}

#[test]
#[ignore = "test-all"]
fn reference_pays_once_despite_races_and_timeouts() {
    let cluster = &start_minimal_chain();
    let payer = User::operator(cluster);
    let payee = User::new(cluster, "payee");
    let pay = |units, reference| {
        [
            "chain",
            "transfer",
            &payee.address,
            units,
            "--reference",
            reference,
        ]
    };

    let results: Vec<Value> = std::thread::scope(|scope| {
        let racing = Vec::from_iter(
            (0..8).map(|_| scope.spawn(|| payer.send_and_wait(cluster, &pay("5", "order 1")))),
        );
        racing
            .into_iter()
            .map(|process| process.join().unwrap())
            .collect()
    });
    let first = cluster.run_json(&["chain", "reference", &payer.address, "order 1"]);
    assert!(
        results.iter().all(|result| result["id"] == first["id"]),
        "{results:?}"
    );

    assert_contains(
        &payer.run_expecting_failure(cluster, &pay("6", "order 1")),
        "different payment",
    );
    cluster
        .run_expecting_failure(&["chain", "reference", &payee.address, "order 1"])
        .expect(1, "not_found");

    VALIDATORS[2..]
        .iter()
        .for_each(|validator| cluster.control_node("stop", validator, &[]));
    let with_short_timeout = [
        &["--timeout", "2s"][..],
        &pay("7", "order 2"),
        &["--key", &payer.key],
    ]
    .concat();
    cluster
        .run_expecting_failure(&with_short_timeout)
        .expect(6, "timeout");

    cluster.control_node("start", VALIDATORS[2], &[]);
    payer.send_and_wait(
        cluster,
        &[&["--timeout", "120s"][..], &pay("7", "order 2")].concat(),
    );

    // This payment is ordered after both attempts above, so the balance below includes any effect
    // that they had.
    payer.send_and_wait(cluster, &pay("100", "order 3"));
    assert_eq!(payee.balance(cluster, 0), 5 + 7 + 100);

    // In the payee's history, a transaction that reused an earlier payment's reference has the
    // field `repeats`. Only the three real payments lack it.
    cluster.wait_json(
        &["chain", "history", &payee.address],
        "three payments are listed",
        WAIT_TIMEOUT,
        |history| {
            history
                .as_array()
                .unwrap()
                .iter()
                .filter(|entry| entry["repeats"].is_null())
                .count()
                == 3
        },
    );
}

#[test]
#[ignore = "test-all"]
fn restricted_chain_needs_permit_sponsor_or_fee() {
    let cluster = &start_minimal_chain();
    let [operator, shop, guest] = [
        User::operator(cluster),
        User::new(cluster, "a"),
        User::new(cluster, "b"),
    ];

    let file = cluster.path("decision");
    let out_of_range = [
        "chain",
        "council",
        "parameters",
        "--set",
        "ledger.restricted=2",
        "--out",
        &file,
    ];
    assert_contains(
        &cluster.run_expecting_failure(&out_of_range).stderr,
        "between 0 and 1",
    );

    enact_council_subcommand(cluster, &["parameters", "--set", "ledger.restricted=1"]);
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "the next epoch begins", |validator| {
        validator["epoch"] == 1
    });

    let record = [
        "chain",
        "record",
        "--topic",
        "t",
        &cluster.write("note", b"note"),
    ];
    assert_contains(&guest.run_expecting_failure(cluster, &record), "permit");
    assert_contains(
        &guest.run_expecting_failure(cluster, &[&record[..], &["--skip-simulation"]].concat()),
        "permit",
    );
    assert_contains(
        &shop.run_expecting_failure(cluster, &["asset", "create", "TEA"]),
        "permit",
    );

    enact_council_subcommand(cluster, &["permit", &shop.address]);
    shop.send_and_wait(cluster, &["asset", "create", "TEA"]);
    guest.send_and_wait(cluster, &[&record[..], &["--sponsor", &shop.key]].concat());

    enact_council_subcommand(cluster, &["parameters", "--set", "fees.base=10"]);
    enact_council_subcommand(cluster, &["seats"]);
    wait_for_all_validators(cluster, "fees are charged", |validator| {
        validator["epoch"] == 2
    });
    operator.send_and_wait(cluster, &["chain", "transfer", &guest.address, "10"]);
    assert_eq!(guest.send_and_wait(cluster, &record)["fee"], 10);

    enact_council_subcommand(cluster, &["spend", &shop.address, "20"]);
    assert_eq!(
        (shop.balance(cluster, 0), guest.balance(cluster, 0)),
        (20, 0)
    );
}
