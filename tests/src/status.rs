//! Accessors for the output of `wmall -o json status`.

use serde_json::Value;

/// Returns the data node with this name.
pub fn find_data_node<'a>(status: &'a Value, name: &str) -> &'a Value {
    let nodes = status["nodes"].as_array().expect("nodes");
    nodes
        .iter()
        .find(|n| n["name"] == name)
        .unwrap_or_else(|| panic!("no {name} in {status}"))
}

/// Returns the disks of a data node.
pub fn disks<'a>(status: &'a Value, name: &str) -> &'a Vec<Value> {
    find_data_node(status, name)["disks"]
        .as_array()
        .expect("disks")
}

/// Returns one disk of a data node.
pub fn disk<'a>(status: &'a Value, node: &str, name: &str) -> &'a Value {
    disks(status, node)
        .iter()
        .find(|d| d["name"] == name)
        .unwrap_or_else(|| panic!("no {node}/{name}"))
}

/// Returns the number of slots assigned to a data node.
pub fn slot_count(status: &Value, name: &str) -> u64 {
    sum_disk_field(disks(status, name), "slots")
}

/// Returns the number of pieces on a data node, as of its last heartbeat.
pub fn piece_count(status: &Value, name: &str) -> u64 {
    sum_disk_field(disks(status, name), "pieces")
}

fn sum_disk_field(disks: &[Value], field: &str) -> u64 {
    disks
        .iter()
        .map(|d| d[field].as_u64().expect("a number"))
        .sum()
}

/// Returns the number of chunks with any of these redundancy grades.
pub fn count_chunks_with_grades(status: &Value, grades: &[&str]) -> u64 {
    grades
        .iter()
        .map(|g| status["chunks"][g].as_u64().expect("a number"))
        .sum()
}

/// Returns whether the cluster has at least one chunk, all chunks are stable, and no repair is pending.
pub fn all_stable(status: &Value) -> bool {
    status["chunks"]["stable"] != 0 && is_redundant_and_idle(status)
}

/// Returns whether every chunk is fully redundant, with no running or queued moves and no repair tickets.
pub fn is_redundant_and_idle(status: &Value) -> bool {
    count_chunks_with_grades(status, &["warning", "danger", "unavailable", "lost"]) == 0
        && ["moving", "waiting"]
            .iter()
            .all(|what| status["repair"][what] == 0)
        && status["tickets"] == 0
}
