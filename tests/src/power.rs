//! Simulates power loss and exhausted backing storage, using ext4 on a loop device. Requires root.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::wait_until;

/// Returns whether this process runs as root. If not, prints a notice and the calling test skips itself.
pub fn is_root() -> bool {
    crate::skip::unless(
        rustix::process::geteuid().is_root(),
        "mounts and network namespaces need root",
    )
}

fn run_program_or_panic(program: &str, args: &[&str]) {
    let output = Command::new(program)
        .args(args)
        .output()
        .unwrap_or_else(|e| panic!("{program}: {e}"));
    assert!(
        output.status.success(),
        "{program} {args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// A private ext4 file system, unmounted on drop.
pub struct LoopDisk {
    dir: TempDir,
    /// Whether the image is on a size-limited tmpfs instead of this machine's disk.
    is_thin: bool,
}

impl LoopDisk {
    /// Creates a file system of `mib` MiB.
    pub fn new(mib: u64) -> Self {
        Self::create_and_mount(mib, None, "extent")
    }

    /// Creates a thin-provisioned file system of `mib` MiB, backed by only `backing_mib` MiB.
    /// Writeback beyond that fails.
    pub fn thin_provisioned(mib: u64, backing_mib: u64) -> Self {
        Self::create_and_mount(mib, Some(backing_mib), "extent")
    }

    /// Like [`Self::new`], but `fallocate` fails with "not supported".
    pub fn without_fallocate(mib: u64) -> Self {
        Self::create_and_mount(mib, None, "^extent,^64bit")
    }

    fn create_and_mount(mib: u64, really: Option<u64>, features: &str) -> Self {
        let disk = Self {
            dir: tempfile::tempdir().unwrap(),
            is_thin: really.is_some(),
        };
        for part in ["below", "mnt"] {
            std::fs::create_dir(disk.dir.path().join(part)).unwrap();
        }

        if let Some(really) = really {
            let size = format!("size={really}m");
            run_program_or_panic(
                "mount",
                &["-t", "tmpfs", "-o", &size, "tmpfs", &disk.backing_dir()],
            );
        }

        File::create(disk.image())
            .unwrap()
            .set_len(mib << 20)
            .unwrap();
        // Disable lazy initialisation, so that the kernel writes nothing in the background.
        run_program_or_panic(
            "mkfs.ext4",
            &[
                "-q",
                "-O",
                features,
                "-E",
                "lazy_itable_init=0,lazy_journal_init=0,nodiscard",
                &disk.image(),
            ],
        );

        disk.mount();
        disk
    }

    fn backing_dir(&self) -> String {
        self.dir.path().join("below").display().to_string()
    }

    fn image(&self) -> String {
        format!("{}/image", self.backing_dir())
    }

    /// Returns the mount point.
    pub fn path(&self) -> PathBuf {
        self.dir.path().join("mnt")
    }

    fn mount(&self) {
        run_program_or_panic(
            "mount",
            &[
                "-o",
                "loop",
                &self.image(),
                &self.path().display().to_string(),
            ],
        );
    }

    /// Cuts the power: nothing more reaches the image, and every write fails.
    pub fn cut_power(&self) {
        shut_down_file_system(&self.path());
    }

    /// Restores the power by remounting, so that only data that reached the image survives. Panics if a file
    /// on the file system stays open.
    ///
    /// No process may hold a copy of the mount. A process started meanwhile by `ip netns exec` (`netns.rs`)
    /// keeps the shut-down file system alive, and that instance would be mounted again.
    pub fn restore(&self) {
        // Retry, because a closed file can still be open in a child forked by a test on another thread, which
        // holds copies of all descriptors until its `exec`.
        wait_until(
            "the file system is unmounted",
            Duration::from_secs(20),
            || {
                Command::new("umount")
                    .arg(self.path())
                    .status()
                    .unwrap()
                    .success()
            },
        );
        self.mount();
    }

    /// Resizes the backing storage of a thin-provisioned file system to `mib` MiB.
    pub fn resize_backing(&self, mib: u64) {
        run_program_or_panic(
            "mount",
            &["-o", &format!("remount,size={mib}m"), &self.backing_dir()],
        );
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        for (path, mounted) in [
            (self.path().display().to_string(), true),
            (self.backing_dir(), self.is_thin),
        ] {
            if mounted {
                let _ = Command::new("umount").args(["-l", &path]).output();
            }
        }
    }
}

/// Issues `FS_IOC_SHUTDOWN` without flushing the file system's journal, which mimics a power cut.
#[allow(unsafe_code)] // A single ioctl that reads one number and writes none of our memory.
fn shut_down_file_system(path: &Path) {
    const FS_IOC_SHUTDOWN: rustix::ioctl::Opcode = rustix::ioctl::opcode::read::<u32>(b'X', 125);
    const NO_LOG_FLUSH: u32 = 2;

    let file = File::open(path).unwrap();
    // SAFETY: the kernel reads the `u32` that the setter points to, and writes nothing.
    let down = unsafe {
        let setter = rustix::ioctl::Setter::<FS_IOC_SHUTDOWN, u32>::new(NO_LOG_FLUSH);
        rustix::ioctl::ioctl(&file, setter)
    };
    down.unwrap();
}
