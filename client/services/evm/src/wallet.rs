//! Sends EIP-1559 transactions one at a time. A stuck transaction is resent with higher fees and
//! the same nonce, so at most one version executes.

use std::time::{Duration, Instant};

use alloy_rlp::{Encodable, encode_list};
use serde_json::json;
use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::error::{EvmError, Result};
use crate::key::{EvmKey, SIGNATURE_RECOVERY_ID_OFFSET};
use crate::node::{Mined, Node, hex};

const WEI_PER_GWEI: u128 = 1_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A key that sends transactions.
#[derive(Clone)]
#[non_exhaustive]
pub struct Wallet {
    /// The node that transactions are sent to.
    pub node: Node,
    /// The key that signs transactions and pays for gas.
    pub key: EvmKey,
    /// The highest price of gas.
    pub max_fee_gwei: u64,
    /// How long to wait before raising the fees of a pending transaction.
    pub patience: Duration,
    /// How long to wait before reporting a transaction as [in doubt](EvmError::InDoubt).
    pub timeout: Duration,
    /// Whether a new transaction replaces the key's pending transaction. This is safe for a daemon,
    /// which can resend all its work.
    pub replaces_pending: bool,
}

pub(crate) struct UnsignedTransaction {
    chain: u64,
    nonce: u64,
    tip: u128,
    max_fee: u128,
    gas: u64,
    to: Option<EvmAddress>,
    data: Vec<u8>,
}

impl UnsignedTransaction {
    fn sign_and_encode(&self, key: &EvmKey) -> Vec<u8> {
        let to = self.to.as_ref().map_or(&[][..], |to| &to.0);
        let no_accesses = Vec::<u64>::new();
        let fields: [&dyn Encodable; 9] = [
            &self.chain,
            &self.nonce,
            &self.tip,
            &self.max_fee,
            &self.gas,
            &to,
            &0u8,
            &&self.data[..],
            &no_accesses,
        ];

        let typed = |signature: &[&dyn Encodable]| {
            let mut bytes = vec![2];
            encode_list::<_, dyn Encodable>(&[&fields, signature].concat(), &mut bytes);
            bytes
        };

        let signature = key.sign(&keccak(&typed(&[])));
        // RLP writes integers without leading zeros.
        let [r, s] = [&signature[..32], &signature[32..64]]
            .map(|half| &half[half.iter().take_while(|byte| **byte == 0).count()..]);
        typed(&[&(signature[64] - SIGNATURE_RECOVERY_ID_OFFSET), &r, &s])
    }
}

/// What has become of the nonce of a transaction that was sent.
enum NonceStatus {
    /// No block has used the nonce yet.
    Unused,
    /// The transaction, or one of its replacements with higher fees, is in a block.
    Mined(Mined),
    /// The nonce is used, but the node finds neither the transaction nor any of its replacements in
    /// a block.
    UsedByUnknown,
}

impl Wallet {
    /// The default of `max_fee_gwei`.
    pub const MAX_FEE_GWEI: u64 = 200;

    /// Creates a wallet with the defaults for interactive commands.
    pub fn new(node: Node, key: EvmKey) -> Self {
        Self {
            node,
            key,
            max_fee_gwei: Self::MAX_FEE_GWEI,
            patience: Duration::from_secs(60),
            timeout: Duration::from_secs(300),
            replaces_pending: false,
        }
    }

    fn fee_cap_wei(&self) -> u128 {
        u128::from(self.max_fee_gwei) * WEI_PER_GWEI
    }

    async fn nonce(&self, tag: &str) -> Result<u64> {
        self.node
            .request_quantity("eth_getTransactionCount", json!([self.key.address(), tag]))
            .await
    }

    /// Fails unless the key can pay this much for gas.
    pub(crate) async fn check_funds(&self, wei: u128) -> Result<()> {
        let balance: u128 = self
            .node
            .request_quantity("eth_getBalance", json!([self.key.address(), "latest"]))
            .await?;
        if balance < wei {
            Err(EvmError::NoGas(self.key.address()))
        } else {
            Ok(())
        }
    }

