//! Settings that can change without a restart. They are reloaded from the configuration file on SIGHUP, or
//! overridden with `wmall node set`. An override lasts until the process exits or reloads its file.
//!
//! The registry is process-wide, since a process runs one role. Settings that are used to construct a role's
//! components are not registered here; they take effect at the next start.

use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};
use wmall_proto::{ErrorCode, RpcError};

use crate::config::typed;

/// Maximum length of a value passed to `change`, in bytes.
const MAX_VALUE_BYTES: usize = 1024;

/// Suffix that marks a manually overridden setting in a process report.
pub const BY_HAND: &str = " # by hand";

/// Applies a section's new values and returns the values now in effect.
type Take = Box<dyn Fn(Table) -> Result<Table, String> + Send>;

struct Section {
    name: &'static str,
    /// Keys that can change without a restart.
    keys: &'static [&'static str],
    /// Values at process start.
    first: Table,
    /// Values in the configuration file when it was last loaded.
    file: Table,
    /// Values currently in effect.
    counts: Table,
    take: Take,
}

impl Section {
    /// Returns the live keys in the form `section.key`.
    fn full_keys(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| format!("{}.{key}", self.name))
    }

    /// Applies `values` on top of the current ones.
    fn set(&mut self, values: impl IntoIterator<Item = (String, Value)>) -> Result<(), String> {
        let mut wanted = self.counts.clone();
        wanted.extend(values);
        self.counts = (self.take)(wanted)?;
        Ok(())
    }

    fn has(&self, full_key: &str) -> bool {
        self.full_keys().any(|known| known == full_key)
    }

    /// Returns the live keys whose current value differs from the one in `other`.
    fn unlike(&self, other: &Table) -> impl Iterator<Item = &'static str> {
        self.keys
            .iter()
            .copied()
            .filter(|key| self.counts.get(*key) != other.get(*key))
    }
}

static SECTIONS: Mutex<Vec<Section>> = Mutex::new(Vec::new());

fn sections() -> MutexGuard<'static, Vec<Section>> {
    SECTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Registers `keys` of section `name` as changeable at runtime. When one of them changes, `take` receives the
/// whole section and either applies it or returns the reason for rejecting it.
pub fn offer<T: Serialize + DeserializeOwned>(
    name: &'static str,
    keys: &'static [&'static str],
    value: &T,
    take: impl Fn(&T) -> Result<(), String> + Send + 'static,
) {
    let Ok(file) = Table::try_from(value) else {
        return;
    };
    let take = move |table: Table| {
        let value: T = crate::config::from_table(&table).map_err(|e| e.message().to_string())?;
        take(&value)?;
        Table::try_from(&value).map_err(|error| error.to_string())
    };

    let mut sections = sections();
    sections.retain(|known| known.name != name);
    let first = file.clone();
    sections.push(Section {
        name,
        keys,
        first,
        counts: file.clone(),
        file,
        take: Box::new(take),
    });
}

/// Overrides a setting on behalf of operator `by`, until the process exits or reloads its configuration file.
pub fn change(key: &str, value: &str, by: &str) -> Result<(), RpcError> {
    let refused = |reason: String| RpcError::new(ErrorCode::BadRequest, reason);
    if value.len() > MAX_VALUE_BYTES {
        return Err(refused(format!(
            "a value must not exceed {MAX_VALUE_BYTES} bytes"
        )));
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
    tracing::warn!(name: "a_setting_was_changed_by_hand", key, value, by, "a setting was changed manually");
    Ok(())
}

/// Applies the live settings of a reloaded configuration file, replacing any operator overrides.
pub(crate) fn apply_reloaded_file(file: &Table) {
    for section in sections().iter_mut() {
        let Some(Value::Table(new)) = file.get(section.name) else {
            continue;
        };
        section.file = new.clone();

        let changed: Vec<&str> = section.unlike(new).collect();
        if changed.is_empty() {
            continue;
        }

        let values = changed
            .iter()
            .filter_map(|key| Some((key.to_string(), new.get(*key)?.clone())));
        match section.set(values) {
            Ok(()) => {
                tracing::info!(
                    name: "settings_of_the_file_count_from_now_on",
                    section = section.name,
                    ?changed,
                    "applied settings from the reloaded configuration file"
                )
            }
            Err(why) => tracing::error!(
                name: "settings_of_the_file_are_refused",
                section = section.name,
                why,
                "rejected settings from the reloaded configuration file"
            ),
        }
    }
}

/// Returns whether a setting can change without a restart.
pub(crate) fn is_live(key: &str) -> bool {
    sections().iter().any(|section| section.has(key))
}

/// Returns the number of settings whose current value differs from the configuration file.
pub fn changed() -> u32 {
    sections()
        .iter()
        .map(|section| section.unlike(&section.file).count() as u32)
        .sum()
}

/// Formats one line for each setting that differs from its value at startup or from the configuration file.
pub(crate) fn changed_setting_lines() -> String {
    let of = |section: &Section| -> String {
        let by_hand: Vec<&str> = section.unlike(&section.file).collect();
        let reloaded = section
            .unlike(&section.first)
            .filter(|key| !by_hand.contains(key));

        let value = |key: &str| {
            section
                .counts
                .get(key)
                .map(Value::to_string)
                .unwrap_or_default()
        };
        let line = |key, origin| format!("{}.{key} = {}{origin}\n", section.name, value(key));
        let reloaded = reloaded.map(|key| line(key, " # changed since startup"));
        reloaded
            .chain(by_hand.iter().map(|key| line(key, BY_HAND)))
            .collect()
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
            Self {
                depth: 1,
                name: "a".into(),
                fixed: 5,
            }
        }
    }

    #[test]
    fn an_operator_changes_a_setting_and_the_file_takes_it_back() {
        let taken = Arc::new(Mutex::new(Sample::default()));
        let seen = taken.clone();
        offer(
            "sample",
            &["depth", "name"],
            &Sample::default(),
            move |new: &Sample| {
                if new.depth > 9 {
                    return Err("too deep".into());
                }
                *seen.lock().unwrap() = new.clone();
                Ok(())
            },
        );
        assert_eq!(changed(), 0);

        change("sample.depth", "7", "admin a").unwrap();
        change("sample.name", "b c", "admin a").unwrap();
        assert_eq!(
            *taken.lock().unwrap(),
            Sample {
                depth: 7,
                name: "b c".into(),
                fixed: 5
            }
        );
        assert_eq!(changed(), 2);
        assert!(changed_setting_lines().contains("sample.depth = 7 # by hand\n"));

        let refused = |key, value| change(key, value, "admin a").unwrap_err();
        assert!(refused("sample.depth", "10").reason.contains("too deep"));
        assert!(
            refused("sample.depth", "many")
                .reason
                .contains("sample.depth")
        );
        assert!(
            refused("sample.fixed", "6")
                .hint
                .contains("sample.depth, sample.name")
        );
        assert_eq!(
            taken.lock().unwrap().depth,
            7,
            "what is refused changes nothing"
        );

        let file = Table::try_from(Sample {
            name: "d".into(),
            ..Sample::default()
        })
        .unwrap();
        apply_reloaded_file(&Table::from_iter([(
            "sample".to_string(),
            Value::Table(file),
        )]));
        assert_eq!(
            *taken.lock().unwrap(),
            Sample {
                name: "d".into(),
                ..Sample::default()
            }
        );
        assert_eq!(changed(), 0);
    }
}
