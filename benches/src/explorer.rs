//! Measures the explorer's page of a busy account, before and after the chain grows tenfold.
//!
//! `WMALL_TRANSACTIONS=n` sets the number of transfers before the first measurement.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use wmall_chain_api::KeyFile;
use wmall_devnet::Devnet;

use crate::ledger::{connect, validators};
use crate::report::Report;
use crate::{env_or, median, transfers};

const REQUESTS: usize = 300;

/// An HTTP client that keeps the last cookie that it was given.
struct Browser {
    host: String,
    cookie: String,
}

impl Browser {
    fn request(&mut self, line: &str, form: &str) -> Result<String> {
        let (Self { host, cookie }, length, mut response) = (&*self, form.len(), String::new());
        let mut stream = TcpStream::connect(host)?;
        let head = format!("{line} HTTP/1.0\r\nCookie: {cookie}\r\nContent-Length: {length}");
        stream.write_all(format!("{head}\r\n\r\n{form}").as_bytes())?;
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").context("the response has no body")?;
        let mut cookies =
            head.lines().filter_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next());
        if let Some(cookie) = cookies.next_back() {
            self.cookie = cookie.into();
        }
        Ok(body.into())
    }

    fn sign_in(&mut self, key: &KeyFile) -> Result<()> {
        let page: Value = serde_json::from_str(&self.request("GET /login?format=json", "")?)?;
        let challenge = page["challenge"].as_str().context("the page has no challenge")?;
        let signed = wmall_explorer::sign_challenge(challenge, key, &key.account());
        self.request("POST /login", &format!("response={}", signed.context("invalid challenge")?.1)).map(drop)
    }

    /// Returns the median milliseconds of a page that has a full history table.
    fn time(&mut self, path: &str) -> Result<f64> {
        let once = |_| {
            let started = Instant::now();
            let page = self.request(&format!("GET {path}"), "")?;
            ensure!(page.matches("/transactions/").count() == 25, "the history is not full: {page}");
            Ok(started.elapsed().as_secs_f64() * 1e3)
        };
        Ok(median((0..REQUESTS).map(once).collect::<Result<_>>()?))
    }
}

/// Sends transfers in rounds whose size the load generator can hold in memory, and waits until the chain is idle.
async fn grow(devnet: &Devnet, shop: &KeyFile, (rounds, count): (usize, usize)) -> Result<()> {
    for _ in 0..rounds {
        transfers::rate(devnet, count, Some(shop.account())).await?;
    }
    for (_, address) in validators(devnet) {
        let (rpc, started) = (connect(address).await?, Instant::now());
        while wmall_chain_api::ChainApiClient::status(&rpc).await.map(|at| at.final_height < at.height)? {
            ensure!(started.elapsed() < Duration::from_secs(300), "the chain does not become idle");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
    // The indexes catch up, and the databases finish their compactions.
    tokio::time::sleep(Duration::from_secs(20)).await;
    Ok(())
}

/// Runs the `explorer` benchmark.
pub(crate) async fn run(devnet: &Devnet, report: &mut Report) -> Result<()> {
    let url = std::fs::read_to_string(devnet.layout().root().join("explorer.url"))?;
    let mut browser =
        Browser { host: url.trim().trim_start_matches("http://").into(), cookie: String::new() };
    let (shop, count) = (KeyFile::generate()?, env_or("WMALL_TRANSACTIONS", 100_000) as usize);
    browser.sign_in(&shop)?;
    let path = format!("/accounts/{}", shop.account().address());
    grow(devnet, &shop, (1, count)).await?;
    let small = browser.time(&path)?;
    grow(devnet, &shop, (9, count)).await?;
    let large = browser.time(&path)?;
    let what = format!("account page after {count} transfers; after {}", 10 * count);
    report.plain(&what, &format!("{small:.1} ms; {large:.1} ms"), "");
    report.at_most("ratio of the second to the first", large / small, 2.0, "");
    Ok(())
}
