//! Reads blocks, contracts and receipts from one trusted EVM node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use wmall_chain_api::Hex;
use wmall_chain_runtime::evm::{EvmAddress, keccak};

use crate::abi::{Word, decode_words, to_number};
use crate::error::{EvmError, Result, invalid_error};
use crate::fields::{hex, parse_address, parse_bytes, parse_quantity, parse_word};
use crate::provider::{Provider, RequestKind};

/// A client of an EVM node. It retries its reads, and waits out rate limits.
#[derive(Clone)]
pub struct Node {
    pub(crate) provider: Provider,
    /// The highest block in which this client has found a transaction.
    newest_receipt_block: Arc<AtomicU64>,
}

/// The block whose state a call reads.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum At {
    /// The newest block, which can still be replaced.
    Latest,
    /// The newest finalized block.
    Finalized,
    /// The block with this hash.
    Hash([u8; 32]),
}

pub(crate) struct Block {
    pub(crate) at: At,
    pub(crate) number: u64,
    pub(crate) time_s: u64,
    pub(crate) base_fee: u128,
}

/// A successful transaction. Its block may not be final.
#[derive(Debug, Clone)]
pub struct Mined {
    /// The transaction's hash.
    pub hash: Hex,
    /// The number of the block that contains the transaction.
    pub block: u64,
    /// The gas used.
    pub gas: u64,
    /// The contract that the transaction created, if any.
    pub created: Option<EvmAddress>,
    logs: Value,
}

impl Mined {
    /// Returns the first argument of a contract's first event with this signature.
    pub(crate) fn first_event_argument(&self, contract: EvmAddress, event: &str) -> Option<u64> {
        let is_event = |log: &&Value| {
            parse_address(&log["address"]) == Some(contract)
                && parse_word(&log["topics"][0]).ok() == Some(keccak(event.as_bytes()))
        };
        parse_word(&self.logs.as_array()?.iter().find(is_event)?["topics"][1])
            .ok()
            .map(to_number)
    }
}

fn parse_block(block: &Value) -> Result<Block> {
    Ok(Block {
        at: At::Hash(parse_word(&block["hash"])?),
        number: parse_quantity(&block["number"])?,
        time_s: parse_quantity(&block["timestamp"])?,
        base_fee: parse_quantity::<u64>(&block["baseFeePerGas"])?.into(),
    })
}

impl Node {
    /// Creates a client. Plain HTTP needs a loopback address or `allow_plain_http`, because anyone
    /// who can alter the node's responses can forge deposits.
    pub fn new(url: &str, allow_plain_http: bool) -> Result<Self> {
        Ok(Self {
            provider: Provider::new(url, allow_plain_http)?,
            newest_receipt_block: Arc::default(),
        })
    }

    /// Calls any method once, and returns its result.
    pub async fn request(&self, method: &str, params: Value) -> Result<Value> {
        self.provider.request_once(method, params).await
    }

    async fn read<T>(
        &self,
        method: &str,
        params: Value,
        parse: impl Fn(&Value) -> Result<T>,
    ) -> Result<T> {
        self.provider
            .request(RequestKind::Read, method, params, parse)
            .await
    }

    pub(crate) async fn request_quantity<T: TryFrom<u128>>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T> {
        self.read(method, params, parse_quantity).await
    }

    /// Calls a method whose parameters are `subject` and a block. A replica that lacks the block
    /// fails instead of returning an older value.
    pub(crate) async fn quantity_in_block<T: TryFrom<u128>>(
        &self,
        method: &str,
        subject: Value,
        block: &Block,
    ) -> Result<T> {
        let params = json!([subject, format!("{:#x}", block.number)]);
        self.provider
            .request(RequestKind::ReadOfBlock, method, params, parse_quantity)
            .await
    }

    /// Returns the id of the node's chain.
    pub async fn chain_id(&self) -> Result<u64> {
        self.request_quantity("eth_chainId", json!([])).await
    }

    pub(crate) async fn check_chain(&self, expected: u64) -> Result<()> {
        let found = self.chain_id().await?;
        if found == expected {
            Ok(())
        } else {
            Err(EvmError::OtherChain { expected, found })
        }
    }

    /// Returns the block `latest` or `finalized`.
    pub(crate) async fn block(&self, tag: &str) -> Result<Block> {
        self.read("eth_getBlockByNumber", json!([tag, false]), parse_block)
            .await
    }

    /// Returns the latest block, once it includes every transaction that this client has seen mined.
    pub(crate) async fn head(&self) -> Result<Block> {
        let parse = |block: &Value| {
            let block = parse_block(block)?;
            if block.number < self.newest_receipt_block.load(Ordering::Relaxed) {
                return Err(EvmError::Rejected(
                    "its latest block is older than one that it has reported".into(),
                ));
            }
            Ok(block)
        };

        let params = json!(["latest", false]);
        self.provider
            .request(
                RequestKind::ReadOfBlock,
                "eth_getBlockByNumber",
                params,
                parse,
            )
            .await
    }

    /// Returns the latest block, for several reads that must agree with each other.
    pub async fn pin_latest(&self) -> Result<At> {
        Ok(self.head().await?.at)
    }

