//! Tests on real file systems that lose power or run out of space: everything that was acknowledged survives.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use wmall_journal::{Journal, Options, RealDisk, Record};
use wmall_runtime::volume::free_bytes;
use wmall_tests::power::{LoopDisk, is_root};
use wmall_tests::{Cluster, config_section_mut, seeded_bytes, wait_until};

fn journal_options() -> Options {
    Options {
        identity: [3; 16],
        nonce: |number| [number as u8; 16],
        segment_bytes: 1 << 20,
        max_bytes: 64 << 20,
        reserve_bytes: 1 << 20,
        queue_bytes: 4 << 20,
        replay_from: None,
        name: "power".into(),
    }
}

/// Opens the journal and verifies every record's payload. Also returns the record numbers.
fn open_and_verify_journal(disk: &LoopDisk) -> (Journal, BTreeSet<u64>) {
    let mut found = Vec::new();
    let real_disk = Arc::new(RealDisk::open(disk.path().join("journal")).unwrap());
    let journal = Journal::open(real_disk, journal_options(), |record| {
        let number = u64::from_le_bytes(record.meta.try_into().map_err(|_| "no number")?);
        found.push((
            number,
            record.position.segment,
            record.payload_offset,
            record.payload_length,
        ));
        Ok(())
    })
    .unwrap();

    for &(number, segment, offset, length) in &found {
        let bytes = journal.read_vec(segment, offset, length as usize).unwrap();
        assert!(
            bytes.iter().all(|&b| b == number as u8),
            "record {number} came back changed"
        );
    }
    (journal, found.into_iter().map(|f| f.0).collect())
}

/// Appends records until the power is cut, and returns those acknowledged before the cut.
///
/// Later acknowledgements are ignored. A real power cut would deliver none, but the simulated one lets some
/// in-flight syncs succeed while losing their data.
fn write_until_power_cut(
    journal: &Journal,
    first: u64,
    disk: &LoopDisk,
    after: Duration,
) -> BTreeSet<u64> {
    let acknowledged = Arc::new(Mutex::new(BTreeSet::new()));
    let powered = Arc::new(AtomicBool::new(true));
    let cut_at = Instant::now() + after;
    let mut number = first;
    let mut cut = false;

    while journal.fenced().is_none() {
        if !cut && Instant::now() >= cut_at {
            powered.store(false, Ordering::SeqCst);
            disk.cut_power();
            cut = true;
        }

        // Some records are large enough to bypass the page cache.
        let length = (number as usize * 7919) % 30_000
            + if number.is_multiple_of(12) {
                300_000
            } else {
                0
            };
        let payload = vec![vec![number as u8; length].into()];
        let record = Record {
            kind: 1,
            meta: number.to_le_bytes().to_vec(),
            payload,
            cold: number.is_multiple_of(3),
            ..Record::default()
        };

        let noted = acknowledged.clone();
        let powered = powered.clone();
        let n = number;
        journal.append(vec![record], move |outcome| {
            if outcome.is_ok() && powered.load(Ordering::SeqCst) {
                noted.lock().unwrap().insert(n);
            }
        });
        number += 1;

        // Wait now and then, so that some records are synced in groups and some alone.
        if number.is_multiple_of(5) {
            let _ = journal.append_and_wait(Vec::new());
        }

        // Retire old segments, from the front and from the middle.
        let segments = journal.segments();
        if segments.len() > 12 {
            let _ = journal.retire(segments[number as usize % 4]);
        }
    }

    let acknowledged = acknowledged.lock().unwrap();
    acknowledged.clone()
}

