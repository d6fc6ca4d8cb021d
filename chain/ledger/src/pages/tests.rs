use proptest::prelude::*;

use super::*;
use crate::account::Holding;
use crate::codec::encode;
use crate::ids::{AccountId, AssetId};
use crate::keys;
use crate::state::State;
use crate::trie::{prove, prove_key, state_root};

/// Returns a key in one of a few accounts, most of which share a prefix. Pages therefore split deep in the
/// tree, and some accounts span several pages.
fn clustered_test_key(seed: u16) -> Key {
    let mut key = [0; 32];
    let account = seed % 23;
    key[0] = if account < 15 { 7 } else { account as u8 };
    key[if account.is_multiple_of(2) { 1 } else { 15 }] = account as u8;
    key[16..].copy_from_slice(&blake3::hash(&seed.to_le_bytes()).as_bytes()[..16]);
    key
}

/// A paged state, and the plain map that it must agree with.
#[derive(Default)]
struct PagedStateWithReference {
    pages: BTreeMap<PageId, Vec<u8>>,
    plain: BTreeMap<Key, Vec<u8>>,
}

impl PagedStateWithReference {
    fn apply_writes_and_check_root(&mut self, writes: &Writes) {
        for (key, value) in writes.clone() {
            match value {
                Some(value) => self.plain.insert(key, value),
                None => self.plain.remove(&key),
            };
        }

        let Updated {
            root,
            leaves,
            pages,
        } = update(&self.pages, writes).unwrap();
        assert_eq!(
            (root, leaves),
            (state_root(&self.plain), self.plain.len() as u64)
        );

        for (id, page) in pages {
            match page {
                Some(page) => self.pages.insert(id, page),
                None => self.pages.remove(&id),
            };
        }
    }

