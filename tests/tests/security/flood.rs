//! Floods every port from unauthenticated peers. The nodes stay up, their memory stays bounded, and no honest
//! request fails.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::Value;
use wmall_tests::flood::Flood;
use wmall_tests::processes::resident_kib;
use wmall_tests::{Cluster, seeded_bytes, wait_until};

/// Maximum allowed growth of a node's memory, in KiB.
const MAX_MEMORY_GROWTH_KIB: u64 = 64 << 10;
const FLOOD_DURATION: Duration = Duration::from_secs(8);

#[test]
#[ignore = "test-all"]
fn flood_fails_no_request_and_memory_stays_bounded() {
    let cluster = Cluster::up_with(&["--metadata", "3", "--data", "3"]);
    let file = cluster.write("file", &seeded_bytes(1, 500_000));
    cluster.put(&file, &["--ack", "all"]);

    let address = |node: &Value, what: &str| {
        node[what]
            .as_str()
            .and_then(|a| a.parse::<SocketAddr>().ok())
    };
    let before = cluster.processes();
    let udp = before
        .iter()
        .flat_map(|n| [address(n, "address"), address(n, "join")])
        .flatten()
        .collect();
    let tcp = before.iter().filter_map(|n| address(n, "ops")).collect();
    let memory: Vec<u64> = before.iter().map(resident_kib).collect();

    let flood = Flood::start(udp, tcp);
    let begun = Instant::now();
    wait_until("the flood has begun", Duration::from_secs(10), || {
        flood.sent_datagram_count() > 1000
    });

    let mut rounds = 0;
    while begun.elapsed() < FLOOD_DURATION {
        let content = seeded_bytes(100 + rounds, 300_000);
        let file = cluster.write("in", &content);
        let cid = cluster.put(&file, &["--ack", "all"]);
        cluster.assert_content(&cid, &content);
        rounds += 1;
    }

    assert!(
        flood.sent_datagram_count() > 20_000,
        "{} datagrams are no flood",
        flood.sent_datagram_count()
    );
    let after = cluster.processes();
    for ((node, before), was) in after.iter().zip(&before).zip(memory) {
        assert_eq!(node["pid"], before["pid"], "it is still the same process");
        let now = resident_kib(node);
        assert!(
            now < was + MAX_MEMORY_GROWTH_KIB,
            "{} grew from {was} to {now} KiB",
            node["name"]
        );
    }

    drop(flood);
    // Joining still works afterwards.
    cluster.create_user("client", "late", &[]);
}
