//! Helpers that read and write files and create directories, with user-facing errors.

use std::path::Path;

use wmall_runtime::OutFile;

use crate::exit::Failure;

pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    std::fs::read(file).map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))
}

/// Reads a file, or stdin for `-`. Fails as soon as the input exceeds `max` bytes.
pub(crate) fn read_at_most(file: &Path, max: u64) -> Result<Vec<u8>, Failure> {
    use std::io::Read;

    let mut bytes = Vec::new();
    let read = match file == Path::new("-") {
        true => std::io::stdin().take(max + 1).read_to_end(&mut bytes),
        false => {
            std::fs::File::open(file).and_then(|file| file.take(max + 1).read_to_end(&mut bytes))
        }
    };

    if read.map_err(|e| Failure::local(format!("cannot read {}", file.display()), &e))? as u64 > max
    {
        let why = format!(
            "{} has more than {}",
            file.display(),
            crate::output::format_bytes(max)
        );
        return Err(
            Failure::with_error_code("out_of_bounds", why).hint("docs/limits.md lists the limits")
        );
    }

    Ok(bytes)
}

/// Writes secret bytes to a file that only its owner can read, or to stdout if `file` is `-`.
///
/// Refuses to overwrite a file that holds a key.
pub(crate) fn write_secret(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    write_secret_with(OutFile::create, file, bytes)
}

/// Like [`write_secret`], but `create` opens the file, and so decides what may be overwritten.
pub(crate) fn write_secret_with(
    create: fn(&Path) -> std::io::Result<OutFile>,
    file: &Path,
    bytes: &[u8],
) -> Result<(), Failure> {
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;

    if file == Path::new("-") {
        let mut out = std::io::stdout();
        return out
            .write_all(bytes)
            .and_then(|()| out.flush())
            .map_err(|e| Failure::from_stdout_error(&e));
    }

    let written = create(file).and_then(|mut out| {
        if out.file().metadata()?.is_file() {
            out.file()
                .set_permissions(std::fs::Permissions::from_mode(0o600))?;
        }
        out.file().write_all(bytes).and_then(|()| out.publish())
    });
    written.map_err(|e| Failure::local(format!("cannot write {}", file.display()), &e))
}

pub(crate) fn create_directory(directory: &Path) -> Result<(), Failure> {
    let created = std::fs::create_dir_all(directory);
    created.map_err(|e| Failure::local(format!("cannot create {}", directory.display()), &e))
}

/// Replaces a file atomically, so that an interrupted command leaves the old content.
pub(crate) fn replace_file_atomically(file: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let written = OutFile::create(file).and_then(|mut out| {
        std::io::Write::write_all(out.file(), bytes)?;
        out.publish()
    });
    written.map_err(|e| Failure::local(format!("cannot write {}", file.display()), &e))
}
