//! Runs Prometheus and Alertmanager from Debian's packages to monitor a test cluster, as an operator would.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::{Cluster, http_get, wait_until};

const TIMEOUT: Duration = Duration::from_secs(90);

/// Returns the directory of the alerting rules.
pub fn rules_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/prometheus")
}

/// A Prometheus that scrapes a cluster, and the Alertmanager that it notifies. Both are killed on drop.
pub struct Prometheus {
    processes: [Child; 2],
    address: String,
    alertmanager: String,
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Prometheus {
    /// Starts both without the rules' delays, so that alerts fire and resolve immediately. The delays are
    /// tested separately, with synthetic series.
    pub fn run(cluster: &Cluster) -> Self {
        let dir = cluster.devnet_dir().join("scraped");
        std::fs::create_dir(&dir).unwrap();

        let text = std::fs::read_to_string(rules_dir().join("wmall.rules.yml")).unwrap();
        let without_delays = text.lines().filter(|line| {
            !matches!(
                line.split_whitespace().next(),
                Some("for:" | "keep_firing_for:")
            )
        });
        std::fs::write(
            dir.join("rules.yml"),
            without_delays.collect::<Vec<_>>().join("\n"),
        )
        .unwrap();

        let targets: Vec<String> = cluster
            .nodes()
            .iter()
            .map(|node| cluster.ops_address(node))
            .collect();
        let alerts = wmall_runtime::ports::free().unwrap().to_string();
        let config = format!(
            "global: {{ scrape_interval: 1s, evaluation_interval: 1s }}\n\
             rule_files: [rules.yml]\n\
             alerting: {{ alertmanagers: [{{ static_configs: [{{ targets: ['{alerts}'] }}] }}] }}\n\
             scrape_configs:\n\
             - job_name: wmall\n  static_configs:\n  - labels: {{ cluster: test }}\n    targets: {targets:?}\n"
        );
        let path = dir.join("prometheus.yml");
        std::fs::write(&path, config).unwrap();

        let address = wmall_runtime::ports::free().unwrap().to_string();
        let process = Command::new("prometheus")
            .arg(format!("--config.file={}", path.display()))
            .arg(format!(
                "--storage.tsdb.path={}",
                dir.join("data").display()
            ))
            .arg(format!("--web.listen-address={address}"))
            .stderr(Stdio::null())
            .spawn()
            .expect("no prometheus; `make test-tools` installs it");

        let manager = Command::new("prometheus-alertmanager")
            .arg(format!(
                "--config.file={}",
                rules_dir().join("alertmanager.yml").display()
            ))
            .arg(format!("--storage.path={}", dir.join("alerts").display()))
            .arg(format!("--web.listen-address={alerts}"))
            .arg("--cluster.listen-address=")
            .stderr(Stdio::null())
            .spawn()
            .expect("no prometheus-alertmanager; `make test-tools` installs it");

        let prometheus = Self {
            processes: [process, manager],
            address,
            alertmanager: alerts,
        };
        wait_until("Prometheus scrapes all", TIMEOUT, || {
            prometheus.query_value("sum(up)") == Some(cluster.nodes().len() as f64)
        });
        prometheus
    }

    /// Calls the Prometheus HTTP API and returns the response's `data`, or null on failure.
    pub fn get(&self, path: &str) -> Value {
        let body = http_get(&self.address, path).unwrap_or_default();
        serde_json::from_str::<Value>(&body).unwrap_or_default()["data"].clone()
    }

    /// Evaluates an expression that yields at most one series, and returns its value.
    pub fn query_value(&self, expression: &str) -> Option<f64> {
        let encoded: String = expression
            .bytes()
            .map(|byte| format!("%{byte:02x}"))
            .collect();
        let found = self.get(&format!("/api/v1/query?query={encoded}"))["result"].clone();
        let found = found.as_array().cloned().unwrap_or_default();
        assert!(found.len() < 2, "{expression} has {} series", found.len());
        found.first()?["value"][1].as_str()?.parse().ok()
    }

    /// Returns the series of an expression over the last `seconds` seconds, or at this instant if that is 0.
    pub fn query_series(&self, expression: &str, seconds: u64) -> Vec<Value> {
        let encoded: String = expression
            .bytes()
            .map(|byte| format!("%{byte:02x}"))
            .collect();
        let now = wmall_runtime::clock::now_ms() as f64 / 1e3;
        let range = format!("start={}&end={now}&step=1", now - seconds as f64);

        let found = self.get(&format!("/api/v1/query_range?query={encoded}&{range}"));
        found["result"]
            .as_array()
            .unwrap_or_else(|| panic!("Prometheus rejects {expression}"))
            .clone()
    }

    /// Returns the names of the firing alerts, and the `code` labels of those based on health findings.
    pub fn firing_alerts(&self) -> BTreeSet<String> {
        let alerts = self.get("/api/v1/alerts")["alerts"].clone();
        alert_names_and_codes(
            alerts
                .as_array()
                .into_iter()
                .flatten()
                .filter(|alert| alert["state"] == "firing"),
        )
    }

    /// Returns the names and codes of the alerts that Alertmanager would send: active, not inhibited or
    /// silenced.
    pub fn notified_alerts(&self) -> BTreeSet<String> {
        let path = "/api/v2/alerts?active=true&inhibited=false&silenced=false&receiver=morning%7Cpager%7Cdead-man";
        let body = http_get(&self.alertmanager, path).unwrap_or_default();
        let alerts: Value = serde_json::from_str(&body).unwrap_or_default();
        alert_names_and_codes(alerts.as_array().into_iter().flatten())
    }

    /// Waits until Alertmanager would send the alert `name` or, if `is_told` is false, would no
    /// longer send it.
    pub fn wait_notified(&self, name: &str, is_told: bool) {
        wait_until(&format!("{name} is told: {is_told}"), TIMEOUT, || {
            self.notified_alerts().contains(name) == is_told
        });
    }
}

fn alert_names_and_codes<'a>(alerts: impl Iterator<Item = &'a Value>) -> BTreeSet<String> {
    let names = alerts.flat_map(|alert| {
        let labels = &alert["labels"];
        [&labels["alertname"], &labels["code"]]
            .map(|name| name.as_str().unwrap_or_default().to_string())
    });
    names.filter(|name| !name.is_empty()).collect()
}
