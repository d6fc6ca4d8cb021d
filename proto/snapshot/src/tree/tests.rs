//! Tests the encoding of trees, and the rejection of unsafe ones.

use std::collections::BTreeMap;

use proptest::prelude::*;
use wmall_proto::ids::parse_hex;

use super::*;
use crate::entry::FileContent;

fn entry(path: &str, kind: EntryKind) -> Entry {
    let path = path.into();
    Entry { path, kind }
}

fn directory(path: &str) -> Entry {
    entry(path, EntryKind::Directory)
}

fn link(path: &str, target: &str) -> Entry {
    let target = target.into();
    entry(path, EntryKind::Link { target })
}

fn hello(path: &str) -> Entry {
    let sha256 = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
    let kind = EntryKind::File {
        is_executable: true,
        content: FileContent {
            size: 5,
            sha256: parse_hex(sha256).unwrap(),
            ids: vec![block_id(b"hello")],
        },
    };
    entry(path, kind)
}

fn build(entries: &[Entry]) -> Result<(Root, BTreeMap<FileId, Vec<u8>>), FormatError> {
    let mut builder = TreeBuilder::default();
    let mut pages = Vec::new();
    for entry in entries {
        pages.extend(builder.push(entry.clone())?);
    }

    let (last, root) = builder.finish();
    let pages = pages.into_iter().chain(last);
    Ok((root, pages.map(|page| (block_id(&page), page)).collect()))
}

#[test]
fn cid_matches_the_specification() {
    let entries = [
        directory("db"),
        directory("db/empty"),
        hello("db/run"),
        link("db.link", "db/run"),
    ];
    let cid = block_id(&build(&entries).unwrap().0.encode().unwrap());
    assert!(include_str!("../../README.md").contains(&cid.to_string()));
}

#[test]
fn unsafe_trees_are_rejected() {
    for path in ["", "/a", "..", "a/", "a\nb", ".wmall-snapshot"] {
        assert!(build(&[hello(path)]).is_err(), "{path:?}");
    }

    for entries in [
        vec![hello("a/b")],
        vec![directory("a"), hello("a/../b")],
        vec![link("a", "/etc"), hello("a/b")],
        vec![link("a", "/etc"), directory("a")],
        vec![hello("b"), hello("a")],
        vec![directory("a"), hello("b"), hello("c/a")],
    ] {
        assert!(build(&entries).is_err(), "{entries:?}");
    }
}

#[test]
fn page_with_a_false_summary_or_an_unsafe_path_is_rejected() {
    let decode = |entries: Vec<Entry>, extra_bytes| {
        let block = codec::encode(&entries);
        let mut page = PageRef::of(block_id(&block), &entries);
        page.bytes += extra_bytes;
        page.decode(&block)
    };

    assert!(decode(vec![hello("a")], 0).is_ok());
    assert!(decode(vec![hello("a")], 1).is_err());
    assert!(decode(vec![hello("../a")], 0).is_err());
}

#[test]
fn new_file_changes_one_page() {
    let mut entries = Vec::from_iter((0..20_000).map(|n| hello(&format!("{n:06}"))));
    let (_, before) = build(&entries).unwrap();
    entries.insert(0, hello("0"));
    let (_, after) = build(&entries).unwrap();

    assert!(before.len() > 5);
    let new_pages = after.keys().filter(|id| !before.contains_key(id));
    assert_eq!(new_pages.count(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn every_entry_is_found_in_its_page(paths in prop::collection::vec("[a-c ]\\.?(/[a-z-]{1,2}){0,3}", 0..2000)) {
        let parents = |path: &String| Vec::from_iter(path.match_indices('/').map(|(at, _)| path[..at].to_string()));
        let mut paths = Vec::from_iter(paths.iter().flat_map(parents).chain(paths.clone()));
        paths.sort_by(|left, right| compare_paths(left, right));
        paths.dedup();

        let entries = Vec::from_iter(paths.iter().map(|path| directory(path)));
        let (root, pages) = build(&entries).unwrap();
        prop_assert_eq!(&Root::decode(&root.encode().unwrap()).unwrap(), &root);

        let mut decoded = Vec::new();
        for page in &root.pages {
            for entry in page.decode(&pages[&page.id]).unwrap() {
                prop_assert_eq!(root.page_of(&entry.path), Some(page));
                decoded.push(entry);
            }
        }
        prop_assert_eq!(decoded, entries);
    }
}