    /// Whether a transaction's block is final.
    pub async fn is_final(&self, mined: &Mined) -> Result<bool> {
        Ok(mined.block <= self.block("finalized").await?.number)
    }

    /// Waits up to an hour until a transaction is final, and returns the contract that it created.
    pub async fn finally_created(&self, Mined { hash, .. }: Mined) -> Result<EvmAddress> {
        let wait = async {
            loop {
                // Read the finalized block before the receipt. In the other order, a reorganisation
                // between the two reads could replace the receipt's block unnoticed.
                if let Ok(finalized) = self.block("finalized").await
                    && let Ok(Some(mined)) = self.mined(hash).await
                    && mined.block <= finalized.number
                {
                    return mined.created;
                }
                tokio::time::sleep(Duration::from_secs(2)).await;
            }
        };

        tokio::time::timeout(Duration::from_secs(3600), wait)
            .await
            .ok()
            .flatten()
            .ok_or(EvmError::NoContract)
    }

    /// Calls a read-only contract function that returns `N` words.
    pub(crate) async fn call_view_function<const N: usize>(
        &self,
        contract: EvmAddress,
        call: Vec<u8>,
        at: At,
    ) -> Result<[Word; N]> {
        let call = json!({ "to": contract, "data": hex(&call) });
        self.simulate(call, at, decode_words).await
    }

    /// Runs a call without a transaction, and decodes its output.
    pub(crate) async fn simulate<T>(
        &self,
        call: Value,
        at: At,
        decode: impl Fn(&[u8]) -> Result<T>,
    ) -> Result<T> {
        let (kind, block) = match at {
            At::Latest => (RequestKind::Read, json!("latest")),
            At::Finalized => (RequestKind::Read, json!("finalized")),
            At::Hash(hash) => (
                RequestKind::ReadOfBlock,
                json!({ "blockHash": hex(&hash), "requireCanonical": true }),
            ),
        };
        self.provider
            .request(kind, "eth_call", json!([call, block]), |output| {
                decode(&parse_bytes(output)?)
            })
            .await
    }

    /// Returns a mined transaction, or `None` if no block contains it. Fails with
    /// [`EvmError::Failed`] if the transaction failed in its block.
    pub async fn mined(&self, hash: Hex) -> Result<Option<Mined>> {
        let params = json!([hex(&hash.0)]);
        let receipt = self
            .read("eth_getTransactionReceipt", params, |found| {
                Ok(found.clone())
            })
            .await?;
        if receipt.is_null() {
            return Ok(None);
        }
        self.parse_receipt(hash, &receipt).map(Some)
    }

    /// Like [`Self::mined`], but asks again for a few seconds, because a lagging replica may lack the
    /// receipt. Internal and unstable.
    #[doc(hidden)]
    pub async fn mined_despite_lag(&self, hash: Hex) -> Result<Option<Mined>> {
        let parse = |receipt: &Value| match receipt {
            Value::Null => Err(EvmError::NoContract),
            found => self.parse_receipt(hash, found),
        };

        let params = json!([hex(&hash.0)]);
        match self.read("eth_getTransactionReceipt", params, parse).await {
            Err(EvmError::NoContract) => Ok(None),
            found => found.map(Some),
        }
    }

    fn parse_receipt(&self, hash: Hex, receipt: &Value) -> Result<Mined> {
        let block = parse_quantity(&receipt["blockNumber"])?;
        self.newest_receipt_block
            .fetch_max(block, Ordering::Relaxed);
        if parse_quantity::<u8>(&receipt["status"])? != 1 {
            return Err(EvmError::Failed(hash));
        }

        Ok(Mined {
            hash,
            block,
            gas: parse_quantity(&receipt["gasUsed"])?,
            created: parse_address(&receipt["contractAddress"]),
            logs: receipt["logs"].clone(),
        })
    }

    /// Returns the contract that a transaction has created.
    pub(crate) async fn created_contract(&self, hash: Hex) -> Result<EvmAddress> {
        let mined = self.mined_despite_lag(hash).await?;
        mined
            .and_then(|mined| mined.created)
            .ok_or(EvmError::NoContract)
    }

    /// Whether a transaction is pending or in a block.
    pub(crate) async fn knows_transaction(&self, hash: Hex) -> Result<bool> {
        self.read("eth_getTransactionByHash", json!([hex(&hash.0)]), |found| {
            Ok(!found.is_null())
        })
        .await
    }

    pub(crate) async fn transaction_input(&self, hash: Hex) -> Result<Vec<u8>> {
        self.read("eth_getTransactionByHash", json!([hex(&hash.0)]), |found| {
            parse_bytes(&found["input"])
        })
        .await
    }
}

impl Block {
    /// Fails if the block is over an hour old.
    pub(crate) fn check_recent(&self) -> Result<()> {
        let is_old = (wmall_runtime::clock::now_ms() / 1000).saturating_sub(self.time_s) > 3600;
        if is_old {
            Err(invalid_error(
                "the newest is over an hour old by this machine's clock",
            ))
        } else {
            Ok(())
        }
    }
}
