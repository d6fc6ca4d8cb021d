//! Chooses the client configuration for test commands on a production-style devnet. A command that
//! signs with an account's key runs with that account's own least-privileged token instead of the
//! operator's.

use std::sync::Mutex;

use wmall_chain_api::KeyFile;

use crate::Cluster;

impl Cluster {
    /// Creates a symlink `accounts/NAME.key` to each `parties/NAME/account.key`, so that tests find
    /// keys at the same paths in a production-style devnet as in a plain one.
    pub(crate) fn link_party_keys(&self) {
        for party in self
            .devnet_dir()
            .join("parties")
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
        {
            let accounts = self.devnet_dir().join("accounts");
            std::fs::create_dir_all(&accounts).unwrap();
            std::os::unix::fs::symlink(
                party.path().join("account.key"),
                accounts.join(party.file_name()).with_extension("key"),
            )
            .unwrap();
        }
    }

    /// Returns the configuration of the party whose `--key` is among `args`, or else the operator's.
    pub fn signer_config(&self, args: &[&str]) -> String {
        static ADD_PARTY_LOCK: Mutex<()> = Mutex::new(());

        let parties = self.devnet_dir().join("parties");
        let file = args
            .iter()
            .skip_while(|arg| **arg != "--key")
            .nth(1)
            .filter(|_| parties.exists());
        let Some((file, key)) =
            file.and_then(|file| Some((file, KeyFile::load(file.as_ref()).ok()?)))
        else {
            return self.config();
        };

        let name = format!("{:.24}", key.account().address());
        let config = parties.join(&name).join("client.toml");
        let _guard = ADD_PARTY_LOCK.lock().unwrap();
        if !config.exists() {
            let is_staff = ["till", "finance", "arbiter", "operator"]
                .iter()
                .any(|role| file.contains(role));
            let role: &[&str] = if is_staff { &["--staff"] } else { &[] };
            self.run(
                &[
                    &[
                        "devnet",
                        "party",
                        &name,
                        "--dir",
                        &self.devnet_dir_arg(),
                        "--account",
                        file,
                    ],
                    role,
                ]
                .concat(),
            );
        }

        config.display().to_string()
    }
}
