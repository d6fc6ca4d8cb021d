//! Builds a crate's module import graph from its sources: `use` trees, and paths that begin with `crate` or
//! `super`. Importing a re-exported name (`pub use`) counts as importing the module that defines it.
//!
//! The analysis is deliberately simple. It ignores macros, globs across modules, and everything from a file's
//! first test module on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The imports of each module. The crate root has the empty name.
pub type Graph = BTreeMap<String, BTreeSet<String>>;

/// The paths that a module refers to, each with whether it is a re-export.
type ReferencedPaths = Vec<(bool, Vec<String>)>;

/// Returns the import graph of the crate whose sources are in `dir`.
pub fn build_import_graph(dir: &Path) -> Graph {
    let mut sources = BTreeMap::new();
    read_sources(dir, &mut Vec::new(), &mut sources);
    let modules: BTreeSet<String> = sources.keys().cloned().collect();

    let named: BTreeMap<String, ReferencedPaths> = sources
        .iter()
        .map(|(module, text)| (module.clone(), referenced_paths(module, text, &modules)))
        .collect();

    let reexports: BTreeMap<(String, String), Vec<String>> = named
        .iter()
        .flat_map(|(module, paths)| {
            let on = paths.iter().filter(|(on, _)| *on);
            on.filter_map(move |(_, path)| {
                Some(((module.clone(), path.last()?.clone()), path.clone()))
            })
        })
        .collect();

    let imports = |(module, paths): (&String, &ReferencedPaths)| {
        let to = paths.iter().filter_map(|(is_reexport, path)| {
            let to = defining_module(path, &modules, &reexports)?;
            // A module may re-export names from its own submodules.
            (to != *module && !(*is_reexport && to.starts_with(module.as_str()))).then_some(to)
        });
        (module.clone(), to.collect())
    };
    named.iter().map(imports).collect()
}

fn read_sources(dir: &Path, module_path: &mut Vec<String>, sources: &mut BTreeMap<String, String>) {
    for entry in std::fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let name = entry.file_name().into_string().unwrap();
        if path.is_dir() {
            if name != "tests" && name != "bin" {
                module_path.push(name);
                read_sources(&path, module_path, sources);
                module_path.pop();
            }
        } else if let Some(name) = name
            .strip_suffix(".rs")
            .filter(|name| !["tests", "testing"].contains(name))
        {
            let own = (!["mod", "lib", "main"].contains(&name)).then(|| name.to_string());
            let module: Vec<String> = module_path.iter().cloned().chain(own).collect();
            sources.insert(
                module.join("::"),
                strip_comments_and_tests(&std::fs::read_to_string(&path).unwrap()),
            );
        }
    }
}

/// Strips comments and the trailing test module.
fn strip_comments_and_tests(text: &str) -> String {
    let text = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    text.lines()
        .map(|line| line.split("//").next().unwrap_or_default())
        .collect::<Vec<_>>()
        .join("\n")
}

/// Expands a `use` tree into its paths.
fn expand_use_tree(tree: &str) -> Vec<String> {
    let Some((before, inside)) = tree.trim().split_once('{') else {
        return vec![
            tree.split(" as ")
                .next()
                .unwrap_or_default()
                .trim()
                .to_string(),
        ];
    };

    let inside = inside.trim_end().strip_suffix('}').unwrap_or(inside);
    let mut depth = 0;
    let mut start = 0;
    let mut all = Vec::new();
    for (at, c) in inside.char_indices().chain([(inside.len(), ',')]) {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                let part = inside[start..at].trim();
                all.extend(
                    expand_use_tree(part)
                        .into_iter()
                        .filter(|p| !p.is_empty())
                        .map(|p| format!("{before}{p}")),
                );
                start = at + 1;
            }
            _ => {}
        }
    }
    all
}

