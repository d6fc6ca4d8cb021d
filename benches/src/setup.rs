//! What every benchmark is given: the program, a directory and a runtime.

use std::path::PathBuf;

use anyhow::Result;
use tokio::runtime::Runtime;
use wmall_devnet::{Devnet, UpOptions};

use crate::machine::benchmark_ip_address;
use crate::report::Report;

/// A benchmark's name, and the function that runs it.
pub(crate) type Benchmark = (&'static str, fn(&Setup, &mut Report) -> Result<()>);

pub(crate) struct Setup {
    /// The `wmall` that the nodes run.
    pub(crate) binary: PathBuf,
    /// An empty directory, which is deleted afterwards.
    pub(crate) directory: PathBuf,
    pub(crate) runtime: Runtime,
}

impl Setup {
    /// Starts a devnet whose default options `adjust` has changed, runs `measure`, and removes the devnet.
    pub(crate) fn on_devnet(
        &self,
        adjust: impl FnOnce(&mut UpOptions),
        measure: impl AsyncFnOnce(&mut Devnet) -> Result<()>,
    ) -> Result<()> {
        let mut options = UpOptions {
            detach: false,
            ip: benchmark_ip_address(),
            ..UpOptions::default()
        };
        adjust(&mut options);

        self.runtime.block_on(async {
            let mut devnet =
                Devnet::up(&self.directory.join("net"), &self.binary, &options).await?;
            let measured = measure(&mut devnet).await;
            devnet.down()?;
            measured
        })
    }
}
