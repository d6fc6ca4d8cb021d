//! The bridge and a stablecoin gateway against anvil, behind a faulty provider. Each daemon has a holder's
//! token of a restricted chain.

use serde_json::json;
use wmall_chain_runtime::evm::{Act, Attestation};
use wmall_tests::anvil::{self, KillOnDrop};
use wmall_tests::http_get;

use super::assets::{User, assert_contains, enact_council_decision};
use super::points::{split_args, start_production_style_chain};
use super::*;

/// The account for which ethers.mjs signs.
const ETHERS_SIGNER_ACCOUNT: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const MILLION: u128 = 1_000_000;

/// A devnet and an anvil EVM node.
struct BridgedChains {
    cluster: Cluster,
    /// The URL of anvil itself, for the test's own calls.
    url: String,
    /// The URL that `wmall` uses.
    provider: String,
    runtime: tokio::runtime::Runtime,
    _processes: [KillOnDrop; 2],
}

fn run_node_script(name: &str, args: &[&str]) -> String {
    let script = wmall_tests::repository_root()
        .join("client/contracts/test")
        .join(name);
    let output = std::process::Command::new("timeout")
        .args(["180", "node"])
        .arg(script)
        .args(args)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap().trim().into()
}

fn json_string(value: &Value) -> String {
    value.as_str().unwrap().into()
}

impl BridgedChains {
    fn up() -> Self {
        let (anvil, url) = anvil::start();
        let (process, provider) = anvil::start_faulty_provider(&url);
        Self {
            cluster: start_production_style_chain(&["1", "--equity"]),
            url,
            runtime: tokio::runtime::Runtime::new().unwrap(),
            provider,
            _processes: [anvil, process],
        }
    }

    fn rpc(&self, method: &str, params: Value) -> Value {
        self.runtime
            .block_on(
                wmall_evm::Node::new(&self.url, false)
                    .unwrap()
                    .request(method, params),
            )
            .unwrap()
    }

    /// Mines enough EVM blocks to make the current block final.
    fn mine_until_final(&self) {
        self.rpc("anvil_mine", json!([17]));
    }

    fn set_base_fee_gwei(&self, gwei: u64) {
        self.rpc(
            "anvil_setNextBlockBaseFeePerGas",
            json!([format!("{:#x}", gwei * 1_000_000_000)]),
        );
        self.rpc("anvil_mine", json!([1]));
    }

    /// Returns the number of calls that the provider has answered.
    fn provider_calls(&self) -> u64 {
        let provider = wmall_evm::Node::new(&self.provider, false).unwrap();
        let count = self
            .runtime
            .block_on(provider.request("provider_calls", json!([])));
        count.unwrap().as_u64().unwrap()
    }

    /// Replaces the last EVM block with an empty block.
    fn reorg_last_block(&self) {
        self.rpc("anvil_reorg", json!([1, []]));
    }

    fn balance(&self, token: &str, of: &str) -> u128 {
        let word = self.rpc(
            "eth_call",
            json!([{ "to": token, "data": format!("0x70a08231{:0>64}", &of[2..]) }, "latest"]),
        );
        u128::from_str_radix(&json_string(&word)[2..], 16).unwrap()
    }

    fn run_evm_command(&self, command: &str) -> Value {
        self.cluster.run_json(&split_args(&format!(
            "evm {command} --rpc {}",
            self.provider
        )))
    }

    /// Funds a new key with ether, and returns its address.
    fn create_funded_evm_key(&self, identity: &Value) -> String {
        self.rpc(
            "anvil_setBalance",
            json!([identity["address"], "0xffffffffffffffffff"]),
        );
        json_string(&identity["address"])
    }