    /// Checks that a transaction would succeed now, and that the key can pay for it.
    pub(crate) async fn prepare_transaction(
        &self,
        to: Option<EvmAddress>,
        data: Vec<u8>,
    ) -> Result<UnsignedTransaction> {
        let nonce = self
            .nonce(if self.replaces_pending {
                "latest"
            } else {
                "pending"
            })
            .await?;
        let call = json!([{ "from": self.key.address(), "to": to, "data": hex(&data) }, "latest"]);
        let gas = u64::from(
            self.node
                .request_quantity::<u32>("eth_estimateGas", call)
                .await?,
        ) * 5
            / 4;

        let base_fee = self.node.block("latest").await?.base_fee;
        if base_fee > self.fee_cap_wei() {
            return Err(EvmError::TooExpensive(base_fee / WEI_PER_GWEI));
        }

        let tip = self.fee_cap_wei().min(
            self.node
                .request_quantity("eth_maxPriorityFeePerGas", json!([]))
                .await?,
        );
        // Allow for the base fee to double, but use at most half of the gap between the base fee
        // and the fee cap. The rest of the gap is needed to resend a stuck transaction with higher
        // fees.
        let max_fee = (base_fee + base_fee.min((self.fee_cap_wei() - base_fee) / 2) + tip)
            .min(self.fee_cap_wei());
        self.check_funds(max_fee * u128::from(gas)).await?;

        Ok(UnsignedTransaction {
            chain: self.node.chain_id().await?,
            nonce,
            tip,
            max_fee,
            gas,
            to,
            data,
        })
    }

    /// Raises the fees for a replacement. Nodes require both fees to rise by 10%, so this returns
    /// false if the cap leaves no room for that.
    async fn raise_fees(&self, draft: &mut UnsignedTransaction) -> bool {
        let raised = |fee: u128| fee + fee / 4 + 1;
        if draft.max_fee + draft.max_fee / 10 >= self.fee_cap_wei() {
            return false;
        }

        let base_fee = self
            .node
            .block("latest")
            .await
            .map_or(0, |block| block.base_fee);
        draft.tip = raised(draft.tip).min(self.fee_cap_wei());
        draft.max_fee = raised(draft.max_fee)
            .max(2 * base_fee + draft.tip)
            .min(self.fee_cap_wei());
        true
    }

    /// Finds out whether one of a transaction's `versions`, which differ in their fees, has used `nonce`.
    async fn fetch_nonce_status(&self, nonce: u64, versions: &[Hex]) -> Result<NonceStatus> {
        if self.nonce("latest").await? <= nonce {
            return Ok(NonceStatus::Unused);
        }

        for hash in versions.iter().rev() {
            if let Some(mined) = self.node.mined(*hash).await? {
                return Ok(NonceStatus::Mined(mined));
            }
        }
        Ok(NonceStatus::UsedByUnknown)
    }

    /// Sends a call, or creates a contract if `to` is `None`, and waits until the transaction is
    /// mined.
    pub async fn send(&self, to: Option<EvmAddress>, data: Vec<u8>) -> Result<Mined> {
        let mut draft = self.prepare_transaction(to, data).await?;
        let nonce = draft.nonce;
        let started = Instant::now();
        let mut versions = Vec::new();

        loop {
            let signed = draft.sign_and_encode(&self.key);
            match self
                .node
                .request("eth_sendRawTransaction", json!([hex(&signed)]))
                .await
            {
                Err(rejected @ EvmError::Rejected(_)) if versions.is_empty() => {
                    // The node may have rejected this transaction because one with the same nonce
                    // and higher fees is still pending from before a restart. In that case, raise
                    // the fees and retry.
                    let is_outbid = self.replaces_pending
                        && (self.nonce("latest").await?..self.nonce("pending").await?)
                            .contains(&nonce);
                    if is_outbid && self.raise_fees(&mut draft).await {
                        continue;
                    }
                    return Err(rejected);
                }
                // Without a response, the node may still have the transaction.
                _ => versions.push(Hex(keccak(&signed))),
            }

            let in_doubt = EvmError::InDoubt {
                hash: Hex(keccak(&signed)),
                nonce,
            };
            let sent = Instant::now();
            while sent.elapsed() < self.patience {
                match self.fetch_nonce_status(nonce, &versions).await {
                    Ok(NonceStatus::Mined(mined)) => return Ok(mined),
                    Err(failed @ EvmError::Failed(_)) => return Err(failed),
                    Ok(NonceStatus::UsedByUnknown) if self.replaces_pending => {
                        return Err(in_doubt);
                    }
                    _ if started.elapsed() > self.timeout => return Err(in_doubt),
                    _ => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }

            self.raise_fees(&mut draft).await;
        }
    }
}
