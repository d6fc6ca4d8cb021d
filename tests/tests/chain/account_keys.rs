//! Accounts whose keys are encrypted or in a token, and tokens that behave like hardware.

use std::process::{Command, Output, Stdio};

use wmall_tests::softhsm::{self, SoftToken};
use wmall_tests::wmall_binary_path;

use super::assets::{User, assert_contains};
use super::points::start_chain_with_merchants;
use super::*;

/// A directory with a token, in which commands run.
struct Holder {
    directory: tempfile::TempDir,
    token: SoftToken,
    config: String,
}

impl Holder {
    fn new(config: String) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let token = SoftToken::create(directory.path());
        Self {
            directory,
            token,
            config,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap()
    }

    fn set_passphrase(&self, passphrase: &str) {
        std::fs::write(self.path("key-passphrase"), passphrase).unwrap();
    }

    fn try_run(&self, arguments: &str) -> Output {
        Command::new(wmall_binary_path())
            .args(arguments.split_whitespace())
            .current_dir(&self.directory)
            .envs(self.token.environment())
            .env("TOKEN_FAILURES", self.path("failures"))
            .env("WMALL_CONFIG", &self.config)
            .stdin(Stdio::null())
            .output()
            .unwrap()
    }

    #[track_caller]
    fn run(&self, arguments: &str) -> String {
        let output = self.try_run(arguments);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments}: {errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn assert_fails(&self, arguments: &str, reason: &str) {
        let output = self.try_run(arguments);
        assert!(!output.status.success(), "{arguments}");
        assert_contains(&String::from_utf8_lossy(&output.stderr), reason);
    }

    /// Returns a secret that is derived from the key, and that must outlive every rotation.
    fn member_secret(&self, key: &str) -> String {
        self.run(&format!("points secret --key {key} -O {key}.secret"));
        self.read(&format!("{key}.secret"))
    }

    fn address(&self, key: &str) -> String {
        let shown = self.run(&format!("chain key show {key}"));
        shown.split_whitespace().last().unwrap().into()
    }
}

fn in_token(module: &str) -> String {
    format!("--pkcs11-module {module} --pkcs11-token bank")
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn account_keeps_its_data_and_protection_through_rotations() {
    let cluster = &start_chain_with_merchants(&["1"]);
    let holder = Holder::new(cluster.config());
    let in_token = in_token(softhsm::MODULE);
    let operator = User::operator(cluster);
    std::fs::copy(
        User::from_devnet_account(cluster, "merchant-1").key,
        holder.path("plain"),
    )
    .unwrap();
    std::fs::write(holder.path("pin"), holder.read("key-passphrase")).unwrap();

    let seed = holder.read("plain").lines().nth(1).unwrap().to_string();
    let member_secret = holder.member_secret("plain");
    let address = holder.address("plain");
    holder.run("bucket create records");
    holder.run("private create records --bucket records --key plain");
    let mut records = vec![holder.run("private put records pin --key plain")];

    let mut check = |key: &str| {
        assert!(!holder.read(key).contains(&seed), "{key}");
        assert_eq!(holder.address(key), address);
        assert_eq!(holder.member_secret(key), member_secret);

        records.push(holder.run(&format!("private put records pin --key {key}")));
        for record in &records {
            let content = holder.run(&format!("private get records {record} -O - --key {key}"));
            assert_eq!(content, holder.read("pin"), "{key}");
        }
    };

    holder.set_passphrase("a long passphrase");
    holder.run("chain key rotate --key plain -O encrypted-1 --encrypt");
    holder.run("chain key rotate --key encrypted-1 -O encrypted-2");
    assert_contains(&holder.read("encrypted-2"), "ENCRYPTED PRIVATE KEY");
    check("encrypted-2");

    // The passphrase is not tried as a PIN. A repeated command finds its own result.
    let rotation = format!("chain key rotate --key encrypted-2 -O token-1 {in_token}");
    holder.assert_fails(&rotation, "--new-passphrase-file");
    holder.assert_fails(
        "chain key rotate --key encrypted-2 -O plain",
        "protected in another way",
    );
    for _ in 0..2 {
        holder.run(&format!("{rotation} --new-passphrase-file pin"));
    }

    holder.set_passphrase(&holder.read("pin"));
    check("token-1");
    holder.run("chain key rotate --key token-1 -O token-2");
    assert_contains(&holder.read("token-2"), "wmall pkcs11 key v1");
    check("token-2");
    holder.assert_fails(
        "chain key export token-2 backup --passphrase-file pin",
        "cannot leave its token",
    );

    // Each way to sign, also with two keys of one token in one command.
    holder.run(&format!("chain key new other {in_token}"));
    holder.run(&format!(
        "chain transfer {} 1000 --key {}",
        holder.address("other"),
        operator.key
    ));
    holder.run(&format!(
        "chain transfer {} 1 --key other --sponsor token-2",
        operator.address
    ));
    holder.run(&format!(
        "chain transfer {} 1 --key other --fee-payer {address} --draft payment",
        operator.address
    ));
    holder.run("chain draft sign payment --key token-2");
    holder.run("chain submit payment");
    holder.run("chain ingest pin --key token-2");
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn key_that_was_imported_into_a_token_is_adopted() {
    let cluster = &start_chain_with_merchants(&["1"]);
    let holder = Holder::new(cluster.config());
    let in_token = in_token(softhsm::MODULE);
    let shop = User::from_devnet_account(cluster, "merchant-1");
    std::fs::copy(&shop.key, holder.path("plain")).unwrap();

    let by_file = format!("chain key new by-file {in_token} --adopt plain");
    holder.assert_fails(&by_file, "does not have this key");
    holder.token.import(&holder.path("plain"));
    holder.run(&by_file);
    holder.run(&format!(
        "chain key new by-key {in_token} --adopt {}",
        shop.public_key
    ));

    assert_eq!(
        holder.member_secret("by-file"),
        holder.member_secret("plain")
    );
    for key in ["plain", "by-file"] {
        holder.run(&format!("mall secret --key {key} -O {key}.addresses"));
    }
    assert_eq!(
        holder.read("by-file.addresses"),
        holder.read("plain.addresses")
    );
    for key in ["by-file", "by-key"] {
        assert_eq!(holder.address(key), shop.address);
        holder.run(&format!("chain ingest {key} --key {key}"));
    }
}

#[test]
#[ignore = "test-all: needs SoftHSM"]
fn hardware_token_is_found_and_never_locked() {
    let holder = Holder::new("unused.toml".into());
    let module = holder
        .token
        .build_hardware_double(std::time::Duration::ZERO);
    holder.run(&format!(
        "chain key new key {}",
        in_token(module.to_str().unwrap())
    ));
    let sign = format!(
        "explorer sign http://localhost/login#{} --key key",
        "0".repeat(32)
    );
    let pin = holder.read("key-passphrase");

    for (wrong_pin, reason) in [
        ("1", "rejects the PIN"),
        ("nethsm", "the PIN is wrong, or"),
        ("0000", "rejects the PIN"),
        ("0000", "rejects the PIN"),
        ("0000", "one attempt left"),
    ] {
        holder.set_passphrase(wrong_pin);
        holder.assert_fails(&sign, reason);
    }
    assert_eq!(holder.read("failures"), "xx");

    // A key file of release 0.4.0 has no serial number.
    let text = holder.read("key");
    let lines = text.lines().filter(|line| !line.starts_with("serial"));
    std::fs::write(holder.path("key"), Vec::from_iter(lines).join("\n")).unwrap();
    std::fs::remove_file(holder.path("failures")).unwrap();
    holder.set_passphrase(&pin);
    for _ in 0..8 {
        holder.token.add_twin();
        holder.run(&sign);
    }
    let generation = format!("chain key new other {}", in_token(softhsm::MODULE));
    holder.assert_fails(&generation, "several tokens have the label");

    // The key's own token is unplugged, and another with its label is present.
    std::fs::write(holder.path("key"), text).unwrap();
    SoftToken::create(holder.directory.path());
    holder.set_passphrase("0000");
    holder.assert_fails(&sign, "is absent");
    assert!(!holder.path("failures").exists());
}