#[test]
#[ignore = "test-all: needs root"]
fn acknowledged_records_survive_power_cuts() {
    if !is_root() {
        return;
    }

    let disk = LoopDisk::new(128);
    let cuts = std::env::var("WMALL_CUTS")
        .ok()
        .and_then(|c| c.parse().ok())
        .unwrap_or(50u64);
    let mut first = 0;
    let mut total = 0;

    for cut in 0..cuts {
        let (journal, before) = open_and_verify_journal(&disk);
        // Start above every record number used so far.
        first = before.last().map_or(first, |n| n + 1).max(first) + 1_000;
        let written =
            write_until_power_cut(&journal, first, &disk, Duration::from_millis(cut * 13 % 70));
        let segments_before: BTreeSet<u64> = journal.segments().into_iter().collect();
        drop(journal);

        disk.restore();
        let (journal, after) = open_and_verify_journal(&disk);
        let segments_after: BTreeSet<u64> = journal.segments().into_iter().collect();
        assert!(
            segments_before.is_subset(&segments_after),
            "cut {cut}: segments are missing"
        );

        // Records in retired segments are gone on purpose, so check only this round's newest records.
        let newest = written.iter().rev().take(20);
        for n in newest {
            assert!(
                after.contains(n),
                "cut {cut}: record {n} was acknowledged and is lost"
            );
        }
        total += written.len();
    }

    assert!(total > 100, "{total} records in {cuts} cuts");
}

/// All nodes of a cluster share one file system, which loses power during puts. Everything that was
/// acknowledged survives, in the metadata and on the data nodes.
#[test]
#[ignore = "test-all: needs root"]
fn acknowledged_puts_survive_power_cuts() {
    if !is_root() {
        return;
    }

    let cluster = Cluster::up_with(&["--data", "3", "--disk-bytes", "256M"]);
    let nodes = cluster.nodes();
    nodes
        .iter()
        .for_each(|node| cluster.control_node("stop", node, &[]));

    let disk = LoopDisk::new(1800);
    let nodes_dir = cluster.devnet_dir().join("nodes");
    let on_loop_disk = disk.path().join("nodes");
    assert!(
        std::process::Command::new("cp")
            .arg("-a")
            .args([&nodes_dir, &on_loop_disk])
            .status()
            .unwrap()
            .success()
    );
    assert!(
        std::process::Command::new("sync")
            .arg("-f")
            .arg(&on_loop_disk)
            .status()
            .unwrap()
            .success()
    );
    std::fs::remove_dir_all(&nodes_dir).unwrap();
    std::os::unix::fs::symlink(&on_loop_disk, &nodes_dir).unwrap();

    // A clean stop records the new directories in the databases.
    for verb in ["start", "stop", "start"] {
        nodes
            .iter()
            .for_each(|node| cluster.control_node(verb, node, &[]));
    }

    cluster.run(&["bucket", "create", "b"]);
    // A lifecycle rule moves every object to another pool soon after its upload, so that the power
    // cuts also interrupt such moves.
    cluster.run(&["pool", "create", "cold", "--scheme", "rs:2+1", "--pgs", "8"]);
    cluster.run(&[
        "bucket",
        "lifecycle",
        "set",
        "b",
        "cool",
        "--pool",
        "cold",
        "--rate",
        "500K",
    ]);

    let cuts = std::env::var("WMALL_CUTS")
        .ok()
        .and_then(|c| c.parse().ok())
        .map_or(4, |c: u64| c / 100);
    let mut stored = Vec::new();
    for cut in 0..cuts {
        let mut putting: Vec<_> = (0..4u64)
            .map(|i| {
                let content = seeded_bytes(cut * 10 + i, 200_000 + i as usize * 700_000);
                let file = cluster.write(&format!("in-{i}"), &content);
                let name = format!("b/{cut}-{i}");
                let child = cluster.spawn(&[
                    "--timeout",
                    "2s",
                    "put",
                    &file,
                    &name,
                    "--chunk-size",
                    "256K",
                ]);
                (name, content, child)
            })
            .collect();
        std::thread::sleep(Duration::from_millis(60 + cut * 197 % 700));

        // Only puts that finished before the cut count: after a real power cut, no client would get
        // an acknowledgement.
        let ended: Vec<bool> = putting
            .iter_mut()
            .map(|(_, _, child)| child.try_wait().unwrap().is_some_and(|s| s.success()))
            .collect();
        disk.cut_power();
        nodes
            .iter()
            .for_each(|node| cluster.control_node("kill", node, &[]));
        for ((name, content, mut child), ended) in putting.into_iter().zip(ended) {
            if ended {
                stored.push((name, content));
            } else {
                // Kill the put, which would otherwise keep retrying the dead members.
                let _ = child.kill();
                child.wait().unwrap();
            }
        }

        disk.restore();
        assert_eq!(
            wmall_tests::reboot::mark_rebooted(&on_loop_disk),
            nodes.len()
        );
        nodes
            .iter()
            .for_each(|node| cluster.control_node("start", node, &[]));
        assert!(
            ["metadata-1/data/view.broken", "data-1/disk-1/index.broken"]
                .iter()
                .all(|path| !on_loop_disk.join(path).exists())
        );

        // Add one put that is not interrupted.
        let name = format!("b/quiet-{cut}");
        let content = seeded_bytes(cut * 10 + 9, 300_000);
        let file = cluster.write("quiet", &content);
        cluster.run(&[
            "--timeout",
            "40s",
            "put",
            &file,
            &name,
            "--chunk-size",
            "256K",
        ]);
        stored.push((name, content));
        for (name, content) in &stored {
            cluster.assert_content(name, content);
        }
    }

    cluster.wait_status("all is stable", Duration::from_secs(60), |s| {
        s["tickets"] == 0 && s["chunks"]["warning"] == 0 && s["chunks"]["danger"] == 0
    });
    for (name, _) in &stored {
        cluster.run(&["verify", name, "--deep"]);
    }
    nodes
        .iter()
        .for_each(|node| cluster.control_node("kill", node, &[]));
}

