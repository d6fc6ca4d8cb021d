//! Atomic output files for CLI commands: a file appears complete under its name, or not at all.
//!
//! A regular file is written next to its target, under an exclusively created random name that ends in
//! `.wmall-part`, and is renamed over the target once it is synced. A special file (a device or a pipe) is
//! written directly and never replaced. An unfinished file is removed on drop, or by [`remove_all`] if the
//! process exits without running destructors. SIGKILL leaves it behind under its temporary name.
//!
//! An interrupted file cannot be resumed.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Suffix of temporary file names, after the random number.
pub const SUFFIX: &str = ".wmall-part";
/// Maximum bytes of the target's name to include in a temporary name. File systems allow 255 in total.
pub const MAX_NAME_PREFIX_BYTES: usize = 200;
/// Maximum number of symbolic links followed to reach a target.
const MAX_SYMLINKS_FOLLOWED: usize = 40;

/// Temporary files and directories that this process has created and not yet published or removed.
static UNFINISHED: Mutex<UnfinishedFiles> = Mutex::new(UnfinishedFiles {
    is_exiting: false,
    paths: BTreeSet::new(),
});

struct UnfinishedFiles {
    /// Set when the process is exiting; no new file may be created.
    is_exiting: bool,
    paths: BTreeSet<PathBuf>,
}

fn lock_unfinished_files() -> MutexGuard<'static, UnfinishedFiles> {
    UNFINISHED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Removes all unfinished files and prevents new ones from being created. Call this before exiting without
/// running destructors.
pub fn remove_all() {
    let mut unfinished = lock_unfinished_files();
    unfinished.is_exiting = true;
    std::mem::take(&mut unfinished.paths)
        .iter()
        .for_each(|path| remove_ignoring_errors(path));
}

/// Removes a file or directory, ignoring errors: they cannot be reported during a drop or at exit.
fn remove_ignoring_errors(path: &Path) {
    let _ = match fs::symlink_metadata(path) {
        Ok(meta) if meta.is_dir() => fs::remove_dir_all(path),
        _ => fs::remove_file(path),
    };
}

/// A temporary file or directory next to a target. Removed on drop.
#[derive(Debug)]
struct TempPath(PathBuf);

impl TempPath {
    /// Calls `make` with a unique temporary path next to `target`, and registers that path for cleanup.
    fn make<T>(target: &Path, make: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<(Self, T)> {
        let name = target.file_name().ok_or(ErrorKind::IsADirectory)?;
        let path = parent(target).join(temporary_name(name, crate::random::bytes()));

        // Holding the lock during creation ensures that `remove_all` cannot miss the new path.
        let mut unfinished = lock_unfinished_files();
        if unfinished.is_exiting {
            return Err(io::Error::new(
                ErrorKind::Interrupted,
                "the process is exiting",
            ));
        }

        let made = make(&path)?;
        unfinished.paths.insert(path.clone());
        Ok((Self(path), made))
    }

    /// Cancels the cleanup, after the file has been renamed to its target.
    fn cancel_cleanup(self) {
        lock_unfinished_files().paths.remove(&self.0);
    }
}

impl Drop for TempPath {
    fn drop(&mut self) {
        if lock_unfinished_files().paths.remove(&self.0) {
            remove_ignoring_errors(&self.0);
        }
    }
}

fn temporary_name(name: &OsStr, random: [u8; 8]) -> OsString {
    let mut out = OsString::from(".");
    let bytes = name.as_bytes();
    out.push(OsStr::from_bytes(
        &bytes[..bytes.len().min(MAX_NAME_PREFIX_BYTES)],
    ));
    out.push(format!(".{:016x}{SUFFIX}", u64::from_be_bytes(random)));
    out
}

fn parent(path: &Path) -> &Path {
    path.parent()
        .filter(|p| !p.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

/// The kind of a target, after following symbolic links.
#[derive(Debug, PartialEq, Eq)]
enum TargetKind {
    /// A regular file, or a path that does not exist yet.
    Plain(PathBuf),
    /// A device, pipe or open descriptor, which must not be replaced.
    Special(PathBuf),
}

fn classify_target(target: &Path) -> io::Result<TargetKind> {
    let mut path = target.to_path_buf();
    for _ in 0..MAX_SYMLINKS_FOLLOWED {
        let name = path
            .file_name()
            .ok_or(ErrorKind::IsADirectory)?
            .to_os_string();
        let directory = parent(&path).canonicalize()?;
        path = directory.join(name);

        // An open descriptor. It may refer to a regular file, but that file is not ours to replace.
        if directory.starts_with("/proc") {
            return Ok(TargetKind::Special(path));
        }
        match fs::symlink_metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Ok(TargetKind::Plain(path));
            }
            Err(error) => return Err(error),
            Ok(meta) if meta.is_dir() => return Err(ErrorKind::IsADirectory.into()),
            Ok(meta) if meta.is_file() => return Ok(TargetKind::Plain(path)),
            Ok(meta) if meta.is_symlink() => path = directory.join(fs::read_link(&path)?),
            Ok(_) => return Ok(TargetKind::Special(path)),
        }
    }
    Err(io::Error::other("too many symbolic links"))
}

/// Returns the path that an [`OutFile`] for `target` would replace, after following symbolic links. Returns
/// `None` for a special file.
pub fn regular_path(target: &Path) -> io::Result<Option<PathBuf>> {
    Ok(match classify_target(target)? {
        TargetKind::Plain(path) => Some(path),
        TargetKind::Special(_) => None,
    })
}

/// Opens a special file for direct writing. Stdout and stderr are duplicated instead of reopened, which
/// preserves their position, as a shell's `>>` requires.
fn open_special(path: &Path) -> io::Result<File> {
    let own = PathBuf::from(format!("/proc/{}/fd", std::process::id()));
    if path.parent() == Some(&own) {
        match path.file_name().and_then(OsStr::to_str) {
            Some("1") => return Ok(io::stdout().as_fd().try_clone_to_owned()?.into()),
            Some("2") => return Ok(io::stderr().as_fd().try_clone_to_owned()?.into()),
            _ => {}
        }
    }
    OpenOptions::new().write(true).open(path)
}

/// A command's output file, which replaces its target atomically when published.
#[derive(Debug)]
pub struct OutFile {
    file: File,
    /// The temporary file and the target that it will replace. `None` if the target is written directly.
    pending_rename: Option<(TempPath, PathBuf)>,
}

impl OutFile {
    /// Starts writing a file that will be published at `target`. Opening a pipe blocks until it has a reader.
    /// Fails if `target` [holds a key](crate::key_material).
    pub fn create(target: &Path) -> io::Result<Self> {
        regular_path(target)?
            .as_deref()
            .map(crate::key_material::protect)
            .transpose()?;
        Self::create_over_key(target)
    }

