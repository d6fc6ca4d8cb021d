//! Funds accounts, and measures the transfers between them.

use anyhow::{Context, Result, ensure};
use wmall_chain_api::KeyFile;
use wmall_chain_runtime::assets::{Act, MAX_OUTPUTS};
use wmall_client::{ChainClient, ClientConfig};
use wmall_devnet::Devnet;
use wmall_ledger::{AccountId, AssetId, Body};

use super::ledger::LOAD_TIMEOUT;

const TRANSFER_ASSET_ID: AssetId = AssetId(0);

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