/// A disk's file system is smaller than its configured size. When full, the disk rejects writes without being
/// marked failed, its data stays readable, and deleting frees space.
#[test]
#[ignore = "test-all: needs root"]
fn full_disk_stays_readable_and_recovers_on_delete() {
    if !is_root() {
        return;
    }

    let options = [
        "--metadata",
        "1",
        "--data",
        "3",
        "--disk-bytes",
        "1G",
        "--condemned-grace",
        "1s",
    ];
    let cluster = Cluster::up_with(&[&options[..], &["--upload-grace", "8s"]].concat());
    let disk = LoopDisk::new(300);
    cluster.add_disk("data-1", "disk-2", &disk.path().join("disk-2"), 1 << 30);
    cluster.run(&["pool", "create", "two", "--scheme", "3x", "--pgs", "64"]);
    cluster.run(&["bucket", "create", "b", "--pool", "two", "--undelete", "0s"]);

    let second = |s: &serde_json::Value| s["nodes"][0]["disks"][1].clone();
    let mut stored = Vec::new();
    let deadline = Instant::now() + Duration::from_secs(120);
    while second(&cluster.run_json(&["status"]))["writable"] == true {
        assert!(Instant::now() < deadline, "the disk does not fill");
        let name = format!("b/{}", stored.len());
        let content = seeded_bytes(stored.len() as u64, 12 << 20);
        let file = cluster.write("in", &content);
        cluster.put(&file, &[&name, "--chunk-size", "1M"]);
        stored.push((name, content));
    }

    let full = second(&cluster.run_json(&["status"]));
    assert_eq!(
        full["failed"], false,
        "a full disk is no failed one: {full}"
    );
    assert!(full["pieces"].as_u64() > Some(20), "{full}");
    for (name, content) in &stored {
        cluster.assert_content(name, content);
    }

    let kept = stored.split_off(stored.len() * 3 / 4);
    for (name, _) in &stored {
        cluster.run(&["rm", name, "--purge"]);
    }
    cluster.wait_status(
        "there is room again, and all is in its place",
        Duration::from_secs(150),
        |s| {
            let disk = second(s);
            disk["writable"] == true
                && disk["failed"] == false
                && s["tickets"] == 0
                && s["chunks"]["warning"] == 0
        },
    );
    for (name, _) in &kept {
        cluster.run(&["verify", name, "--deep"]);
    }
    cluster.control_node("kill", "data-1", &[]);
}

