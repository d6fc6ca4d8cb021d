//! The memory and the cores that this process may use, from which the default budgets follow. Internal and unstable.

use std::fs;
use std::path::Path;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::human::{parse_bytes, show_bytes};

/// A setting that is a size, or `"auto"` to follow the machine.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Budget(Option<u64>);

impl Budget {
    /// Returns the configured size, or else `automatic`.
    pub fn or(self, automatic: u64) -> u64 {
        self.0.unwrap_or(automatic)
    }

    /// Fails with an explanation if the setting `name` is below `minimum`, or above the process's memory.
    pub fn check(self, name: &str, minimum: u64) -> Result<(), String> {
        let maximum = memory_bytes().max(minimum);
        match (minimum..=maximum).contains(&self.or(minimum)) {
            true => Ok(()),
            false => Err(format!(
                "`{name}` must be at least {} and at most the available memory of {}, or \"auto\"",
                show_bytes(minimum),
                show_bytes(maximum)
            )),
        }
    }
}

impl Serialize for Budget {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.0.map_or_else(|| "auto".into(), show_bytes))
    }
}

impl<'de> Deserialize<'de> for Budget {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        /// An environment variable that contains only digits arrives as a number.
        #[derive(Deserialize)]
        #[serde(
            untagged,
            expecting = "a number, a size such as \"64GiB\", or \"auto\""
        )]
        enum Written {
            Number(u64),
            Text(String),
        }

        Ok(Self(match Written::deserialize(from)? {
            Written::Number(bytes) => Some(bytes),
            Written::Text(text) if text == "auto" => None,
            Written::Text(text) => Some(parse_bytes(&text).map_err(D::Error::custom)?),
        }))
    }
}

/// What a process gets if the machine's memory is unknown.
const ASSUMED_MEMORY_BYTES: u64 = 1 << 30;

/// Returns the machine's memory in bytes, or the limit of the process's control group if that is lower.
pub fn memory_bytes() -> u64 {
    memory_bytes_under(Path::new("/"))
}

/// Returns the number of cores that the process may use.
pub fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |count| count.get() as u64)
}

fn memory_bytes_under(root: &Path) -> u64 {
    let read = |path: &Path| fs::read_to_string(root.join(path)).unwrap_or_default();

    let meminfo = read(Path::new("proc/meminfo"));
    let installed = meminfo.lines().find_map(|line| {
        let kib = line.strip_prefix("MemTotal:")?.strip_suffix("kB")?;
        Some(kib.trim().parse::<u64>().ok()? << 10)
    });

    // Each line is `ID:CONTROLLERS:PATH`. The limits of a group's ancestors apply too.
    let mut lowest = installed.unwrap_or(ASSUMED_MEMORY_BYTES);
    for line in read(Path::new("proc/self/cgroup")).lines() {
        let (mount, file, group) = match Vec::from_iter(line.splitn(3, ':'))[..] {
            [_, "", group] => ("sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        for ancestor in Path::new(group.trim_start_matches('/')).ancestors() {
            let limit = read(&Path::new(mount).join(ancestor).join(file));
            lowest = lowest.min(limit.trim().parse().unwrap_or(u64::MAX));
        }
    }
    lowest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_must_fit_the_machine() {
        let accepts = |bytes| Budget(bytes).check("cache", 100).is_ok();
        assert!(accepts(None) && accepts(Some(100)) && accepts(Some(memory_bytes())));
        assert!(!accepts(Some(99)) && !accepts(Some(memory_bytes() + 1)));
    }

    #[test]
    fn lowest_limit_applies() {
        let root = tempfile::tempdir().unwrap();
        let memory_after_writing = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            memory_bytes_under(root.path())
        };

        let steps = [
            (
                "proc/self/cgroup",
                "4:memory:/docker/abc\n0::/system.slice/wmall.service\n",
                1 << 30,
            ),
            (
                "proc/meminfo",
                "MemTotal:       8000 kB\nMemFree: 1 kB\n",
                8_192_000,
            ),
            (
                "sys/fs/cgroup/system.slice/wmall.service/memory.max",
                "max\n",
                8_192_000,
            ),
            ("sys/fs/cgroup/system.slice/memory.max", "5000\n", 5000),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n", 3000),
        ];
        for (path, text, expected) in steps {
            assert_eq!(memory_after_writing(path, text), expected, "{path}");
        }
    }
}
