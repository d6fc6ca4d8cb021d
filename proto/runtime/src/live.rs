//! Settings that count at once: a process takes them from its file at SIGHUP, and from `wmall node set`,
//! until it ends or reads its file again.
//!
//! One list for the process, which runs one role. Deliberately absent: settings by which the parts of a role
//! are built. They count from the next start on.

use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};
use wmall_proto::{ErrorCode, RpcError};

use crate::config::typed;

/// The most bytes of a value that is sent.
const MOST_VALUE: usize = 1024;

/// Ends the line of a setting that differs from the file, in the report of a process.
pub const BY_HAND: &str = " # by hand";

/// Takes a section, and returns it as it counts then.
type Take = Box<dyn Fn(Table) -> Result<Table, String> + Send>;

struct Section {
    name: &'static str,
    /// The keys that count at once.
    keys: &'static [&'static str],
    /// As it was when the process began.
    first: Table,
    /// As the file has it.
    file: Table,
    /// As it counts.
    counts: Table,
    take: Take,
}

impl Section {
    /// Its keys, each behind the section's name.
    fn full_keys(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| format!("{}.{key}", self.name))
    }

    /// Has values count from now on.
    fn set(&mut self, values: impl IntoIterator<Item = (String, Value)>) -> Result<(), String> {
        let mut wanted = self.counts.clone();
        wanted.extend(values);
        self.counts = (self.take)(wanted)?;
        Ok(())
    }

    fn has(&self, full_key: &str) -> bool {
        self.full_keys().any(|known| known == full_key)
    }

    /// The keys that count otherwise than this has them.
    fn unlike(&self, other: &Table) -> impl Iterator<Item = &'static str> {
        self.keys.iter().copied().filter(|key| self.counts.get(*key) != other.get(*key))
    }
}

static SECTIONS: Mutex<Vec<Section>> = Mutex::new(Vec::new());

fn sections() -> MutexGuard<'static, Vec<Section>> {
    SECTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// From now on these keys of a section count at once. `take` is given the whole section when one of them
/// changes, and says why it refuses it.
pub fn offer<T: Serialize + DeserializeOwned>(
    name: &'static str,
    keys: &'static [&'static str],
    value: &T,
    take: impl Fn(&T) -> Result<(), String> + Send + 'static,
) {
    let Ok(file) = Table::try_from(value) else { return };
    let take = move |table: Table| {
        let value: T =
            Value::Table(table).try_into().map_err(|e: toml::de::Error| e.message().to_string())?;
        take(&value)?;
        Table::try_from(&value).map_err(|error| error.to_string())
    };
    let mut sections = sections();
    sections.retain(|known| known.name != name);
    let first = file.clone();
    sections.push(Section { name, keys, first, counts: file.clone(), file, take: Box::new(take) });
}

/// Changes a setting for an operator, until the process ends or reads its file again.
pub fn change(key: &str, value: &str, by: &str) -> Result<(), RpcError> {
    let refused = |reason: String| RpcError::new(ErrorCode::BadRequest, reason);
    if value.len() > MOST_VALUE {
        return Err(refused(format!("a value must not exceed {MOST_VALUE} bytes")));
    }
    let mut sections = sections();
    let Some(section) = sections.iter_mut().find(|section| section.has(key)) else {
        let known: Vec<String> = sections.iter().flat_map(Section::full_keys).collect();
        return Err(refused(format!("{key:?} cannot be changed while the process is running")).hint(
            format!(
                "set it in the configuration file and restart the process; these settings can be changed at \
             runtime: {}",
                known.join(", ")
            ),
        ));
    };
    let inner = key.rsplit('.').next().unwrap_or_default().to_string();
    section
        .set([(inner, typed(value))])
        .map_err(|why| refused(format!("cannot set {key} to {value:?}: {why}")))?;
    tracing::warn!(key, value, by, "a setting was changed manually");
    Ok(())
}

/// Has the values of a file count that was read again, also in place of those that an operator changed.
pub(crate) fn take_file(file: &Table) {
    for section in sections().iter_mut() {
        let Some(Value::Table(new)) = file.get(section.name) else { continue };
        section.file = new.clone();
        let changed: Vec<&str> = section.unlike(new).collect();
        if changed.is_empty() {
            continue;
        }
        let values = changed.iter().filter_map(|key| Some((key.to_string(), new.get(*key)?.clone())));
        match section.set(values) {
            Ok(()) => {
                tracing::info!(
                    section = section.name,
                    ?changed,
                    "applied settings from the reloaded configuration file"
                )
            }
            Err(why) => tracing::error!(
                section = section.name,
                why,
                "rejected settings from the reloaded configuration file"
            ),
        }
    }
}

/// Whether a setting counts at once.
pub(crate) fn is_live(key: &str) -> bool {
    sections().iter().any(|section| section.has(key))
}

/// How many settings count otherwise than the file has them.
pub fn changed() -> u32 {
    sections().iter().map(|section| section.unlike(&section.file).count() as u32).sum()
}

/// Settings that count otherwise than when the process began, or than its file has them, a line each.
pub(crate) fn later_lines() -> String {
    let of = |section: &Section| -> String {
        let by_hand: Vec<&str> = section.unlike(&section.file).collect();
        let reloaded = section.unlike(&section.first).filter(|key| !by_hand.contains(key));
        let value = |key: &str| section.counts.get(key).map(Value::to_string).unwrap_or_default();
        let line = |key, origin| format!("{}.{key} = {}{origin}\n", section.name, value(key));
        let reloaded = reloaded.map(|key| line(key, " # changed since startup"));
        reloaded.chain(by_hand.iter().map(|key| line(key, BY_HAND))).collect()
    };
    sections().iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct Sample {
        depth: u32,
        name: String,
        fixed: u32,
    }

    impl Default for Sample {
        fn default() -> Self {
            Self { depth: 1, name: "a".into(), fixed: 5 }
        }
    }

    #[test]
    fn an_operator_changes_a_setting_and_the_file_takes_it_back() {
        let taken = Arc::new(Mutex::new(Sample::default()));
        let seen = taken.clone();
        offer("sample", &["depth", "name"], &Sample::default(), move |new: &Sample| {
            if new.depth > 9 {
                return Err("too deep".into());
            }
            *seen.lock().unwrap() = new.clone();
            Ok(())
        });
        assert_eq!(changed(), 0);
        change("sample.depth", "7", "admin a").unwrap();
        change("sample.name", "b c", "admin a").unwrap();
        assert_eq!(*taken.lock().unwrap(), Sample { depth: 7, name: "b c".into(), fixed: 5 });
        assert_eq!(changed(), 2);
        assert!(later_lines().contains("sample.depth = 7 # by hand\n"));

        let refused = |key, value| change(key, value, "admin a").unwrap_err();
        assert!(refused("sample.depth", "10").reason.contains("too deep"));
        assert!(refused("sample.depth", "many").reason.contains("sample.depth"));
        assert!(refused("sample.fixed", "6").hint.contains("sample.depth, sample.name"));
        assert_eq!(taken.lock().unwrap().depth, 7, "what is refused changes nothing");

        let file = Table::try_from(Sample { name: "d".into(), ..Sample::default() }).unwrap();
        take_file(&Table::from_iter([("sample".to_string(), Value::Table(file))]));
        assert_eq!(*taken.lock().unwrap(), Sample { name: "d".into(), ..Sample::default() });
        assert_eq!(changed(), 0);
    }
}
