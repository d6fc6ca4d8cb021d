//! The bridge and a stablecoin gateway against anvil. Each daemon has a holder's token of a restricted chain.

use serde_json::json;
use wmall_chain_runtime::evm::{Act, Attestation};
use wmall_tests::anvil::{self, KillOnDrop};
use wmall_tests::http_get;

use super::assets::{User, assert_contains, enact};
use super::points::{up_in_production, words};
use super::*;

/// The account for which ethers.mjs signs.
const ETHERS: &str = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
const MILLION: u128 = 1_000_000;

/// A devnet and an anvil EVM node.
struct BridgedChains {
    cluster: Cluster,
    url: String,
    runtime: tokio::runtime::Runtime,
    _anvil: KillOnDrop,
}

fn script(name: &str, args: &[&str]) -> String {
    let script = wmall_tests::repository()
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

fn text(value: &Value) -> String {
    value.as_str().unwrap().into()
}

impl BridgedChains {
    fn up() -> Self {
        let (_anvil, url) = anvil::start();
        Self {
            cluster: up_in_production(&["1", "--equity"]),
            url,
            runtime: tokio::runtime::Runtime::new().unwrap(),
            _anvil,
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
    fn finalize(&self) {
        self.rpc("anvil_mine", json!([17]));
    }

    /// Replaces the last EVM block with an empty block.
    fn reorganise(&self) {
        self.rpc("anvil_reorg", json!([1, []]));
    }

    fn balance(&self, token: &str, of: &str) -> u128 {
        let word = self.rpc(
            "eth_call",
            json!([{ "to": token, "data": format!("0x70a08231{:0>64}", &of[2..]) }, "latest"]),
        );
        u128::from_str_radix(&text(&word)[2..], 16).unwrap()
    }

    fn evm(&self, command: &str) -> Value {
        self.cluster
            .json(&words(&format!("evm {command} --rpc {}", self.url)))
    }

    /// Funds a new key with ether, and returns its address.
    fn funded(&self, identity: &Value) -> String {
        self.rpc(
            "anvil_setBalance",
            json!([identity["address"], "0xffffffffffffffffff"]),
        );
        text(&identity["address"])
    }

    /// Initialises a daemon, and returns its account and its EVM address.
    fn init(&self, role: &str, name: &str, settings: &str) -> String {
        let directory = self.cluster.path(name);
        let identity = self.evm(&format!("{role} init --dir {directory}"));

        let client = self
            .cluster
            .signer_config(&["--key", &format!("{directory}/account.key")]);
        self.cluster.write(
            &format!("{name}/evm.toml"),
            format!("client = {client:?}\npoll = '1s'\nresend = '2s'\n{settings}").as_bytes(),
        );
        format!("{}:{}", text(&identity["account"]), self.funded(&identity))
    }

    fn spawn(&self, name: &str, command: &str) -> KillOnDrop {
        let config = self.cluster.path(&format!("{name}/evm.toml"));
        KillOnDrop(
            std::process::Command::new(wmall_tests::binary())
                .args(["--config", &config, "evm"])
                .args(words(command))
                .spawn()
                .unwrap(),
        )
    }

    fn operate(&self, name: &str, command: &str) {
        assert!(self.spawn(name, command).0.wait().unwrap().success());
    }

    /// Returns `evm status`, and asserts that the ledger's bridge totals cover the token's supply.
    fn status(&self) -> Value {
        let status = self.evm("status");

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

    fn until(&self, what: &str, mut holds: impl FnMut(&Value) -> bool) {
        wait_until(what, LONG, || holds(&self.status()));
    }

    fn until_state(&self, sent: &Value, state: &str) {
        self.until(state, |_| {
            self.evm(&format!("show {}", text(&sent["id"])))["state"] == state
        });
    }
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn token_enforces_quorum_limits_pause_and_handover() {
    let (_anvil, url) = anvil::start();
    script("token.mjs", &[&url]);
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn bridge_transfers_once_despite_faults() {
    let chains = &BridgedChains::up();
    let cluster = &chains.cluster;
    let shop = User::of_devnet(cluster, "merchant-1");
    let alice = User::new(cluster, "alice");
    let key = cluster.path("own.evm");
    let own = chains.funded(&cluster.json(&["evm", "key", "new", &key]));

    let signers = ["liar", "a", "b", "c", "d"]
        .map(|name| chains.init("signer", name, &format!("relay = {}", name == "d")));
    let terms =
        |signers: &[String]| format!("{} --daily-limit 1000 --minimum 1", signers.join(" "));
    enact(
        cluster,
        &words(&format!(
            "evm deploy {} --evm-key {key} --rpc {}",
            terms(&signers[..4]),
            chains.url
        )),
    );
    chains.finalize();

    let [_a, _b, killed] = ["a", "b", "c"].map(|name| chains.spawn(name, "signer run"));
    chains.until("the bridge opens", |status| {
        status["bridge"]["mandate"]["number"] == 1
    });
    let token = text(&chains.status()["bridge"]["token"]["address"]);
    assert_contains(
        &cluster.json_any(&["health"]).to_string(),
        &signers[0][..40],
    );

    drop(killed);
    let send = |options: &str| shop.sends(cluster, &words(&format!("evm send {ETHERS} {options}")));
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
        .block_on(client(cluster).planner(&liar).run(lies.body()))
        .unwrap();
    let relay = || chains.evm(&format!("relay --evm-key {key}"))["sent"].clone();
    assert_eq!(relay(), 0);

    let _c = chains.spawn("c", "signer run");
    chains.until("a quorum signs", |_| relay() == 1);
    chains.until_state(&sent, "awaits_finality");

    chains.reorganise();
    assert_eq!(chains.balance(&token, ETHERS), 0);
    chains.until("it is minted again", |_| relay() == 1);

    script(
        "ethers.mjs",
        &[&chains.url, &token, "transfer", &own, "60000000"],
    );
    chains.finalize();

    // The bridge's signers see the first burn, and a block time past the deadline, in EVM blocks
    // that are not final yet.
    let burn = |amount| {
        chains.evm(&format!(
            "return {} --amount {amount} --evm-key {key}",
            alice.address
        ))
    };
    chains.rpc("evm_increaseTime", json!([1800]));
    burn(50);
    let late = send("--amount 7 --ttl 20m");
    chains.until_state(&late, "awaits_relay");
    assert_eq!(chains.status()["bridge"]["next_burn"], 0);

    chains.reorganise();
    chains.rpc("evm_increaseTime", json!([1800]));
    let burnt = burn(30);
    chains.finalize();
    chains.until_state(&burnt, "delivered");
    chains.until_state(&late, "refunded");

    chains.operate("liar", "pause");
    enact(
        cluster,
        &words(&format!("evm committee {}", terms(&signers[1..]))),
    );
    assert_contains(
        &shop.fails(cluster, &words(&format!("evm send {own} --amount 1"))),
        "paused",
    );

    let _d = chains.spawn("d", "signer run");
    chains.until("the token has the new committee", |status| {
        status["token"]["committee"] == 2
    });
    chains.finalize();
    chains.until("the ledger has it", |status| {
        status["bridge"]["mandate"]["number"] == 2
    });

    ["a", "b", "d"]
        .iter()
        .for_each(|name| chains.operate(name, "resume"));
    chains.until_state(&send("--amount 5"), "awaits_finality");
    chains.finalize();
    chains.until("all is settled", |status| {
        status["bridge"]["pending"] == "0" && status["problems"] == json!([])
    });

    let cover = format!("evm cover --amount 1 --rpc {}", chains.url);
    assert_contains(
        &shop.fails(cluster, &words(&cover)),
        "only 0 WMALL is unbacked",
    );
    assert_eq!(
        [ETHERS, &own].map(|holder| chains.balance(&token, holder)),
        [45 * MILLION, 30 * MILLION]
    );
    assert_eq!(
        alice.balance(
            cluster,
            cluster.json(&["equity", "show"])["asset"].as_u64().unwrap()
        ),
        30_000_000
    );
}

#[test]
#[ignore = "test-all: needs anvil and ethers"]
fn stuck_withdrawal_pays_once_after_queue_restore() {
    /// The price of 1 POINT in the smallest units of the stablecoin, which has 18 decimals.
    const PRICE: u128 = 140_000 * MILLION * MILLION;
    let chains = &BridgedChains::up();
    let cluster = &chains.cluster;
    let alice = User::new(cluster, "alice");
    let key = cluster.path("own.evm");
    let own = chains.funded(&cluster.json(&["evm", "key", "new", &key]));

    let coin = script("ethers.mjs", &[&chains.url]);
    let [payee, blocked] = [1, 2].map(|digit| format!("0x{digit:1<40}"));
    script(
        "ethers.mjs",
        &[
            &chains.url,
            &coin,
            "transfer",
            &own,
            &(500 * PRICE).to_string(),
        ],
    );
    script(
        "ethers.mjs",
        &[&chains.url, &coin, "setBlocked", &blocked, "true"],
    );

    // No other test listens on this address.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ops = format!("127.{}.{middle}.{low}:7790", high + 100);
    let identity = chains.init("gateway", "coins", &format!("ops.listen = {ops:?}"));
    enact(
        cluster,
        &words(&format!(
            "member admit {} --name Coins --role gateway",
            identity.split(':').next().unwrap()
        )),
    );

    let _deploying = chains.spawn(
        "coins",
        &format!(
            "vault --coin {coin} --price 0.14 --owner {ETHERS} --daily-limit 1000 --minimum 2"
        ),
    );
    chains.until("the vault is published", |status| {
        chains.finalize();
        status["terms"][0]["price"] == "0.14"
    });

    let daemon = chains.spawn("coins", "gateway run");
    let deposit = |amount| {
        chains.evm(&format!(
            "deposit {} --amount {amount} --evm-key {key}",
            alice.address
        ))
    };
    deposit(400);
    chains.until("the daemon reports", |status| {
        status["problems"] == json!([])
    });

    chains.reorganise();
    deposit(100);
    chains.finalize();
    chains.until("the deposit is credited", |_| {
        alice.balance(cluster, 1) == 1_000_000
    });

    let withdraw = |to: &str, amount| {
        alice.sends(
            cluster,
            &words(&format!(
                "evm withdraw {to} --amount {amount} --reference {amount}"
            )),
        )
    };

    // The withdrawal of a frozen holder is not paid, and does not hold up the later ones.
    drop(daemon);
    let victim = User::of_devnet(cluster, "merchant-1");
    victim.sends(
        cluster,
        &words(&format!(
            "evm withdraw {payee} --amount 7 --reference theft"
        )),
    );
    enact(cluster, &["member", "suspend", &victim.address]);
    let daemon = chains.spawn("coins", "gateway run");

    chains.until_state(&withdraw(&blocked, 5), "refunded");
    let backup = std::fs::read(cluster.path("coins/queue.json")).unwrap();
    chains.until_state(&withdraw(&payee, 10), "awaits_finality");

    chains.rpc("evm_setAutomine", json!([false]));
    let stuck = withdraw(&payee, 20);
    let mut versions = BTreeSet::new();
    let mut until_replaced = |count| {
        chains.until("the fees are raised", |_| {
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
    assert_eq!(chains.balance(&coin, &payee), 30 * PRICE);

    chains.reorganise();
    chains.rpc("anvil_dropAllTransactions", json!([]));
    chains.rpc("evm_setAutomine", json!([true]));
    assert_eq!(chains.balance(&coin, &payee), 10 * PRICE);

    cluster.write("coins/queue.json", &backup[..20]);
    let daemon = chains.spawn("coins", "gateway run");
    chains.until_state(&stuck, "awaits_finality");
    chains.finalize();
    let is_idle =
        |text: String| text.contains("wmall_evm_queued 0") && text.contains("wmall_evm_healthy 1");
    chains.until("the queue is empty", |_| {
        http_get(&ops, "/metrics").is_ok_and(is_idle)
    });
    assert_eq!(
        (chains.balance(&coin, &payee), alice.balance(cluster, 1)),
        (30 * PRICE, 699_700)
    );

    // After a chain is replaced by a successor, the vault may have paid out a withdrawal that the
    // new chain has no record of. Simulate this by having the vault's owner make such a payout.
    let vault = text(&chains.status()["vaults"][0]["address"]);
    let lost = wmall_evm::payout_id(&alice.id(), 30_000, &format!("{payee} 3"));
    let pay = format!("0x054f03d7{lost}{:0>64}{:064x}", &payee[2..], 30_000);
    chains.rpc(
        "eth_sendTransaction",
        json!([{ "from": ETHERS, "to": vault, "data": pay }]),
    );
    deposit(50);

    let until_reported = |parts: &[&str]| {
        chains.until(parts[0], |_| {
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

    chains.finalize();
    withdraw(&payee, 3);
    until_reported(&["set it to 0"]);
    assert_eq!(chains.balance(&coin, &payee), 33 * PRICE);
}
