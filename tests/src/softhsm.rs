//! A SoftHSM token in a directory of its own.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use wmall_chain_api::{Hex, KeyFile};

/// Debian's build of the PKCS#11 library.
pub const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
const PIN: &str = "4711";
/// What precedes the secret in the PKCS#8 encoding of an Ed25519 key (RFC 8410).
const PKCS8_PREFIX: [u8; 16] = *b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// A token with the label `bank`.
pub struct SoftToken {
    directory: PathBuf,
}

impl SoftToken {
    /// Creates an empty token in `directory`, with SoftHSM's settings in the file `softhsm.conf` and
    /// the PIN in the file `key-passphrase`.
    pub fn create(directory: &Path) -> Self {
        let tokens = directory.join("tokens");
        let _ = std::fs::remove_dir_all(&tokens);
        std::fs::create_dir_all(&tokens).unwrap();

        let settings = format!("directories.tokendir = {}\n", tokens.display());
        std::fs::write(directory.join("softhsm.conf"), settings).unwrap();
        std::fs::write(directory.join("key-passphrase"), format!("{PIN}\n")).unwrap();

        let token = Self {
            directory: directory.into(),
        };
        token.add_twin();
        token
    }

    /// Adds an empty token with the same label and PIN.
    pub fn add_twin(&self) {
        self.run_util(&["--init-token", "--free", "--label", "bank", "--so-pin", PIN]);
    }

    /// Compiles `token_double.c`, and returns the library's path.
    pub fn build_hardware_double(&self, sign_delay: Duration) -> PathBuf {
        let library = self.directory.join("double.so");
        let mut compiler = Command::new("cc");
        compiler
            .arg(format!("-DSIGN_DELAY_MS={}", sign_delay.as_millis()))
            .args(["-shared", "-fPIC", &format!("-DSOFTHSM={MODULE:?}"), "-o"])
            .arg(&library)
            .arg(crate::repository_root().join("tests/src/token_double.c"))
            .arg("-ldl");

        assert!(compiler.status().unwrap().success());
        library
    }

    /// Returns the variables through which `wmall` finds the token, and the PIN as a systemd credential.
    pub fn environment(&self) -> [(&'static str, PathBuf); 2] {
        [
            ("SOFTHSM2_CONF", self.directory.join("softhsm.conf")),
            ("CREDENTIALS_DIRECTORY", self.directory.clone()),
        ]
    }

    fn run_util(&self, arguments: &[&str]) {
        let mut command = Command::new("softhsm2-util");
        command.args(arguments).args(["--pin", PIN]);
        let output = command.envs(self.environment()).output();

        let output = output.expect("softhsm2-util is missing; install softhsm2");
        assert!(output.status.success(), "{output:?}");
    }

    /// Copies a key into the token. Returns the text of a key file that names the copy.
    pub fn import(&self, key_file: &Path) -> String {
        let key = KeyFile::load(key_file).unwrap();
        let public = Hex(key.public()).to_string();
        let [der, pem] = ["import.der", "import.pem"].map(|name| self.directory.join(name));

        std::fs::write(&der, [&PKCS8_PREFIX[..], &key.seed()].concat()).unwrap();
        let mut convert = Command::new("openssl");
        convert.args(["pkey", "-inform", "DER", "-in"]).arg(&der);
        assert!(convert.arg("-out").arg(&pem).status().unwrap().success());

        let target = ["--token", "bank", "--label", "key", "--id", &public];
        self.run_util(&[&["--import", pem.to_str().unwrap()], &target[..]].concat());

        format!(
            "wmall pkcs11 key v1\npublic_key = '{public}'\nid = '{public}'\n[token]\nmodule = '{MODULE}'\nlabel = 'bank'\n"
        )
    }

    /// Plugs the token in, or unplugs it.
    pub fn set_present(&self, is_present: bool) {
        let mut names = ["tokens", "unplugged"].map(|name| self.directory.join(name));
        names.rotate_left(is_present.into());
        std::fs::rename(&names[0], &names[1]).unwrap();
    }
}
