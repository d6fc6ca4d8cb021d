//! Layered configuration: defaults in the type, then the file, then the environment
//! (`WMALL__SECTION__KEY=value`), then flags, which the command line applies itself.

mod renamed;
mod render;

use std::path::{Path, PathBuf};

pub use self::render::to_text;
use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

/// Variables with this prefix override the file; two underscores separate the levels.
const ENV_PREFIX: &str = "WMALL__";

/// An error from loading or writing a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is missing or unreadable.
    #[error("cannot read {path}: {source}")]
    Read {
        /// Path of the file or directory.
        path: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The file has a syntax error, an unknown key or an invalid value.
    #[error("{path}, line {line}: {why}")]
    Parse {
        /// Path of the file.
        path: String,
        /// Line number, starting at 1.
        line: usize,
        /// Description of the error on that line.
        why: String,
    },
    /// An environment variable has an invalid name or value.
    #[error("invalid environment variable {variable}: {why}")]
    Environment {
        /// Name of the variable, or of all override variables if the faulty one cannot be identified.
        variable: String,
        /// Description of the error.
        why: String,
    },
    /// The configuration cannot be serialized as TOML.
    #[error("cannot serialize the configuration: {0}")]
    Write(String),
    /// The settings are invalid or conflict with each other.
    #[error("{path}: {why}")]
    Invalid {
        /// Path of the file.
        path: String,
        /// Description of the invalid or conflicting settings.
        why: String,
    },
}

/// Loads a file without environment overrides, for programs that share their environment with nodes.
pub fn load_file<T: DeserializeOwned>(path: &Path) -> Result<T, ConfigError> {
    load_with_env_overrides(path, Vec::new())
}

/// Loads a file and applies overrides from `WMALL__` environment variables.
pub fn load<T: DeserializeOwned>(path: &Path) -> Result<T, ConfigError> {
    let variables = std::env::vars().filter(|(name, _)| name.starts_with(ENV_PREFIX));
    load_with_env_overrides(path, variables.collect())
}

fn load_with_env_overrides<T: DeserializeOwned>(
    path: &Path,
    variables: Vec<(String, String)>,
) -> Result<T, ConfigError> {
    let display_path = path.display().to_string();
    let text = crate::text::read(path).map_err(|source| ConfigError::Read {
        path: display_path.clone(),
        source,
    })?;

    let parse_error = |error: toml::de::Error| {
        let at = error.span().map_or(0, |s| s.start).min(text.len());
        let line = text.as_bytes()[..at]
            .iter()
            .filter(|&&b| b == b'\n')
            .count()
            + 1;
        ConfigError::Parse {
            path: display_path.clone(),
            line,
            why: error.message().to_string(),
        }
    };
    let mut table = parse_table(&text).map_err(parse_error)?;

    let invalid = |why| ConfigError::Invalid {
        path: display_path.clone(),
        why,
    };
    let typed = if renamed::convert_deprecated_keys(&mut table).map_err(invalid)? {
        from_table(&table).map_err(|error| invalid(error.message().to_string()))
    } else {
        // Parse the text directly, because only then do errors carry a line number.
        toml::from_str::<T>(&text).map_err(parse_error)
    };
    if variables.is_empty() {
        return typed;
    }

    let names: Vec<String> = variables.iter().map(|(name, _)| name.clone()).collect();
    for (name, value) in variables {
        apply_override(&mut table, &name, &value)?;
    }
    from_table(&table).map_err(|error| match typed {
        // If the file alone is invalid too, report that error, which has a line number.
        Err(error) => error,
        Ok(_) => ConfigError::Environment {
            variable: names.join(", "),
            why: error.message().to_string(),
        },
    })
}

fn parse_table(text: &str) -> Result<Table, toml::de::Error> {
    toml::from_str(text)
}

/// Deserializes a table. Internal and unstable.
///
/// The table is converted to text and parsed again. Deserializing it directly would need a second
/// kind of deserializer, and so compile the deserialization code of every configuration type twice.
#[doc(hidden)]
pub fn from_table<T: DeserializeOwned>(table: &Table) -> Result<T, toml::de::Error> {
    toml::from_str(&table.to_string())
}

