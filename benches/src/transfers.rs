//! Compares transfers under protocol 2 with transfers under protocol 1, on two chains that take turns.
//!
//! `WMALL_TRANSACTIONS=n` sets the number of transfers per run.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::assets::{Act, MAX_OUTPUTS};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::{Devnet, UpOptions};
use wmall_ledger::{AccountId, AssetId};

use crate::ledger::{ACCOUNTS, chain_of, load_from, signed};
use crate::report::Report;
use crate::{RUNS, env_or, median};

const ASSET: AssetId = AssetId(0);
/// Approximate size of a transfer in bytes.
const BYTES: usize = 256;

/// Funds new accounts, lets them pay each other, and returns the transfers per second. `shop` gets every tenth payment.
pub(crate) async fn rate(devnet: &Devnet, count: usize, shop: Option<AccountId>) -> Result<f64> {
    let config = ClientConfig::load(&devnet.layout().client())?;
    let config = config
        .chain
        .context("the client configuration has no chain")?;
    let (client, chain) = (
        ChainClient::new(&config, Duration::from_secs(60))?,
        chain_of(devnet)?,
    );
    let operator = KeyFile::load(&devnet.layout().root().join("accounts/operator.key"))?;
    let keys = (0..ACCOUNTS)
        .map(|_| KeyFile::generate())
        .collect::<Result<Vec<_>, _>>()?;
    let units = count.div_ceil(ACCOUNTS) as u64 + 1;
    for some in keys.chunks(MAX_OUTPUTS) {
        let outputs = some.iter().map(|key| (key.account(), units)).collect();
        let code = client
            .act(
                &operator,
                Act::Transfer {
                    asset: ASSET,
                    outputs,
                }
                .body(),
            )
            .await?
            .receipt
            .code;
        ensure!(code == 0, "funding the accounts failed with code {code}");
    }
    let transfer = |key: &KeyFile, nonce: u64| {
        let [low, high, ..] = key.public();
        let at = usize::from(u16::from_le_bytes([low, high])) + nonce as usize;
        let payee = shop
            .filter(|_| at.is_multiple_of(10))
            .unwrap_or_else(|| keys[at % ACCOUNTS].account());
        signed(
            &chain,
            key,
            nonce,
            Act::Transfer {
                asset: ASSET,
                outputs: vec![(payee, 1)],
            }
            .body(),
        )
    };
    Ok(load_from(devnet, &chain, (&keys, count, BYTES), transfer)
        .await?
        .rate)
}

async fn compare([old, new]: [&Devnet; 2], report: &mut Report) -> Result<()> {
    let (count, mut pairs) = (env_or("WMALL_TRANSACTIONS", 60_000) as usize, Vec::new());
    for _ in 0..RUNS {
        pairs.push([rate(old, count, None).await?, rate(new, count, None).await?]);
    }
    let [old, new] = [0, 1].map(|side| median(pairs.iter().map(|pair| pair[side]).collect()));
    let ratio = median(pairs.iter().map(|[old, new]| new / old).collect());
    let (figure, reference) = (format!("{new:.0}/s"), format!("protocol 1: {old:.0}/s"));
    report.share(
        "signed transfers under protocol 2, 4 validators",
        figure,
        reference,
        ratio,
        0.85,
    );
    Ok(())
}

/// Runs the `transfers` benchmark. `new` is the running chain of protocol 2, which was started with `options`.
pub(crate) async fn run(
    (new, mut options): (&Devnet, UpOptions),
    (folder, binary): (&Path, &Path),
    report: &mut Report,
) -> Result<()> {
    options.settings.protocol = 1;
    let old = Devnet::up(&folder.join("protocol-1"), binary, &options).await?;
    let compared = compare([&old, new], report).await;
    old.down()?;
    compared
}
