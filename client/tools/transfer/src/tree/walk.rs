//! Lists a local directory tree in the order of object names, without following symbolic links. Only the
//! directories on the current path are in memory.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::content::FileStamp;
use super::filter::PathFilter;
use crate::error::{TransferCode, TransferError};
use crate::part_file::is_part_file_name;

/// The kind of entry found at a local path.
pub(super) enum LocalEntry {
    File(FileStamp),
    /// A symbolic link, device, pipe, socket or unfinished download, with the reason to skip it.
    Special(&'static str),
    /// A file or directory that cannot be read, or whose name is not UTF-8.
    Failed(TransferError),
}

/// Iterates over the paths below a directory, relative to it. A subdirectory is yielded only to
/// report an error about it, and its path then ends with a slash.
pub(super) struct DirectoryWalk<'a> {
    root: &'a Path,
    /// Device and inode of `root` at the start, if it existed.
    identity: Option<(u64, u64)>,
    filter: &'a PathFilter,
    /// Paths still to visit, the next one last, and whether each is valid UTF-8.
    pending: Vec<(String, bool)>,
}

fn device_and_inode(directory: &Path) -> Option<(u64, u64)> {
    std::fs::metadata(directory)
        .ok()
        .map(|metadata| (metadata.dev(), metadata.ino()))
}

impl<'a> DirectoryWalk<'a> {
    pub(super) fn new(root: &'a Path, filter: &'a PathFilter) -> Self {
        Self {
            root,
            identity: device_and_inode(root),
            filter,
            pending: vec![(String::new(), true)],
        }
    }

    fn read_directory(&mut self, directory: &str) -> io::Result<()> {
        let mut paths = Vec::new();
        for entry in std::fs::read_dir(self.root.join(directory))? {
            let entry = entry?;
            let name = entry.file_name();
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            let text = name.to_string_lossy();
            // The trailing slash makes a directory sort in the same position as the names of its
            // objects.
            let path = format!("{directory}{text}{}", if is_directory { "/" } else { "" });

            let wanted = match is_directory {
                true => !self.filter.excludes(&path),
                // A symbolic link may stand for a directory, whose objects must be protected from `--delete`.
                false if entry.file_type().is_ok_and(|kind| kind.is_symlink()) => {
                    !self.filter.excludes(&path)
                }
                false => self.filter.selects(&path),
            };
            if wanted {
                paths.push((path, name.to_str().is_some()));
            }
        }

        paths.sort_unstable_by(|a, b| b.cmp(a));
        self.pending.append(&mut paths);
        Ok(())
    }

    fn visit(&mut self, path: &str) -> io::Result<Option<LocalEntry>> {
        if path.is_empty() || path.ends_with('/') {
            return self.read_directory(path).map(|()| None);
        }

        let metadata = std::fs::symlink_metadata(self.root.join(path))?;
        Ok(Some(match metadata.file_type() {
            _ if path.rsplit('/').next().is_some_and(is_part_file_name) => {
                LocalEntry::Special("the name is reserved for unfinished downloads")
            }
            kind if kind.is_file() => LocalEntry::File(FileStamp::of(&metadata)),
            kind if kind.is_symlink() => LocalEntry::Special("it is a symbolic link"),
            _ => LocalEntry::Special("it is not a regular file"),
        }))
    }
}

impl Iterator for DirectoryWalk<'_> {
    type Item = (String, LocalEntry);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (path, is_utf8) = self.pending.pop()?;
            if !is_utf8 {
                let failure =
                    TransferError::new(TransferCode::BadName, "the name is not valid UTF-8");
                return Some((
                    path,
                    LocalEntry::Failed(failure.with_hint("rename it, or skip it with --exclude")),
                ));
            }

            let visited = self.visit(&path);
            // Without this check, a directory that was unmounted or renamed would look as if its files were deleted.
            if !matches!(visited, Ok(Some(_)))
                && self.identity.is_some()
                && device_and_inode(self.root) != self.identity
            {
                self.pending.clear();
                let reason = "the directory was moved or unmounted while it was being read";
                return Some((
                    String::new(),
                    LocalEntry::Failed(TransferError::new(TransferCode::Local, reason)),
                ));
            }

            match visited {
                Ok(Some(local)) => return Some((path, local)),
                Ok(None) => {}
                // The entry was removed after its directory was read.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => {
                    return Some((
                        path,
                        LocalEntry::Failed(TransferError::local_io_error("cannot read it", &error)),
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_come_in_the_order_of_object_names() {
        let root = tempfile::tempdir().unwrap();
        let mut names = ["a/b", "a.txt", "a0", "a/b.c/d", "a/b-", "B", "é/x", "a b/c"];
        for name in names {
            std::fs::create_dir_all(root.path().join(name).parent().unwrap()).unwrap();
            std::fs::write(root.path().join(name), "").unwrap();
        }

        names.sort_unstable();
        let found: Vec<_> = DirectoryWalk::new(root.path(), &PathFilter::default())
            .map(|(path, _)| path)
            .collect();
        assert_eq!(found, names);
    }

    #[test]
    fn replacing_the_root_midway_fails_the_walk() {
        let parent = tempfile::tempdir().unwrap();
        let filter = PathFilter::default();
        let root = parent.path().join("root");
        std::fs::create_dir(&root).unwrap();
        ["a", "b", "c"]
            .iter()
            .for_each(|name| std::fs::write(root.join(name), "").unwrap());

        let mut walk = DirectoryWalk::new(&root, &filter);
        assert!(matches!(walk.next(), Some((_, LocalEntry::File(_)))));

        std::fs::rename(&root, parent.path().join("moved")).unwrap();
        std::fs::create_dir(&root).unwrap();
        assert!(matches!(walk.next(), Some((path, LocalEntry::Failed(_))) if path.is_empty()));
        assert!(walk.next().is_none());
    }
}