/// The source of a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The configuration file.
    File,
    /// An environment variable, which overrides the file.
    Environment,
    /// The built-in default.
    Default,
}

/// The effective value of a setting, and its source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Setting {
    /// Dotted key of the setting, such as `ops.listen`.
    pub key: String,
    /// Value of the setting, in TOML syntax.
    pub value: String,
    /// Source of the value.
    pub origin: Origin,
}

/// Returns every effective setting of a configuration file, including defaults and environment overrides.
pub fn settings<T: Serialize + DeserializeOwned>(path: &Path) -> Result<Vec<Setting>, ConfigError> {
    let effective =
        Table::try_from(load::<T>(path)?).map_err(|e| ConfigError::Write(e.to_string()))?;
    let in_file = flat(&load_file::<Table>(path)?);
    let variables: Vec<String> = std::env::vars()
        .filter_map(|(name, _)| key_of_env_variable(&name))
        .collect();

    let origin = |key: &String| match key {
        key if variables
            .iter()
            .any(|set| set == key || set.starts_with(&format!("{key}."))) =>
        {
            Origin::Environment
        }
        key if in_file.iter().any(|(known, _)| known == key) => Origin::File,
        _ => Origin::Default,
    };
    let setting = |(key, value): (String, String)| Setting {
        origin: origin(&key),
        key,
        value,
    };
    Ok(flat(&effective).into_iter().map(setting).collect())
}

/// Returns the dotted key that an environment variable overrides, if any.
fn key_of_env_variable(variable: &str) -> Option<String> {
    let key = variable
        .strip_prefix(ENV_PREFIX)?
        .replace("__", ".")
        .to_ascii_lowercase();
    Some(renamed::current_key(&key).to_string())
}

/// Flattens a table into pairs of dotted key and value.
pub fn flat(table: &Table) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (key, value) in table {
        match value {
            Value::Table(section) => {
                all.extend(
                    flat(section)
                        .into_iter()
                        .map(|(inner, value)| (format!("{key}.{inner}"), value)),
                );
            }
            value => all.push((key.clone(), value.to_string())),
        }
    }
    all
}

/// Resolves a relative `path` against the directory of the configuration file `file`.
pub fn beside(file: &Path, path: &mut PathBuf) {
    *path = file.parent().unwrap_or(Path::new("")).join(&*path);
}

/// Applies one environment override. A number in its name selects an array element, as in
/// `WMALL__DISKS__0__MAX_BYTES`.
fn apply_override(table: &mut Table, name: &str, value: &str) -> Result<(), ConfigError> {
    let invalid_variable = |why| ConfigError::Environment {
        variable: name.to_string(),
        why,
    };
    let key = name[ENV_PREFIX.len()..]
        .replace("__", ".")
        .to_ascii_lowercase();
    let (key, value) =
        renamed::convert_deprecated_key(&key, typed(value)).map_err(invalid_variable)?;

    let mut path = key.split('.');
    let Some(last) = path.next_back() else {
        return Ok(());
    };

    let mut place = table;
    while let Some(section) = path.next() {
        let next = match place
            .entry(section)
            .or_insert_with(|| Value::Table(Table::new()))
        {
            Value::Array(entries) => path
                .next()
                .and_then(|index| entries.get_mut(index.parse::<usize>().ok()?)),
            other => Some(other),
        };
        let no_section =
            || invalid_variable(format!("{section} is not a section, or has no such entry"));
        place = next.and_then(Value::as_table_mut).ok_or_else(no_section)?;
    }

    place.insert(last.into(), value);
    Ok(())
}

