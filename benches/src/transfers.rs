//! Funds accounts, and measures the transfers between them.

use anyhow::{Context, Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::assets::{Act, MAX_OUTPUTS};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::Devnet;
use wmall_ledger::{AccountId, AssetId, Body};

use crate::ledger::{
    ACCOUNTS, LOAD_TIMEOUT, chain_id_of, encode_signed_transaction, run_workload_from_keys,
};

const TRANSFER_ASSET_ID: AssetId = AssetId(0);
/// Approximate size of a transfer in bytes.
const TRANSFER_BYTES: usize = 256;

pub(crate) fn transfer_body(outputs: Vec<(AccountId, u64)>) -> Body {
    Act::Transfer {
        asset: TRANSFER_ASSET_ID,
        outputs,
    }
    .body()
}

/// Creates accounts that each have `units`.
pub(crate) async fn funded_accounts(
    devnet: &Devnet,
    accounts: usize,
    units: u64,
) -> Result<Vec<KeyFile>> {
    let config = ClientConfig::load(&devnet.layout().client())?;
    let config = config
        .chain
        .context("the client configuration has no chain")?;
    let client = ChainClient::new(&config, LOAD_TIMEOUT)?;
    let operator = KeyFile::load(&devnet.layout().root().join("accounts/operator.key"))?;
    let keys = (0..accounts)
        .map(|_| KeyFile::generate())
        .collect::<Result<Vec<_>, _>>()?;

    for some in keys.chunks(MAX_OUTPUTS) {
        let outputs = some.iter().map(|key| (key.account(), units)).collect();
        let code = client
            .act(&operator, transfer_body(outputs))
            .await?
            .receipt
            .code;
        ensure!(code == 0, "funding the accounts failed with code {code}");
    }
    Ok(keys)
}

/// Funds new accounts, lets them pay each other, and returns the transfers per second. `shop` gets every tenth payment.
pub(crate) async fn measure_transfer_rate(
    devnet: &Devnet,
    count: usize,
    shop: Option<AccountId>,
) -> Result<f64> {
    let chain = chain_id_of(devnet)?;
    let keys = funded_accounts(devnet, ACCOUNTS, count.div_ceil(ACCOUNTS) as u64 + 1).await?;

    let transfer = |key: &KeyFile, nonce: u64| {
        let [low, high, ..] = key.public();
        let at = usize::from(u16::from_le_bytes([low, high])) + nonce as usize;
        let payee = shop
            .filter(|_| at.is_multiple_of(10))
            .unwrap_or_else(|| keys[at % ACCOUNTS].account());
        encode_signed_transaction(&chain, key, nonce, transfer_body(vec![(payee, 1)]))
    };
    Ok(
        run_workload_from_keys(devnet, &chain, &keys, count, TRANSFER_BYTES, transfer)
            .await?
            .rate,
    )
}