    /// Like [`Self::create`], for a caller that has checked that replacing `target` loses no key.
    pub fn create_over_key(target: &Path) -> io::Result<Self> {
        let target = match classify_target(target)? {
            TargetKind::Special(path) => {
                return Ok(Self {
                    file: open_special(&path)?,
                    pending_rename: None,
                });
            }
            TargetKind::Plain(path) => path,
        };

        let new = |path: &Path| {
            OpenOptions::new()
                .read(true)
                .write(true)
                .create_new(true)
                .open(path)
        };
        let (beside, file) = TempPath::make(&target, new)?;

        // Preserve the permissions of the file being replaced.
        if let Ok(meta) = fs::metadata(&target) {
            file.set_permissions(Permissions::from_mode(meta.permissions().mode() & 0o777))?;
        }

        Ok(Self {
            file,
            pending_rename: Some((beside, target)),
        })
    }

    /// Returns the file handle to write to.
    pub fn file(&mut self) -> &mut File {
        &mut self.file
    }

    /// Returns the path of the temporary file, or `None` if the target is written directly.
    pub fn path(&self) -> Option<&Path> {
        self.pending_rename
            .as_ref()
            .map(|(beside, _)| beside.0.as_path())
    }

    /// Returns a path for callers that write and verify by path: the temporary file if there is one, or else
    /// a file in `scratch`.
    pub fn staged(&self, scratch: &ScratchFolder) -> PathBuf {
        self.path()
            .map_or_else(|| scratch.path().join("staged"), Path::to_path_buf)
    }

    /// Like [`OutFile::publish`], for contents that were written to the path from [`OutFile::staged`].
    pub fn publish_staged(mut self, scratch: &ScratchFolder) -> io::Result<()> {
        if self.pending_rename.is_none() {
            io::copy(&mut File::open(self.staged(scratch))?, &mut self.file)?;
        }
        self.publish()
    }

    /// Syncs the file and atomically renames it over the target. A special file is only synced.
    pub fn publish(self) -> io::Result<()> {
        let Self {
            file,
            pending_rename: beside,
        } = self;
        let Some((beside, target)) = beside else {
            return match file.sync_all() {
                // Pipes and most devices have nothing to sync.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::InvalidInput | ErrorKind::Unsupported
                    ) =>
                {
                    Ok(())
                }
                synced => synced,
            };
        };

        file.sync_all()?;
        fs::rename(&beside.0, &target)?;
        beside.cancel_cleanup();
        File::open(parent(&target))?.sync_all()
    }
}

/// A temporary directory next to a command's output. Removed with its contents on drop.
#[derive(Debug)]
pub struct ScratchFolder(TempPath);