    /// Initialises a daemon, and returns its account and its EVM address.
    fn init_daemon(&self, role: &str, name: &str, settings: &str) -> String {
        let directory = self.cluster.path(name);
        let identity = self.run_evm_command(&format!("{role} init --dir {directory}"));

        let client = self
            .cluster
            .signer_config(&["--key", &format!("{directory}/account.key")]);
        self.cluster.write(
            &format!("{name}/evm.toml"),
            format!("client = {client:?}\npoll = '1s'\nresend = '2s'\n{settings}").as_bytes(),
        );
        format!(
            "{}:{}",
            json_string(&identity["account"]),
            self.create_funded_evm_key(&identity)
        )
    }

    fn spawn(&self, name: &str, command: &str) -> KillOnDrop {
        let config = self.cluster.path(&format!("{name}/evm.toml"));
        KillOnDrop(
            std::process::Command::new(wmall_tests::wmall_binary_path())
                .args(["--config", &config, "evm"])
                .args(split_args(command))
                .spawn()
                .unwrap(),
        )
    }

    fn run_daemon_command(&self, name: &str, command: &str) {
        assert!(self.spawn(name, command).0.wait().unwrap().success());
    }

    /// Returns `evm status`, and asserts that the ledger's bridge totals cover the token's supply.
    fn status(&self) -> Value {
        let status = self.run_evm_command("status");

        let units = |value: &Value| {
            value
                .as_str()
                .map_or(0, |text| text.parse::<u64>().unwrap())
        };
        let [minted, pending, released] =
            ["minted", "pending", "released"].map(|name| units(&status["bridge"][name]));
        assert!(
            units(&status["token"]["supply"]) <= minted + pending - released,
            "{status}"
        );
        status
    }

    fn wait_for_bridge_status(&self, what: &str, mut holds: impl FnMut(&Value) -> bool) {
        wait_until(what, WAIT_TIMEOUT, || holds(&self.status()));
    }

