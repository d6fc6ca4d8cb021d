//! Calls of Vault.sol, and the references that tie it to the ledger. Amounts are in units of POINT.

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::json;
use wmall_chain_api::{Hex, parse_amount};
use wmall_chain_runtime::evm::{EvmAddress, Vault, VaultQuote, keccak};
use wmall_chain_runtime::point::POINT_DECIMALS;
use wmall_chain_runtime::show_trimmed;
use wmall_ledger::AccountId;
use wmall_ledger::json::Decimal;

use crate::abi::AbiValue::Word;
use crate::abi::{abi_address, abi_uint, encode, encode_call, to_address, to_number};
use crate::error::{EvmError, Result, Revert, invalid_error};
use crate::fields::hex;
use crate::node::{At, Mined, Node};
use crate::wallet::Wallet;

/// A client of a gateway's vault contract. Its EVM node has been checked to serve the contract's
/// chain.
pub struct VaultContract<'a> {
    node: &'a Node,
    address: EvmAddress,
}

/// The terms of a new vault.
pub struct VaultTerms {
    /// The stablecoin.
    pub coin: EvmAddress,
    /// The price of one POINT in the stablecoin, such as `0.14`.
    pub price: String,
    /// The account that can take the coins out, and replace the daemon's key.
    pub owner: EvmAddress,
    /// The most that the vault pays out in one day, in base units of POINT. It is also the largest
    /// single deposit.
    pub daily_limit: u64,
    /// The smallest deposit or withdrawal.
    pub minimum: u64,
}

/// A vault's state in one block. Amounts are in units of POINT.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[non_exhaustive]
pub struct VaultStatus {
    /// The gateway's account.
    pub gateway: AccountId,
    /// The stablecoin.
    pub coin: EvmAddress,
    /// The price of one POINT in the stablecoin.
    pub price: String,
    /// The stablecoin's base units per base unit of POINT.
    #[serde(with = "Decimal")]
    pub rate: u64,
    /// The EVM address from which the gateway's daemon pays withdrawals.
    pub operator: EvmAddress,
    /// The limit of a day's payouts, and of one deposit.
    #[serde(with = "Decimal")]
    pub daily_limit: u64,
    /// The smallest deposit or withdrawal.
    #[serde(with = "Decimal")]
    pub minimum: u64,
    /// The number of deposits so far.
    pub deposits: u64,
    /// The value of the coins in the vault.
    #[serde(with = "Decimal")]
    pub balance: u64,
}

/// Returns the id under which a vault pays a withdrawal. It is a hash of the withdrawal's contents,
/// so it stays the same if the ledger is restarted as a successor chain, whereas the withdrawal's
/// number may change.
pub fn payout_id(holder: &AccountId, units: u64, reference: &str) -> Hex {
    Hex(keccak(
        &[&holder.0[..], &units.to_be_bytes(), reference.as_bytes()].concat(),
    ))
}

pub(crate) fn encode_pay_call(id: Hex, to: EvmAddress, units: u64) -> Vec<u8> {
    encode_call(
        "pay(bytes32,address,uint64)",
        &[Word(id.0), abi_address(to), abi_uint(units)],
    )
}

pub(crate) async fn coin_decimals(node: &Node, coin: EvmAddress) -> Result<u64> {
    node.call_view_function(coin, encode_call("decimals()", &[]), At::Latest)
        .await
        .map(|[decimals]| to_number(decimals))
}

/// Returns how many decimals a price may have, so that each base unit of POINT is a whole number of
/// the coin's base units.
async fn price_decimals(node: &Node, coin: EvmAddress) -> Result<u8> {
    match coin_decimals(node, coin).await? {
        decimals @ 4..=18 => Ok(decimals as u8 - POINT_DECIMALS),
        _ => Err(invalid_error("the stablecoin must have 4 to 18 decimals")),
    }
}

impl VaultStatus {
    /// Whether the vault's owner has stopped deposits and the daemon's payouts.
    pub fn is_stopped(&self) -> bool {
        self.operator == EvmAddress::default()
    }

    /// Checks the amount of a deposit or a withdrawal.
    pub fn check(&self, units: u64) -> Result<()> {
        if (self.minimum..=self.daily_limit).contains(&units) {
            return Ok(());
        }

        let [least, most] =
            [self.minimum, self.daily_limit].map(|units| show_trimmed(units, POINT_DECIMALS));
        Err(invalid_error(format!(
            "this gateway takes {least} to {most} POINT at a time"
        )))
    }
}

impl<'a> VaultContract<'a> {
    /// Checks that the node serves the vault's chain, and that the vault belongs to its gateway.
    pub async fn open(node: &'a Node, vault: &Vault) -> Result<Self> {
        node.check_chain(vault.evm_chain).await?;
        match node
            .call_view_function(vault.address, encode_call("gateway()", &[]), At::Latest)
            .await?
            == [vault.gateway.0]
        {
            true => Ok(Self {
                node,
                address: vault.address,
            }),
            false => Err(invalid_error("the vault belongs to another gateway")),
        }
    }

    /// Deploys a vault contract. The wallet's key becomes the key with which the gateway's daemon
    /// pays withdrawals.
    pub async fn deploy(
        wallet: &Wallet,
        gateway: AccountId,
        terms: &VaultTerms,
    ) -> Result<(Mined, VaultQuote)> {
        let VaultTerms {
            coin,
            owner,
            daily_limit,
            minimum,
            ..
        } = *terms;
        if owner == wallet.key.address() {
            return Err(invalid_error(
                "the vault's owner must not be the daemon's key",
            ));
        }

        let decimals = price_decimals(&wallet.node, coin).await?;
        let rate = parse_amount(&terms.price, decimals);
        let rate =
            rate.map_err(|why| invalid_error(format!("the price does not fit this coin: {why}")))?;

        let arguments = encode(&[
            Word(gateway.0),
            abi_address(coin),
            abi_uint(rate),
            abi_address(owner),
            abi_uint(daily_limit),
            abi_uint(minimum),
        ]);
        let code = [
            &include_bytes!("../../../contracts/build/Vault.bin")[..],
            &arguments,
        ]
        .concat();

        Ok((
            wallet.send(None, code).await?,
            VaultQuote {
                coin,
                price: rate,
                decimals,
                minimum,
            },
        ))
    }

