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
type ApplyFn = Box<dyn Fn(Table) -> Result<Table, String> + Send>;

struct LiveSection {
    name: &'static str,
    /// Keys that can change without a restart.
    keys: &'static [&'static str],
    /// Values at process start.
    at_startup: Table,
    /// Values in the configuration file when it was last loaded.
    file: Table,
    /// Values currently in effect.
    effective: Table,
    apply: ApplyFn,
}

impl LiveSection {
    /// Returns the keys that can change without a restart, in the form `section.key`.
    fn full_keys(&self) -> impl Iterator<Item = String> {
        self.keys.iter().map(|key| format!("{}.{key}", self.name))
    }

    /// Applies `values` on top of the current ones.
    fn apply_values(
        &mut self,
        values: impl IntoIterator<Item = (String, Value)>,
    ) -> Result<(), String> {
        let mut wanted = self.effective.clone();
        wanted.extend(values);
        self.effective = (self.apply)(wanted)?;
        Ok(())
    }

    fn has_key(&self, full_key: &str) -> bool {
        self.full_keys().any(|known| known == full_key)
    }

    /// Returns the keys that can change without a restart and whose current value differs from
    /// their value in `other`.
    fn keys_differing_from(&self, other: &Table) -> impl Iterator<Item = &'static str> {
        self.keys
            .iter()
            .copied()
            .filter(|key| self.effective.get(*key) != other.get(*key))
    }
}

static SECTIONS: Mutex<Vec<LiveSection>> = Mutex::new(Vec::new());

fn lock_sections() -> MutexGuard<'static, Vec<LiveSection>> {
    SECTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Registers `keys` of section `name` as changeable at runtime. When one of them changes, `apply` receives the
/// whole section and either applies it or returns the reason for rejecting it.
pub fn offer<T: Serialize + DeserializeOwned>(
    name: &'static str,
    keys: &'static [&'static str],
    value: &T,
    apply: impl Fn(&T) -> Result<(), String> + Send + 'static,
) {
    let Ok(file) = Table::try_from(value) else {
        return;
    };
    let apply = move |table: Table| {
        let value: T = crate::config::from_table(&table).map_err(|e| e.message().to_string())?;
        apply(&value)?;
        Table::try_from(&value).map_err(|error| error.to_string())
    };

    let mut sections = lock_sections();
    sections.retain(|known| known.name != name);
    let at_startup = file.clone();
    sections.push(LiveSection {
        name,
        keys,
        at_startup,
        effective: file.clone(),
        file,
        apply: Box::new(apply),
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

    let mut sections = lock_sections();
    let Some(section) = sections.iter_mut().find(|section| section.has_key(key)) else {
        let known: Vec<String> = sections.iter().flat_map(LiveSection::full_keys).collect();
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
        .apply_values([(inner, typed(value))])
        .map_err(|why| refused(format!("cannot set {key} to {value:?}: {why}")))?;
    tracing::warn!(name: "a_setting_was_changed_by_hand", key, value, by, "a setting was changed manually");
    Ok(())
}

/// Applies the live settings of a reloaded configuration file, replacing any operator overrides.
pub(crate) fn apply_reloaded_file(file: &Table) {
    for section in lock_sections().iter_mut() {
        let Some(Value::Table(new)) = file.get(section.name) else {
            continue;
        };
        section.file = new.clone();

        let changed: Vec<&str> = section.keys_differing_from(new).collect();
        if changed.is_empty() {
            continue;
        }

        let values = changed
            .iter()
            .filter_map(|key| Some((key.to_string(), new.get(*key)?.clone())));
        match section.apply_values(values) {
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
pub(crate) fn can_change_at_runtime(key: &str) -> bool {
    lock_sections().iter().any(|section| section.has_key(key))
}

/// Returns the number of settings whose current value differs from the configuration file.
pub fn changed() -> u32 {
    lock_sections()
        .iter()
        .map(|section| section.keys_differing_from(&section.file).count() as u32)
        .sum()
}

/// Formats one line for each setting that differs from its value at startup or from the configuration file.
pub(crate) fn changed_setting_lines() -> String {
    let section_lines = |section: &LiveSection| -> String {
        let overridden: Vec<&str> = section.keys_differing_from(&section.file).collect();
        let reloaded = section
            .keys_differing_from(&section.at_startup)
            .filter(|key| !overridden.contains(key));

        let value = |key: &str| {
            section
                .effective
                .get(key)
                .map(Value::to_string)
                .unwrap_or_default()
        };
        let line = |key, origin| format!("{}.{key} = {}{origin}\n", section.name, value(key));
        let reloaded = reloaded.map(|key| line(key, " # changed since startup"));
        reloaded
            .chain(overridden.iter().map(|key| line(key, BY_HAND)))
            .collect()
    };

    lock_sections().iter().map(section_lines).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct SampleSettings {
        depth: u32,
        name: String,
        fixed: u32,
    }

    impl Default for SampleSettings {
        fn default() -> Self {
            Self {
                depth: 1,
                name: "a".into(),
                fixed: 5,
            }
        }
    }

    #[test]
    fn reload_reverts_operator_override() {
        let applied = Arc::new(Mutex::new(SampleSettings::default()));
        let seen = applied.clone();
        offer(
            "sample",
            &["depth", "name"],
            &SampleSettings::default(),
            move |new: &SampleSettings| {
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
            *applied.lock().unwrap(),
            SampleSettings {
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
            applied.lock().unwrap().depth,
            7,
            "what is refused changes nothing"
        );

        let file = Table::try_from(SampleSettings {
            name: "d".into(),
            ..SampleSettings::default()
        })
        .unwrap();
        apply_reloaded_file(&Table::from_iter([(
            "sample".to_string(),
            Value::Table(file),
        )]));
        assert_eq!(
            *applied.lock().unwrap(),
            SampleSettings {
                name: "d".into(),
                ..SampleSettings::default()
            }
        );
        assert_eq!(changed(), 0);
    }
}
