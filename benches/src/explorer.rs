//! Measures the explorer's page of a busy account, before and after the chain grows tenfold.
//!
//! `WMALL_TRANSACTIONS=n` sets the number of transfers before the first measurement.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_devnet::Devnet;
use wmall_tests::browser::Browser;

use crate::ledger::{connect, validator_pids_and_addresses};
use crate::report::Report;
use crate::{env_or, median, transfers};

const REQUEST_COUNT: usize = 300;

/// Returns the median milliseconds to load a page, which must have a full history table.
fn page_load_ms(browser: &Browser, path: &str) -> Result<f64> {
    let once = |_| {
        let started = Instant::now();
        let page = String::from_utf8(browser.get_body(path))?;
        ensure!(
            page.matches("/transactions/").count() == 25,
            "the history is not full: {page}"
        );
        Ok(started.elapsed().as_secs_f64() * 1e3)
    };
    Ok(median((0..REQUEST_COUNT).map(once).collect::<Result<_>>()?))
}

/// Sends transfers in rounds whose size the load generator can hold in memory, and waits until the chain is idle.
async fn grow_chain(devnet: &Devnet, shop: &KeyFile, rounds: usize, count: usize) -> Result<()> {
    for _ in 0..rounds {
        transfers::measure_transfer_rate(devnet, count, Some(shop.account())).await?;
    }

    for (_, address) in validator_pids_and_addresses(devnet) {
        let rpc = connect(address).await?;
        let started = Instant::now();
        while wmall_chain_api::ChainApiClient::status(&rpc)
            .await
            .map(|at| at.final_height < at.height)?
        {
            ensure!(
                started.elapsed() < Duration::from_secs(300),
                "the chain does not become idle"
            );
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    // Wait for the indexes to catch up, and for the databases to finish their compactions.
    tokio::time::sleep(Duration::from_secs(20)).await;
    Ok(())
}

/// Runs the `explorer` benchmark.
pub(crate) async fn run(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let shop = KeyFile::generate()?;
    let count = env_or("WMALL_TRANSACTIONS", 100_000) as usize;
    let sign = |challenge: &str| {
        wmall_explorer::sign_challenge(challenge, &shop, &shop.account())
            .unwrap()
            .1
    };
    let mut browser = Browser::signed_in(devnet.layout().root(), sign);
    browser.accept = "text/html";
    let path = format!("/accounts/{}", shop.account().address());

    grow_chain(devnet, &shop, 1, count).await?;
    let small = page_load_ms(&browser, &path)?;
    grow_chain(devnet, &shop, 9, count).await?;
    let large = page_load_ms(&browser, &path)?;

    let what = format!("account page after {count} transfers; after {}", 10 * count);
    report.add_row_without_target(&what, &format!("{small:.1} ms; {large:.1} ms"), "");
    report.add_row_with_maximum("ratio of the second to the first", large / small, 2.0, "");
    Ok(())
}
