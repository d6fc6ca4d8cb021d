//! A chain whose validators and council keep their keys in SoftHSM, or in encrypted files.

use std::process::{Command, Output, Stdio};

use wmall_tests::anvil::KillOnDrop;
use wmall_tests::softhsm::{self, SoftToken};
use wmall_tests::wmall_binary_path;

use super::assets::assert_contains;
use super::*;

/// The first two validators use tokens, of which the second is slow, and the third an encrypted file.
const NODES: [&str; 4] = ["one", "two", "three", "four"];

/// A directory with a subdirectory and a token for each node, and for the council.
struct Machines {
    directory: tempfile::TempDir,
    tokens: std::collections::BTreeMap<&'static str, SoftToken>,
}

impl Machines {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let names = NODES.into_iter().chain(["council"]);
        let tokens = names.map(|name| (name, SoftToken::create(&directory.path().join(name))));

        Self {
            tokens: tokens.collect(),
            directory,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn command(&self, machine: &str, arguments: &str) -> Command {
        let mut command = Command::new(wmall_binary_path());
        command
            .args(arguments.split_whitespace())
            .current_dir(&self.directory)
            .envs(self.tokens[machine].environment())
            .env("WMALL_CONFIG", "client.toml")
            .stdin(Stdio::null());
        command
    }

    fn try_run(&self, machine: &str, arguments: &str) -> Output {
        self.command(machine, arguments).output().unwrap()
    }

    #[track_caller]
    fn run(&self, machine: &str, arguments: &str) -> String {
        let Output {
            status,
            stdout,
            stderr,
        } = self.try_run(machine, arguments);
        assert!(
            status.success(),
            "{arguments}: {}",
            String::from_utf8_lossy(&stderr)
        );
        String::from_utf8(stdout).unwrap()
    }

    fn json(&self, arguments: &str) -> Value {
        let output = self.try_run("council", &format!("-o json {arguments}"));
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn spawn(&self, machine: &str, arguments: &str) -> KillOnDrop {
        KillOnDrop(self.command(machine, arguments).spawn().unwrap())
    }

    fn start(&self, node: &str) -> KillOnDrop {
        self.spawn(
            node,
            &format!("--config {node}/validator.toml validator run"),
        )
    }

    /// Waits until the first validators have these states.
    fn wait_for_states(&self, expected: &[&str]) {
        wait_until(&expected.join(" "), WAIT_TIMEOUT, || {
            let status = self.json("chain status");
            (0..expected.len()).all(|index| status["validators"][index]["state"] == expected[index])
        });
    }

    /// Drafts and signs a decision that starts a new epoch.
    fn sign_decision(&self) {
        self.run("council", "chain council seats --out decision");
        self.run("council", "chain council sign --key council/key decision");
    }
}

/// Creates the genesis and the validators' directories.
fn found_chain(machines: &Machines) {
    let in_token = format!("--pkcs11-module {} --pkcs11-token bank", softhsm::MODULE);
    machines.run("council", &format!("chain key new council/key {in_token}"));
    let council = machines.json("chain key show council/key")["public_key"].clone();
    machines.run(
        "council",
        &format!(
            "chain genesis new --dir genesis --council {}",
            council.as_str().unwrap()
        ),
    );

    let slow_module = machines.tokens["two"].build_hardware_double(Duration::from_millis(100));
    let in_slow_token = in_token.replace(softhsm::MODULE, slow_module.to_str().unwrap());

    let mut addresses = Vec::new();
    for (node, protection) in NODES
        .into_iter()
        .zip([&in_token, &in_slow_token, "--encrypt", ""])
    {
        let [listen, rpc] = [(); 2].map(|()| wmall_runtime::ports::free().unwrap());
        let config = format!(
            "name = '{node}'\nlisten = '{listen}'\ngenesis = '../genesis'\n[rpc]\nlisten = '{rpc}'\nindex_blocks = 1000\n"
        );
        std::fs::write(machines.path(node).join("validator.toml"), config).unwrap();

        machines.run(
            node,
            &format!("--config {node}/validator.toml validator init {protection}"),
        );
        machines.run(
            node,
            &format!(
                "chain genesis add --dir genesis --key {node}/validator.key --address {listen}"
            ),
        );
        addresses.push(rpc.to_string());
    }

    let client = format!("[chain]\ngenesis = 'genesis'\nvalidators = {addresses:?}\n");
    std::fs::write(machines.path("client.toml"), client).unwrap();
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn revoked_name_gets_no_new_token_however_its_line_is_spaced() {
    let machines = &Machines::new();
    found_chain(machines);
    let config = machines.path("one/validator.toml");
    let access = "[rpc.access]\ntokens = 'rpc-tokens'\n";
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + access).unwrap();

    let tokens = machines.path("one/rpc-tokens");
    let typed = " revoked \t shop\r\n";
    std::fs::write(&tokens, typed).unwrap();
    let validator = |arguments| format!("--config one/validator.toml validator {arguments}");

    machines.run("one", &validator("token till"));
    machines.run("one", &validator("revoke till"));
    machines.run("one", &validator("revoke shop"));
    assert_eq!(
        std::fs::read_to_string(&tokens).unwrap(),
        format!("{typed}revoked till\n")
    );

    for arguments in ["token shop", "token till"] {
        let refused = machines.try_run("one", &validator(arguments));
        assert!(refused.stdout.is_empty());
        assert_contains(&String::from_utf8_lossy(&refused.stderr), "is revoked");
    }
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn validators_wait_for_absent_tokens_and_never_vote_twice() {
    let machines = &Machines::new();
    found_chain(machines);
    let key_file =
        |node: &str| std::fs::read_to_string(machines.path(node).join("validator.key")).unwrap();
    assert_contains(&key_file("one"), "wmall pkcs11 key v1");
    assert_contains(&key_file("three"), "ENCRYPTED PRIVATE KEY");

    let [mut one, _two, _three, _four] = NODES.map(|node| machines.start(node));
    machines.wait_for_states(&["active"; 4]);
    machines.sign_decision();

    // An idle validator notices that its token is gone.
    machines.tokens["one"].set_present(false);
    // A probe that has just succeeded is not repeated.
    std::thread::sleep(Duration::from_millis(300));
    let verdict = machines.try_run("council", "node ok-to-stop four");
    assert_eq!(verdict.status.code(), Some(5), "{verdict:?}");
    machines.wait_for_states(&["keyless", "active", "active", "active"]);
    let health = machines.json("health").to_string();
    assert_contains(&health, "VALIDATOR_KEY_UNAVAILABLE");
    assert_contains(&health, "CHAIN_AT_RISK");

    // Without two tokens there is no quorum, and the decision waits.
    machines.tokens["two"].set_present(false);
    machines.wait_for_states(&["keyless"; 2]);
    let mut submitting = machines.spawn("council", "--timeout 3m chain submit decision");
    wait_until("the decision is pending", WAIT_TIMEOUT, || {
        let status = machines.json("chain status");
        (0..4).any(|index| status["validators"][index]["stalled_ms"].as_u64() > Some(2000))
    });
    assert_contains(
        &machines.json("health").to_string(),
        "key unavailable: one, two",
    );

    // A validator that waits for a signature stops cleanly, and starts without its token.
    let pid = rustix::process::Pid::from_child(&one.0);
    rustix::process::kill_process(pid, Signal::TERM).unwrap();
    wait_until("it stops", WAIT_TIMEOUT, || {
        one.0.try_wait().unwrap().is_some()
    });
    assert!(one.0.wait().unwrap().success());
    let _one = machines.start("one");
    machines.wait_for_states(&["keyless"; 2]);

    machines.tokens["one"].set_present(true);
    machines.tokens["two"].set_present(true);
    assert!(submitting.0.wait().unwrap().success());
    wait_until("all vote in the next epoch", WAIT_TIMEOUT, || {
        let status = machines.json("chain status");
        (0..4).all(|index| {
            let validator = &status["validators"][index];
            is_active(validator) && validator["epoch"] == 1
        })
    });
    assert_eq!(
        machines.json("chain history --topic equivocation"),
        serde_json::json!([])
    );

    std::fs::write(machines.path("one/key-passphrase"), "1234").unwrap();
    let checked = machines.try_run("one", "--config one/validator.toml validator check-config");
    assert_contains(&String::from_utf8_lossy(&checked.stderr), "rejects the PIN");

    // A wrong PIN signs nothing.
    machines.run("council", "chain council seats --out decision");
    let unsigned = std::fs::read(machines.path("decision")).unwrap();
    std::fs::write(machines.path("council/key-passphrase"), "1234").unwrap();
    let rejected = machines.try_run("council", "chain council sign --key council/key decision");
    assert_contains(
        &String::from_utf8_lossy(&rejected.stderr),
        "rejects the PIN",
    );
    assert_eq!(std::fs::read(machines.path("decision")).unwrap(), unsigned);
}