    fn assert_reads_and_proofs_match(&self, keys: impl Iterator<Item = Key>) {
        let state = PagedState(&self.pages);
        let pairs: Vec<_> = self.plain.clone().into_iter().collect();
        for key in keys {
            assert_eq!(state.get(&key).unwrap(), self.plain.get(&key).cloned());
            assert_eq!(state.prove_key(&key).unwrap(), prove_key(&pairs, &key));
            assert_eq!(
                state.prove(&AccountId(key)).unwrap(),
                prove(&pairs, &AccountId(key))
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn paged_root_and_proofs_match_plain_state(
        blocks in proptest::collection::vec(
            proptest::collection::btree_map(0u16..900, proptest::option::weighted(0.7, 0u8..9), 0..200),
            1..8,
        ),
    ) {
        let mut both = PagedStateWithReference::default();
        for block in &blocks {
            let value = |value: &Option<u8>| value.map(|value| vec![value; usize::from(value)]);
            both.apply_writes_and_check_root(&block.iter().map(|(seed, change)| (clustered_test_key(*seed), value(change))).collect());
        }
        both.assert_reads_and_proofs_match((0..900).step_by(41).map(clustered_test_key).chain([[0; 32], [7; 32], [255; 32]]));

        // Removing every key leaves no pages.
        let everything: Writes = both.plain.keys().map(|key| (*key, None)).collect();
        both.apply_writes_and_check_root(&everything);
        prop_assert!(both.pages.is_empty());
    }
}

/// When a page collapses, it must take in its children as they are after the update, not before.
#[test]
fn collapsing_page_keeps_newly_added_keys() {
    let mut both = PagedStateWithReference::default();
    let keys: Vec<Key> = (0..36u8)
        .map(|n| {
            [&[(n % 3) << 4, n][..], &[0; 30]]
                .concat()
                .try_into()
                .unwrap()
        })
        .collect();
    both.apply_writes_and_check_root(&keys.iter().map(|key| (*key, Some(vec![1]))).collect());

    let mut writes: Writes = keys[..25].iter().map(|key| (*key, None)).collect();
    writes.insert([0xff; 32], Some(vec![2]));
    both.apply_writes_and_check_root(&writes);
    both.assert_reads_and_proofs_match(keys.iter().copied().chain([[0xff; 32]]));
    assert_eq!(both.pages.len(), 1);
}

#[test]
fn missing_page_is_an_error() {
    let mut both = PagedStateWithReference::default();
    both.apply_writes_and_check_root(
        &(0..300)
            .map(|seed| (clustered_test_key(seed), Some(vec![1; 9])))
            .collect(),
    );
    let all: Vec<PageId> = both
        .pages
        .keys()
        .copied()
        .filter(|id| *id != PageId::ROOT)
        .collect();
    assert!(all.len() > 10);

    for id in all {
        let page = both.pages.remove(&id).unwrap();
        let found = |seed| PagedState(&both.pages).get(&clustered_test_key(seed));
        assert!((0..300).any(|seed| found(seed).is_err()), "{id:?}");
        both.pages.insert(id, page);
    }
}

/// An update this large is split across threads.
#[test]
fn parallel_update_yields_same_root() {
    let mut both = PagedStateWithReference::default();
    let key = |n: u32| -> Key { *blake3::hash(&n.to_le_bytes()).as_bytes() };
    both.apply_writes_and_check_root(&(0..5000).map(|n| (key(n), Some(vec![1; 9]))).collect());
    both.apply_writes_and_check_root(
        &(2000..7000)
            .map(|n| (key(n), (n % 3 > 0).then(|| vec![2; 9])))
            .collect(),
    );

    // So few keys remain that the tree collapses into the root page.
    both.apply_writes_and_check_root(&(0..6990).map(|n| (key(n), None)).collect());
    both.assert_reads_and_proofs_match((6980..7000).map(key));
}

/// Anyone can send an account any number of assets, so its holdings are read in pages.
#[test]
fn paginated_holdings_are_complete() {
    let mut both = PagedStateWithReference::default();
    let ids: [AccountId; 3] = [6, 7, 8].map(|first| AccountId([first; 32]));
    let held =
        |id| (0..200).map(move |n| (keys::holding(id, AssetId(n)), Holding::new(AssetId(n))));
    let holdings = ids
        .iter()
        .flat_map(held)
        .map(|(key, holding)| (key, Some(encode(&holding))));
    both.apply_writes_and_check_root(
        &holdings
            .chain(ids.iter().map(|id| (keys::account(id), Some(vec![1]))))
            .collect(),
    );

    let state = PagedState(&both.pages);
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let part = state.holdings(&ids[1], after, 33).unwrap();
        let Some(last) = part.last() else { break };
        after = Some(last.asset);
        found.extend(part.into_iter().map(|holding| holding.asset.0));
    }

    found.sort_unstable();
    assert_eq!(found, Vec::from_iter(0..200));
}

/// A page that lost a cached node would still have the right root, but would cost many more hashes.
#[test]
fn updated_page_caches_the_same_nodes_as_a_new_one() {
    let key = |n: u8| -> Key { std::array::from_fn(|at| if at < 16 { n / 2 * 16 } else { n }) };
    let mut changed = PagedStateWithReference::default();
    let mut new = PagedStateWithReference::default();
    changed.apply_writes_and_check_root(&(0..32).map(|n| (key(n), Some(vec![1]))).collect());
    changed.apply_writes_and_check_root(&[(key(3), Some(vec![2])), (key(9), None)].into());

    new.apply_writes_and_check_root(
        &changed
            .plain
            .iter()
            .map(|(key, value)| (*key, Some(value.clone())))
            .collect(),
    );
    assert_eq!(changed.pages, new.pages);
}

#[test]
fn account_pages_prove_each_holding_once() {
    let ids = [1, 2, 3].map(|n| AccountId([n; 32]));
    let mut both = PagedStateWithReference::default();
    for (id, assets) in [(&ids[0], 1), (&ids[1], 700)] {
        let entry = |asset| {
            (
                keys::holding(id, AssetId(asset)),
                Some(encode(&Holding::new(AssetId(asset)))),
            )
        };
        both.apply_writes_and_check_root(&(0..assets).map(entry).collect());
    }

    let state = PagedState(&both.pages);
    let root = state_root(&both.plain);
    for (id, expected) in ids.iter().zip([1, 700, 0]) {
        let mut assets = Vec::new();
        let mut from = None;
        loop {
            let proof = state.prove_page(id, from.as_ref(), 50).unwrap();
            let page = proof.verify_page(&root, id, from.as_ref()).unwrap();
            assert!(page.holdings.len() <= 50);
            assets.extend(page.holdings.iter().map(|holding| holding.asset.0));
            let Some(next) = page.next else { break };

            assert!(
                proof.verify(&root, id).is_err(),
                "one page must not pass for the whole account"
            );
            assert!(
                proof.verify_page(&root, id, Some(&next)).is_err(),
                "nor for the next page"
            );
            from = Some(next);
        }

        assets.sort_unstable();
        assert_eq!(assets, Vec::from_iter(0..expected));
    }
}
