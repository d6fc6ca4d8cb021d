//! Creates, renames and removes files below a directory without following symbolic links, and finds the files that
//! other processes write.

use std::collections::HashSet;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;
use wmall_runtime::key_material::protect;

use crate::part_file::PartFile;

pub(crate) fn unlink(root: &Path, path: &str, flags: AtFlags) -> io::Result<()> {
    let (directory, name) = open_parent_directory(root, path, false)?;
    Ok(rustix::fs::unlinkat(directory, name, flags)?)
}

fn remove_empty_parents(root: &Path, mut path: &str) {
    while let Some((parent, _)) = path.rsplit_once('/')
        && unlink(root, parent, AtFlags::REMOVEDIR).is_ok()
    {
        path = parent;
    }
}

pub(crate) fn remove(root: &Path, path: &str) -> io::Result<()> {
    unlink(root, path, AtFlags::empty()).map(|()| remove_empty_parents(root, path))
}

pub(crate) fn rename(root: &Path, from: &str, to: &str) -> io::Result<()> {
    protect(&root.join(from))?;
    let (old_directory, old) = open_parent_directory(root, from, false)?;
    let (new_directory, new) = open_parent_directory(root, to, true)?;
    if rustix::fs::statat(&new_directory, new, AtFlags::SYMLINK_NOFOLLOW).is_ok() {
        return Err(io::Error::other(format!("{to:?} exists")));
    }

    rustix::fs::renameat(old_directory, old, new_directory, new)?;
    remove_empty_parents(root, from);
    Ok(())
}

/// Opens the directory that contains `path`, and returns it with the last component of the path.
pub(crate) fn open_parent_directory<'a>(
    root: &Path,
    path: &'a str,
    create: bool,
) -> io::Result<(OwnedFd, &'a str)> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let mut directory = rustix::fs::open(root, flags, Mode::empty())?;
    let (parents, name) = path.rsplit_once('/').unwrap_or(("", path));

    for part in parents.split_terminator('/') {
        let open = || rustix::fs::openat(&directory, part, flags | OFlags::NOFOLLOW, Mode::empty());
        let opened = match open() {
            Err(Errno::NOENT) if create => {
                match rustix::fs::mkdirat(&directory, part, Mode::from_raw_mode(0o777)) {
                    Ok(()) | Err(Errno::EXIST) => open(),
                    Err(error) => Err(error),
                }
            }
            opened => opened,
        };
        directory = opened.map_err(|error| match error {
            Errno::NOTDIR | Errno::LOOP => io::Error::other(format!(
                "{part:?} is a file or a symbolic link, not a directory"
            )),
            other => other.into(),
        })?;
    }

    Ok((directory, name))
}

pub(crate) fn open_part_file(root: &Path, path: &str, size: u64) -> io::Result<PartFile> {
    let (directory, name) = open_parent_directory(root, path, true)?;
    protect(&root.join(path))?;
    let in_use = || {
        io::Error::other(
            "its .wmall-part file is in use by another download, or belongs to another user",
        )
    };
    PartFile::open(directory, name.as_ref(), size)?.ok_or_else(in_use)
}

/// Returns the descriptors that are open for writing, in the processes that this user can inspect.
fn writable_descriptors() -> impl Iterator<Item = PathBuf> {
    let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let descriptors = list("/proc".into()).flat_map(move |process| list(process.path().join("fd")));
    let writable = descriptors.filter(|link| {
        link.metadata()
            .is_ok_and(|link| link.permissions().mode() & 0o200 != 0)
    });
    writable.map(|link| link.path())
}

pub(crate) fn files_open_for_writing() -> HashSet<PathBuf> {
    writable_descriptors().flat_map(fs::read_link).collect()
}

/// Returns a file below `root` that a process has open for writing, other than this process's own output.
pub(crate) fn file_open_for_writing_below(root: &Path) -> Option<PathBuf> {
    let identity = |file: fs::Metadata| (file.dev(), file.ino());
    let own_outputs =
        ["/proc/self/fd/1", "/proc/self/fd/2"].map(|link| fs::metadata(link).map(identity).ok());

    writable_descriptors().find_map(|descriptor| {
        let seen = fs::read_link(&descriptor).ok()?;

        // A process in a container sees the directory under another path, so any end of its path may lie below `root`.
        let ends =
            (1..seen.iter().count()).map(|start| PathBuf::from_iter(seen.iter().skip(start)));
        ends.map(|end| root.join(end)).find(|candidate| {
            let file = candidate.symlink_metadata().map(identity).ok();
            file.is_some()
                && !own_outputs.contains(&file)
                && file == fs::metadata(&descriptor).map(identity).ok()
        })
    })
}
