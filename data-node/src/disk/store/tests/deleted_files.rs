//! Tests of a disk whose files another program deletes or moves.

use std::fs;

use super::*;

#[tokio::test]
async fn deleted_segment_is_restored() {
    let directory = tempfile::tempdir().unwrap();
    Superblock::format(directory.path()).unwrap();
    let disk = open_registered_disk(directory.path());
    put(&disk, b"before").await;

    fs::remove_file(directory.path().join("segments/0000000000.seg")).unwrap();
    disk.check_files();
    put(&disk, b"after").await;
    drop(disk);

    let disk = open_registered_disk(directory.path());
    assert_eq!(content_of(&disk, b"before"), b"before");
    assert_eq!(content_of(&disk, b"after"), b"after");
}

#[tokio::test]
async fn disk_fails_once_its_path_leads_elsewhere() {
    for has_other_disk in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("disk");
        Superblock::format(&path).unwrap();
        let disk = open_registered_disk(&path);
        put(&disk, b"piece").await;
        disk.check_files();
        assert!(!disk.usage().failed);

        fs::rename(&path, directory.path().join("moved")).unwrap();
        if has_other_disk {
            Superblock::format(&path).unwrap();
        }
        fs::create_dir_all(path.join("segments")).unwrap();
        disk.check_files();

        assert!(disk.usage().failed);
        assert_eq!(fs::read_dir(path.join("segments")).unwrap().count(), 0);
    }
}
