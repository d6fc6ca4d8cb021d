//! Tests that an upload commits only while disks must keep its pieces.

use proptest::prelude::*;
use wmall_proto::lease::{EXTENSION_MS, LeaseChange, MAX_UPLOAD_MS};

use super::*;

impl Machine {
    fn now_ms(&self) -> u64 {
        self.index + self.ahead_ms
    }

    fn start_leased_upload(&self) -> UploadId {
        UploadId::leased(self.now_ms(), [1; 6])
    }

    fn change_lease(&mut self, upload: UploadId, change: LeaseChange) -> Result<(), ErrorCode> {
        ok_or_error_code(self.run(Command::ChangeLease(user(), upload, change)))
    }

    /// Lets time pass, and then moves the lease fence to a second ago.
    fn expire_leases_after(&mut self, ms: u64) {
        self.ahead_ms += ms;
        let fence_ms = self.now_ms().saturating_sub(1000);
        self.run(Command::ExpireLeases(fence_ms)).unwrap();
    }

    fn commit_upload(&mut self, upload: UploadId) -> Result<(), ErrorCode> {
        let chunk = chunk_with_receipts(self.index, &[0, 1, 2]);
        let mut command = commit_file_command(vec![chunk], Ack::All);
        if let Command::CommitFile { file, .. } = &mut command {
            file.upload = upload;
        }
        ok_or_error_code(self.run(command))
    }
}

#[test]
fn lease_ends_unless_it_is_extended() {
    let fenced = Err(ErrorCode::UploadFenced);
    for (change, wait_ms, expected) in [
        (None, 500, Ok(())),
        (None, 2000, fenced),
        (Some(LeaseChange::End), 2000, fenced),
        (Some(LeaseChange::Extend), EXTENSION_MS - 10, Ok(())),
        (Some(LeaseChange::Extend), EXTENSION_MS, fenced),
        (Some(LeaseChange::KeepForResuming), 9 * EXTENSION_MS, Ok(())),
    ] {
        let mut m = Machine::at_newest_feature_level();
        let upload = m.start_leased_upload();
        if let Some(change) = change {
            m.change_lease(upload, change).unwrap();
        }

        m.expire_leases_after(wait_ms);
        m.assert_same_after_reload();
        assert_eq!(m.commit_upload(upload), expected, "{change:?} {wait_ms}");
        assert!(m.state.open_leases().extended_ms.is_empty());
    }
}

#[test]
fn upload_fence_waits_only_for_uploads_that_advance() {
    const GRACE_MS: u64 = 86_400_000;
    let fenced = Err(ErrorCode::UploadFenced);

    for (change, half_days, expected) in [
        (LeaseChange::RecordProgress, 20, Ok(())),
        (
            LeaseChange::RecordProgress,
            2 * MAX_UPLOAD_MS / GRACE_MS,
            fenced,
        ),
        (LeaseChange::Extend, 1, Ok(())),
        (LeaseChange::Extend, 3, fenced),
        (LeaseChange::KeepForResuming, 3, fenced),
    ] {
        let mut m = Machine::at_newest_feature_level();
        let upload = m.start_leased_upload();
        m.change_lease(upload, change).unwrap();

        for _ in 0..half_days {
            m.ahead_ms += GRACE_MS / 2;
            let _ = m.change_lease(upload, change);
            let before_ms = m.now_ms().saturating_sub(GRACE_MS);
            m.run(Command::FenceUploads { before_ms }).unwrap();
        }
        m.assert_same_after_reload();
        assert_eq!(m.commit_upload(upload), expected, "{change:?} {half_days}");
    }
}

#[test]
fn uploads_of_earlier_releases_and_levels_have_no_lease() {
    let mut m = Machine::new();
    let before_upgrade = m.start_leased_upload();
    let level = crate::command::Operate::RaiseFeatureLevel(Release::own().newest_level);
    m.run(Command::Operate(level)).unwrap();
    let of_old_client = UploadId::new(m.now_ms(), [1; 10]);

    m.expire_leases_after(EXTENSION_MS);
    assert_eq!(m.commit_upload(before_upgrade), Ok(()));
    assert_eq!(m.commit_upload(of_old_client), Ok(()));
}

#[test]
fn only_its_owner_ends_a_lease() {
    let mut m = Machine::at_newest_feature_level();
    let upload = m.start_leased_upload();
    m.change_lease(upload, LeaseChange::Extend).unwrap();

    let mut other = user();
    other.name = "other".parse().unwrap();
    let ending = m.run(Command::ChangeLease(other, upload, LeaseChange::End));
    assert_eq!(ok_or_error_code(ending), Err(ErrorCode::Denied));
}

proptest! {
    /// A disk may act on any earlier copy of the open leases.
    #[test]
    fn upload_never_commits_after_a_disk_may_have_deleted_it(
        steps in prop::collection::vec((0..6u8, any::<prop::sample::Index>()), 1..60),
    ) {
        let mut m = Machine::at_newest_feature_level();
        let mut uploads = vec![m.start_leased_upload()];
        let mut deleted = Vec::new();

        for (step, index) in steps {
            let upload = *index.get(&uploads);
            match step {
                0 => uploads.push(m.start_leased_upload()),
                1 => _ = m.change_lease(upload, LeaseChange::Extend),
                2 => _ = m.change_lease(upload, LeaseChange::End),
                3 => m.expire_leases_after(*index.get(&[600, 2000, EXTENSION_MS])),
                _ => prop_assert!(m.commit_upload(upload).is_err() || !deleted.contains(&upload)),
            }

            let open = m.state.open_leases();
            let has_ended = |one: &&UploadId| !open.may_commit(one.started_ms()..=one.started_ms());
            deleted.extend(uploads.iter().filter(has_ended));
        }
    }
}
