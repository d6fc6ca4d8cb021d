//! `make test-real DATA=folder`: stores the user's own files, kills nodes, and checks that the files read
//! back identical. Then ingests them into a chain and reads them back from its blocks.

use std::path::PathBuf;
use std::time::Duration;

use wmall_tests::Cluster;

#[test]
#[ignore = "real: needs files"]
fn real_files_come_back_identical() {
    let Some(directory) =
        wmall_tests::skip::real_data_path_or_skip("WMALL_DATA").map(PathBuf::from)
    else {
        return;
    };

    let mut files: Vec<PathBuf> = std::fs::read_dir(&directory)
        .unwrap()
        .map(|e| e.unwrap().path())
        .filter(|p| p.is_file())
        .collect();
    files.sort();
    assert!(!files.is_empty(), "{} holds no files", directory.display());

    let cluster = Cluster::up_with(&["--pgs", "1024", "--validators", "4"]);
    cluster.run(&["bucket", "create", "real"]);
    let mut stored = Vec::new();
    for file in &files {
        for chunk_size in ["64K", "4M"] {
            let path = file.display().to_string();
            let name = format!(
                "real/{chunk_size}/{}",
                file.file_name().unwrap().to_string_lossy()
            );
            let cid = cluster.put(&path, &[&name, "--ack", "all", "--chunk-size", chunk_size]);
            println!("{cid} {name}");
            stored.push((cid, name, std::fs::read(file).unwrap()));
        }
    }

    cluster.control_node("kill", "data-1", &[]);
    cluster.control_node("kill", "data-4", &[]);
    for (cid, name, content) in &stored {
        cluster.assert_content(cid, content);
        cluster.assert_content(name, content);
    }

    cluster.control_node("start", "data-1", &[]);
    cluster.control_node("start", "data-4", &[]);
    cluster.wait_status("all stable", Duration::from_secs(30), |s| {
        s["chunks"]["warning"] == 0 && s["chunks"]["danger"] == 0
    });
    for (cid, ..) in &stored {
        cluster.run(&["verify", cid, "--deep"]);
    }

    let key = cluster
        .devnet_dir()
        .join("accounts/operator.key")
        .display()
        .to_string();
    let paths: Vec<String> = files
        .iter()
        .map(|file| file.display().to_string())
        .collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();

    // `--check` reads each file back from the blocks and compares it.
    let ingest = [&["chain", "ingest", "--key", &key, "--check"], &paths[..]].concat();
    let first = cluster.run_json(&ingest);
    let again = cluster.run_json(&ingest);
    for (file, (first, again)) in files.iter().zip(
        first
            .as_array()
            .unwrap()
            .iter()
            .zip(again.as_array().unwrap()),
    ) {
        println!(
            "{} parts in blocks {} {}",
            first["parts"],
            first["blocks"],
            file.display()
        );
        assert_eq!(
            (&first["sent"], again["sent"].as_u64()),
            (&first["parts"], Some(0)),
            "{}",
            file.display()
        );
    }
}
