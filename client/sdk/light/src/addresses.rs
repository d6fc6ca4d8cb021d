//! The RPC addresses that a client knows: those of its configuration, and those that it has learnt from the chain.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use wmall_base::OutFile;
use wmall_chain_base::Hex;
use wmall_ledger::Genesis;
use wmall_proto::Address;
use wmall_rbft::PublicKey;

/// By default, a validator's RPC port is this much above its port for peers.
const RPC_PORT_OFFSET: u16 = 1000;

pub(crate) fn rpc_address(peer_address: &str, rpc_port: Option<u16>) -> Option<Address> {
    let (host, port) = peer_address.rsplit_once(':')?;
    let port = rpc_port.or_else(|| port.parse::<u16>().ok()?.checked_add(RPC_PORT_OFFSET))?;
    format!("{host}:{port}").parse().ok()
}

pub(crate) struct AddressBook {
    pub(crate) configured: Vec<Address>,
    /// `None` if the client uses only the configured addresses.
    learnt: Option<BTreeMap<PublicKey, Address>>,
    /// The epoch and the time at which the client last tried to fetch the validators' addresses.
    refreshed: Option<(u64, SystemTime)>,
    file: Option<PathBuf>,
}

impl AddressBook {
    pub(crate) fn new(configured: Vec<Address>, genesis: &Genesis, learns: bool) -> Self {
        let founders = genesis.validators.iter().filter(|_| configured.is_empty());
        let founders = founders
            .filter_map(|founder| Some((founder.key, rpc_address(&founder.address, None)?)));
        Self {
            learnt: learns.then(|| founders.collect()),
            configured,
            refreshed: None,
            file: None,
        }
    }

    pub(crate) fn addresses(&self) -> Vec<Address> {
        let learnt = self.learnt.iter().flat_map(BTreeMap::values);
        let further = learnt.filter(|address| !self.configured.contains(address));
        self.configured.iter().chain(further).cloned().collect()
    }

    /// Reads what an earlier process has learnt: the epoch on the first line, then a key and an address on each.
    pub(crate) fn load(&mut self, file: PathBuf) {
        let read = || {
            let text = std::fs::read_to_string(&file).ok()?;
            let saved_at = std::fs::metadata(&file).ok()?.modified().ok()?;
            let mut lines = text.lines();
            let epoch = lines.next()?.parse().ok()?;

            let entry = |line: &str| {
                let (key, address) = line.split_once(' ')?;
                Some((key.parse::<Hex>().ok()?.0, address.parse().ok()?))
            };
            Some((lines.map(entry).collect::<Option<_>>()?, (epoch, saved_at)))
        };

        if self.learnt.is_some()
            && let Some((learnt, refreshed)) = read()
        {
            self.learnt = Some(learnt);
            self.refreshed = Some(refreshed);
        }
        self.file = Some(file);
    }

    /// Completes a refresh.
    pub(crate) fn set_learnt(&mut self, epoch: u64, learnt: BTreeMap<PublicKey, Address>) {
        self.learnt = Some(learnt);
        self.refreshed = Some((epoch, SystemTime::now()));
        if let Err(error) = self.save(epoch) {
            tracing::debug!(%error, "cannot record the validators' addresses");
        }
    }

    fn save(&self, epoch: u64) -> std::io::Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let mut out = OutFile::create(file)?;
        writeln!(out.file(), "{epoch}")?;
        for (key, address) in self.learnt.iter().flatten() {
            writeln!(out.file(), "{} {address}", Hex(*key))?;
        }
        out.publish()
    }

    /// Returns the learnt addresses if they are due for a refresh, which the caller then performs.
    pub(crate) fn start_refresh(
        &mut self,
        epoch: u64,
        max_age: Duration,
    ) -> Option<BTreeMap<PublicKey, Address>> {
        let is_recent = |(of, at): (u64, SystemTime)| {
            of == epoch && at.elapsed().is_ok_and(|age| age < max_age)
        };
        let learnt = self
            .learnt
            .clone()
            .filter(|_| !self.refreshed.is_some_and(is_recent))?;
        self.refreshed = Some((epoch, SystemTime::now()));
        Some(learnt)
    }
}
