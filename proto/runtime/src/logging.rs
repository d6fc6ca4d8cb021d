//! Logging to stderr, as human-readable text or as JSON lines.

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
use repeats::LogRateLimiter;

use crate::live;
use crate::report::LogTailWriter;

/// The `[log]` section.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogConfig {
    /// Output format: human-readable text or JSON.
    pub format: LogFormat,
    /// Log filter in `tracing-subscriber` syntax, such as `info` or `wmall_data_node=debug,info`.
    #[serde(deserialize_with = "checked_filter")]
    pub filter: String,
}

/// Validates the filter during deserialization, so that the error includes its line number.
fn checked_filter<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    EnvFilter::try_new(&text).map_err(|error| {
        D::Error::custom(format!("{text:?} is not a valid log filter: {error}"))
    })?;
    Ok(text)
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            format: LogFormat::default(),
            filter: "info,openraft=warn,lsm_tree=warn,s3s=off".into(),
        }
    }
}

/// Environment variable that overrides the log filter in the configuration file.
const FILTER_ENV_VAR: &str = "WMALL_LOG";

/// Handle for replacing the process's log filter at runtime.
static FILTER_RELOAD_HANDLE: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Initializes logging for a CLI command, and trace export if the environment specifies a collector.
pub fn init(config: &LogConfig) {
    install_subscriber(config, None, "client", "client");
}

/// Initializes logging and trace export for a node. JSON lines and spans are labelled with the node's
/// identity. Later calls, as in a process that runs several nodes, have no effect.
pub fn init_node(config: &LogConfig, traces: &TracesConfig, role: &str, name: &str) {
    install_subscriber(config, Some(traces), role, name);
}

fn install_subscriber(config: &LogConfig, traces: Option<&TracesConfig>, role: &str, name: &str) {
    let filter = EnvFilter::try_from_env(FILTER_ENV_VAR)
        .or_else(|_| EnvFilter::try_new(&config.filter))
        .unwrap_or_else(|_| EnvFilter::new("info"));
    let (filter, handle) = reload::Layer::new(filter);

    let json = JsonLines {
        role: role.to_string(),
        node: name.to_string(),
    };
    let json = (config.format == LogFormat::Json).then_some(json);
    let filter = filter.and(LogRateLimiter::new(json.clone()));

    let lines = fmt::layer()
        .with_writer(LogTailWriter::new())
        .with_ansi(std::io::stderr().is_terminal());
    let lines = match json {
        None => lines.boxed(),
        Some(json) => lines.event_format(json).boxed(),
    };

    let spans = wmall_traces::layer(name, traces);
    let started = registry()
        .with(lines.with_filter(filter))
        .with(spans)
        .try_init();
    if started.is_ok() {
        // Cannot fail: `try_init` succeeds only once.
        let _ = FILTER_RELOAD_HANDLE.set(handle);

        // The environment variable overrides the file, and an operator's runtime change overrides both.
        let file_filter = config.filter.clone();
        let env_filter = std::env::var(FILTER_ENV_VAR).ok();
        live::offer(
            "log",
            &["filter"],
            config,
            move |new: &LogConfig| match &env_filter {
                Some(env_filter) if new.filter == file_filter => set_filter(env_filter),
                _ => set_filter(&new.filter),
            },
        );

        if let Some(traces) = traces {
            live::offer(
                "traces",
                &["collector", "share"],
                traces,
                wmall_traces::collect,
            );
        }
    }
}

/// Replaces the log filter. The error explains why the filter was not applied.
fn set_filter(filter: &str) -> Result<(), String> {
    let filter = EnvFilter::try_new(filter).map_err(|error| error.to_string())?;
    let handle = FILTER_RELOAD_HANDLE
        .get()
        .ok_or("logging was not initialized by this process")?;
    handle.reload(filter).map_err(|error| error.to_string())
}
