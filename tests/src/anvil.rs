//! An EVM node on loopback. `make sdk-tools` installs it.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use crate::repository_root;

/// A process that is killed on drop.
pub struct KillOnDrop(pub Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Starts anvil, and returns its URL. It mines a block for each transaction, and a block is final 16 blocks later.
pub fn start() -> (KillOnDrop, String) {
    let mut anvil =
        Command::new(repository_root().join("client/contracts/node_modules/.bin/anvil"));
    anvil
        .args([
            "--host",
            "127.0.0.1",
            "--port",
            "0",
            "--slots-in-an-epoch",
            "8",
        ])
        .stdout(Stdio::piped());
    let mut anvil = KillOnDrop(anvil.spawn().expect("`make sdk-tools` installs anvil"));

    let mut lines = BufReader::new(anvil.0.stdout.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let url = lines
        .find_map(|line| Some(format!("http://{}", line.strip_prefix("Listening on ")?)))
        .unwrap();

    // Keep draining stdout, so that anvil never blocks on a full pipe.
    std::thread::spawn(|| lines.count());
    (anvil, url)
}

/// Starts a provider with seeded faults in front of anvil, and returns its URL. `WMALL_SEED` chooses
/// other faults.
pub fn start_faulty_provider(anvil_url: &str) -> (KillOnDrop, String) {
    let seed = std::env::var("WMALL_SEED").unwrap_or("1".into());
    let mut node = Command::new("node");
    node.arg(repository_root().join("client/contracts/test/provider.mjs"))
        .args([anvil_url, &seed])
        .stdout(Stdio::piped());
    let mut provider = KillOnDrop(node.spawn().expect("`make sdk-tools` installs Node.js"));

    let mut lines = BufReader::new(provider.0.stdout.take().unwrap()).lines();
    let url = lines.next().unwrap().unwrap();
    (provider, url)
}