/// Writeback fails on one of a node's two disks. That disk accepts no more writes, while the node and the
/// cluster keep working. Its pieces count again once it has space and has been rescanned.
#[test]
#[ignore = "test-all: needs root"]
fn fsync_error_fences_one_disk_until_restart() {
    if !is_root() {
        return;
    }

    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3", "--disk-bytes", "512M"]);
    let disk = LoopDisk::thin_provisioned(600, 140);
    cluster.add_disk("data-1", "disk-2", &disk.path().join("disk-2"), 256 << 20);
    cluster.run(&["pool", "create", "two", "--scheme", "3x", "--pgs", "64"]);

    // Write until the backing storage runs out.
    let mut stored = Vec::new();
    let failed = |status: &serde_json::Value| status["nodes"][0]["disks"][1]["failed"] == true;
    let deadline = Instant::now() + Duration::from_secs(120);
    while !failed(&cluster.run_json(&["status"])) {
        assert!(Instant::now() < deadline, "the disk does not fail");
        let content = seeded_bytes(stored.len() as u64, 12 << 20);
        let file = cluster.write("in", &content);
        stored.push((
            cluster.put(&file, &["--pool", "two", "--chunk-size", "1M"]),
            content,
        ));
    }

    let status = cluster.run_json(&["status"]);
    assert!(
        status["summary"]
            .as_str()
            .unwrap()
            .contains("data-1/disk-2"),
        "{}",
        status["summary"]
    );
    cluster.wait_status(
        "it will have to be looked through",
        Duration::from_secs(20),
        |s| s["nodes"][0]["disks"][1]["dirty_groups"].as_u64() > Some(0),
    );
    assert!(
        status["chunks"]["warning"].as_u64().unwrap() > 0,
        "its pieces do not count: {status}"
    );

    // The cluster keeps working, including that node's other disk.
    let content = seeded_bytes(999, 12 << 20);
    let file = cluster.write("in", &content);
    stored.push((
        cluster.put(&file, &["--pool", "two", "--chunk-size", "1M"]),
        content,
    ));
    cluster.wait_status("tickets", Duration::from_secs(30), |s| {
        s["tickets"].as_u64() > Some(0)
    });
    for (cid, content) in &stored {
        cluster.assert_content(cid, content);
    }

    cluster.control_node("kill", "data-1", &[]);
    disk.resize_backing(700);
    disk.restore();
    cluster.control_node("start", "data-1", &[]);
    cluster.wait_status("it counts again", Duration::from_secs(90), |s| {
        let disk = &s["nodes"][0]["disks"][1];
        s["tickets"] == 0
            && s["chunks"]["warning"] == 0
            && disk["failed"] == false
            && disk["dirty_groups"] == 0
    });
    for (cid, _) in &stored {
        cluster.run(&["verify", cid, "--deep"]);
    }
}

