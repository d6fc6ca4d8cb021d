//! The mall's search index: an SQLite FTS5 table whose row ids are the products' ranks.
//!
//! The first search after startup builds the index from the state. Each later search first
//! reindexes the products that have changed. Nothing is synced, because the file is recreated after
//! a restart.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rusqlite::{Connection, params};
use wmall_chain_runtime::mall::{Clause, PRODUCTS, Product, Results, Search, SearchIndex};
use wmall_ledger::{Position, Reader, StateError};

use crate::storage::ledger::Ledger;

/// How long a search may spend bringing the product index up to date. If that takes longer, the
/// search fails.
const MAX_INDEXING_TIME_PER_SEARCH: Duration = Duration::from_secs(3);
/// Number of products that are indexed in one step.
const PRODUCTS_PER_INDEXING_STEP: usize = 512;
const SEARCH_SCHEMA_SQL: &str = "PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE;
    PRAGMA cache_size = -16000;
    CREATE TABLE ranks (product INTEGER PRIMARY KEY, place INTEGER);
    CREATE VIRTUAL TABLE products USING fts5(terms, content = '', contentless_delete = 1, detail = none, tokenize = ascii);";

fn index_error(error: impl std::fmt::Display) -> StateError {
    StateError(format!("search index error: {error}"))
}

struct SearchDatabase {
    connection: Connection,
    /// The first product that the initial build of the search index has not yet read from the
    /// state.
    unread: Option<u128>,
    /// Ids of the products that must be indexed again.
    changed: BTreeSet<u32>,
}

impl SearchDatabase {
    fn create(path: &Path) -> Result<Self, StateError> {
        std::fs::File::create(path).map_err(index_error)?;
        let connection = Connection::open(path).map_err(index_error)?;
        connection
            .execute_batch(SEARCH_SCHEMA_SQL)
            .map_err(index_error)?;
        Ok(Self {
            connection,
            unread: Some(0),
            changed: BTreeSet::new(),
        })
    }

    fn index_products(&self, products: &[Product]) -> rusqlite::Result<()> {
        let batch = self.connection.unchecked_transaction()?;
        let prepare = |statement| self.connection.prepare(statement);
        let mut remove = prepare(
            "DELETE FROM products WHERE rowid = (SELECT place FROM ranks WHERE product = ?)",
        )?;
        let mut place = prepare("REPLACE INTO ranks VALUES (?, ?)")?;
        let mut insert = prepare("INSERT INTO products (rowid, terms) VALUES (?, ?)")?;

        for product in products {
            remove.execute([product.id])?;
            place.execute(params![product.id, product.search_rank() as i64])?;
        }

        // Insert in order of row id, because FTS5 starts a new index segment whenever a row id is
        // lower than the previous one.
        let mut sorted = Vec::from_iter(products);
        sorted.sort_by_key(|product| product.search_rank());
        for product in sorted {
            insert.execute(params![
                product.search_rank() as i64,
                Vec::from_iter(product.search_terms()).join(" ")
            ])?;
        }

        batch.commit()
    }

    /// Returns the next products to index, or none once the index is current.
    fn next_products_to_index(&mut self, state: Reader<'_>) -> Result<Vec<Product>, StateError> {
        if let Some(from) = self.unread {
            let page = state.scan(
                &PRODUCTS,
                from..=u32::MAX.into(),
                PRODUCTS_PER_INDEXING_STEP,
            )?;
            self.unread = page.last().map(|(last, _)| last.0 + 1);
            if !page.is_empty() {
                return Ok(page.into_iter().map(|(_, product)| product).collect());
            }
        }

        let ids = std::iter::from_fn(|| self.changed.pop_first()).take(PRODUCTS_PER_INDEXING_STEP);
        ids.filter_map(|id| state.get(&PRODUCTS, &Position(id.into())).transpose())
            .collect()
    }
}

impl SearchIndex for SearchDatabase {
    fn find(&self, clauses: &[Clause], from: u64, max: usize) -> Result<Vec<u64>, StateError> {
        let any = |clause: &Clause| format!("(\"{}\")", clause.join("\" OR \""));
        let expression = Vec::from_iter(clauses.iter().map(any)).join(" AND ");
        let select = "SELECT rowid FROM products WHERE products MATCH ? AND rowid >= ? ORDER BY rowid LIMIT ?";
        let mut select = self.connection.prepare(select).map_err(index_error)?;

        let from = i64::try_from(from).unwrap_or(i64::MAX);
        let ranks = select.query_map(params![expression, from, max as i64], |row| {
            Ok(row.get::<_, i64>(0)? as u64)
        });
        ranks.and_then(Iterator::collect).map_err(index_error)
    }
}

pub(crate) struct ProductIndex {
    path: PathBuf,
    /// `None` before the first search, and after an error.
    database: Option<SearchDatabase>,
}

impl ProductIndex {
    pub(crate) fn new(directory: &Path) -> Self {
        Self {
            path: directory.join("search.sqlite"),
            database: None,
        }
    }

    pub(crate) fn search(
        &mut self,
        ledger: &Ledger,
        search: &Search,
    ) -> Result<Results, StateError> {
        let started = Instant::now();
        let changed = ledger.state().take_changed_products();
        let known = self.database.take().filter(|_| changed.is_some());
        let mut database = known.map_or_else(|| SearchDatabase::create(&self.path), Ok)?;
        database.changed.extend(changed.unwrap_or_default());

        let results = loop {
            let products = database.next_products_to_index(Reader(&ledger.view()))?;
            if products.is_empty() {
                break Ok(search.run(Reader(&ledger.view()), &database)?);
            }

            database.index_products(&products).map_err(index_error)?;
            if started.elapsed() > MAX_INDEXING_TIME_PER_SEARCH {
                break Err(StateError(
                    "this validator is building its search index; try again".into(),
                ));
            }
        };

        self.database = Some(database);
        results
    }
}

#[cfg(test)]
mod tests {
    use wmall_chain_runtime::mall::{Details, Ratings};

    use super::*;

    #[test]
    fn changed_product_loses_old_terms_and_rank() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("index");
        std::fs::write(&path, "damaged").unwrap();
        let database = SearchDatabase::create(&path).unwrap();
        let product = |id, name: &str, stars| Product {
            id,
            merchant: wmall_ledger::AccountId([1; 32]),
            details: Details {
                code: "c".into(),
                name: name.into(),
                category: "c".into(),
                attributes: vec![],
                return_days: 0,
                description: None,
                images: vec![],
            },
            skus: vec!["s".into()],
            ratings: Ratings { count: 1, stars },
        };

        let find = |terms: &str, from| {
            let ranks = database.find(
                &[terms.split(' ').map(Into::into).collect(), vec!["§".into()]],
                from,
                9,
            );
            Vec::from_iter(ranks.unwrap().into_iter().map(|rank| rank as u32))
        };

        database
            .index_products(&[
                product(1, "绿茶 \"OR\"", 3),
                product(2, "绿色茶几", 4),
                product(3, "绿茶", 5),
            ])
            .unwrap();
        assert_eq!(
            [find("绿茶", 0), find("or 茶几", 0), find("茶", u64::MAX)],
            [vec![3, 1], vec![2, 1], vec![]]
        );

        database
            .index_products(&[
                product(3, "红茶", 1),
                Product {
                    skus: vec![],
                    ..product(2, "绿色茶几", 4)
                },
            ])
            .unwrap();
        assert_eq!([find("绿茶", 0), find("茶", 0)], [vec![1], vec![1, 3]]);
    }
}