fn referenced_paths(module: &str, text: &str, modules: &BTreeSet<String>) -> ReferencedPaths {
    let mut all = Vec::new();
    let mut rest = String::new();
    for statement in text.split_inclusive(';') {
        let start = statement.rfind("use ").filter(|at| {
            let line = statement[..*at]
                .rsplit('\n')
                .next()
                .unwrap_or_default()
                .trim();
            line.is_empty() || line.starts_with("pub")
        });
        let Some(at) = start else {
            rest += statement;
            continue;
        };

        let is_reexport = statement[..at]
            .rsplit('\n')
            .next()
            .is_some_and(|line| line.trim().starts_with("pub"));
        rest += &statement[..at];
        let tree = statement[at + 4..]
            .trim_end_matches(';')
            .replace(char::is_whitespace, " ");
        all.extend(
            expand_use_tree(&tree)
                .into_iter()
                .filter_map(|p| Some((is_reexport, resolve_to_crate_path(module, &p, modules)?))),
        );
    }

    let is_separator = |c: char| !(c.is_alphanumeric() || c == '_' || c == ':');
    let inline = rest
        .split(is_separator)
        .filter(|p| p.starts_with("crate::") || p.starts_with("super::"));
    all.extend(inline.filter_map(|p| Some((false, resolve_to_crate_path(module, p, modules)?))));
    all
}

/// Resolves a path relative to the crate root. Returns `None` for a path outside the crate.
fn resolve_to_crate_path(
    module: &str,
    path: &str,
    modules: &BTreeSet<String>,
) -> Option<Vec<String>> {
    let mut at: Vec<String> = module
        .split("::")
        .filter(|m| !m.is_empty())
        .map(String::from)
        .collect();
    let mut parts = path
        .split("::")
        .map(str::trim)
        .filter(|p| !p.is_empty())
        .peekable();

    match *parts.peek()? {
        "crate" => {
            at.clear();
            parts.next();
        }
        "self" => drop(parts.next()),
        "super" => {
            while parts.next_if_eq(&"super").is_some() {
                at.pop();
            }
        }
        first => {
            let inside = at
                .iter()
                .map(String::as_str)
                .chain([first])
                .collect::<Vec<_>>()
                .join("::");
            modules.get(&inside)?;
        }
    }

    Some(at.into_iter().chain(parts.map(String::from)).collect())
}

/// Returns the module that defines the item at `path`, following re-exports.
fn defining_module(
    path: &[String],
    modules: &BTreeSet<String>,
    reexports: &BTreeMap<(String, String), Vec<String>>,
) -> Option<String> {
    let mut path = path.to_vec();
    // Follow the re-exports one at a time. Eight steps are enough for the longest chain.
    for _ in 0..8 {
        let depth = (0..=path.len())
            .rev()
            .find(|&n| modules.contains(&path[..n].join("::")))?;
        let module = path[..depth].join("::");
        let reexport = path
            .get(depth)
            .and_then(|name| reexports.get(&(module.clone(), name.clone())));
        match reexport.filter(|to| **to != path) {
            Some(to) => path = to.iter().chain(&path[depth + 1..]).cloned().collect(),
            None => return Some(module),
        }
    }
    None
}

/// Returns each group of modules that import each other, directly or indirectly.
pub fn import_cycles(graph: &Graph) -> Vec<BTreeSet<String>> {
    let reached = |from: &String| {
        let mut seen = BTreeSet::new();
        let mut todo = vec![from.clone()];
        while let Some(module) = todo.pop() {
            for to in graph.get(&module).into_iter().flatten() {
                if seen.insert(to.clone()) {
                    todo.push(to.clone());
                }
            }
        }
        seen
    };

    let reaches: BTreeMap<&String, BTreeSet<String>> =
        graph.keys().map(|m| (m, reached(m))).collect();

    let group = |module: &String| -> BTreeSet<String> {
        let own = &reaches[module];
        own.iter()
            .filter(|other| reaches.get(other).is_some_and(|r| r.contains(module)))
            .cloned()
            .collect()
    };
    let groups: BTreeSet<BTreeSet<String>> =
        graph.keys().map(group).filter(|g| g.len() > 1).collect();
    groups.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycle_is_found_through_reexports() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();

        write("lib.rs", "mod a;\nmod b;\nmod c;\npub use b::B;\n");
        write(
            "a.rs",
            "use crate::{B, c::C};\npub struct A;\n// use crate::d::D;\n",
        );
        write("b.rs", "use std::fmt;\npub struct B;\n");
        write("c.rs", "pub struct C;\n");
        assert_eq!(import_cycles(&build_import_graph(dir.path())), []);

        write("b.rs", "pub struct B(Option<super::a::A>);\n");
        let expected = BTreeSet::from(["a".to_string(), "b".to_string()]);
        assert_eq!(import_cycles(&build_import_graph(dir.path())), [expected]);
    }
}
