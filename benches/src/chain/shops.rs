//! A chain with merchants, and customers who hold their points.

use std::time::Duration;

use anyhow::{Context, Result};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::points::{self, Change, Customer, Entry};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::Devnet;
use wmall_ledger::{AccountId, Body};

use crate::chain::ledger::{encode_signed_transaction, run_workload_from_keys};
use crate::size::{env_or, sized};

/// Number of senders.
const SENDER_COUNT: usize = 1000;
/// Approximate size of a transaction in bytes.
const TRANSACTION_BYTES: usize = 256;
/// The most units of points that one transaction spends.
const UNITS_PER_TRANSACTION: u64 = 4;

/// A chain with four merchants.
pub(crate) struct PointsBenchmark<'a> {
    devnet: &'a Devnet,
    pub(crate) client: ChainClient,
    pub(crate) merchants: Vec<KeyFile>,
    /// The number of transactions per run.
    pub(crate) count: usize,
}

fn award_entry(reference: String, to: AccountId, units: u64) -> Entry {
    Entry {
        reference,
        change: Change::Award {
            customer: Customer::Account(to),
            units,
        },
    }
}

impl<'a> PointsBenchmark<'a> {
    pub(crate) fn connect(devnet: &'a Devnet) -> Result<Self> {
        let config = ClientConfig::load(&devnet.layout().client())?
            .chain
            .context("the client configuration has no chain")?;
        let merchants =
            (1..=4).map(|n| KeyFile::load(&devnet.layout().key(&format!("merchant-{n}"))));

        Ok(Self {
            devnet,
            client: ChainClient::new(&config, Duration::from_secs(60))?,
            merchants: merchants.collect::<Result<_, _>>()?,
            count: env_or("WMALL_TRANSACTIONS", sized(32_000, 2000)) as usize,
        })
    }

    pub(crate) async fn points_supply(&self, merchant: usize) -> Result<u64> {
        let asset = self
            .client
            .points(&self.merchants[merchant].account())
            .await?
            .asset;
        Ok(self.client.asset(asset).await?.asset.supply)
    }

    /// Returns new keys that each have enough of a merchant's points for their transactions.
    pub(crate) async fn create_funded_customers(&self, merchant: usize) -> Result<Vec<KeyFile>> {
        let keys = (0..SENDER_COUNT)
            .map(|_| KeyFile::generate())
            .collect::<Result<Vec<_>, _>>()?;

        let shop = &self.merchants[merchant];
        for some in keys.chunks(points::MAX_ENTRIES) {
            let units = UNITS_PER_TRANSACTION * (self.count / SENDER_COUNT + 2) as u64;
            let entries = Vec::from_iter(
                some.iter()
                    .map(|key| award_entry(key.account().to_string(), key.account(), units)),
            );
            self.client
                .record_entries(shop, shop.account(), &entries)
                .await?;
        }
        Ok(keys)
    }

    pub(crate) async fn measure_transaction_rate(
        &self,
        keys: &[KeyFile],
        body: impl Fn(&KeyFile, u64) -> Body,
    ) -> Result<f64> {
        let chain = self.client.genesis().id();
        let rate = run_workload_from_keys(
            self.devnet,
            &chain,
            keys,
            self.count,
            TRANSACTION_BYTES,
            |key, nonce| encode_signed_transaction(&chain, key, nonce, body(key, nonce)),
        )
        .await?
        .rate;

        // Lets the last block become final, so that the caller can read its result.
        tokio::time::sleep(Duration::from_secs(2)).await;
        Ok(rate)
    }
}
