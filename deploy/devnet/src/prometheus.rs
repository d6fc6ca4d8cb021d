//! Generates a Prometheus configuration that scrapes all nodes of a devnet and uses the production rules.

use std::fs;

use crate::error::{DevnetError, io_error_at};
use crate::layout::{self, Layout, NodePlan};

/// Subdirectory of the devnet that holds the Prometheus files.
pub(crate) const PROMETHEUS_DIRECTORY: &str = "prometheus";

const PROMETHEUS_RULES_YAML: &str = include_str!("../../prometheus/wmall.rules.yml");

/// Writes the Prometheus configuration and rules.
pub(crate) fn write_config_and_rules(
    layout: &Layout,
    nodes: &[NodePlan],
) -> Result<(), DevnetError> {
    let targets = nodes
        .iter()
        .filter_map(|node| node.ops)
        .map(|address| format!("'{address}'"));
    let config = format!(
        "# prometheus --config.file=prometheus.yml\n\
         global: {{ scrape_interval: 5s, evaluation_interval: 5s }}\n\
         rule_files: [wmall.rules.yml]\n\
         scrape_configs:\n\
         - job_name: wmall\n  static_configs:\n  - labels: {{ cluster: devnet }}\n    targets: [{}]\n",
        targets.collect::<Vec<_>>().join(", ")
    );

    let directory = layout.root().join(PROMETHEUS_DIRECTORY);
    fs::create_dir_all(&directory).map_err(io_error_at(&directory))?;
    layout::write_config_file(&directory.join("prometheus.yml"), Ok(config))?;
    layout::write_config_file(
        &directory.join("wmall.rules.yml"),
        Ok(PROMETHEUS_RULES_YAML.into()),
    )
}