/// Parses `text` as a TOML value, such as a number, boolean or array, and falls back to a plain string.
pub fn typed(text: &str) -> Value {
    let read = format!("v = {text}")
        .parse::<Table>()
        .ok()
        .and_then(|mut table| table.remove("v"));
    read.unwrap_or_else(|| Value::String(text.to_string()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use serde::Deserialize;

    #[derive(Debug, Serialize, Deserialize, PartialEq)]
    #[serde(deny_unknown_fields)]
    struct SampleConfig {
        name: String,
        ops: Section,
    }

    #[derive(Debug, Serialize, Deserialize, PartialEq)]
    #[serde(deny_unknown_fields)]
    struct Section {
        port: u16,
    }

    fn load_text(text: &str, variables: &[(&str, &str)]) -> Result<SampleConfig, ConfigError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        let owned = variables
            .iter()
            .map(|(k, v)| (k.to_string(), v.to_string()));
        load_with_env_overrides(file.path(), owned.collect())
    }

    const VALID_CONFIG: &str = "name = \"a\"\n[ops]\nport = 1\n";

    #[test]
    fn parse_error_reports_its_line() {
        for (text, expected) in [
            ("name = \"a\"\n[ops]\nport = \"x\"\n", 3),
            ("name = \"a\"\n[ops]\nport = 1\nprot = 2\n", 4),
            ("name = \n", 1),
        ] {
            match load_text(text, &[]) {
                Err(ConfigError::Parse { line, .. }) => assert_eq!(line, expected, "{text}"),
                other => panic!("{other:?}"),
            }
        }
    }

    /// A configuration with defaults at every depth.
    #[derive(Debug, Default, Serialize, Deserialize, PartialEq)]
    #[serde(default)]
    struct NestedConfig {
        name: String,
        weight: u32,
        grace: u32,
        ops: Option<Section>,
        disks: Vec<NestedSection>,
        log: NestedSection,
    }

    #[derive(Debug, Default, Clone, Serialize, Deserialize, PartialEq)]
    #[serde(default)]
    struct NestedSection {
        path: String,
        size: u32,
    }

    #[test]
    fn nested_sections_round_trip() {
        type Sections = BTreeMap<String, BTreeMap<String, BTreeMap<String, u16>>>;
        let inner = BTreeMap::from([("tls".into(), BTreeMap::from([("port".into(), 1)]))]);
        let sections = Sections::from([("ops".into(), inner)]);
        let text = to_text(&sections, &[], &[]).unwrap();
        assert_eq!(
            toml::from_str::<Sections>(&text).unwrap(),
            sections,
            "{text}"
        );
    }

    #[test]
    fn new_configuration_omits_defaults() {
        let disk = |path: &str, size| NestedSection {
            path: path.into(),
            size,
        };
        let value = NestedConfig {
            name: "a".into(),
            ops: Some(Section { port: 7 }),
            disks: vec![disk("x", 0), disk("y", 3)],
            log: disk("z", 0),
            ..NestedConfig::default()
        };

        let text = to_text(&value, &["Of a test."], &["grace"]).unwrap();
        let expected = "# Of a test.\nname = \"a\"\ndisks = [\n    { path = \"x\" },\n    \
                        { path = \"y\", size = 3 },\n]\nops.port = 7\nlog.path = \"z\"\n# grace = 0\n";
        assert_eq!(text, expected);
        assert_eq!(toml::from_str::<NestedConfig>(&text).unwrap(), value);
    }

    #[test]
    fn settings_report_their_origin() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.toml");
        std::fs::write(&path, "name = \"a\"\n[ops]\nport = 7\n").unwrap();

        let all = settings::<NestedConfig>(&path).unwrap();
        let shown = |key: &str| {
            let found = all.iter().find(|setting| setting.key == key).unwrap();
            (found.value.as_str(), found.origin)
        };
        assert_eq!(
            (shown("ops.port"), shown("grace")),
            (("7", Origin::File), ("0", Origin::Default))
        );
        assert_eq!(
            key_of_env_variable("WMALL__OPS__LISTEN").as_deref(),
            Some("ops.listen")
        );
    }

    #[test]
    fn environment_overrides_the_file() {
        let sample = load_text(
            VALID_CONFIG,
            &[("WMALL__OPS__PORT", "7"), ("WMALL__NAME", "b")],
        )
        .unwrap();
        assert_eq!(
            sample,
            SampleConfig {
                name: "b".into(),
                ops: Section { port: 7 }
            }
        );
        assert!(matches!(
            load_text(VALID_CONFIG, &[("WMALL__OPS__PORT", "many")]),
            Err(ConfigError::Environment { .. })
        ));
    }
}
