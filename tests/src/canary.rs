//! Searches everything that a devnet's nodes store or report for a known piece of plaintext, so
//! that a test can detect leaks of confidential data.

use std::process::Command;

use crate::{Cluster, http_get};

/// Returns the files that match a Perl pattern of bytes, relative to the devnet. The search covers the nodes' directories
/// and logs, their metrics, and a backup of the metadata.
pub fn find_files_containing(cluster: &Cluster, pattern: &str) -> Vec<String> {
    let reports = cluster.devnet_dir().join("reports");
    let _ = std::fs::remove_dir_all(&reports);
    std::fs::create_dir(&reports).unwrap();

    cluster.run(&[
        "meta",
        "snapshot",
        "save",
        reports.join("backup").to_str().unwrap(),
    ]);

    let status = crate::wmall(&[
        "-o",
        "json",
        "devnet",
        "status",
        "--dir",
        cluster.devnet_dir().to_str().unwrap(),
    ]);
    for node in serde_json::from_slice::<Vec<serde_json::Value>>(&status.stdout).unwrap() {
        if node["running"] == true {
            let metrics = http_get(node["ops"].as_str().unwrap(), "/metrics").unwrap();
            std::fs::write(reports.join(node["name"].as_str().unwrap()), metrics).unwrap();
        }
    }

    let mut grep = Command::new("grep");
    grep.current_dir(cluster.devnet_dir())
        .env("LC_ALL", "C")
        .args(["-rlsaP", "-D", "skip", pattern, "nodes", "logs", "reports"]);
    String::from_utf8(grep.output().unwrap().stdout)
        .unwrap()
        .lines()
        .map(String::from)
        .collect()
}
