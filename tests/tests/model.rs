//! Runs the model of the store, which is in `tests/model`. See tests/README.md.

use std::process::Command;

use wmall_tests::fixture::{V0_4_0_COMMIT, built_release};
use wmall_tests::{repository_root, wmall_binary_path};

/// Slow steps that use only a cluster of their own, and that the last tests of this file run.
const SEPARATE_STEPS: &str = "upload_in_parts complete_after_losing_nodes read_ranges_of_a_long_manifest miss_many_changes replace_a_disk_that_hangs_at_start \
    publish_snapshots disturb_snapshots publish_a_sparse_file download_ordinary_objects \
    publish_real_databases keep_snapshots_through_incidents";

fn run_model(options: &str) {
    let Some(release) = built_release(V0_4_0_COMMIT) else {
        return;
    };

    let minio = repository_root().join("target/tools/minio/bin");
    let path = format!("{}:{}", minio.display(), std::env::var("PATH").unwrap());

    let status = Command::new("python3")
        .arg("-B")
        .arg(repository_root().join("tests/model/run.py"))
        .arg(wmall_binary_path())
        .arg("--older")
        .arg(release.join("wmall"))
        .args(options.split_whitespace())
        .env("PATH", path)
        .status();
    assert!(status.unwrap().success());
}

#[test]
#[ignore = "test-all: needs Python"]
fn every_command_is_modelled_or_exempt() {
    run_model("--commands");
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn upgraded_store_matches_its_model() {
    run_model(&format!(
        "--seed 14 --steps 70 --shrink 0 --without {SEPARATE_STEPS}"
    ));
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn full_store_matches_its_model() {
    run_model(&format!(
        "--seed 1 --steps 55 --shrink 0 --without {SEPARATE_STEPS}"
    ));
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn mixed_disks_match_the_model() {
    run_model("--seed 0 --shrink 0 --replay fill_mixed_disks::1 change_disks::1 waste_space::1");
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn flipped_bits_fail_or_are_repaired() {
    run_model("--seed 0 --shrink 0 --replay flip_bits::1");
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn losses_are_found_listed_and_healed() {
    run_model(
        "--seed 0 --shrink 0 --replay lose_objects::1 lose_zone::1 reuse_forgotten_name::1 restore_during_mirror_pass::1",
    );
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn unusual_losses_are_healed() {
    run_model(
        "--seed 0 --shrink 0 --replay lose_unusual_chunks::1 lose_objects_beside_quarantine::1",
    );
}

#[test]
#[ignore = "test-all: needs Python, MinIO and faketime"]
fn store_of_one_process_grows_and_replaces_everything() {
    run_model("--seed 0 --shrink 0 --replay live_a_whole_life::1");
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn metadata_is_restored_from_the_data_nodes() {
    run_model(
        "--seed 0 --shrink 0 --replay restore_from_data_nodes::1 restore_from_data_nodes::2 restore_to_an_earlier_time::1 restore_needlessly::1",
    );
}

#[test]
#[ignore = "test-all: needs Python, MinIO and faketime"]
fn store_outlives_its_ca() {
    run_model("--seed 4 --shrink 0 --replay replace_ca::1 replace_ca::2 outlive_the_ca::1");
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn slow_and_broken_uploads_match_the_model() {
    run_model(
        "--seed 0 --shrink 0 --replay break_a_pipe::1 fill_a_quota_with_parts::1 give_up_on_completions::1 upload_for_longer_than_the_grace::1",
    );
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn parts_and_ranges_match_the_model() {
    run_model(
        "--seed 0 --shrink 0 --replay upload_in_parts::1 complete_after_losing_nodes::1 read_ranges_of_a_long_manifest::1",
    );
}

#[test]
#[ignore = "test-all: needs Python and MinIO"]
fn returning_nodes_match_the_model() {
    run_model(
        "--seed 0 --shrink 0 --replay miss_many_changes::1 replace_a_disk_that_hangs_at_start::1",
    );
}

#[test]
#[ignore = "test-all: needs Python, MinIO and aria2"]
fn snapshots_match_the_model() {
    run_model(
        "--seed 0 --shrink 0 --replay publish_snapshots::1 disturb_snapshots::1 publish_a_sparse_file::1 download_ordinary_objects::1",
    );
}

#[test]
#[ignore = "test-all: needs Python, MinIO, LevelDB and LMDB"]
fn snapshots_open_and_survive_incidents() {
    run_model(
        "--seed 0 --shrink 0 --replay publish_real_databases::1 keep_snapshots_through_incidents::1",
    );
}
