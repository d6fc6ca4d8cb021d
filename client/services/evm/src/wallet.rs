//! Sends EIP-1559 transactions one at a time. A stuck transaction is resent with higher fees and
//! the same nonce, so at most one version executes.
//!
//! Once signed bytes have left, no error of the provider shows that they will not execute: a
//! provider that forwards a transaction twice reports the second copy as rejected. The only
//! failures after that point are `Failed`, from a receipt, and `InDoubt`.

use std::time::{Duration, Instant};

use alloy_rlp::{Encodable, encode_list};
use serde_json::json;
use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::error::{EvmError, Result};
use crate::fees::{Fees, WEI_PER_GWEI};
use crate::fields::hex;
use crate::key::{EvmKey, SIGNATURE_RECOVERY_ID_OFFSET};
use crate::node::{Mined, Node};
use crate::provider::RequestKind;

/// The first and the longest pause between two checks of a pending transaction.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(250);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long a lagging replica may lack the receipt of a transaction whose nonce is used.
const MAX_RECEIPT_LAG: Duration = Duration::from_secs(30);
/// In an emergency, fees are raised after about one block.
const EMERGENCY_PATIENCE: Duration = Duration::from_secs(15);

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
    /// The highest part of that price that goes to a block's producer.
    pub max_tip_gwei: u64,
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
    fees: Fees,
    /// The wallet's limits on the fees, lowered to what its ether pays for.
    fee_limits: Fees,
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
            &self.fees.tip,
            &self.fees.max_fee,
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
    /// The default of `max_tip_gwei`.
    pub const MAX_TIP_GWEI: u64 = 50;

    /// Creates a wallet with the defaults for interactive commands.
    pub fn new(node: Node, key: EvmKey) -> Self {
        Self {
            node,
            key,
            max_fee_gwei: Self::MAX_FEE_GWEI,
            max_tip_gwei: Self::MAX_TIP_GWEI,
            patience: Duration::from_secs(60),
            timeout: Duration::from_secs(300),
            replaces_pending: false,
        }
    }

    /// Returns a wallet whose fees are limited only by its ether.
    pub(crate) fn for_emergency(&self) -> Self {
        Self {
            max_fee_gwei: u64::MAX,
            max_tip_gwei: u64::MAX,
            patience: self.patience.min(EMERGENCY_PATIENCE),
            ..self.clone()
        }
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

    /// Checks that a transaction would succeed now, and that the key can pay for it. All reads name
    /// a block that includes this wallet's earlier transactions.
    pub(crate) async fn prepare_transaction(
        &self,
        to: Option<EvmAddress>,
        data: Vec<u8>,
    ) -> Result<UnsignedTransaction> {
        let node = &self.node;
        let head = node.head().await?;
        let own = json!(self.key.address());

        let call = json!({ "from": own, "to": to, "data": hex(&data) });
        let estimate: u32 = node
            .quantity_in_block("eth_estimateGas", call, &head)
            .await?;
        let gas = u64::from(estimate) * 5 / 4;

        let max_fee = u128::from(self.max_fee_gwei) * WEI_PER_GWEI;
        if head.base_fee > max_fee {
            return Err(EvmError::TooExpensive(head.base_fee / WEI_PER_GWEI));
        }

        // The base fee of the next block can be an eighth higher.
        let balance: u128 = node
            .quantity_in_block("eth_getBalance", own.clone(), &head)
            .await?;
        let affordable = balance / u128::from(gas.max(1));
        if affordable <= head.base_fee + head.base_fee / 8 {
            return Err(EvmError::NoGas(self.key.address()));
        }

        let fee_limits = Fees {
            tip: u128::from(self.max_tip_gwei) * WEI_PER_GWEI,
            max_fee: max_fee.min(affordable),
        };
        let suggested_tip = node
            .request_quantity("eth_maxPriorityFeePerGas", json!([]))
            .await?;

        let mut nonce: u64 = node
            .quantity_in_block("eth_getTransactionCount", own, &head)
            .await?;
        if !self.replaces_pending {
            nonce = nonce.max(self.nonce("pending").await?);
        }

        Ok(UnsignedTransaction {
            chain: node.chain_id().await?,
            nonce,
            fees: Fees::initial(head.base_fee, suggested_tip, fee_limits),
            fee_limits,
            gas,
            to,
            data,
        })
    }

    /// Raises the fees for a replacement. Returns false if the limits leave no room for that.
    async fn raise_fees(&self, draft: &mut UnsignedTransaction) -> bool {
        let latest = self.node.block("latest").await;
        let base_fee = latest.map_or(0, |block| block.base_fee);

        let raised = draft.fees.raised(base_fee, draft.fee_limits);
        draft.fees = raised.unwrap_or(draft.fees);
        raised.is_some()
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

    /// Sends one version of a transaction, and adds it to `versions`. Returns whether the provider
    /// has rejected it.
    async fn broadcast(&self, draft: &UnsignedTransaction, versions: &mut Vec<Hex>) -> bool {
        let signed = draft.sign_and_encode(&self.key);
        let hash = Hex(keccak(&signed));
        if versions.last() != Some(&hash) {
            versions.push(hash);
        }

        let params = json!([hex(&signed)]);
        let provider = &self.node.provider;
        let sent = provider
            .request(
                RequestKind::Transaction,
                "eth_sendRawTransaction",
                params,
                |_| Ok(()),
            )
            .await;
        if let Err(error) = &sent {
            tracing::warn!(%error, transaction = %hash, "the transaction may not have been accepted");
        }
        matches!(sent, Err(EvmError::Rejected(_)))
    }

    /// Whether higher fees can help a rejected transaction. They can if the base fee has overtaken it,
    /// or if it has to replace another transaction with its nonce, such as one from before a restart.
    async fn is_underpriced(&self, draft: &UnsignedTransaction, versions: &[Hex]) -> Result<bool> {
        if self.node.block("latest").await?.base_fee > draft.fees.max_fee {
            return Ok(true);
        }

        let pending_nonces = self.nonce("latest").await?..self.nonce("pending").await?;
        if !self.replaces_pending || !pending_nonces.contains(&draft.nonce) {
            return Ok(false);
        }

        for hash in versions {
            if self.node.knows_transaction(*hash).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Sends a call, or creates a contract if `to` is `None`, and waits until the transaction is
    /// mined. After any error but [`EvmError::InDoubt`], the call has had no effect.
    pub async fn send(&self, to: Option<EvmAddress>, data: Vec<u8>) -> Result<Mined> {
        let mut draft = self.prepare_transaction(to, data).await?;
        let nonce = draft.nonce;
        let started = Instant::now();
        let mut versions = Vec::new();
        let mut nonce_used_at = None;

        loop {
            let is_rejected = self.broadcast(&draft, &mut versions).await;
            if is_rejected
                && started.elapsed() < self.timeout
                && self
                    .is_underpriced(&draft, &versions)
                    .await
                    .unwrap_or(false)
                && self.raise_fees(&mut draft).await
            {
                continue;
            }

            let in_doubt = EvmError::InDoubt {
                hash: Hex(keccak(&draft.sign_and_encode(&self.key))),
                nonce,
            };
            let sent = Instant::now();
            let mut pause = MIN_POLL_INTERVAL;
            while sent.elapsed() < self.patience {
                match self.fetch_nonce_status(nonce, &versions).await {
                    Ok(NonceStatus::Mined(mined)) => return Ok(mined),
                    Err(failed @ EvmError::Failed(_)) => return Err(failed),
                    Ok(NonceStatus::UsedByUnknown) => {
                        nonce_used_at.get_or_insert_with(Instant::now);
                    }
                    Ok(NonceStatus::Unused) | Err(_) => {}
                }

                let max_lag = self.patience.min(MAX_RECEIPT_LAG);
                let is_replaced = nonce_used_at.is_some_and(|at| at.elapsed() > max_lag);
                if is_replaced || started.elapsed() > self.timeout {
                    return Err(in_doubt);
                }

                tokio::time::sleep(pause).await;
                pause = MAX_POLL_INTERVAL.min(pause * 3 / 2);
            }

            self.raise_fees(&mut draft).await;
        }
    }
}
