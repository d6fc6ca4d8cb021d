//! Changes keys in a configuration file, and keeps its comments and its other keys.

use std::path::{Path, PathBuf};

use serde::Serialize;
use toml_edit::{DocumentMut, Item};

use crate::cmd::files::replace_file_atomically;
use crate::exit::Failure;

pub(crate) struct ConfigEdit {
    file: PathBuf,
    document: DocumentMut,
}

impl ConfigEdit {
    pub(crate) fn open(file: &Path) -> Result<Self, Failure> {
        let text =
            wmall_runtime::text::read_trimmed(file).map_err(|e| Failure::bad_config(file, &e))?;
        Ok(Self {
            file: file.to_path_buf(),
            document: text.parse().map_err(|e| Failure::bad_config(file, &e))?,
        })
    }

    /// Sets a key, which may follow the name of its section and a dot.
    pub(crate) fn set(mut self, key: &str, value: impl Serialize) -> Result<Self, Failure> {
        let value = toml::Value::try_from(value).map_err(Failure::usage)?;
        let value = value.to_string().parse().map_err(Failure::usage)?;

        let mut item = self.document.as_item_mut();
        for part in key.split('.') {
            if item.is_none() {
                *item = toml_edit::table();
            }
            let not_a_section =
                || Failure::usage(format!("cannot set `{key}` in {}", self.file.display()));
            let table = item.as_table_like_mut().ok_or_else(not_a_section)?;
            item = table.entry(part).or_insert(Item::None);
        }
        *item = Item::Value(value);
        Ok(self)
    }

    pub(crate) fn save(self) -> Result<(), Failure> {
        replace_file_atomically(&self.file, self.document.to_string().as_bytes())
    }
}
