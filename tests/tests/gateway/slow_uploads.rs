//! Tests uploads that take longer than a lease.

use std::io::Write;
use std::time::Duration;

use wmall_tests::s3::{Reply, S3Client};
use wmall_tests::{Cluster, seeded_bytes};

/// With this `condemned_grace`, a lease that is not extended ends within 45 s, and disks delete its pieces.
#[test]
#[ignore = "test-all"]
fn slow_upload_keeps_its_pieces_across_a_leader_change() {
    let cluster = Cluster::up_with(&["--data", "3", "--gateway", "--condemned-grace", "1s"]);
    cluster.run(&["bucket", "create", "slow"]);
    let s3 = S3Client::with_devnet_key(&cluster, "gateway-1");
    let content = seeded_bytes(1, 9 << 20);
    let (first, rest) = content.split_at(5 << 20);

    let mut stream = s3.send_request_head("PUT /slow/x", &[], content.len() as u64);
    stream.write_all(first).unwrap();
    for (second, bytes) in rest.chunks(64 << 10).enumerate() {
        stream.write_all(bytes).unwrap();
        std::thread::sleep(Duration::from_secs(1));
        if second == 2 {
            cluster.control_node("kill", &cluster.leader(), &[]);
        }
    }

    Reply::read(&stream).assert_status(200);
    cluster.assert_content("slow/x", &content);
}
