//! A chain whose validators and council keep their keys in SoftHSM, or in encrypted files.

use std::process::{Command, Output, Stdio};

use wmall_tests::anvil::KillOnDrop;
use wmall_tests::wmall_binary_path;

use super::assets::assert_contains;
use super::*;

const SOFTHSM_MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
/// The first two validators use tokens, and the third an encrypted file.
const NODES: [&str; 4] = ["one", "two", "three", "four"];

struct Machines(tempfile::TempDir);

impl Machines {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Gives a machine a token, and the systemd credential with its PIN.
    fn install(&self, machine: &str) {
        let home = self.path(machine);
        std::fs::create_dir_all(home.join("tokens")).unwrap();
        std::fs::write(home.join("key-passphrase"), "4711\n").unwrap();
        let settings = format!("directories.tokendir = {}/tokens\n", home.display());
        std::fs::write(home.join("softhsm.conf"), settings).unwrap();

        let mut init = self.command(
            machine,
            "softhsm2-util",
            "--init-token --free --label bank --pin 4711 --so-pin 0815",
        );
        assert!(init.output().unwrap().status.success());
    }

    fn command(&self, machine: &str, program: impl AsRef<Path>, arguments: &str) -> Command {
        let mut command = Command::new(program.as_ref());
        command
            .args(arguments.split_whitespace())
            .current_dir(&self.0)
            .env("SOFTHSM2_CONF", self.path(machine).join("softhsm.conf"))
            .env("CREDENTIALS_DIRECTORY", self.path(machine))
            .env("WMALL_CONFIG", "client.toml")
            .stdin(Stdio::null());
        command
    }

    fn try_run(&self, machine: &str, arguments: &str) -> Output {
        self.command(machine, wmall_binary_path(), arguments)
            .output()
            .unwrap()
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
        KillOnDrop(
            self.command(machine, wmall_binary_path(), arguments)
                .spawn()
                .unwrap(),
        )
    }

    fn start(&self, node: &str) -> KillOnDrop {
        self.spawn(
            node,
            &format!("--config {node}/validator.toml validator run"),
        )
    }

    fn set_token_present(&self, machine: &str, is_present: bool) {
        let mut names = ["tokens", "unplugged"].map(|name| self.path(machine).join(name));
        names.rotate_left(is_present.into());
        std::fs::rename(&names[0], &names[1]).unwrap();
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
    let in_token = format!("--pkcs11-module {SOFTHSM_MODULE} --pkcs11-token bank");
    machines.install("council");
    machines.run("council", &format!("chain key new council/key {in_token}"));
    let council = machines.json("chain key show council/key")["public_key"].clone();
    machines.run(
        "council",
        &format!(
            "chain genesis new --dir genesis --council {}",
            council.as_str().unwrap()
        ),
    );

    let mut addresses = Vec::new();
    for (node, protection) in NODES
        .into_iter()
        .zip([&in_token, &in_token, "--encrypt", ""])
    {
        let [listen, rpc] = [(); 2].map(|()| wmall_runtime::ports::free().unwrap());
        let config = format!(
            "name = '{node}'\nlisten = '{listen}'\ngenesis = '../genesis'\n[rpc]\nlisten = '{rpc}'\nindex_blocks = 1000\n"
        );
        machines.install(node);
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
fn validators_wait_for_absent_tokens_and_never_vote_twice() {
    let machines = &Machines(tempfile::tempdir().unwrap());
    found_chain(machines);
    let key_file =
        |node: &str| std::fs::read_to_string(machines.path(node).join("validator.key")).unwrap();
    assert_contains(&key_file("one"), "wmall pkcs11 key v1");
    assert_contains(&key_file("three"), "ENCRYPTED PRIVATE KEY");

    let [mut one, _two, _three, _four] = NODES.map(|node| machines.start(node));
    machines.wait_for_states(&["active"; 4]);
    machines.sign_decision();

    // An idle validator notices that its token is gone.
    machines.set_token_present("one", false);
    machines.wait_for_states(&["keyless", "active", "active", "active"]);
    let health = machines.json("health").to_string();
    assert_contains(&health, "VALIDATOR_KEY_UNAVAILABLE");
    assert_contains(&health, "CHAIN_AT_RISK");

    // Without two tokens there is no quorum, and the decision waits.
    machines.set_token_present("two", false);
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

    machines.set_token_present("one", true);
    machines.set_token_present("two", true);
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