/// A metadata node's volume fills up. Operations that grow the metadata are rejected, while reads, deletes
/// and restarts still work. Once space is freed, all operations work again.
#[test]
#[ignore = "test-all: needs root"]
fn full_metadata_volume_allows_delete_and_restart() {
    if !is_root() {
        return;
    }

    const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
    let cluster = Cluster::up_with(&["--metadata", "1", "--data", "3"]);
    cluster.run(&["bucket", "create", "b", "--undelete", "0s"]);
    let content = seeded_bytes(1, 100_000);
    let volume = LoopDisk::new(500);
    let file = cluster.write("in", &content);
    let put = |name: &str| cluster.run(&["put", &file, name]);
    ["b/kept", "b/first", "b/second", "b/third"]
        .iter()
        .for_each(|name| drop(put(name)));

    cluster.control_node("stop", "metadata-1", &[]);
    let path = cluster.node_config("metadata-1");
    let mut config: toml::Table = std::fs::read_to_string(&path).unwrap().parse().unwrap();
    let before = path.with_file_name("data");
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([&before, &volume.path().join("data")])
        .status();
    assert!(copied.unwrap().success());
    config.insert(
        "data_dir".into(),
        volume.path().join("data").display().to_string().into(),
    );
    config_section_mut(&mut config, "volume").insert("reserve_bytes".into(), "64MiB".into());
    std::fs::write(&path, config.to_string()).unwrap();
    cluster.control_node("start", "metadata-1", &[]);
    put("b/fourth");

    // Another program fills the volume to the last byte.
    let filler = volume.path().join("filler");
    let mut filling = std::fs::File::create(&filler).unwrap();
    let free = || free_bytes(&volume.path()).unwrap();
    while free() > 48 << 20 {
        filling.write_all(&vec![7; 1 << 20]).unwrap();
    }
    // Fill the remaining space with a single write. Further writes would also take the space that
    // the metadata node frees for its own use.
    let _ = filling.write_all(&vec![7; free() as usize + 1]);
    drop(filling);

    let has_finding = |code: &str| {
        let findings = cluster.run_json_ignoring_exit_code(&["health"]);
        findings
            .as_array()
            .is_some_and(|all| all.iter().any(|finding| finding["code"] == code))
    };
    wait_until("health names it", WAIT_TIMEOUT, || {
        has_finding("METADATA_FULL")
    });
    cluster
        .run_expecting_failure(&["put", &file, "b/refused"])
        .expect(1, "cluster_full");
    cluster.run(&["rm", "b/first", "--purge"]);

    cluster.control_node("kill", "metadata-1", &[]);
    cluster.control_node("start", "metadata-1", &[]);
    cluster.run(&["rm", "b/second", "--purge"]);
    cluster.assert_content("b/kept", &content);
    cluster
        .run_expecting_failure(&["put", &file, "b/refused"])
        .expect(1, "cluster_full");

    std::fs::remove_file(&filler).unwrap();
    wait_until("there is room again", WAIT_TIMEOUT, || {
        !has_finding("METADATA_FULL") && !has_finding("METADATA_VOLUME_LOW")
    });
    put("b/fifth");
    assert_eq!(cluster.run_json(&["ls", "b"]).as_array().unwrap().len(), 4);
    cluster.control_node("kill", "metadata-1", &[]);
}

#[test]
#[ignore = "test-all: needs root"]
fn data_node_runs_without_fallocate() {
    if !is_root() {
        return;
    }

    let disk = LoopDisk::without_fallocate(600);
    let probe = std::fs::File::create(disk.path().join("probe")).unwrap();
    assert_eq!(
        rustix::fs::fallocate(&probe, rustix::fs::FallocateFlags::empty(), 0, 1),
        Err(rustix::io::Errno::OPNOTSUPP)
    );
    drop(probe);

    let cluster = Cluster::up_with(&[
        "--metadata",
        "1",
        "--data",
        "1",
        "--scheme",
        "1x",
        "--pgs",
        "1024",
        "--disk-bytes",
        "256M",
    ]);
    cluster.add_disk("data-1", "disk-2", &disk.path().join("disk"), 256 << 20);
    let files = cluster.put_files(0..20, 10_000, &[]);

    cluster.control_node("kill", "data-1", &[]);
    cluster.control_node("start", "data-1", &[]);
    // Slots move to the new disk, and a piece that is still being moved counts as missing there.
    cluster.wait_status("the moves have finished", Duration::from_secs(120), |s| {
        let disk = &s["nodes"][0]["disks"][1];
        let is_idle = ["moving", "waiting"]
            .iter()
            .all(|what| s["repair"][what] == 0);
        is_idle && disk["slots"].as_u64() > Some(400) && disk["dirty_groups"] == 0
    });

    cluster.assert_files_pass_deep_verify(&files);
    assert!(
        disk.path()
            .join("disk/segments")
            .read_dir()
            .unwrap()
            .count()
            > 0,
        "the disk holds pieces"
    );
    assert!(
        std::fs::metadata(disk.path().join("disk/ballast"))
            .unwrap()
            .len()
            > 0
    );
}