    /// Returns the vault's state.
    pub async fn status(&self, at: At) -> Result<VaultStatus> {
        let [gateway, coin, rate, operator, numbers @ ..] = self
            .node
            .call_view_function::<8>(self.address, encode_call("status()", &[]), at)
            .await?;
        let [daily_limit, minimum, deposits, balance] = numbers.map(to_number);
        let coin = to_address(coin);
        let rate = to_number(rate);
        let price = show_trimmed(rate, price_decimals(self.node, coin).await?);
        Ok(VaultStatus {
            gateway: AccountId(gateway),
            coin,
            price,
            rate,
            operator: to_address(operator),
            daily_limit,
            minimum,
            deposits,
            balance,
        })
    }

    /// Returns the account that can take the coins out.
    pub async fn owner(&self, at: At) -> Result<EvmAddress> {
        self.node
            .call_view_function(self.address, encode_call("owner()", &[]), at)
            .await
            .map(|[owner]| to_address(owner))
    }

    /// Whether the vault has paid a [withdrawal](payout_id).
    pub async fn is_paid(&self, id: Hex, at: At) -> Result<bool> {
        Ok(self
            .node
            .call_view_function(
                self.address,
                encode_call("paid(bytes32)", &[Word(id.0)]),
                at,
            )
            .await?
            != [[0; 32]])
    }

    pub(crate) async fn payout_count(&self, at: At) -> Result<u64> {
        self.node
            .call_view_function(self.address, encode_call("payouts()", &[]), at)
            .await
            .map(|[count]| to_number(count))
    }

    /// Fails with [`EvmError::VaultFrozen`] unless the coin lets the vault transfer its whole balance.
    /// `status` must be that of the block `at`.
    pub async fn check_can_pay_out(&self, status: &VaultStatus, at: At) -> Result<()> {
        // No issuer has a reason to block this address. ERC-20 requires that a transfer of 0 is
        // treated like any other, so the check also works for an empty vault.
        let recipient = to_address(keccak(b"wmall payout probe"));
        let amount = u128::from(status.balance) * u128::from(status.rate);
        let transfer = encode_call(
            "transfer(address,uint256)",
            &[abi_address(recipient), abi_uint(amount)],
        );

        // A coin reports a failure by reverting or by returning false. Some return nothing.
        let call = json!({ "from": self.address, "to": status.coin, "data": hex(&transfer) });
        match self
            .node
            .simulate(call, at, |output| Ok(output != [0; 32]))
            .await
        {
            Ok(false) | Err(EvmError::Reverted(_)) => Err(EvmError::VaultFrozen),
            // Some nodes report a revert without data like any other error. It was a revert if the
            // node answers another call in this block.
            Err(EvmError::Rejected(_)) => {
                self.payout_count(at).await?;
                Err(EvmError::VaultFrozen)
            }
            simulated => simulated.map(drop),
        }
    }

    /// Returns the recipient and the units of a deposit.
    pub async fn deposited(&self, number: u64, at: At) -> Result<(AccountId, u64)> {
        let [to, units] = self
            .node
            .call_view_function(
                self.address,
                encode_call("deposits(uint256)", &[abi_uint(number)]),
                at,
            )
            .await?;
        Ok((AccountId(to), to_number(units)))
    }

    /// Returns the sequence number that the vault gave to the deposit in a transaction. A
    /// reorganisation can change that number until the transaction's block is final.
    pub fn deposit_in(&self, mined: &Mined) -> Option<u64> {
        mined.first_event_argument(self.address, "Deposited(uint256,bytes32,uint64)")
    }

    /// Approves and deposits the wallet's coins, to buy `units` of POINT for the ledger account
    /// `to`. An approval that an earlier attempt has made is used as it is.
    pub async fn deposit(&self, wallet: &Wallet, to: AccountId, units: u64) -> Result<Mined> {
        let head = self.node.pin_latest().await?;
        let status = self.status(head).await?;
        status.check(units)?;
        self.check_can_pay_out(&status, head).await?;

        let amount = u128::from(units) * u128::from(status.rate);
        let is_short = |held: &[u8]| *held < encode(&[abi_uint(amount)])[..];
        let own = || abi_address(wallet.key.address());
        let read_coin = |call| self.node.call_view_function(status.coin, call, head);

        let [balance] = read_coin(encode_call("balanceOf(address)", &[own()])).await?;
        if is_short(&balance) {
            return Err(EvmError::Reverted(Revert::Underfunded));
        }

        let approve = |amount: u128| {
            wallet.send(
                Some(status.coin),
                encode_call(
                    "approve(address,uint256)",
                    &[abi_address(self.address), abi_uint(amount)],
                ),
            )
        };
        let [allowance] = read_coin(encode_call(
            "allowance(address,address)",
            &[own(), abi_address(self.address)],
        ))
        .await?;
        if is_short(&allowance) {
            // Some coins require an allowance to be reset to zero before it is changed.
            if allowance != [0; 32] {
                approve(0).await?;
            }
            approve(amount).await?;
        }

        wallet
            .send(
                Some(self.address),
                encode_call("deposit(bytes32,uint64)", &[Word(to.0), abi_uint(units)]),
            )
            .await
    }
}
