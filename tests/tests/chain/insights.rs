//! Checks the segments, cohorts and recommendations on the Online Retail data. tests/README.md has the method.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use wmall_data::{BoughtTogether, CustomerScore, Purchase};
use wmall_ledger::AccountId;

use super::retail::run_for_stdout;
use super::*;

/// Runs SQL, and returns each row of the last statement on a line.
pub(super) fn run_duckdb_sql(sql: &str) -> String {
    let python = wmall_tests::repository_root().join("target/tools/python/bin/python");
    let script =
        "import duckdb, sys\nfor row in duckdb.execute(sys.argv[1]).fetchall(): print(*row)";
    // A query that takes over two seconds would print a progress bar among the rows.
    run_for_stdout(Command::new(python).args([
        "-c",
        script,
        &format!("SET enable_progress_bar = false; {sql}"),
    ]))
}

fn parse_time_to_unix_ms(time: &str) -> u64 {
    humantime::parse_rfc3339_weak(time)
        .unwrap()
        .duration_since(std::time::UNIX_EPOCH)
        .unwrap()
        .as_millis() as u64
}

/// Returns the invoices of known customers, with their original times. An account is a customer's number.
fn load_customer_purchases(lines: &Path) -> Vec<Purchase> {
    let text = run_for_stdout(Command::new("gzip").arg("-dc").arg(lines));
    let mut ids = BTreeMap::new();
    let mut all = BTreeMap::new();
    for row in text.lines().skip(1) {
        let [invoice, time, customer, code, quantity, price] = Vec::from_iter(row.split(','))[..]
        else {
            panic!("{row}")
        };
        let [quantity, price] = [quantity, price].map(|number| number.parse::<u64>().unwrap_or(0));
        if customer.is_empty() || quantity * price == 0 {
            continue;
        }

        let buyer = AccountId(format!("{customer:32}").as_bytes().try_into().unwrap());
        let purchase = all.entry((buyer, invoice)).or_insert_with(|| Purchase {
            buyer,
            at_ms: parse_time_to_unix_ms(time),
            value: 0,
            products: Vec::new(),
        });
        let next = ids.len() as u32;
        purchase.value += 10 * quantity * price;
        purchase.products.extend(
            code.starts_with(char::is_numeric)
                .then(|| *ids.entry(code).or_insert(next)),
        );
    }
    all.into_values().collect()
}

#[test]
#[ignore = "real: needs the Online Retail data"]
fn real_insights_match_duckdb_and_beat_best_sellers() {
    let Some(invoices) =
        wmall_tests::skip::real_data_path_or_skip("WMALL_INVOICES").map(PathBuf::from)
    else {
        return;
    };

    let lines = invoices.with_file_name("lines.csv.gz");
    let all = load_customer_purchases(&lines);
    let now_ms = parse_time_to_unix_ms("2011-12-10 00:00:00");

    let mut found = BTreeSet::new();
    for CustomerScore {
        account,
        days,
        orders,
        spent,
        recency,
        frequency,
        value,
        segment,
        ..
    } in wmall_data::scores(&all, now_ms)
    {
        let customer = String::from_utf8_lossy(&account.0);
        found.insert(format!(
            "{} {days} {orders} {spent} {recency} {frequency} {value} {segment:?}",
            customer.trim()
        ));
    }
    for cohort in wmall_data::cohorts(&all, now_ms) {
        found.extend(
            cohort
                .active
                .iter()
                .enumerate()
                .map(|(later, count)| format!("{} {later} {count}", cohort.month)),
        );
    }

    let view = format!(
        "CREATE VIEW lines AS FROM read_csv('{}', sample_size = -1);\n",
        lines.display()
    );
    let expected = run_duckdb_sql(&(view + include_str!("../../retail/customers.sql")))
        .lines()
        .map(String::from)
        .collect();
    assert_eq!(
        Vec::from_iter(found.symmetric_difference(&expected).take(9)),
        [""; 0]
    );

    let (earlier, later): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|one| one.at_ms < parse_time_to_unix_ms("2011-11-01 00:00:00"));
    let best_since = |since| {
        let mut orders = BTreeMap::<u32, i32>::new();
        let recent = earlier
            .iter()
            .filter(|one| one.at_ms >= parse_time_to_unix_ms(since));
        recent
            .flat_map(|one| BTreeSet::from_iter(&one.products))
            .for_each(|id| *orders.entry(*id).or_default() -= 1);
        Vec::from_iter(
            BTreeSet::from_iter(orders.into_iter().map(|(id, rank)| (rank, id)))
                .into_iter()
                .map(|(_, id)| id),
        )
    };
    let best = ["2010-12-01 00:00:00", "2011-10-01 00:00:00"].map(best_since);

    let learnt = BoughtTogether::new(earlier).lists(6);
    let mut hits = [0; 3];
    let mut cases = 0;
    for basket in later
        .iter()
        .map(|one| BTreeSet::from_iter(&one.products))
        .filter(|basket| basket.len() > 1)
    {
        for product in &basket {
            cases += 1;
            for (hits, list) in
                hits.iter_mut()
                    .zip([learnt.get(product), Some(&best[0]), Some(&best[1])])
            {
                *hits += u32::from(
                    list.into_iter()
                        .flatten()
                        .filter(|id| id != product)
                        .take(6)
                        .any(|id| basket.contains(id)),
                );
            }
        }
    }

    println!(
        "{} equal rows; of {cases} lines, hits of the model and of the best sellers overall and in October: {hits:?}",
        found.len()
    );
    assert!(hits[0] > hits[1].max(hits[2]));
}
