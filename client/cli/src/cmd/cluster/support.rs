//! `wmall support`: collects the diagnostics needed for remote troubleshooting into one file.

use std::path::Path;

use clap::Subcommand;
use serde::Serialize;
use serde_json::json;
use wmall_proto::Address;
use wmall_proto::health::health;
use wmall_runtime::OutFile;

use super::events::fetch_latest_events;
use crate::cmd::context::Context;
use crate::exit::Failure;
use crate::output::line;

#[derive(Debug, Subcommand)]
pub(crate) enum SupportCommand {
    /// Write the cluster's diagnostics to a tar archive.
    ///
    /// The archive contains the cluster status, the state of each validator, and the settings, metrics and
    /// recent log lines of every node. It contains no keys and no user files, but review it before you send
    /// it.
    Bundle {
        /// Tar archive to write.
        file: std::path::PathBuf,
    },
}

/// Number of recent events included in a bundle.
const MAX_EVENTS_IN_BUNDLE: usize = 1000;

/// A support bundle that is being assembled in memory.
struct SupportBundle {
    tar: tar::Builder<Vec<u8>>,
    /// Parts that could not be collected, each with the reason.
    missing: Vec<String>,
}

impl SupportBundle {
    fn add(&mut self, name: &str, bytes: &[u8]) -> Result<(), Failure> {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(wmall_runtime::clock::now_ms() / 1000);

        let added = self
            .tar
            .append_data(&mut header, format!("wmall-support/{name}"), bytes);
        added.map_err(|e| Failure::local("cannot assemble the bundle", &e))
    }

    /// Adds the settings, metrics and log of a process, or records why they are missing.
    fn add_report<E: std::fmt::Display>(
        &mut self,
        process: &str,
        parts: Result<[String; 3], E>,
    ) -> Result<(), Failure> {
        match parts {
            Ok(parts) => {
                let names = ["settings.toml", "metrics.txt", "log.txt"].into_iter();
                let mut all = names.zip(&parts);
                all.try_for_each(|(name, text)| {
                    self.add(&format!("{process}/{name}"), text.as_bytes())
                })
            }
            Err(error) => {
                self.missing.push(format!("{process}: {error}"));
                Ok(())
            }
        }
    }

    /// Adds a response as JSON, or records why it is missing.
    fn add_json<T: Serialize, E: std::fmt::Display>(
        &mut self,
        name: &str,
        response: Result<T, E>,
    ) -> Result<(), Failure> {
        match response {
            Ok(value) => {
                let text = serde_json::to_vec_pretty(&value);
                self.add(name, &text.map_err(|e| Failure::local(name, &e))?)
            }
            Err(error) => {
                self.missing.push(format!("{name}: {error}"));
                Ok(())
            }
        }
    }
}

/// Writes the bundle. Parts that cannot be collected are listed in `about.json` and do not fail the command.
pub(crate) async fn write_support_bundle(context: &Context, path: &Path) -> Result<(), Failure> {
    // Do not require a connection: a bundle is needed most when the cluster does not respond.
    let store = context.open_store_client().await?;
    let mut bundle = SupportBundle {
        tar: tar::Builder::new(Vec::new()),
        missing: Vec::new(),
    };

    let (status, events, jobs, layout) = tokio::join!(
        store.status(),
        fetch_latest_events(&store, MAX_EVENTS_IN_BUNDLE),
        store.jobs(),
        store.layout()
    );
    bundle.add_json("health.json", status.as_ref().map(health))?;
    bundle.add_json("status.json", status)?;
    bundle.add_json("events.json", events.map(|latest| latest.lines))?;
    bundle.add_json("jobs.json", jobs)?;
    bundle.add_json("layout.json", layout)?;

    for (node, report) in store.reports(|_| true).await {
        bundle.add_report(
            &node,
            report.map(|report| [report.settings, report.metrics, report.log]),
        )?;
    }
    store.close().await;

    if let Some(chain) = context.validators()? {
        let (statuses, reports) = tokio::join!(chain.statuses(), chain.reports());
        let entry_name =
            |validator: &Address| format!("validators/{}", validator.to_string().replace(':', "-"));
        for (validator, status) in statuses {
            bundle.add_json(&format!("{}.json", entry_name(&validator)), status)?;
        }
        for (validator, report) in reports {
            let parts = report.map(|report| [report.settings, report.metrics, report.log]);
            bundle.add_report(&entry_name(&validator), parts)?;
        }
    }

    let missing = std::mem::take(&mut bundle.missing);
    let about = json!({ "client": env!("CARGO_PKG_VERSION"), "missing": missing });
    bundle.add("about.json", about.to_string().as_bytes())?;

    let failed = |e: std::io::Error| Failure::local(path.display(), &e);
    let bytes = bundle.tar.into_inner().map_err(failed)?;
    let written = OutFile::create(path).and_then(|mut out| {
        std::io::Write::write_all(out.file(), &bytes)?;
        out.publish()
    });
    written.map_err(failed)?;

    missing.iter().for_each(|what| eprintln!("missing: {what}"));
    line(&path.display().to_string())
}
