//! Logs on stderr: for people, or as JSON lines for machines.

mod format;
mod json;
mod repeats;

use std::io::IsTerminal;
use std::sync::OnceLock;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize};
use tracing_subscriber::filter::FilterExt;
use tracing_subscriber::layer::{Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, registry, reload};
pub use wmall_traces::TracesConfig;

pub use format::LogFormat;
use json::JsonLines;
pub use json::LogLine;
use repeats::Repeats;

use crate::live;
use crate::report::KeptLog;

/// The `[log]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// How lines look.
    pub format: LogFormat,
    /// The filter, as `tracing-subscriber` reads it: `info`, or `wmall_data_node=debug,info`.
    #[serde(deserialize_with = "checked_filter")]
    pub filter: String,
}

/// Refuses a filter that makes no sense where it is read, so that the error has its line.
fn checked_filter<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    EnvFilter::try_new(&text)
        .map_err(|error| D::Error::custom(format!("{text:?} is not a valid log filter: {error}")))?;
    Ok(text)
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { format: LogFormat::default(), filter: "info,openraft=warn,lsm_tree=warn".into() }
    }
}

/// The variable whose filter counts in place of the file's.
const VARIABLE: &str = "WMALL_LOG";

/// The filter of this process, which can be changed.
static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts the log of a command, and the collection of its traces where the environment names a collector.
pub fn init(config: &LogConfig) {
    start(config, None, "client", "client");
}

/// Starts the log of a node and the collection of its traces. Lines for machines and spans have its role and
/// its name. A second start, as in a process that runs several nodes, changes nothing.
pub fn init_node(config: &LogConfig, traces: &TracesConfig, role: &str, name: &str) {
    start(config, Some(traces), role, name);
}

fn start(config: &LogConfig, traces: Option<&TracesConfig>, role: &str, name: &str) {
    let filter = EnvFilter::try_from_env(VARIABLE)
        .or_else(|_| EnvFilter::try_new(&config.filter))
        .unwrap_or_else(|_| EnvFilter::new("info"));
    let (filter, handle) = reload::Layer::new(filter);
    let json = JsonLines { role: role.to_string(), node: name.to_string() };
    let json = (config.format == LogFormat::Json).then_some(json);
    let filter = filter.and(Repeats::new(json.clone()));
    let lines = fmt::layer().with_writer(KeptLog::new()).with_ansi(std::io::stderr().is_terminal());
    let lines = match json {
        None => lines.boxed(),
        Some(json) => lines.event_format(json).boxed(),
    };
    let spans = wmall_traces::layer(name, traces);
    let started = registry().with(lines.with_filter(filter)).with(spans).try_init();
    if started.is_ok() {
        // It is set once.
        let _ = FILTER.set(handle);
        // The environment lies over the file, but not over an operator's word.
        let (file, over) = (config.filter.clone(), std::env::var(VARIABLE).ok());
        live::offer("log", &["filter"], config, move |new: &LogConfig| match &over {
            Some(over) if new.filter == file => set_filter(over),
            _ => set_filter(&new.filter),
        });
        if let Some(traces) = traces {
            live::offer("traces", &["collector", "share"], traces, wmall_traces::collect);
        }
    }
}

/// Has another filter count from now on. The error says what is wrong with it.
fn set_filter(filter: &str) -> Result<(), String> {
    let filter = EnvFilter::try_new(filter).map_err(|error| error.to_string())?;
    let handle = FILTER.get().ok_or("logging was not initialized by this process")?;
    handle.reload(filter).map_err(|error| error.to_string())
}
