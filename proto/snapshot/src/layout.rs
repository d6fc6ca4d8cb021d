//! The names of the objects that hold the snapshots of a name, and of the resources that a gateway derives from them.

use wmall_proto::FileId;

/// Everything about the snapshots of `NAME` is below `NAME/.snapshots/`.
pub const SEPARATOR: &str = "/.snapshots/";
pub const BLOCKS: &str = "blocks/";
pub const LOG: &str = "log/";
/// The resource under which a gateway serves the newest entry of the log.
pub const CATALOG: &str = "catalog.json";

pub fn blocks_prefix(name: &str) -> String {
    format!("{name}{SEPARATOR}{BLOCKS}")
}

pub fn log_prefix(name: &str) -> String {
    format!("{name}{SEPARATOR}{LOG}")
}

/// Returns the object name of the block whose [key](crate::Catalog::block_key) is `key`.
pub fn block_name(name: &str, key: FileId) -> String {
    format!("{}{key}", blocks_prefix(name))
}

/// Returns the object name of a log entry. The names count down, so that a listing starts with the newest entry.
pub fn log_entry_name(name: &str, sequence: u64) -> String {
    format!("{}{:020}", log_prefix(name), u64::MAX - sequence)
}

pub fn log_entry_sequence(name: &str, object: &str) -> Option<u64> {
    let digits = object.strip_prefix(&log_prefix(name))?;
    Some(u64::MAX - digits.parse::<u64>().ok()?)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObjectKind {
    Block,
    LogEntry,
}

/// Recognises the name of a block or of a log entry, and returns it with the part before `.snapshots/`.
pub fn classify(object: &str) -> Option<(&str, ObjectKind)> {
    // A listing of the prefix `NAME/` has no slash before the directory.
    let (owner, rest) = object.rsplit_once(&SEPARATOR[1..])?;
    if !owner.is_empty() && !owner.ends_with('/') {
        return None;
    }

    if let Some(key) = rest.strip_prefix(BLOCKS) {
        return key
            .parse::<FileId>()
            .ok()
            .map(|_| (owner, ObjectKind::Block));
    }
    let digits = rest.strip_prefix(LOG)?;
    let is_sequence = digits.len() == 20 && digits.parse::<u64>().is_ok();
    is_sequence.then_some((owner, ObjectKind::LogEntry))
}