impl ScratchFolder {
    /// Creates an empty directory next to `target`. If `target` is a special file, uses the system's
    /// temporary directory instead.
    pub fn beside(target: &Path) -> io::Result<Self> {
        let target = match classify_target(target)? {
            TargetKind::Plain(path) => path,
            TargetKind::Special(_) => std::env::temp_dir().join("wmall"),
        };
        Ok(Self(
            TempPath::make(&target, |path| fs::create_dir(path))?.0,
        ))
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0.0
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    fn sorted_file_names(directory: &Path) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(directory)
            .unwrap()
            .map(|e| e.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    fn write(out: &mut OutFile, content: &[u8]) {
        out.file().write_all(content).unwrap();
    }

    #[test]
    fn concurrent_writers_publish_atomically() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("name");
        fs::write(directory.path().join("name.part"), "the user's own").unwrap();
        let mut one = OutFile::create(&target).unwrap();
        let mut other = OutFile::create(&target).unwrap();

        write(&mut one, b"one, and longer");
        write(&mut other, b"other");
        assert!(!target.exists(), "nothing is there before it is whole");

        other.publish().unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"other");

        one.publish().unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"one, and longer");
        assert_eq!(sorted_file_names(directory.path()), ["name", "name.part"]);
        assert_eq!(
            fs::read(directory.path().join("name.part")).unwrap(),
            b"the user's own"
        );
    }

    #[test]
    fn dropped_output_leaves_no_temporary_files() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("name");
        fs::write(&target, "before").unwrap();

        let mut out = OutFile::create(&target).unwrap();
        write(&mut out, b"half");
        let there = sorted_file_names(directory.path());
        assert!(
            there
                .iter()
                .any(|n| n.starts_with(".name.") && n.ends_with(SUFFIX)),
            "{there:?}"
        );

        drop(out);
        let scratch = ScratchFolder::beside(&target).unwrap();
        fs::write(scratch.path().join("file"), "x").unwrap();
        drop(scratch);
        assert_eq!(sorted_file_names(directory.path()), ["name"]);
        assert_eq!(fs::read(&target).unwrap(), b"before");
    }

    #[test]
    fn permissions_and_symlinks_are_preserved() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("name");
        let link = directory.path().join("link");
        fs::write(&target, "before").unwrap();
        fs::set_permissions(&target, Permissions::from_mode(0o640)).unwrap();
        std::os::unix::fs::symlink("name", &link).unwrap();

        let mut out = OutFile::create(&link).unwrap();
        write(&mut out, b"after");
        out.publish().unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read(&target).unwrap(), b"after");
        assert_eq!(
            fs::metadata(&target).unwrap().permissions().mode() & 0o777,
            0o640
        );

        // A dangling link is followed too. A directory is not a valid target.
        fs::remove_file(&target).unwrap();
        OutFile::create(&link).unwrap().publish().unwrap();
        assert_eq!(sorted_file_names(directory.path()), ["link", "name"]);
        assert_eq!(
            OutFile::create(directory.path()).unwrap_err().kind(),
            ErrorKind::IsADirectory
        );
    }

    #[test]
    fn special_files_are_written_directly() {
        let null = Path::new("/dev/null");
        assert_eq!(
            classify_target(null).unwrap(),
            TargetKind::Special(null.into())
        );
        let mut null = OutFile::create(null).unwrap();
        assert_eq!(null.path(), None);
        write(&mut null, b"gone");
        null.publish().unwrap();
        assert!(!fs::metadata("/dev/null").unwrap().is_file());
        assert!(
            matches!(
                classify_target(Path::new("/dev/stdout")),
                Ok(TargetKind::Special(_))
            ),
            "whatever it leads to"
        );

        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("pipe");
        let made = std::process::Command::new("mkfifo")
            .arg(&pipe)
            .status()
            .unwrap();
        assert!(made.success());
        let reader = std::thread::spawn({
            let pipe = pipe.clone();
            move || {
                let mut all = Vec::new();
                File::open(pipe).unwrap().read_to_end(&mut all).unwrap();
                all
            }
        });

        let out = OutFile::create(&pipe).unwrap();
        let scratch = ScratchFolder::beside(&pipe).unwrap();
        fs::write(out.staged(&scratch), "through").unwrap();
        out.publish_staged(&scratch).unwrap();
        assert_eq!(reader.join().unwrap(), b"through");
        assert_eq!(sorted_file_names(directory.path()), ["pipe"]);
    }

    #[test]
    fn temporary_name_fits_the_length_limit() {
        let long = "x".repeat(255);
        assert!(temporary_name(OsStr::new(&long), [0xff; 8]).len() <= 255);
    }
}
