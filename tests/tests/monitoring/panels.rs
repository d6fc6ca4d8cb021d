//! Tests that Grafana's panels show an outage as a fault, and show each cluster-wide figure once.

use super::*;

fn panels_of(dashboard: &str) -> Vec<Value> {
    let text =
        std::fs::read_to_string(rules_dir().join(format!("../grafana/{dashboard}"))).unwrap();
    serde_json::from_str::<Value>(&text).unwrap()["panels"]
        .as_array()
        .unwrap()
        .clone()
}

/// Returns the panels of all dashboards.
pub(super) fn all_dashboard_panels() -> Vec<Value> {
    let files = files_below(&rules_dir().join("../grafana"));
    files
        .iter()
        .flat_map(|file| panels_of(file.file_name().unwrap().to_str().unwrap()))
        .collect()
}

/// Returns a panel's queries, with the variables filled in for the test cluster.
pub(super) fn panel_queries(panel: &Value) -> Vec<String> {
    let fill = |target: &Value| {
        let expression = target["expr"].as_str().unwrap();
        expression
            .replace("$cluster", "test")
            .replace("$instance", ".*")
            .replace("$__rate_interval", "1m")
    };
    panel["targets"]
        .as_array()
        .unwrap()
        .iter()
        .map(fill)
        .collect()
}

#[test]
fn stat_panels_are_instant_and_red_without_data() {
    for panel in all_dashboard_panels()
        .iter()
        .filter(|panel| panel["type"] != "timeseries")
    {
        let title = &panel["title"];
        let defaults = &panel["fieldConfig"]["defaults"];
        assert!(
            panel["targets"]
                .as_array()
                .unwrap()
                .iter()
                .all(|target| target["instant"] == true),
            "{title}"
        );

        if panel["type"] == "table" {
            assert_eq!(panel["targets"][0]["format"], "table", "{title}");
            continue;
        }

        assert!(
            defaults["thresholds"]["steps"].is_array(),
            "{title} has Grafana's default of red from 80"
        );
        let mapping = &defaults["mappings"][0]["options"];
        assert_eq!(
            [&mapping["match"], &mapping["result"]["color"]],
            ["null", "red"],
            "{title}"
        );
    }
}

#[test]
#[ignore = "test-all: needs Prometheus"]
fn panels_survive_failover_and_go_blank_in_outage() {
    let cluster = Cluster::up_with(&["--data", "3", "--pgs", "16"]);
    cluster.put_files(0..1, 1000, &[]);
    let prometheus = Prometheus::run(&cluster);

    let files = || prometheus.query_series("wmall_files", 3600).len();
    wait_until("the leader is scraped", WAIT_TIMEOUT, || files() == 1);
    cluster.control_node("kill", &cluster.leader(), &[]);
    wait_until("the next leader is scraped", WAIT_TIMEOUT, || files() == 2);

    let cluster_panels = [
        panels_of("wmall-capacity.json"),
        panels_of("wmall-cluster.json"),
        panels_of("wmall-durability.json"),
    ]
    .concat();
    for panel in &cluster_panels {
        for (target, expression) in panel["targets"]
            .as_array()
            .unwrap()
            .iter()
            .zip(panel_queries(panel))
        {
            for series in prometheus.query_series(&expression, 3600) {
                let labels = series["metric"].as_object().unwrap();
                assert!(
                    !labels.contains_key("instance"),
                    "{} has a series per leader: {target}",
                    panel["title"]
                );
            }
        }
    }

    let table = panel_queries(
        cluster_panels
            .iter()
            .find(|panel| panel["type"] == "table")
            .unwrap(),
    )
    .remove(0);
    let findings = || -> Vec<Value> {
        prometheus
            .query_series(&table, 0)
            .iter()
            .map(|row| row["metric"]["code"].clone())
            .collect()
    };
    wait_until("the table lists the silent member", WAIT_TIMEOUT, || {
        findings().contains(&"MEMBERS_SILENT".into())
    });

    cluster
        .nodes()
        .iter()
        .for_each(|node| cluster.control_node("stop", node, &[]));
    for expression in all_dashboard_panels()
        .iter()
        .filter(|panel| panel["type"] == "stat")
        .flat_map(panel_queries)
    {
        wait_until(&format!("{expression} has no data"), WAIT_TIMEOUT, || {
            prometheus.query_series(&expression, 0).is_empty()
        });
    }
    assert_eq!(findings(), ["NO_DATA"]);
}