    fn wait_for_transfer_state(&self, sent: &Value, state: &str) {
        self.wait_for_bridge_status(state, |_| {
            self.run_evm_command(&format!("show {}", json_string(&sent["id"])))["state"] == state
        });
    }
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn token_enforces_quorum_limits_pause_and_handover() {
    let (_anvil, url) = anvil::start();
    run_node_script("token.mjs", &[&url]);
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn bridge_transfers_once_despite_faults() {
    let chains = &BridgedChains::up();
    let cluster = &chains.cluster;
    let shop = User::from_devnet_account(cluster, "merchant-1");
    let alice = User::new(cluster, "alice");
    let key = cluster.path("own.evm");
    let own = chains.create_funded_evm_key(&cluster.run_json(&["evm", "key", "new", &key]));

    let signers = ["liar", "a", "b", "c", "d"]
        .map(|name| chains.init_daemon("signer", name, &format!("relay = {}", name == "d")));
    let terms =
        |signers: &[String]| format!("{} --daily-limit 1000 --minimum 1", signers.join(" "));
    enact_council_decision(
        cluster,
        &split_args(&format!(
            "evm deploy {} --evm-key {key} --rpc {}",
            terms(&signers[..4]),
            chains.provider
        )),
    );
    chains.mine_until_final();

    let [_a, _b, killed] = ["a", "b", "c"].map(|name| chains.spawn(name, "signer run"));
    chains.wait_for_bridge_status("the bridge opens", |status| {
        status["bridge"]["mandate"]["number"] == 1
    });
    let token = json_string(&chains.status()["bridge"]["token"]["address"]);
    assert_contains(
        &cluster.run_json_ignoring_exit_code(&["health"]).to_string(),
        &signers[0][..40],
    );

    drop(killed);
    let send = |options: &str| {
        shop.send_and_wait(
            cluster,
            &split_args(&format!("evm send {ETHERS_SIGNER_ACCOUNT} {options}")),
        )
    };
    let sent = send("--amount 100 --reference first");
    assert_eq!(send("--amount 100 --reference first")["id"], sent["id"]);

    let transfer = serde_json::from_value(sent["id"].clone()).unwrap();
    let lies = Act::Attest(vec![
        Attestation::Approve {
            transfer,
            signature: vec![27; 65],
        },
        Attestation::Expired {
            transfer,
            block: 1,
            time_s: u64::MAX,
        },
        Attestation::Burnt {
            number: 0,
            to: alice.id(),
            units: 99_000_000,
        },
    ]);
    let liar = KeyFile::load(cluster.path("liar/account.key").as_ref()).unwrap();
    chains
        .runtime
        .block_on(chain_client(cluster).planner(&liar).run(lies.body()))
        .unwrap();
    let relay = || chains.run_evm_command(&format!("relay --evm-key {key}"))["sent"].clone();
    assert_eq!(relay(), 0);

    let _c = chains.spawn("c", "signer run");
    chains.wait_for_bridge_status("a quorum signs", |_| relay() == 1);
    chains.wait_for_transfer_state(&sent, "awaits_finality");

    chains.reorg_last_block();
    assert_eq!(chains.balance(&token, ETHERS_SIGNER_ACCOUNT), 0);
    chains.wait_for_bridge_status("it is minted again", |_| relay() == 1);

    run_node_script(
        "ethers.mjs",
        &[&chains.url, &token, "transfer", &own, "60000000"],
    );
    chains.mine_until_final();

    // The bridge's signers see the first burn, and a block time past the deadline, in EVM blocks
    // that are not final yet.
    let burn = |amount| {
        chains.run_evm_command(&format!(
            "return {} --amount {amount} --evm-key {key}",
            alice.address
        ))
    };
    chains.rpc("evm_increaseTime", json!([1800]));
    burn(50);
    let late = send("--amount 7 --ttl 20m");
    chains.wait_for_transfer_state(&late, "awaits_relay");
    assert_eq!(chains.status()["bridge"]["next_burn"], 0);

    chains.reorg_last_block();
    chains.rpc("evm_increaseTime", json!([1800]));
    let burnt = burn(30);
    chains.mine_until_final();
    chains.wait_for_transfer_state(&burnt, "delivered");
    chains.wait_for_transfer_state(&late, "refunded");

    // The pause ignores the signer's limit of 200 gwei.
    chains.set_base_fee_gwei(300);
    chains.run_daemon_command("liar", "pause");
    chains.set_base_fee_gwei(1);
    enact_council_decision(
        cluster,
        &split_args(&format!("evm committee {}", terms(&signers[1..]))),
    );
    assert_contains(
        &shop.run_expecting_failure(cluster, &split_args(&format!("evm send {own} --amount 1"))),
        "paused",
    );

    let _d = chains.spawn("d", "signer run");
    chains.wait_for_bridge_status("the token has the new committee", |status| {
        status["token"]["committee"] == 2
    });
    chains.mine_until_final();
    chains.wait_for_bridge_status("the ledger has it", |status| {
        status["bridge"]["mandate"]["number"] == 2
    });

    ["a", "b", "d"]
        .iter()
        .for_each(|name| chains.run_daemon_command(name, "resume"));
    chains.wait_for_bridge_status("the ledger resumes", |status| {
        status["bridge"]["paused_by"].is_null()
    });
    (0..5).for_each(|_| drop(send("--amount 1")));
    chains.wait_for_bridge_status("all is settled", |status| {
        chains.mine_until_final();
        status["bridge"]["pending"] == "0" && status["problems"] == json!([])
    });

    let cover = format!("evm cover --amount 1 --rpc {}", chains.provider);
    assert_contains(
        &shop.run_expecting_failure(cluster, &split_args(&cover)),
        "only 0 WMALL is unbacked",
    );
    assert_eq!(
        [ETHERS_SIGNER_ACCOUNT, &own].map(|holder| chains.balance(&token, holder)),
        [45 * MILLION, 30 * MILLION]
    );
    assert_eq!(
        alice.balance(
            cluster,
            cluster.run_json(&["equity", "show"])["asset"]
                .as_u64()
                .unwrap()
        ),
        30_000_000
    );
}

/// The price of 1 POINT in the smallest units of the stablecoin, which has 18 decimals.
const COIN_UNITS_PER_POINT: u128 = 140_000 * MILLION * MILLION;

/// A stablecoin, a holder of coins worth 500 POINT, and the vault of the gateway `coins`.
struct VaultFixture {
    coin: String,
    /// The holder's key file and address.
    key: String,
    own: String,
    /// The address of the gateway's health and metrics.
    ops: String,
}

fn open_vault(chains: &BridgedChains) -> VaultFixture {
    let cluster = &chains.cluster;
    let key = cluster.path("own.evm");
    let own = chains.create_funded_evm_key(&cluster.run_json(&["evm", "key", "new", &key]));

    let coin = run_node_script("ethers.mjs", &[&chains.url]);
    let funds = (500 * COIN_UNITS_PER_POINT).to_string();
    run_node_script(
        "ethers.mjs",
        &[&chains.url, &coin, "transfer", &own, &funds],
    );

    let ops = wmall_runtime::ports::free().unwrap().to_string();
    let settings = format!("max_fee_gwei = 5000\nmax_tip_gwei = 1000\nops.listen = {ops:?}");
    let identity = chains.init_daemon("gateway", "coins", &settings);
    enact_council_decision(
        cluster,
        &split_args(&format!(
            "member admit {} --name Coins --role gateway",
            identity.split(':').next().unwrap()
        )),
    );

    let _deploying = chains.spawn(
        "coins",
        &format!(
            "vault --coin {coin} --price 0.14 --owner {ETHERS_SIGNER_ACCOUNT} --daily-limit 1000 --minimum 2"
        ),
    );
    chains.wait_for_bridge_status("the vault is published", |status| {
        chains.mine_until_final();
        status["terms"][0]["price"] == "0.14"
    });

    VaultFixture {
        coin,
        key,
        own,
        ops,
    }
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn vault_reports_frozen_and_stray_coins_and_obeys_its_owner() {
    let chains = &BridgedChains::up();
    let cluster = &chains.cluster;
    let alice = User::new(cluster, "alice");
    let VaultFixture {
        coin,
        key,
        own,
        ops,
    } = &open_vault(chains);
    let vault = &json_string(&chains.status()["vaults"][0]["address"]);
    let call_coin = |function, to: &str, value: &str| {
        run_node_script("ethers.mjs", &[&chains.url, coin, function, to, value])
    };
    let failure_of = |command: &str| {
        let command = format!("evm {command} --rpc {}", chains.provider);
        cluster.run_expecting_failure(&split_args(&command)).stderr
    };

    // Whatever the provider does to a deposit, each command pays once.
    let deposit = format!("deposit {} --amount 10 --evm-key {key}", alice.address);
    (0..4).for_each(|_| drop(chains.run_evm_command(&deposit)));
    assert_eq!(chains.balance(coin, vault), 40 * COIN_UNITS_PER_POINT);

    // Deposits that are not credited yet are no surplus.
    call_coin("transfer", vault, &(25 * COIN_UNITS_PER_POINT).to_string());
    assert_eq!(chains.status()["surpluses"][0]["units"], "250000");

    // A frozen vault mints no POINT, and takes no more coins.
    call_coin("setBlocked", vault, "true");
    chains.mine_until_final();
    let daemon = chains.spawn("coins", "gateway run");
    assert_contains(&chains.status()["problems"].to_string(), "frozen");
    assert_contains(&failure_of(&deposit), "frozen");
    wait_until("health reports the gateway", WAIT_TIMEOUT, || {
        let health = cluster.run_json_ignoring_exit_code(&["health"]);
        let has_passed = |text: String| !text.contains("wmall_evm_finalized_block 0");
        http_get(ops, "/metrics").is_ok_and(has_passed)
            && health.to_string().contains("EVM_DEGRADED")
    });
    assert_eq!(alice.balance(cluster, 1), 0);

    // To ethers, only an empty text is false.
    call_coin("setBlocked", vault, "");
    wait_until("the gateway is idle", WAIT_TIMEOUT, || {
        let metrics = http_get(ops, "/metrics").unwrap_or_default();
        assert!(!metrics.contains("wmall_evm_vault_surplus 650000"));
        metrics.contains("wmall_evm_vault_surplus 250000")
    });
    assert_eq!(alice.balance(cluster, 1), 400_000);

    // An idle gateway makes 8 calls, and perhaps a retry, in every twelfth pass, and its passes are a second apart.
    let idle_since = std::time::Instant::now();
    let before = chains.provider_calls();
    std::thread::sleep(Duration::from_secs(6));
    let calls = chains.provider_calls() - before;
    assert!(
        calls <= 10 * (1 + idle_since.elapsed().as_secs() / 12),
        "{calls}"
    );
    drop(daemon);

    // The first owner signs a printed call in its own wallet, and the second owner uses a key file.
    let offer = chains.run_evm_command(&format!("owner transfer {own}"));
    let call = json!({ "from": ETHERS_SIGNER_ACCOUNT, "to": offer["to"], "data": offer["data"] });
    chains.rpc("eth_sendTransaction", json!([call]));
    let as_owner =
        |command: &str| chains.run_evm_command(&format!("owner {command} --evm-key {key}"));
    as_owner("accept");

    let sender = format!("0x{:1<40}", 3);
    assert_contains(
        &failure_of(&format!("owner sweep {sender} --amount 3.51")),
        "back POINT",
    );
    as_owner(&format!("sweep {sender} --amount 3.5"));
    assert_eq!(chains.balance(coin, &sender), 25 * COIN_UNITS_PER_POINT);

    as_owner("configure --minimum 3");
    assert_eq!(chains.status()["terms"][0]["minimum"], "30000");

    // The gateway's staff burns a withdrawal while the daemon is down, and the owner settles it elsewhere.
    let withdrawal = format!("evm withdraw {sender} --amount 5 --reference w");
    alice.send_and_wait(cluster, &split_args(&withdrawal));
    let gateway = KeyFile::load(cluster.path("coins/account.key").as_ref()).unwrap();
    let chain = chain_client(cluster);
    chains.runtime.block_on(async {
        let query = wmall_chain_runtime::queries::Withdrawals {
            gateway: gateway.account(),
            from: 0,
            holder: None,
        };
        let mut open = Vec::new();
        while open.is_empty() {
            open = chain.run_query(query.clone()).await.unwrap();
        }
        let burn = wmall_chain_runtime::reserve::Act::Pay {
            withdrawal: open[0].id,
        };
        chain.planner(&gateway).run(burn.body()).await.unwrap();
    });
    assert_eq!(chains.status()["surpluses"], json!([]));

    let id = wmall_evm::payout_id(&alice.id(), 50_000, &format!("{sender} w"));
    as_owner(&format!("pay {id} --to {own}"));
    assert_eq!(chains.balance(coin, own), 465 * COIN_UNITS_PER_POINT);

    as_owner("configure --minimum 2");
    check_vault_in_a_foreign_currency(chains, &alice, coin, key);
}

/// The gateway's vault holds 4.90 coins for 35 POINT, and the gateway now names the coin's currency.
fn check_vault_in_a_foreign_currency(chains: &BridgedChains, alice: &User, coin: &str, key: &str) {
    let cluster = &chains.cluster;
    let decide = |command: &str| enact_council_decision(cluster, &split_args(command));
    let reporters = ["one", "two", "three"].map(|name| User::new(cluster, name));
    decide("currency name CNY");
    decide("currency list USD");
    let addresses = Vec::from_iter(reporters.iter().map(|user| user.address.as_str()));
    decide(&format!("currency reporters {}", addresses.join(" ")));

    let today = wmall_till::Day::of(wmall_runtime::clock::now_ms() - 60_000);
    let rates = cluster.write(
        "rates.csv",
        format!("Date,CNY,USD\n{today},8,1\n").as_bytes(),
    );
    for reporter in &reporters {
        reporter.send_and_wait(cluster, &["currency", "post", &rates]);
    }
    let gateway_key = cluster.path("coins/account.key");
    cluster.run(&split_args(&format!(
        "reserve currency USD --held 4.9 --key {gateway_key}"
    )));

    // 7 coins mint POINT at the bid of 7.96, and 16.08 POINT withdraw 2 coins at the ask of 8.04.
    let _daemon = chains.spawn("coins", "gateway run");
    let before = alice.balance(cluster, 1);
    chains.run_evm_command(&format!(
        "deposit {} --amount 7 --evm-key {key}",
        alice.address
    ));
    wait_until("the deposit is credited", WAIT_TIMEOUT, || {
        chains.mine_until_final();
        alice.balance(cluster, 1) == before + 557_200
    });

    let payee = format!("0x{:1<40}", 4);
    let withdrawal = format!("evm withdraw {payee} --amount 16.08 --reference abroad");
    alice.send_and_wait(cluster, &split_args(&withdrawal));
    wait_until("the withdrawal is paid", WAIT_TIMEOUT, || {
        chains.mine_until_final();
        chains.balance(coin, &payee) > 0
    });

    // The vault pays whole units of 0.000014 coins.
    let one_coin = COIN_UNITS_PER_POINT * 100 / 14;
    assert_eq!(chains.balance(coin, &payee), 1_999_998 * one_coin / MILLION);

    // Without a rate the ledger would not credit a deposit, so the coins stay with their owner.
    decide("currency reporters --none");
    wait_until("the rate is stale", WAIT_TIMEOUT, || {
        cluster.run(&["currency", "show"]).contains("stale")
    });
    let deposit = format!(
        "evm deposit {} --amount 7 --evm-key {key} --rpc {}",
        alice.address, chains.provider
    );
    let refused = cluster.assert_refused(&split_args(&deposit), 1, "refused");
    assert!(
        refused.stderr.contains("no coins were sent"),
        "{}",
        refused.stderr
    );
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn stuck_withdrawal_pays_once_after_queue_restore() {
    let chains = &BridgedChains::up();
    let cluster = &chains.cluster;
    let alice = User::new(cluster, "alice");
    let VaultFixture { coin, key, ops, .. } = open_vault(chains);

    let [payee, blocked] = [1, 2].map(|digit| format!("0x{digit:1<40}"));
    run_node_script(
        "ethers.mjs",
        &[&chains.url, &coin, "setBlocked", &blocked, "true"],
    );

    let daemon = chains.spawn("coins", "gateway run");
    let deposit = |amount| {
        chains.run_evm_command(&format!(
            "deposit {} --amount {amount} --evm-key {key}",
            alice.address
        ))
    };
    deposit(400);
    chains.wait_for_bridge_status("the daemon reports", |status| {
        status["problems"] == json!([])
    });

    chains.reorg_last_block();
    deposit(100);
    chains.mine_until_final();
    chains.wait_for_bridge_status("the deposit is credited", |_| {
        alice.balance(cluster, 1) == 1_000_000
    });

    let withdraw = |to: &str, amount| {
        alice.send_and_wait(
            cluster,
            &split_args(&format!(
                "evm withdraw {to} --amount {amount} --reference {amount}"
            )),
        )
    };

    // The withdrawal of a frozen holder is not paid, and does not hold up the later ones.
    drop(daemon);
    let victim = User::from_devnet_account(cluster, "merchant-1");
    victim.send_and_wait(
        cluster,
        &split_args(&format!(
            "evm withdraw {payee} --amount 7 --reference theft"
        )),
    );
    enact_council_decision(cluster, &["member", "suspend", &victim.address]);
    let daemon = chains.spawn("coins", "gateway run");

    chains.wait_for_transfer_state(&withdraw(&blocked, 5), "refunded");
    let backup = std::fs::read(cluster.path("coins/queue.json")).unwrap();
    chains.wait_for_transfer_state(&withdraw(&payee, 10), "awaits_finality");

    chains.rpc("evm_setAutomine", json!([false]));
    let stuck = withdraw(&payee, 20);
    let mut versions = BTreeSet::new();
    let mut until_replaced = |count| {
        wait_until("the fees are raised", WAIT_TIMEOUT, || {
            let pending = chains.rpc("txpool_content", json!([]))["pending"].clone();
            versions.extend((pending != json!({})).then(|| pending.to_string()));
            versions.len() >= count
        })
    };
    until_replaced(2);

    drop(daemon);
    cluster.write("coins/queue.json", &backup);
    let daemon = chains.spawn("coins", "gateway run");
    until_replaced(4);

    drop(daemon);
    chains.rpc("anvil_mine", json!([1]));
    assert_eq!(chains.balance(&coin, &payee), 30 * COIN_UNITS_PER_POINT);

    chains.reorg_last_block();
    chains.rpc("anvil_dropAllTransactions", json!([]));
    chains.rpc("evm_setAutomine", json!([true]));
    assert_eq!(chains.balance(&coin, &payee), 10 * COIN_UNITS_PER_POINT);

    cluster.write("coins/queue.json", &backup[..20]);
    let daemon = chains.spawn("coins", "gateway run");
    chains.wait_for_transfer_state(&stuck, "awaits_finality");
    chains.mine_until_final();
    let is_idle =
        |text: String| text.contains("wmall_evm_queued 0") && text.contains("wmall_evm_healthy 1");
    chains.wait_for_bridge_status("the queue is empty", |_| {
        http_get(&ops, "/metrics").is_ok_and(is_idle)
    });
    assert_eq!(
        (chains.balance(&coin, &payee), alice.balance(cluster, 1)),
        (30 * COIN_UNITS_PER_POINT, 699_700)
    );

    // After a chain is replaced by a successor, the vault may have paid out a withdrawal that the
    // new chain has no record of. Simulate this by having the vault's owner make such a payout.
    let vault = json_string(&chains.status()["vaults"][0]["address"]);
    let lost = wmall_evm::payout_id(&alice.id(), 30_000, &format!("{payee} 3"));
    let pay = format!("0x054f03d7{lost}{:0>64}{:064x}", &payee[2..], 30_000);
    chains.rpc(
        "eth_sendTransaction",
        json!([{ "from": ETHERS_SIGNER_ACCOUNT, "to": vault, "data": pay }]),
    );
    deposit(50);

    let until_reported = |parts: &[&str]| {
        chains.wait_for_bridge_status(parts[0], |_| {
            let url = format!("http://{ops}/healthz");
            let body = std::process::Command::new("curl")
                .args(["-s", "--noproxy", "*", &url])
                .output()
                .unwrap()
                .stdout;
            parts
                .iter()
                .all(|part| String::from_utf8_lossy(&body).contains(part))
        })
    };
    until_reported(&["lacks 1 of", "worth less"]);

    drop(daemon);
    let settings = std::fs::read_to_string(cluster.path("coins/evm.toml")).unwrap();
    cluster.write(
        "coins/evm.toml",
        format!("lost_payouts = 1\n{settings}").as_bytes(),
    );
    let _daemon = chains.spawn("coins", "gateway run");
    until_reported(&["worth less"]);

    chains.mine_until_final();
    withdraw(&payee, 3);
    until_reported(&["set it to 0"]);
    assert_eq!(chains.balance(&coin, &payee), 33 * COIN_UNITS_PER_POINT);
}
