//! Edits the list of disks in the text of a configuration file, and keeps its comments and its layout.

use std::io;
use std::path::Path;

use toml_edit::{Array, DocumentMut, InlineTable, Item, TableLike, Value};
use wmall_proto::NodeName;
use wmall_runtime::human::show_bytes;

fn is_named(disk: &dyn TableLike, name: &NodeName) -> bool {
    disk.get("name").and_then(Item::as_str) == Some(name.as_str())
}

/// Returns the tables of `disks`, whether they are written inline or as `[[disks]]`.
fn tables(disks: &mut Item) -> Vec<&mut dyn TableLike> {
    match disks {
        Item::ArrayOfTables(all) => all.iter_mut().map(|table| table as _).collect(),
        Item::Value(Value::Array(all)) => {
            let inline = all.iter_mut().filter_map(Value::as_inline_table_mut);
            inline.map(|table| table as _).collect()
        }
        _ => Vec::new(),
    }
}

fn edit_disks(text: &str, edit: impl FnOnce(&mut Item)) -> io::Result<String> {
    let mut document: DocumentMut = text.parse().map_err(io::Error::other)?;
    let disks = document.get_mut("disks");
    edit(disks.ok_or_else(|| io::Error::other("the file does not list the disks"))?);

    let edited = document.to_string().replace("\r\n", "\n");
    Ok(match text.contains("\r\n") {
        true => edited.replace('\n', "\r\n"),
        false => edited,
    })
}

/// Appends a value to an array, on a line of its own if the last value has one.
fn push_like_last(all: &mut Array, mut value: Value) {
    let before_last = all.iter().last().and_then(|last| last.decor().prefix());
    let before_last = before_last.and_then(|prefix| prefix.as_str());
    let Some(indent) = before_last.and_then(|text| Some(text.rsplit_once('\n')?.1.to_string()))
    else {
        return all.push(value);
    };

    // A comment at the end of the last value's line stays on that line.
    let trailing = all.trailing().as_str().unwrap_or_default();
    let prefix = format!("{}\n{indent}", trailing.trim_end());
    value.decor_mut().set_prefix(prefix);
    if let Some(last) = all.iter_mut().last() {
        last.decor_mut().set_suffix("");
    }
    all.push_formatted(value);
    all.set_trailing("\n");
    all.set_trailing_comma(true);
}

/// Adds a disk, or changes the path of a known one.
pub(super) fn with_disk(
    text: &str,
    name: &NodeName,
    path: &Path,
    max_bytes: Option<u64>,
) -> io::Result<String> {
    let path = path.to_str();
    let path = path.ok_or_else(|| io::Error::other("the disk's path is not UTF-8"))?;

    edit_disks(text, |disks| {
        let known = tables(disks).into_iter().find(|one| is_named(*one, name));
        if let Some(old) = known.and_then(|known| known.get_mut("path")?.as_value_mut()) {
            let decor = old.decor().clone();
            *old = path.into();
            *old.decor_mut() = decor;
            return;
        }

        let mut new = InlineTable::from_iter([("name", name.as_str()), ("path", path)]);
        new.extend(max_bytes.map(|bytes| ("max_bytes", show_bytes(bytes))));
        match disks {
            Item::ArrayOfTables(all) => all.push(new.into_table()),
            Item::Value(Value::Array(all)) => push_like_last(all, new.into()),
            _ => {}
        }
    })
}

pub(super) fn without_disk(text: &str, name: &NodeName) -> io::Result<String> {
    edit_disks(text, |disks| match disks {
        Item::ArrayOfTables(all) => all.retain(|disk| !is_named(disk, name)),
        Item::Value(Value::Array(all)) => all.retain(|disk| {
            !disk
                .as_inline_table()
                .is_some_and(|one| is_named(one, name))
        }),
        _ => {}
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each form of the file, and the same form with a second disk.
    const FORMS: [(&str, &str); 3] = [
        (
            "# Rack 4\ndisks = [\n    { name = \"a\", path = 'old' },\n]\n# end\n",
            "# Rack 4\ndisks = [\n    { name = \"a\", path = 'old' },\n    { name = \"b\", path = \"/new\" },\n]\n# end\n",
        ),
        (
            "disks = [{ name = \"a\", path = 'old' }]\n",
            "disks = [{ name = \"a\", path = 'old' }, { name = \"b\", path = \"/new\" }]\n",
        ),
        (
            "[[disks]]\nname = \"a\"\npath = 'old' # bay 1\n\n[log]\nfilter = \"info\"\n",
            "[[disks]]\nname = \"a\"\npath = 'old' # bay 1\n\n[[disks]]\nname = \"b\"\npath = \"/new\"\n\n[log]\nfilter = \"info\"\n",
        ),
    ];

    fn add(text: &str, name: &str) -> String {
        with_disk(text, &name.parse().unwrap(), Path::new("/new"), None).unwrap()
    }

    #[test]
    fn edits_keep_the_form_of_the_file() {
        for line_end in ["\n", "\r\n"] {
            for (one, two) in FORMS {
                let [one, two] = [one, two].map(|text| text.replace('\n', line_end));

                assert_eq!(add(&one, "a"), one.replace("'old'", "\"/new\""));
                assert_eq!(add(&one, "b"), two);
                assert_eq!(without_disk(&two, &"b".parse().unwrap()).unwrap(), one);
            }
        }
    }

    #[test]
    fn comment_stays_with_its_disk() {
        let text = "disks = [\n  { name = \"a\", path = \"x\" }, # bay 1\n]\n";

        assert!(add(text, "b").contains("\"x\" }, # bay 1\n  { name = \"b\""));
    }
}
