//! The calls that only a vault's owner can make. They are returned unsigned, because the owner's key
//! is usually in a hardware wallet or a multisig.

use schemars::JsonSchema;
use serde::Serialize;
use wmall_chain_api::{Hex, parse_amount};
use wmall_chain_runtime::evm::{EvmAddress, Vault, payee_in};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::show_trimmed;
use wmall_client::ChainClient;

use crate::abi::{AbiValue, abi_address, abi_uint, encode_call};
use crate::backing::{VaultBooks, payout_numbers, proven_payout};
use crate::currency::{VaultCurrency, units_to_pay};
use crate::error::{Result, invalid_error};
use crate::fields::hex;
use crate::ledger::not_found;
use crate::node::{At, Mined, Node};
use crate::vault::{VaultContract, coin_decimals, encode_pay_call, payout_id};
use crate::wallet::Wallet;

/// The most decimals in a typed amount of coins, so that the amount fits in 64 bits.
const MAX_TYPED_DECIMALS: u8 = 6;

/// A call of a vault, which its owner signs.
#[doc(hidden)]
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "VaultCall")]
pub struct OwnerCall {
    /// The vault's address.
    pub to: EvmAddress,
    /// The call's data, in hexadecimal.
    pub data: String,
    /// The id of the transaction that made the call. Null if the call was not sent.
    pub id: Option<Hex>,
    #[serde(skip)]
    bytes: Vec<u8>,
}

impl OwnerCall {
    /// Signs the call with the wallet's key, and waits until it is mined.
    pub async fn send(&mut self, wallet: &Wallet) -> Result<()> {
        let Mined { hash, .. } = wallet.send(Some(self.to), self.bytes.clone()).await?;
        self.id = Some(hash);
        Ok(())
    }
}

/// Checks and encodes the calls of a vault's owner. Internal and unstable.
#[doc(hidden)]
pub struct VaultOwner<'a> {
    chain: &'a ChainClient,
    node: &'a Node,
    vault: Vault,
    contract: VaultContract<'a>,
}

impl<'a> VaultOwner<'a> {
    pub async fn open(chain: &'a ChainClient, node: &'a Node, vault: Vault) -> Result<Self> {
        Ok(Self {
            contract: VaultContract::open(node, &vault).await?,
            chain,
            node,
            vault,
        })
    }

    fn call_with_data(&self, bytes: Vec<u8>) -> OwnerCall {
        OwnerCall {
            to: self.vault.address,
            data: hex(&bytes),
            id: None,
            bytes,
        }
    }

    fn call(&self, function: &str, arguments: &[AbiValue]) -> OwnerCall {
        self.call_with_data(encode_call(function, arguments))
    }

    /// Changes the daemon's address or the limits. A value that is not given stays as it is.
    pub async fn configure(
        &self,
        daemon: Option<EvmAddress>,
        daily_limit: Option<u64>,
        minimum: Option<u64>,
    ) -> Result<OwnerCall> {
        let status = self.contract.status(self.node.head().await?.at).await?;
        let daily_limit = daily_limit.unwrap_or(status.daily_limit);
        let minimum = minimum.unwrap_or(status.minimum);
        if !(1..=daily_limit).contains(&minimum) {
            return Err(invalid_error(
                "the minimum must be above 0, and at most the daily limit",
            ));
        }

        let arguments = [
            abi_address(daemon.unwrap_or(status.operator)),
            abi_uint(daily_limit),
            abi_uint(minimum),
        ];
        Ok(self.call("configure(address,uint64,uint64)", &arguments))
    }

    /// Settles a payout whose POINT the ledger has burnt, by default to the holder's own address.
    pub async fn pay(&self, id: Hex, to: Option<EvmAddress>) -> Result<OwnerCall> {
        for number in payout_numbers(self.chain, &self.vault).await?.rev() {
            let payout = proven_payout(self.chain, &self.vault, number).await?;
            if payout_id(&payout.holder, payout.units, &payout.reference) != id {
                continue;
            }

            let to = to
                .or(payee_in(&payout.reference))
                .ok_or_else(|| invalid_error("the withdrawal names no EVM address"))?;
            let units = units_to_pay(self.chain, &self.vault, &payout, Some(number)).await?;
            return Ok(self.call_with_data(encode_pay_call(id, to, units)));
        }

        Err(not_found("the gateway has no payout with this id"))
    }

    /// Takes coins out of the vault: those of `token`, or else the vault's own. Coins that back POINT
    /// are taken only with `may_take_backing`.
    pub async fn sweep(
        &self,
        token: Option<EvmAddress>,
        to: EvmAddress,
        amount: &str,
        may_take_backing: bool,
    ) -> Result<OwnerCall> {
        let head = self.node.head().await?.at;
        let status = self.contract.status(head).await?;
        let token = token.unwrap_or(status.coin);
        let base_units = parse_coins(amount, coin_decimals(self.node, token).await?)?;

        if token == status.coin && !may_take_backing {
            let surplus = self.surplus(head).await?;
            if base_units > u128::from(surplus) * u128::from(status.rate) {
                let currency = VaultCurrency::read(self.chain, &self.vault).await?;
                let worth = match currency.code() {
                    Some(_) => currency.show(surplus),
                    None => {
                        let point = show_trimmed(surplus, POINT_DECIMALS);
                        format!("{point} POINT, at {} coins each,", status.price)
                    }
                };
                return Err(invalid_error(format!(
                    "only coins worth {worth} are surplus; the others back POINT, and need --force"
                )));
            }
        }

        let arguments = [abi_address(token), abi_address(to), abi_uint(base_units)];
        Ok(self.call("sweep(address,address,uint256)", &arguments))
    }

    /// Offers the ownership to another address, which must accept it.
    pub fn transfer(&self, to: EvmAddress) -> OwnerCall {
        self.call("transferOwnership(address)", &[abi_address(to)])
    }

    /// Accepts an offered ownership.
    pub fn accept(&self) -> OwnerCall {
        self.call("acceptOwnership()", &[])
    }

    async fn surplus(&self, at: At) -> Result<u64> {
        VaultBooks::read(&self.contract, at)
            .await?
            .surplus(self.chain, &self.vault, &self.contract)
            .await
    }
}

/// Converts an amount such as `12.5` to the base units of a coin with these decimals.
fn parse_coins(amount: &str, decimals: u64) -> Result<u128> {
    let typed_decimals = decimals.min(MAX_TYPED_DECIMALS.into()) as u8;
    let typed = parse_amount(amount, typed_decimals).map_err(invalid_error)?;

    u32::try_from(decimals - u64::from(typed_decimals))
        .ok()
        .and_then(|zeros| 10u128.checked_pow(zeros)?.checked_mul(typed.into()))
        .ok_or_else(|| invalid_error("the amount is too large for this coin"))
}
