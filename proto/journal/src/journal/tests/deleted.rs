//! Tests of files that another program deletes while the journal is open.

use super::*;

#[test]
fn deleted_files_are_restored_during_appends() {
    let directory = tempfile::tempdir().unwrap();
    let open = || reopen(Arc::new(RealDisk::open(directory.path()).unwrap())).unwrap();
    let (journal, _) = open();
    let append = |n| {
        journal
            .append_and_wait(vec![numbered_record(n, 900)])
            .unwrap()[0]
    };

    // A gap among the segments makes the list of retired segments necessary.
    let mut kept = Vec::from_iter((0..16).filter(|n| append(*n).segment != 1));
    journal.retire(1).unwrap();
    assert_eq!(journal.restore_deleted_files().unwrap(), [0; 0]);

    for round in 1..20 {
        let segments = journal.segments();
        for entry in std::fs::read_dir(directory.path()).unwrap() {
            std::fs::remove_file(entry.unwrap().path()).unwrap();
        }

        let numbers = round * 100..round * 100 + 6;
        std::thread::scope(|scope| {
            scope.spawn(|| numbers.clone().for_each(|n| _ = append(n)));
            assert_eq!(journal.restore_deleted_files().unwrap(), segments);
        });
        kept.extend(numbers);
    }

    drop(journal);
    assert_eq!(open().1, kept);
}
